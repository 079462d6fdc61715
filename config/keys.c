#include "config/keys.h"

#include <stddef.h>

#define AT(field) offsetof(struct config, field)
#define STOMP protocols[CONFIG_PROTOCOL_STOMP]
#define MQTT protocols[CONFIG_PROTOCOL_MQTT]

/* Rows that several users of TLS have. */
#define TLS_FILES(prefix, field, what)                                                             \
    {prefix "cacertfile",                                                                          \
     KEY_TEXT,                                                                                     \
     AT(field.cacertfile),                                                                         \
     "",                                                                                           \
     0,                                                                                            \
     0,                                                                                            \
     "A PEM file with the CA certificates that are trusted to verify peers."},                     \
        {prefix "certfile",                                                                        \
         KEY_TEXT,                                                                                 \
         AT(field.certfile),                                                                       \
         "",                                                                                       \
         0,                                                                                        \
         0,                                                                                        \
         "A PEM file with the certificate and chain for " what "."},                               \
        {prefix "keyfile",                                                                         \
         KEY_TEXT,                                                                                 \
         AT(field.keyfile),                                                                        \
         "",                                                                                       \
         0,                                                                                        \
         0,                                                                                        \
         "A PEM file with the private key. Not needed if the certificate file contains the key."}, \
    {                                                                                              \
        prefix "password", KEY_TEXT, AT(field.password), "", 0, 0,                                 \
            "The password of the private key, if the key is encrypted."                            \
    }
/* What both ends of a connection can ask for. */
#define TLS_RULES(prefix, field, who)                                                                                 \
    {prefix "depth",                                                                                                  \
     KEY_INTEGER,                                                                                                     \
     AT(field.depth),                                                                                                 \
     "10",                                                                                                            \
     0,                                                                                                               \
     100,                                                                                                             \
     "The maximum number of intermediate certificates between " who " certificate and the trusted CA."},              \
        {prefix "versions.",                                                                                          \
         KEY_WORDS,                                                                                                   \
         AT(field.versions),                                                                                          \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A TLS version to enable. Versions older than `tlsv1.2` are ignored with a warning. Default: `tlsv1.2` and " \
         "`tlsv1.3`.",                                                                                                \
         .choices = "tlsv1.2|tlsv1.3|tlsv1.1|tlsv1|sslv3",                                                            \
         .example = "tlsv1.3"},                                                                                       \
        {prefix "ciphers.",                                                                                           \
         KEY_WORDS,                                                                                                   \
         AT(field.ciphers),                                                                                           \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A cipher suite to enable, by its OpenSSL name. Suites that OpenSSL does not support are ignored. If no "    \
         "listed suite belongs to a TLS version, that version is disabled. Default: OpenSSL's default suites.",       \
         .example = "TLS_AES_256_GCM_SHA384"},                                                                        \
        {prefix "crl_check",                                                                                          \
         KEY_TEXT,                                                                                                    \
         AT(field.crl_check),                                                                                         \
         "false",                                                                                                     \
         0,                                                                                                           \
         0,                                                                                                           \
         "Whether to refuse revoked certificates. `true` checks the whole chain, `peer` checks only the peer's own "  \
         "certificate, and best_effort also accepts certificates for which there is no revocation list.",             \
         .choices = "false|true|peer|best_effort"},                                                                   \
    {                                                                                                                 \
        prefix "crlfile", KEY_TEXT, AT(field.crlfile), "", 0, 0,                                                      \
            "A PEM file with certificate revocation lists (CRLs). The lists can also be in the `cacertfile`.",        \
            .example = "/etc/warren/crl.pem"                                                                          \
    }
/* What only servers can ask for. */
#define TLS_SERVER_RULES(prefix, field)                                                                          \
    {prefix "fail_if_no_peer_cert",                                                                              \
     KEY_BOOLEAN,                                                                                                \
     AT(field.fail_if_no_peer_cert),                                                                             \
     "false",                                                                                                    \
     0,                                                                                                          \
     0,                                                                                                          \
     "With verify_peer, also refuse clients that present no certificate."},                                      \
        {prefix "honor_cipher_order",                                                                            \
         KEY_BOOLEAN,                                                                                            \
         AT(field.honor_cipher_order),                                                                           \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Prefer the server's cipher suite order to the client's."},                                             \
        {prefix "honor_ecc_order",                                                                               \
         KEY_BOOLEAN,                                                                                            \
         AT(field.honor_ecc_order),                                                                              \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Equivalent to honor_cipher_order, because OpenSSL has one setting for the order of cipher suites and " \
         "curves."},                                                                                             \
        {prefix "client_renegotiation",                                                                          \
         KEY_BOOLEAN,                                                                                            \
         AT(field.client_renegotiation),                                                                         \
         "false",                                                                                                \
         0,                                                                                                      \
         0,                                                                                                      \
         "Must be `false`. Warren always refuses TLS renegotiation."},                                           \
    {                                                                                                            \
        prefix "dhfile", KEY_TEXT, AT(field.dhfile), "", 0, 0,                                                   \
            "A PEM file with Diffie-Hellman parameters. Default: OpenSSL's built-in parameters.",                \
            .example = "/etc/warren/dh.pem"                                                                      \
    }
#define LOG_LEVELS "debug|info|notice|warn|warning|error|critical|alert|emergency|none"
/* The number is that of enum log_category. */
#define LOG_CATEGORY(name, number)                                                                         \
    {                                                                                                      \
        "log." name ".level", KEY_TEXT, AT(log.category_levels[number]), "", 0, 0,                         \
            "The minimum log level for the category `" name "`.", .choices = LOG_LEVELS, .example = "info" \
    }

const struct key keys[] = {
    {"node.id", KEY_INTEGER, AT(node_id), "1", 1, 63,
     "The ID that this node asks for at its first start. It is optional: without it, a founder takes its number in "
     "cluster.peers.N, and the cluster assigns an ID to any other node. The cluster also assigns another ID if this "
     "one has been used before. A node refuses to start if the key is later set to a different value.",
     .section = "Node"},
    {"node.name", KEY_TEXT, AT(node_name), "", 0, 0,
     "The node name shown in tools, logs and the management page. Default: `warren@HOSTNAME`."},
    {"node.zone", KEY_TEXT, AT(node_zone), "", 0, 0,
     "The node's failure domain, such as a rack or an availability zone. Warren spreads replicas across zones.",
     .example = "rack-1"},
    {"node.witness", KEY_BOOLEAN, AT(node_witness), "false", 0, 0,
     "Makes this node the cluster's witness, which votes but stores no messages and serves no clients. It cannot be "
     "changed after the node's first start."},
    {"data_dir", KEY_TEXT, AT(data_dir), "/var/lib/warren", 0, 0,
     "The directory in which the node stores all persistent data."},
    {"shards", KEY_INTEGER, AT(shards), "0", 0, 63,
     "The number of shards: threads that serve connections and queues. 0 means one per available CPU core, up to 8. "
     "The number can differ between nodes, and a change takes effect at the next start."},
    {"node_tags.", KEY_PAIRS, AT(node_tags), "", 0, 0,
     "A tag of this node, for example node_tags.az = one. Tags appear in `/api/overview`, and the policy key "
     "`member-placement-tag` spreads replicas across their values.",
     .example = "node_tags.NAME = one"},
    {"event_exchange.vhost", KEY_TEXT, AT(event_exchange_vhost), "", 0, 0,
     "The virtual host of the event exchange `amq.rabbitmq.event`. Use the same value on all nodes. Default: the value "
     "of default_vhost.",
     .example = "events"},
    {"motd_file", KEY_TEXT, AT(motd_file), "", 0, 0, "A message-of-the-day file. The node logs its lines at startup.",
     .example = "/etc/warren/motd"},
    {"product.name", KEY_TEXT, AT(product_name), "RabbitMQ", 0, 0,
     "The product name that the node reports to clients. Some client libraries change their behaviour depending on "
     "it."},
    {"product.version", KEY_TEXT, AT(product_version), "3.13.7", 0, 0,
     "The product version that the node reports to clients, in RabbitMQ's version format."},
    {"config_entry_decoder.passphrase", KEY_TEXT, AT(decoder_passphrase), "", 0, 0,
     "The passphrase that decrypts values with the prefix `encrypted:`, which `warrenctl encode` creates. To keep the "
     "passphrase out of the file, read it from the environment with $(VARIABLE).",
     .example = "$(WARREN_PASSPHRASE)"},
    {"config_entry_decoder.cipher", KEY_TEXT, AT(decoder_cipher), "aes_128_cbc", 0, 0,
     "The cipher with which values were encrypted.", .choices = "aes_128_cbc|aes_192_cbc|aes_256_cbc"},
    {"config_entry_decoder.hash", KEY_TEXT, AT(decoder_hash), "sha256", 0, 0,
     "The hash function that derives the encryption key from the passphrase (PBKDF2).",
     .choices = "sha512|sha384|sha256|sha224|sha|md5"},
    {"config_entry_decoder.iterations", KEY_INTEGER, AT(decoder_iterations), "1", 1, 1000000,
     "The number of PBKDF2 iterations that derive the encryption key from the passphrase."},
    {"pid_file", KEY_TEXT, AT(pid_file), "", 0, 0,
     "A file that contains the process ID while the node runs. By default there is no such file, unless "
     "`RABBITMQ_MNESIA_BASE` or `RABBITMQ_MNESIA_DIR` is set: then RabbitMQ's path is used."},

    {"listeners.tcp.", KEY_LIST, AT(listeners_tcp), "", 0, CONFIG_LIST_MAX - 1,
     "An AMQP listener without TLS: `host:port`, or only a port to listen on all addresses. The last part of the key "
     "is `default`, a number or a name.",
     .example = "127.0.0.1:5672", .section = "Listeners"},
    {"listeners.tcp", KEY_TEXT, AT(listeners_tcp_none), "", 0, 0,
     "Set to `none` to disable AMQP without TLS; this requires a TLS listener. If neither this key nor a listener "
     "without TLS is configured, the node listens on node_port.",
     .choices = "none", .example = "none"},
    {"node_ip", KEY_TEXT, AT(node_ip), "", 0, 0,
     "The address of the default AMQP listener, which is used if no listeners.tcp.* key is set. Equivalent to "
     "`RABBITMQ_NODE_IP_ADDRESS`. Default: all addresses."},
    {"node_port", KEY_INTEGER, AT(node_port), "5672", 1, 65535,
     "The port of the default AMQP listener, which is used if no listeners.tcp.* key is set. Equivalent to "
     "`RABBITMQ_NODE_PORT`."},
    {"listeners.ssl", KEY_TEXT, AT(listeners_ssl_none), "", 0, 0,
     "Set to `none` to disable AMQP over TLS, including TLS listeners from earlier files. By default there is no TLS "
     "listener.",
     .choices = "none", .example = "none"},
    {"listeners.ssl.", KEY_LIST, AT(listeners_ssl), "", 0, CONFIG_LIST_MAX - 1,
     "An AMQP listener with TLS: `host:port`, or only a port. Requires ssl_options.certfile.", .example = "5671"},
    {"stream.listeners.tcp.", KEY_LIST, AT(stream_tcp), "", 0, CONFIG_LIST_MAX - 1,
     "A stream protocol listener without TLS: `host:port`, or only a port. Default: port 5552 if enabled_plugins lists "
     "rabbitmq_stream and no stream listener is configured.",
     .example = "5552"},
    {"stream.listeners.tcp", KEY_TEXT, AT(stream_tcp_none), "", 0, 0,
     "Set to `none` to keep port 5552 closed even if enabled_plugins lists rabbitmq_stream.", .choices = "none",
     .example = "none"},
    {"stream.listeners.ssl.", KEY_LIST, AT(stream_ssl), "", 0, CONFIG_LIST_MAX - 1,
     "A stream protocol listener with TLS: `host:port`, or only a port. It uses the certificates in ssl_options.*.",
     .example = "5551"},
    {"stream.advertised_host", KEY_TEXT, AT(stream_host), "", 0, 0,
     "The host that stream protocol clients are told to connect to. Every node serves every stream, so this can be a "
     "load balancer in front of all nodes. Default: the address that the client connected to.",
     .example = "streams.example.com"},
    {"stream.advertised_port", KEY_INTEGER, AT(stream_port), "0", 0, 65535,
     "The port that stream protocol clients are told to connect to. 0 means the port that the client connected to."},
    {"stream.advertised_tls_host", KEY_TEXT, AT(stream_tls_host), "", 0, 0,
     "The host that stream protocol clients with TLS are told to connect to. Use a name that the certificate covers.",
     .example = "streams.example.com"},
    {"stream.advertised_tls_port", KEY_INTEGER, AT(stream_tls_port), "0", 0, 65535,
     "The port that stream protocol clients with TLS are told to connect to. 0 means the port that the client "
     "connected to."},
    {"stream.frame_max", KEY_INTEGER, AT(stream_frame_max), "1048576", 8192, 1 << 26,
     "The maximum frame size of the stream protocol, in bytes. It also limits the size of a message published with "
     "that protocol."},
    {"proxy_protocol.trusted.", KEY_WORDS, AT(proxy_trusted), "", 0, CONFIG_LIST_MAX - 1,
     "The IP address or CIDR range of a proxy whose PROXY protocol headers are trusted. Without this list, any client "
     "that reaches the port can claim any remote address.",
     .example = "10.0.0.0/8"},
    {"proxy_protocol", KEY_TEXT, AT(proxy_protocol), "false", 0, 0,
     "Whether AMQP and stream listeners expect a PROXY protocol header (version 1 or 2). With `true`, connections "
     "without the header are refused. With `auto`, trusted proxies may send the header and other clients connect "
     "directly.",
     .choices = "false|true|auto"},
    {"agent.tcp", KEY_ADDRESS, AT(agent_tcp), "", 0, 0,
     "The `host:port` or port on which the node answers HAProxy's agent check. Default: disabled."},
    {"tcp_listen_options.backlog", KEY_INTEGER, AT(tcp_backlog), "4096", 1, 65535,
     "The maximum number of connections waiting to be accepted on a listener."},
    {"tcp_listen_options.nodelay", KEY_BOOLEAN, AT(tcp_nodelay), "true", 0, 0,
     "Send small packets to clients without delay (`TCP_NODELAY`)."},
    {"tcp_listen_options.keepalive", KEY_BOOLEAN, AT(tcp_keepalive), "true", 0, 0,
     "Enable TCP keepalive probes on client connections (`SO_KEEPALIVE`)."},
    {"tcp_listen_options.sndbuf", KEY_INTEGER, AT(tcp_sndbuf), "0", 0, 1 << 30,
     "The size of the kernel's send buffer for each client connection, in bytes. 0 uses the kernel's default."},
    {"tcp_listen_options.recbuf", KEY_INTEGER, AT(tcp_recbuf), "0", 0, 1 << 30,
     "The size of the kernel's receive buffer for each client connection, in bytes. 0 uses the kernel's default."},
    {"tcp_listen_options.linger.on", KEY_BOOLEAN, AT(tcp_linger), "false", 0, 0,
     "If this is `true` and the linger timeout is 0, the node resets a connection that the client has not closed 5 to "
     "30 seconds after the last frame (`SO_LINGER`)."},
    {"tcp_listen_options.linger.timeout", KEY_INTEGER, AT(tcp_linger_s), "0", 0, 3600,
     "The linger timeout, in seconds. Any value above 0 behaves as if linger were off: the kernel continues to send "
     "buffered data."},

    {"ssl_options.verify", KEY_TEXT, AT(ssl_options.verify), "verify_none", 0, 0,
     "Whether to verify client certificates. With verify_peer, the node requests a certificate and refuses a client "
     "whose certificate is invalid.",
     .choices = "verify_none|verify_peer", .section = "TLS for clients"},
    TLS_FILES("ssl_options.", ssl, "AMQP, stream, STOMP and MQTT listeners with TLS"),
    TLS_SERVER_RULES("ssl_options.", ssl_options),
    TLS_RULES("ssl_options.", ssl_options, "a client's"),
    {"ssl_options.sni.", KEY_WORDS, AT(sni.hostname), "", 1, CONFIG_SNI_MAX,
     "A server name (SNI) for which the node presents a different certificate. The wildcard in `*.example.com` matches "
     "one label.",
     .suffix = ".hostname", .example = "broker.example.com"},
    {"ssl_options.sni.", KEY_WORDS, AT(sni.certfile), "", 1, CONFIG_SNI_MAX,
     "A PEM file with the certificate and chain for the server name with the same number.", .suffix = ".certfile",
     .example = "/etc/warren/broker.pem"},
    {"ssl_options.sni.", KEY_WORDS, AT(sni.keyfile), "", 1, CONFIG_SNI_MAX,
     "A PEM file with the private key for the server name with the same number. Not needed if the certificate file "
     "contains the key.",
     .suffix = ".keyfile", .example = "/etc/warren/broker.key"},
    {"ssl_handshake_timeout", KEY_INTEGER, AT(ssl_handshake_timeout_ms), "5000", 100, 600000,
     "The timeout for a TLS handshake, in milliseconds."},
    {"ssl_cert_login_from", KEY_TEXT, AT(ssl_cert_login_from), "distinguished_name", 0, 0,
     "The field of the client certificate that provides the user name for `EXTERNAL` authentication.",
     .choices = "distinguished_name|common_name|subject_alternative_name|subject_alt_name"},
    {"ssl_cert_login_san_type", KEY_TEXT, AT(ssl_cert_login_san_type), "dns", 0, 0,
     "The type of subject alternative name that provides the user name, if ssl_cert_login_from selects subject "
     "alternative names.",
     .choices = "dns|ip|email|uri|other_name"},
    {"ssl_cert_login_san_index", KEY_INTEGER, AT(ssl_cert_login_san_index), "0", 0, 1000,
     "The index of the subject alternative name to use if the certificate has several of that type. The first has "
     "index 0."},

    {"heartbeat", KEY_INTEGER, AT(heartbeat), "60", 0, 65535,
     "The heartbeat timeout that the node proposes to clients, in seconds. 0 proposes no heartbeats.",
     .section = "AMQP"},
    {"frame_max", KEY_INTEGER, AT(frame_max), "131072", 4096, 248 << 10,
     "The maximum AMQP frame size that the node proposes to clients, in bytes. For 0 or a value above the range, the "
     "node logs a warning and uses the maximum.",
     .clamped = true},
    {"channel_max", KEY_INTEGER, AT(channel_max), "2047", 0, 65535,
     "The maximum number of channels per connection. 0 means 65535 channels."},
    {"max_message_size", KEY_INTEGER, AT(max_message_size), "134217728", 1, 536870912,
     "The maximum size of a message body, in bytes. A larger message closes the channel with reply code 406."},
    {"throttle_large_messages", KEY_BOOLEAN, AT(throttle_large_messages), "true", 0, 0,
     "Slow down messages larger than 1 MiB while small messages are being published, so that the latency of small "
     "messages stays low."},
    {"handshake_timeout", KEY_INTEGER, AT(handshake_timeout_ms), "10000", 100, 600000,
     "The time that a client has to complete the connection handshake, in milliseconds.", .infinite = true},
    {"publish_timeout_ms", KEY_INTEGER, AT(publish_timeout_ms), "10000", 100, 600000,
     "How long a publish or a declaration waits for a quorum, in milliseconds. After the timeout the client receives "
     "an error, but the operation may still take effect."},
    {"consumer_timeout", KEY_INTEGER, AT(consumer_timeout_ms), "0", 0, INT64_C(315360000000),
     "The delivery acknowledgement timeout, in milliseconds. A consumer that leaves a message unacknowledged for "
     "longer is cancelled. 0 disables the timeout."},
    {"consumer_disconnected_timeout", KEY_INTEGER, AT(consumer_disconnected_timeout_ms), "0", 0, INT64_C(315360000000),
     "How long the cluster waits after losing its connections to a node before it requeues the unacknowledged "
     "messages of that node's consumers, in milliseconds. They are requeued after cluster.node_timeout_ms at the "
     "latest; 0 applies only that timeout."},
    {"queue_leader_locator", KEY_TEXT, AT(queue_leader_locator), "balanced", 0, 0,
     "How a new queue is assigned to a Raft group, unless a queue argument or a policy specifies it. `client-local` "
     "selects a group that the declaring node leads, if there is one. Every other value selects the group with the "
     "fewest queues.",
     .choices = "balanced|client-local|least-leaders|min-masters|random"},
    {"default_queue_type", KEY_TEXT, AT(default_queue_type), "", 0, 0,
     "The x-queue-type of a new queue if neither the declaration nor the virtual host specifies one. Classic and "
     "quorum queues have the same features; the type decides what listings show, which policies match, and whether "
     "`quorum_queue.rabbitmq_defaults` applies.",
     .choices = "classic|quorum", .example = "quorum"},
    {"quorum_queue.rabbitmq_defaults", KEY_TEXT, AT(queue_defaults), "3.13", 0, 0,
     "The RabbitMQ version whose defaults new quorum queues get. With `4.2` (also for 4.0 and 4.1) or `4.3`, they have "
     "priorities and a delivery limit of 20. Existing queues do not change.",
     .choices = "3.13|4.2|4.3", .example = "4.2"},
    {"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", KEY_BOOLEAN, AT(relaxed_redeclare), "true", 0,
     0,
     "Allow a queue to be redeclared with a different x-queue-type, x-queue-mode or x-queue-version. With `false`, "
     "such a declaration fails with reply code 406. Redeclaring a stream as a queue, or a queue as a stream, always "
     "fails."},
    {"initial_frame_max", KEY_INTEGER, AT(initial_frame_max), "4096", 4096, 248 << 10,
     "The maximum frame size before frame_max has been negotiated, in bytes. Increase it if clients use very long "
     "credentials. With the `oauth2` backend, the default is 65536.",
     .clamped = true},
    {"quorum_queue.member_placement_tag", KEY_TEXT, AT(placement_tag), "", 0, 0,
     "The name of a node tag (node_tags.NAME). The replicas of all Raft groups are spread across the values of this "
     "tag instead of node.zone.",
     .example = "az"},

    {"stomp.enabled", KEY_TEXT, AT(STOMP.enabled), "auto", 0, 0,
     "Whether the keys and plugins of STOMP and Web STOMP take effect. With `auto` they do, unless the node already "
     "had them when it was upgraded from a version without STOMP.",
     .choices = "auto|true|false", .section = "STOMP"},
    {"stomp.listeners.tcp.", KEY_LIST, AT(STOMP.tcp), "", 0, CONFIG_LIST_MAX - 1,
     "A STOMP listener without TLS: `host:port`, or only a port. Default: port 61613 if enabled_plugins lists "
     "rabbitmq_stomp or rabbitmq_web_stomp and no STOMP listener is configured.",
     .example = "61613"},
    {"stomp.listeners.tcp", KEY_TEXT, AT(STOMP.tcp_none), "", 0, 0,
     "Set to `none` to disable all STOMP listeners without TLS.", .choices = "none", .example = "none"},
    {"stomp.listeners.ssl.", KEY_LIST, AT(STOMP.ssl), "", 0, CONFIG_LIST_MAX - 1,
     "A STOMP listener with TLS: `host:port`, or only a port. It uses the certificates in ssl_options.*.",
     .example = "61614"},
    {"stomp.listeners.ssl", KEY_TEXT, AT(STOMP.ssl_none), "", 0, 0,
     "Set to `none` to disable all STOMP listeners with TLS.", .choices = "none", .example = "none"},
    {"stomp.proxy_protocol", KEY_TEXT, AT(STOMP.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for STOMP listeners.", .choices = "false|true|auto"},
    {"stomp.max_connections", KEY_INTEGER, AT(STOMP.connection_max), "0", 0, 10000000,
     "The maximum number of STOMP connections to this node, not counting Web STOMP. 0 or `infinity` means no limit."},
    {"stomp.default_user", KEY_TEXT, AT(stomp.default_user), "guest", 0, 0,
     "The user of a STOMP client that sends no `login` header."},
    {"stomp.default_pass", KEY_TEXT, AT(stomp.default_pass), "guest", 0, 0,
     "The password that is tried for stomp.default_user if the client sends no `passcode` header."},
    {"stomp.default_vhost", KEY_TEXT, AT(stomp.default_vhost), "/", 0, 0,
     "The virtual host of a STOMP client that sends no `host` header."},
    {"stomp.default_topic_exchange", KEY_TEXT, AT(stomp.topic_exchange), "amq.topic", 0, 0,
     "The exchange of `/topic/` destinations."},
    {"stomp.default_nack_requeue", KEY_BOOLEAN, AT(stomp.nack_requeue), "true", 0, 0,
     "Whether a NACK without a `requeue` header requeues the message."},
    {"stomp.implicit_connect", KEY_BOOLEAN, AT(stomp.implicit_connect), "false", 0, 0,
     "Log a client in with the defaults if its first frame is not CONNECT. This does not apply to Web STOMP."},
    {"stomp.ssl_cert_login", KEY_BOOLEAN, AT(stomp.ssl_cert_login), "false", 0, 0,
     "Log a client in with its TLS certificate if it sends no `login` header. This does not apply to Web STOMP."},
    {"stomp.hide_server_info", KEY_BOOLEAN, AT(stomp.hide_server_info), "false", 0, 0,
     "Omit the `server` header from the CONNECTED frame."},
    {"stomp.login_timeout", KEY_INTEGER, AT(stomp.login_timeout_ms), "10000", 100, 3600000,
     "The time in which a STOMP client has to log in, in milliseconds."},
    {"stomp.max_frame_size", KEY_INTEGER, AT(stomp.frame_max), "4194304", 1, 512 << 20,
     "The maximum size of a frame that a STOMP client sends after its login, including the body, in bytes.",
     .clamped = true},
    {"stomp.tcp_listen_options.backlog", KEY_INTEGER, AT(STOMP.backlog), "4096", 1, 65535,
     "Like tcp_listen_options.backlog, for STOMP listeners."},
    {"stomp.tcp_listen_options.nodelay", KEY_BOOLEAN, AT(STOMP.nodelay), "true", 0, 0,
     "Like tcp_listen_options.nodelay, for STOMP listeners."},
    {"stomp.tcp_listen_options.keepalive", KEY_BOOLEAN, AT(STOMP.keepalive), "true", 0, 0,
     "Like tcp_listen_options.keepalive, for STOMP listeners."},
    {"stomp.tcp_listen_options.sndbuf", KEY_INTEGER, AT(STOMP.sndbuf), "0", 0, 1 << 30,
     "Like tcp_listen_options.sndbuf, for STOMP listeners."},
    {"stomp.tcp_listen_options.recbuf", KEY_INTEGER, AT(STOMP.recbuf), "0", 0, 1 << 30,
     "Like tcp_listen_options.recbuf, for STOMP listeners."},

    {"web_stomp.tcp.port", KEY_INTEGER, AT(STOMP.web.tcp_port), "0", 0, 65535,
     "The port of the Web STOMP listener without TLS. With 0, it is 15674 if enabled_plugins lists "
     "rabbitmq_web_stomp and web_stomp.ssl.port is not set.",
     .section = "Web STOMP"},
    {"web_stomp.tcp.ip", KEY_TEXT, AT(STOMP.web.tcp_ip), "", 0, 0,
     "The address of the Web STOMP listener without TLS. Default: all addresses."},
    {"web_stomp.tcp.listener", KEY_TEXT, AT(STOMP.web.tcp_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web STOMP listener without TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    {"web_stomp.ws_path", KEY_TEXT, AT(STOMP.web.path), "/ws", 0, 0, "The path of the WebSocket's URL."},
    {"web_stomp.ws_frame", KEY_TEXT, AT(STOMP.web.frame), "text", 0, 0,
     "The type of the WebSocket messages that the node sends. A frame that is not valid UTF-8 is always sent as "
     "binary.",
     .choices = "text|binary"},
    {"web_stomp.use_http_auth", KEY_BOOLEAN, AT(STOMP.web.use_http_auth), "false", 0, 0,
     "Log a client in with the HTTP Basic credentials of its WebSocket request, if it has any, instead of those in "
     "CONNECT."},
    {"web_stomp.allow_origins.", KEY_WORDS, AT(STOMP.web.origins), "", 0, CONFIG_LIST_MAX - 1,
     "An origin whose pages may connect. Default: all origins.", .example = "https://shop.example.com"},
    {"web_stomp.proxy_protocol", KEY_TEXT, AT(STOMP.web.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for Web STOMP listeners.", .choices = "false|true|auto"},
    {"web_stomp.max_connections", KEY_INTEGER, AT(STOMP.web.connection_max), "0", 0, 10000000,
     "The maximum number of Web STOMP connections to this node. 0 or `infinity` means no limit."},
    {"web_stomp.ssl.port", KEY_INTEGER, AT(STOMP.web.ssl_port), "0", 0, 65535,
     "The port of the Web STOMP listener with TLS, usually 15673. 0 disables the listener."},
    {"web_stomp.ssl.ip", KEY_TEXT, AT(STOMP.web.ssl_ip), "", 0, 0,
     "The address of the Web STOMP listener with TLS. Default: all addresses."},
    {"web_stomp.ssl.listener", KEY_TEXT, AT(STOMP.web.ssl_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web STOMP listener with TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    TLS_FILES("web_stomp.ssl.", STOMP.web.tls, "the Web STOMP listener with TLS"),
    {"web_stomp.ssl.verify", KEY_TEXT, AT(STOMP.web.rules.verify), "verify_none", 0, 0,
     "Whether to verify client certificates, as with ssl_options.verify.", .choices = "verify_none|verify_peer"},
    TLS_SERVER_RULES("web_stomp.ssl.", STOMP.web.rules),
    TLS_RULES("web_stomp.ssl.", STOMP.web.rules, "a client's"),

    {"mqtt.enabled", KEY_TEXT, AT(MQTT.enabled), "auto", 0, 0,
     "Whether the keys and plugins of MQTT and Web MQTT take effect. With `auto` they do, unless the node already "
     "had them when it was upgraded from a version without MQTT.",
     .choices = "auto|true|false", .section = "MQTT"},
    {"mqtt.listeners.tcp.", KEY_LIST, AT(MQTT.tcp), "", 0, CONFIG_LIST_MAX - 1,
     "An MQTT listener without TLS: `host:port`, or only a port. Default: port 1883 if enabled_plugins lists "
     "rabbitmq_mqtt or rabbitmq_web_mqtt and no MQTT listener is configured.",
     .example = "1883"},
    {"mqtt.listeners.tcp", KEY_TEXT, AT(MQTT.tcp_none), "", 0, 0,
     "Set to `none` to disable all MQTT listeners without TLS.", .choices = "none", .example = "none"},
    {"mqtt.listeners.ssl.", KEY_LIST, AT(MQTT.ssl), "", 0, CONFIG_LIST_MAX - 1,
     "An MQTT listener with TLS: `host:port`, or only a port. It uses the certificates in ssl_options.*.",
     .example = "8883"},
    {"mqtt.listeners.ssl", KEY_TEXT, AT(MQTT.ssl_none), "", 0, 0,
     "Set to `none` to disable all MQTT listeners with TLS.", .choices = "none", .example = "none"},
    {"mqtt.proxy_protocol", KEY_TEXT, AT(MQTT.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for MQTT listeners.", .choices = "false|true|auto"},
    {"mqtt.max_connections", KEY_INTEGER, AT(MQTT.connection_max), "0", 0, 10000000,
     "The maximum number of MQTT connections to this node, not counting Web MQTT. 0 or `infinity` means no limit."},
    {"mqtt.vhost", KEY_TEXT, AT(mqtt.vhost), "/", 0, 0,
     "The virtual host of an MQTT client, unless its user name, its port or its certificate selects another."},
    {"mqtt.ignore_colons_in_username", KEY_BOOLEAN, AT(mqtt.ignores_colons), "false", 0, 0,
     "Never read a user name as `VHOST:USER`."},
    {"mqtt.exchange", KEY_TEXT, AT(mqtt.exchange), "amq.topic", 0, 0,
     "The topic exchange to which MQTT clients publish and subscribe."},
    {"mqtt.allow_anonymous", KEY_BOOLEAN, AT(mqtt.allow_anonymous), "true", 0, 0,
     "Log a client that sends no credentials in as anonymous_login_user."},
    {"mqtt.default_user", KEY_TEXT, AT(mqtt.default_user), "", 0, 0,
     "Replaces anonymous_login_user for MQTT clients.", .example = "device"},
    {"mqtt.default_pass", KEY_TEXT, AT(mqtt.default_pass), "", 0, 0,
     "Replaces anonymous_login_pass for MQTT clients."},
    {"mqtt.ssl_cert_login", KEY_BOOLEAN, AT(mqtt.ssl_cert_login), "false", 0, 0,
     "Log a client in with its TLS certificate if it sends no credentials. This also applies to Web MQTT, where "
     "web_mqtt.ssl.cacertfile decides which certificates are trusted."},
    {"mqtt.ssl_cert_client_id_from", KEY_TEXT, AT(mqtt.client_id_from), "", 0, 0,
     "The field of a client's certificate that its client ID has to equal. A client is not checked if it has no "
     "certificate, or one without this field.",
     .choices = "distinguished_name|common_name|subject_alternative_name", .example = "subject_alternative_name"},
    {"mqtt.ssl_cert_login_san_type", KEY_TEXT, AT(mqtt.client_id_san_type), "dns", 0, 0,
     "Like ssl_cert_login_san_type, for mqtt.ssl_cert_client_id_from.", .choices = "dns|ip|email|uri|other_name"},
    {"mqtt.ssl_cert_login_san_index", KEY_INTEGER, AT(mqtt.client_id_san_index), "0", 0, 1000,
     "Like ssl_cert_login_san_index, for mqtt.ssl_cert_client_id_from."},
    {"mqtt.disconnect_on_unauthorized", KEY_BOOLEAN, AT(mqtt.disconnect_on_unauthorized), "true", 0, 0,
     "Close the connection of a client that publishes or subscribes without permission."},
    {"mqtt.login_timeout", KEY_INTEGER, AT(mqtt.login_timeout_ms), "10000", 100, 3600000,
     "The time in which an MQTT client has to log in, in milliseconds."},
    {"mqtt.max_keepalive", KEY_INTEGER, AT(mqtt.keepalive_max_s), "0", 0, 65535,
     "The longest keep-alive of an MQTT 5 client, in seconds. A client that asks for more, or for none, is told to use "
     "this one. 0 means no limit."},
    {"mqtt.max_packet_size_unauthenticated", KEY_INTEGER, AT(mqtt.connect_size_max), "65536", 1, 268435455,
     "The maximum size of a CONNECT packet, including the will, in bytes.", .clamped = true},
    {"mqtt.max_packet_size_authenticated", KEY_INTEGER, AT(mqtt.packet_size_max), "16777216", 1, 268435455,
     "The maximum size of a packet that a client sends after its login, in bytes.", .clamped = true},
    {"mqtt.max_session_expiry_interval_seconds", KEY_INTEGER, AT(mqtt.session_expiry_max_s), "86400", 0, UINT32_MAX,
     "The longest time for which a session outlasts its connection, in seconds, or `infinity`. Persistent sessions of "
     "MQTT 3.1 and 3.1.1 get exactly this time.",
     .infinite = true},
    {"mqtt.max_sessions_per_vhost", KEY_INTEGER, AT(mqtt.session_max), "1000000", 1, UINT32_MAX,
     "The maximum number of MQTT sessions of a virtual host, with or without a connection, or `infinity`. Each Raft "
     "group enforces its share, so the limit is approximate.",
     .infinite = true},
    {"mqtt.retained_message_store.max_messages", KEY_INTEGER, AT(mqtt.retained_max), "100000", 1, UINT32_MAX,
     "The maximum number of retained messages of a virtual host, or `infinity`.", .infinite = true},
    {"mqtt.retained_message_store.max_size_bytes", KEY_INTEGER, AT(mqtt.retained_bytes_max), "1073741824", 1,
     INT64_C(1) << 50, "The maximum size of all retained messages of a virtual host, in bytes, or `infinity`.",
     .infinite = true},
    {"mqtt.prefetch", KEY_INTEGER, AT(mqtt.prefetch), "10", 1, 65535,
     "The maximum number of QoS 1 and QoS 2 messages that a client has received and not yet acknowledged. An MQTT 5 "
     "client can lower it with Receive Maximum.",
     .clamped = true},
    {"mqtt.topic_alias_maximum", KEY_INTEGER, AT(mqtt.topic_alias_max), "16", 0, 65535,
     "The maximum number of topic aliases of a connection, in each direction."},
    {"mqtt.sparkplug", KEY_BOOLEAN, AT(mqtt.sparkplug), "false", 0, 0,
     "Write the dot of a Sparkplug namespace, such as `spBv1.0`, as `___` in routing keys."},
    {"mqtt.escape_topics", KEY_BOOLEAN, AT(mqtt.escapes_topics), "false", 0, 0,
     "Write `.`, `*` and `%` in a topic as `%2E`, `%2A` and `%25` in routing keys, so that every topic has a key of its "
     "own."},
    {"mqtt.message_interceptors.incoming.set_client_id_annotation.enabled", KEY_BOOLEAN, AT(mqtt.annotates_client_id),
     "false", 0, 0, "Add the publisher's client ID to each message, as the header `x-opt-mqtt-client-id`."},
    {"mqtt.tcp_listen_options.backlog", KEY_INTEGER, AT(MQTT.backlog), "4096", 1, 65535,
     "Like tcp_listen_options.backlog, for MQTT listeners."},
    {"mqtt.tcp_listen_options.nodelay", KEY_BOOLEAN, AT(MQTT.nodelay), "true", 0, 0,
     "Like tcp_listen_options.nodelay, for MQTT listeners."},
    {"mqtt.tcp_listen_options.keepalive", KEY_BOOLEAN, AT(MQTT.keepalive), "true", 0, 0,
     "Like tcp_listen_options.keepalive, for MQTT listeners."},
    {"mqtt.tcp_listen_options.sndbuf", KEY_INTEGER, AT(MQTT.sndbuf), "0", 0, 1 << 30,
     "Like tcp_listen_options.sndbuf, for MQTT listeners."},
    {"mqtt.tcp_listen_options.recbuf", KEY_INTEGER, AT(MQTT.recbuf), "0", 0, 1 << 30,
     "Like tcp_listen_options.recbuf, for MQTT listeners."},

    {"web_mqtt.tcp.port", KEY_INTEGER, AT(MQTT.web.tcp_port), "0", 0, 65535,
     "The port of the Web MQTT listener without TLS. With 0, it is 15675 if enabled_plugins lists "
     "rabbitmq_web_mqtt and web_mqtt.ssl.port is not set.",
     .section = "Web MQTT"},
    {"web_mqtt.tcp.ip", KEY_TEXT, AT(MQTT.web.tcp_ip), "", 0, 0,
     "The address of the Web MQTT listener without TLS. Default: all addresses."},
    {"web_mqtt.tcp.listener", KEY_TEXT, AT(MQTT.web.tcp_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web MQTT listener without TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    {"web_mqtt.ws_path", KEY_TEXT, AT(MQTT.web.path), "/ws", 0, 0, "The path of the WebSocket's URL."},
    {"web_mqtt.allow_origins.", KEY_WORDS, AT(MQTT.web.origins), "", 0, CONFIG_LIST_MAX - 1,
     "An origin whose pages may connect. Default: all origins.", .example = "https://shop.example.com"},
    {"web_mqtt.proxy_protocol", KEY_TEXT, AT(MQTT.web.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for Web MQTT listeners.", .choices = "false|true|auto"},
    {"web_mqtt.max_connections", KEY_INTEGER, AT(MQTT.web.connection_max), "0", 0, 10000000,
     "The maximum number of Web MQTT connections to this node. 0 or `infinity` means no limit."},
    {"web_mqtt.ssl.port", KEY_INTEGER, AT(MQTT.web.ssl_port), "0", 0, 65535,
     "The port of the Web MQTT listener with TLS, usually 15676. 0 disables the listener."},
    {"web_mqtt.ssl.ip", KEY_TEXT, AT(MQTT.web.ssl_ip), "", 0, 0,
     "The address of the Web MQTT listener with TLS. Default: all addresses."},
    {"web_mqtt.ssl.listener", KEY_TEXT, AT(MQTT.web.ssl_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web MQTT listener with TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    TLS_FILES("web_mqtt.ssl.", MQTT.web.tls, "the Web MQTT listener with TLS"),
    {"web_mqtt.ssl.verify", KEY_TEXT, AT(MQTT.web.rules.verify), "verify_none", 0, 0,
     "Whether to verify client certificates, as with ssl_options.verify.", .choices = "verify_none|verify_peer"},
    TLS_SERVER_RULES("web_mqtt.ssl.", MQTT.web.rules),
    TLS_RULES("web_mqtt.ssl.", MQTT.web.rules, "a client's"),

    {"kafka.listeners.tcp.", KEY_LIST, AT(kafka.tcp), "", 0, CONFIG_LIST_MAX - 1,
     "A Kafka listener without TLS: `host:port`, or only a port.", .example = "9092", .section = "Kafka"},
    {"kafka.listeners.ssl.", KEY_LIST, AT(kafka.ssl), "", 0, CONFIG_LIST_MAX - 1,
     "A Kafka listener with TLS: `host:port`, or only a port. It uses the certificates in ssl_options.*.",
     .example = "9093"},
    {"kafka.advertised_host", KEY_TEXT, AT(kafka.host), "", 0, 0,
     "The host at which Kafka clients reach this node, or the load balancer. Default: the listener's address, or else "
     "the node's address in the cluster.",
     .example = "kafka.example.com"},
    {"kafka.advertised_port", KEY_INTEGER, AT(kafka.port), "0", 0, 65535,
     "The port at which Kafka clients without TLS reach this node. 0 means the listener's port."},
    {"kafka.advertised_tls_host", KEY_TEXT, AT(kafka.tls_host), "", 0, 0,
     "Replaces kafka.advertised_host for clients with TLS.", .example = "kafka.example.com"},
    {"kafka.advertised_tls_port", KEY_INTEGER, AT(kafka.tls_port), "0", 0, 65535,
     "Like kafka.advertised_port, for clients with TLS."},
    {"kafka.proxy_protocol", KEY_TEXT, AT(kafka.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for Kafka listeners.", .choices = "false|true|auto"},
    {"kafka.max_connections", KEY_INTEGER, AT(kafka.connection_max), "0", 0, 10000000,
     "The maximum number of Kafka connections to this node. 0 or `infinity` means no limit."},
    {"kafka.vhost", KEY_TEXT, AT(kafka.vhost), "/", 0, 0,
     "The virtual host of a Kafka client, unless its login, its port or its certificate selects another."},
    {"kafka.ignore_colons_in_username", KEY_BOOLEAN, AT(kafka.ignores_colons), "false", 0, 0,
     "Never read a user name as `VHOST:USER`."},
    {"kafka.allow_anonymous", KEY_BOOLEAN, AT(kafka.allow_anonymous), "true", 0, 0,
     "Log a client that does not use SASL in as anonymous_login_user."},
    {"kafka.default_user", KEY_TEXT, AT(kafka.default_user), "", 0, 0,
     "Replaces anonymous_login_user for Kafka clients.", .example = "events"},
    {"kafka.default_pass", KEY_TEXT, AT(kafka.default_pass), "", 0, 0,
     "Replaces anonymous_login_pass for Kafka clients."},
    {"kafka.ssl_cert_login", KEY_BOOLEAN, AT(kafka.ssl_cert_login), "false", 0, 0,
     "Log a client in with its TLS certificate if it does not use SASL."},
    {"kafka.auto_create_topics", KEY_BOOLEAN, AT(kafka.creates_topics), "true", 0, 0,
     "Create a missing topic when a client asks for it and allows that."},
    {"kafka.default_partitions", KEY_INTEGER, AT(kafka.default_partitions), "1", 1, 1000,
     "The number of partitions of a new topic, unless the client chooses one."},
    {"kafka.max_request_size", KEY_INTEGER, AT(kafka.request_size_max), "104857600", 65536, 512 << 20,
     "The maximum size of a request after the login, in bytes. A larger one closes the connection."},
    {"kafka.initial_rebalance_delay_ms", KEY_INTEGER, AT(kafka.initial_rebalance_delay_ms), "1000", 0, 60000,
     "How long an empty consumer group waits for more members after the first has joined."},

    {"session_max_per_connection", KEY_INTEGER, AT(amqp10.session_max), "2048", 1, 65535,
     "The maximum number of sessions of an AMQP 1.0 connection.",
     .section = "AMQP 1.0"},
    {"amqp10.text_bodies", KEY_TEXT, AT(amqp10.text_bodies), "jms", 0, 0,
     "Which AMQP 1.0 messages with a string as their body reach STOMP and MQTT consumers as plain text: those of JMS "
     "clients, all, or none. The others keep their AMQP 1.0 encoding.",
     .choices = "jms|all|none"},
    {"link_max_per_session", KEY_INTEGER, AT(amqp10.link_max), "256", 1, UINT32_MAX,
     "The maximum number of links of an AMQP 1.0 session."},
    {"max_link_credit", KEY_INTEGER, AT(amqp10.link_credit), "4096", 1, INT32_MAX,
     "The credit that a publishing link gets, in messages. It is renewed while fewer messages than this wait for "
     "their outcome."},
    {"max_incoming_window", KEY_INTEGER, AT(amqp10.incoming_window), "8192", 1, INT32_MAX,
     "The incoming window of an AMQP 1.0 session, in frames."},
    {"anonymous_login_user", KEY_TEXT, AT(amqp10.anonymous_user), "guest", 0, 0,
     "The user of an AMQP 1.0 client that logs in with the mechanism `ANONYMOUS`, and of an MQTT client without "
     "credentials. `none` refuses such clients."},
    {"anonymous_login_pass", KEY_TEXT, AT(amqp10.anonymous_pass), "guest", 0, 0,
     "The password that is tried for anonymous_login_user."},

    {"web_amqp.tcp.port", KEY_INTEGER, AT(web_amqp.tcp_port), "0", 0, 65535,
     "The port of the Web AMQP listener without TLS. With 0, it is 15678 if enabled_plugins lists "
     "rabbitmq_web_amqp and web_amqp.ssl.port is not set.",
     .section = "Web AMQP"},
    {"web_amqp.tcp.ip", KEY_TEXT, AT(web_amqp.tcp_ip), "", 0, 0,
     "The address of the Web AMQP listener without TLS. Default: all addresses."},
    {"web_amqp.tcp.listener", KEY_TEXT, AT(web_amqp.tcp_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web AMQP listener without TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    {"web_amqp.ws_path", KEY_TEXT, AT(web_amqp.path), "/ws", 0, 0, "The path of the WebSocket's URL."},
    {"web_amqp.allow_origins.", KEY_WORDS, AT(web_amqp.origins), "", 0, CONFIG_LIST_MAX - 1,
     "An origin whose pages may connect. Default: all origins.", .example = "https://shop.example.com"},
    {"web_amqp.proxy_protocol", KEY_TEXT, AT(web_amqp.proxy_protocol), "false", 0, 0,
     "Like proxy_protocol, for Web AMQP listeners.", .choices = "false|true|auto"},
    {"web_amqp.max_connections", KEY_INTEGER, AT(web_amqp.connection_max), "0", 0, 10000000,
     "The maximum number of Web AMQP connections to this node. 0 or `infinity` means no limit."},
    {"web_amqp.ssl.port", KEY_INTEGER, AT(web_amqp.ssl_port), "0", 0, 65535,
     "The port of the Web AMQP listener with TLS, usually 15677. 0 disables the listener."},
    {"web_amqp.ssl.ip", KEY_TEXT, AT(web_amqp.ssl_ip), "", 0, 0,
     "The address of the Web AMQP listener with TLS. Default: all addresses."},
    {"web_amqp.ssl.listener", KEY_TEXT, AT(web_amqp.ssl_none), "", 0, 0,
     "`ADDRESS:PORT` of the Web AMQP listener with TLS, or `none` to disable it.", .choices = "none",
     .example = "none"},
    TLS_FILES("web_amqp.ssl.", web_amqp.tls, "the Web AMQP listener with TLS"),
    {"web_amqp.ssl.verify", KEY_TEXT, AT(web_amqp.rules.verify), "verify_none", 0, 0,
     "Whether to verify client certificates, as with ssl_options.verify.", .choices = "verify_none|verify_peer"},
    TLS_SERVER_RULES("web_amqp.ssl.", web_amqp.rules),
    TLS_RULES("web_amqp.ssl.", web_amqp.rules, "a client's"),

    {"connection_max", KEY_INTEGER, AT(connection_max), "0", 0, 10000000,
     "The maximum number of client connections to this node. 0 or `infinity` means no limit.",
     .section = "Connection and resource limits"},
    {"channel_max_per_node", KEY_INTEGER, AT(channel_max_per_node), "0", 0, 10000000,
     "The maximum number of channels on this node, across all connections. 0 or `infinity` means no limit."},
    {"consumer_max_per_channel", KEY_INTEGER, AT(consumer_max_per_channel), "0", 0, 65536,
     "The maximum number of consumers per channel. A further consumer is refused with reply code 530. 0 or `infinity` "
     "means 65536 consumers."},
    {"vhost_max", KEY_INTEGER, AT(vhost_max), "0", 0, 1000000000,
     "The maximum number of virtual hosts in the cluster, enforced for virtual hosts created through this node. 0 or "
     "`infinity` means no limit."},
    {"cluster_queue_limit", KEY_INTEGER, AT(cluster_queue_limit), "0", 0, 1000000000,
     "The maximum number of queues in the cluster. A further declaration through this node is refused with reply code "
     "406. 0 or `infinity` means no limit."},
    {"cluster_exchange_limit", KEY_INTEGER, AT(cluster_exchange_limit), "0", 0, 1000000000,
     "The maximum number of exchanges in the cluster, including the predeclared ones. A further declaration through "
     "this node is refused with reply code 406. 0 or `infinity` means no limit."},

    {"auth_mechanisms.", KEY_WORDS, AT(auth_mechanisms), "", 1, CONFIG_LIST_MAX - 1,
     "A SASL authentication mechanism to offer. Mechanisms are offered in numerical order. `EXTERNAL` (client "
     "certificates) is offered only over TLS. "
     "`ANONYMOUS` is offered only to AMQP 1.0 clients. Default: `PLAIN`, `AMQPLAIN` and `ANONYMOUS`.",
     .choices = "PLAIN|AMQPLAIN|EXTERNAL|RABBIT-CR-DEMO|ANONYMOUS", .example = "PLAIN",
     .section = "Authentication and authorization"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends), "", 1, CONFIG_LIST_MAX - 1,
     "An authentication and authorization backend: `internal` (the cluster's own users), `ldap`, "
     "`http` (an external HTTP "
     "server), `oauth2` (tokens) or `cache` (an alias for auth_cache.cached_backend). Backends are tried in numerical "
     "order, and the "
     "first that authenticates a user also authorizes that user. Default: `internal`.",
     .example = "internal"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends_authn), "", 1, CONFIG_LIST_MAX - 1,
     "The backend that this entry uses for authentication only.", .suffix = ".authn", .example = "internal"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends_authz), "", 1, CONFIG_LIST_MAX - 1,
     "The backend that this entry uses for authorization only.", .suffix = ".authz", .example = "http"},
    {"auth_cache.cached_backend", KEY_TEXT, AT(auth_cached_backend), "internal", 0, 0,
     "The backend that the `cache` backend uses: `internal`, `http` or `ldap`.", .example = "http"},
    {"auth_cache.cached_backend.authn", KEY_TEXT, AT(auth_cached_authn), "", 0, 0,
     "The backend that the `cache` backend uses for authentication only.", .example = "http"},
    {"auth_cache.cached_backend.authz", KEY_TEXT, AT(auth_cached_authz), "", 0, 0,
     "The backend that the `cache` backend uses for authorization only.", .example = "internal"},
    {"strict_permissions", KEY_BOOLEAN, AT(strict_permissions), "false", 0, 0,
     "Apply topic permissions to forwarded messages, and keep policymakers from global parameters, federation, key "
     "files and the passwords of other users' links. RabbitMQ has none of these checks. Use the same value on all "
     "nodes."},
    {"auth_cache.cache_ttl", KEY_INTEGER, AT(auth_cache_ttl_ms), "15000", 0, 86400000,
     "How long decisions of the HTTP and LDAP backends are cached, in milliseconds, whether or not the `cache` "
     "backend is configured. For HTTP, the effective value is "
     "at least auth_http.request_timeout plus one second."},
    {"auth_http.http_method", KEY_TEXT, AT(auth_http_method), "get", 0, 0,
     "The HTTP method for requests to the HTTP auth backend. `get` puts the password into the URL, which servers often "
     "log.",
     .choices = "get|post"},
    {"auth_http.user_path", KEY_TEXT, AT(auth_http_paths[0]), "", 0, 0,
     "The URL that authenticates a user name and password. The server replies `allow`, optionally followed by user "
     "tags, or `deny`.",
     .example = "https://auth.example.com/user"},
    {"auth_http.vhost_path", KEY_TEXT, AT(auth_http_paths[1]), "", 0, 0,
     "The URL that authorizes access to a virtual host.", .example = "https://auth.example.com/vhost"},
    {"auth_http.resource_path", KEY_TEXT, AT(auth_http_paths[2]), "", 0, 0,
     "The URL that authorizes configure, write and read access to a queue or an exchange.",
     .example = "https://auth.example.com/resource"},
    {"auth_http.topic_path", KEY_TEXT, AT(auth_http_paths[3]), "", 0, 0,
     "The URL that authorizes the use of a routing key on a topic exchange. Default: all routing keys are allowed.",
     .example = "https://auth.example.com/topic"},
    {"auth_http.request_timeout", KEY_INTEGER, AT(auth_http_timeout_ms), "15000", 100, 600000,
     "The timeout for a request to the HTTP auth backend, in milliseconds. If the request times out, access is "
     "denied."},
    {"auth_http.connection_timeout", KEY_INTEGER, AT(auth_http_connect_ms), "15000", 100, 600000,
     "The timeout for connecting to the HTTP auth backend, in milliseconds."},
    {"auth_http.ssl_options.verify", KEY_TEXT, AT(auth_http_rules.verify), "verify_peer", 0, 0,
     "Whether to verify the certificate of the HTTP auth backend.", .choices = "verify_peer|verify_none"},
    TLS_FILES("auth_http.ssl_options.", auth_http_tls, "client authentication to the HTTP auth backend"),
    TLS_RULES("auth_http.ssl_options.", auth_http_rules, "the server's"),
    {"auth_ldap.enabled", KEY_TEXT, AT(ldap.enabled), "auto", 0, 0,
     "Whether an `ldap` entry of auth_backends takes effect. With `auto` it does, unless the node already had it "
     "when it was upgraded from a version without LDAP.",
     .choices = "auto|true|false"},
    {"auth_ldap.", KEY_PAIRS, AT(ldap.keys), "", 0, 0,
     "The settings of the `ldap` backend. The manual's reference of authentication backends lists them.",
     .example = "auth_ldap.servers.1 = ldap.example.com"},
    {"auth_oauth2.enabled", KEY_TEXT, AT(oauth2.enabled), "auto", 0, 0,
     "Whether an `oauth2` entry of auth_backends takes effect. With `auto` it does, unless the node already had it "
     "when it was upgraded from a version without OAuth 2.",
     .choices = "auto|true|false"},
    {"auth_oauth2.", KEY_PAIRS, AT(oauth2.keys), "", 0, 0,
     "The settings of the `oauth2` backend. The manual's reference of authentication backends lists them.",
     .example = "auth_oauth2.resource_server_id = warren"},
    {"management.oauth_", KEY_PAIRS, AT(oauth2.page_keys), "", 0, 0,
     "The settings of the management page's single sign-on. The manual's reference of authentication backends lists them.",
     .example = "management.oauth_client_id = warren-page"},
    {"management.disable_basic_auth", KEY_BOOLEAN, AT(management.disable_basic_auth), "false", 0, 0,
     "Accept only OAuth 2 bearer tokens on the management port. The local socket and the Prometheus port are not "
     "affected."},
    {"loopback_users.guest", KEY_BOOLEAN, AT(loopback_users_guest), "true", 0, 0,
     "Allow the user `guest` to connect only from loopback addresses."},
    {"loopback_users", KEY_TEXT, AT(loopback_users_none), "", 0, 0,
     "Set to `none` to allow the user `guest` to connect from any address.", .choices = "none", .example = "none"},
    {"loopback_users.", KEY_PAIRS, AT(loopback_users_more), "", 0, 0,
     "Set loopback_users.NAME = true to allow the user `NAME` to connect only from loopback addresses.",
     .example = "loopback_users.NAME = true"},
    {"password_hashing_module", KEY_TEXT, AT(password_hashing_module), "rabbit_password_hashing_sha256", 0, 0,
     "The hash function for new passwords. Existing password hashes do not change.",
     .choices = "rabbit_password_hashing_sha256|rabbit_password_hashing_sha512|rabbit_password_hashing_md5"},
    {"credential_validator.validation_backend", KEY_TEXT, AT(credential_validator),
     "rabbit_credential_validator_accept_everything", 0, 0,
     "The validator for new passwords. Imported password hashes are not validated.",
     .choices = "rabbit_credential_validator_accept_everything|rabbit_credential_validator_min_password_length|rabbit_"
                "credential_validator_password_regexp"},
    {"credential_validator.min_length", KEY_INTEGER, AT(credential_min_length), "1", 0, 1024,
     "The minimum length of a new password, in bytes. Applies to the min_password_length validator."},
    {"credential_validator.regexp", KEY_TEXT, AT(credential_regexp), "", 0, 0,
     "A regular expression that a new password must match. Applies to the password_regexp validator.",
     .example = "^.{8,}$"},

    {"default_vhost", KEY_TEXT, AT(default_vhost), "/", 0, 0,
     "The virtual host that a new cluster starts with. This key and the keys for the default user apply only once, "
     "when the cluster is created.",
     .section = "Defaults for new clusters and virtual hosts"},
    {"default_user", KEY_TEXT, AT(default_user), "guest", 0, 0,
     "The name of the default user, which a new cluster starts with. An empty value creates no user."},
    {"default_pass", KEY_TEXT, AT(default_pass), "guest", 0, 0, "The password of the default user."},
    {"default_user_tags.administrator", KEY_BOOLEAN, AT(default_tag_administrator), "true", 0, 0,
     "Give the default user the `administrator` tag: full access to the HTTP API."},
    {"default_user_tags.monitoring", KEY_BOOLEAN, AT(default_tag_monitoring), "false", 0, 0,
     "Give the default user the `monitoring` tag: read access to all connections and nodes."},
    {"default_user_tags.policymaker", KEY_BOOLEAN, AT(default_tag_policymaker), "false", 0, 0,
     "Give the default user the `policymaker` tag: permission to set policies and parameters."},
    {"default_user_tags.management", KEY_BOOLEAN, AT(default_tag_management), "false", 0, 0,
     "Give the default user the `management` tag: access to the management page."},
    {"default_user_tags.impersonator", KEY_BOOLEAN, AT(default_tag_impersonator), "false", 0, 0,
     "Give the default user the `impersonator` tag: permission to publish with another user's `user-id`."},
    {"default_permissions.configure", KEY_TEXT, AT(default_configure), ".*", 0, 0,
     "The default user's configure permission: a regular expression for the queues and exchanges that the user can "
     "declare and delete."},
    {"default_permissions.write", KEY_TEXT, AT(default_write), ".*", 0, 0,
     "The default user's write permission: a regular expression for the resources that the user can publish to."},
    {"default_permissions.read", KEY_TEXT, AT(default_read), ".*", 0, 0,
     "The default user's read permission: a regular expression for the resources that the user can consume from."},
    {"default_user_tags.", KEY_PAIRS, AT(default_tags_more), "", 0, 0,
     "Set default_user_tags.NAME = true to give the default user the tag `NAME`.",
     .example = "default_user_tags.NAME = true"},
    {"default_users.", KEY_PAIRS, AT(default_users), "", 0, 0,
     "A user to create for each new virtual host that matches a pattern. After default_users.NAME comes one of "
     "vhost_pattern (default: all virtual hosts), `password` (default: none), `tags` (default: none), or `configure`, "
     "`write` and `read` (default: full permissions). If the user already exists, only the permissions are granted.",
     .example = "default_users.NAME.password = secret"},
    {"default_policies.operator.", KEY_PAIRS, AT(default_policies), "", 0, 0,
     "An operator policy to create in each new virtual host that matches a pattern. After "
     "default_policies.operator.NAME comes one of vhost_pattern, queue_pattern, apply_to, or a policy key written with "
     "underscores instead of hyphens. Durations can be written as `1d12h30m`.",
     .example = "default_policies.operator.NAME.max_length = 100000"},
    {"default_limits.vhosts.", KEY_PAIRS, AT(default_limits), "", 0, 0,
     "Limits for each new virtual host that matches a pattern. After default_limits.vhosts.NAME comes one of "
     "`pattern`, max_connections, max_queues or max_storage_bytes. The first `NAME` whose pattern matches applies.",
     .example = "default_limits.vhosts.NAME.max_queues = 1000"},

    {"cluster.listen", KEY_ADDRESS, AT(cluster_listen), "", 0, 0,
     "The `host:port` or port on which this node listens for peer connections from other nodes. Required in a cluster "
     "of more than one node.",
     .section = "Cluster"},
    {"cluster.peers.", KEY_LIST, AT(cluster_peers), "", 1, CONFIG_LIST_MAX - 1,
     "The `host:port` of a founding member; the number in the key is that member's first node ID. List all founding "
     "members, including this node. Default: a single-node cluster.",
     .example = "10.0.0.1:25672"},
    {"cluster.join", KEY_TEXT, AT(cluster_join), "", 0, 0,
     "One or two existing members that a new node contacts to join the cluster: `host:port[,host:port]`. Use it "
     "instead of cluster.peers.N.",
     .example = "10.0.0.1:25672"},
    {"cluster.advertised_address", KEY_ADDRESS, AT(cluster_advertised_address), "", 0, 0,
     "The `host:port` at which the other nodes reach this node. Default: cluster.listen. If that is a wildcard "
     "address, the default is this node's entry in cluster.peers.N, its pod's name, or the address that it connects "
     "from.",
     .example = "warren-a.example.com:25672"},
    {"cluster.rejoin_after_removal", KEY_BOOLEAN, AT(cluster_rejoin_after_removal), "false", 0, 0,
     "Whether a node that was removed from its cluster joins again as a new member when it is started with its old "
     "data. It moves that data aside. By default, such a node refuses to start or is refused by the others."},
    {"cluster_formation.peer_discovery_backend", KEY_TEXT, AT(formation_backend), "", 0, 0,
     "The peer discovery method to use if cluster.peers.N is not set: classic_config (a list of nodes), `k8s` (the "
     "pods `NAME-0`, `NAME-1` and so on of a StatefulSet) or `dns` (the addresses of a host name). RabbitMQ's module "
     "names are also accepted.",
     .example = "classic_config"},
    {"cluster_formation.classic_config.nodes.", KEY_PAIRS, AT(formation_list), "", 0, 0,
     "A member for classic_config discovery, as `NAME@HOST`. The number in the key is the member's node.id, plus one "
     "if the list starts at 0. If the keys end in names, IDs are assigned in alphabetical order. All nodes need the "
     "same list, and it must include this node's node.name.",
     .example = "cluster_formation.classic_config.nodes.1 = rabbit@host1"},
    {"cluster_formation.target_cluster_size_hint", KEY_INTEGER, AT(formation_size), "0", 0, 63,
     "The number of founding members for `k8s` and `dns` discovery. A node with a higher ID joins the existing "
     "cluster."},
    {"cluster_formation.dns.hostname", KEY_TEXT, AT(formation_dns), "", 0, 0,
     "The host name for `dns` discovery, which must resolve to one address per node. At the first start, node IDs are "
     "assigned in address order and recorded in data_dir.",
     .example = "warren.example.com"},
    {"cluster_formation.discovery_retry_limit", KEY_INTEGER, AT(discovery_limit), "60", 0, 1000000,
     "The number of times that `dns` discovery repeats the lookup while it returns too few addresses. After the last "
     "attempt, the node exits."},
    {"cluster_formation.discovery_retry_interval", KEY_INTEGER, AT(discovery_interval_ms), "1000", 10, 600000,
     "The interval between the lookups of `dns` discovery, in milliseconds."},
    {"cluster_formation.k8s.service_name", KEY_TEXT, AT(formation_k8s_service), "", 0, 0,
     "The headless service for `k8s` discovery. Pods are addressed as `NAME-N.SERVICE`."},
    {"cluster_formation.k8s.hostname_suffix", KEY_TEXT, AT(formation_k8s_suffix), "", 0, 0,
     "The suffix that `k8s` discovery appends to the pod name `NAME-N` instead of the service name. Include the "
     "leading dot.",
     .example = ".warren.default.svc.cluster.local"},
    {"distribution.listener.interface", KEY_TEXT, AT(formation_interface), "", 0, 0,
     "The address on which a node that uses peer discovery listens for peer connections, unless cluster.listen is set. "
     "Default: all addresses."},
    {"cluster_formation.port", KEY_INTEGER, AT(formation_port), "25672", 1, 65535,
     "The peer connection port of members found by peer discovery. This node also listens on it, unless cluster.listen "
     "is set."},
    {"cluster.name", KEY_TEXT, AT(cluster_name), "warren", 0, 0,
     "The cluster name shown to clients, to other clusters and on the management page. A new cluster with the default "
     "name appends its cluster ID to it. `warrenctl set_cluster_name` overrides this key."},
    {"cluster.secret_file", KEY_TEXT, AT(cluster_secret_file), "", 0, 0,
     "A file with the shared secret that nodes use to authenticate each other. The secret must be at least 16 bytes "
     "long."},
    {"cluster.secret", KEY_TEXT, AT(cluster_secret), "", 0, 0,
     "The shared secret itself, preferably read from the environment with $(VARIABLE). cluster.secret_file takes "
     "precedence."},
    TLS_FILES("cluster.ssl.", cluster_ssl, "peer connections between nodes. Enable TLS on all nodes or on none"),
    {"cluster.groups", KEY_INTEGER, AT(cluster_groups), "16", 1, 1023,
     "The number of Raft groups across which queues are distributed. It cannot be changed after the cluster has been "
     "created."},
    {"cluster.replicas", KEY_INTEGER, AT(cluster_replicas), "3", 1, 9,
     "The default number of replicas of each queue. A node holds at most one replica of a queue."},
    {"cluster.allow_degraded", KEY_BOOLEAN, AT(cluster_allow_degraded), "true", 0, 0,
     "Whether this server may continue with the witness's vote when half of the servers have failed, and confirm "
     "messages with fewer copies. With false, it stops serving instead. Use the same value on all nodes."},
    {"cluster.node_timeout_ms", KEY_INTEGER, AT(cluster_node_timeout_ms), "10000", 500, 3600000,
     "How long the cluster waits after losing its connections to a node before it declares the node failed, in "
     "milliseconds. The connections to a silent node are closed after 5 seconds. The unacknowledged messages of a "
     "failed node's clients are requeued."},
    {"cluster.founders_timeout_ms", KEY_INTEGER, AT(cluster_founders_timeout_ms), "30000", 0, 31536000000,
     "How long an empty node with a node.id or peer discovery waits for unreachable founders before a majority of "
     "them may found a cluster, in milliseconds. With 0 it always waits for all, as other nodes do. Set it to 0 once "
     "the cluster exists."},
    {"cluster.replace_failed_after_ms", KEY_INTEGER, AT(cluster_replace_failed_after_ms), "0", 0, 31536000000,
     "How long a node must be down before the cluster rebuilds its replicas on the other nodes and removes it, in "
     "milliseconds. 0 means never. Other values must be at least cluster.node_timeout_ms. Set the same value on all "
     "nodes."},
    {"cluster.preferred_leaders", KEY_TEXT, AT(cluster_preferred_leaders), "", 0, 0,
     "Where the leaders of all Raft groups should be: node names and `zone:NAME` items, separated by commas, best "
     "first. The global parameter `preferred_leaders` takes precedence. If nodes have different lists, that of the "
     "node with the lowest ID applies. By default, leaders are spread evenly.",
     .example = "zone:east, zone:west"},
    {"cluster.transfer_rate", KEY_INTEGER, AT(cluster_transfer_rate), "0", 0, INT64_MAX,
     "The rate limit for sending a checkpoint to a replica that is catching up, in bytes per second for each replica. "
     "0 means no limit. Warren exceeds the limit if the write-ahead log could not otherwise retain what clients "
     "publish during the transfer."},
    {"raft.election_timeout_ms", KEY_INTEGER, AT(election_timeout_ms), "500", 100, 60000,
     "How long followers wait without hearing from their leader before they start a failover, in milliseconds. An idle "
     "cluster waits one second longer. A leader whose process is known to have exited is replaced immediately. "
     "Otherwise, queues usually pause for about twice this time, and some for four times."},
    {"raft.heartbeat_ms", KEY_INTEGER, AT(heartbeat_ms), "100", 10, 10000,
     "The interval between Raft heartbeats, in milliseconds. It must be at most a third of raft.election_timeout_ms. "
     "An idle cluster sends one heartbeat per second."},
    {"cluster_tags.", KEY_PAIRS, AT(cluster_tags), "", 0, 0,
     "A tag of the cluster, for example cluster_tags.region = eu. Tags appear in `/api/overview`.",
     .example = "cluster_tags.NAME = eu-west"},

    {"standby.listen", KEY_ADDRESS, AT(standby_listen), "25673", 0, 0,
     "The `host:port` or port on which this node accepts connections from the other site. The port is open only while "
     "the cluster is paired by `warrenctl standby enable` or `follow`.",
     .section = "Standby cluster"},
    {"standby.wal_size", KEY_INTEGER, AT(standby_wal_size), "1GiB", 1 << 20, INT64_C(1) << 40,
     "How much of the write-ahead log each shard of a primary keeps for a standby that is behind, in bytes. A standby "
     "that falls further behind takes a new base copy."},

    {"disk_free_limit.absolute", KEY_INTEGER, AT(disk_free_limit), "100MiB", 0, INT64_C(1) << 50,
     "The free disk space threshold for data_dir, in bytes. Below it, the disk alarm blocks publishers on all nodes. 0 "
     "disables the alarm. If this key is not set, the threshold is at least one WAL file per shard.",
     .section = "Disk and memory"},
    {"disk_free_limit.relative", KEY_DECIMAL, AT(disk_free_relative), "0", 0, 100,
     "The free disk space threshold as a multiple of total memory, from 0 to 100. With 0, disk_free_limit.absolute "
     "applies.",
     .example = "1.5"},
    {"vm_memory_high_watermark.absolute", KEY_INTEGER, AT(memory_high_watermark), "0", 0, INT64_C(1) << 50,
     "The resident memory threshold, in bytes. Above it, the memory alarm blocks publishers on all nodes. With 0, "
     "vm_memory_high_watermark.relative applies."},
    {"vm_memory_high_watermark.relative", KEY_DECIMAL, AT(memory_relative), "0.6", 0, 1,
     "The resident memory threshold as a fraction of total memory, from 0 to 1. 0 disables this threshold. If both "
     "thresholds are set, the one from the later file applies; within one file, this one applies."},
    {"total_memory_available_override_value", KEY_INTEGER, AT(memory_total), "0", 0, INT64_C(1) << 50,
     "The total memory on which relative thresholds are based, in bytes. With 0, the node uses the physical memory or "
     "the cgroup limit, whichever is lower."},
    {"wal.file_size", KEY_INTEGER, AT(wal_file_size), "64MiB", 1 << 20, 1 << 30,
     "The size of one write-ahead log (WAL) file, in bytes. A node with several shards uses smaller files."},
    {"wal.size", KEY_INTEGER, AT(wal_size), "384MiB", 4 << 20, INT64_C(1) << 40,
     "The total size of the WAL files of all shards, in bytes, above which even Raft groups with little traffic write "
     "checkpoints so that old files can be deleted. Files kept for reuse can occupy the same amount again for up to a "
     "minute."},
    {"wal.cache_size", KEY_INTEGER, AT(wal_cache_size), "16MiB", 1 << 20, 1 << 30,
     "The memory that all shards together use to cache WAL entries for followers that are slightly behind, in bytes."},
    {"checkpoint.log_bytes", KEY_INTEGER, AT(checkpoint_log_bytes), "32MiB", 1 << 16, INT64_C(1) << 40,
     "The amount of WAL data, in bytes, above which a Raft group writes a checkpoint. Unless you lower it, "
     "consumed messages of 4 KiB or more can add up to 96 MiB for each shard."},
    {"scrub.interval_ms", KEY_INTEGER, AT(scrub_interval_ms), "604800000", 0, 31536000000,
     "How often the node reads all its stored data to find damage, in milliseconds from the start of one pass to the "
     "start of the next. The default is one week. With 0, passes start only with `warrenctl scrub`."},
    {"scrub.rate", KEY_INTEGER, AT(scrub_rate), "8MiB", 1 << 16, INT64_C(1) << 40,
     "The most that scrubbing reads from the disk, in bytes per second for all shards together."},
    {"scrub.compare_interval_ms", KEY_INTEGER, AT(scrub_compare_interval_ms), "3600000", 0, 31536000000,
     "How often the replicas of each Raft group that this node leads compare their state, in milliseconds. With 0, "
     "they do so only for `warrenctl scrub`."},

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
    {"shovel.", KEY_PAIRS, AT(shovels), "", 0, 0,
     "A setting of a static shovel, as shovel.NAME.KEY. `KEY` is any key of a dynamic shovel's definition.",
     .example = "shovel.NAME.src-queue = orders"},

    {"log.file", KEY_TEXT, AT(log.file), "", 0, 0,
     "The log file: an absolute path, or a name in log.dir. `false` disables file logging. If neither log.file nor "
     "log.dir is set, the node writes no log file.",
     .section = "Logging"},
    {"log.dir", KEY_TEXT, AT(log.dir), "", 0, 0,
     "The directory of the log file. If log.file is not set, the file is named after the node: `NODENAME.log`.",
     .example = "/var/log/warren"},
    {"log.level", KEY_TEXT, AT(log.level), "info", 0, 0,
     "The minimum log level for outputs and categories that have no level of their own.", .choices = LOG_LEVELS},
    LOG_CATEGORY("default", 0),
    LOG_CATEGORY("connection", 1),
    LOG_CATEGORY("channel", 2),
    LOG_CATEGORY("queue", 3),
    LOG_CATEGORY("mirroring", 4),
    LOG_CATEGORY("federation", 5),
    LOG_CATEGORY("shovel", 6),
    LOG_CATEGORY("upgrade", 7),
    LOG_CATEGORY("ra", 8),
    {"log.file.level", KEY_TEXT, AT(log.file_level), "", 0, 0, "The minimum log level for the log file.",
     .choices = LOG_LEVELS, .example = "info"},
    {"log.file.formatter", KEY_TEXT, AT(log.file_formatter), "plaintext", 0, 0,
     "The format of the log file. `json` writes one object per line, with the members `time`, `level`, `msg`, "
     "`domain`, `node`, `shard` and `fields` (the key=value pairs of the event).",
     .choices = "plaintext|json"},
    {"log.file.rotation.size", KEY_INTEGER, AT(log.rotation_size), "0", 0, INT64_C(1) << 40,
     "Rotate the log file when it reaches this size, in bytes. The old file is renamed to `FILE.0`. 0 disables "
     "rotation by size."},
    {"log.file.rotation.date", KEY_TEXT, AT(log.rotation_date), "", 0, 0,
     "Rotate the log file on a schedule, in UTC. $D0 is daily at midnight, $W1D6 is Mondays at 06:00, and $M1D0 is "
     "midnight on the first day of each month.",
     .example = "$D0"},
    {"log.file.rotation.count", KEY_INTEGER, AT(log.rotation_count), "10", 0, 1000,
     "The number of rotated log files to keep. `FILE.0` is the newest. 0 keeps none."},
    {"log.console", KEY_BOOLEAN, AT(log.console), "false", 0, 0,
     "Log to the console in addition to other outputs. If no other output is configured, the node always logs to the "
     "console."},
    {"log.console.stdio", KEY_TEXT, AT(log.console_stdio), "stderr", 0, 0, "The output stream for console logging.",
     .choices = "stderr|stdout"},
    {"log.console.level", KEY_TEXT, AT(log.console_level), "", 0, 0, "The minimum log level for the console.",
     .choices = LOG_LEVELS, .example = "info"},
    {"log.console.formatter", KEY_TEXT, AT(log.console_formatter), "plaintext", 0, 0,
     "The format of console log lines.", .choices = "plaintext|json"},
    {"log.syslog", KEY_BOOLEAN, AT(log.syslog), "false", 0, 0, "Log to a syslog server."},
    {"log.syslog.host", KEY_TEXT, AT(log.syslog_host), "localhost", 0, 0,
     "The host name or address of the syslog server, or the path of a local socket such as `/dev/log`. log.syslog.ip "
     "is an alias."},
    {"log.syslog.port", KEY_INTEGER, AT(log.syslog_port), "514", 1, 65535, "The port of the syslog server."},
    {"log.syslog.transport", KEY_TEXT, AT(log.syslog_transport), "udp", 0, 0,
     "The transport for syslog messages. `tcp` prefixes each message with its length (RFC 6587) and buffers up to 256 "
     "KiB while the server is unreachable. TLS is not supported.",
     .choices = "udp|tcp"},
    {"log.syslog.protocol", KEY_TEXT, AT(log.syslog_protocol), "rfc3164", 0, 0, "The syslog protocol format.",
     .choices = "rfc3164|rfc5424"},
    {"log.syslog.facility", KEY_TEXT, AT(log.syslog_facility), "daemon", 0, 0, "The syslog facility.",
     .choices = "kern|kernel|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|ntp|audit|alert|clock|local0|"
                "local1|local2|local3|local4|local5|local6|local7"},
    {"log.syslog.identity", KEY_TEXT, AT(log.syslog_identity), "warren", 0, 0, "The program name in syslog messages."},
    {"log.syslog.level", KEY_TEXT, AT(log.syslog_level), "", 0, 0, "The minimum log level for syslog.",
     .choices = LOG_LEVELS, .example = "warning"},
    {"log.syslog.formatter", KEY_TEXT, AT(log.syslog_formatter), "plaintext", 0, 0,
     "The format of the text in syslog messages.", .choices = "plaintext|json"},
    {"log.journald", KEY_BOOLEAN, AT(log.journald), "false", 0, 0,
     "Log to the systemd journal, with the fields `WARREN_CATEGORY`, `WARREN_NODE` and `WARREN_SHARD`."},
    {"log.journald.level", KEY_TEXT, AT(log.journald_level), "", 0, 0, "The minimum log level for the systemd journal.",
     .choices = LOG_LEVELS, .example = "info"},
};
const size_t key_count = sizeof keys / sizeof keys[0];
