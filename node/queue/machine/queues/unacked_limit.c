/* Limits deliveries while a replica has too many unacknowledged messages and delayed retries (window.h). */
#include "base/u64.h"
#include "node/queue/machine/holders.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/strict_limit.h"

uint64_t queue_machine_unacked(const struct queue_machine *m)
{
    return m->queueing->unacked;
}

uint64_t queue_machine_retries(const struct queue_machine *m)
{
    return m->queueing->retries;
}

uint64_t queue_machine_sparse_page_bytes(const struct queue_machine *m)
{
    enum { PAGE_BYTES_MAX = 16 << 10 }; /* with the keys of message groups and the tags of fair keys */
    return u64_min(m->queueing->sparse_page_bytes, (m->queueing->unacked + m->queueing->retries) * PAGE_BYTES_MAX);
}

bool unacked_limit_stops_new(const struct queue_machine *m, const struct queue *q)
{
    uint64_t limit = m->queueing->unacked_limit;
    return limit && q->delayed_count >= RETRIES_FACTOR * limit;
}

bool unacked_limit_stops_get(const struct machine_port *p)
{
    return (p->queueing->limit_flags & LIMIT_ALL_CLIENTS) && p->unacked - p->held >= p->queueing->unacked_limit;
}

bool queue_machine_has_limit(const struct queue_machine *m, uint32_t bit)
{
    return m->queueing->limit_flags & bit;
}

void unacked_limit_derive(struct queue_machine *m)
{
    uint32_t lowest = 0;
    m->queueing->limit_flags = 0;
    LIST_FOR(&m->ports.order, link) {
        uint32_t limit = LIST_ITEM(link, struct machine_port, base.link)->requested_limit;
        m->queueing->limit_flags |= limit & ~(uint32_t)LIMIT_MESSAGES;
        limit &= LIMIT_MESSAGES;
        if (limit && (!lowest || limit < lowest)) lowest = limit;
    }
    m->queueing->unacked_limit = lowest;
    state_limit_derive(m);
}

void unacked_limit_request(struct queue_machine *m, struct machine_port *port, uint32_t limit, struct slice owners)
{
    owners_charge_objects(m);
    port->requested_limit = limit;
    buf_set(&port->limited_owners, owners);
    unacked_limit_derive(m);
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->consumer_count) queue_mark_changed(m, m->order[i]);
}

/* A port's limit above the range of basic.qos is not the client's. A window counts all that a consumer without
 * acknowledgements holds. */
static bool is_spared(const struct consumer *c)
{
    const struct machine_port *p = c->port;
    bool is_beyond_window = p->window.bytes && !window_has_reserved_room(p);
    bool has_prefetch = c->prefetch || (p->limit && p->limit <= UINT16_MAX);
    if (is_beyond_window && c->queue->sheds_backlog) return false;
    if (!is_beyond_window && (c->flags & ATTACH_NO_ACK)) return true;
    return (has_prefetch || (c->flags & ATTACH_NO_ACK)) && !(p->queueing->limit_flags & LIMIT_ALL_CLIENTS);
}

/* A consumer that holds nothing gets one message, so that another consumer of its channel cannot stop it. */
bool unacked_limit_holds(const struct consumer *c)
{
    const struct machine_port *p = c->port;
    CHECK(p->queueing->unacked_limit);
    return c->unacked && p->held >= p->queueing->unacked_limit && !is_spared(c);
}

uint64_t queue_machine_limited_holders(const struct queue_machine *m, struct holder *largest)
{
    uint64_t count = 0;
    if (!m->queueing->unacked_limit) return 0;
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        if (p->unacked < m->queueing->unacked_limit) continue;
        if (count++ && p->unacked <= largest->messages) continue;
        struct port_client client = port_client_decode(buf_slice(&p->client));
        *largest = (struct holder){.port = p->base.id, .client = client, .messages = p->unacked};
    }
    return count;
}

uint64_t queue_machine_holder_count(const struct queue_machine *m)
{
    uint64_t count = 0;
    LIST_FOR(&m->ports.order, link) count += LIST_ITEM(link, struct machine_port, base.link)->unacked > 0;
    return count;
}
