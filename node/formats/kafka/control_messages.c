/* The wire layout of the structs in control_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define STRUCT struct kafka_acl
static LAYOUT(acl,
    {INTEGER(resource_type)},
    {STRING(resource_name), .is_nullable = true},
    {INTEGER(pattern_type), .from = 1},
    {STRING(principal), .is_nullable = true},
    {STRING(host), .is_nullable = true},
    {INTEGER(operation)},
    {INTEGER(permission_type)});
#undef STRUCT

#define STRUCT struct kafka_change_acls_request
static LAYOUT(change_acls_request,
    {ARRAY(acls, acl)});
#undef STRUCT

#define STRUCT struct kafka_acl_result
static LAYOUT(create_acls_result,
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true});
static LAYOUT(delete_acls_result,
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {STRINGS(matches)});
#undef STRUCT

#define STRUCT struct kafka_change_acls_response
static LAYOUT(create_acls_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, create_acls_result)});
static LAYOUT(delete_acls_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, delete_acls_result)});
#undef STRUCT

#define STRUCT struct kafka_quota_filter
static LAYOUT(quota_filter,
    {STRING(entity_type)},
    {INTEGER(match_type)},
    {STRING(match), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_describe_quotas_request
static LAYOUT(describe_quotas_request,
    {ARRAY(filters, quota_filter)},
    {BOOL(is_strict)});
#undef STRUCT

#define STRUCT struct kafka_list_reassignments_request
static LAYOUT(list_reassignments_request,
    {INTEGER(timeout_ms)},
    {ARRAY(topics, kafka_layout_topic_partitions), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_empty_listing
static LAYOUT(empty_listing,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {STRINGS(items)});
#undef STRUCT

/* clang-format on */

const struct kafka_api kafka_control_apis[] = {
    {KAFKA_API_DESCRIBE_ACLS, 0, 2, 3, 2, "DescribeAcls", &acl, &empty_listing},
    {KAFKA_API_CREATE_ACLS, 0, 2, 3, 2, "CreateAcls", &change_acls_request, &create_acls_response},
    {KAFKA_API_DELETE_ACLS, 0, 2, 3, 2, "DeleteAcls", &change_acls_request, &delete_acls_response},
    {KAFKA_API_LIST_REASSIGNMENTS, 0, 0, 0, 0, "ListPartitionReassignments", &list_reassignments_request,
     &empty_listing},
    {KAFKA_API_DESCRIBE_QUOTAS, 0, 1, 1, 1, "DescribeClientQuotas", &describe_quotas_request, &empty_listing},
    {0},
};
