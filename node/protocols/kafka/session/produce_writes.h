/* The commands that Produce and DeleteRecords requests have sent to their partitions, and their results.
 *
 * Thread: the session's. All structs but the family's state are in their request's arena. */
#ifndef WARREN_NODE_KAFKA_SESSION_PRODUCE_WRITES_H
#define WARREN_NODE_KAFKA_SESSION_PRODUCE_WRITES_H

#include "base/map.h"
#include "node/formats/kafka/batch.h"
#include "node/protocols/kafka/session/transaction.h"
#include "node/queue/machine/partition_command.h"

/* The state of the family. */
struct kafka_writes {
    struct map_u64 by_tag; /* struct kafka_write */
    uint64_t last_tag;
    struct kafka_write_set *oldest, *newest; /* the requests that wait for results */
    uint64_t retries_until_ms;               /* Until then, a refused batch may still have successors on their way. */
    struct map_u64 unknown;                  /* produce_resume.c */
    struct buf scratch;
};

/* Identifies a batch of an idempotent producer. */
struct kafka_batch_id {
    uint64_t stream;
    int64_t producer;
    int32_t sequence;
    int16_t epoch;
};

/* One partition of a request. */
struct kafka_write {
    struct kafka_write_set *set;
    uint64_t tag;
    struct kafka_batch_id batch;
    uint32_t records;
    int64_t copies_min; /* With fewer, the producer gets no acknowledgement. */
    int16_t error;
    const char *reason;    /* static, or NULL */
    int64_t offset, first; /* as in struct partition_result, or -1 */
    int64_t append_ms;     /* likewise */
};

/* All partitions of a request, in the request's order. */
struct kafka_write_set {
    struct kafka_request *request;
    struct kafka_write *writes;
    uint32_t count, outstanding;
    uint32_t topic, partition; /* the handler's position in the request */
    struct kafka_produce_preparation transaction;
    void *response;
    void (*respond)(struct kafka_session *s, struct kafka_write_set *set);
    uint64_t deadline_ms, first_tag;
    struct kafka_write_set *next;
};

static inline struct kafka_writes *kafka_writes_of(const struct kafka_session *s)
{
    return s->states[KAFKA_FAMILY_PRODUCE];
}

/* Creates a set with space for `partitions`, as r->state. The caller sets `response` and `respond`. */
struct kafka_write_set *kafka_writes_begin(struct kafka_request *r, size_t partitions);
/* Returns true while the next partition has to wait for earlier ones. */
bool kafka_writes_are_full(const struct kafka_session *s);
/* These add the next partition to the set: one that has failed, or one whose command is copied and sent.
 * `batch` is NULL unless the command has one. The result of the latter arrives in a later turn. */
void kafka_writes_refuse(struct kafka_session *s, struct kafka_write_set *set, int16_t error, const char *reason);
struct kafka_write *kafka_writes_send(struct kafka_session *s, struct kafka_write_set *set, uint32_t group,
                                      const struct command_partition *command, const struct kafka_batch *batch);
/* Calls `respond` and ends the request when all results have come, or after the timeout. The handler returns the result. */
enum kafka_progress kafka_writes_await(struct kafka_session *s, struct kafka_write_set *set, int32_t timeout_ms);

/* --- Producers that a stream does not know (produce_resume.c) --- */

/* Call it before a batch is sent. Returns whether the batch may be its producer's first in the stream. */
bool kafka_resume_allows(struct kafka_session *s, const struct kafka_batch_id *batch);
/* Call it with each result, which is an enum partition_outcome. */
void kafka_resume_note(struct kafka_session *s, const struct kafka_batch_id *batch, uint8_t outcome);
void kafka_resume_close(struct kafka_writes *all);

/* The family's handlers. */
kafka_handler kafka_produce, kafka_init_producer_id, kafka_delete_records;

#endif
