{{/* Names, labels and conversions that the other templates share. The argument is the root context unless a comment says otherwise. */}}

{{- define "warren.name" -}}
{{- .Values.nameOverride | default .Chart.Name -}}
{{- end -}}

{{/* The name of the StatefulSet, and the prefix of all other names. */}}
{{- define "warren.fullname" -}}
{{- $name := include "warren.name" . -}}
{{- .Values.fullnameOverride | default (contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name)) -}}
{{- end -}}

{{- define "warren.namespace" -}}
{{- .Values.namespaceOverride | default .Release.Namespace -}}
{{- end -}}

{{- define "warren.headless" -}}
{{- include "warren.fullname" . }}-{{ .Values.servicenameOverride | default "headless" -}}
{{- end -}}

{{/* The DNS domain of the namespace's services. */}}
{{- define "warren.domain" -}}
{{- include "warren.namespace" . }}.svc.{{ .Values.clusterDomain -}}
{{- end -}}

{{- define "warren.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (include "warren.fullname" .) -}}
{{- end -}}

{{- define "warren.image" -}}
{{- $image := .Values.image -}}
{{- with .Values.global.imageRegistry | default $image.registry }}{{ . }}/{{ end -}}
{{- $image.repository }}{{ if $image.digest }}@{{ $image.digest }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end -}}
{{- end -}}

{{- define "warren.selector" -}}
app.kubernetes.io/name: {{ include "warren.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* (list ROOT VALUE): evaluates text, or a structure as YAML, as a template. */}}
{{- define "warren.render" -}}
{{- $value := index . 1 -}}
{{- if kindIs "string" $value }}{{ tpl $value (first .) }}{{ else if $value }}{{ tpl (toYaml $value) (first .) }}{{ end -}}
{{- end -}}

{{/* (list ROOT MAP...): merges maps of labels or annotations, whose values are templates. Later maps take precedence. */}}
{{- define "warren.merge" -}}
{{- $root := first . -}}
{{- $merged := dict -}}
{{- range $map := rest . -}}
{{- range $key, $value := $map }}{{ $_ := set $merged $key (tpl (include "warren.text" $value) $root) }}{{ end -}}
{{- end -}}
{{- toYaml $merged -}}
{{- end -}}

{{/* (VALUE): a value as text. Helm would otherwise print a number from a file as 1e+06, and a structure in Go's notation. */}}
{{- define "warren.text" -}}
{{- if has (kindOf .) (list "float64" "map" "slice") }}{{ toRawJson . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end -}}
{{- end -}}

{{/* (VALUE): the value of an environment variable. Kubernetes would otherwise expand $(NAME) in it. */}}
{{- define "warren.envValue" -}}
{{- include "warren.text" . | replace "$" "$$" | toJson -}}
{{- end -}}

{{/* (dict "root" ROOT), optionally with "name", "namespace", "labels" and "annotations": the metadata of an object. */}}
{{- define "warren.metadata" -}}
{{- $root := .root -}}
{{- $own := include "warren.selector" $root | fromYaml -}}
{{- $_ := set $own "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{- $_ := set $own "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
name: {{ .name | default (include "warren.fullname" $root) | quote }}
namespace: {{ .namespace | default (include "warren.namespace" $root) | quote }}
labels: {{- include "warren.merge" (list $root $root.Values.commonLabels .labels $own) | nindent 2 }}
{{- if or $root.Values.commonAnnotations .annotations }}
annotations: {{- include "warren.merge" (list $root $root.Values.commonAnnotations .annotations) | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The ports that the pods open, by their names in containerPorts, with the names that they have in the pod. */}}
{{- define "warren.ports" -}}
amqp: amqp
dist: dist
manager: stats
{{- if .Values.auth.tls.enabled }}
amqpTls: amqp-tls
{{- end }}
{{- $plugins := include "warren.plugins" . | splitList "," }}
{{- /* Values that were written for RabbitMQ's chart list these ports themselves. */}}
{{- $listed := list }}
{{- $extra := concat (.Values.service.extraPorts | default list) (.Values.service.extraPortsHeadless | default list) (.Values.extraContainerPorts | default list) }}
{{- range include "warren.render" (list . $extra) | fromYamlArray }}
{{- $listed = append $listed (coalesce .containerPort .port | int) }}
{{- end }}
{{- $stomp := has "rabbitmq_stomp" $plugins }}
{{- $wanted := dict "stomp" $stomp "stompTls" (and $stomp .Values.auth.tls.enabled) "webStomp" (has "rabbitmq_web_stomp" $plugins) "webAmqp" (has "rabbitmq_web_amqp" $plugins) }}
{{- $mqtt := has "rabbitmq_mqtt" $plugins }}
{{- $wanted = merge $wanted (dict "mqtt" $mqtt "mqttTls" (and $mqtt .Values.auth.tls.enabled) "webMqtt" (has "rabbitmq_web_mqtt" $plugins)) }}
{{- range $port, $enabled := $wanted }}
{{- if and $enabled (not (has (get $.Values.containerPorts $port | int) $listed)) }}
{{ $port }}: {{ kebabcase $port }}
{{- end }}
{{- end }}
{{- if .Values.metrics.enabled }}
metrics: metrics
{{- end }}
{{- end -}}

{{/* (list ROOT NAME): the data of an installed Secret. It is empty under `helm template`, which does not contact Kubernetes. */}}
{{- define "warren.installedSecret" -}}
{{- lookup "v1" "Secret" (include "warren.namespace" (first .)) (index . 1) | dig "data" dict | toYaml -}}
{{- end -}}

{{/* The installed StatefulSet, or an empty map. */}}
{{- define "warren.installedSet" -}}
{{- lookup "apps/v1" "StatefulSet" (include "warren.namespace" .) (include "warren.fullname" .) | toYaml -}}
{{- end -}}

{{/* (list ROOT NAME): the data of the TLS Secret NAME. It is the installed certificate, or a new one from a new CA. */}}
{{- define "warren.generatedCertificate" -}}
{{- $root := first . -}}
{{- $data := include "warren.installedSecret" . | fromYaml -}}
{{- if not $data -}}
{{- $name := include "warren.fullname" $root -}}
{{- $hosts := list -}}
{{- range $service := list $name (printf "*.%s" (include "warren.headless" $root)) -}}
{{- $short := printf "%s.%s" $service (include "warren.namespace" $root) -}}
{{- $hosts = concat $hosts (list $service $short (printf "%s.svc" $short) (printf "%s.%s" $service (include "warren.domain" $root))) -}}
{{- end -}}
{{- $days := 3650 -}}
{{- $ca := genCA (printf "%s-ca" (index . 1)) $days -}}
{{- $made := genSignedCert $name nil $hosts $days $ca -}}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $made.Cert) "tls.key" (b64enc $made.Key) -}}
{{- end -}}
{{- toYaml $data -}}
{{- end -}}
