{{- with .Values.metrics.serviceMonitor }}
{{- $filters := dict }}
{{- range $name, $list := pick .detailed "family" "vhost" }}{{ if $list }}{{ $_ := set $filters $name $list }}{{ end }}{{ end }}
{{- $endpoints := list
  (dict "values" .default "path" "/metrics")
  (dict "values" .perObject "path" "/metrics/per-object")
  (dict "values" .detailed "path" "/metrics/detailed" "params" $filters)
  (dict "values" . "path" (.path | default "/metrics") "params" .params) }}
{{- if or .default.enabled .perObject.enabled .detailed.enabled .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "warren.metadata" (dict "root" $ "namespace" .namespace "labels" .labels "annotations" .annotations) | nindent 2 }}
spec:
  {{- range $field, $value := pick . "jobLabel" "targetLabels" "podTargetLabels" }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  namespaceSelector:
    matchNames: [{{ include "warren.namespace" $ | quote }}]
  selector:
    matchLabels: {{- include "warren.merge" (list $ .selector (include "warren.selector" $ | fromYaml)) | nindent 6 }}
  endpoints:
    {{- range $endpoints }}
    {{- if .values.enabled }}
    - port: {{ quote $.Values.service.portNames.metrics }}
      path: {{ quote .path }}
      {{- with .params }}
      params: {{ toJson . }}
      {{- end }}
      {{- range $field, $value := pick .values "interval" "scrapeTimeout" "honorLabels" "relabelings" "metricRelabelings" }}
      {{- if $value }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
      {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "warren.metadata" (dict "root" $ "namespace" .namespace "labels" .additionalLabels) | nindent 2 }}
spec:
  groups:
    - name: {{ include "warren.fullname" $ | quote }}
      rules: {{- include "warren.render" (list $ .rules) | default "[]" | nindent 8 }}
{{- end }}
{{- end }}
