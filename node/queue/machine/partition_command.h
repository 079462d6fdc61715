/* What Kafka clients do to a stream, which they call a partition (docs/internals/formats/command.md). From level 13 on.
 *
 * Unlike replied commands, many of these can be outstanding on one port. Each has a result, which EFFECT_APPENDED
 * carries. The machine keeps the result until the port has it, so a new leader can repeat it.
 *
 * Thread: any, except for functions that take a machine. */
#ifndef WARREN_NODE_QUEUE_PARTITION_COMMAND_H
#define WARREN_NODE_QUEUE_PARTITION_COMMAND_H

#include "node/queue/machine/command.h"

/* These bounds are replicated behaviour. */
enum {
    PARTITION_RESULTS_MAX = 65536,     /* results that are kept for one port */
    PARTITION_RECENT_BATCHES = 5,      /* of each producer, whose retries are recognised */
    PARTITION_PRODUCERS_MAX = 1 << 17, /* pairs of a producer and a stream in one Raft group */
    /* One tenant must not lock the others out, so streams with few producers can use a reserve of further pairs. */
    PARTITION_FEW_PRODUCERS = 256,
    PARTITION_PRODUCERS_WITH_RESERVE = 2 * PARTITION_PRODUCERS_MAX,
    /* Beyond those, a vhost may add pairs while it has less than half as many as are still free of this number. */
    PARTITION_PRODUCERS_OF_ALL_TENANTS = 3 * PARTITION_PRODUCERS_MAX,
    /* A producer may be forgotten to make space when it has been idle for this long. Clients give up a batch sooner. */
    PARTITION_PRODUCER_PROTECTED_MS = 15 * 60 * 1000,
    PARTITION_PRODUCER_EXPIRY_MS = 7 * 24 * 3600 * 1000,
};

enum partition_op {
    PARTITION_APPEND = 1, /* appends a record batch, unless its producer has sent it before */
    PARTITION_TRIM,       /* deletes the messages before an offset */
    PARTITION_RESUME,     /* like APPEND, but an unknown producer may begin at any sequence */
};

#define PARTITION_END UINT64_MAX

struct command_partition {
    uint8_t op; /* enum partition_op */
    uint64_t queue;
    uint64_t acknowledged; /* The port has the results of its commands up to this number. The port sets it. */
    uint64_t value;        /* APPEND: the highest timestamp of the records. TRIM: the offset, or PARTITION_END. */
    struct slice batch;    /* APPEND: one validated Kafka record batch */
    uint64_t content_hash; /* APPEND: A retry has the same one. */
    uint64_t tenant;       /* The vhost's ID plus 1, or 0 before level 14. The port sets it. */
    /* From level 14 on. Sessions have no wall clock, and those of different nodes would disagree. */
    bool uses_append_time;             /* APPEND: The records get the stream's time in place of their own. */
    uint64_t from_wall_ms, to_wall_ms; /* APPEND: Unless `to_wall_ms` is 0, the batch is refused at any other time. */
    struct slice transactional_id;     /* APPEND, from level 15 on: The batch belongs to this ID's open transaction. */
};

enum partition_outcome {
    PARTITION_DONE,
    PARTITION_NOT_FOUND,
    PARTITION_INVALID,
    PARTITION_PAUSED,
    PARTITION_OUT_OF_SEQUENCE,
    PARTITION_OLD_EPOCH,
    PARTITION_UNKNOWN_PRODUCER, /* The stream does not know the producer, and the sequence is not 0. */
    PARTITION_TOO_MANY_PRODUCERS,
    PARTITION_OUT_OF_RANGE,
    PARTITION_INVALID_TIMESTAMP, /* From level 14 on. */
    PARTITION_NOT_IN_TRANSACTION, /* From level 15 on: no open transaction of the producer has the stream. */
    PARTITION_OUTCOMES
};

struct partition_result {
    uint8_t outcome; /* enum partition_outcome. Only PARTITION_DONE has changed the stream. */
    uint64_t offset; /* of the batch's first record */
    uint64_t first;  /* the stream's start offset after the command */
    uint64_t append_ms; /* the time that the records got with `uses_append_time`, or 0 */
    uint32_t copies;    /* The leader adds how many servers have the entry at least. A leader of version 1.2 says 0. */
};

/* Appends the command, and copies the batch. */
void command_partition_encode(struct chunk_writer *w, const struct command_partition *c);
/* Returns false if the payload is malformed. `c` borrows from it. */
bool command_partition_decode(struct slice payload, struct command_partition *c);

struct queue_machine;
struct run;
struct run_want;

/* Returns the first segment from want->offset on that may have a record with a timestamp of want->ms or later, or NULL.
 * Adjusts `want`, so that run_fetch() begins with the first batch whose run_line_record_ms() is that late. */
struct run *queue_machine_run_at_time(const struct queue_machine *m, uint64_t queue, struct run_want *want);

#endif
