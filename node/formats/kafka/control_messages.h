/* The requests and responses about ACLs, quotas and reassignments. Warren has none of these, so the items of the listings
 * are not described. types.h has the conventions. */
#ifndef WARREN_NODE_KAFKA_CODEC_CONTROL_MESSAGES_H
#define WARREN_NODE_KAFKA_CODEC_CONTROL_MESSAGES_H

#include "node/formats/kafka/types.h"

/* An ACL, or a filter for ACLs, whose strings may be null. DescribeAcls consists of one filter. */
struct kafka_acl {
    struct slice resource_name, principal, host;
    int8_t resource_type, operation, permission_type;
    int8_t pattern_type; /* From version 1. */
};

/* CreateAcls and DeleteAcls. */
struct kafka_change_acls_request {
    KAFKA_ARRAY(struct kafka_acl) acls;
};

struct kafka_acl_result {
    int16_t error;
    struct slice error_message; /* May be null. */
    kafka_slices matches;       /* Only of DeleteAcls. It must be empty. */
};

struct kafka_change_acls_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_acl_result) results;
};

struct kafka_quota_filter {
    struct slice entity_type;
    int8_t match_type;
    struct slice match; /* May be null. */
};

struct kafka_describe_quotas_request {
    KAFKA_ARRAY(struct kafka_quota_filter) filters;
    bool is_strict;
};

struct kafka_list_reassignments_request {
    int32_t timeout_ms;
    KAFKA_ARRAY(struct kafka_topic_partitions) topics; /* Null means all topics. */
};

/* The response to DescribeAcls, DescribeClientQuotas and ListPartitionReassignments. */
struct kafka_empty_listing {
    int32_t throttle_ms;
    int16_t error;
    struct slice error_message; /* May be null. */
    kafka_slices items;         /* It must be empty. */
};

#endif
