/* The wire layout of the structs in transaction_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define PRODUCER {STRING(producer.transactional_id)}, {INTEGER(producer.id)}, {INTEGER(producer.epoch)}

#define STRUCT struct kafka_add_partitions_request
static LAYOUT(add_partitions_request,
    PRODUCER,
    {ARRAY(topics, kafka_layout_topic_partitions)});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_response
static LAYOUT(partition_errors,
    {INTEGER(throttle_ms)},
    {ARRAY(topics, kafka_layout_topic_errors)});
#undef STRUCT

#define STRUCT struct kafka_add_offsets_request
static LAYOUT(add_offsets_request,
    PRODUCER,
    {STRING(group_id)});
#undef STRUCT

#define STRUCT struct kafka_add_offsets_response
static LAYOUT(add_offsets_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_end_txn_request
static LAYOUT(end_txn_request,
    PRODUCER,
    {BOOL(commits)});
#undef STRUCT

#define STRUCT struct kafka_end_txn_response
static LAYOUT(end_txn_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {INTEGER(producer_id), .from = 5, .otherwise = -1},
    {INTEGER(producer_epoch), .from = 5, .otherwise = -1});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_partition
static LAYOUT(txn_offset_partition,
    {INTEGER(index)},
    {INTEGER(offset)},
    {INTEGER(leader_epoch), .from = 2, .otherwise = -1},
    {STRING(metadata), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_offset_commit_topic
static LAYOUT(txn_offset_topic,
    {STRING(name)},
    {ARRAY(partitions, txn_offset_partition)});
#undef STRUCT

#define STRUCT struct kafka_txn_offset_commit_request
static LAYOUT(txn_offset_commit_request,
    {STRING(producer.transactional_id)},
    {STRING(commit.group_id)},
    {INTEGER(producer.id)},
    {INTEGER(producer.epoch)},
    {INTEGER(commit.generation), .from = 3, .otherwise = -1},
    {STRING(commit.member_id), .from = 3},
    {STRING(commit.instance_id), .from = 3, .is_nullable = true},
    {ARRAY(commit.topics, txn_offset_topic)});
#undef STRUCT

#define STRUCT struct kafka_describe_producers_request
static LAYOUT(describe_producers_request,
    {ARRAY(topics, kafka_layout_topic_partitions)});
#undef STRUCT

#define STRUCT struct kafka_active_producer
static LAYOUT(active_producer,
    {INTEGER(id)},
    {INTEGER(epoch)},
    {INTEGER(last_sequence)},
    {INTEGER(last_timestamp)},
    {INTEGER(coordinator_epoch)},
    {INTEGER(transaction_offset)});
#undef STRUCT

#define STRUCT struct kafka_partition_producers
static LAYOUT(partition_producers,
    {INTEGER(index)},
    {INTEGER(error)},
    {STRING(error_message), .is_nullable = true},
    {ARRAY(producers, active_producer)});
#undef STRUCT

#define STRUCT struct kafka_topic_producers
static LAYOUT(topic_producers,
    {STRING(name)},
    {ARRAY(partitions, partition_producers)});
#undef STRUCT

#define STRUCT struct kafka_describe_producers_response
static LAYOUT(describe_producers_response,
    {INTEGER(throttle_ms)},
    {ARRAY(topics, topic_producers)});
#undef STRUCT

#define STRUCT struct kafka_describe_transactions_request
static LAYOUT(describe_transactions_request,
    {STRINGS(transactional_ids)});
#undef STRUCT

#define STRUCT struct kafka_list_transactions_request
static LAYOUT(list_transactions_request,
    {STRINGS(states)},
    {ARRAY(producer_ids, kafka_layout_int64)},
    {INTEGER(duration_ms), .from = 1, .otherwise = -1},
    {STRING(pattern), .from = 2, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_described_transaction
static LAYOUT(described_transaction,
    {INTEGER(error)},
    {STRING(producer.transactional_id)},
    {STRING(state)},
    {INTEGER(timeout_ms)},
    {INTEGER(start_ms)},
    {INTEGER(producer.id)},
    {INTEGER(producer.epoch)},
    {ARRAY(topics, kafka_layout_topic_partitions)});
static LAYOUT(listed_transaction,
    {STRING(producer.transactional_id)},
    {INTEGER(producer.id)},
    {STRING(state)});
#undef STRUCT

#define STRUCT struct kafka_transactions_response
static LAYOUT(describe_transactions_response,
    {INTEGER(throttle_ms)},
    {ARRAY(transactions, described_transaction)});
static LAYOUT(list_transactions_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {STRINGS(unknown_states)},
    {ARRAY(transactions, listed_transaction)});
#undef STRUCT

/* clang-format on */

/* Later versions of AddPartitionsToTxn are only for Kafka's brokers. */
const struct kafka_api kafka_transaction_apis[] = {
    {KAFKA_API_ADD_PARTITIONS_TO_TXN, 0, 3, 3, 3, "AddPartitionsToTxn", &add_partitions_request, &partition_errors},
    {KAFKA_API_ADD_OFFSETS_TO_TXN, 0, 4, 4, 3, "AddOffsetsToTxn", &add_offsets_request, &add_offsets_response},
    {KAFKA_API_END_TXN, 0, 5, 5, 3, "EndTxn", &end_txn_request, &end_txn_response},
    {KAFKA_API_TXN_OFFSET_COMMIT, 0, 5, 5, 3, "TxnOffsetCommit", &txn_offset_commit_request, &partition_errors},
    {KAFKA_API_DESCRIBE_PRODUCERS, 0, 0, 0, 0, "DescribeProducers", &describe_producers_request,
     &describe_producers_response},
    {KAFKA_API_DESCRIBE_TRANSACTIONS, 0, 0, 0, 0, "DescribeTransactions", &describe_transactions_request,
     &describe_transactions_response},
    {KAFKA_API_LIST_TRANSACTIONS, 0, 2, 2, 0, "ListTransactions", &list_transactions_request,
     &list_transactions_response},
    {0},
};
