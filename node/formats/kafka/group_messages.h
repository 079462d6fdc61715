/* The requests and responses for consumer groups and their offsets. types.h has the conventions. */
#ifndef WARREN_NODE_KAFKA_CODEC_GROUP_MESSAGES_H
#define WARREN_NODE_KAFKA_CODEC_GROUP_MESSAGES_H

#include "node/formats/kafka/types.h"

enum { KAFKA_FIND_COORDINATOR_BATCHED = 4, KAFKA_OFFSET_FETCH_BATCHED = 8 }; /* The first versions with lists. */

struct kafka_find_coordinator_request {
    struct slice key;  /* Versions 0 to 3. */
    int8_t key_type;   /* From version 1. 0 is a group, 1 a transactional ID. */
    kafka_slices keys; /* From version 4. */
};

struct kafka_coordinator {
    struct slice key; /* From version 4. */
    int16_t error;
    struct slice error_message; /* From version 1. May be null. */
    int32_t node_id;
    struct slice host;
    int32_t port;
};

struct kafka_find_coordinator_response {
    int32_t throttle_ms;                                /* From version 1. */
    struct kafka_coordinator coordinator;               /* Versions 0 to 3. */
    KAFKA_ARRAY(struct kafka_coordinator) coordinators; /* From version 4. */
};

struct kafka_join_group_protocol {
    struct slice name;
    struct slice metadata;
};

struct kafka_join_group_request {
    struct slice group_id;
    int32_t session_timeout_ms;
    int32_t rebalance_timeout_ms; /* From version 1, otherwise -1. */
    struct slice member_id;
    struct slice instance_id; /* From version 5. May be null. */
    struct slice protocol_type;
    KAFKA_ARRAY(struct kafka_join_group_protocol) protocols;
    struct slice reason; /* From version 8. May be null. */
};

struct kafka_join_group_member {
    struct slice member_id;
    struct slice instance_id; /* From version 5. May be null. */
    struct slice metadata;
};

struct kafka_join_group_response {
    int32_t throttle_ms; /* From version 2. */
    int16_t error;
    int32_t generation;
    struct slice protocol_type; /* From version 7. May be null. */
    struct slice protocol_name; /* May be null from version 7. */
    struct slice leader;
    bool skips_assignment; /* From version 9. */
    struct slice member_id;
    KAFKA_ARRAY(struct kafka_join_group_member) members;
};

struct kafka_heartbeat_request {
    struct slice group_id;
    int32_t generation;
    struct slice member_id;
    struct slice instance_id; /* From version 3. May be null. */
};

struct kafka_heartbeat_response {
    int32_t throttle_ms; /* From version 1. */
    int16_t error;
};

struct kafka_leave_group_member {
    struct slice member_id;
    struct slice instance_id; /* May be null. */
    struct slice reason;      /* From version 5. May be null. */
};

struct kafka_leave_group_request {
    struct slice group_id;
    struct slice member_id;                               /* Versions 0 to 2. */
    KAFKA_ARRAY(struct kafka_leave_group_member) members; /* From version 3. */
};

struct kafka_leave_group_member_result {
    struct slice member_id;
    struct slice instance_id; /* May be null. */
    int16_t error;
};

struct kafka_leave_group_response {
    int32_t throttle_ms; /* From version 1. */
    int16_t error;
    KAFKA_ARRAY(struct kafka_leave_group_member_result) members; /* From version 3. */
};

struct kafka_sync_group_assignment {
    struct slice member_id;
    struct slice assignment;
};

struct kafka_sync_group_request {
    struct slice group_id;
    int32_t generation;
    struct slice member_id;
    struct slice instance_id; /* From version 3. May be null. */
    KAFKA_ARRAY(struct kafka_sync_group_assignment) assignments;
    struct slice protocol_type, protocol_name; /* From version 5. May be null. */
};

struct kafka_sync_group_response {
    int32_t throttle_ms; /* From version 1. */
    int16_t error;
    struct slice protocol_type, protocol_name; /* From version 5. May be null. */
    struct slice assignment;
};

struct kafka_offset_commit_partition {
    int32_t index;
    int64_t offset;
    int32_t leader_epoch;     /* From version 6, otherwise -1. */
    int64_t commit_timestamp; /* Version 1, otherwise -1. */
    struct slice metadata;    /* May be null. */
};

struct kafka_offset_commit_topic {
    struct slice name;
    KAFKA_ARRAY(struct kafka_offset_commit_partition) partitions;
};

struct kafka_offset_commit_request {
    struct slice group_id;
    int32_t generation;
    struct slice member_id;
    struct slice instance_id; /* From version 7. May be null. */
    int64_t retention_ms;     /* Versions 2 to 4, otherwise -1. */
    KAFKA_ARRAY(struct kafka_offset_commit_topic) topics;
};

struct kafka_partition_error {
    int32_t index;
    int16_t error;
};

struct kafka_topic_errors {
    struct slice name;
    KAFKA_ARRAY(struct kafka_partition_error) partitions;
};

struct kafka_offset_commit_response {
    int32_t throttle_ms; /* From version 3. */
    KAFKA_ARRAY(struct kafka_topic_errors) topics;
};

struct kafka_offset_fetch_group {
    struct slice group_id;
    KAFKA_ARRAY(struct kafka_topic_partitions) topics; /* Null means all topics. */
    struct slice member_id;                            /* From version 9. May be null. */
    int32_t member_epoch;                              /* From version 9. */
};

struct kafka_offset_fetch_request {
    struct kafka_offset_fetch_group group;               /* Versions 1 to 7. */
    KAFKA_ARRAY(struct kafka_offset_fetch_group) groups; /* From version 8. */
    bool requires_stable;                                /* From version 7. */
};

struct kafka_offset_fetch_partition_result {
    int32_t index;
    int64_t offset;
    int32_t leader_epoch;  /* From version 5, otherwise -1. */
    struct slice metadata; /* May be null. */
    int16_t error;
};

struct kafka_offset_fetch_topic_result {
    struct slice name;
    KAFKA_ARRAY(struct kafka_offset_fetch_partition_result) partitions;
};

struct kafka_offset_fetch_group_result {
    struct slice group_id; /* From version 8. */
    KAFKA_ARRAY(struct kafka_offset_fetch_topic_result) topics;
    int16_t error; /* From version 2. */
};

struct kafka_offset_fetch_response {
    int32_t throttle_ms;                                        /* From version 3. */
    struct kafka_offset_fetch_group_result group;               /* Versions 1 to 7. */
    KAFKA_ARRAY(struct kafka_offset_fetch_group_result) groups; /* From version 8. */
};

struct kafka_assigned_partitions {
    struct kafka_topic_id id;
    struct slice name; /* Only in ConsumerGroupDescribe. */
    kafka_int32s partitions;
};
typedef KAFKA_ARRAY(struct kafka_assigned_partitions) kafka_assigned_topics;

/* From `rack` on, null or -1 means that a field has not changed. */
struct kafka_consumer_heartbeat_request {
    struct slice group_id, member_id;
    int32_t epoch;
    struct slice instance_id; /* May be null. */
    struct slice rack;
    int32_t rebalance_timeout_ms;
    kafka_slices topics;
    struct slice pattern; /* From version 1. */
    struct slice assignor;
    kafka_assigned_topics owned;
};

struct kafka_consumer_heartbeat_response {
    int32_t throttle_ms;
    int16_t error;
    struct slice error_message, member_id; /* May be null. */
    int32_t epoch, interval_ms;
    kafka_assigned_topics assignment; /* The protocol allows null here, which the codec does not know. */
};

/* This request and its response also serve ConsumerGroupDescribe. */
struct kafka_describe_groups_request {
    kafka_slices groups;
    bool include_operations; /* From version 3. */
};

struct kafka_described_member {
    struct slice member_id;
    struct slice instance_id; /* From version 4. May be null. */
    struct slice client_id;
    struct slice client_host;
    struct slice metadata;
    struct slice assignment;

    /* ConsumerGroupDescribe has these instead of the last two. */
    struct slice rack, pattern; /* May be null. */
    int32_t epoch;
    kafka_slices topics;
    kafka_assigned_topics assigned, target;
    int8_t type; /* From version 1. 0 is the classic protocol, and 1 the consumer protocol. */
};

struct kafka_described_group {
    int16_t error;
    struct slice group_id;
    struct slice state;
    struct slice protocol_type;
    struct slice protocol_name;
    int32_t epoch; /* Only in ConsumerGroupDescribe. */
    KAFKA_ARRAY(struct kafka_described_member) members;
    int32_t authorized_operations; /* From version 3, otherwise KAFKA_OPERATIONS_OMITTED. */
};

struct kafka_describe_groups_response {
    int32_t throttle_ms; /* From version 1. */
    KAFKA_ARRAY(struct kafka_described_group) groups;
};

struct kafka_list_groups_request {
    kafka_slices states; /* From version 4. Empty means all. */
    kafka_slices types;  /* From version 5. Empty means all. */
};

struct kafka_listed_group {
    struct slice group_id;
    struct slice protocol_type;
    struct slice state; /* From version 4. */
    struct slice type;  /* From version 5. */
};

struct kafka_list_groups_response {
    int32_t throttle_ms; /* From version 1. */
    int16_t error;
    KAFKA_ARRAY(struct kafka_listed_group) groups;
};

struct kafka_delete_groups_request {
    kafka_slices groups;
};

struct kafka_delete_groups_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_named_result) results;
};

struct kafka_offset_delete_request {
    struct slice group_id;
    KAFKA_ARRAY(struct kafka_topic_partitions) topics;
};

struct kafka_offset_delete_response {
    int16_t error;
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_topic_errors) topics;
};

/* The response to ShareGroupHeartbeat. */
struct kafka_refused_group_response {
    int32_t throttle_ms;
    int16_t error;
    struct slice error_message; /* May be null. */
};

#endif
