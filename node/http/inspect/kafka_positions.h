/* Finds positions in Kafka partitions, for browsing records and for resetting a consumer group.
 *
 * Thread: the request's, whose first capture is the vhost. Functions that take an answer return false if they have
 * answered the request. */
#ifndef WARREN_NODE_HTTP_INSPECT_KAFKA_POSITIONS_H
#define WARREN_NODE_HTTP_INSPECT_KAFKA_POSITIONS_H

#include "node/formats/kafka/batch.h"
#include "node/http/state/stream_queries.h"

enum { KAFKA_ALL_PARTITIONS = -1, KAFKA_POSITIONS_MAX = 20000 /* of one request */ };

#define KAFKA_PLACE_HELP "earliest, latest, a time such as 2026-08-31T12:00:00Z, or an age such as 30m, 2h or 7d"

/* Where to go in each partition. */
struct kafka_place {
    enum { KAFKA_PLACE_EARLIEST, KAFKA_PLACE_LATEST, KAFKA_PLACE_TIME } kind;
    uint64_t ms; /* since 1970 */
};

struct kafka_position {
    const json_t *topic; /* its name, which is borrowed */
    uint32_t partition;
    uint64_t stream;
    uint64_t first, next; /* the partition's ends */
    uint64_t offset;
    int64_t timestamp; /* of the record that a search by time has found, or KAFKA_NO_TIMESTAMP */
};

/* It starts zeroed. */
struct kafka_positions {
    struct kafka_position *items;
    size_t count, capacity;
};

/* Reads one of the forms in KAFKA_PLACE_HELP. Returns false for anything else. */
bool kafka_place_parse(struct slice text, struct kafka_place *place);

/* Adds a partition of a topic, or all that have a stream. The caller needs the read permission on each. */
bool kafka_positions_add(struct kafka_positions *all, struct request *r, const json_t *topic, int32_t partition,
                         struct answer *a);

/* Sets the ends of all partitions. `kind` is STREAM_QUERY_ENDS or STREAM_QUERY_CURRENT_ENDS. */
bool kafka_positions_find_ends(struct kafka_positions *all, struct request *r, enum stream_query_kind kind,
                               struct answer *a);

/* Then sets their offsets. A time leads to the first record that is not older, or else to the end. */
bool kafka_positions_seek(struct kafka_positions *all, struct request *r, struct kafka_place place, struct answer *a);

void kafka_positions_close(struct kafka_positions *all);

/* Passes the records of a result from the offset `from` on to `visit`, as a Kafka consumer would see them, until that
 * returns false. The record is borrowed for the call. */
typedef bool kafka_record_visitor(void *arg, const struct kafka_record *record);
bool kafka_result_visit(const struct stream_result *result, uint64_t from, kafka_record_visitor *visit, void *arg,
                        struct answer *a);

/* Reserves the memory for loading and decompressing records, which http_budget_end_load() gives back. */
bool kafka_reads_reserve(struct request *r, struct memory_claim *claim, struct answer *a);

#endif
