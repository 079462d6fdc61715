{{- range .Values.extraDeploy }}
---
{{ include "warren.render" (list $ .) }}
{{- end }}
