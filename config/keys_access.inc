/* The keys of resource limits, authentication, authorization and the default users. */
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
