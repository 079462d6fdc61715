#include "node/queue/machine/credit.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"

enum { CREDIT_DRAIN = 1, CREDIT_PAYLOAD_SIZE = 17 };

void command_credit_encode(struct chunk_writer *w, const struct command_credit *c)
{
    CHECK(c->request);
    chunk_writer_begin_command(w, 0, COMMAND_CREDIT, CREDIT_PAYLOAD_SIZE);
    buf_put_le32(&w->bytes, c->consumer);
    buf_put_le32(&w->bytes, c->request);
    buf_put_le64(&w->bytes, c->limit);
    buf_put_u8(&w->bytes, c->drain ? CREDIT_DRAIN : 0);
}

static bool command_credit_decode(struct slice payload, struct command_credit *c)
{
    struct reader r = reader_of(payload);
    c->consumer = reader_le32(&r);
    c->request = reader_le32(&r);
    c->limit = reader_le64(&r);
    uint8_t flags = reader_u8(&r);
    c->drain = flags & CREDIT_DRAIN;
    return !r.failed && !reader_left(&r) && c->request && flags <= CREDIT_DRAIN;
}

static bool is_active(const struct consumer *c)
{
    return !queue_has_single_active(c->queue) || c->queue->active == c;
}

void credit_tell(struct consumer *c, struct effects *effects)
{
    if (!effects || !(c->flags & ATTACH_CREDIT)) return;
    struct effect *e = effects_add(effects, EFFECT_CREDIT, c->port->base.id);
    c->credit.told_active = is_active(c);
    e->code = (queue_has_single_active(c->queue) ? CREDIT_SINGLE_ACTIVE : 0) | (is_active(c) ? CREDIT_ACTIVE : 0);
    e->consumer = c->id;
    e->number = c->credit.answered;
    e->dseq = c->port->next_dseq - 1;
    e->credit.ready = c->queue->ready;
    e->credit.delivered = c->credit.delivered;
}

/* A new leader need not know what its predecessor has told: every port says hello to it, and is told everything. */
void credit_tell_active(struct queue *q, struct effects *effects)
{
    if (!effects) return;
    q->active_changed = false;
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (c->credit.told_active != is_active(c)) credit_tell(c, effects);
    }
}

void credit_continue_drain(struct consumer *c, struct effects *effects)
{
    struct credit *credit = &c->credit;
    CHECK(credit->draining);
    CHECK(credit->delivered <= credit->limit);
    if (credit->delivered < credit->limit && c->queue->ready &&
        (!port_has_room(c->port, c->queue) || selection_is_searching(c)))
        return;
    /* A client that polls must not take the queue for empty while the next message only waits for its retry. */
    if (credit->delivered < credit->limit && is_active(c) && retry_holds_queue(c->queue)) return;
    credit->limit = credit->delivered;
    credit->answered = credit->draining;
    credit->draining = 0;
    credit_tell(c, effects);
}

void credit_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects)
{
    struct command_credit wanted;
    struct consumer *c = command_credit_decode(command->payload, &wanted) ? consumer_find(port, wanted.consumer) : NULL;
    if (!c || !(c->flags & ATTACH_CREDIT)) return; /* Its attach was refused, or it has been cancelled. */
    c->credit.limit = wanted.limit > c->credit.delivered ? wanted.limit : c->credit.delivered;
    c->credit.draining = wanted.drain ? wanted.request : 0;
    port->may_have_backlog |= wanted.drain;
    queue_mark_changed(m, c->queue);
    queues_deliver_changed(m, effects);
    if (wanted.drain) {
        if (c->credit.draining) credit_continue_drain(c, effects); /* The end of a retry may have answered it. */
    } else {
        c->credit.answered = wanted.request;
        credit_tell(c, effects);
    }
}

void credit_encode(const struct credit *credit, struct buf *b)
{
    buf_put_varint(b, credit->delivered);
    buf_put_varint(b, credit->limit);
    buf_put_le32(b, credit->answered);
    buf_put_le32(b, credit->draining);
}

void credit_decode(struct credit *credit, struct reader *r)
{
    credit->delivered = reader_varint(r);
    credit->limit = reader_varint(r);
    credit->answered = reader_le32(r);
    credit->draining = reader_le32(r);
    if (credit->delivered > credit->limit) reader_fail(r);
}
