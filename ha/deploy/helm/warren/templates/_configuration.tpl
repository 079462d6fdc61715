{{/*
The node's configuration file. Free text from the values reaches it only through environment variables, whose content the node
does not parse. _validate.tpl checks everything that is written into the file itself. Nothing here may depend on replicaCount,
because a change to the file restarts all pods.
*/}}
{{- define "warren.configuration" -}}
{{- $v := .Values -}}
data_dir = /var/lib/warren
management.socket = /run/warren/warren.sock
management.tcp.port = {{ int $v.containerPorts.manager }}
listeners.tcp.default = {{ int $v.containerPorts.amqp }}
{{- if $v.metrics.enabled }}
prometheus.tcp.port = {{ int $v.containerPorts.metrics }}
{{- end }}

node.name = warren@$(WARREN_POD)
cluster.name = $(WARREN_CLUSTER_NAME)
cluster.secret_file = /etc/warren/secrets/cluster-secret
{{- if or $v.auth.oldErlangCookie $v.auth.existingSecretHasOldCookie }}
cluster.old_secret_file = /etc/warren/secrets/old-cluster-secret
{{- end }}
cluster.rejoin_after_removal = true
cluster.founders_timeout_ms = 0
cluster_formation.peer_discovery_backend = k8s
cluster_formation.k8s.hostname_suffix = .{{ include "warren.headless" . }}.{{ include "warren.domain" . }}
cluster_formation.port = {{ int $v.containerPorts.dist }}
{{- if $v.witness.enabled }}
cluster.replicas = 5
{{- end }}
{{- if $v.clustering.tls.enabled }}
cluster.ssl.cacertfile = /etc/warren/cluster-tls/ca.crt
cluster.ssl.certfile = /etc/warren/cluster-tls/tls.crt
cluster.ssl.keyfile = /etc/warren/cluster-tls/tls.key
{{- end }}

default_user = $(WARREN_DEFAULT_USER)
default_pass = $(WARREN_DEFAULT_PASS)
{{- if $v.auth.enableLoopbackUser }}
loopback_users.{{ include "warren.text" $v.auth.username }} = true
{{- else if eq (toString $v.auth.username) "guest" }}
loopback_users.guest = false
{{- end }}
{{- with $v.auth.tls }}
{{- if .enabled }}

listeners.ssl.default = {{ int $v.containerPorts.amqpTls }}
ssl_options.cacertfile = /etc/warren/tls/ca.crt
ssl_options.certfile = /etc/warren/tls/tls.crt
ssl_options.keyfile = /etc/warren/tls/tls.key
ssl_options.verify = {{ .sslOptionsVerify }}
ssl_options.fail_if_no_peer_cert = {{ and (eq .sslOptionsVerify "verify_peer") (not (not .failIfNoPeerCert)) }}
{{- if .sslOptionsPassword.enabled }}
ssl_options.password = $(WARREN_KEY_PASS)
{{- end }}
{{- end }}
{{- end }}
{{- $plugins := include "warren.plugins" . | splitList "," }}
{{- if or (has "rabbitmq_stomp" $plugins) (has "rabbitmq_web_stomp" $plugins) }}

stomp.enabled = true
stomp.listeners.tcp.1 = {{ int $v.containerPorts.stomp }}
{{- if $v.auth.tls.enabled }}
stomp.listeners.ssl.1 = {{ int $v.containerPorts.stompTls }}
{{- end }}
{{- end }}
{{- if has "rabbitmq_web_stomp" $plugins }}
web_stomp.tcp.port = {{ int $v.containerPorts.webStomp }}
{{- end }}
{{- if has "rabbitmq_web_amqp" $plugins }}
web_amqp.tcp.port = {{ int $v.containerPorts.webAmqp }}
{{- end }}
{{- if or (has "rabbitmq_mqtt" $plugins) (has "rabbitmq_web_mqtt" $plugins) }}

mqtt.enabled = true
mqtt.listeners.tcp.1 = {{ int $v.containerPorts.mqtt }}
{{- if $v.auth.tls.enabled }}
mqtt.listeners.ssl.1 = {{ int $v.containerPorts.mqttTls }}
{{- end }}
{{- end }}
{{- if has "rabbitmq_web_mqtt" $plugins }}
web_mqtt.tcp.port = {{ int $v.containerPorts.webMqtt }}
{{- end }}
{{- $extra := include "warren.render" (list . ($v.extraConfiguration | default "")) }}
{{- if and (contains "kafka.listeners." $extra) (not (regexMatch "kafka[.](advertised_|proxy_protocol *= *true)" $extra)) }}

kafka.advertised_host = {{ include "warren.fullname" . }}.{{ include "warren.domain" . }}
{{- end }}

queue_leader_locator = {{ $v.queue_leader_locator }}
{{- if $v.loadDefinition.enabled }}
load_definitions = $(WARREN_DEFINITIONS)
{{- end }}
{{- with $v.memoryHighWatermark }}
{{- if .enabled }}
{{- $value := regexReplaceAll "([kMGT]i?)$" (include "warren.text" .value) "${1}B" | replace "kB" "KB" }}
vm_memory_high_watermark.{{ .type }} = {{ $value }}
{{- end }}
{{- end }}
{{- with $v.tcpListenOptions }}
{{- if .enabled }}
tcp_listen_options.backlog = {{ int .backlog }}
tcp_listen_options.nodelay = {{ not (not .nodelay) }}
tcp_listen_options.keepalive = {{ not (not .keepalive) }}
tcp_listen_options.linger.on = {{ not (not .linger.lingerOn) }}
tcp_listen_options.linger.timeout = {{ int .linger.timeout }}
{{- end }}
{{- end }}
{{- if $v.image.debug }}
log.level = debug
{{- end }}
{{ end -}}

{{/* The files of the configuration Secret, as a map of names to text. */}}
{{- define "warren.configurationFiles" -}}
{{- $files := dict "warren.conf" (include "warren.configuration" .) -}}
{{- with .Values.extraConfiguration }}{{ $_ := set $files "extra.conf" (include "warren.render" (list $ .)) }}{{ end -}}
{{- with .Values.advancedConfiguration }}{{ $_ := set $files "advanced.config" (include "warren.render" (list $ .)) }}{{ end -}}
{{- toJson $files -}}
{{- end -}}

{{/* The names of the enabled plugins, separated by commas. */}}
{{- define "warren.plugins" -}}
{{- regexSplit "[\\s,]+" (cat .Values.plugins .Values.extraPlugins) -1 | compact | uniq | join "," -}}
{{- end -}}
