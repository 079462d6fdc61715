/* Unsettled deliveries, and the outcomes that consumers give them. */
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/amqp10_delivery.h"
#include "node/queue/machine/annotations.h"

/* An outcome as the queue understands it. */
struct outcome {
    struct amqp10_state state;
    uint8_t settlement; /* enum settle_outcome */
    uint64_t deliver_at_ms;
    struct buf annotations;
};

void amqp10_flush_settlement(struct amqp10_session *s)
{
    const struct backend *backend = s->connection->backend;
    struct amqp10_settlement p = s->settlement;
    s->settlement.group = 0;
    /* Credit does not depend on acknowledgements, so the backend may batch any number of them. */
    uint32_t spare = p.outcome == SETTLE_ACK ? UINT32_MAX : 0;
    if (p.group && s->channel) backend->settle(backend->self, s->channel, p.group, p.first, p.last, p.outcome, spare);
}

void amqp10_settle(struct amqp10_session *s, uint32_t group, uint64_t dseq, uint8_t outcome)
{
    struct amqp10_settlement *pending = &s->settlement;
    if (!group) return;
    if (pending->group == group && pending->outcome == outcome && pending->last + 1 == dseq) {
        pending->last = dseq;
        return;
    }
    amqp10_flush_settlement(s);
    *pending = (struct amqp10_settlement){dseq, dseq, group, outcome};
}

void amqp10_unsettled_add(struct amqp10_link *link, uint32_t id, uint32_t group, uint64_t dseq)
{
    struct amqp10_session *s = link->session;
    /* An outcome changes nothing in a stream, so some clients never send one, and no consumer timeout stops them. */
    if (!group && s->unsettled.count >= AMQP10_STREAM_UNSETTLED_MAX) return;
    struct amqp10_unsettled *u = mem_alloc(sizeof *u);
    *u = (struct amqp10_unsettled){.link = link, .dseq = dseq, .id = id, .group = group};
    list_init(&u->held);
    list_append(&s->oldest_first, &u->order);
    map_u64_set(&s->unsettled, id, u);
}

static void forget(struct amqp10_session *s, struct amqp10_unsettled *u)
{
    map_u64_remove(&s->unsettled, u->id);
    list_remove(&u->order);
    mem_free(u);
}

/* --- Outcomes --- */

/* Returns NULL, or a constant text that says what is invalid. The caller closes `o->annotations` in either case. */
static const char *read_outcome(struct slice encoded, struct outcome *o)
{
    struct amqp10_value v;
    *o = (struct outcome){.settlement = SETTLE_RELEASE};
    if (!amqp10_state_read(encoded, &o->state) || o->state.code > AMQP10_MODIFIED) return "unknown outcome";
    if (o->state.code == AMQP10_ACCEPTED) o->settlement = SETTLE_ACK;
    else if (o->state.code == AMQP10_REJECTED || o->state.undeliverable_here) o->settlement = SETTLE_REJECT;
    else if (o->state.delivery_failed) o->settlement = SETTLE_FAIL;
    struct reader r = reader_of(o->state.message_annotations);
    if (!amqp10_next(&r, &v)) return NULL;
    const char *error = amqp10_delivery_convert_annotations(&o->annotations, v.bytes);
    bool has_time = amqp10_fields_find(o->state.message_annotations, "x-opt-delivery-time", &v) &&
                    (v.type == AMQP10_TIMESTAMP || v.type == AMQP10_LONG || v.type == AMQP10_ULONG);
    if (has_time && v.integer > 0 && o->settlement != SETTLE_REJECT) o->deliver_at_ms = (uint64_t)v.integer;
    return error;
}

static void count_ack(struct amqp10_session *s, const struct amqp10_unsettled *u)
{
    const struct backend *backend = s->connection->backend;
    struct session_queue_counts *counts = u->link ? counts_queue(&s->counts, u->link->counts) : NULL;
    s->stats.ack++;
    if (counts) counts->ack++;
    if (u->link && !u->group) backend->count_reads(backend->self, u->link->queue, &(struct backend_reads){.ack = 1});
}

static void apply(struct amqp10_session *s, struct amqp10_unsettled *u, const struct outcome *o)
{
    const struct backend *backend = s->connection->backend;
    if (o->annotations.size && u->group && s->channel) {
        struct command_modify modify = {o->settlement, u->dseq, u->dseq, o->deliver_at_ms, buf_slice(&o->annotations)};
        amqp10_flush_settlement(s);
        backend->modify(backend->self, s->channel, u->group, &modify);
    } else {
        amqp10_settle(s, u->group, u->dseq, o->settlement);
    }
    if (o->settlement == SETTLE_ACK) count_ack(s, u);
    forget(s, u);
}

/* After a rollback, a delivery that the client has not settled stays with it, as part 4.4.4 of the standard says. */
void amqp10_unsettled_discharge(struct amqp10_session *s, struct amqp10_unsettled *u, bool commit)
{
    struct buf encoded = u->outcome;
    struct outcome o = {.settlement = SETTLE_FAIL};
    bool client_has_it = u->link && !u->client_settled;
    u->outcome = (struct buf){0};
    list_remove(&u->held);
    if (commit) CHECK(!read_outcome(buf_slice(&encoded), &o));
    if (commit && client_has_it)
        amqp10_send_disposition(s, false, u->id, u->id, &(struct amqp10_state){.code = o.state.code});
    if (commit || !client_has_it) apply(s, u, &o);
    buf_close(&o.annotations);
    buf_close(&encoded);
}

static bool may_be_taken_back(const struct amqp10_session *s, uint32_t id)
{
    return s->has_taken_back && s->last_taken_back - id <= INT32_MAX;
}

void amqp10_link_release_unsettled(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    LIST_FOR_SAFE(&s->oldest_first, order) {
        struct amqp10_unsettled *u = LIST_ITEM(order, struct amqp10_unsettled, order);
        if (u->link != link) continue;
        u->link = NULL;
        if (!list_empty(&u->held)) {
            /* The queue has taken the message back, so a commit could publish but not acknowledge. */
            if (link->timed_out) amqp10_transaction_doom(s, u->transaction, "a delivery exceeded the consumer timeout");
            continue;
        }
        if (link->timed_out && s->channel)
            amqp10_send_disposition(s, false, u->id, u->id, &(struct amqp10_state){.code = AMQP10_RELEASED});
        if (u->group && !may_be_taken_back(s, u->id)) {
            s->has_taken_back = true;
            s->last_taken_back = u->id;
        }
        amqp10_settle(s, u->group, u->dseq, SETTLE_RELEASE);
        forget(s, u);
    }
}

/* --- Dispositions --- */

/* A disposition frame that is being applied. */
struct disposing {
    struct amqp10_session *s;
    bool settled, is_terminal, is_transactional;
    struct amqp10_transaction *transaction; /* NULL: none, or one that is not open. */
    struct slice encoded;
    struct outcome outcome;
};

static void dispose(const struct disposing *d, struct amqp10_unsettled *u)
{
    bool removes = d->outcome.settlement == SETTLE_ACK || d->outcome.settlement == SETTLE_REJECT;
    u->client_settled |= d->settled;
    if (!list_empty(&u->held)) return;
    if (d->transaction && d->is_terminal) amqp10_transaction_hold_outcome(d->transaction, u, d->encoded, removes);
    else if (!d->is_transactional && (d->is_terminal || d->settled)) apply(d->s, u, &d->outcome);
    else if (d->settled) apply(d->s, u, &(struct outcome){.settlement = SETTLE_RELEASE});
}

/* Returns false if a delivery in the range is not unsettled. */
static bool dispose_range(const struct disposing *d, uint32_t first, uint32_t span)
{
    struct amqp10_session *s = d->s;
    uint64_t found = 0;
    if (span < s->unsettled.count) {
        for (uint32_t i = 0; i <= span; i++) {
            struct amqp10_unsettled *u = map_u64_get(&s->unsettled, (uint32_t)(first + i));
            found += u != NULL;
            if (u) dispose(d, u);
        }
        return found > span;
    }
    LIST_FOR_SAFE(&s->oldest_first, order) {
        struct amqp10_unsettled *u = LIST_ITEM(order, struct amqp10_unsettled, order);
        if (u->id - first <= span) dispose(d, u);
    }
    return false; /* The range is larger than the number of unsettled deliveries. */
}

enum amqp10_progress amqp10_on_disposition(struct amqp10_session *s, const struct amqp10_disposition *disposition)
{
    struct disposing d = {.s = s, .settled = disposition->settled, .encoded = disposition->state};
    uint32_t first = disposition->first, last = disposition->last.present ? disposition->last.value : first;
    struct amqp10_state state;
    if (!disposition->is_receiver) return AMQP10_DONE; /* The client has settled what it sent. */
    if (last - first > INT32_MAX) return amqp10_session_end(s, FAULT(CONDITION_INVALID_FIELD, "last is before first"));
    if (amqp10_state_read(d.encoded, &state) && state.code == AMQP10_TRANSACTIONAL_STATE) {
        d.is_transactional = true;
        d.transaction = map_u64_get(&s->transactions, amqp10_transaction_number(state.txn_id));
        d.encoded = state.outcome;
        if (!d.transaction)
            amqp10_transaction_doom(s, amqp10_transaction_number(state.txn_id), "another session has used it");
    }
    const char *error = read_outcome(d.encoded, &d.outcome);
    d.is_terminal = d.outcome.state.code >= AMQP10_ACCEPTED;
    if (error) {
        bool is_known = d.outcome.state.code == AMQP10_MODIFIED;
        amqp10_session_end(
            s, (struct amqp10_fault){is_known ? CONDITION_INVALID_FIELD : CONDITION_NOT_IMPLEMENTED, error});
    } else {
        if (!dispose_range(&d, first, last - first) && d.transaction && d.is_terminal && may_be_taken_back(s, first))
            amqp10_transaction_doom(s, amqp10_transaction_number(state.txn_id),
                                    "a delivery had returned to its queue, for example after the consumer timeout");
        if (!d.settled && d.is_terminal && !d.is_transactional)
            amqp10_send_disposition(s, false, first, last, &(struct amqp10_state){.code = d.outcome.state.code});
    }
    buf_close(&d.outcome.annotations);
    return AMQP10_DONE;
}
