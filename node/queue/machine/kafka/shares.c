/* A Raft group's shares of transactions. A share is opened before its first batch or offset, and ended by the first outcome
 * that arrives from the client's node or in the coordinator's control lane. No timeout decides anything here. */
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/kafka/transactions.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/streams/streams.h"

static struct kafka_share *find_or_create(const struct kafka_call *call)
{
    const struct kafka_transactional_producer *producer = &call->step.producer;
    struct kafka_share *share = kafka_share_find(call->machine, (uint64_t)producer->id);
    if (share || kafka_transactions_are_full(call)) return share;
    return kafka_share_create(call->machine, call->command->vhost, call->command->vhost_id, producer->transactional_id,
                              (uint64_t)producer->id);
}

/* --- Opening --- */

/* The session retries both an outcome that is still on its way, and a transaction that has ended. The coordinator then says
 * what has become of that. */
int kafka_share_open(const struct kafka_call *call, struct kafka_share **share)
{
    const struct kafka_transaction_step *step = &call->step;
    struct kafka_share *s = *share = find_or_create(call);
    if (!s) return KAFKA_POLICY_VIOLATION;
    if (s->base.vhost != kafka_vhost_find(call->machine, call->command->vhost, call->command->vhost_id))
        return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    if (s->state == KAFKA_TRANSACTION_OPEN) return s->serial == step->serial ? KAFKA_OK : KAFKA_CONCURRENT_TRANSACTIONS;
    if (s->serial >= step->serial) return KAFKA_CONCURRENT_TRANSACTIONS;
    s->state = KAFKA_TRANSACTION_OPEN;
    s->serial = step->serial;
    s->epoch = step->producer.epoch;
    s->coordinator = step->coordinator;
    s->opened_ms = call->machine->now_ms;
    kafka_holder_set_timer(call->machine, &s->base, call->machine->now_ms + KAFKA_SHARE_CHECK_MS);
    return KAFKA_OK;
}

int kafka_op_share_open(struct kafka_call *call, struct buf *text)
{
    struct kafka_share *share;
    struct kafka_transaction_part part;
    int error = kafka_share_open(call, &share);
    (void)text;
    for (struct reader r = reader_of(call->step.items); !error && kafka_transaction_part_next(&r, &part);) {
        enum stream_opening result = stream_transaction_open(call->machine, part.stream, share->base.producer);
        if (result == STREAM_OPENING_NOT_FOUND) error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        if (result == STREAM_OPENING_FULL) error = KAFKA_POLICY_VIOLATION;
        if (result != STREAM_OPENING_DONE) continue;
        buf_put_le64(&share->streams, part.stream);
        kafka_holder_account(&share->base, sizeof part.stream);
    }
    return error;
}

bool kafka_share_is_open(const struct queue_machine *m, uint64_t producer)
{
    const struct kafka_share *share = kafka_share_find(m, producer);
    return share && share->state == KAFKA_TRANSACTION_OPEN;
}

/* Anybody who reads a partition sees producer IDs, so the name, which the session has authorized, must match too. */
enum partition_outcome kafka_share_admit(const struct queue_machine *m, struct slice name, uint64_t producer,
                                         uint16_t epoch)
{
    const struct kafka_share *share = kafka_share_find(m, producer);
    if (!share || !slice_equal(share->name, name) || epoch > share->epoch) return PARTITION_NOT_IN_TRANSACTION;
    if (epoch < share->epoch || share->state == KAFKA_TRANSACTION_FENCED) return PARTITION_OLD_EPOCH;
    return share->state == KAFKA_TRANSACTION_OPEN ? PARTITION_DONE : PARTITION_NOT_IN_TRANSACTION;
}

/* --- Ending --- */

static void note_outcome(struct queue_machine *m, struct kafka_share *share, uint8_t outcome)
{
    share->state = outcome;
    kafka_holder_set_timer(m, &share->base, m->now_ms + KAFKA_SHARE_KEPT_MS);
}

void kafka_share_end(struct queue_machine *m, struct kafka_share *share, uint8_t outcome)
{
    bool commits = outcome == KAFKA_TRANSACTION_COMMITTED;
    CHECK(share->state == KAFKA_TRANSACTION_OPEN);
    CHECK(outcome > KAFKA_TRANSACTION_OPEN);
    for (struct reader r = reader_of(buf_slice(&share->streams)); reader_left(&r);)
        stream_transaction_end(m, reader_le64(&r), share->base.producer, commits);
    kafka_holder_account(&share->base, -(int64_t)share->streams.size);
    buf_close(&share->streams);
    kafka_pending_end(m, share, commits);
    note_outcome(m, share, outcome);
}

/* Retention has been waiting for the transaction. */
static void end_and_apply_retention(struct queue_machine *m, struct kafka_share *share, uint8_t outcome)
{
    struct buf streams = {0};
    buf_set(&streams, buf_slice(&share->streams));
    kafka_share_end(m, share, outcome);
    for (struct reader r = reader_of(buf_slice(&streams)); reader_left(&r);) {
        struct queue *q = queue_find(m, reader_le64(&r));
        if (q) queue_stream_apply_retention(m, q);
    }
    buf_close(&streams);
}

/* An outcome can overtake the command that opens the share, and the outcome of an earlier transaction. */
static void take_outcome(struct queue_machine *m, struct kafka_share *share, uint64_t serial, uint8_t outcome)
{
    if (!share) return;
    if (share->state == KAFKA_TRANSACTION_OPEN) {
        if (share->serial == serial) end_and_apply_retention(m, share, outcome);
    } else if (share->serial < serial) {
        share->serial = serial;
        note_outcome(m, share, outcome);
    }
}

int kafka_op_share_end(struct kafka_call *call, struct buf *text)
{
    (void)text;
    take_outcome(call->machine, find_or_create(call), call->step.serial, call->step.outcome);
    return KAFKA_OK;
}

void kafka_transaction_apply_control(struct queue_machine *m, uint32_t source, const struct command_transaction *c,
                                     struct effects *effects)
{
    machine_upgrade(m, (enum machine_version)SINCE_KAFKA_TRANSACTIONS);
    if (c->op == TRANSACTION_OP_KAFKA_CHECK) kafka_id_answer_check(m, source, c, effects);
    else
        take_outcome(m, kafka_share_find(m, c->id), c->serial,
                     KAFKA_TRANSACTION_COMMITTED + (c->op - TRANSACTION_OP_KAFKA_COMMIT));
}

/* Only the logs that version 1.2 has salvaged still have open shares here. Later versions end each one before. */
void kafka_shares_salvage(struct queue_machine *m)
{
    KAFKA_FOR(kafka_share, share, &m->kafka->shares) {
        kafka_pending_end(m, share, false);
        if (share->state == KAFKA_TRANSACTION_OPEN) end_and_apply_retention(m, share, KAFKA_TRANSACTION_COMMITTED);
    }
}

/* A coordinator can lose a transaction in a forced recovery, and a delayed command can open a share after its outcome. The
 * lane to an unavailable coordinator must not grow for ever. */
void kafka_share_run_timer(struct queue_machine *m, struct kafka_share *share, struct effects *effects)
{
    if (share->state != KAFKA_TRANSACTION_OPEN) {
        kafka_holder_destroy(m, &share->base);
        return;
    }
    struct command_transaction check = {TRANSACTION_OP_KAFKA_CHECK, share->base.producer, .serial = share->serial};
    kafka_holder_set_timer(m, &share->base, m->now_ms + KAFKA_SHARE_CHECK_MS);
    if (forwarding_control_backlog(m, share->coordinator) < m->kafka->holder_count)
        forwarding_send_control(m, share->coordinator, &check, effects);
}

void queue_machine_end_kafka_share(struct queue_machine *m, const struct kafka_open_share *share, bool commits)
{
    kafka_share_end(m, kafka_share_find(m, share->producer),
                    commits ? KAFKA_TRANSACTION_COMMITTED : KAFKA_TRANSACTION_ABORTED);
}
