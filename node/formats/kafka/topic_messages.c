/* The wire layout of the structs in topic_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define STRUCT struct kafka_replica_assignment
static LAYOUT(replica_assignment,
    {INTEGER(index)},
    {INT32S(broker_ids)});
#undef STRUCT

#define STRUCT struct kafka_config_value
static LAYOUT(config_value,
    {STRING(name)},
    {STRING(value), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_new_topic
static LAYOUT(new_topic,
    {STRING(name)},
    {INTEGER(partition_count)},
    {INTEGER(replication_factor)},
    {ARRAY(assignments, replica_assignment)},
    {ARRAY(configs, config_value)});
#undef STRUCT

#define STRUCT struct kafka_create_topics_request
static LAYOUT(create_topics_request,
    {ARRAY(topics, new_topic)},
    {INTEGER(timeout_ms)},
    {BOOL(validate_only), .from = 1});
#undef STRUCT

#define STRUCT struct kafka_described_config
static LAYOUT(created_config,
    {STRING(name)},
    {STRING(value), .is_nullable = true},
    {BOOL(is_read_only)},
    {INTEGER(source)},
    {BOOL(is_sensitive)});
#undef STRUCT

#define STRUCT struct kafka_topic_result
static LAYOUT(create_topics_result,
    {STRING(name)},
    {TOPIC_ID(id), .from = 7},
    {INTEGER(error)},
    {STRING(error_message), .from = 1, .is_nullable = true},
    {INTEGER(partition_count), .from = 5, .otherwise = -1},
    {INTEGER(replication_factor), .from = 5, .otherwise = -1},
    {ARRAY(configs, created_config), .from = 5, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_topics_response
static LAYOUT(create_topics_response,
    {INTEGER(throttle_ms), .from = 2},
    {ARRAY(results, create_topics_result)});
#undef STRUCT

#define STRUCT struct kafka_topic_reference
static LAYOUT(deleted_topic,
    {STRING(name), .is_nullable = true},
    {TOPIC_ID(id)});
#undef STRUCT

#define STRUCT struct kafka_delete_topics_request
static LAYOUT(delete_topics_request,
    {STRINGS(topics), .before = 6},
    {ARRAY(references, deleted_topic), .from = 6},
    {INTEGER(timeout_ms)});
#undef STRUCT

#define STRUCT struct kafka_topic_result
static LAYOUT(delete_topics_result,
    {STRING(name), .before = 6},
    {STRING(name), .from = 6, .is_nullable = true},
    {TOPIC_ID(id), .from = 6},
    {INTEGER(error)},
    {STRING(error_message), .from = 5, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_topics_response
static LAYOUT(delete_topics_response,
    {INTEGER(throttle_ms), .from = 1},
    {ARRAY(results, delete_topics_result)});
#undef STRUCT

#define STRUCT struct kafka_new_partition
static LAYOUT(new_partition,
    {INT32S(broker_ids)});
#undef STRUCT

#define STRUCT struct kafka_create_partitions_topic
static LAYOUT(create_partitions_topic,
    {STRING(name)},
    {INTEGER(partition_count)},
    {ARRAY(assignments, new_partition), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_create_partitions_request
static LAYOUT(create_partitions_request,
    {ARRAY(topics, create_partitions_topic)},
    {INTEGER(timeout_ms)},
    {BOOL(validate_only)});
#undef STRUCT

#define STRUCT struct kafka_topic_result
static LAYOUT(create_partitions_result,
    {STRING(name)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_topics_response
static LAYOUT(create_partitions_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, create_partitions_result)});
#undef STRUCT

#define STRUCT struct kafka_describe_configs_resource
static LAYOUT(describe_configs_resource,
    {INTEGER(type)},
    {STRING(name)},
    {STRINGS(keys), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_describe_configs_request
static LAYOUT(describe_configs_request,
    {ARRAY(resources, describe_configs_resource)},
    {BOOL(include_synonyms), .from = 1},
    {BOOL(include_documentation), .from = 3});
#undef STRUCT

#define STRUCT struct kafka_config_synonym
static LAYOUT(config_synonym,
    {STRING(name)},
    {STRING(value), .is_nullable = true},
    {INTEGER(source)});
#undef STRUCT

#define STRUCT struct kafka_described_config
static LAYOUT(described_config,
    {STRING(name)},
    {STRING(value), .is_nullable = true},
    {BOOL(is_read_only)},
    {BOOL(is_default), .before = 1},
    {INTEGER(source), .from = 1, .otherwise = -1},
    {BOOL(is_sensitive)},
    {ARRAY(synonyms, config_synonym), .from = 1},
    {INTEGER(type), .from = 3},
    {STRING(documentation), .from = 3, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_describe_configs_result
static LAYOUT(describe_configs_result,
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {INTEGER(type)},
    {STRING(name)},
    {ARRAY(configs, described_config)});
#undef STRUCT

#define STRUCT struct kafka_describe_configs_response
static LAYOUT(describe_configs_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, describe_configs_result)});
#undef STRUCT

#define STRUCT struct kafka_config_change
static LAYOUT(config_change,
    {STRING(name)},
    {INTEGER(operation)},
    {STRING(value), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_config_change
static LAYOUT(config_replacement,
    {STRING(name)},
    {STRING(value), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_resource
static LAYOUT(alter_configs_resource,
    {INTEGER(type)},
    {STRING(name)},
    {ARRAY(configs, config_replacement)});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_request
static LAYOUT(alter_configs_request,
    {ARRAY(resources, alter_configs_resource)},
    {BOOL(validate_only)});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_resource
static LAYOUT(incremental_resource,
    {INTEGER(type)},
    {STRING(name)},
    {ARRAY(configs, config_change)});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_request
static LAYOUT(incremental_alter_configs_request,
    {ARRAY(resources, incremental_resource)},
    {BOOL(validate_only)});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_result
static LAYOUT(alter_configs_result,
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {INTEGER(type)},
    {STRING(name)});
#undef STRUCT

#define STRUCT struct kafka_alter_configs_response
static LAYOUT(alter_configs_response,
    {INTEGER(throttle_ms)},
    {ARRAY(results, alter_configs_result)});
#undef STRUCT

/* clang-format on */

const struct kafka_api kafka_topic_apis[] = {
    {KAFKA_API_CREATE_TOPICS, 0, 7, 7, 5, "CreateTopics", &create_topics_request, &create_topics_response},
    {KAFKA_API_DELETE_TOPICS, 0, 6, 6, 4, "DeleteTopics", &delete_topics_request, &delete_topics_response},
    {KAFKA_API_DESCRIBE_CONFIGS, 0, 4, 4, 4, "DescribeConfigs", &describe_configs_request, &describe_configs_response},
    {KAFKA_API_ALTER_CONFIGS, 0, 2, 2, 2, "AlterConfigs", &alter_configs_request, &alter_configs_response},
    {KAFKA_API_CREATE_PARTITIONS, 0, 3, 3, 2, "CreatePartitions", &create_partitions_request,
     &create_partitions_response},
    {KAFKA_API_INCREMENTAL_ALTER_CONFIGS, 0, 1, 1, 1, "IncrementalAlterConfigs", &incremental_alter_configs_request,
     &alter_configs_response},
    {0},
};
