/* The state of the streams part. */
#ifndef WARREN_NODE_QUEUE_STREAMS_PRIVATE_H
#define WARREN_NODE_QUEUE_STREAMS_PRIVATE_H

#include "node/queue/machine/log_command.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/recall.h"
#include "node/queue/machine/stream_visibility.h"
#include "node/queue/machine/streams/streams.h"

/* All replicas must end a segment at the same message, so these change only with the state version. */
enum {
    LOG_RUN_BYTES = 500000000, /* the default size of a segment */
    LOG_RUN_BYTES_MIN = 64 << 10,
    LOG_RUN_MS_MIN = 100,
};

struct queue_stream {
    struct segment_list segments;
    bool must_jump;           /* It has had no message since a fork (offset_gaps.h). */
    struct recall offsets;    /* that consumers have stored, by name; the least recently stored one first */
    struct list teams;        /* single-active-consumer groups (team.h) */
    uint64_t restart_offset;  /* the next offset after the last outage */
    struct map_u64 producers; /* Kafka's idempotent producers, by a key made from their ID */
    struct stream_compaction *compaction; /* NULL until it is needed */
    struct stream_transactions *transactions; /* NULL unless it has open or aborted ones */
};

struct streams_state {
    size_t count;          /* of the queues that have a stream */
    bool is_forking;       /* A stream that is created now may have existed before the last fork. */
    uint64_t restart_ms;   /* identifies the last outage (restart_id.h); 0 if there was none */
    struct list producers; /* of all streams, the longest idle one first */
    size_t producer_count;
    struct map_u64 tenants; /* the size_t number of producers, by command_partition.tenant */
    struct map_u64 results; /* by port: those of partition_command.h that it may still need */
    size_t compaction_count;     /* of the streams that have a struct stream_compaction */
    uint64_t compaction_changes; /* See queue_machine_compaction_changes(). */
    size_t transactional_count;  /* of the streams that have a struct stream_transactions */
    uint64_t transaction_bytes;  /* of their lists */
};

/* Returns NULL if the queue has no stream. */
static inline struct queue_stream *stream_of(const struct queue *q)
{
    return queue_parts_of(q)->stream;
}

/* Returns whether the queue has a stream that receives new messages. */
static inline bool log_is_kept(const struct queue *q)
{
    return stream_of(q) && (queue_current_settings(q)->is_log || queue_current_settings(q)->keeps);
}

/* These return the size and the age at which a segment ends. The age may be UINT64_MAX. */
uint64_t stream_segment_bytes(const struct queue_settings *s);
uint64_t stream_segment_ms(const struct queue_settings *s);
/* Returns the age limit that applies, or a negative number. */
int64_t stream_age_limit_ms(const struct queue_settings *s);
/* Returns whether the cleaner has closed the segment. */
bool stream_has_closed(const struct queue_stream *stream, const struct log_run *r);

/* Stores a consumer's offset under its name. Returns false if even the reserve has no room for a new name. */
bool log_note_offset(const struct queue_machine *m, struct queue_stream *l, struct slice name, uint64_t offset);
/* Returns true if `name` is new, and `names`, a stream's offsets or publisher references, have reached their bound. */
bool log_refuses_name(const struct queue_machine *m, const struct recall *names, struct slice name);
/* Frees the single-active-consumer groups of a deleted stream, without telling their members. */
void teams_drop(struct list *teams);

/* These apply the commands of log_command.h, team.h and replay.h. */
void log_append(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                struct effects *effects);
void log_seek(struct queue_machine *m, struct machine_port *port, const struct command *command,
              struct effects *effects);
void log_store_offset(struct queue_machine *m, const struct command *command);
void log_recall(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects);
void team_join(struct queue_machine *m, struct machine_port *port, const struct command *command,
               struct effects *effects);
void team_leave(struct machine_port *port, const struct command *command, struct effects *effects);
void replay_messages(struct queue_machine *m, const struct command *command, struct part chunk,
                     struct effects *effects);

/* These implement core/part.h. */
uint64_t log_discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects);
bool logs_exist(const struct queue_machine *m);
void logs_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void logs_restore(struct queue_machine *m, struct reader *r);
bool log_check(const struct queue *q, struct err *err);
bool teams_exist(const struct queue_machine *m);
void teams_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void teams_restore(struct queue_machine *m, struct reader *r);
void teams_digest(const struct list *teams, struct buf *b);
bool teams_check(const struct list *teams, struct err *err);

/* --- offset_gaps.c --- */

void streams_promote(struct queue_machine *m, const struct promotion *p);
/* Returns the offset that a message would get now. */
uint64_t stream_append_offset(const struct queue_machine *m, const struct queue *q);
/* Moves the stream's end to that offset. The caller must append a message at once, to a new segment. */
void stream_jump(const struct queue_machine *m, struct queue *q);
/* Leaves the gap that APPEND_PLACED asks for. The caller must append a message at once. */
void stream_skip_to(struct queue_machine *m, struct queue *q, const struct command_append *c);
/* Returns whether the stream has gaps or must jump. NULL is allowed. */
bool stream_is_forked(const struct queue_stream *stream);
void stream_encode_gaps(const struct queue_stream *stream, struct buf *b);
void stream_restore_gaps(struct queue_stream *stream, struct reader *r);

/* --- Kafka --- */

/* What the machine needs from the header of a record batch. */
struct batch_header {
    uint64_t content_hash; /* from the command */
    int64_t producer; /* negative if it is not idempotent */
    bool is_transactional; /* from the command */
    uint16_t epoch;
    uint32_t sequence, records;
    uint32_t span; /* the number of offsets */
};

/* log.c: Appends a Kafka batch, which lies in `chunk`. With `uses_append_time`, its records get the stream's time, which
 * is returned. Otherwise it returns 0. Unless `transactional_producer` is 0, the batch joins its open transaction. */
uint64_t log_put_kafka(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk,
                       bool uses_append_time, uint64_t transactional_producer);
/* log.c: Deletes the messages before `offset`, which must not be beyond the end. */
void stream_trim(struct queue_machine *m, struct queue *q, uint64_t offset);

/* partition.c: Returns false unless `batch` has the form of exactly one record batch. */
bool batch_header_read(struct slice batch, struct batch_header *h);
/* The same for a batch that may have offsets without a record. */
bool batch_header_read_sparse(struct slice batch, struct batch_header *h);
void partition_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                     struct part chunk, struct effects *effects);
bool partitions_exist(const struct queue_machine *m);
void partitions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void partitions_restore(struct queue_machine *m, struct reader *r);

/* partition_results.c: Keeps and tells the result of the port's current command, and forgets the acknowledged ones. */
void partition_results_add(struct queue_machine *m, const struct port_base *port, uint64_t acknowledged,
                           struct partition_result result, struct effects *effects);
void partition_results_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void partition_results_restore(struct queue_machine *m, struct reader *r);
bool partition_results_are_valid(const struct queue_machine *m);

/* idempotence.c: Admits or refuses a batch. With PARTITION_DONE, result->offset is where the batch belongs. Unless that
 * is before the stream's end, the caller must append the batch; otherwise it is a duplicate, and has its `append_ms`. */
enum partition_outcome idempotence_admit(struct queue_machine *m, struct queue *q, const struct batch_header *h,
                                         const struct command_partition *c, struct partition_result *result);
/* Remembers the time that the batch has got which was admitted last, for its retries. */
void idempotence_note_append_time(struct queue *q, const struct batch_header *h, uint64_t append_ms);
void idempotence_forget_stream(struct queue_machine *m, struct queue_stream *stream);
void idempotence_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void idempotence_restore(struct queue_machine *m, struct reader *r);
bool idempotence_is_valid(const struct queue_machine *m);

/* --- transactions.c --- */

/* Returns UINT64_MAX if no open transaction has a record. */
uint64_t stream_stable_offset(const struct queue_stream *stream);
/* Returns the stream's end without its open transactions, and without the aborted records at that end. */
uint64_t stream_visible_end(const struct queue_stream *stream);
/* Unless `first` is NULL, it gets the offset of the transaction's first record, or UINT64_MAX. */
bool stream_transaction_is_open(const struct queue_stream *stream, uint64_t producer, uint64_t *first);
/* These add a batch to the producer's open transaction, and keep it for the watcher of arrivals until the commit. */
void stream_transaction_add(struct queue_stream *stream, uint64_t producer, uint64_t offset, uint32_t records);
void stream_transaction_hold_arrival(struct queue_stream *stream, uint64_t producer, struct blob *bytes,
                                     const struct run_line *line);
/* Call it when the stream no longer stores any aborted record before `offset`. */
void stream_transactions_forget(struct queue_machine *m, struct queue_stream *stream, uint64_t offset);
void stream_transactions_close(struct queue_machine *m, struct queue_stream *stream);
uint64_t stream_transactions_bytes(const struct queue_stream *stream);
uint64_t streams_transaction_bytes(const struct queue_machine *m);
bool stream_transactions_exist(const struct queue_machine *m);
void stream_transactions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void stream_transactions_restore(struct queue_machine *m, struct reader *r);
/* `stream` may be NULL. */
bool stream_transactions_are_valid(const struct queue_machine *m, const struct queue_stream *stream);

/* --- restart_point.c --- */

/* Appends the fork point and the restart point of the stream `q`, whose ID is `id`, for the reply to a seek. */
void stream_put_points(const struct queue_machine *m, const struct queue *q, uint64_t id, struct buf *b);
bool restart_points_exist(const struct queue_machine *m);
void restart_points_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void restart_points_restore(struct queue_machine *m, struct reader *r);

#endif
