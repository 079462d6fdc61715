{{- $service := .Values.service -}}
{{- $ports := include "warren.ports" . | fromYaml -}}
{{- $external := has $service.type (list "NodePort" "LoadBalancer") -}}
{{- $enabled := dict "amqp" $service.portEnabled "manager" $service.managerPortEnabled "dist" $service.distPortEnabled "amqpTls" true "metrics" true "stomp" true "stompTls" true "webStomp" true "webAmqp" true "mqtt" true "mqttTls" true "webMqtt" true -}}
apiVersion: v1
kind: Service
metadata: {{- include "warren.metadata" (dict "root" . "labels" $service.labels "annotations" $service.annotations) | nindent 2 }}
spec:
  {{- $fields := list "type" "clusterIP" "externalIPs" "sessionAffinity" "sessionAffinityConfig" "trafficDistribution" }}
  {{- if $external }}{{ $fields = append $fields "externalTrafficPolicy" }}{{ end }}
  {{- if eq $service.type "LoadBalancer" }}
  {{- $fields = concat $fields (list "loadBalancerIP" "loadBalancerClass" "loadBalancerSourceRanges") }}
  allocateLoadBalancerNodePorts: {{ not (not $service.allocateLoadBalancerNodePorts) }}
  {{- end }}
  {{- range $field := $fields }}
  {{- with get $service $field }}
  {{ $field }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- range $port, $target := $ports }}
    {{- if get $enabled $port }}
    - name: {{ get $service.portNames $port | quote }}
      port: {{ get $service.ports $port | int }}
      targetPort: {{ $target }}
      {{- with and $external (get $service.nodePorts $port) }}
      nodePort: {{ int . }}
      {{- end }}
    {{- end }}
    {{- end }}
    {{- include "warren.render" (list . $service.extraPorts) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "warren.metadata" (dict "root" . "name" (include "warren.headless" .) "annotations" $service.headless.annotations) | nindent 2 }}
spec:
  clusterIP: None
  # The nodes must resolve each other's names before they are ready, and while they move their replicas during a scale-down.
  publishNotReadyAddresses: true
  selector: {{- include "warren.selector" . | nindent 4 }}
  ports:
    {{- /* Without the metrics port here, the ServiceMonitor scrapes each pod only once. */}}
    {{- range $port, $target := omit $ports "metrics" }}
    - name: {{ get $service.portNames $port | quote }}
      port: {{ get $.Values.containerPorts $port | int }}
      targetPort: {{ $target }}
    {{- end }}
    {{- include "warren.render" (list . $service.extraPortsHeadless) | nindent 4 }}
{{- if .Values.witness.enabled }}
---
apiVersion: v1
kind: Service
metadata: {{- include "warren.metadata" (dict "root" . "name" (include "warren.witnessName" .) "labels" $service.labels) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "warren.witnessSelector" . | nindent 4 }}
  ports:
    {{- range $port, $target := pick $ports "dist" "manager" "metrics" }}
    - name: {{ get $service.portNames $port | quote }}
      port: {{ get $.Values.containerPorts $port | int }}
      targetPort: {{ $target }}
    {{- end }}
{{- end }}
