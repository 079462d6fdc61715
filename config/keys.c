#include "config/keys.h"

#include <stddef.h>

#define AT(field) offsetof(struct config, field)

/* Rows that several users of TLS have. */
#define TLS_FILES(prefix, field, what)                                                                             \
    {prefix "cacertfile", KEY_TEXT, AT(field.cacertfile), "", 0, 0, "Certificate authorities for peers, PEM."},    \
        {prefix "certfile", KEY_TEXT, AT(field.certfile), "", 0, 0, "Certificate and chain, PEM, for " what "."},  \
        {prefix "keyfile", KEY_TEXT, AT(field.keyfile), "", 0, 0, "Its key, if the certificate's file has none."}, \
    {                                                                                                              \
        prefix "password", KEY_TEXT, AT(field.password), "", 0, 0, "The password of an encrypted key."             \
    }
/* What both ends of a connection can ask for. */
#define TLS_RULES(prefix, field, who)                                                                                 \
    {prefix "depth",                                                                                                  \
     KEY_INTEGER,                                                                                                     \
     AT(field.depth),                                                                                                 \
     "10",                                                                                                            \
     0,                                                                                                               \
     100,                                                                                                             \
     "Intermediate certificates allowed between " who " certificate and its authority's."},                           \
        {prefix "versions.",                                                                                          \
         KEY_WORDS,                                                                                                   \
         AT(field.versions),                                                                                          \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A TLS version to offer. Older ones than tlsv1.2 are skipped. Default: both.",                               \
         .choices = "tlsv1.2|tlsv1.3|tlsv1.1|tlsv1|sslv3",                                                            \
         .example = "tlsv1.3"},                                                                                       \
        {prefix "ciphers.",                                                                                           \
         KEY_WORDS,                                                                                                   \
         AT(field.ciphers),                                                                                           \
         "",                                                                                                          \
         1,                                                                                                           \
         CONFIG_LIST_MAX - 1,                                                                                         \
         "A cipher suite to offer, by OpenSSL's name; what OpenSSL does not have is skipped. A TLS version without "  \
         "one is not offered. Default: OpenSSL's choice.",                                                            \
         .example = "TLS_AES_256_GCM_SHA384"},                                                                        \
        {prefix "crl_check",                                                                                          \
         KEY_TEXT,                                                                                                    \
         AT(field.crl_check),                                                                                         \
         "false",                                                                                                     \
         0,                                                                                                           \
         0,                                                                                                           \
         "Refuse revoked certificates: true looks at the whole chain, peer at the last one, best_effort where there " \
         "is a list.",                                                                                                \
         .choices = "false|true|peer|best_effort"},                                                                   \
    {                                                                                                                 \
        prefix "crlfile", KEY_TEXT, AT(field.crlfile), "", 0, 0,                                                      \
            "Revocation lists, PEM. They may also stand in cacertfile.", .example = "/etc/warren/crl.pem"             \
    }
/* What only servers can ask for. */
#define TLS_SERVER_RULES(prefix, field)                                     \
    {prefix "fail_if_no_peer_cert",                                         \
     KEY_BOOLEAN,                                                           \
     AT(field.fail_if_no_peer_cert),                                        \
     "false",                                                               \
     0,                                                                     \
     0,                                                                     \
     "With verify_peer, refuse clients without a certificate too."},        \
        {prefix "honor_cipher_order",                                       \
         KEY_BOOLEAN,                                                       \
         AT(field.honor_cipher_order),                                      \
         "false",                                                           \
         0,                                                                 \
         0,                                                                 \
         "Prefer the server's order of ciphers to the client's."},          \
        {prefix "honor_ecc_order",                                          \
         KEY_BOOLEAN,                                                       \
         AT(field.honor_ecc_order),                                         \
         "false",                                                           \
         0,                                                                 \
         0,                                                                 \
         "The same switch: OpenSSL has one order for ciphers and curves."}, \
        {prefix "client_renegotiation",                                     \
         KEY_BOOLEAN,                                                       \
         AT(field.client_renegotiation),                                    \
         "false",                                                           \
         0,                                                                 \
         0,                                                                 \
         "Only false: renegotiation is always refused."},                   \
    {                                                                       \
        prefix "dhfile", KEY_TEXT, AT(field.dhfile), "", 0, 0,              \
            "Parameters for Diffie-Hellman, PEM. Default: "                 \
            "OpenSSL's choice.",                                            \
            .example = "/etc/warren/dh.pem"                                 \
    }
#define LOG_LEVELS "debug|info|notice|warn|warning|error|critical|alert|emergency|none"
/* The number is that of enum log_category. */
#define LOG_CATEGORY(name, number)                                                                           \
    {                                                                                                        \
        "log." name ".level", KEY_TEXT, AT(log.category_levels[number]), "", 0, 0,                           \
            "The lowest level for lines of the category " name ".", .choices = LOG_LEVELS, .example = "info" \
    }

const struct key keys[] = {
    {"node.id", KEY_INTEGER, AT(node_id), "1", 1, 63,
     "This node's number in the cluster. It never changes: data_dir remembers it, and a node that is configured with "
     "another number refuses to start.",
     .section = "The node"},
    {"node.name", KEY_TEXT, AT(node_name), "", 0, 0, "The name that people see. Default: warren@HOSTNAME."},
    {"node.zone", KEY_TEXT, AT(node_zone), "", 0, 0,
     "What this node shares a fate with: a rack, a hall. Replicas are spread over zones.", .example = "rack-1"},
    {"data_dir", KEY_TEXT, AT(data_dir), "/var/lib/warren", 0, 0, "Where the node keeps everything durable."},
    {"shards", KEY_INTEGER, AT(shards), "0", 0, 63,
     "Threads that own connections and queues; 0: as many as the node may use cores, up to 8. A start with another number "
     "changes it, for this node alone."},
    {"node_tags.", KEY_PAIRS, AT(node_tags), "", 0, 0,
     "Labels of this node, as in node_tags.az = one. /api/overview shows them, and member-placement-tag spreads "
     "replicas by them.",
     .example = "node_tags.NAME = one"},
    {"event_exchange.vhost", KEY_TEXT, AT(event_exchange_vhost), "", 0, 0,
     "The vhost of the event exchange `amq.rabbitmq.event`. Empty: `default_vhost`. Use one value on all nodes.",
     .example = "events"},
    {"motd_file", KEY_TEXT, AT(motd_file), "", 0, 0, "A text file whose lines are logged at start.",
     .example = "/etc/warren/motd"},
    {"product.name", KEY_TEXT, AT(product_name), "RabbitMQ", 0, 0,
     "The server product that clients are told. Some client libraries choose their behaviour by it."},
    {"product.version", KEY_TEXT, AT(product_version), "3.13.7", 0, 0,
     "The version that clients are told, in RabbitMQ's form."},
    {"config_entry_decoder.passphrase", KEY_TEXT, AT(decoder_passphrase), "", 0, 0,
     "Decrypts values that begin with encrypted: (warrenctl encode makes them). Keep it out of the file: $(VARIABLE) "
     "reads it from the environment.",
     .example = "$(WARREN_PASSPHRASE)"},
    {"config_entry_decoder.cipher", KEY_TEXT, AT(decoder_cipher), "aes_128_cbc", 0, 0,
     "The cipher of encrypted values.", .choices = "aes_128_cbc|aes_192_cbc|aes_256_cbc"},
    {"config_entry_decoder.hash", KEY_TEXT, AT(decoder_hash), "sha256", 0, 0, "The digest that derived their key.",
     .choices = "sha512|sha384|sha256|sha224|sha|md5"},
    {"config_entry_decoder.iterations", KEY_INTEGER, AT(decoder_iterations), "1", 1, 1000000,
     "How often that digest was applied."},
    {"pid_file", KEY_TEXT, AT(pid_file), "", 0, 0,
     "A file that holds the process ID while the node runs. Default: none, or RabbitMQ's path if RABBITMQ_MNESIA_BASE or "
     "RABBITMQ_MNESIA_DIR is set."},

    {"listeners.tcp.", KEY_LIST, AT(listeners_tcp), "", 0, CONFIG_LIST_MAX - 1,
     "An AMQP listener: listeners.tcp.default, listeners.tcp.1, listeners.tcp.NAME. host:port, or a port for all "
     "addresses.",
     .example = "127.0.0.1:5672", .section = "Listeners"},
    {"listeners.tcp", KEY_TEXT, AT(listeners_tcp_none), "", 0, 0,
     "none switches plain AMQP off and leaves listeners.ssl. Without any listener the node listens on 5672.",
     .choices = "none", .example = "none"},
    {"node_ip", KEY_TEXT, AT(node_ip), "", 0, 0,
     "RABBITMQ_NODE_IP_ADDRESS: the address to listen on when no listener is named. Default: all."},
    {"node_port", KEY_INTEGER, AT(node_port), "5672", 1, 65535,
     "RABBITMQ_NODE_PORT: the port to listen on when no listener is named."},
    {"listeners.ssl", KEY_TEXT, AT(listeners_ssl_none), "", 0, 0,
     "none switches AMQP over TLS off, as does leaving it out.", .choices = "none", .example = "none"},
    {"listeners.ssl.", KEY_LIST, AT(listeners_ssl), "", 0, CONFIG_LIST_MAX - 1,
     "An AMQP listener with TLS, named in the same way.", .example = "5671"},
    {"stream.listeners.tcp.", KEY_LIST, AT(stream_tcp), "", 0, CONFIG_LIST_MAX - 1,
     "A listener for the stream protocol, named in the same way. Default: 5552 if enabled_plugins names rabbitmq_stream "
     "and there is no other stream listener.",
     .example = "5552"},
    {"stream.listeners.tcp", KEY_TEXT, AT(stream_tcp_none), "", 0, 0,
     "none keeps rabbitmq_stream in enabled_plugins from opening port 5552.", .choices = "none", .example = "none"},
    {"stream.listeners.ssl.", KEY_LIST, AT(stream_ssl), "", 0, CONFIG_LIST_MAX - 1,
     "The same with TLS, by the certificates of ssl_options.", .example = "5551"},
    {"stream.advertised_host", KEY_TEXT, AT(stream_host), "", 0, 0,
     "Where clients of the stream protocol are told to connect. Every node serves every stream, so this may be one "
     "address in front of all nodes. Default: the address that the client came to.",
     .example = "streams.example.com"},
    {"stream.advertised_port", KEY_INTEGER, AT(stream_port), "0", 0, 65535, "Its port. 0: the one the client came to."},
    {"stream.advertised_tls_host", KEY_TEXT, AT(stream_tls_host), "", 0, 0,
     "The same for clients with TLS: a name that is in the certificate.", .example = "streams.example.com"},
    {"stream.advertised_tls_port", KEY_INTEGER, AT(stream_tls_port), "0", 0, 65535,
     "Its port. 0: the one the client came to."},
    {"stream.frame_max", KEY_INTEGER, AT(stream_frame_max), "1048576", 8192, 1 << 26,
     "The largest frame of the stream protocol, and so the largest message, in bytes."},
    {"proxy_protocol.trusted.", KEY_WORDS, AT(proxy_trusted), "", 0, CONFIG_LIST_MAX - 1,
     "The address or range of a proxy whose PROXY headers are believed.", .example = "10.0.0.0/8"},
    {"proxy_protocol", KEY_TEXT, AT(proxy_protocol), "false", 0, 0,
     "true: every AMQP client comes through a proxy that sends the PROXY protocol, version 1 or 2; others are refused. "
     "auto: the trusted proxies may send it, everybody else connects directly.",
     .choices = "false|true|auto"},
    {"agent.tcp", KEY_ADDRESS, AT(agent_tcp), "", 0, 0, "Where HAProxy's agent check is answered. Default: nowhere."},
    {"tcp_listen_options.backlog", KEY_INTEGER, AT(tcp_backlog), "4096", 1, 65535,
     "Connections that may wait to be accepted."},
    {"tcp_listen_options.nodelay", KEY_BOOLEAN, AT(tcp_nodelay), "true", 0, 0,
     "Send small packets to clients at once (TCP_NODELAY)."},
    {"tcp_listen_options.keepalive", KEY_BOOLEAN, AT(tcp_keepalive), "true", 0, 0,
     "Let the kernel probe silent clients (SO_KEEPALIVE)."},
    {"tcp_listen_options.sndbuf", KEY_INTEGER, AT(tcp_sndbuf), "0", 0, 1 << 30,
     "The kernel's send buffer for a client, in bytes; 0 leaves it to the kernel."},
    {"tcp_listen_options.recbuf", KEY_INTEGER, AT(tcp_recbuf), "0", 0, 1 << 30,
     "The kernel's receive buffer for a client, in bytes; 0 leaves it to the kernel."},
    {"tcp_listen_options.linger.on", KEY_BOOLEAN, AT(tcp_linger), "false", 0, 0,
     "With a timeout of 0, reset connections that the client has not closed 5 to 30 s after the last frame (SO_LINGER)."},
    {"tcp_listen_options.linger.timeout", KEY_INTEGER, AT(tcp_linger_s), "0", 0, 3600,
     "Seconds to linger. Above 0 the kernel goes on sending as it does without linger."},

    {"ssl_options.verify", KEY_TEXT, AT(ssl_options.verify), "verify_none", 0, 0,
     "verify_peer asks clients for a certificate and refuses a wrong one.", .choices = "verify_none|verify_peer",
     .section = "TLS for clients"},
    TLS_FILES("ssl_options.", ssl, "AMQP over TLS"),
    TLS_SERVER_RULES("ssl_options.", ssl_options),
    TLS_RULES("ssl_options.", ssl_options, "a client's"),
    {"ssl_options.sni.", KEY_WORDS, AT(sni.hostname), "", 1, CONFIG_SNI_MAX,
     "Serve another certificate to clients that ask for this name (SNI). *.example.com matches one label.",
     .suffix = ".hostname", .example = "broker.example.com"},
    {"ssl_options.sni.", KEY_WORDS, AT(sni.certfile), "", 1, CONFIG_SNI_MAX, "That certificate and its chain, PEM.",
     .suffix = ".certfile", .example = "/etc/warren/broker.pem"},
    {"ssl_options.sni.", KEY_WORDS, AT(sni.keyfile), "", 1, CONFIG_SNI_MAX,
     "Its key, unless the certificate's file has it.", .suffix = ".keyfile", .example = "/etc/warren/broker.key"},
    {"ssl_handshake_timeout", KEY_INTEGER, AT(ssl_handshake_timeout_ms), "5000", 100, 600000,
     "Milliseconds that a TLS handshake may take."},
    {"ssl_cert_login_from", KEY_TEXT, AT(ssl_cert_login_from), "distinguished_name", 0, 0,
     "Which part of a client's certificate is the user name of an EXTERNAL login.",
     .choices = "distinguished_name|common_name|subject_alternative_name|subject_alt_name"},
    {"ssl_cert_login_san_type", KEY_TEXT, AT(ssl_cert_login_san_type), "dns", 0, 0,
     "With subject_alternative_name: which kind of name.", .choices = "dns|ip|email|uri|other_name"},
    {"ssl_cert_login_san_index", KEY_INTEGER, AT(ssl_cert_login_san_index), "0", 0, 1000,
     "With subject_alternative_name: which name of that kind, from 0."},

    {"heartbeat", KEY_INTEGER, AT(heartbeat), "60", 0, 65535,
     "Seconds between heartbeats, as offered to clients; 0 switches them off.", .section = "AMQP"},
    {"frame_max", KEY_INTEGER, AT(frame_max), "131072", 4096, 248 << 10,
     "The largest frame, in bytes. 0, and anything above the limit, means the limit.", .clamped = true},
    {"channel_max", KEY_INTEGER, AT(channel_max), "2047", 0, 65535, "Channels per connection; 0 means 65535."},
    {"max_message_size", KEY_INTEGER, AT(max_message_size), "134217728", 1, 536870912,
     "The largest message body, in bytes."},
    {"throttle_large_messages", KEY_BOOLEAN, AT(throttle_large_messages), "true", 0, 0,
     "Messages above 1 MiB slow down while small ones come, so that those keep their latency."},
    {"handshake_timeout", KEY_INTEGER, AT(handshake_timeout_ms), "10000", 100, 600000,
     "Milliseconds that a client may take to open its connection."},
    {"publish_timeout_ms", KEY_INTEGER, AT(publish_timeout_ms), "10000", 100, 600000,
     "How long a publish or a declare waits for a majority. After this timeout it may still take effect."},
    {"consumer_timeout", KEY_INTEGER, AT(consumer_timeout_ms), "0", 0, INT64_C(315360000000),
     "Milliseconds that a consumer may hold a message without an ack before it is cancelled; 0: for ever."},
    {"consumer_disconnected_timeout", KEY_INTEGER, AT(consumer_disconnected_timeout_ms), "0", 0, INT64_C(315360000000),
     "Milliseconds that a node may be out of reach before its consumers give back what they hold; 0: "
     "cluster.node_timeout_ms."},
    {"queue_leader_locator", KEY_TEXT, AT(queue_leader_locator), "balanced", 0, 0,
     "Where a new queue is led unless an argument or a policy says so. client-local: on the node that declares it, if "
     "that leads a group. Any other value: in the group with the fewest queues.",
     .choices = "balanced|client-local|least-leaders|min-masters|random"},
    {"default_queue_type", KEY_TEXT, AT(default_queue_type), "", 0, 0,
     "The x-queue-type that a queue gets when neither it nor its vhost names one. Only the label differs.",
     .choices = "classic|quorum", .example = "quorum"},
    {"quorum_queue.property_equivalence.relaxed_checks_on_redeclaration", KEY_BOOLEAN, AT(relaxed_redeclare), "true", 0,
     0, "false refuses (406) to redeclare a queue with another x-queue-type, x-queue-mode or x-queue-version."},
    {"initial_frame_max", KEY_INTEGER, AT(initial_frame_max), "4096", 4096, 248 << 10,
     "The largest frame before frame_max is agreed on, in bytes. Raise it for very long credentials.", .clamped = true},
    {"quorum_queue.member_placement_tag", KEY_TEXT, AT(placement_tag), "", 0, 0,
     "Spread the replicas of all groups by this node tag (node_tags.TAG) instead of node.zone.", .example = "az"},

    {"connection_max", KEY_INTEGER, AT(connection_max), "0", 0, 10000000,
     "Client connections to this node; 0 or infinity: no limit.", .section = "Limits"},
    {"channel_max_per_node", KEY_INTEGER, AT(channel_max_per_node), "0", 0, 10000000,
     "Channels on this node, over all connections; 0 or infinity: no limit."},
    {"consumer_max_per_channel", KEY_INTEGER, AT(consumer_max_per_channel), "0", 0, 65536,
     "Consumers per channel; one more is refused with 530. 0 or infinity: 65536."},
    {"vhost_max", KEY_INTEGER, AT(vhost_max), "0", 0, 1000000000,
     "Vhosts in the cluster; this node creates no more than that. 0 or infinity: no limit."},
    {"cluster_queue_limit", KEY_INTEGER, AT(cluster_queue_limit), "0", 0, 1000000000,
     "Queues in the cluster; a declare through this node beyond it is refused with 406. 0 or infinity: no limit."},
    {"cluster_exchange_limit", KEY_INTEGER, AT(cluster_exchange_limit), "0", 0, 1000000000,
     "Exchanges in the cluster, the predeclared ones included; refused in the same way. 0 or infinity: no limit."},

    {"auth_mechanisms.", KEY_WORDS, AT(auth_mechanisms), "", 1, CONFIG_LIST_MAX - 1,
     "A login mechanism to offer, in this order. EXTERNAL (client certificates) is offered over TLS only. Default: "
     "PLAIN and AMQPLAIN.",
     .choices = "PLAIN|AMQPLAIN|EXTERNAL|RABBIT-CR-DEMO", .example = "PLAIN", .section = "Logins"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends), "", 1, CONFIG_LIST_MAX - 1,
     "Who knows users: internal (the cluster), http (a server of yours) or cache (auth_cache.cached_backend). They are "
     "asked in this order, and the first that accepts a login decides what the user may do. Default: internal.",
     .example = "internal"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends_authn), "", 1, CONFIG_LIST_MAX - 1,
     "The backend that checks the password only.", .suffix = ".authn", .example = "internal"},
    {"auth_backends.", KEY_WORDS, AT(auth_backends_authz), "", 1, CONFIG_LIST_MAX - 1,
     "The backend that decides what the user may do only.", .suffix = ".authz", .example = "http"},
    {"auth_cache.cached_backend", KEY_TEXT, AT(auth_cached_backend), "internal", 0, 0,
     "The backend that cache stands for.", .example = "http"},
    {"auth_cache.cached_backend.authn", KEY_TEXT, AT(auth_cached_authn), "", 0, 0,
     "The backend behind cache that checks the password only.", .example = "http"},
    {"auth_cache.cached_backend.authz", KEY_TEXT, AT(auth_cached_authz), "", 0, 0,
     "The backend behind cache that decides what the user may do only.", .example = "internal"},
    {"auth_cache.cache_ttl", KEY_INTEGER, AT(auth_cache_ttl_ms), "15000", 0, 86400000,
     "Milliseconds to keep an HTTP server's answer, whether or not cache is named; at least a second longer than a "
     "request may take."},
    {"auth_http.http_method", KEY_TEXT, AT(auth_http_method), "get", 0, 0,
     "How to ask the server. get puts the password into the URL, which servers like to log.", .choices = "get|post"},
    {"auth_http.user_path", KEY_TEXT, AT(auth_http_paths[0]), "", 0, 0,
     "URL that answers whether a name and password are right: allow TAG ..., or deny.",
     .example = "https://auth.example.com/user"},
    {"auth_http.vhost_path", KEY_TEXT, AT(auth_http_paths[1]), "", 0, 0,
     "URL that answers whether the user may open a vhost.", .example = "https://auth.example.com/vhost"},
    {"auth_http.resource_path", KEY_TEXT, AT(auth_http_paths[2]), "", 0, 0,
     "URL that answers whether the user may configure, write or read a queue or an exchange.",
     .example = "https://auth.example.com/resource"},
    {"auth_http.topic_path", KEY_TEXT, AT(auth_http_paths[3]), "", 0, 0,
     "URL that answers whether the user may use a routing key of a topic exchange. Default: all keys are allowed.",
     .example = "https://auth.example.com/topic"},
    {"auth_http.request_timeout", KEY_INTEGER, AT(auth_http_timeout_ms), "15000", 100, 600000,
     "Milliseconds to wait for an answer; after that it counts as deny."},
    {"auth_http.connection_timeout", KEY_INTEGER, AT(auth_http_connect_ms), "15000", 100, 600000,
     "Milliseconds to wait for a connection to the server."},
    {"auth_http.ssl_options.verify", KEY_TEXT, AT(auth_http_rules.verify), "verify_peer", 0, 0,
     "Whether to check the server's certificate.", .choices = "verify_peer|verify_none"},
    TLS_FILES("auth_http.ssl_options.", auth_http_tls, "that server"),
    TLS_RULES("auth_http.ssl_options.", auth_http_rules, "the server's"),
    {"loopback_users.guest", KEY_BOOLEAN, AT(loopback_users_guest), "true", 0, 0,
     "Let guest log in from loopback addresses only."},
    {"loopback_users", KEY_TEXT, AT(loopback_users_none), "", 0, 0, "none lets all users log in from everywhere.",
     .choices = "none", .example = "none"},
    {"loopback_users.", KEY_PAIRS, AT(loopback_users_more), "", 0, 0,
     "Another user who may log in from loopback addresses only: loopback_users.NAME = true.",
     .example = "loopback_users.NAME = true"},
    {"password_hashing_module", KEY_TEXT, AT(password_hashing_module), "rabbit_password_hashing_sha256", 0, 0,
     "How new passwords are hashed. Existing hashes stay as they are.",
     .choices = "rabbit_password_hashing_sha256|rabbit_password_hashing_sha512|rabbit_password_hashing_md5"},
    {"credential_validator.validation_backend", KEY_TEXT, AT(credential_validator),
     "rabbit_credential_validator_accept_everything", 0, 0, "How new passwords are checked. Imported hashes are not.",
     .choices = "rabbit_credential_validator_accept_everything|rabbit_credential_validator_min_password_length|rabbit_"
                "credential_validator_password_regexp"},
    {"credential_validator.min_length", KEY_INTEGER, AT(credential_min_length), "1", 0, 1024,
     "With min_password_length: the shortest new password, in bytes."},
    {"credential_validator.regexp", KEY_TEXT, AT(credential_regexp), "", 0, 0,
     "With password_regexp: what a new password must match.", .example = "^.{8,}$"},

    {"default_vhost", KEY_TEXT, AT(default_vhost), "/", 0, 0,
     "The vhost of a new cluster. This key and the other default_ keys count once, when the cluster is made.",
     .section = "What a new cluster or vhost starts with"},
    {"default_user", KEY_TEXT, AT(default_user), "guest", 0, 0,
     "The first user of a new cluster; leave it empty for none."},
    {"default_pass", KEY_TEXT, AT(default_pass), "guest", 0, 0, "That user's password."},
    {"default_user_tags.administrator", KEY_BOOLEAN, AT(default_tag_administrator), "true", 0, 0,
     "The first user may do everything over HTTP."},
    {"default_user_tags.monitoring", KEY_BOOLEAN, AT(default_tag_monitoring), "false", 0, 0,
     "The first user sees all connections and nodes."},
    {"default_user_tags.policymaker", KEY_BOOLEAN, AT(default_tag_policymaker), "false", 0, 0,
     "The first user may set policies and parameters."},
    {"default_user_tags.management", KEY_BOOLEAN, AT(default_tag_management), "false", 0, 0,
     "The first user may log in to the management page."},
    {"default_user_tags.impersonator", KEY_BOOLEAN, AT(default_tag_impersonator), "false", 0, 0,
     "The first user may publish with the user-id of others."},
    {"default_permissions.configure", KEY_TEXT, AT(default_configure), ".*", 0, 0,
     "What the first user may declare and delete, as a regular expression."},
    {"default_permissions.write", KEY_TEXT, AT(default_write), ".*", 0, 0, "What the first user may publish to."},
    {"default_permissions.read", KEY_TEXT, AT(default_read), ".*", 0, 0, "What the first user may consume from."},
    {"default_user_tags.", KEY_PAIRS, AT(default_tags_more), "", 0, 0,
     "Any other tag of the first user: default_user_tags.NAME = true.", .example = "default_user_tags.NAME = true"},
    {"default_users.", KEY_PAIRS, AT(default_users), "", 0, 0,
     "A user for every new vhost that matches: default_users.NAME.vhost_pattern, password, tags, configure, write, "
     "read. Left out, these mean all vhosts, no password, no tags and all permissions. An existing user only gets the "
     "permissions.",
     .example = "default_users.NAME.password = secret"},
    {"default_policies.operator.", KEY_PAIRS, AT(default_policies), "", 0, 0,
     "An operator policy for every new vhost that matches: default_policies.operator.NAME.vhost_pattern, "
     "queue_pattern, apply_to, and policy keys with _ for -. Times may be written as 1d12h30m.",
     .example = "default_policies.operator.NAME.max_length = 100000"},
    {"default_limits.vhosts.", KEY_PAIRS, AT(default_limits), "", 0, 0,
     "Limits of every new vhost that matches: default_limits.vhosts.NAME.pattern, max_connections, max_queues. The "
     "first NAME that matches counts.",
     .example = "default_limits.vhosts.NAME.max_queues = 1000"},

    {"cluster.listen", KEY_ADDRESS, AT(cluster_listen), "", 0, 0,
     "Where this node listens for other nodes. Needed as soon as there are any.", .section = "Cluster"},
    {"cluster.peers.", KEY_LIST, AT(cluster_peers), "", 1, CONFIG_LIST_MAX - 1,
     "A founding member by its node.id; list all of them, this node included. Default: a cluster of one.",
     .example = "10.0.0.1:25672"},
    {"cluster.join", KEY_TEXT, AT(cluster_join), "", 0, 0,
     "For a new node instead of cluster.peers: one or two members to ask, host:port[,host:port].",
     .example = "10.0.0.1:25672"},
    {"cluster_formation.peer_discovery_backend", KEY_TEXT, AT(formation_backend), "", 0, 0,
     "How to find the members without cluster.peers: classic_config (a list), k8s (the pods NAME-0, NAME-1 ... of a "
     "StatefulSet) or dns (the addresses of a name). RabbitMQ's module names work too.",
     .example = "classic_config"},
    {"cluster_formation.classic_config.nodes.", KEY_PAIRS, AT(formation_list), "", 0, 0,
     "A member as NAME@HOST. Its number in the list is its node.id (one more if the list begins with 0; names are "
     "numbered in their order), so all nodes need the same list, with this node's node.name in it.",
     .example = "cluster_formation.classic_config.nodes.1 = rabbit@host1"},
    {"cluster_formation.target_cluster_size_hint", KEY_INTEGER, AT(formation_size), "0", 0, 63,
     "k8s, dns: how many nodes found the cluster. A node with a higher number asks them to let it join."},
    {"cluster_formation.dns.hostname", KEY_TEXT, AT(formation_dns), "", 0, 0,
     "dns: a name with one address for each node. At the first start the nodes are numbered in the order of the "
     "addresses, and data_dir remembers that.",
     .example = "warren.example.com"},
    {"cluster_formation.discovery_retry_limit", KEY_INTEGER, AT(discovery_limit), "60", 0, 1000000,
     "dns: how often to ask again while there are too few addresses. Then the node gives up."},
    {"cluster_formation.discovery_retry_interval", KEY_INTEGER, AT(discovery_interval_ms), "1000", 10, 600000,
     "dns: milliseconds between two tries."},
    {"cluster_formation.k8s.service_name", KEY_TEXT, AT(formation_k8s_service), "", 0, 0,
     "k8s: the headless service. Pods are reached as NAME-N.SERVICE."},
    {"cluster_formation.k8s.hostname_suffix", KEY_TEXT, AT(formation_k8s_suffix), "", 0, 0,
     "k8s: what to put behind NAME-N instead, with its dot.", .example = ".warren.default.svc.cluster.local"},
    {"distribution.listener.interface", KEY_TEXT, AT(formation_interface), "", 0, 0,
     "The address of this node's link when cluster.listen does not name one. Default: all addresses."},
    {"cluster_formation.port", KEY_INTEGER, AT(formation_port), "25672", 1, 65535,
     "The link port of members that are found like this, and of this node unless cluster.listen says otherwise."},
    {"cluster.name", KEY_TEXT, AT(cluster_name), "warren", 0, 0,
     "The cluster's name, as clients, other clusters and the management page see it. warrenctl set_cluster_name "
     "changes it later. A new cluster appends its ID to the name warren."},
    {"cluster.secret_file", KEY_TEXT, AT(cluster_secret_file), "", 0, 0,
     "A file with the secret that nodes prove to each other; at least 16 bytes."},
    {"cluster.secret", KEY_TEXT, AT(cluster_secret), "", 0, 0,
     "The secret itself, best as $(VARIABLE). cluster.secret_file takes precedence."},
    TLS_FILES("cluster.ssl.", cluster_ssl, "links between nodes, on all nodes or none"),
    {"cluster.groups", KEY_INTEGER, AT(cluster_groups), "16", 1, 1023,
     "Raft groups that share the queues. Fixed once the cluster is made."},
    {"cluster.replicas", KEY_INTEGER, AT(cluster_replicas), "3", 1, 9, "Replicas of each queue, at most one per node."},
    {"cluster.node_timeout_ms", KEY_INTEGER, AT(cluster_node_timeout_ms), "10000", 500, 3600000,
     "After so much silence a node is given up, and what its clients hold is requeued."},
    {"cluster.transfer_rate", KEY_INTEGER, AT(cluster_transfer_rate), "0", 0, INT64_MAX,
     "Bytes a second for each replica that is being filled from a checkpoint; 0: no limit. "
     "More when clients publish so much meanwhile that the log could not keep it."},
    {"raft.election_timeout_ms", KEY_INTEGER, AT(election_timeout_ms), "500", 100, 60000,
     "Silence after which a leader is replaced; a second more while the cluster is idle. One whose process is known to be "
     "dead is replaced at once."},
    {"raft.heartbeat_ms", KEY_INTEGER, AT(heartbeat_ms), "100", 10, 10000,
     "How often a leader without news shows that it is alive; once a second while the cluster is idle."},
    {"cluster_tags.", KEY_PAIRS, AT(cluster_tags), "", 0, 0,
     "Labels of the cluster, as in cluster_tags.region = eu. /api/overview shows them.",
     .example = "cluster_tags.NAME = eu-west"},

    {"disk_free_limit.absolute", KEY_INTEGER, AT(disk_free_limit), "100MiB", 0, INT64_C(1) << 50,
     "With less free disk than this under data_dir, publishers of the whole cluster are blocked; 0: never.",
     .section = "Disk and memory"},
    {"disk_free_limit.relative", KEY_DECIMAL, AT(disk_free_relative), "0", 0, 100,
     "The same limit as a multiple of the machine's memory; 0: disk_free_limit.absolute counts.", .example = "1.5"},
    {"vm_memory_high_watermark.absolute", KEY_INTEGER, AT(memory_high_watermark), "0", 0, INT64_C(1) << 50,
     "With more resident memory than this, publishers of the whole cluster are blocked; 0: "
     "vm_memory_high_watermark.relative counts."},
    {"vm_memory_high_watermark.relative", KEY_DECIMAL, AT(memory_relative), "0.6", 0, 1,
     "The same limit as a share of the machine's memory; 0: never."},
    {"total_memory_available_override_value", KEY_INTEGER, AT(memory_total), "0", 0, INT64_C(1) << 50,
     "What to take for the machine's memory; 0: what the kernel and the control group say."},
    {"wal.file_size", KEY_INTEGER, AT(wal_file_size), "64MiB", 1 << 20, 1 << 30,
     "Size of one file of the write-ahead log; with several shards each has smaller ones."},
    {"wal.size", KEY_INTEGER, AT(wal_size), "384MiB", 4 << 20, INT64_C(1) << 40,
     "Size of all its files together, of all shards. Beyond it, quiet groups write checkpoints too, so that old files can go. Files "
     "kept for reuse may take as much again for a minute."},
    {"wal.cache_size", KEY_INTEGER, AT(wal_cache_size), "16MiB", 1 << 20, 1 << 30,
     "Log entries kept in memory for followers that are slightly behind, by all shards."},
    {"checkpoint.log_bytes", KEY_INTEGER, AT(checkpoint_log_bytes), "32MiB", 1 << 16, INT64_C(1) << 40,
     "A group writes a checkpoint when its share of the log is larger than this."},

    {"management.tcp", KEY_ADDRESS, AT(management_tcp), "", 0, 0,
     "Where the management page, the HTTP API, health checks and metrics are served. Default: nowhere.",
     .section = "HTTP: management page, API, health checks"},
    {"management.socket", KEY_TEXT, AT(management_socket), "", 0, 0,
     "The same on a Unix socket, where root and the node's own user are administrators without a password: a path, or "
     "none. Default: an abstract socket, which the command line tools find by themselves.",
     .example = "/run/warren/warren.sock"},
    {"management.tcp.port", KEY_INTEGER, AT(management_tcp_port), "0", 0, 65535,
     "RabbitMQ's way to write management.tcp in two keys: the port."},
    {"management.tcp.ip", KEY_TEXT, AT(management_tcp_ip), "", 0, 0,
     "The address; the port is 15672 if none is given. Default: all addresses."},
    {"management.ssl.port", KEY_INTEGER, AT(management_ssl_port), "0", 0, 65535,
     "Serve the same over HTTPS on this port, with or without management.tcp; 0: off."},
    {"management.ssl.ip", KEY_TEXT, AT(management_ssl_ip), "", 0, 0, "The address for HTTPS. Default: all addresses."},
    TLS_FILES("management.ssl.", management_ssl, "HTTPS"),
    {"management.ssl.verify", KEY_TEXT, AT(management_rules.verify), "verify_none", 0, 0,
     "verify_peer asks browsers and tools for a certificate and refuses a wrong one.",
     .choices = "verify_none|verify_peer"},
    TLS_SERVER_RULES("management.ssl.", management_rules),
    TLS_RULES("management.ssl.", management_rules, "a client's"),
    {"management.listener.port", KEY_INTEGER, AT(management_listener_port), "0", 0, 65535,
     "RabbitMQ's older way to write management.tcp.port, or management.ssl.port with the next key but one."},
    {"management.listener.ip", KEY_TEXT, AT(management_listener_ip), "", 0, 0, "Its address. Default: all."},
    {"management.listener.ssl", KEY_BOOLEAN, AT(management_listener_ssl), "false", 0, 0,
     "true: that port speaks HTTPS, with the files of management.ssl.* or management.listener.ssl_opts.*."},
    {"management.path_prefix", KEY_TEXT, AT(management.path_prefix), "", 0, 0,
     "Serve the page and the API below this path. /health and /metrics stay where they are.", .example = "/warren"},
    {"management.http.max_body_size", KEY_INTEGER, AT(management.body_max), "10000000", 1, 1 << 30,
     "The largest request body, in bytes."},
    {"management.cors.allow_origins.", KEY_WORDS, AT(management.cors_origins), "", 1, CONFIG_CORS_MAX - 1,
     "An origin whose pages may call the API from a browser (CORS); * allows all.",
     .example = "https://admin.example.com"},
    {"management.cors.max_age", KEY_INTEGER, AT(management.cors_max_age_s), "1800", 0, 86400 * 7,
     "Seconds for which a browser may remember that."},
    {"management.csp.policy", KEY_TEXT, AT(management.csp),
     "default-src 'self'; frame-ancestors 'none'; base-uri 'none'", 0, 0,
     "Content-Security-Policy of the management page."},
    {"management.hsts.policy", KEY_TEXT, AT(management.hsts), "", 0, 0, "Strict-Transport-Security of all answers.",
     .example = "max-age=31536000; includeSubDomains"},
    {"management.headers.content_type_options", KEY_TEXT, AT(management.content_type_options), "nosniff", 0, 0,
     "X-Content-Type-Options of all answers."},
    {"management.headers.frame_options", KEY_TEXT, AT(management.frame_options), "", 0, 0,
     "X-Frame-Options of all answers.", .example = "DENY"},
    {"management.headers.xss_protection", KEY_TEXT, AT(management.xss_protection), "", 0, 0,
     "X-XSS-Protection of all answers.", .example = "1; mode=block"},
    {"management.rates_mode", KEY_TEXT, AT(management.rates_mode), "basic", 0, 0,
     "basic keeps rates and samples. detailed also records which exchange feeds a queue and which channel drains it. "
     "none keeps neither.",
     .choices = "basic|detailed|none"},
    {"management.sample_retention_policies.", KEY_PAIRS, AT(management.samples), "", 0, 0,
     "Seconds between samples of the past: management.sample_retention_policies.SET.SPAN. SET is global (nodes, "
     "vhosts, cluster) or basic (queues, exchanges, connections, channels); SPAN is minute (ten of them), hour, day or "
     "a number of seconds. Default: global 5, 60 and 1800, and 600 for 8 hours; basic 5 and 60.",
     .example = "management.sample_retention_policies.global.minute = 5"},
    {"management.disable_stats", KEY_BOOLEAN, AT(management.disable_stats), "false", 0, 0,
     "Refuse lists of connections, channels and consumers, and show queues without figures."},
    {"management.enable_queue_totals", KEY_BOOLEAN, AT(management.queue_totals), "false", 0, 0,
     "With management.disable_stats, still show how many messages queues hold."},

    {"prometheus.tcp.port", KEY_INTEGER, AT(prometheus_tcp_port), "0", 0, 65535,
     "Serve metrics on a port of their own, without credentials; RabbitMQ's is 15692. 0: off.",
     .section = "Prometheus"},
    {"prometheus.tcp.ip", KEY_TEXT, AT(prometheus_tcp_ip), "", 0, 0, "Its address. Default: all."},
    {"prometheus.ssl.port", KEY_INTEGER, AT(prometheus_ssl_port), "0", 0, 65535,
     "Serve metrics over HTTPS on this port, with or without prometheus.tcp; RabbitMQ's is 15691. 0: off."},
    {"prometheus.ssl.ip", KEY_TEXT, AT(prometheus_ssl_ip), "", 0, 0, "Its address. Default: all."},
    TLS_FILES("prometheus.ssl.", prometheus_ssl, "metrics over HTTPS"),
    {"prometheus.ssl.verify", KEY_TEXT, AT(prometheus_rules.verify), "verify_none", 0, 0,
     "verify_peer asks for a certificate and refuses a wrong one.", .choices = "verify_none|verify_peer"},
    TLS_SERVER_RULES("prometheus.ssl.", prometheus_rules),
    TLS_RULES("prometheus.ssl.", prometheus_rules, "a client's"),
    {"prometheus.path", KEY_TEXT, AT(prometheus_path), "/metrics", 0, 0,
     "The path of /metrics on that port; /metrics/per-object and the others follow it."},
    {"prometheus.return_per_object_metrics", KEY_BOOLEAN, AT(prometheus_per_object), "false", 0, 0,
     "Let /metrics answer as /metrics/per-object does, with a line for every queue, connection and channel."},
    {"prometheus.authentication.enabled", KEY_BOOLEAN, AT(prometheus_authentication), "false", 0, 0,
     "Ask for a user with the tag monitoring on that port."},

    {"definitions.import_backend", KEY_TEXT, AT(definitions_backend), "local_filesystem", 0, 0,
     "Where the definitions to import at start are: local_filesystem (load_definitions) or https "
     "(definitions.https.url).",
     .choices = "local_filesystem|https", .section = "Definitions to import at start"},
    {"definitions.https.url", KEY_TEXT, AT(definitions_url), "", 0, 0,
     "The URL of the definitions; http works too. A node that has run before starts without them and logs an error.",
     .example = "https://config.example.com/definitions.json"},
    {"definitions.tls.verify", KEY_TEXT, AT(definitions_rules.verify), "verify_peer", 0, 0,
     "Whether to check that server's certificate.", .choices = "verify_peer|verify_none"},
    TLS_FILES("definitions.tls.", definitions_tls, "that server"),
    TLS_RULES("definitions.tls.", definitions_rules, "the server's"),
    {"definitions.skip_if_unchanged", KEY_BOOLEAN, AT(definitions_skip), "false", 0, 0,
     "Import a file once, and again only when it has changed. What was deleted in between stays deleted."},
    {"definitions.hashing.algorithm", KEY_TEXT, AT(definitions_hash), "sha256", 0, 0,
     "The digest that detects a change.", .choices = "sha|sha224|sha256|sha384|sha512|md5"},
    {"load_definitions", KEY_TEXT, AT(load_definitions), "", 0, 0,
     "A JSON file of definitions, or a folder of them, to import at start. If it has users, a new cluster gets no "
     "default_user."},

    {"shovel.topology.predeclared", KEY_BOOLEAN, AT(shovel_predeclared), "false", 0, 0,
     "The default of src-predeclared and dest-predeclared: shovels wait for their queues instead of declaring them.",
     .section = "Shovels"},
    {"shovel.", KEY_PAIRS, AT(shovels), "", 0, 0,
     "A static shovel: shovel.NAME.KEY with the keys of a shovel's parameter.",
     .example = "shovel.NAME.src-queue = orders"},

    {"log.file", KEY_TEXT, AT(log.file), "", 0, 0,
     "The log file, in log.dir unless it is an absolute path; false: none. Without log.file and log.dir there is none.",
     .section = "Logs"},
    {"log.dir", KEY_TEXT, AT(log.dir), "", 0, 0, "The folder of log.file. On its own, the file is called NODE.log.",
     .example = "/var/log/warren"},
    {"log.level", KEY_TEXT, AT(log.level), "info", 0, 0, "The lowest level to log, where no other key says otherwise.",
     .choices = LOG_LEVELS},
    LOG_CATEGORY("default", 0),
    LOG_CATEGORY("connection", 1),
    LOG_CATEGORY("channel", 2),
    LOG_CATEGORY("queue", 3),
    LOG_CATEGORY("mirroring", 4),
    LOG_CATEGORY("federation", 5),
    LOG_CATEGORY("shovel", 6),
    LOG_CATEGORY("upgrade", 7),
    LOG_CATEGORY("ra", 8),
    {"log.file.level", KEY_TEXT, AT(log.file_level), "", 0, 0, "The lowest level for the file.", .choices = LOG_LEVELS,
     .example = "info"},
    {"log.file.formatter", KEY_TEXT, AT(log.file_formatter), "plaintext", 0, 0,
     "The form of its lines. json: an object a line, with time, level, msg, domain, node, shard, and the line's "
     "key=value pairs in fields.",
     .choices = "plaintext|json"},
    {"log.file.rotation.size", KEY_INTEGER, AT(log.rotation_size), "0", 0, INT64_C(1) << 40,
     "Start a new file after so many bytes and rename the old one to FILE.0; 0: never."},
    {"log.file.rotation.date", KEY_TEXT, AT(log.rotation_date), "", 0, 0,
     "Start a new file at this time (UTC): $D0 daily at midnight, $W1D6 on Mondays at 6, $M1D0 on the first of the "
     "month.",
     .example = "$D0"},
    {"log.file.rotation.count", KEY_INTEGER, AT(log.rotation_count), "10", 0, 1000,
     "Old files to keep, FILE.0 being the youngest; 0 keeps none."},
    {"log.console", KEY_BOOLEAN, AT(log.console), "false", 0, 0,
     "Log to the console too. Without any other output the node does so anyway."},
    {"log.console.stdio", KEY_TEXT, AT(log.console_stdio), "stderr", 0, 0, "Which stream that is.",
     .choices = "stderr|stdout"},
    {"log.console.level", KEY_TEXT, AT(log.console_level), "", 0, 0, "The lowest level for the console.",
     .choices = LOG_LEVELS, .example = "info"},
    {"log.console.formatter", KEY_TEXT, AT(log.console_formatter), "plaintext", 0, 0,
     "The form of lines on the console.", .choices = "plaintext|json"},
    {"log.syslog", KEY_BOOLEAN, AT(log.syslog), "false", 0, 0, "Log to a syslog server."},
    {"log.syslog.host", KEY_TEXT, AT(log.syslog_host), "localhost", 0, 0,
     "Its name or address (also log.syslog.ip), or a local socket such as /dev/log."},
    {"log.syslog.port", KEY_INTEGER, AT(log.syslog_port), "514", 1, 65535, "The port of that server."},
    {"log.syslog.transport", KEY_TEXT, AT(log.syslog_transport), "udp", 0, 0,
     "How lines get there. Over tcp each carries its length (RFC 6587), and up to 256 KiB wait for a server that is "
     "away. TLS is not supported.",
     .choices = "udp|tcp"},
    {"log.syslog.protocol", KEY_TEXT, AT(log.syslog_protocol), "rfc3164", 0, 0, "The form of syslog messages.",
     .choices = "rfc3164|rfc5424"},
    {"log.syslog.facility", KEY_TEXT, AT(log.syslog_facility), "daemon", 0, 0, "The syslog facility.",
     .choices = "kern|kernel|user|mail|daemon|auth|syslog|lpr|news|uucp|cron|authpriv|ftp|ntp|audit|alert|clock|local0|"
                "local1|local2|local3|local4|local5|local6|local7"},
    {"log.syslog.identity", KEY_TEXT, AT(log.syslog_identity), "warren", 0, 0, "The program name in syslog messages."},
    {"log.syslog.level", KEY_TEXT, AT(log.syslog_level), "", 0, 0, "The lowest level for syslog.",
     .choices = LOG_LEVELS, .example = "warning"},
    {"log.syslog.formatter", KEY_TEXT, AT(log.syslog_formatter), "plaintext", 0, 0, "The form of lines in syslog.",
     .choices = "plaintext|json"},
    {"log.journald", KEY_BOOLEAN, AT(log.journald), "false", 0, 0,
     "Log to systemd's journal, with the fields WARREN_CATEGORY, WARREN_NODE and WARREN_SHARD."},
    {"log.journald.level", KEY_TEXT, AT(log.journald_level), "", 0, 0, "The lowest level for the journal.",
     .choices = LOG_LEVELS, .example = "info"},
};
const size_t key_count = sizeof keys / sizeof keys[0];
