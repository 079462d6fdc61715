/* Which path goes to whom, and what its caller must be. The first pattern that fits counts. */
#include "node/http/route_table.h"

#include "node/http/api/archive.h"
#include "node/http/api/configured_links.h"
#include "node/http/api/group_recreation.h"
#include "node/http/api/partial_export.h"
#include "node/http/api/queue_group.h"
#include "node/http/api/restore.h"
#include "node/http/api/set_aside.h"
#include "node/http/api/handlers.h"
#include "node/http/api/oauth2.h"
#include "node/http/api/own_access.h"
#include "node/http/api/placement.h"
#include "node/http/api/recovery.h"
#include "node/http/definitions/definitions.h"
#include "node/http/findings/findings.h"
#include "node/http/inspect/inspect.h"
#include "node/http/metrics/metrics.h"
#include "node/http/request/request.h"

#define CHANGED_BY .changed_by
#define OR_READ_BY .or_read_by
#define GUARD .guard
#define FIGURES .figures = true
#define READS_REPLICAS .reads_replicas = true
#define USES_QUEUES(method) .uses_queues = 1 << HTTP_##method
#define CHANGES_QUEUES .uses_queues = (1 << HTTP_PUT | 1 << HTTP_DELETE)
#define DRY_RUNS .dry_runs = ((1 << HTTP_METHODS) - 1)
#define DRY_RUNS_DELETE .dry_runs = 1 << HTTP_DELETE

#define GET .handlers[HTTP_GET]
#define PUT .handlers[HTTP_PUT]
#define POST .handlers[HTTP_POST]
#define DELETE .handlers[HTTP_DELETE]
#define AUDITED(method, event, ...) .audit = {.events[HTTP_##method] = event, .fields = {__VA_ARGS__}}

const struct route_entry route_table[] = {
    /* --- The page, health, metrics --- */
    {"/", TAG_NONE, GET = page_index_get},
    {"/page/{}", TAG_NONE, GET = page_file_get},
    {"/manual/{}", TAG_NONE, GET = manual_file_get},
    {"/manual/{}/{}", TAG_NONE, GET = manual_file_get},
    {"/manual/{}/{}/{}", TAG_NONE, GET = manual_file_get},
    {"/manual/{}/{}/{}/{}", TAG_NONE, GET = manual_file_get},
    {"/js/oidc-oauth/login-callback.html", TAG_NONE, GET = page_login_callback_get},
    {"/cli", TAG_NONE, GET = api_cli_index},
    {"/cli/index.html", TAG_NONE, GET = api_cli_index},
    {"/cli/rabbitmqadmin", TAG_NONE, GET = api_rabbitmqadmin},
    {"/health/{}", TAG_NONE, GET = api_health_get},
    {"/metrics", TAG_MONITORING, GET = api_metrics_get},
    {"/metrics/per-object", TAG_MONITORING, GET = api_metrics_per_object},
    {"/metrics/detailed", TAG_MONITORING, GET = api_metrics_detailed},
    {"/metrics/memory-breakdown", TAG_MONITORING, GET = api_metrics_memory},

    /* --- The cluster and its nodes --- */
    {"/api/overview", TAG_MANAGEMENT, GET = api_overview_get},
    {"/api/whoami", TAG_MANAGEMENT, GET = api_whoami_get},
    {"/api/whoami/access", TAG_MANAGEMENT, GET = api_own_access_get, POST = api_own_access_check}, /* of our own */
    {"/api/version", TAG_MANAGEMENT, GET = api_version_get},
    {"/api/extensions", TAG_MANAGEMENT, GET = api_extensions_get},
    {"/api/cluster-name", TAG_MANAGEMENT, DRY_RUNS, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_cluster_name_get,
     PUT = api_cluster_name_put},
    {"/api/nodes", TAG_MONITORING, GET = api_nodes_list},
    {"/api/nodes/{}", TAG_MONITORING, GET = api_node_get},
    {"/api/nodes/{}/log", TAG_ADMINISTRATOR, GET = api_node_log},                                 /* of our own */
    {"/api/nodes/{}/scrub", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_node_scrub, /* of our own */
     POST = api_node_scrub, AUDITED(POST, "scrub.started", "name")},
    {"/api/nodes/{}/memory", TAG_MONITORING, GET = api_node_memory},
    {"/api/nodes/{}/memory/relative", TAG_MONITORING, GET = api_node_memory_relative},
    {"/api/nodes/{}/memory/top", TAG_MONITORING, GET = api_node_memory_top},

    /* --- Clients --- */
    {"/api/connections", TAG_MANAGEMENT, GET = api_connections_list},
    {"/api/connections/username/{}", TAG_MANAGEMENT, FIGURES, GET = api_connections_of_user,
     DELETE = api_connections_of_user_delete, AUDITED(DELETE, "connection.terminated", "user")},
    {"/api/connections/{}", TAG_MANAGEMENT, FIGURES, GET = api_connection_get, DELETE = api_connection_delete,
     AUDITED(DELETE, "connection.terminated", "name")},
    {"/api/connections/{}/channels", TAG_MANAGEMENT, FIGURES, GET = api_channels_of_connection},
    {"/api/connections/{}/sessions", TAG_MANAGEMENT, FIGURES, GET = api_connection_sessions},
    {"/api/channels", TAG_MANAGEMENT, FIGURES, GET = api_channels_list},
    {"/api/channels/{}", TAG_MANAGEMENT, FIGURES, GET = api_channel_get},
    {"/api/vhosts/{}/connections", TAG_MANAGEMENT, FIGURES, GET = api_connections_of_vhost},
    {"/api/vhosts/{}/channels", TAG_MANAGEMENT, FIGURES, GET = api_channels_of_vhost},
    {"/api/consumers", TAG_MANAGEMENT, FIGURES, READS_REPLICAS, GET = api_consumers_list},
    {"/api/consumers/{}", TAG_MANAGEMENT, FIGURES, READS_REPLICAS, GET = api_consumers_list},

    /* --- Exchanges, queues, bindings --- */
    {"/api/exchanges", TAG_MANAGEMENT, GET = api_exchanges_list},
    {"/api/exchanges/{}", TAG_MANAGEMENT, GET = api_exchanges_list},
    {"/api/exchanges/{}/{}", TAG_MANAGEMENT, GUARD = guard_exchange, GET = api_exchange_get, PUT = api_exchange_put,
     DELETE = api_exchange_delete},
    {"/api/exchanges/{}/{}/publish", TAG_MANAGEMENT, GUARD = guard_exchange_write, USES_QUEUES(POST),
     POST = api_exchange_publish},
    {"/api/exchanges/{}/{}/route", TAG_MANAGEMENT, POST = api_exchange_route},
    {"/api/exchanges/{}/{}/bindings/source", TAG_MANAGEMENT, GET = api_exchange_bindings_source},
    {"/api/exchanges/{}/{}/bindings/destination", TAG_MANAGEMENT, GET = api_exchange_bindings_destination},
    {"/api/queues", TAG_MANAGEMENT, READS_REPLICAS, GET = api_queues_list},
    /* RabbitMQ's shorter list leaves out what costs it much. A vhost of this name is reached by its queues. */
    {"/api/queues/detailed", TAG_MANAGEMENT, READS_REPLICAS, GET = api_queues_list},
    {"/api/queues/quorum/{}/{}/replicas/add", TAG_ADMINISTRATOR, POST = api_replica_add,
     AUDITED(POST, "queue.replica.added", "vhost", "name", "node")},
    {"/api/queues/quorum/{}/{}/replicas/delete", TAG_ADMINISTRATOR, DELETE = api_replica_delete,
     AUDITED(DELETE, "queue.replica.deleted", "vhost", "name", "node")},
    {"/api/queues/{}/{}/group", TAG_ADMINISTRATOR, POST = api_queue_group,
     AUDITED(POST, "queue.group.changed", "vhost", "name", "group")},
    {"/api/queues/quorum/{}/{}/leader", TAG_ADMINISTRATOR, POST = api_queue_leader,
     AUDITED(POST, "queue.leader.moved", "vhost", "name", "node")},
    {"/api/queues/quorum/{}/{}/status", TAG_MANAGEMENT, GET = api_queue_status},
    {"/api/queues/quorum/replicas/on/{}/grow", TAG_ADMINISTRATOR, POST = api_replicas_grow,
     AUDITED(POST, "member.replicas.grown", "name", "vhost_pattern", "queue_pattern")},
    {"/api/queues/quorum/replicas/on/{}/shrink", TAG_ADMINISTRATOR, DELETE = api_replicas_shrink,
     AUDITED(DELETE, "member.replicas.shrunk", "name")},
    {"/api/queues/{}", TAG_MANAGEMENT, READS_REPLICAS, GET = api_queues_list},
    {"/api/queues/{}/{}", TAG_MANAGEMENT, DRY_RUNS_DELETE, GUARD = guard_queue, READS_REPLICAS, CHANGES_QUEUES, GET = api_queue_get,
     PUT = api_queue_put, DELETE = api_queue_delete},
    {"/api/queues/{}/{}/arguments", TAG_MANAGEMENT, DRY_RUNS, GUARD = guard_queue, USES_QUEUES(PUT), PUT = api_queue_arguments_put},
    {"/api/queues/{}/{}/bindings", TAG_MANAGEMENT, GET = api_queue_bindings},
    {"/api/queues/{}/{}/contents", TAG_MANAGEMENT, DRY_RUNS_DELETE, GUARD = guard_queue_read, USES_QUEUES(DELETE),
     DELETE = api_queue_purge},
    {"/api/queues/{}/{}/get", TAG_MANAGEMENT, GUARD = guard_queue_read, USES_QUEUES(POST),
     POST = api_queue_messages_get},
    {"/api/queues/{}/{}/actions", TAG_MANAGEMENT, GUARD = guard_queue_action, USES_QUEUES(POST),
     POST = api_queue_actions},
    {"/api/queues/{}/{}/peek", TAG_MANAGEMENT, GUARD = guard_queue_read, USES_QUEUES(POST), POST = api_messages_search},
    {"/api/queues/{}/{}/messages", TAG_MANAGEMENT, GUARD = guard_queue_read, USES_QUEUES(POST),
     POST = api_messages_act},
    {"/api/messages/{}/delayed", TAG_MANAGEMENT, USES_QUEUES(POST), POST = api_delayed_act},
    {"/api/messages/{}/search", TAG_MANAGEMENT, USES_QUEUES(POST), POST = api_messages_search},
    {"/api/messages/{}/trace", TAG_MANAGEMENT, USES_QUEUES(POST), POST = api_messages_trace},
    {"/api/bindings", TAG_MANAGEMENT, GET = api_bindings_list},
    {"/api/bindings/{}", TAG_MANAGEMENT, GET = api_bindings_list},
    {"/api/bindings/{}/e/{}/{}/{}", TAG_MANAGEMENT, GUARD = guard_binding, GET = api_bindings_between_list,
     POST = api_binding_post},
    {"/api/bindings/{}/e/{}/{}/{}/{}", TAG_MANAGEMENT, GUARD = guard_binding, GET = api_binding_get,
     DELETE = api_binding_delete},

    /* --- Streams --- */
    {"/api/stream/connections", TAG_MANAGEMENT, FIGURES, GET = api_stream_connections_list},
    {"/api/stream/connections/{}", TAG_MANAGEMENT, FIGURES, GET = api_stream_connections_list},
    {"/api/stream/connections/{}/{}", TAG_MANAGEMENT, FIGURES, GET = api_stream_connection_get,
     DELETE = api_stream_connection_delete, AUDITED(DELETE, "connection.terminated", "vhost", "name")},
    {"/api/stream/connections/{}/{}/publishers", TAG_MANAGEMENT, FIGURES, GET = api_stream_connection_publishers},
    {"/api/stream/connections/{}/{}/consumers", TAG_MANAGEMENT, FIGURES, READS_REPLICAS,
     GET = api_stream_connection_consumers},
    {"/api/stream/publishers", TAG_MANAGEMENT, FIGURES, GET = api_stream_publishers_list},
    {"/api/stream/publishers/{}", TAG_MANAGEMENT, FIGURES, GET = api_stream_publishers_list},
    {"/api/stream/publishers/{}/{}", TAG_MANAGEMENT, FIGURES, GET = api_stream_publishers_of_stream},
    {"/api/stream/consumers", TAG_MANAGEMENT, FIGURES, READS_REPLICAS, GET = api_stream_consumers_list},
    {"/api/stream/consumers/{}", TAG_MANAGEMENT, FIGURES, READS_REPLICAS, GET = api_stream_consumers_list},
    {"/api/stream/super-streams/{}/{}", TAG_MANAGEMENT, GUARD = guard_exchange, CHANGES_QUEUES,
     PUT = api_super_stream_put, DELETE = api_super_stream_delete},
    {"/api/stream/{}/{}/tracking", TAG_MANAGEMENT, GUARD = guard_tracking, GET = api_stream_tracking_get},
    {"/api/stream/{}/{}/tracking/offsets/{}", TAG_ADMINISTRATOR, GUARD = guard_queue_read_write, CHANGES_QUEUES,
     PUT = api_stream_offset_put, DELETE = api_stream_offset_delete, /* of our own */
     .audit = {.events = {[HTTP_PUT] = "stream.offset.set", [HTTP_DELETE] = "stream.offset.deleted"},
               .fields = {"vhost", "name", "reference", "offset"}}},
    {"/api/stream/{}/{}/tracking/writers/{}", TAG_ADMINISTRATOR, GUARD = guard_queue_read_write, USES_QUEUES(DELETE),
     DELETE = api_stream_writer_delete, AUDITED(DELETE, "stream.writer.deleted", "vhost", "name", "reference")},

    {"/api/half-messages", TAG_MANAGEMENT, GET = api_half_messages_list}, /* of our own */
    {"/api/half-messages/{}", TAG_MANAGEMENT, GET = api_half_messages_list},

    /* --- MQTT --- */
    {"/api/mqtt/sessions", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_mqtt_sessions_list},
    {"/api/mqtt/sessions/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_mqtt_sessions_list},
    {"/api/mqtt/sessions/{}/{}", TAG_MANAGEMENT, USES_QUEUES(DELETE), DELETE = api_mqtt_session_delete,
     AUDITED(DELETE, "mqtt.session.deleted", "vhost", "name")},
    {"/api/mqtt/retained/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_mqtt_retained_list},
    {"/api/mqtt/retained/{}/{}", TAG_MANAGEMENT, USES_QUEUES(DELETE), DELETE = api_mqtt_retained_delete,
     AUDITED(DELETE, "mqtt.retained.deleted", "vhost", "name")},

    /* --- Kafka --- */
    {"/api/kafka/groups", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_groups_list},
    {"/api/kafka/groups/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_groups_list},
    {"/api/kafka/groups/{}/{}", TAG_MANAGEMENT, GUARD = guard_queue, .uses_queues = 1 << HTTP_GET | 1 << HTTP_DELETE,
     GET = api_kafka_group_get, DELETE = api_kafka_group_delete,
     AUDITED(DELETE, "kafka.group.deleted", "vhost", "name")},
    {"/api/kafka/groups/{}/{}/offsets", TAG_MANAGEMENT, GUARD = guard_queue_read, USES_QUEUES(PUT),
     PUT = api_kafka_offsets_put, AUDITED(PUT, "kafka.offsets.set", "vhost", "name")},
    {"/api/kafka/groups/{}/{}/reset", TAG_MANAGEMENT, GUARD = guard_queue_read,
     .uses_queues = 1 << HTTP_GET | 1 << HTTP_POST, GET = api_kafka_offsets_reset, POST = api_kafka_offsets_reset,
     AUDITED(POST, "kafka.offsets.reset", "vhost", "name", "to", "topic")},
    {"/api/kafka/transactions", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_transactions_list},
    {"/api/kafka/transactions/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_transactions_list},
    {"/api/kafka/transactions/{}/{}", TAG_MANAGEMENT, GUARD = guard_queue_write, USES_QUEUES(DELETE),
     DELETE = api_kafka_transaction_abort, AUDITED(DELETE, "kafka.transaction.aborted", "vhost", "name")},
    {"/api/kafka/topics", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_topics_list},
    {"/api/kafka/topics/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_topics_list},
    {"/api/kafka/topics/{}/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_topic_get},
    {"/api/kafka/topics/{}/{}/partitions", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_partitions_list},
    {"/api/kafka/topics/{}/{}/partitions/{}/records", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_kafka_records_list},

    /* --- Definitions, virtual hosts --- */
    {"/api/definitions", TAG_ADMINISTRATOR, GET = api_definitions_get, POST = api_definitions_post, .carries_definitions = true,
     AUDITED(POST, "definitions.imported", NULL)},
    {"/api/cluster/definitions/check", TAG_ADMINISTRATOR, POST = api_definitions_check, .carries_definitions = true}, /* of our own */
    {"/api/cluster/definitions/plan", TAG_ADMINISTRATOR, POST = api_definitions_plan, .carries_definitions = true},
    {"/api/cluster/definitions/apply", TAG_ADMINISTRATOR, POST = api_definitions_apply, .carries_definitions = true,
     AUDITED(POST, "definitions.imported", "vhost")},
    {"/api/definitions/{}", TAG_POLICYMAKER, GET = api_definitions_get, POST = api_definitions_post, .carries_definitions = true,
     AUDITED(POST, "definitions.imported", "vhost")},
    {"/api/vhosts", TAG_MANAGEMENT, READS_REPLICAS, GET = api_vhosts_list},
    {"/api/vhosts/{}", TAG_MANAGEMENT, DRY_RUNS, CHANGED_BY = TAG_ADMINISTRATOR, READS_REPLICAS, GET = api_vhost_get,
     PUT = api_vhost_put, DELETE = api_vhost_delete},
    {"/api/vhosts/{}/permissions", TAG_ADMINISTRATOR, GET = api_permissions_of_vhost},
    {"/api/vhosts/{}/topic-permissions", TAG_ADMINISTRATOR, GET = api_topic_permissions_of_vhost},
    {"/api/vhosts/{}/start/{}", TAG_ADMINISTRATOR, POST = api_vhost_start},
    {"/api/vhosts/{}/deletion/protection", TAG_ADMINISTRATOR, DRY_RUNS, POST = api_vhost_protect, DELETE = api_vhost_unprotect},

    /* --- Users, rights, limits --- */
    {"/api/users", TAG_ADMINISTRATOR, GET = api_users_list},
    {"/api/users/without-permissions", TAG_ADMINISTRATOR, GET = api_users_without_permissions},
    {"/api/users/bulk-delete", TAG_ADMINISTRATOR, POST = api_users_bulk_delete},
    {"/api/users/{}", TAG_ADMINISTRATOR, DRY_RUNS, GET = api_user_get, PUT = api_user_put, DELETE = api_user_delete},
    {"/api/users/{}/permissions", TAG_ADMINISTRATOR, GET = api_permissions_of_user},
    {"/api/users/{}/topic-permissions", TAG_ADMINISTRATOR, GET = api_topic_permissions_of_user},
    {"/api/users/{}/queues", TAG_MANAGEMENT, READS_REPLICAS, GET = api_queues_of_user},
    {"/api/auth/hash_password", TAG_ADMINISTRATOR, POST = api_hash_password_in_body},
    {"/api/auth/hash_password/{}", TAG_ADMINISTRATOR, GET = api_hash_password},
    {"/api/permissions", TAG_ADMINISTRATOR, GET = api_permissions_list},
    {"/api/permissions/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, GET = api_permission_get, PUT = api_permission_put,
     DELETE = api_permission_delete},
    {"/api/topic-permissions", TAG_ADMINISTRATOR, GET = api_topic_permissions_list},
    {"/api/topic-permissions/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, GET = api_topic_permission_get, PUT = api_topic_permission_put,
     DELETE = api_topic_permission_delete},
    {"/api/topic-permissions/{}/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, DELETE = api_topic_permission_delete},
    {"/api/vhost-limits", TAG_MANAGEMENT, GET = api_vhost_limits_list},
    {"/api/vhost-limits/{}", TAG_MANAGEMENT, GET = api_vhost_limits_list},
    {"/api/vhost-limits/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, PUT = api_vhost_limit_put, DELETE = api_vhost_limit_delete},
    {"/api/user-limits", TAG_MANAGEMENT, GET = api_user_limits_list},
    {"/api/user-limits/{}", TAG_MANAGEMENT, GET = api_user_limits_list},
    {"/api/user-limits/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, PUT = api_user_limit_put, DELETE = api_user_limit_delete},

    /* --- Policies and parameters --- */
    {"/api/policies", TAG_MANAGEMENT, GET = api_policies_list},
    {"/api/policies/{}", TAG_MANAGEMENT, GET = api_policies_list},
    {"/api/policies/{}/{}", TAG_POLICYMAKER, DRY_RUNS, GET = api_policy_get, PUT = api_policy_put, DELETE = api_policy_delete},
    {"/api/operator-policies", TAG_MANAGEMENT, GET = api_operator_policies_list},
    {"/api/operator-policies/{}", TAG_MANAGEMENT, GET = api_operator_policies_list},
    {"/api/operator-policies/{}/{}", TAG_ADMINISTRATOR, DRY_RUNS, GET = api_operator_policy_get, PUT = api_operator_policy_put,
     DELETE = api_operator_policy_delete},
    {"/api/parameters", TAG_POLICYMAKER, GET = api_parameters_list},
    {"/api/parameters/{}", TAG_POLICYMAKER, GET = api_parameters_list},
    {"/api/parameters/{}/{}", TAG_POLICYMAKER, GET = api_parameters_list},
    {"/api/parameters/{}/{}/{}", TAG_POLICYMAKER, DRY_RUNS, GET = api_parameter_get, PUT = api_parameter_put,
     DELETE = api_parameter_delete},
    {"/api/global-parameters", TAG_POLICYMAKER, GET = api_global_parameters_list},
    {"/api/global-parameters/{}", TAG_POLICYMAKER, DRY_RUNS, GET = api_global_parameter_get, PUT = api_global_parameter_put,
     DELETE = api_global_parameter_delete},

    /* --- Health checks --- */
    {"/api/aliveness-test/{}", TAG_MANAGEMENT, USES_QUEUES(GET), GET = api_aliveness_test},
    {"/api/findings", TAG_MANAGEMENT, GET = api_findings_list}, /* of our own */
    {"/api/healthchecks/node", TAG_MONITORING, GET = api_check_node},
    {"/api/healthchecks/node/{}", TAG_MONITORING, GET = api_check_node},
    {"/api/health/checks/alarms", TAG_MANAGEMENT, GET = api_check_alarms},
    {"/api/health/checks/local-alarms", TAG_MANAGEMENT, GET = api_check_local_alarms},
    {"/api/health/checks/port-listener/{}", TAG_MANAGEMENT, GET = api_check_port},
    {"/api/health/checks/protocol-listener/{}", TAG_MANAGEMENT, GET = api_check_protocol},
    {"/api/health/checks/certificate-expiration/{}/{}", TAG_MANAGEMENT, GET = api_check_certificates},
    {"/api/health/checks/data-integrity", TAG_MONITORING, GET = api_check_integrity}, /* of our own */
    {"/api/health/checks/degraded", TAG_MONITORING, GET = api_check_degraded},        /* of our own */
    {"/api/health/checks/zone-loss", TAG_MONITORING, GET = api_check_zone_loss},      /* of our own */
    {"/api/health/checks/zone-loss/{}", TAG_MONITORING, GET = api_check_zone_loss},
    {"/api/health/checks/virtual-hosts", TAG_MANAGEMENT, GET = api_check_vhosts},
    {"/api/health/checks/node-is-quorum-critical", TAG_MANAGEMENT, GET = api_check_quorum_critical},
    {"/api/health/checks/node-is-mirror-sync-critical", TAG_MANAGEMENT, GET = api_check_mirror_critical},
    {"/api/health/checks/is-in-service", TAG_MANAGEMENT, GET = api_check_in_service},
    {"/api/health/checks/ready-to-serve-clients", TAG_MANAGEMENT, GET = api_check_ready},
    {"/api/health/checks/below-node-connection-limit", TAG_MANAGEMENT, GET = api_check_connection_limit},
    {"/api/health/checks/reached-target-cluster-size", TAG_NONE, GET = api_check_cluster_size},
    {"/api/health/checks/metadata-store/initialized", TAG_MANAGEMENT, GET = api_check_metadata},
    {"/api/health/checks/metadata-store/initialized/with-data", TAG_MANAGEMENT, GET = api_check_metadata_with_data},
    {"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts", TAG_MANAGEMENT,
     GET = api_check_leaderless_queues},
    {"/api/health/checks/quorum-queues-without-elected-leaders/all-vhosts/pattern/{}", TAG_MANAGEMENT,
     GET = api_check_leaderless_queues},
    {"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{}", TAG_MANAGEMENT,
     GET = api_check_leaderless_queues},
    {"/api/health/checks/quorum-queues-without-elected-leaders/vhost/{}/pattern/{}", TAG_MANAGEMENT,
     GET = api_check_leaderless_queues},

    /* --- Links --- */
    {"/api/shovels", TAG_MONITORING, GET = api_shovels_list},
    {"/api/shovels/{}", TAG_MONITORING, GET = api_shovels_list},
    {"/api/shovels/vhost/{}/{}", TAG_MONITORING, DRY_RUNS, CHANGED_BY = TAG_POLICYMAKER, GET = api_shovel_get,
     DELETE = api_shovel_delete},
    {"/api/shovels/vhost/{}/{}/restart", TAG_POLICYMAKER, GUARD = guard_link, DELETE = api_shovel_restart,
     AUDITED(DELETE, "shovel.restarted", "vhost", "name")},
    {"/api/federation-links", TAG_MONITORING, GET = api_federation_links_list},
    {"/api/federation-links/state/down", TAG_MONITORING, GET = api_federation_links_down},
    {"/api/federation-links/{}", TAG_MONITORING, GET = api_federation_links_list},
    {"/api/federation-links/{}/state/down", TAG_MONITORING, GET = api_federation_links_down},
    {"/api/federation-downstreams", TAG_MONITORING, GET = api_federation_downstreams_list},
    {"/api/federation-downstreams/{}", TAG_MONITORING, GET = api_federation_downstreams_list},
    {"/api/missing-links", TAG_MONITORING, GET = api_missing_links_list},
    {"/api/link-cleanups", TAG_MONITORING, GET = api_link_cleanups_list},
    {"/api/federation-links/vhost/{}/{}/{}/restart", TAG_POLICYMAKER, GUARD = guard_link,
     DELETE = api_federation_link_restart, AUDITED(DELETE, "federation.link.restarted", "vhost", "id", "link_node")},

    /* --- Members, and what changes this node --- */
    {"/api/cluster/members", TAG_MONITORING, GET = api_members_list},
    {"/api/cluster/events", TAG_MONITORING, GET = api_events_list},
    {"/api/cluster/audit", TAG_ADMINISTRATOR, GET = api_audit_list},
    {"/api/cluster/event-exchange", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_event_exchange_get,
     PUT = api_event_exchange_put, DELETE = api_event_exchange_delete,
     .audit.events = {[HTTP_PUT] = "event_exchange.enabled", [HTTP_DELETE] = "event_exchange.disabled"}},
    {"/api/cluster/drills", TAG_POLICYMAKER, OR_READ_BY = TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR,
     GET = api_drills_list, POST = api_drill_post},
    {"/api/cluster/damaged-messages", TAG_MONITORING, GET = api_damaged_messages_list},
    {"/api/cluster/damaged-messages/{}", TAG_ADMINISTRATOR, USES_QUEUES(DELETE), DELETE = api_damaged_messages_discard},
    {"/api/cluster/messages/{}", TAG_ADMINISTRATOR, USES_QUEUES(POST), .binary_body = true, .carries_messages = true,
     POST = api_messages_import},
    {"/api/cluster/mqtt-sessions/{}", TAG_ADMINISTRATOR, USES_QUEUES(POST), POST = api_mqtt_session_import},
    {"/api/cluster/groups", TAG_MONITORING, GET = api_groups_list},
    {"/api/cluster/groups/{}/recreation", TAG_ADMINISTRATOR, GET = api_group_recreation_get,
     POST = api_group_recreation_post},
    {"/api/cluster/placement", TAG_MONITORING, GET = api_placement_get},
    {"/api/cluster/recovery", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_recovery_get,
     POST = api_recovery_post},
    {"/api/cluster/set-aside", TAG_MONITORING, GET = api_set_aside_list},
    {"/api/cluster/set-aside/{}", TAG_ADMINISTRATOR, DELETE = api_set_aside_delete},
    {"/api/cluster/zones", TAG_MONITORING, GET = api_zones_list},
    {"/api/cluster/members/{}", TAG_ADMINISTRATOR, DELETE = api_member_forget,
     AUDITED(DELETE, "member.forgotten", "name")},
    {"/api/cluster/members/{}/drain", TAG_ADMINISTRATOR, POST = api_member_drain,
     AUDITED(POST, "member.drained", "name")},
    {"/api/cluster/members/{}/revive", TAG_ADMINISTRATOR, POST = api_member_revive,
     AUDITED(POST, "member.revived", "name")},
    {"/api/cluster/members/{}/leave", TAG_ADMINISTRATOR, POST = api_member_leave, DELETE = api_member_stay,
     .audit = {.events = {[HTTP_POST] = "member.left", [HTTP_DELETE] = "member.stayed"}, .fields = {"name"}}},
    {"/api/this-node", TAG_MANAGEMENT, GET = api_this_node_get},
    {"/api/this-node/log", TAG_ADMINISTRATOR, GET = api_log_get},
    {"/api/this-node/log/levels", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_log_levels_get,
     PUT = api_log_levels_put},
    {"/api/this-node/log/rotate", TAG_ADMINISTRATOR, POST = api_log_rotate},
    {"/api/this-node/limits", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_limits_get,
     PUT = api_limits_put},
    {"/api/this-node/listeners/{}", TAG_ADMINISTRATOR, POST = api_listeners_act},
    {"/api/this-node/plugins", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_plugins_get,
     PUT = api_plugins_put, AUDITED(PUT, "plugins.set", "enabled")},
    {"/api/this-node/stop", TAG_ADMINISTRATOR, POST = api_stop},
    {"/api/this-node/reset", TAG_ADMINISTRATOR, POST = api_node_reset},
    {"/api/this-node/join", TAG_ADMINISTRATOR, POST = api_node_join},
    {"/api/config/effective", TAG_ADMINISTRATOR, GET = api_effective_config},
    {"/api/rebalance/queues", TAG_ADMINISTRATOR, GET = api_rebalance_plan, POST = api_rebalance,
     AUDITED(POST, "cluster.rebalanced", NULL)},
    {"/api/reset", TAG_ADMINISTRATOR, DELETE = api_reset, AUDITED(DELETE, "statistics.reset", NULL)},
    {"/api/reset/{}", TAG_ADMINISTRATOR, DELETE = api_reset, AUDITED(DELETE, "statistics.reset", "name")},

    /* --- Backup and restore --- */
    {"/api/backup/begin", TAG_ADMINISTRATOR, .servers_only = true, POST = api_backup_begin,
     AUDITED(POST, "backup.started", NULL)},
    {"/api/backup/read", TAG_ADMINISTRATOR, POST = api_backup_read},
    {"/api/backup/segments", TAG_ADMINISTRATOR, POST = api_backup_segments},
    {"/api/backup/keep", TAG_ADMINISTRATOR, POST = api_backup_keep},
    {"/api/backup/end", TAG_ADMINISTRATOR, POST = api_backup_end, AUDITED(POST, "backup.ended", NULL)},
    {"/api/archive", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_archive_get, PUT = api_archive_put,
     DELETE = api_archive_delete,
     .audit = {.events = {[HTTP_PUT] = "archive.started", [HTTP_DELETE] = "archive.stopped"},
               .fields = {"url", "endpoint", "retention_ms"}}},
    {"/api/archive/rebase", TAG_ADMINISTRATOR, POST = api_archive_rebase, AUDITED(POST, "archive.rebased", NULL)},
    {"/api/restore", TAG_ADMINISTRATOR, GET = api_restore_get},
    {"/api/restore/start", TAG_ADMINISTRATOR, .servers_only = true, POST = api_restore_start,
     AUDITED(POST, "restore.started", "cluster_id", "cut", "taken_at_ms")},
    {"/api/restore/exchange", TAG_ADMINISTRATOR, .binary_body = true, POST = api_restore_exchange},
    {"/api/restore/resume", TAG_ADMINISTRATOR, POST = api_restore_resume,
     AUDITED(POST, "restore.resumed", "count_downtime", "links")},
    {"/api/restore/cancel", TAG_ADMINISTRATOR, POST = api_restore_cancel, AUDITED(POST, "restore.cancelled", NULL)},

    /* --- The standby cluster --- */
    {"/api/standby", TAG_MONITORING, GET = api_standby_get},
    {"/api/standby/fork", TAG_ADMINISTRATOR, GET = api_standby_fork_get},
    {"/api/standby/export-note", TAG_ADMINISTRATOR, GET = api_partial_export_get, POST = api_partial_export_post,
     AUDITED(POST, "standby.exported", "partial")},
    {"/api/standby/enable", TAG_ADMINISTRATOR, POST = api_standby_enable, AUDITED(POST, "standby.enabled", "peers")},
    {"/api/standby/follow", TAG_ADMINISTRATOR, POST = api_standby_follow,
     AUDITED(POST, "standby.followed", "peers", "discard")},
    {"/api/standby/switchover", TAG_ADMINISTRATOR, POST = api_standby_switchover,
     AUDITED(POST, "standby.switchover", NULL)},
    {"/api/standby/failover", TAG_ADMINISTRATOR, POST = api_standby_failover,
     AUDITED(POST, "standby.failover", "discard")},
    {"/api/standby/confirm", TAG_ADMINISTRATOR, POST = api_standby_confirm, AUDITED(POST, "standby.confirmed", NULL)},
    {"/api/standby/disable", TAG_ADMINISTRATOR, POST = api_standby_disable, AUDITED(POST, "standby.disabled", NULL)},

    /* --- Logins, feature flags --- */
    {"/api/login", TAG_NONE, POST = api_login},
    {"/api/auth", TAG_NONE, GET = api_auth_get},
    {"/api/auth/oauth2/start", TAG_NONE, POST = api_sign_on_start},
    {"/api/auth/oauth2/token", TAG_NONE, POST = api_sign_on_token},
    {"/api/auth/explain-token", TAG_ADMINISTRATOR, POST = api_explain_token},
    {"/api/auth/attempts/{}", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_auth_attempts,
     DELETE = api_auth_attempts_reset, AUDITED(DELETE, "login.counters.reset", "name")},
    {"/api/auth/attempts/{}/source", TAG_MONITORING, CHANGED_BY = TAG_ADMINISTRATOR, GET = api_auth_attempts_by_source,
     DELETE = api_auth_attempts_reset, AUDITED(DELETE, "login.counters.reset", "name")},
    {"/api/feature-flags", TAG_MANAGEMENT, GET = api_feature_flags_list},
    {"/api/feature-flags/{}/enable", TAG_ADMINISTRATOR, PUT = api_feature_flag_enable},
    {"/api/deprecated-features", TAG_MANAGEMENT, GET = api_deprecated_features_list},
    {"/api/deprecated-features/used", TAG_MANAGEMENT, GET = api_deprecated_features_used},
};
const size_t route_count = sizeof route_table / sizeof route_table[0];
