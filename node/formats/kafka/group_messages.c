/* The wire layout of the structs in group_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define STRUCT struct kafka_find_coordinator_request
static LAYOUT(find_coordinator_request,
    {STRING(key), .before = 4},
    {INTEGER(key_type), .from = 1},
    {STRINGS(keys), .from = 4});
#undef STRUCT

#define STRUCT struct kafka_coordinator
static LAYOUT(coordinator,
    {STRING(key)},
    {INTEGER(node_id)},
    {STRING(host)},
    {INTEGER(port)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_find_coordinator_response
static LAYOUT(find_coordinator_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(coordinator.error), .before = 4},
    {STRING(coordinator.error_message), .from = 1, .before = 4, .is_nullable = true},
    {INTEGER(coordinator.node_id), .before = 4},
    {STRING(coordinator.host), .before = 4},
    {INTEGER(coordinator.port), .before = 4},
    {ARRAY(coordinators, coordinator), .from = 4});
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
    {ARRAY(protocols, join_group_protocol)},
    {STRING(reason), .from = 8, .is_nullable = true});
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
    {STRING(protocol_type), .from = 7, .is_nullable = true},
    {STRING(protocol_name), .before = 7},
    {STRING(protocol_name), .from = 7, .is_nullable = true},
    {STRING(leader)},
    {BOOL(skips_assignment), .from = 9},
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
    {STRING(instance_id), .is_nullable = true},
    {STRING(reason), .from = 5, .is_nullable = true});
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
    {STRING(protocol_type), .from = 5, .is_nullable = true},
    {STRING(protocol_name), .from = 5, .is_nullable = true},
    {ARRAY(assignments, sync_group_assignment)});
#undef STRUCT

#define STRUCT struct kafka_sync_group_response
static LAYOUT(sync_group_response,
    {INTEGER(throttle_ms), .from = 1},
    {INTEGER(error)},
    {STRING(protocol_type), .from = 5, .is_nullable = true},
    {STRING(protocol_name), .from = 5, .is_nullable = true},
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
LAYOUT(kafka_layout_topic_errors,
    {STRING(name)},
    {ARRAY(partitions, partition_error)});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_response
static LAYOUT(offset_commit_response,
    {INTEGER(throttle_ms), .from = 3},
    {ARRAY(topics, kafka_layout_topic_errors)});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_group
static LAYOUT(offset_fetch_group,
    {STRING(group_id)},
    {STRING(member_id), .from = 9, .is_nullable = true},
    {INTEGER(member_epoch), .from = 9},
    {ARRAY(topics, kafka_layout_topic_partitions), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_request
static LAYOUT(offset_fetch_request,
    {STRING(group.group_id), .before = 8},
    {ARRAY(group.topics, kafka_layout_topic_partitions), .before = 8, .is_nullable = true},
    {ARRAY(groups, offset_fetch_group), .from = 8},
    {BOOL(requires_stable), .from = 7});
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

#define STRUCT struct kafka_offset_fetch_group_result
static LAYOUT(offset_fetch_group_result,
    {STRING(group_id)},
    {ARRAY(topics, offset_fetch_topic_result)},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_offset_fetch_response
static LAYOUT(offset_fetch_response,
    {INTEGER(throttle_ms), .from = 3},
    {ARRAY(group.topics, offset_fetch_topic_result), .before = 8},
    {INTEGER(group.error), .from = 2, .before = 8},
    {ARRAY(groups, offset_fetch_group_result), .from = 8});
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
    {ARRAY(topics, kafka_layout_topic_errors)});
#undef STRUCT

#define STRUCT struct kafka_assigned_partitions
static LAYOUT(assigned_partitions,
    {TOPIC_ID(id)},
    {INT32S(partitions)});
static LAYOUT(described_partitions,
    {TOPIC_ID(id)},
    {STRING(name)},
    {INT32S(partitions)});
#undef STRUCT

#define STRUCT struct kafka_consumer_heartbeat_request
static LAYOUT(consumer_heartbeat_request,
    {STRING(group_id)},
    {STRING(member_id)},
    {INTEGER(epoch)},
    {STRING(instance_id), .is_nullable = true},
    {STRING(rack), .is_nullable = true},
    {INTEGER(rebalance_timeout_ms)},
    {STRINGS(topics), .is_nullable = true},
    {STRING(pattern), .from = 1, .is_nullable = true},
    {STRING(assignor), .is_nullable = true},
    {ARRAY(owned, assigned_partitions), .is_nullable = true});
#undef STRUCT

/* An assignment is a struct with one array, so a byte for its tagged fields follows that. */
#define STRUCT struct kafka_consumer_heartbeat_response
static LAYOUT(consumer_heartbeat_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {STRING(member_id), .is_nullable = true},
    {INTEGER(epoch)},
    {INTEGER(interval_ms)},
    {UNUSED_BYTES(1), .otherwise = 1}, /* The assignment is not null. */
    {ARRAY(assignment, assigned_partitions)},
    {UNUSED_BYTES(1)});
#undef STRUCT

#define STRUCT struct kafka_describe_groups_request
static LAYOUT(consumer_describe_request,
    {STRINGS(groups)},
    {BOOL(include_operations)});
#undef STRUCT

#define STRUCT struct kafka_described_member
static LAYOUT(described_consumer,
    {STRING(member_id)},
    {STRING(instance_id), .is_nullable = true},
    {STRING(rack), .is_nullable = true},
    {INTEGER(epoch)},
    {STRING(client_id)},
    {STRING(client_host)},
    {STRINGS(topics)},
    {STRING(pattern), .is_nullable = true},
    {ARRAY(assigned, described_partitions)},
    {UNUSED_BYTES(1)},
    {ARRAY(target, described_partitions)},
    {UNUSED_BYTES(1)},
    {INTEGER(type), .from = 1});
#undef STRUCT

#define STRUCT struct kafka_described_group
static LAYOUT(described_consumer_group,
    {INTEGER(error)},
    {UNUSED_BYTES(1)}, /* A null error message. */
    {STRING(group_id)},
    {STRING(state)},
    {INTEGER(epoch)},
    {INTEGER(epoch)}, /* The target assignment is never behind the group. */
    {STRING(protocol_name)},
    {ARRAY(members, described_consumer)},
    {INTEGER(authorized_operations)});
#undef STRUCT

#define STRUCT struct kafka_describe_groups_response
static LAYOUT(consumer_describe_response,
    {INTEGER(throttle_ms)},
    {ARRAY(groups, described_consumer_group)});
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
    {KAFKA_API_OFFSET_COMMIT, 1, 9, 9, 8, "OffsetCommit", &offset_commit_request, &offset_commit_response},
    {KAFKA_API_OFFSET_FETCH, 1, 9, 9, 6, "OffsetFetch", &offset_fetch_request, &offset_fetch_response},
    {KAFKA_API_FIND_COORDINATOR, 0, 4, 4, 3, "FindCoordinator", &find_coordinator_request, &find_coordinator_response},
    {KAFKA_API_JOIN_GROUP, 0, 9, 9, 6, "JoinGroup", &join_group_request, &join_group_response},
    {KAFKA_API_HEARTBEAT, 0, 4, 4, 4, "Heartbeat", &heartbeat_request, &heartbeat_response},
    {KAFKA_API_LEAVE_GROUP, 0, 5, 5, 4, "LeaveGroup", &leave_group_request, &leave_group_response},
    {KAFKA_API_SYNC_GROUP, 0, 5, 5, 4, "SyncGroup", &sync_group_request, &sync_group_response},
    {KAFKA_API_DESCRIBE_GROUPS, 0, 5, 5, 5, "DescribeGroups", &describe_groups_request, &describe_groups_response},
    {KAFKA_API_LIST_GROUPS, 0, 5, 5, 3, "ListGroups", &list_groups_request, &list_groups_response},
    {KAFKA_API_DELETE_GROUPS, 0, 2, 2, 2, "DeleteGroups", &delete_groups_request, &delete_groups_response},
    {KAFKA_API_OFFSET_DELETE, 0, 0, 0, 1, "OffsetDelete", &offset_delete_request, &offset_delete_response},
    {KAFKA_API_CONSUMER_GROUP_HEARTBEAT, 0, 1, 1, 0, "ConsumerGroupHeartbeat", &consumer_heartbeat_request,
     &consumer_heartbeat_response},
    {KAFKA_API_CONSUMER_GROUP_DESCRIBE, 0, 1, 1, 0, "ConsumerGroupDescribe", &consumer_describe_request,
     &consumer_describe_response},
    {KAFKA_API_SHARE_GROUP_HEARTBEAT, 0, 1, 1, 0, "ShareGroupHeartbeat", &kafka_layout_string, &refused_group_response},
    {0},
};
