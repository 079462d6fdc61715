{{- with .Values.ingress }}
{{- if .enabled }}
{{- $ingress := . }}
{{- $hostname := include "warren.render" (list $ .hostname) }}
{{- $backend := dict "service" (dict "name" (include "warren.fullname" $) "port" (dict "name" $.Values.service.portNames.manager)) }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{- include "warren.metadata" (dict "root" $ "annotations" .annotations) | nindent 2 }}
spec:
  {{- with .ingressClassName }}
  ingressClassName: {{ quote . }}
  {{- end }}
  rules:
    {{- if $hostname }}
    - host: {{ quote $hostname }}
      http:
        paths:
          {{- include "warren.render" (list $ .extraPaths) | nindent 10 }}
          - {{ dict "path" .path "pathType" .pathType "backend" $backend | toJson }}
    {{- end }}
    {{- range include "warren.render" (list $ .extraHosts) | fromYamlArray }}
    - host: {{ quote .name }}
      http:
        paths:
          - {{ dict "path" (.path | default "/") "pathType" (.pathType | default $ingress.pathType) "backend" $backend | toJson }}
    {{- end }}
    {{- include "warren.render" (list $ .extraRules) | nindent 4 }}
  {{- if or .tls .extraTls }}
  tls:
    {{- if .tls }}
    - hosts: [{{ quote $hostname }}]
      secretName: {{ .existingSecret | default (print $hostname "-tls") | quote }}
    {{- end }}
    {{- include "warren.render" (list $ .extraTls) | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
