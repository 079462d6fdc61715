/* Unsettled deliveries, and the outcomes that consumers give them. */
#include "node/formats/amqp/link_extension.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/amqp10_delivery.h"
#include "node/protocols/rules/link_claim.h"
#include "node/queue/machine/annotations.h"
#include "router/parking.h"

enum { DEAD_LETTER_PAUSE_MS = 60000 /* until a dead letter that a client has given up on is delivered again */ };

/* An outcome as the queue understands it. */
struct outcome {
    struct amqp10_state state;
    uint8_t settlement; /* enum settle_outcome */
    uint64_t deliver_at_ms;
    struct buf annotations;
};

/* What the owner of an unacknowledged entry is. */
enum { OWNER_LINK, OWNER_TRANSACTION /* a struct amqp10_unsettled */ };

/* Delivery IDs wrap around, and tags do not. Tags begin at 2^32, so that IDs before the first have one too. */
static uint64_t tag_of(const struct amqp10_session *s, uint32_t id)
{
    return (uint64_t)UINT32_MAX + 1 + s->delivered + (uint64_t)(int32_t)(id - (uint32_t)s->delivered);
}

void amqp10_settle(struct amqp10_session *s, uint32_t group, uint64_t dseq, uint8_t outcome)
{
    if (s->channel) deliveries_settle(&s->deliveries, group, dseq, outcome);
}

uint32_t amqp10_begin_delivery(struct amqp10_link *link, uint32_t group, uint64_t dseq)
{
    struct amqp10_session *s = link->session;
    struct unacked *unacked = &s->deliveries.unacked;
    uint32_t id = (uint32_t)s->delivered++;
    /* An outcome changes nothing in a stream, so some clients never send one, and no consumer timeout stops them. */
    if (link->settle_mode != AMQP10_SEND_SETTLED && (group || unacked->live < DELIVERIES_UNBOUNDED_MAX))
        unacked_push(unacked,
                     (struct unacked_entry){tag_of(s, id), dseq, group, link->counts, OWNER_LINK, .owner = link});
    return id;
}

/* The client has processed the deliveries in its open transactions, and a rollback counts as their failure. */
void amqp10_session_leave(struct amqp10_session *s)
{
    if (!s->channel) return;
    UNACKED_FOR(&s->deliveries.unacked, e, 0, UINT64_MAX) {
        if (e->kind == OWNER_TRANSACTION) amqp10_settle(s, e->group, e->dseq, SETTLE_FAIL);
    }
    deliveries_leave(&s->deliveries, CLOSE_FAILS_NONE);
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

static void tell_queue(struct amqp10_session *s, const struct unacked_entry *u, const struct outcome *o)
{
    const struct backend *backend = s->connection->backend;
    if ((o->annotations.size || o->deliver_at_ms) && u->group && s->channel) {
        struct command_modify modify = {o->settlement, u->dseq, u->dseq, o->deliver_at_ms, buf_slice(&o->annotations)};
        deliveries_flush(&s->deliveries);
        backend->modify(backend->self, s->channel, u->group, &modify);
    } else {
        amqp10_settle(s, u->group, u->dseq, o->settlement);
    }
}

static void forget(struct amqp10_session *s, struct unacked_entry *u, const struct outcome *o)
{
    const struct amqp10_link *link = u->owner;
    const struct backend *backend = s->connection->backend;
    unacked_take(&s->deliveries.unacked, u);
    if (o->settlement != SETTLE_ACK) return;
    deliveries_count_ack(&s->deliveries, u);
    if (link && !u->group && amqp10_link_reads_stream(link))
        backend->count_reads(backend->self, link->queue, &(struct backend_reads){.ack = 1});
}

static void apply(struct amqp10_session *s, struct unacked_entry *u, const struct outcome *o)
{
    tell_queue(s, u, o);
    forget(s, u, o);
}

void amqp10_unsettled_offer(struct amqp10_session *s, struct amqp10_unsettled *u)
{
    struct outcome o;
    CHECK(!read_outcome(buf_slice(&u->outcome), &o));
    tell_queue(s, unacked_find(&s->deliveries.unacked, u->tag), &o);
    u->is_offered = true;
    buf_close(&o.annotations);
}

/* After a rollback, a delivery that the client has not settled stays with it, as part 4.4.4 of the standard says. */
void amqp10_unsettled_discharge(struct amqp10_session *s, struct amqp10_unsettled *u, bool commit)
{
    struct unacked_entry *e = unacked_find(&s->deliveries.unacked, u->tag);
    uint32_t id = (uint32_t)u->tag;
    struct outcome o = {.settlement = SETTLE_FAIL};
    bool client_has_it = u->link && !u->client_settled;
    e->kind = OWNER_LINK;
    e->owner = u->link;
    list_remove(&u->held);
    if (commit) CHECK(!read_outcome(buf_slice(&u->outcome), &o));
    if (commit && client_has_it)
        amqp10_send_disposition(s, AMQP10_AS_SENDER, id, id, &(struct amqp10_state){.code = o.state.code});
    if (commit && u->is_offered) forget(s, e, &o);
    else if (commit || !client_has_it) apply(s, e, &o);
    buf_close(&o.annotations);
    buf_close(&u->outcome);
    mem_free(u);
}

static bool may_be_taken_back(const struct amqp10_session *s, uint32_t id)
{
    return s->has_taken_back && s->last_taken_back - id <= INT32_MAX;
}

void amqp10_link_release_unsettled(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    UNACKED_FOR(&s->deliveries.unacked, e, 0, UINT64_MAX) {
        struct amqp10_unsettled *u = e->kind == OWNER_TRANSACTION ? e->owner : NULL;
        uint32_t id = (uint32_t)e->tag;
        if ((u ? u->link : e->owner) != link) continue;
        if (u) {
            u->link = NULL;
            /* The queue has taken the message back, so a commit could publish but not acknowledge. */
            if (link->timed_out) amqp10_transaction_doom(s, u->transaction, "a delivery exceeded the consumer timeout");
            continue;
        }
        if (link->timed_out && s->channel)
            amqp10_send_disposition(s, AMQP10_AS_SENDER, id, id, &(struct amqp10_state){.code = AMQP10_RELEASED});
        if (e->group && !may_be_taken_back(s, id)) {
            s->has_taken_back = true;
            s->last_taken_back = id;
        }
        apply(s, e, &(struct outcome){.settlement = SETTLE_RELEASE});
    }
}

/* --- Dispositions --- */

/* A disposition frame that is being applied. */
struct disposing {
    struct amqp10_session *s;
    bool settled, is_terminal, is_transactional;
    bool settles_second;                    /* One of the deliveries is on a link with that mode. */
    bool lacks_memory;                      /* The rest of the range has not got the outcome. */
    struct amqp10_transaction *transaction; /* NULL: none, or one that is not open. */
    struct slice encoded;
    struct outcome outcome;
};

static bool is_last_queue(const struct amqp10_link *link)
{
    struct slice name = amqp10_name_slice(&link->queue_name);
    struct amqp_value exchange;
    if (!parking_is_queue(name)) return false;
    const struct queue_record *queue = access_find_queue(&link->session->connection->principal, name);
    return queue && !amqp_table_find(queue->arguments, "x-dead-letter-exchange", &exchange);
}

/* Qpid JMS gives up on a message without asking the application, for example after many deliveries. That must not delete
 * a dead letter, and returning it at once would make the client loop. The result borrows the annotations. */
static struct outcome spare_dead_letter(const struct amqp10_link *link, struct outcome o)
{
    if (o.settlement != SETTLE_REJECT || o.state.code != AMQP10_MODIFIED || !is_last_queue(link)) return o;
    o.settlement = SETTLE_FAIL;
    o.deliver_at_ms = session_wall_ms(link->session->connection->principal.settings) + DEAD_LETTER_PAUSE_MS;
    return o;
}

/* Returns false unless the outcome is a shovel's request to park the message (node/formats/amqp/link_extension.h). */
static bool park(struct amqp10_session *s, struct unacked_entry *e, const struct outcome *o)
{
    const struct amqp10_connection *c = s->connection;
    struct amqp10_value text, flag;
    struct slice annotations = o->state.message_annotations;
    if (!o->annotations.size || !amqp10_fields_find(annotations, AMQP_LINK_PARK_DESTINATION, &text)) return false;
    if (text.type != AMQP10_STRING || text.bytes.size > UINT8_MAX || !e->group || !s->channel) return false;
    if (!amqp10_shovel_id(c) || !link_claim_may_park(&c->principal)) return false;
    bool is_unroutable =
        amqp10_fields_find(annotations, AMQP_LINK_PARK_UNROUTABLE, &flag) && flag.type == AMQP10_BOOLEAN && flag.boolean;
    deliveries_flush(&s->deliveries);
    link_claim_park(&c->principal, s->channel, e->group, e->dseq, is_unroutable, text.bytes);
    forget(s, e, o);
    return true;
}

static void dispose(struct disposing *d, struct unacked_entry *e)
{
    bool removes = d->outcome.settlement == SETTLE_ACK || d->outcome.settlement == SETTLE_REJECT;
    if (e->kind == OWNER_TRANSACTION) {
        ((struct amqp10_unsettled *)e->owner)->client_settled |= d->settled;
    } else if (d->transaction && d->is_terminal) {
        struct amqp10_unsettled *u = mem_alloc(sizeof *u);
        *u = (struct amqp10_unsettled){.link = e->owner, .tag = e->tag, .client_settled = d->settled};
        e->kind = OWNER_TRANSACTION;
        e->owner = u;
        amqp10_transaction_hold_outcome(d->transaction, u, d->encoded, removes);
    } else if (!d->is_transactional && (d->is_terminal || d->settled)) {
        d->settles_second |= ((const struct amqp10_link *)e->owner)->settles_second;
        struct outcome outcome = spare_dead_letter(e->owner, d->outcome);
        if (!park(d->s, e, &outcome)) apply(d->s, e, &outcome);
    } else if (d->settled) {
        apply(d->s, e, &(struct outcome){.settlement = SETTLE_RELEASE});
    }
}

/* Each further delivery takes a copy of the annotations, which flow control cannot bound. A transaction accounts for its own. */
static bool may_copy_annotations(const struct disposing *d)
{
    const struct backend *backend = d->s->connection->backend;
    if (!d->outcome.annotations.size || d->is_transactional || !backend->admits_annotations) return true;
    return backend->admits_annotations(backend->self);
}

/* Returns false if a delivery in the range is not unsettled. */
static bool dispose_range(struct disposing *d, uint32_t first, uint32_t span)
{
    uint64_t found = 0, tag = tag_of(d->s, first);
    UNACKED_FOR(&d->s->deliveries.unacked, e, tag, tag + span) {
        d->lacks_memory = found++ && !may_copy_annotations(d);
        if (d->lacks_memory) break;
        dispose(d, e);
    }
    return found > span;
}

enum amqp10_progress amqp10_on_disposition(struct amqp10_session *s, const struct amqp10_disposition *disposition)
{
    struct disposing d = {.s = s, .settled = disposition->settled, .encoded = disposition->state};
    uint32_t first = disposition->first, last = disposition->last.present ? disposition->last.value : first;
    struct amqp10_state state;
    if (!disposition->is_receiver) return AMQP10_DONE; /* The client has settled what it sent. */
    if (!d.settled && confirms_full(&s->publisher.confirms)) return AMQP10_BLOCKED;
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
        if (d.lacks_memory)
            amqp10_session_end(s, FAULT(CONDITION_LIMIT_EXCEEDED, "there is no memory for the annotations of so many "
                                                                  "deliveries at once; settle them one by one"));
        else if (!d.settled && d.settles_second) amqp10_settle_when_committed(s, first, last, d.outcome.state.code);
        else if (!d.settled && d.is_terminal && !d.is_transactional)
            amqp10_send_disposition(s, AMQP10_AS_SENDER, first, last,
                                    &(struct amqp10_state){.code = d.outcome.state.code});
    }
    buf_close(&d.outcome.annotations);
    return AMQP10_DONE;
}
