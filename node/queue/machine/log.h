/* The log of a log queue, or of an ordinary one that keeps what comes: runs of entries that stay when they were read, until
 * they are too old or too many (decisions 0016 and 0018). What is in them lies in the store; here is what all replicas agree on.
 *
 * Thread: the machine's. Lifetime: with its queue. */
#ifndef WARREN_NODE_QUEUE_LOG_H
#define WARREN_NODE_QUEUE_LOG_H

#include "base/fiber.h"
#include "node/queue/machine/effect.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/recall.h"
#include "replication/store/run.h"

struct queue;
struct stored;
struct queue_machine;
struct machine_port;

/* All replicas end a run at the same message by these: they change only with the cluster's level. */
enum {
    LOG_RUN_BYTES = 500000000,    /* of a run, if the queue does not say */
    LOG_RUN_BYTES_MIN = 64 << 10, /* whatever it says */
    LOG_RUN_SHARE =
        8 /* a run is no more than this part of what the queue keeps, by size and by age: so much may be kept
                         too long */
};

struct log_run {
    struct run *run;
    uint64_t number;
    uint64_t first;                         /* offset */
    uint64_t first_ms, last_ms;             /* elapsed time of its first and last batch, for retention */
    uint64_t first_stamp_ms, last_stamp_ms; /* their timestamps, which may step back from one run to the next */
};

struct queue_log {
    struct log_run *runs; /* oldest first */
    size_t count, capacity;
    uint64_t next;   /* offset of the next message; stays when all are gone */
    uint64_t newest; /* of the first message of the last batch */
    uint64_t bytes;
    struct recall offsets; /* that readers stored, by their names; the one that was stored longest ago goes first */
    struct list teams;     /* struct team (team.h) */
};

struct queue_log *log_create(struct queue_machine *m);
void log_destroy(struct queue_machine *m, struct queue_log *l); /* drops its runs; NULL is fine */
uint64_t log_first(const struct queue_log *l); /* of the oldest message; the next one if there is none */

void log_append(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                struct effects *effects);
/* One that came as to any queue, but brings its entry. False: it does not. */
bool log_take(struct queue_machine *m, struct queue *q, const struct enqueue_marks *marks, struct blob *chunk);
void log_seek(struct queue_machine *m, struct machine_port *port, const struct command *command,
              struct effects *effects);
/* log_names.c: what it keeps for producers and readers. */
void log_note_offset(struct queue_log *l, struct slice name, uint64_t offset);
void log_store_offset(struct queue_machine *m, const struct command *command);
void log_recall(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects);
/* A message that an ordinary queue has taken; if that keeps what comes (decision 0018). */
void log_keep(struct queue_machine *m, struct queue *q, const struct stored *content);
void log_retain(struct queue_machine *m, struct queue *q); /* drops what is too much or too old now */
/* Call it when the wall clock is trusted again after an outage. If that clock was ahead, runs have times in the future,
 * and would be kept too long. */
void logs_correct_ages(struct queue_machine *m);
uint64_t log_time(const struct queue *q); /* when something gets too old; UINT64_MAX: nothing will */
/* The run that has this offset, or else the next one; NULL: none. */
const struct log_run *log_run_at(const struct queue_log *l, uint64_t offset);

/* --- manifest, digest, check --- */
bool logs_exist(const struct queue_machine *m);
void logs_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void logs_restore(struct queue_machine *m, struct reader *r);
void log_digest(const struct queue_log *l, struct buf *b, struct fiber *f);
bool log_check(const struct queue *q, struct err *err);

/* --- the list of runs, which traces use too --- */
void log_drop_oldest(struct queue_log *l);
void log_encode_runs(const struct queue_log *l, bool stamped, struct buf *b);
void log_restore_runs(struct queue_machine *m, struct reader *r, bool stamped, struct queue_log *l);
bool log_runs_follow(const struct queue_log *l); /* Returns whether they are contiguous and in order. */

#endif
