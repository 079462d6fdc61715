{{- with .Values.pdb }}
{{- if .create }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "warren.metadata" (dict "root" $) | nindent 2 }}
spec:
  {{- $minimum := include "warren.text" .minAvailable }}
  {{- $limit := $minimum | default (include "warren.text" .maxUnavailable) | default "1" }}
  {{ empty $minimum | ternary "maxUnavailable" "minAvailable" }}: {{ regexMatch "^[0-9]+$" $limit | ternary $limit (quote $limit) }}
  selector: {{- include "warren.allPods" $ | nindent 4 }}
{{- end }}
{{- end }}
