/* The wire layout of the structs in record_messages.h. */
#include "node/formats/kafka/layout.h"

/* clang-format off */
#define STRUCT struct kafka_produce_partition
static LAYOUT(produce_partition,
    {INTEGER(index)},
    {BYTES(records), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_produce_topic
static LAYOUT(produce_topic,
    {STRING(name)},
    {ARRAY(partitions, produce_partition)});
#undef STRUCT

#define STRUCT struct kafka_produce_request
static LAYOUT(produce_request,
    {STRING(transactional_id), .from = 3, .is_nullable = true},
    {INTEGER(acks)},
    {INTEGER(timeout_ms)},
    {ARRAY(topics, produce_topic)});
#undef STRUCT

#define STRUCT struct kafka_record_error
static LAYOUT(record_error,
    {INTEGER(batch_index)},
    {STRING(error_message), .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_produce_partition_result
static LAYOUT(produce_partition_result,
    {INTEGER(index)},
    {INTEGER(error)},
    {INTEGER(base_offset)},
    {INTEGER(log_append_time_ms), .from = 2, .otherwise = -1},
    {INTEGER(log_start_offset), .from = 5, .otherwise = -1},
    {ARRAY(record_errors, record_error), .from = 8},
    {STRING(error_message), .from = 8, .is_nullable = true});
#undef STRUCT

#define STRUCT struct kafka_produce_topic_result
static LAYOUT(produce_topic_result,
    {STRING(name)},
    {ARRAY(partitions, produce_partition_result)});
#undef STRUCT

#define STRUCT struct kafka_produce_response
static LAYOUT(produce_response,
    {ARRAY(topics, produce_topic_result)},
    {INTEGER(throttle_ms), .from = 1});
#undef STRUCT

#define STRUCT struct kafka_init_producer_id_request
static LAYOUT(init_producer_id_request,
    {STRING(transactional_id), .is_nullable = true},
    {INTEGER(transaction_timeout_ms)},
    {INTEGER(producer_id), .from = 3, .otherwise = -1},
    {INTEGER(producer_epoch), .from = 3, .otherwise = -1});
#undef STRUCT

#define STRUCT struct kafka_init_producer_id_response
static LAYOUT(init_producer_id_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error)},
    {INTEGER(producer_id)},
    {INTEGER(producer_epoch)});
#undef STRUCT

#define STRUCT struct kafka_fetch_partition
static LAYOUT(fetch_partition,
    {INTEGER(index)},
    {INTEGER(current_leader_epoch), .from = 9, .otherwise = -1},
    {INTEGER(fetch_offset)},
    {UNUSED_BYTES(4), .from = 12, .otherwise = -1}, /* The leader epoch of the last fetched record. */
    {INTEGER(log_start_offset), .from = 5, .otherwise = -1},
    {INTEGER(max_bytes)});
#undef STRUCT

#define STRUCT struct kafka_fetch_topic
static LAYOUT(fetch_topic,
    {STRING(name), .before = 13},
    {TOPIC_ID(id), .from = 13},
    {ARRAY(partitions, fetch_partition)});
#undef STRUCT

#define STRUCT struct kafka_topic_partitions
static LAYOUT(forgotten_topic,
    {STRING(name), .before = 13},
    {UNUSED_BYTES(16), .from = 13}, /* The topic's ID. */
    {INT32S(partitions)});
#undef STRUCT

#define STRUCT struct kafka_fetch_request
static LAYOUT(fetch_request,
    {INTEGER(replica_id)},
    {INTEGER(max_wait_ms)},
    {INTEGER(min_bytes)},
    {INTEGER(max_bytes)},
    {INTEGER(isolation_level)},
    {INTEGER(session_id), .from = 7},
    {INTEGER(session_epoch), .from = 7, .otherwise = -1},
    {ARRAY(topics, fetch_topic)},
    {ARRAY(forgotten_topics, forgotten_topic), .from = 7},
    {STRING(rack_id), .from = 11});
#undef STRUCT

#define STRUCT struct kafka_aborted_transaction
static LAYOUT(aborted_transaction,
    {INTEGER(producer_id)},
    {INTEGER(first_offset)});
#undef STRUCT

#define STRUCT struct kafka_fetch_partition_result
static LAYOUT(fetch_partition_result,
    {INTEGER(index)},
    {INTEGER(error)},
    {INTEGER(high_watermark)},
    {INTEGER(last_stable_offset)},
    {INTEGER(log_start_offset), .from = 5, .otherwise = -1},
    {ARRAY(aborted_transactions, aborted_transaction), .is_nullable = true},
    {INTEGER(preferred_read_replica), .from = 11, .otherwise = -1},
    {BYTES(records)});
#undef STRUCT

#define STRUCT struct kafka_fetch_topic_result
static LAYOUT(fetch_topic_result,
    {STRING(name), .before = 13},
    {TOPIC_ID(id), .from = 13},
    {ARRAY(partitions, fetch_partition_result)});
#undef STRUCT

#define STRUCT struct kafka_fetch_response
static LAYOUT(fetch_response,
    {INTEGER(throttle_ms)},
    {INTEGER(error), .from = 7},
    {INTEGER(session_id), .from = 7},
    {ARRAY(topics, fetch_topic_result)});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_partition
static LAYOUT(list_offsets_partition,
    {INTEGER(index)},
    {INTEGER(current_leader_epoch), .from = 4, .otherwise = -1},
    {INTEGER(timestamp)});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_topic
static LAYOUT(list_offsets_topic,
    {STRING(name)},
    {ARRAY(partitions, list_offsets_partition)});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_request
static LAYOUT(list_offsets_request,
    {INTEGER(replica_id)},
    {INTEGER(isolation_level), .from = 2},
    {ARRAY(topics, list_offsets_topic)},
    {INTEGER(timeout_ms), .from = 10});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_partition_result
static LAYOUT(list_offsets_partition_result,
    {INTEGER(index)},
    {INTEGER(error)},
    {INTEGER(timestamp)},
    {INTEGER(offset)},
    {INTEGER(leader_epoch), .from = 4, .otherwise = -1});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_topic_result
static LAYOUT(list_offsets_topic_result,
    {STRING(name)},
    {ARRAY(partitions, list_offsets_partition_result)});
#undef STRUCT

#define STRUCT struct kafka_list_offsets_response
static LAYOUT(list_offsets_response,
    {INTEGER(throttle_ms), .from = 2},
    {ARRAY(topics, list_offsets_topic_result)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_partition
static LAYOUT(delete_records_partition,
    {INTEGER(index)},
    {INTEGER(offset)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_topic
static LAYOUT(delete_records_topic,
    {STRING(name)},
    {ARRAY(partitions, delete_records_partition)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_request
static LAYOUT(delete_records_request,
    {ARRAY(topics, delete_records_topic)},
    {INTEGER(timeout_ms)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_partition_result
static LAYOUT(delete_records_partition_result,
    {INTEGER(index)},
    {INTEGER(low_watermark)},
    {INTEGER(error)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_topic_result
static LAYOUT(delete_records_topic_result,
    {STRING(name)},
    {ARRAY(partitions, delete_records_partition_result)});
#undef STRUCT

#define STRUCT struct kafka_delete_records_response
static LAYOUT(delete_records_response,
    {INTEGER(throttle_ms)},
    {ARRAY(topics, delete_records_topic_result)});
#undef STRUCT

/* clang-format on */

const struct kafka_api kafka_record_apis[] = {
    {KAFKA_API_PRODUCE, 0, 12, 12, 9, "Produce", &produce_request, &produce_response},
    {KAFKA_API_FETCH, 4, 13, 13, 12, "Fetch", &fetch_request, &fetch_response},
    {KAFKA_API_LIST_OFFSETS, 1, 11, 11, 6, "ListOffsets", &list_offsets_request, &list_offsets_response},
    {KAFKA_API_DELETE_RECORDS, 0, 2, 2, 2, "DeleteRecords", &delete_records_request, &delete_records_response},
    {KAFKA_API_INIT_PRODUCER_ID, 0, 5, 5, 2, "InitProducerId", &init_producer_id_request, &init_producer_id_response},
    {0},
};
