{{- /* Helm renders the templates in reverse alphabetical order, so these checks run before a wrong value can break another template. */ -}}
{{- $types := .Files.Get "files/types.yaml" | fromYaml -}}
{{- $unsupported := .Files.Get "files/unsupported.yaml" | fromYaml -}}
{{- $problems := include "warren.checkNames" (dict "values" .Values "types" $types "prefix" "" "unsupported" $unsupported) -}}
{{- /* The other checks rely on the types. */ -}}
{{- if not (contains " must be " $problems) -}}
{{- /* `helm upgrade --reuse-values` takes its defaults from the installed chart, which may not have this section. */ -}}
{{- $_ := set .Values "witness" (merge (.Values.witness | default dict) (dict "persistence" (dict "size" "1Gi"))) -}}
{{- range list "warren.checkFormats" "warren.checkBroker" "warren.checkKubernetes" "warren.checkWitness" "warren.checkChanges" -}}
{{- $problems = print $problems (include . $) -}}
{{- end -}}
{{- end -}}
{{- if $problems -}}
{{- fail (print "Warren's chart cannot use these values:" (replace "\n" "\n  - " $problems)) -}}
{{- end -}}
