/* The requests and responses for writing, reading and deleting records. types.h has the conventions. */
#ifndef WARREN_NODE_KAFKA_CODEC_RECORD_MESSAGES_H
#define WARREN_NODE_KAFKA_CODEC_RECORD_MESSAGES_H

#include "node/formats/kafka/types.h"

struct blob;

struct kafka_produce_partition {
    int32_t index;
    struct slice records; /* May be null. */
};

struct kafka_produce_topic {
    struct slice name;
    KAFKA_ARRAY(struct kafka_produce_partition) partitions;
};

struct kafka_produce_request {
    struct slice transactional_id; /* From version 3. May be null. */
    int16_t acks;
    int32_t timeout_ms;
    KAFKA_ARRAY(struct kafka_produce_topic) topics;
};

struct kafka_record_error {
    int32_t batch_index;
    struct slice error_message; /* May be null. */
};

struct kafka_produce_partition_result {
    int32_t index;
    int16_t error;
    int64_t base_offset;
    int64_t log_append_time_ms;                           /* From version 2, otherwise -1. */
    int64_t log_start_offset;                             /* From version 5, otherwise -1. */
    KAFKA_ARRAY(struct kafka_record_error) record_errors; /* From version 8. */
    struct slice error_message;                           /* From version 8. May be null. */
};

struct kafka_produce_topic_result {
    struct slice name;
    KAFKA_ARRAY(struct kafka_produce_partition_result) partitions;
};

struct kafka_produce_response {
    KAFKA_ARRAY(struct kafka_produce_topic_result) topics;
    int32_t throttle_ms; /* From version 1. */
};

struct kafka_init_producer_id_request {
    struct slice transactional_id; /* May be null. */
    int32_t transaction_timeout_ms;
    int64_t producer_id;    /* From version 3, otherwise -1. A producer that wants a new epoch names its present one. */
    int16_t producer_epoch; /* Likewise. */
};

struct kafka_init_producer_id_response {
    int32_t throttle_ms;
    int16_t error;
    int64_t producer_id;
    int16_t producer_epoch;
};

enum { KAFKA_FETCH_BY_ID = 13 }; /* The first version that names topics by their IDs. */

struct kafka_fetch_partition {
    int32_t index;
    int32_t current_leader_epoch; /* From version 9, otherwise -1. */
    int64_t fetch_offset;
    int64_t log_start_offset; /* From version 5, otherwise -1. */
    int32_t max_bytes;
};

struct kafka_fetch_topic {
    struct slice name; /* Versions 4 to 12. */
    KAFKA_ARRAY(struct kafka_fetch_partition) partitions;
    struct kafka_topic_id id; /* From version 13. */
};

struct kafka_fetch_request {
    int32_t replica_id;
    int32_t max_wait_ms;
    int32_t min_bytes;
    int32_t max_bytes;
    int8_t isolation_level;
    int32_t session_id;    /* From version 7. */
    int32_t session_epoch; /* From version 7, otherwise -1. */
    KAFKA_ARRAY(struct kafka_fetch_topic) topics;
    KAFKA_ARRAY(struct kafka_topic_partitions) forgotten_topics; /* From version 7. */
    struct slice rack_id;                                        /* From version 11. */
};

struct kafka_aborted_transaction {
    int64_t producer_id;
    int64_t first_offset;
};

struct kafka_fetch_partition_result {
    int32_t index;
    int16_t error;
    int64_t high_watermark;
    int64_t last_stable_offset;
    int64_t log_start_offset;                                           /* From version 5, otherwise -1. */
    KAFKA_ARRAY(struct kafka_aborted_transaction) aborted_transactions; /* May be null. */
    int32_t preferred_read_replica;                                     /* From version 11, otherwise -1. */
    struct slice records;
    struct blob *records_blob; /* It is not encoded. Unless it is NULL, the records lie in it. */
};

struct kafka_fetch_topic_result {
    struct slice name; /* Versions 4 to 12. */
    KAFKA_ARRAY(struct kafka_fetch_partition_result) partitions;
    struct kafka_topic_id id; /* From version 13. */
};

struct kafka_fetch_response {
    int32_t throttle_ms;
    int16_t error;      /* From version 7. */
    int32_t session_id; /* From version 7. */
    KAFKA_ARRAY(struct kafka_fetch_topic_result) topics;
};

struct kafka_list_offsets_partition {
    int32_t index;
    int32_t current_leader_epoch; /* From version 4, otherwise -1. */
    int64_t timestamp;            /* -1 asks for the end, -2 for the start, and -3 for the highest timestamp. */
};

struct kafka_list_offsets_topic {
    struct slice name;
    KAFKA_ARRAY(struct kafka_list_offsets_partition) partitions;
};

struct kafka_list_offsets_request {
    int32_t replica_id;
    int8_t isolation_level; /* From version 2. */
    KAFKA_ARRAY(struct kafka_list_offsets_topic) topics;
    int32_t timeout_ms; /* From version 10. It is for Kafka's remote storage. */
};

struct kafka_list_offsets_partition_result {
    int32_t index;
    int16_t error;
    int64_t timestamp;
    int64_t offset;
    int32_t leader_epoch; /* From version 4, otherwise -1. */
};

struct kafka_list_offsets_topic_result {
    struct slice name;
    KAFKA_ARRAY(struct kafka_list_offsets_partition_result) partitions;
};

struct kafka_list_offsets_response {
    int32_t throttle_ms; /* From version 2. */
    KAFKA_ARRAY(struct kafka_list_offsets_topic_result) topics;
};

struct kafka_delete_records_partition {
    int32_t index;
    int64_t offset;
};

struct kafka_delete_records_topic {
    struct slice name;
    KAFKA_ARRAY(struct kafka_delete_records_partition) partitions;
};

struct kafka_delete_records_request {
    KAFKA_ARRAY(struct kafka_delete_records_topic) topics;
    int32_t timeout_ms;
};

struct kafka_delete_records_partition_result {
    int32_t index;
    int64_t low_watermark;
    int16_t error;
};

struct kafka_delete_records_topic_result {
    struct slice name;
    KAFKA_ARRAY(struct kafka_delete_records_partition_result) partitions;
};

struct kafka_delete_records_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_delete_records_topic_result) topics;
};

#endif
