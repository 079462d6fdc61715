#include "node/queue/machine/queues/private.h"

enum { LINK_ORDERED = 1, LINK_REFUSING = 2, LINK_PAYLOAD_SIZE = 9 };

void command_link_encode(struct chunk_writer *w, uint64_t id, bool ordered)
{
    CHECK(id);
    chunk_writer_begin_command(w, 0, COMMAND_LINK, LINK_PAYLOAD_SIZE);
    buf_put_le64(&w->bytes, id);
    buf_put_u8(&w->bytes, ordered ? LINK_ORDERED : 0);
}

void link_port_apply(struct queue_machine *m, struct machine_port *port, const struct command *command)
{
    struct reader r = reader_of(command->payload);
    uint64_t id = reader_le64(&r);
    uint8_t flags = reader_u8(&r);
    if (r.failed || reader_left(&r) || !id) return;
    machine_upgrade(m, MACHINE_VERSION_LINKS);
    port->link = (struct link_port){.id = id, .ordered = flags & LINK_ORDERED};
}

static void release(struct queue_machine *m, struct machine_port *previous, const struct queue *q,
                    struct effects *effects)
{
    CHECK(previous->link.id);
    const struct unacked_item *item;
    LIST_FOR_SAFE(&previous->consumers, at) {
        struct consumer *c = LIST_ITEM(at, struct consumer, port_link);
        if (c->queue != q) continue;
        consumer_tell_cancelled(c, 0, effects);
        consumer_remove(m, c, effects);
    }
    for (uint64_t dseq = 0; (item = unacked_next(previous, &dseq));)
        if (item->queue == q->id) settle_range(m, previous, dseq, dseq, SETTLE_REQUEUE, effects);
    if (!previous->limit || !machine_has(m, SINCE_TAKEOVER_DELIVERS)) return;
    LIST_FOR(&previous->consumers, at) queue_mark_changed(m, LIST_ITEM(at, struct consumer, port_link)->queue);
}

void link_port_take_over(struct queue_machine *m, const struct machine_port *port, struct queue *q,
                         struct effects *effects)
{
    CHECK(port->link.id);
    CHECK(q->consumer_count > 0);
    LIST_FOR(&m->ports.order, at) {
        struct machine_port *other = LIST_ITEM(at, struct machine_port, base.link);
        if (other != port && other->link.id == port->link.id) release(m, other, q, effects);
    }
    queues_deliver_changed(m, effects);
}

void link_port_encode(const struct link_port *link, struct buf *b)
{
    CHECK(!link->refusing || link->ordered);
    buf_put_varint(b, link->id);
    if (link->id) buf_put_u8(b, (link->ordered ? LINK_ORDERED : 0) | (link->refusing ? LINK_REFUSING : 0));
}

void link_port_decode(struct link_port *link, struct reader *r)
{
    link->id = reader_varint(r);
    uint8_t flags = link->id ? reader_u8(r) : 0;
    link->ordered = flags & LINK_ORDERED;
    link->refusing = flags & LINK_REFUSING;
    if (flags > (LINK_ORDERED | LINK_REFUSING) || flags == LINK_REFUSING) reader_fail(r);
}
