/* RabbitMQ's keys that are called otherwise here, and those that change nothing here, each with the reason. */
#include <fnmatch.h>

#include "config/config_internal.h"

static const struct {
    const char *other, *name;
} names[] = {
    {"cluster_name", "cluster.name"},
    {"max_channels_per_connection", "channel_max"},
    {"max_connections", "connection_max"},
    {"management.load_definitions", "load_definitions"},
    {"definitions.local.path", "load_definitions"},
    {"queue_master_locator", "queue_leader_locator"},
    {"quorum_queue.initial_cluster_size", "cluster.replicas"},
    {"raft.wal_max_size_bytes", "wal.file_size"},
    {"stomp.default_user.login", "stomp.default_user"},
    {"stomp.default_user.passcode", "stomp.default_pass"},
    {"web_stomp.port", "web_stomp.tcp.port"},
    {"shovel.delete_after_duration_floor", ""}, /* It is no key of a static shovel. */
    {"log.syslog.ip", "log.syslog.host"},
    {"distribution.listener.port_range.min", "cluster_formation.port"},
};

static const struct {
    const char *pattern, *reason;
} without_effect[] = {
    /* listeners */
    {"listeners.startup_delay", "listeners open at once, and a login waits until the node is ready"},
    {"num_acceptors.*", "the number of acceptors is not configurable"},
    {"tcp_listen_options.exit_on_close", "closed connections are always cleaned up"},
    {"tcp_listen_options.buffer", "the size of the read buffer is fixed"},
    {"tcp_listen_options.*", "the kernel's default is used"},
    {"tcp_listen_options", "set individual keys such as tcp_listen_options.nodelay instead"},
    {"reverse_dns_lookups", "connections are always listed by IP address"},
    {"socket_writer.*", "Warren batches socket writes automatically"},
    {"*.bypass_pem_cache", "OpenSSL's default is used"},
    {"*.hibernate_after", "OpenSSL's default is used"},
    {"*.log_level", "OpenSSL's default is used"},
    {"*.log_alert", "TLS alerts are always logged when the connection closes"},
    /* limits */
    {"message_interceptors.*", "this message interceptor is not supported"},
    {"mqtt.message_interceptors.*", "this message interceptor is not supported"},
    {"channel_interceptor.*", "Warren does not use Erlang"},
    {"channel_tx_message_max", "a transaction is limited by its size, not by the number of messages"},
    {"consumer_timeout_response", "the consumer timeout always cancels the consumer"},
    {"policies.max_*", "this limit is not configurable"},
    {"runtime_parameters.global.max_*", "this limit is not configurable"},
    {"management.polling_consumer.*", "this limit is not configurable"},
    {"mqtt.max_*_per_packet", "mqtt.max_packet_size_authenticated limits the whole packet"},
    {"mqtt.max_subscriptions_per_session", "this limit is not configurable"},
    {"mqtt.max_topic_filter_levels", "this limit is not configurable"},
    {"mqtt.qos0_re*", "Warren does not use Erlang"},
    {"stomp.max_frame_size_unauthenticated", "this limit is not configurable"},
    {"stomp.max_prefetch_count", "this limit is not configurable"},
    {"auth_http.pool_size", "this limit is not configurable"},
    {"auth_http.max_get_query_size", "this limit is not configurable"},
    {"sole_connection.*", "a container ID is held for as long as its connection is open"},
    {"ranch_connection_max", "use connection_max"},
    {"runtime_parameters.limits.*", "the number of parameters is not configurable"},
    {"queue_types.*.enabled", "all queue types are always available"},
    {"exchange_types.*.enabled", "exchange types cannot be disabled"},
    /* identity */
    {"prevent_startup_if_node_was_reset", "a node that has lost its data rejoins under a new node ID"},
    {"feature_flags.*", "features are enabled automatically once all nodes support them"},
    {"compatibility_version", "version 1.3 has removed it; delete the line once all nodes have been upgraded"},
    {"deprecated_features.permit.*", "features that RabbitMQ deprecates are always available"},
    {"permit_deprecated_features.*", "features that RabbitMQ deprecates are always available"},
    /* resources */
    {"vm_memory_high_watermark_paging_ratio", "messages are paged out by checkpoints, independently of memory use"},
    {"vm_memory_calculation_strategy", "the memory alarm always uses resident memory (RSS)"},
    {"memory_monitor_interval", "memory use is checked once per second"},
    {"disk_monitor.*", "free disk space is checked at least once per second"},
    {"collect_statistics", "statistics are always collected"},
    {"collect_statistics_interval", "statistics are gathered on request"},
    {"background_gc_*", "Warren has no garbage collector"},
    {"sysmon_handler.*", "Warren does not use Erlang"},
    {"default_worker_pool_size", "Warren does not use Erlang"},
    {"hipe_compile", "Warren does not use Erlang"},
    {"queue_index_embed_msgs_below", "Warren stores all messages in the write-ahead log and in segment files"},
    {"msg_store_*", "Warren stores all messages in the write-ahead log and in segment files"},
    {"message_store_*", "Warren stores all messages in the write-ahead log and in segment files"},
    {"vhost_restart_strategy", "virtual hosts are not separate processes and are never restarted"},
    {"lazy_queue_explicit_gc_run_operation_threshold", "Warren has no garbage collector"},
    {"queue_explicit_gc_run_operation_threshold", "Warren has no garbage collector"},
    {"classic_queue.*", "all queues use the same storage format"},
    {"max_message_size_*", "max_message_size is the only message size limit"},
    /* cluster */
    {"cluster_formation.node_cleanup.*", "to remove failed nodes automatically, set cluster.replace_failed_after_ms"},
    {"cluster_formation.internal_lock_retries", "no lock is needed to form a cluster"},
    {"cluster_formation.randomized_startup_delay_range.*", "nodes can start simultaneously and in any order"},
    {"cluster_formation.node_type", "all nodes store data on disk"},
    {"cluster_formation.lock_retry_*", "no lock is needed to form a cluster"},
    {"aws.*", "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.proxy.*",
     "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.aws.*",
     "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.consul.*",
     "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.etcd.*",
     "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.dns.*",
     "this peer discovery setting is not supported; see cluster_formation.peer_discovery_backend"},
    {"cluster_formation.k8s.*", "pods are found by their host names, without the Kubernetes API"},
    {"cluster_formation.classic_config.*", "nodes do not register with a discovery service"},
    {"cluster_formation.registration.*", "nodes do not register with a discovery service"},
    {"cluster_partition_handling",
     "in a network partition, the majority always continues and the minority refuses requests"},
    {"cluster_partition_handling.*",
     "in a network partition, the majority always continues and the minority refuses requests"},
    {"cluster_keepalive_interval",
     "failure detection is configured with raft.election_timeout_ms and cluster.node_timeout_ms"},
    {"net_ticktime", "failure detection is configured with raft.election_timeout_ms and cluster.node_timeout_ms"},
    {"distribution.*", "peer connections are configured with cluster.listen"},
    {"inet_dist_*", "peer connections are configured with cluster.listen"},
    {"delegate_count", "the number of peer connections depends on the number of shards"},
    {"mnesia_table_loading_retry_*", "each node loads its state from its own disk without waiting for peers"},
    {"schema_db.*", "each node loads its state from its own disk without waiting for peers"},
    {"khepri_*", "Warren stores metadata in its own Raft group, not in Khepri"},
    {"metadata_store.*", "Warren stores metadata in its own Raft group, not in Khepri"},
    /* replication */
    {"quorum_queue.commands_soft_limit",
     "flow control of publishers uses a fixed limit of unconfirmed bytes per connection"},
    {"quorum_queue.*", "queues share Raft groups, which are not tuned per queue; see cluster.replicas"},
    {"raft.segment_max_entries", "segment files are limited by size, not by the number of entries"},
    {"raft.data_dir", "the write-ahead log is always stored in data_dir"},
    {"raft.snapshot_chunk_size", "see wal.*, checkpoint.log_bytes and cluster.transfer_rate"},
    {"raft.wal_*", "see wal.*, checkpoint.log_bytes and cluster.transfer_rate"},
    {"raft.adaptive_failure_detector.*", "see wal.*, checkpoint.log_bytes and cluster.transfer_rate"},
    {"mirroring_*", "queues are replicated with Raft; cluster.transfer_rate limits the catch-up rate"},
    {"ha_promote_*", "only a replica that has all confirmed messages can become leader"},
    {"stream.*", "this stream protocol setting is not configurable"},
    /* rights */
    {"auth_cache.cache_module*", "authentication and authorization results are always cached in the node's memory"},
    {"auth_cache.cache_refusals", "refusals are always cached for as long as approvals"},
    {"credentials_obfuscation.*", "Warren does not use Erlang"},
    {"management.enable_uaa", "use management.oauth_enabled and the keys that belong to it"},
    /* definitions */
    /* management, metrics */
    {"management.http.*", "this HTTP server setting is not configurable"},
    {"management.login_session_timeout", "login sessions are stored by the browser and do not time out on the server"},
    {"management.http_log_dir", "Warren does not write an HTTP access log"},
    {"http_dispatch.access_log_dir", "Warren does not write an HTTP access log"},
    {"management.credential_encryption_secret", "the management page does not encrypt the login that the browser stores"},
    {"management.definitions.require_json_extension", "an uploaded file is checked by its content, not by its name"},
    {"management.headers.referrer_policy", "this HTTP server setting is not configurable"},
    {"management.delegate_count", "all nodes are always queried in parallel"},
    {"management.tcp.*_timeout", "this HTTP server setting is not configurable"},
    {"management.tcp.max_*", "this HTTP server setting is not configurable"},
    {"management.tcp.compress", "this HTTP server setting is not configurable"},
    {"management.tcp.backlog", "this HTTP server setting is not configurable"},
    {"management.tcp.nodelay", "this HTTP server setting is not configurable"},
    {"management.tcp.keepalive", "this HTTP server setting is not configurable"},
    {"management.ssl.*_timeout", "this HTTP server setting is not configurable"},
    {"management.ssl.max_*", "this HTTP server setting is not configurable"},
    {"management.ssl.compress", "this HTTP server setting is not configurable"},
    {"management.ssl.backlog", "this HTTP server setting is not configurable"},
    {"management.listener.server.*_timeout", "this HTTP server setting is not configurable"},
    {"management.listener.server.max_*", "this HTTP server setting is not configurable"},
    {"management.listener.server.compress", "this HTTP server setting is not configurable"},
    {"management.listener.server.backlog", "this HTTP server setting is not configurable"},
    {"prometheus.ssl.*_timeout", "this HTTP server setting is not configurable"},
    {"prometheus.ssl.max_*", "this HTTP server setting is not configurable"},
    {"prometheus.ssl.compress", "this HTTP server setting is not configurable"},
    {"prometheus.ssl.backlog", "this HTTP server setting is not configurable"},
    {"management.db_cache_multiplier", "HTTP API responses are not cached"},
    {"management.sample_*", "Warren's HTTP API has no equivalent setting"},
    {"management.process_stats_gc_timeout", "Warren's HTTP API has no equivalent setting"},
    {"management.queue_storage_version", "Warren's HTTP API has no equivalent setting"},
    {"management_agent.*", "the HTTP API is built in and uses no management agent"},
    {"prometheus.tcp.*_timeout", "this HTTP server setting is not configurable"},
    {"prometheus.tcp.max_*", "this HTTP server setting is not configurable"},
    {"prometheus.tcp.compress", "this HTTP server setting is not configurable"},
    {"prometheus.tcp.backlog", "this HTTP server setting is not configurable"},
    {"prometheus.tcp.nodelay", "this HTTP server setting is not configurable"},
    {"prometheus.tcp.keepalive", "this HTTP server setting is not configurable"},
    {"prometheus.filter_*", "this HTTP server setting is not configurable"},
    /* logs */
    {"log.file.rotation.compress", "Warren does not compress rotated log files; use logrotate for that"},
    {"log.*.rotation.*", "all log categories share one file; see log.file and log.file.rotation.*"},
    {"log.*.formatter.*", "the log formats are not customisable"},
    {"log.*.use_*", "log output is never coloured"},
    {"log.console.color_esc_seqs.*", "log output is never coloured"},
    {"log.syslog.multiline_mode", "each log event is always a single line"},
    {"log.journald.fields", "the journal fields are not configurable"},
    {"log.exchange*", "the supported log outputs are a file, the console, syslog and the systemd journal"},
    {"log.*.level", "Warren has no such log category"},
    {"log.*.file", "all log categories share one file; see log.file and log.file.rotation.*"},
    {"log.error_logger*", "Warren has no separate error log; see log.file and log.console"},
    {"log.error.*", "Warren has no separate error log; see log.file and log.console"},
    {"log.summarize_process_state", "Warren does not use Erlang"},
    /* plugins of RabbitMQ */
    {"tracing.*", "Warren does not write trace files"},
    {"shovel.delete_after_duration_floor", "this limit is not configurable"},
    {"federation.*", "federation links are configured by their upstream parameters"},
    {"*mqtt.num_*", "the number of acceptors is not configurable"},
    {"mqtt.tcp_listen_options*", "the kernel's default is used"},
    {"mqtt.durable_queue_type", "the queue of every session is replicated"},
    {"mqtt.mailbox_soft_limit", "QoS 0 messages wait in the session's queue; a policy with max-length can limit it"},
    {"mqtt.retained_message_store", "retained messages are always replicated and on disk"},
    {"mqtt.retained_message_store_*", "retained messages are always replicated and on disk"},
    {"*stomp.num_*", "the number of acceptors is not configurable"},
    {"stomp.tcp_listen_options*", "the kernel's default is used"},
    {"amqp1_0.*", "AMQP 1.0 is built in; see anonymous_login_user and default_vhost"},
    {"web_amqp.num_*", "the number of acceptors is not configurable"},
    {"web_amqp.*.backlog", "tcp_listen_options.backlog also applies to Web AMQP"},
    {"web_amqp.*.max_connections", "web_amqp.max_connections limits both listeners together"},
    {"web_amqp.ws_opts.*", "WebSocket messages are never compressed, and frame_max and heartbeat apply to them"},
    {"web_amqp.cowboy_*", "this HTTP server setting is not configurable"},
    {"web_mqtt.*.backlog", "tcp_listen_options.backlog also applies to Web MQTT"},
    {"web_mqtt.*.max_connections", "web_mqtt.max_connections limits both listeners together"},
    {"web_mqtt.ws_opts.compress", "WebSocket messages are never compressed"},
    {"web_mqtt.ws_opts.*", "mqtt.max_packet_size_authenticated and the MQTT keep-alive also apply to Web MQTT"},
    {"web_mqtt.cowboy_*", "this HTTP server setting is not configurable"},
    {"web_mqtt.hsts.*", "this HTTP server setting is not configurable"},
    {"web_*.use_file_handle_cache", "Warren has no such cache"},
    {"web_stomp.*.backlog", "tcp_listen_options.backlog also applies to Web STOMP"},
    {"web_stomp.*.max_connections", "web_stomp.max_connections limits both listeners together"},
    {"web_stomp.ws_opts.compress", "WebSocket messages are never compressed"},
    {"web_stomp.ws_opts.*", "stomp.max_frame_size and STOMP heart-beats also apply to Web STOMP"},
    {"web_stomp.cowboy_*", "this HTTP server setting is not configurable"},
    {"web_stomp.hsts.*", "this HTTP server setting is not configurable"},
    {"sharding.*", "the sharding plugin's settings are not supported"},
    {"event_exchange.runtime_parameters.*", "the content of events is not configurable"},
    {"event_exchange.*", "events are always published in AMQP 0-9-1 format"},
    {"consistent_hash_exchange.*", "this exchange type is built in and has no settings"},
    {"delayed_message.*", "this exchange type is built in and has no settings"},
    {"erlang.*", "Warren does not use Erlang"},
    {"proxy_protocol.*", "list trusted proxies in proxy_protocol.trusted.N"},
};

const char *config_other_name(const char *name, char space[CONFIG_TEXT_MAX])
{
    static const char older[] = "management.listener.ssl_opts.";
    if (!strncmp(name, older, sizeof older - 1)) {
        snprintf(space, CONFIG_TEXT_MAX, "management.ssl.%s", name + sizeof older - 1);
        return space;
    }
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!strcmp(name, names[i].other)) return names[i].name;
    return name;
}

const char *config_other_value(const char *name, const char *value)
{
    static const char *const values[][3] = {
        {"cluster_formation.discovery_retry_limit", "unlimited", "1000000"},
        {"default_queue_type", "rabbit_classic_queue", "classic"},
        {"default_queue_type", "rabbit_quorum_queue", "quorum"},
        {"definitions.import_backend", "local", "local_filesystem"},
        {"definitions.import_backend", "rabbit_definitions_import_local_filesystem", "local_filesystem"},
        {"definitions.import_backend", "http", "https"},
        {"definitions.import_backend", "rabbit_definitions_import_https", "https"},
    };
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++)
        if (!strcmp(name, values[i][0]) && !strcmp(value, values[i][1])) return values[i][2];
    return value;
}

const char *config_without_effect(const char *name)
{
    for (size_t i = 0; i < sizeof without_effect / sizeof without_effect[0]; i++)
        if (!fnmatch(without_effect[i].pattern, name, 0)) return without_effect[i].reason;
    return NULL;
}
