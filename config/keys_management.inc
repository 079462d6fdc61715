/* The keys of the HTTP API, Prometheus, imported definitions and shovels. */
{"management.tcp", KEY_ADDRESS, AT(management_tcp), "", 0, 0,
 "The `host:port` or port of the management listener, which serves the management page, the HTTP API, health "
 "checks and metrics over plain HTTP. Default: port 15672 if enabled_plugins lists rabbitmq_management, otherwise "
 "disabled.",
 .section = "Management page, HTTP API and health checks"},
{"management.socket", KEY_TEXT, AT(management_socket), "", 0, 0,
 "The path of a Unix socket that serves the HTTP API, or `none` to disable it. On this socket, root and the node's "
 "own user are administrators without a password. Default: an abstract socket that the command-line tools find "
 "automatically.",
 .example = "/run/warren/warren.sock"},
{"management.tcp.port", KEY_INTEGER, AT(management_tcp_port), "0", 0, 65535,
 "The port of the management listener, in RabbitMQ's notation. Use either management.tcp or this key. 0 means not "
 "set."},
{"management.tcp.ip", KEY_TEXT, AT(management_tcp_ip), "", 0, 0,
 "The address of the management listener, in RabbitMQ's notation. If no port is set, the port is 15672. Default: "
 "all addresses."},
{"management.ssl.port", KEY_INTEGER, AT(management_ssl_port), "0", 0, 65535,
 "The port of the HTTPS management listener, which can run with or without management.tcp. Setting it to 0 "
 "disables the listener. If this key is not set but management.ssl.certfile is, the port is 15671, or 15672 if no "
 "plain HTTP listener is configured."},
{"management.ssl.ip", KEY_TEXT, AT(management_ssl_ip), "", 0, 0,
 "The address of the HTTPS management listener. Default: all addresses."},
TLS_FILES("management.ssl.", management_ssl, "the HTTPS management listener"),
{"management.ssl.verify", KEY_TEXT, AT(management_rules.verify), "verify_none", 0, 0,
 "Whether to verify the certificates of browsers and tools. With verify_peer, the node requests a certificate and "
 "refuses a client whose certificate is invalid.",
 .choices = "verify_none|verify_peer"},
TLS_SERVER_RULES("management.ssl.", management_rules),
TLS_RULES("management.ssl.", management_rules, "a client's"),
{"management.listener.port", KEY_INTEGER, AT(management_listener_port), "0", 0, 65535,
 "RabbitMQ's older name for management.tcp.port, or for management.ssl.port if management.listener.ssl is `true`."},
{"management.listener.ip", KEY_TEXT, AT(management_listener_ip), "", 0, 0,
 "The address for management.listener.port. Default: all addresses."},
{"management.listener.ssl", KEY_BOOLEAN, AT(management_listener_ssl), "false", 0, 0,
 "Serve HTTPS on management.listener.port, with the certificates in management.ssl.* or "
 "management.listener.ssl_opts.*."},
{"management.path_prefix", KEY_TEXT, AT(management.path_prefix), "", 0, 0,
 "A URL path prefix for the management page and the HTTP API. It does not apply to `/health` and `/metrics`.",
 .example = "/warren"},
{"management.http.max_body_size", KEY_INTEGER, AT(management.body_max), "10000000", 1, 1 << 30,
 "The maximum size of an HTTP request body, in bytes."},
{"management.cors.allow_origins.", KEY_WORDS, AT(management.cors_origins), "", 1, CONFIG_CORS_MAX - 1,
 "An origin that is allowed to call the HTTP API from a browser (CORS). `*` allows all origins.",
 .example = "https://admin.example.com"},
{"management.cors.max_age", KEY_INTEGER, AT(management.cors_max_age_s), "1800", 0, 86400 * 7,
 "How long a browser can cache the result of a CORS preflight request, in seconds."},
{"management.csp.policy", KEY_TEXT, AT(management.csp),
 "default-src 'self'; frame-ancestors 'none'; base-uri 'none'", 0, 0,
 "The `Content-Security-Policy` header of the management page."},
{"management.hsts.policy", KEY_TEXT, AT(management.hsts), "", 0, 0,
 "The `Strict-Transport-Security` header of all HTTP responses.", .example = "max-age=31536000; includeSubDomains"},
{"management.headers.content_type_options", KEY_TEXT, AT(management.content_type_options), "nosniff", 0, 0,
 "The `X-Content-Type-Options` header of all HTTP responses."},
{"management.headers.frame_options", KEY_TEXT, AT(management.frame_options), "", 0, 0,
 "The `X-Frame-Options` header of all HTTP responses.", .example = "DENY"},
{"management.headers.xss_protection", KEY_TEXT, AT(management.xss_protection), "", 0, 0,
 "The `X-XSS-Protection` header of all HTTP responses.", .example = "1; mode=block"},
{"management.rates_mode", KEY_TEXT, AT(management.rates_mode), "basic", 0, 0,
 "Which message rates are recorded. `basic` records rates and historical samples. `detailed` also records the "
 "rates from each exchange to a queue and from a queue to each channel. `none` records no rates or samples.",
 .choices = "basic|detailed|none"},
{"management.sample_retention_policies.", KEY_PAIRS, AT(management.samples), "", 0, 0,
 "The interval between historical samples, in seconds, as management.sample_retention_policies.SET.SPAN. `SET` is "
 "`global` (nodes, virtual hosts and the cluster) or `basic` (queues, exchanges, connections and channels). `SPAN` "
 "is the retention period: `minute` (which means 10 minutes), `hour`, `day` or a number of seconds. By default, "
 "both sets keep a sample every 5 s for 10 minutes and every 60 s for an hour; `global` also keeps one every 600 s "
 "for 8 hours and every 1800 s for a day.",
 .example = "management.sample_retention_policies.global.minute = 5"},
{"management.disable_stats", KEY_BOOLEAN, AT(management.disable_stats), "false", 0, 0,
 "Refuse to show channels, consumers and single connections, and list queues without their metrics."},
{"management.enable_queue_totals", KEY_BOOLEAN, AT(management.queue_totals), "false", 0, 0,
 "Show the message counts of queues even if management.disable_stats is `true`."},

{"prometheus.tcp.port", KEY_INTEGER, AT(prometheus_tcp_port), "0", 0, 65535,
 "The port of a dedicated metrics listener, which requires no credentials by default. With 0, there is no such "
 "listener unless enabled_plugins lists rabbitmq_prometheus, which opens RabbitMQ's port 15692.",
 .section = "Prometheus"},
{"prometheus.tcp.ip", KEY_TEXT, AT(prometheus_tcp_ip), "", 0, 0,
 "The address of the metrics listener. Default: all addresses."},
{"prometheus.tcp.listener", KEY_TEXT, AT(prometheus_tcp_none), "", 0, 0,
 "`ADDRESS:PORT` of the metrics listener without TLS, or `none` to disable it.", .choices = "none",
 .example = "none"},
{"prometheus.ssl.port", KEY_INTEGER, AT(prometheus_ssl_port), "0", 0, 65535,
 "The port of an HTTPS metrics listener, which can run with or without prometheus.tcp.port. Setting it to 0 "
 "disables the listener. If this key is not set but prometheus.ssl.certfile is, the port is 15691, as in "
 "RabbitMQ."},
{"prometheus.ssl.ip", KEY_TEXT, AT(prometheus_ssl_ip), "", 0, 0,
 "The address of the HTTPS metrics listener. Default: all addresses."},
TLS_FILES("prometheus.ssl.", prometheus_ssl, "the HTTPS metrics listener"),
{"prometheus.ssl.verify", KEY_TEXT, AT(prometheus_rules.verify), "verify_none", 0, 0,
 "Whether to verify the certificates of scrapers. With verify_peer, the node requests a certificate and refuses a "
 "client whose certificate is invalid.",
 .choices = "verify_none|verify_peer"},
TLS_SERVER_RULES("prometheus.ssl.", prometheus_rules),
TLS_RULES("prometheus.ssl.", prometheus_rules, "a client's"),
{"prometheus.path", KEY_TEXT, AT(prometheus_path), "/metrics", 0, 0,
 "The URL path that replaces `/metrics` on the metrics listeners. `/per-object` and the other endpoints are below "
 "this path."},
{"prometheus.return_per_object_metrics", KEY_BOOLEAN, AT(prometheus_per_object), "false", 0, 0,
 "Make `/metrics` return the same as `/metrics/per-object`: separate series for every queue, connection and "
 "channel."},
{"prometheus.authentication.enabled", KEY_BOOLEAN, AT(prometheus_authentication), "false", 0, 0,
 "Require the credentials of a user with the `monitoring` tag on the metrics listeners."},

{"definitions.import_backend", KEY_TEXT, AT(definitions_backend), "local_filesystem", 0, 0,
 "The source of the definitions to import at startup: local_filesystem reads load_definitions, and `https` "
 "downloads definitions.https.url.",
 .choices = "local_filesystem|https", .section = "Definitions import"},
{"definitions.https.url", KEY_TEXT, AT(definitions_url), "", 0, 0,
 "The `https://` or `http://` URL of the definitions. If the download fails, a new node does not start; a node "
 "that has run before logs an error and starts without importing.",
 .example = "https://config.example.com/definitions.json"},
{"definitions.tls.verify", KEY_TEXT, AT(definitions_rules.verify), "verify_peer", 0, 0,
 "Whether to verify the certificate of the definitions server.", .choices = "verify_peer|verify_none"},
TLS_FILES("definitions.tls.", definitions_tls, "client authentication to the definitions server"),
TLS_RULES("definitions.tls.", definitions_rules, "the server's"),
{"definitions.skip_if_unchanged", KEY_BOOLEAN, AT(definitions_skip), "false", 0, 0,
 "Skip the import if the definitions have not changed since the last import. Objects that were deleted in the "
 "meantime are then not recreated."},
{"definitions.hashing.algorithm", KEY_TEXT, AT(definitions_hash), "sha256", 0, 0,
 "The hash function that detects changed definitions.", .choices = "sha|sha224|sha256|sha384|sha512|md5"},
{"load_definitions", KEY_TEXT, AT(load_definitions), "", 0, 0,
 "A JSON definitions file, or a directory of such files, to import at startup. If the definitions contain users, a "
 "new cluster does not create default_user."},

{"shovel.topology.predeclared", KEY_BOOLEAN, AT(shovel_predeclared), "false", 0, 0,
 "The default for the shovel keys `src-predeclared` and `dest-predeclared`. With `true`, shovels wait for their "
 "queues to exist instead of declaring them.",
 .section = "Shovels"},
{"links.remote", KEY_TEXT, AT(remote_links), "on", 0, 0,
 "Whether shovels and federation links connect to other brokers. With `after_restore`, they stay off until the cluster "
 "has been restored and resumed with `--links`, or promoted as a standby. Give all nodes the same value.",
 .choices = "on|after_restore|off"},
{"shovel.", KEY_PAIRS, AT(shovels), "", 0, 0,
 "A setting of a static shovel, as shovel.NAME.KEY. `KEY` is any key of a dynamic shovel's definition.",
 .example = "shovel.NAME.src-queue = orders"},
