/* Who answers the paths of the API: one file for each family; route_table.c names them all. The request's thread. */
#ifndef WARREN_NODE_HTTP_API_HANDLERS_H
#define WARREN_NODE_HTTP_API_HANDLERS_H

#include "node/http/request/request.h"

request_handler api_overview_get, api_whoami_get, api_version_get, api_extensions_get, api_cluster_name_get;
request_handler api_nodes_list, api_node_get, api_node_memory, api_node_memory_relative, api_node_memory_top;
request_handler api_connections_list, api_connections_of_vhost, api_connections_of_user, api_connections_of_user_delete,
    api_connection_get, api_connection_delete;
request_handler api_connection_sessions;
request_handler api_channels_list, api_channels_of_vhost, api_channels_of_connection, api_channel_get;
request_handler api_consumers_list;
request_handler api_exchanges_list, api_exchange_get, api_exchange_put, api_exchange_delete, api_exchange_publish,
    api_exchange_bindings_source, api_exchange_bindings_destination;
request_handler api_queues_list, api_queue_get, api_queue_put, api_queue_delete, api_queue_purge, api_queue_bindings,
    api_queue_messages_get, api_queue_actions, api_queue_arguments_put, api_queues_of_user;
request_handler api_replica_add, api_replica_delete, api_replicas_grow, api_replicas_shrink, api_queue_status,
    api_queue_leader;
request_handler api_bindings_list, api_bindings_between_list, api_binding_post, api_binding_get, api_binding_delete;
request_handler api_shovels_list, api_shovel_get, api_shovel_delete, api_shovel_restart;
request_handler api_federation_links_list, api_federation_links_down, api_federation_link_restart;
request_handler api_link_cleanups_list;
request_handler api_federation_downstreams_list;
request_handler api_half_messages_list;
request_handler api_stream_connections_list, api_stream_connection_get, api_stream_connection_delete,
    api_stream_connection_publishers, api_stream_connection_consumers, api_stream_publishers_list,
    api_stream_publishers_of_stream, api_stream_consumers_list;
request_handler api_super_stream_put, api_super_stream_delete, api_stream_tracking_get, api_stream_offset_put;
request_handler api_stream_offset_delete, api_stream_writer_delete;
request_handler api_health_get;
request_handler api_node_scrub, api_check_integrity;
request_handler api_zones_list, api_check_zone_loss, api_check_degraded;
request_handler api_vhosts_list, api_vhost_get, api_vhost_put, api_vhost_delete, api_vhost_protect, api_vhost_unprotect,
    api_vhost_start;
request_handler api_users_list, api_users_without_permissions, api_users_bulk_delete, api_user_get, api_user_put,
    api_user_delete, api_hash_password, api_hash_password_in_body;
request_handler api_permissions_list, api_permissions_of_vhost, api_permissions_of_user, api_permission_get,
    api_permission_put, api_permission_delete;
request_handler api_topic_permissions_list, api_topic_permissions_of_vhost, api_topic_permissions_of_user,
    api_topic_permission_get, api_topic_permission_put, api_topic_permission_delete;
request_handler api_vhost_limits_list, api_vhost_limit_put, api_vhost_limit_delete;
request_handler api_user_limits_list, api_user_limit_put, api_user_limit_delete;
request_handler api_policies_list, api_policy_get, api_policy_put, api_policy_delete;
request_handler api_operator_policies_list, api_operator_policy_get, api_operator_policy_put,
    api_operator_policy_delete;
request_handler api_parameters_list, api_parameter_get, api_parameter_put, api_parameter_delete;
request_handler api_global_parameters_list, api_global_parameter_get, api_global_parameter_put,
    api_global_parameter_delete;
request_handler api_check_alarms, api_check_local_alarms, api_check_port, api_check_protocol, api_check_certificates,
    api_check_vhosts, api_check_quorum_critical, api_check_mirror_critical, api_check_in_service, api_check_ready,
    api_check_connection_limit, api_check_cluster_size, api_check_metadata, api_check_metadata_with_data,
    api_check_leaderless_queues, api_check_node, api_aliveness_test;
request_handler api_standby_get, api_standby_enable, api_standby_follow, api_standby_switchover, api_standby_failover,
    api_standby_confirm, api_standby_disable;
request_handler api_drills_list, api_drill_post;
request_handler api_backup_begin, api_backup_read, api_backup_keep, api_backup_end;
request_handler api_restore_get, api_restore_start, api_restore_exchange, api_restore_resume, api_restore_cancel;
request_handler api_damaged_messages_list, api_damaged_messages_discard;
request_handler api_messages_import, api_standby_fork_get;
request_handler api_members_list, api_groups_list, api_member_drain, api_member_revive, api_member_leave,
    api_member_stay,
    api_member_forget;
request_handler api_cluster_name_put, api_rebalance, api_reset, api_login, api_auth_attempts,
    api_auth_attempts_by_source, api_auth_attempts_reset, api_feature_flags_list, api_feature_flag_enable,
    api_deprecated_features_list, api_deprecated_features_used, api_effective_config, api_cli_index, api_rabbitmqadmin;
request_handler api_log_get, api_log_levels_get, api_log_levels_put, api_log_rotate, api_limits_get, api_limits_put,
    api_listeners_act, api_stop, api_node_reset, api_node_join, api_exchange_route, api_plugins_get, api_plugins_put,
    api_this_node_get;
request_handler api_events_list, api_node_log;
request_handler api_audit_list, api_event_exchange_get, api_event_exchange_put, api_event_exchange_delete;
request_handler page_index_get, page_file_get, page_login_callback_get, manual_file_get;

#endif
