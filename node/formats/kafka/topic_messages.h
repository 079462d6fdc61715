/* The requests and responses for administering topics. types.h has the conventions. */
#ifndef WARREN_NODE_KAFKA_CODEC_TOPIC_MESSAGES_H
#define WARREN_NODE_KAFKA_CODEC_TOPIC_MESSAGES_H

#include "node/formats/kafka/types.h"

struct kafka_replica_assignment {
    int32_t index;
    kafka_int32s broker_ids;
};

struct kafka_config_value {
    struct slice name;
    struct slice value; /* May be null. */
};

struct kafka_new_topic {
    struct slice name;
    int32_t partition_count;
    int16_t replication_factor;
    KAFKA_ARRAY(struct kafka_replica_assignment) assignments;
    KAFKA_ARRAY(struct kafka_config_value) configs;
};

struct kafka_create_topics_request {
    KAFKA_ARRAY(struct kafka_new_topic) topics;
    int32_t timeout_ms;
    bool validate_only; /* From version 1. */
};

struct kafka_delete_topics_request {
    kafka_slices topics;                                  /* Versions 0 to 5. */
    KAFKA_ARRAY(struct kafka_topic_reference) references; /* From version 6. */
    int32_t timeout_ms;
};

struct kafka_new_partition {
    kafka_int32s broker_ids;
};

struct kafka_create_partitions_topic {
    struct slice name;
    int32_t partition_count;
    KAFKA_ARRAY(struct kafka_new_partition) assignments; /* May be null. */
};

struct kafka_create_partitions_request {
    KAFKA_ARRAY(struct kafka_create_partitions_topic) topics;
    int32_t timeout_ms;
    bool validate_only;
};

struct kafka_describe_configs_resource {
    int8_t type;
    struct slice name;
    kafka_slices keys; /* May be null. */
};

struct kafka_describe_configs_request {
    KAFKA_ARRAY(struct kafka_describe_configs_resource) resources;
    bool include_synonyms;      /* From version 1. */
    bool include_documentation; /* From version 3. */
};

struct kafka_config_synonym {
    struct slice name;
    struct slice value; /* May be null. */
    int8_t source;
};

struct kafka_described_config {
    struct slice name;
    struct slice value; /* May be null. */
    bool is_read_only;
    bool is_default; /* Version 0. */
    int8_t source;   /* From version 1, otherwise -1. */
    bool is_sensitive;
    KAFKA_ARRAY(struct kafka_config_synonym) synonyms; /* From version 1. */
    int8_t type;                                       /* From version 3. */
    struct slice documentation;                        /* From version 3. May be null. */
};

typedef KAFKA_ARRAY(struct kafka_described_config) kafka_described_configs;

struct kafka_topic_result {
    struct slice name;        /* May be null from DeleteTopics 6. */
    struct kafka_topic_id id; /* From CreateTopics 7 and DeleteTopics 6. */
    int16_t error;
    struct slice error_message; /* From CreateTopics 1 and DeleteTopics 5. May be null. */
    /* The rest is from CreateTopics 5. The numbers are otherwise -1. */
    int32_t partition_count;
    int16_t replication_factor;
    kafka_described_configs configs;
};

/* The response to CreateTopics, DeleteTopics and CreatePartitions. */
struct kafka_topics_response {
    int32_t throttle_ms; /* From CreateTopics 2 and DeleteTopics 1. */
    KAFKA_ARRAY(struct kafka_topic_result) results;
};

struct kafka_describe_configs_result {
    int16_t error;
    struct slice error_message; /* May be null. */
    int8_t type;
    struct slice name;
    kafka_described_configs configs;
};

struct kafka_describe_configs_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_describe_configs_result) results;
};

struct kafka_config_change {
    struct slice name;
    int8_t operation;   /* 0 sets, 1 deletes, 2 appends, 3 subtracts. AlterConfigs always sets. */
    struct slice value; /* May be null. */
};

struct kafka_alter_configs_resource {
    int8_t type;
    struct slice name;
    KAFKA_ARRAY(struct kafka_config_change) configs;
};

struct kafka_alter_configs_request {
    KAFKA_ARRAY(struct kafka_alter_configs_resource) resources;
    bool validate_only;
};

struct kafka_alter_configs_result {
    int16_t error;
    struct slice error_message; /* May be null. */
    int8_t type;
    struct slice name;
};

struct kafka_alter_configs_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_alter_configs_result) results;
};

#endif
