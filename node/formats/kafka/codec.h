/* Converts between the frames of the Kafka protocol and structs, for the broker and for clients in tests.
 *
 * Pure; any thread. Decoded strings and bytes borrow from the frame, and decoded arrays live in the caller's arena. */
#ifndef WARREN_NODE_KAFKA_CODEC_CODEC_H
#define WARREN_NODE_KAFKA_CODEC_CODEC_H

#include "base/buf.h"
#include "node/formats/kafka/cluster_messages.h"
#include "node/formats/kafka/control_messages.h"
#include "node/formats/kafka/errors.h"
#include "node/formats/kafka/group_messages.h"
#include "node/formats/kafka/record_messages.h"
#include "node/formats/kafka/topic_messages.h"
#include "node/formats/kafka/transaction_messages.h"

enum {
    KAFKA_SIZE_BYTES = 4,            /* The prefix of every frame. */
    KAFKA_REQUEST_ITEMS_MAX = 100000 /* The items in all arrays of one request. */
};

enum kafka_api_key {
    KAFKA_API_PRODUCE = 0,
    KAFKA_API_FETCH = 1,
    KAFKA_API_LIST_OFFSETS = 2,
    KAFKA_API_METADATA = 3,
    KAFKA_API_OFFSET_COMMIT = 8,
    KAFKA_API_OFFSET_FETCH = 9,
    KAFKA_API_FIND_COORDINATOR = 10,
    KAFKA_API_JOIN_GROUP = 11,
    KAFKA_API_HEARTBEAT = 12,
    KAFKA_API_LEAVE_GROUP = 13,
    KAFKA_API_SYNC_GROUP = 14,
    KAFKA_API_DESCRIBE_GROUPS = 15,
    KAFKA_API_LIST_GROUPS = 16,
    KAFKA_API_SASL_HANDSHAKE = 17,
    KAFKA_API_API_VERSIONS = 18,
    KAFKA_API_CREATE_TOPICS = 19,
    KAFKA_API_DELETE_TOPICS = 20,
    KAFKA_API_DELETE_RECORDS = 21,
    KAFKA_API_INIT_PRODUCER_ID = 22,
    KAFKA_API_ADD_PARTITIONS_TO_TXN = 24,
    KAFKA_API_ADD_OFFSETS_TO_TXN = 25,
    KAFKA_API_END_TXN = 26,
    KAFKA_API_TXN_OFFSET_COMMIT = 28,
    KAFKA_API_DESCRIBE_ACLS = 29,
    KAFKA_API_CREATE_ACLS = 30,
    KAFKA_API_DELETE_ACLS = 31,
    KAFKA_API_DESCRIBE_CONFIGS = 32,
    KAFKA_API_ALTER_CONFIGS = 33,
    KAFKA_API_DESCRIBE_LOG_DIRS = 35,
    KAFKA_API_SASL_AUTHENTICATE = 36,
    KAFKA_API_CREATE_PARTITIONS = 37,
    KAFKA_API_DELETE_GROUPS = 42,
    KAFKA_API_INCREMENTAL_ALTER_CONFIGS = 44,
    KAFKA_API_LIST_REASSIGNMENTS = 46,
    KAFKA_API_OFFSET_DELETE = 47,
    KAFKA_API_DESCRIBE_QUOTAS = 48,
    KAFKA_API_DESCRIBE_CLUSTER = 60,
    KAFKA_API_DESCRIBE_PRODUCERS = 61,
    KAFKA_API_DESCRIBE_TRANSACTIONS = 65,
    KAFKA_API_LIST_TRANSACTIONS = 66,
    KAFKA_API_CONSUMER_GROUP_HEARTBEAT = 68,
    KAFKA_API_CONSUMER_GROUP_DESCRIBE = 69,
    KAFKA_API_SHARE_GROUP_HEARTBEAT = 76,
    KAFKA_API_KEYS /* Every supported key is lower. */
};

union kafka_request_body {
    struct kafka_produce_request produce;
    struct kafka_fetch_request fetch;
    struct kafka_list_offsets_request list_offsets;
    struct kafka_metadata_request metadata;
    struct kafka_offset_commit_request offset_commit;
    struct kafka_offset_fetch_request offset_fetch;
    struct kafka_find_coordinator_request find_coordinator;
    struct kafka_join_group_request join_group;
    struct kafka_heartbeat_request heartbeat;
    struct kafka_leave_group_request leave_group;
    struct kafka_sync_group_request sync_group;
    struct kafka_describe_groups_request describe_groups;
    struct kafka_list_groups_request list_groups;
    struct kafka_sasl_handshake_request sasl_handshake;
    struct kafka_api_versions_request api_versions;
    struct kafka_create_topics_request create_topics;
    struct kafka_delete_topics_request delete_topics;
    struct kafka_delete_records_request delete_records;
    struct kafka_init_producer_id_request init_producer_id;
    struct kafka_describe_configs_request describe_configs;
    struct kafka_alter_configs_request alter_configs;
    struct kafka_sasl_authenticate_request sasl_authenticate;
    struct kafka_create_partitions_request create_partitions;
    struct kafka_delete_groups_request delete_groups;
    struct kafka_alter_configs_request incremental_alter_configs;
    struct kafka_offset_delete_request offset_delete;
    struct kafka_describe_cluster_request describe_cluster;
    struct kafka_describe_log_dirs_request describe_log_dirs;
    struct kafka_acl describe_acls;
    struct kafka_change_acls_request change_acls;
    struct kafka_describe_quotas_request describe_quotas;
    struct kafka_list_reassignments_request list_reassignments;
    struct kafka_add_partitions_request add_partitions;
    struct kafka_add_offsets_request add_offsets;
    struct kafka_end_txn_request end_txn;
    struct kafka_txn_offset_commit_request txn_offset_commit;
    struct kafka_describe_producers_request describe_producers;
    struct kafka_describe_transactions_request describe_transactions;
    struct kafka_list_transactions_request list_transactions;
    struct kafka_consumer_heartbeat_request consumer_heartbeat;
    struct slice refused_group; /* Only the group ID of ShareGroupHeartbeat is decoded. */
};

union kafka_response_body {
    struct kafka_produce_response produce;
    struct kafka_fetch_response fetch;
    struct kafka_list_offsets_response list_offsets;
    struct kafka_metadata_response metadata;
    struct kafka_offset_commit_response offset_commit;
    struct kafka_offset_fetch_response offset_fetch;
    struct kafka_find_coordinator_response find_coordinator;
    struct kafka_join_group_response join_group;
    struct kafka_heartbeat_response heartbeat;
    struct kafka_leave_group_response leave_group;
    struct kafka_sync_group_response sync_group;
    struct kafka_describe_groups_response describe_groups;
    struct kafka_list_groups_response list_groups;
    struct kafka_sasl_handshake_response sasl_handshake;
    struct kafka_api_versions_response api_versions;
    struct kafka_topics_response create_topics;
    struct kafka_topics_response delete_topics;
    struct kafka_delete_records_response delete_records;
    struct kafka_init_producer_id_response init_producer_id;
    struct kafka_describe_configs_response describe_configs;
    struct kafka_alter_configs_response alter_configs;
    struct kafka_sasl_authenticate_response sasl_authenticate;
    struct kafka_topics_response create_partitions;
    struct kafka_delete_groups_response delete_groups;
    struct kafka_alter_configs_response incremental_alter_configs;
    struct kafka_offset_delete_response offset_delete;
    struct kafka_describe_cluster_response describe_cluster;
    struct kafka_describe_log_dirs_response describe_log_dirs;
    struct kafka_empty_listing empty_listing;
    struct kafka_change_acls_response change_acls;
    struct kafka_offset_commit_response add_partitions;
    struct kafka_add_offsets_response add_offsets;
    struct kafka_end_txn_response end_txn;
    struct kafka_offset_commit_response txn_offset_commit;
    struct kafka_describe_producers_response describe_producers;
    struct kafka_transactions_response describe_transactions;
    struct kafka_transactions_response list_transactions;
    struct kafka_consumer_heartbeat_response consumer_heartbeat;
    struct kafka_refused_group_response refused_group;
};

struct kafka_request_header {
    int16_t key, version;
    int32_t correlation_id;
    struct slice client_id; /* May be null. */
};

/* A kind of request, with the versions that the codec knows. */
struct kafka_api {
    int16_t key, min_version, max_version; /* The range that ApiVersions advertises. */
    int16_t last_version;                  /* The highest that is accepted from clients that ignore that range. */
    int16_t flexible_version;              /* The first with the flexible encoding. It may be beyond the last. */
    const char *name;
    const struct kafka_layout *request, *response;
};

/* Returns NULL if the key is not supported. */
const struct kafka_api *kafka_api_find(int16_t key);
/* Fills `response->apis` with all supported requests. */
void kafka_api_list(struct kafka_arena *arena, struct kafka_api_versions_response *response);
/* Adds the feature transaction.version=2, with which clients use a new epoch for each transaction. */
void kafka_api_announce_transactions(struct kafka_api_versions_response *response);

enum kafka_frame_result { KAFKA_FRAME_READY, KAFKA_FRAME_INCOMPLETE, KAFKA_FRAME_TOO_LARGE };

/* Finds the first frame of `input`. `frame` excludes the prefix, so consume KAFKA_SIZE_BYTES + frame->size. A frame of more
 * than `size_max` bytes is refused as soon as its prefix has arrived. From then on, frame->size is set for every result. */
enum kafka_frame_result kafka_frame_next(struct slice input, size_t size_max, struct slice *frame);

enum kafka_decode_result {
    KAFKA_DECODED,
    KAFKA_DECODE_UNKNOWN_KEY,     /* The header is valid. */
    KAFKA_DECODE_UNKNOWN_VERSION, /* The header is valid. */
    KAFKA_DECODE_MALFORMED,
    KAFKA_DECODE_TOO_MANY_ITEMS
};

/* Decodes a request, or only its header if `body` is NULL. The arena grows by at most a small multiple of the frame's size,
 * and has to be closed after a failure too. Bytes after the last field are ignored, as in Kafka. */
enum kafka_decode_result kafka_request_decode(struct slice frame, struct kafka_arena *arena,
                                              struct kafka_request_header *header, union kafka_request_body *body);
/* Appends the response to the request with `header`, including the prefix. `body` points to that request's response struct.
 * An unknown version of ApiVersions is answered in version 0. Any other key and version must be supported, and no string
 * may exceed INT16_MAX bytes, except for error messages, which are shortened. */
void kafka_response_encode(struct buf *out, const struct kafka_request_header *header, const void *body);
/* The contents of a field that belong before the byte `at` of an encoded response. `bytes` points into its struct. */
struct kafka_omission {
    size_t at;
    const struct slice *bytes;
};
/* Is like kafka_response_encode(), but leaves out the contents of byte fields above `size_max`. The lengths still count
 * them, and `omissions` gets a struct kafka_omission for each, in order. */
void kafka_response_encode_around(struct buf *out, const struct kafka_request_header *header, const void *body,
                                  size_t size_max, struct buf *omissions);

/* Appends a request, including the prefix. `body` points to the request struct for `header->key`. */
void kafka_request_encode(struct buf *out, const struct kafka_request_header *header, const void *body);
/* Decodes the response to the request with `header`. Another correlation ID or bytes after the last field are malformed. */
enum kafka_decode_result kafka_response_decode(struct slice frame, struct kafka_arena *arena,
                                               const struct kafka_request_header *header,
                                               union kafka_response_body *body);

#endif
