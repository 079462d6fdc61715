/* The coordinator of a transactional ID. One entry decides a transaction, and appends the outcome to the control lane of
 * each Raft group that has a share. Nothing here waits for those groups. */
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/kafka/transactions.h"
#include "node/queue/machine/strict_limit.h"

enum { EPOCH_MAX = INT16_MAX - 1 }; /* Kafka's clients are never given the highest one. */

static bool is_current(const struct kafka_transactional_id *id, const struct kafka_transactional_producer *producer)
{
    return !id->is_fenced && (uint64_t)producer->id == id->base.producer && producer->epoch == id->epoch;
}

/* A timeout or an operator has aborted the transaction, and no other instance has started. The producer may continue once it
 * has aborted too, because its next epoch keeps the rest of that transaction out of the next one. */
static bool may_resume(const struct kafka_transactional_id *id, const struct kafka_transaction_step *step)
{
    return step->flags & KAFKA_STEP_HAS_OWN_EPOCH && step->flags & KAFKA_STEP_OF_VERSION_1_3 && id->is_fenced &&
           !id->is_retired && (uint64_t)step->producer.id == id->base.producer && step->producer.epoch == id->epoch;
}

/* Puts the summary into the reply, and returns `error`. */
static int reply(const struct kafka_call *call, const struct kafka_transactional_id *id, int error, struct buf *text)
{
    struct buf parts = {0};
    struct kafka_transaction_summary summary = kafka_id_summary(call->machine, id, call->machine->now_ms);
    kafka_id_put_parts(id, false, &parts);
    summary.parts = buf_slice(&parts);
    kafka_transaction_summary_put(text, &summary);
    buf_close(&parts);
    return error;
}

static void send_outcome(struct queue_machine *m, uint64_t group, uint64_t producer, uint64_t serial, uint8_t outcome,
                         struct effects *effects)
{
    uint8_t op = TRANSACTION_OP_KAFKA_COMMIT + (outcome - KAFKA_TRANSACTION_COMMITTED);
    forwarding_send_control(m, (uint32_t)group, &(struct command_transaction){op, producer, .serial = serial}, effects);
}

static void begin(struct queue_machine *m, struct kafka_transactional_id *id)
{
    CHECK(!id->is_open);
    kafka_id_clear_parts(id);
    id->is_open = true;
    id->serial++;
    id->started_ms = m->now_ms;
    kafka_holder_set_timer(m, &id->base, m->now_ms + id->timeout_ms);
}

static void decide(struct queue_machine *m, struct kafka_transactional_id *id, uint8_t outcome, struct effects *effects)
{
    CHECK(id->is_open);
    id->is_open = false;
    for (size_t i = 0; i < id->part_count; i++)
        if (!i || id->parts[i].group != id->parts[i - 1].group)
            send_outcome(m, id->parts[i].group, id->base.producer, id->serial, outcome, effects);
    kafka_holder_set_timer(m, &id->base, m->now_ms + KAFKA_TRANSACTIONAL_ID_EXPIRY_MS);
    if (id->is_retired) return;
    if (id->endings[0].instance != id->instance)
        memmove(id->endings + 1, id->endings, sizeof id->endings - sizeof *id->endings);
    id->endings[0] = (struct kafka_ending){id->base.producer, id->instance, id->epoch, outcome};
}

/* The producer does not know of this abort. If it could continue, it would commit the rest of its transaction. */
static void fence(struct queue_machine *m, struct kafka_transactional_id *id, struct effects *effects)
{
    if (id->is_open) decide(m, id, KAFKA_TRANSACTION_FENCED, effects);
    id->is_fenced = true;
    id->former_producer = 0;
}

/* Flink takes the epoch 0 for an ID that was never used, so a retired producer ID does not reset it. */
static void raise_epoch(const struct kafka_call *call, struct kafka_transactional_id *id)
{
    if (id->is_retired || id->epoch >= EPOCH_MAX) kafka_id_set_producer(call->machine, id, call->step.spare_producer);
    id->epoch = (int16_t)(id->epoch >= EPOCH_MAX ? 0 : id->epoch + 1);
    id->is_retired = id->is_fenced = false;
}

/* --- InitProducerId --- */

static int create(struct kafka_call *call, struct buf *text)
{
    const struct command_kafka_group *c = call->command;
    if (kafka_transactions_are_full(call)) return KAFKA_POLICY_VIOLATION;
    /* A shortage of memory can pass, and clients retry this error. */
    if (queue_machine_limits_vhost(call->machine, STATE_OFFSETS, c->vhost)) return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    struct kafka_transactional_id *id = kafka_id_create(call->machine, c->vhost, c->vhost_id,
                                                        call->step.producer.transactional_id, call->step.spare_producer);
    id->instance = 1;
    id->timeout_ms = call->step.timeout_ms;
    kafka_holder_set_timer(call->machine, &id->base, call->machine->now_ms + KAFKA_TRANSACTIONAL_ID_EXPIRY_MS);
    return reply(call, id, KAFKA_OK, text);
}

int kafka_op_init_producer(struct kafka_call *call, struct buf *text)
{
    const struct kafka_transactional_producer *asking = &call->step.producer;
    struct kafka_transactional_id *id = kafka_id_find(call);
    if (!asking->transactional_id.size) return KAFKA_INVALID_REQUEST;
    if (!id) return create(call, text);
    bool is_new_instance = asking->id <= 0;
    if (!is_new_instance && (uint64_t)asking->id == id->former_producer && asking->epoch == id->former_epoch)
        return reply(call, id, KAFKA_OK, text);
    if (!is_new_instance && !is_current(id, asking)) return KAFKA_PRODUCER_FENCED;
    if (is_new_instance && call->step.serial != id->instance) return reply(call, id, KAFKA_TRANSACTION_OUTDATED, text);
    fence(call->machine, id, call->effects);
    raise_epoch(call, id);
    id->instance++;
    id->timeout_ms = call->step.timeout_ms;
    id->former_producer = is_new_instance ? 0 : (uint64_t)asking->id;
    id->former_epoch = asking->epoch;
    kafka_holder_set_timer(call->machine, &id->base, call->machine->now_ms + KAFKA_TRANSACTIONAL_ID_EXPIRY_MS);
    return reply(call, id, KAFKA_OK, text);
}

/* --- AddPartitionsToTxn and AddOffsetsToTxn --- */

static int check_parts(const struct kafka_call *call, struct kafka_transactional_id *id)
{
    struct kafka_transaction_part part;
    size_t count = id->is_open ? id->part_count : 0;
    for (struct reader r = reader_of(call->step.items); kafka_transaction_part_next(&r, &part);) {
        if (id->is_open && !kafka_id_lacks_part(id, part, false)) continue;
        if (call->step.flags & KAFKA_STEP_ONLY_VERIFIES) return KAFKA_INVALID_TXN_STATE;
        if (++count > KAFKA_TRANSACTION_PARTS_MAX || kafka_transactions_are_full(call)) return KAFKA_POLICY_VIOLATION;
        if (forwarding_control_backlog(call->machine, (uint32_t)part.group) >= CONTROL_BACKLOG_MAX)
            return KAFKA_CONCURRENT_TRANSACTIONS;
    }
    return KAFKA_OK;
}

/* Offsets can be late only if their instance has ended a transaction. */
static bool is_outdated(const struct kafka_transactional_id *id, const struct kafka_transaction_step *step)
{
    if (step->flags & KAFKA_STEP_ONLY_VERIFIES) return step->serial < id->serial && id->endings[0].instance == id->instance;
    return !(step->flags & KAFKA_STEP_HAS_OWN_EPOCH) && step->serial != id->serial + !id->is_open;
}

int kafka_op_add_to_transaction(struct kafka_call *call, struct buf *text)
{
    const struct kafka_transaction_step *step = &call->step;
    struct kafka_transactional_id *id = kafka_id_find(call);
    struct kafka_transaction_part part;
    if (!id) return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    if (may_resume(id, step)) return KAFKA_TRANSACTION_ABORTABLE;
    if (!is_current(id, &step->producer)) return KAFKA_PRODUCER_FENCED;
    if (is_outdated(id, step)) return reply(call, id, KAFKA_TRANSACTION_OUTDATED, text);
    int error = check_parts(call, id);
    if (error) return error;
    if (!id->is_open && step->items.size) begin(call->machine, id);
    for (struct reader r = reader_of(step->items); kafka_transaction_part_next(&r, &part);)
        kafka_id_lacks_part(id, part, true);
    return reply(call, id, KAFKA_OK, text);
}

/* --- EndTxn --- */

static int forgotten(const struct kafka_transaction_step *step)
{
    return step->flags & KAFKA_STEP_OF_VERSION_1_3 ? KAFKA_TRANSACTION_FORGOTTEN : KAFKA_INVALID_TXN_STATE;
}

static int resume(const struct kafka_call *call, struct kafka_transactional_id *id, struct buf *text)
{
    CHECK(!id->is_open);
    id->endings[0].outcome = KAFKA_TRANSACTION_ABORTED; /* The producer may repeat its request. */
    raise_epoch(call, id);
    return reply(call, id, KAFKA_OK, text);
}

/* Answers a request whose transaction is not open. The present epoch has an ending if it has ended any transaction. */
static int repeat_outcome(const struct kafka_call *call, const struct kafka_transactional_id *id, struct buf *text)
{
    const struct kafka_transactional_producer *asking = &call->step.producer;
    bool commits = call->step.outcome == KAFKA_TRANSACTION_COMMITTED;
    for (const struct kafka_ending *e = id->endings; e < id->endings + KAFKA_ENDINGS_KEPT && e->producer; e++) {
        if (e->producer != (uint64_t)asking->id || e->epoch != asking->epoch) continue;
        if (e->outcome == KAFKA_TRANSACTION_FENCED) return KAFKA_PRODUCER_FENCED;
        if (e->outcome != call->step.outcome) return KAFKA_INVALID_TXN_STATE;
        /* A former instance must not learn its successor's epoch. */
        return e->instance == id->instance && !id->is_fenced ? reply(call, id, KAFKA_OK, text) : KAFKA_OK;
    }
    if (commits) return is_current(id, asking) ? KAFKA_INVALID_TXN_STATE : forgotten(&call->step);
    return is_current(id, asking) ? KAFKA_OK : KAFKA_PRODUCER_FENCED;
}

int kafka_op_end_transaction(struct kafka_call *call, struct buf *text)
{
    const struct kafka_transaction_step *step = &call->step;
    struct kafka_transactional_id *id = kafka_id_find(call);
    bool commits = step->outcome == KAFKA_TRANSACTION_COMMITTED, has_own_epoch = step->flags & KAFKA_STEP_HAS_OWN_EPOCH;
    if (!id) return commits ? forgotten(step) : KAFKA_INVALID_PRODUCER_ID_MAPPING;
    if (may_resume(id, step)) return commits ? KAFKA_TRANSACTION_ABORTABLE : resume(call, id, text);
    if (!is_current(id, &step->producer)) return repeat_outcome(call, id, text);
    if (!has_own_epoch && step->serial != id->serial) return reply(call, id, KAFKA_TRANSACTION_OUTDATED, text);
    /* Such a producer cannot know whether its first batch has opened the transaction, or still will. */
    if (!id->is_open && has_own_epoch && !commits) begin(call->machine, id);
    if (!id->is_open) return repeat_outcome(call, id, text);
    decide(call->machine, id, step->outcome, call->effects);
    if (has_own_epoch) raise_epoch(call, id);
    return reply(call, id, KAFKA_OK, text);
}

/* --- Without the producer --- */

int kafka_op_abort_transaction(struct kafka_call *call, struct buf *text)
{
    struct kafka_transactional_id *id = kafka_id_find(call);
    (void)text;
    if (!id || !id->is_open || (call->step.serial && call->step.serial != id->serial))
        return KAFKA_TRANSACTIONAL_ID_NOT_FOUND;
    fence(call->machine, id, call->effects);
    return KAFKA_OK;
}

void kafka_id_run_timer(struct queue_machine *m, struct kafka_transactional_id *id, struct effects *effects)
{
    if (id->is_open) fence(m, id, effects);
    else kafka_holder_destroy(m, &id->base);
}

/* If an earlier transaction is committed, that outcome is further ahead in the same lane, and the share ignores this one. */
void kafka_id_answer_check(struct queue_machine *m, uint32_t participant, const struct command_transaction *check,
                           struct effects *effects)
{
    const struct kafka_transactional_id *id = map_u64_get(&m->kafka->ids_by_producer, check->id);
    bool is_last = id && id->serial == check->serial;
    if (is_last && id->is_open) return;
    bool is_known = is_last && id->endings[0].producer == check->id;
    send_outcome(m, participant, check->id, check->serial, is_known ? id->endings[0].outcome : KAFKA_TRANSACTION_FENCED,
                 effects);
}

/* An open transaction may have lost records that its producer has sent, so it must not commit. Its timer aborts it, because
 * only an entry can wake the lanes. A producer's last commit may be one that is lost, so no outcome can be confirmed. */
void kafka_transactions_fork(struct queue_machine *m)
{
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        KAFKA_FOR(kafka_transactional_id, id, &v->transactional_ids) {
            id->is_fenced = id->is_retired = true;
            id->former_producer = 0;
            memset(id->endings, 0, sizeof id->endings);
            if (id->is_open) kafka_holder_set_timer(m, &id->base, m->now_ms);
        }
    }
}
