/* The requests and responses about transactions. types.h has the conventions. */
#ifndef WARREN_NODE_KAFKA_CODEC_TRANSACTION_MESSAGES_H
#define WARREN_NODE_KAFKA_CODEC_TRANSACTION_MESSAGES_H

#include "node/formats/kafka/group_messages.h"

/* The first versions of clients that get a new epoch with each transaction, and add nothing to it beforehand (KIP-890). */
enum { KAFKA_PRODUCE_ADDS = 12, KAFKA_TXN_OFFSET_COMMIT_ADDS = 5, KAFKA_END_TXN_RAISES_EPOCH = 5 };

/* Names a producer in the requests below. */
struct kafka_transactional_producer {
    struct slice transactional_id;
    int64_t id;
    int16_t epoch;
};

/* Its response is a struct kafka_offset_commit_response. */
struct kafka_add_partitions_request {
    struct kafka_transactional_producer producer;
    KAFKA_ARRAY(struct kafka_topic_partitions) topics;
};

struct kafka_add_offsets_request {
    struct kafka_transactional_producer producer;
    struct slice group_id;
};

struct kafka_add_offsets_response {
    int32_t throttle_ms;
    int16_t error;
};

struct kafka_end_txn_request {
    struct kafka_transactional_producer producer;
    bool commits;
};

struct kafka_end_txn_response {
    int32_t throttle_ms;
    int16_t error;
    int64_t producer_id;    /* From version 5, otherwise -1. */
    int16_t producer_epoch; /* From version 5, otherwise -1. */
};

/* Its response is a struct kafka_offset_commit_response. */
struct kafka_txn_offset_commit_request {
    /* The member is named from version 3, and otherwise has the generation -1. Leader epochs come from version 2. */
    struct kafka_offset_commit_request commit;
    struct kafka_transactional_producer producer;
};

struct kafka_describe_producers_request {
    KAFKA_ARRAY(struct kafka_topic_partitions) topics;
};

struct kafka_active_producer {
    int64_t id;
    int32_t epoch, last_sequence;
    int64_t last_timestamp;
    int32_t coordinator_epoch;
    int64_t transaction_offset; /* The first of its open transaction, or -1. */
};

struct kafka_partition_producers {
    int32_t index;
    int16_t error;
    struct slice error_message; /* May be null. */
    KAFKA_ARRAY(struct kafka_active_producer) producers;
};

struct kafka_topic_producers {
    struct slice name;
    KAFKA_ARRAY(struct kafka_partition_producers) partitions;
};

struct kafka_describe_producers_response {
    int32_t throttle_ms;
    KAFKA_ARRAY(struct kafka_topic_producers) topics;
};

struct kafka_describe_transactions_request {
    kafka_slices transactional_ids;
};

/* ListTransactions has only the transactional ID, the producer's ID and the state. */
struct kafka_described_transaction {
    int16_t error;
    struct kafka_transactional_producer producer;
    struct slice state;
    int32_t timeout_ms;
    int64_t start_ms;
    KAFKA_ARRAY(struct kafka_topic_partitions) topics;
};

struct kafka_list_transactions_request {
    kafka_slices states;
    KAFKA_ARRAY(int64_t) producer_ids;
    int64_t duration_ms;  /* From version 1, otherwise -1. */
    struct slice pattern; /* From version 2. It must match a whole transactional ID, unless it is empty. */
};

/* The response to DescribeTransactions and ListTransactions. */
struct kafka_transactions_response {
    int32_t throttle_ms;
    int16_t error;               /* Only of ListTransactions. */
    kafka_slices unknown_states; /* Likewise. */
    KAFKA_ARRAY(struct kafka_described_transaction) transactions;
};

#endif
