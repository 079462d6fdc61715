{{- $name := include "warren.fullname" . -}}
{{- $namespace := include "warren.namespace" . -}}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" (include "warren.serviceAccount" .) "namespace" $namespace) -}}
{{- with .Values.serviceAccount }}
{{- if .create }}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "warren.metadata" (dict "root" $ "name" .name "annotations" .annotations) | nindent 2 }}
automountServiceAccountToken: {{ not (not .automountServiceAccountToken) }}
{{- end }}
{{- end }}
{{- if .Values.rbac.create }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "warren.metadata" (dict "root" .) | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ quote $name }}]
    verbs: [get]
  {{- include "warren.render" (list . .Values.rbac.rules) | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- include "warren.metadata" (dict "root" .) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }}}
subjects: {{ toJson $subjects }}
{{- if and .Values.zoneSpreading.enabled .Values.zoneSpreading.readNodeLabel }}
{{- $role := printf "%s:%s:read-nodes" $namespace $name }}
{{- $metadata := omit (include "warren.metadata" (dict "root" . "name" $role) | fromYaml) "namespace" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{- toYaml $metadata | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $role }}}
subjects: {{ toJson $subjects }}
{{- end }}
{{- end }}
