{{/* What differs for the witness, which has a StatefulSet and a headless Service of its own. */}}

{{- define "warren.witnessName" -}}
{{- include "warren.fullname" . }}-witness
{{- end -}}

{{/* The witness has another name label, so that neither the clients' Service nor the servers' StatefulSet selects it. */}}
{{- define "warren.witnessSelector" -}}
app.kubernetes.io/name: {{ print (include "warren.name" .) "-witness" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* A label selector for the servers and the witness. */}}
{{- define "warren.allPods" -}}
{{- if .Values.witness.enabled -}}
{{- $name := include "warren.name" . -}}
matchLabels:
  app.kubernetes.io/instance: {{ .Release.Name | quote }}
matchExpressions:
  - {key: app.kubernetes.io/name, operator: In, values: {{ list $name (print $name "-witness") | toJson }}}
{{- else -}}
matchLabels: {{- include "warren.selector" . | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* The values that replace those of the servers in the witness's StatefulSet. */}}
{{- define "warren.witnessValues" -}}
{{- $witness := .Values.witness -}}
replicaCount: {{ min 1 (int .Values.replicaCount) }}
updateStrategy: {{ pick .Values.updateStrategy "type" | toJson }}
resources: {{ toJson $witness.resources }}
tolerations: {{ toJson $witness.tolerations }}
nodeSelector: {{ toJson $witness.nodeSelector }}
persistence: {{ merge (deepCopy $witness.persistence) .Values.persistence | toJson }}
affinity: {}
nodeAffinityPreset: {}
topologySpreadConstraints: []
customReadinessProbe: {}
{{- end -}}

{{/* The witness's additional arguments. It joins the cluster that the servers have founded. */}}
{{- define "warren.witnessArguments" -}}
{{- $name := include "warren.fullname" . -}}
{{- $witness := include "warren.witnessName" . -}}
{{- $port := int .Values.containerPorts.dist -}}
{{- $domain := printf "%s:%d" (include "warren.domain" .) $port -}}
{{- $servers := printf "%s.%s" (include "warren.headless" .) $domain -}}
{{- range list "node.witness=true" (printf "cluster.listen=%d" $port)
  (printf "cluster.advertised_address=%s-0.%s.%s" $witness $witness $domain)
  (printf "cluster.join=%s-0.%s,%s-1.%s" $name $servers $name $servers) }}
- --set
- {{ quote . }}
{{- end -}}
{{- end -}}

{{/* (list ROOT OPERATOR AFFINITY): adds the requirement that the pod is In or NotIn witness.zone to an affinity in YAML. */}}
{{- define "warren.withWitnessZone" -}}
{{- $v := (first .).Values -}}
{{- with and $v.witness.enabled (include "warren.text" $v.witness.zone) -}}
{{- $rule := dict "key" $v.zoneSpreading.topologyKey "operator" (index $ 1) "values" (list .) -}}
{{- $affinity := fromYaml (last $) -}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
{{- $terms := dig "nodeAffinity" $required "nodeSelectorTerms" (list dict) $affinity -}}
{{- range $terms }}{{ $_ := set . "matchExpressions" (append (.matchExpressions | default list) $rule) }}{{ end -}}
{{- merge (dict "nodeAffinity" (dict $required (dict "nodeSelectorTerms" $terms))) $affinity | toYaml -}}
{{- else -}}
{{- last . -}}
{{- end -}}
{{- end -}}

{{/* Prints one line for each problem, like the checks in _validate.tpl. */}}
{{- define "warren.checkWitness" -}}
{{- $v := .Values -}}
{{- if $v.witness.enabled -}}
{{- include "warren.checkPattern" (list "With witness.enabled, replicaCount" $v.replicaCount "[024]" "2 or 4, which does not count the witness") -}}
{{- include "warren.checkPattern" (list "With witness.enabled, the name" (include "warren.fullname" .) ".{1,44}" "at most 44 characters long") -}}
{{- include "warren.checkPattern" (list "witness.zone" $v.witness.zone "[-.\\w]{0,63}" "the value of a Kubernetes label") -}}
{{- if not $v.persistence.enabled }}
witness.enabled needs persistence.enabled, because a pod can have the only copy of a message while its partner restarts.
{{- end -}}
{{- else -}}
{{- $installed := lookup "apps/v1" "StatefulSet" (include "warren.namespace" .) (include "warren.witnessName" .) -}}
{{- if eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" $installed) .Release.Name }}
witness.enabled is false, but the cluster would still count the witness's vote: first remove the witness, as docs/operate/kubernetes.md describes.
{{- end -}}
{{- end -}}
{{- end -}}
