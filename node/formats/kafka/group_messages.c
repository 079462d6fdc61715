/* The wire layout of the structs in group_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define STRUCT struct kafka_find_coordinator_request
static LAYOUT(find_coordinator_request,
    {STRING(key)},
    {INTEGER(key_type), .from = 1});
#undef STRUCT

#define STRUCT struct kafka_find_coordinator_response
static LAYOUT(find_coordinator_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)},
    {STRING(error_message), .from = 1, .is_nullable = true},
    {INTEGER(node_id)},
    {STRING(host)},
    {INTEGER(port)});
#undef STRUCT

#define STRUCT struct kafka_join_group_protocol
static LAYOUT(join_group_protocol,
    {STRING(name)},
    {BYTES(metadata)});
#undef STRUCT

#define STRUCT struct kafka_join_group_request
static LAYOUT(join_group_request,
    {STRING(group_id)},
    {INTEGER(session_timeout_ms)},
    {INTEGER(rebalance_timeout_ms), .from = 1, .otherwise = -1},
    {STRING(member_id)},
    {STRING(instance_id), .from = 5, .is_nullable = true},
    {STRING(protocol_type)},
    {ARRAY(protocols, join_group_protocol)});
#undef STRUCT

#define STRUCT struct kafka_join_group_member
static LAYOUT(join_group_member,
    {STRING(member_id)},
    {STRING(instance_id), .from = 5, .is_nullable = true},
    {BYTES(metadata)});
#undef STRUCT

#define STRUCT struct kafka_join_group_response
static LAYOUT(join_group_response,
    {INTEGER(throttle_ms), .from = 2},
    {INTEGER(error)},
    {INTEGER(generation)},
    {STRING(protocol_name)},
    {STRING(leader)},
    {STRING(member_id)},
    {ARRAY(members, join_group_member)});
#undef STRUCT

#define STRUCT struct kafka_heartbeat_request
static LAYOUT(heartbeat_request,
    {STRING(group_id)},
    {INTEGER(generation)},
    {STRING(member_id)},
    {STRING(instance_id), .from = 3, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_heartbeat_response
static LAYOUT(heartbeat_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_leave_group_member
static LAYOUT(leave_group_member,
    {STRING(member_id)},
    {STRING(instance_id), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_leave_group_request
static LAYOUT(leave_group_request,
    {STRING(group_id)},
    {STRING(member_id), .before = 3},
    {ARRAY(members, leave_group_member), .from = 3});
#undef STRUCT

#define STRUCT struct kafka_leave_group_member_result
static LAYOUT(leave_group_member_result,
    {STRING(member_id)},
    {STRING(instance_id), .is_nullable = true},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_leave_group_response
static LAYOUT(leave_group_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)},
    {ARRAY(members, leave_group_member_result), .from = 3});
#undef STRUCT

#define STRUCT struct kafka_sync_group_assignment
static LAYOUT(sync_group_assignment,
    {STRING(member_id)},
    {BYTES(assignment)});
#undef STRUCT

#define STRUCT struct kafka_sync_group_request
static LAYOUT(sync_group_request,
    {STRING(group_id)},
    {INTEGER(generation)},
    {STRING(member_id)},
    {STRING(instance_id), .from = 3, .is_nullable = true},
    {ARRAY(assignments, sync_group_assignment)});
#undef STRUCT

#define STRUCT struct kafka_sync_group_response
static LAYOUT(sync_group_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)},
    {BYTES(assignment)});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_partition
static LAYOUT(offset_commit_partition,
    {INTEGER(index)},
    {INTEGER(offset)},
    {INTEGER(leader_epoch), .from = 6, .otherwise = -1},
    {INTEGER(commit_timestamp), .from = 1, .before = 2, .otherwise = -1},
    {STRING(metadata), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_topic
static LAYOUT(offset_commit_topic,
    {STRING(name)},
    {ARRAY(partitions, offset_commit_partition)});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_request
static LAYOUT(offset_commit_request,
    {STRING(group_id)},
    {INTEGER(generation)},
    {STRING(member_id)},
    {STRING(instance_id), .from = 7, .is_nullable = true},
    {INTEGER(retention_ms), .from = 2, .before = 5, .otherwise = -1},
    {ARRAY(topics, offset_commit_topic)});
#undef STRUCT

#define STRUCT struct kafka_partition_error
static LAYOUT(partition_error,
    {INTEGER(index)},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_topic_errors
static LAYOUT(topic_errors,
    {STRING(name)},
    {ARRAY(partitions, partition_error)});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_response
static LAYOUT(offset_commit_response,
    {INTEGER(throttle_ms), .from = 3},
    {ARRAY(topics, topic_errors)});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_request
static LAYOUT(offset_fetch_request,
    {STRING(group_id)},
    {ARRAY(topics, kafka_layout_topic_partitions), .is_nullable = true},
    {UNUSED_BYTES(1), .from = 7}); /* Whether to wait for transactions. */
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_partition_result
static LAYOUT(offset_fetch_partition_result,
    {INTEGER(index)},
    {INTEGER(offset)},
    {INTEGER(leader_epoch), .from = 5, .otherwise = -1},
    {STRING(metadata), .is_nullable = true},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_topic_result
static LAYOUT(offset_fetch_topic_result,
    {STRING(name)},
    {ARRAY(partitions, offset_fetch_partition_result)});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_response
static LAYOUT(offset_fetch_response,
    {INTEGER(throttle_ms), .from = 3},
    {ARRAY(topics, offset_fetch_topic_result)},
    {INTEGER(error), .from = 2});
#undef STRUCT

#define STRUCT struct kafka_describe_groups_request
static LAYOUT(describe_groups_request,
    {STRINGS(groups)},
    {BOOL(include_operations), .from = 3});
#undef STRUCT

#define STRUCT struct kafka_described_member
static LAYOUT(described_member,
    {STRING(member_id)},
    {STRING(instance_id), .from = 4, .is_nullable = true},
    {STRING(client_id)},
    {STRING(client_host)},
    {BYTES(metadata)},
    {BYTES(assignment)});
#undef STRUCT

#define STRUCT struct kafka_described_group
static LAYOUT(described_group,
    {INTEGER(error)},
    {STRING(group_id)},
    {STRING(state)},
    {STRING(protocol_type)},
    {STRING(protocol_name)},
    {ARRAY(members, described_member)},
    {INTEGER(authorized_operations), .from = 3, .otherwise = KAFKA_OPERATIONS_OMITTED});
#undef STRUCT

#define STRUCT struct kafka_describe_groups_response
static LAYOUT(describe_groups_response,
    {INTEGER(throttle_ms), .from = 1},
    {ARRAY(groups, described_group)});
#undef STRUCT

#define STRUCT struct kafka_list_groups_request
static LAYOUT(list_groups_request,
    {STRINGS(states), .from = 4},
    {STRINGS(types), .from = 5});
#undef STRUCT

#define STRUCT struct kafka_listed_group
static LAYOUT(listed_group,
    {STRING(group_id)},
    {STRING(protocol_type)},
    {STRING(state), .from = 4},
    {STRING(type), .from = 5});
#undef STRUCT

#define STRUCT struct kafka_list_groups_response
static LAYOUT(list_groups_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)},
    {ARRAY(groups, listed_group)});
#undef STRUCT

#define STRUCT struct kafka_delete_groups_request
static LAYOUT(delete_groups_request,
    {STRINGS(groups)});
#undef STRUCT

#define STRUCT struct kafka_delete_groups_response
static LAYOUT(delete_groups_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, kafka_layout_named_error)});
#undef STRUCT

#define STRUCT struct kafka_offset_delete_request
static LAYOUT(offset_delete_request,
    {STRING(group_id)},
    {ARRAY(topics, kafka_layout_topic_partitions)});
#undef STRUCT

#define STRUCT struct kafka_offset_delete_response
static LAYOUT(offset_delete_response,
    {INTEGER(error)},
    {INTEGER(throttle_ms)},
    {ARRAY(topics, topic_errors)});
#undef STRUCT

#define STRUCT struct kafka_refused_group_response
static LAYOUT(refused_group_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {UNUSED_BYTES(9)},                   /* A null member ID, the epoch and the interval. */
    {UNUSED_BYTES(1), .otherwise = -1}); /* A null assignment. */
#undef STRUCT

/* clang-format on */

const struct kafka_api kafka_group_apis[] = {
    {KAFKA_API_OFFSET_COMMIT, 1, 7, 8, 8, "OffsetCommit", &offset_commit_request, &offset_commit_response},
    {KAFKA_API_OFFSET_FETCH, 1, 5, 7, 6, "OffsetFetch", &offset_fetch_request, &offset_fetch_response},
    {KAFKA_API_FIND_COORDINATOR, 0, 2, 3, 3, "FindCoordinator", &find_coordinator_request, &find_coordinator_response},
    {KAFKA_API_JOIN_GROUP, 0, 5, 6, 6, "JoinGroup", &join_group_request, &join_group_response},
    {KAFKA_API_HEARTBEAT, 0, 3, 4, 4, "Heartbeat", &heartbeat_request, &heartbeat_response},
    {KAFKA_API_LEAVE_GROUP, 0, 3, 4, 4, "LeaveGroup", &leave_group_request, &leave_group_response},
    {KAFKA_API_SYNC_GROUP, 0, 3, 4, 4, "SyncGroup", &sync_group_request, &sync_group_response},
    {KAFKA_API_DESCRIBE_GROUPS, 0, 4, 5, 5, "DescribeGroups", &describe_groups_request, &describe_groups_response},
    {KAFKA_API_LIST_GROUPS, 0, 5, 5, 3, "ListGroups", &list_groups_request, &list_groups_response},
    {KAFKA_API_DELETE_GROUPS, 0, 1, 2, 2, "DeleteGroups", &delete_groups_request, &delete_groups_response},
    {KAFKA_API_OFFSET_DELETE, 0, 0, 0, 1, "OffsetDelete", &offset_delete_request, &offset_delete_response},
    {KAFKA_API_CONSUMER_GROUP_HEARTBEAT, 0, 1, 1, 0, "ConsumerGroupHeartbeat", &kafka_layout_string,
     &refused_group_response},
    {KAFKA_API_SHARE_GROUP_HEARTBEAT, 0, 1, 1, 0, "ShareGroupHeartbeat", &kafka_layout_string, &refused_group_response},
    {0},
};
