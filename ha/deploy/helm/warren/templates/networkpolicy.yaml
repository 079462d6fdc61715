{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $own := include "warren.allPods" $ | fromYaml }}
{{- $clients := list (dict "podSelector" $own) }}
{{- if .addExternalClientAccess }}
{{- $clients = append $clients (dict "podSelector" (dict "matchLabels" (dict (print (include "warren.fullname" $) "-client") "true"))) }}
{{- end }}
{{- with .ingressPodMatchLabels }}
{{- $clients = append $clients (dict "podSelector" (dict "matchLabels" (include "warren.merge" (list $ .) | fromYaml))) }}
{{- end }}
{{- if .ingressNSMatchLabels }}
{{- $clients = append $clients (dict
  "namespaceSelector" (dict "matchLabels" (include "warren.merge" (list $ .ingressNSMatchLabels) | fromYaml))
  "podSelector" (dict "matchLabels" (include "warren.merge" (list $ .ingressNSPodMatchLabels) | fromYaml))) }}
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "warren.metadata" (dict "root" $) | nindent 2 }}
spec:
  podSelector: {{ toJson $own }}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {{ toJson $own }}}]
    - ports:
        {{- range $port, $_ := omit (include "warren.ports" $ | fromYaml) "dist" }}
        - port: {{ get $.Values.containerPorts $port | int }}
        {{- end }}
        {{- $extra := concat ($.Values.service.extraPorts | default list) ($.Values.service.extraPortsHeadless | default list) ($.Values.extraContainerPorts | default list) }}
        {{- range include "warren.render" (list $ $extra) | fromYamlArray }}
        - port: {{ coalesce .containerPort .targetPort .port | toJson }}
          protocol: {{ .protocol | default "TCP" | quote }}
        {{- end }}
      {{- if not .allowExternal }}
      from: {{ toJson $clients }}
      {{- end }}
    {{- include "warren.render" (list $ .extraIngress) | nindent 4 }}
{{- end }}
{{- end }}
