/* The records of departures and arrivals, the commands that change them, and the chunks that they hold back. */
#include "node/queue/machine/queues/handover.h"

#include <stdlib.h>

#include "base/bisect.h"
#include "base/u64.h"
#include "node/queue/machine/port_id.h"

/* --- Records, which are sorted by queue --- */

static size_t position_of(const struct queues_state *s, uint64_t queue)
{
    return BISECT(i, 0, s->handover_count, s->handovers[i].queue < queue);
}

struct handover *handover_find(const struct queue_machine *m, uint64_t queue)
{
    const struct queues_state *s = m->queueing;
    size_t at = position_of(s, queue);
    return at < s->handover_count && s->handovers[at].queue == queue ? &s->handovers[at] : NULL;
}

bool handover_has_departed(const struct queue_machine *m, uint64_t queue)
{
    const struct handover *h = handover_find(m, queue);
    return h && h->target;
}

static struct handover *add_record(struct queue_machine *m, struct handover record)
{
    struct queues_state *s = m->queueing;
    size_t at = position_of(s, record.queue);
    CHECK(!handover_find(m, record.queue));
    s->handovers = mem_realloc(s->handovers, (s->handover_count + 1) * sizeof *s->handovers);
    memmove(&s->handovers[at + 1], &s->handovers[at], (s->handover_count++ - at) * sizeof *s->handovers);
    s->handovers[at] = record;
    m->ports.guards += record.target != 0;
    return &s->handovers[at];
}

static void unblock(struct handover *h, uint64_t port)
{
    struct blocked_port *blocked = map_u64_remove(&h->blocked, port);
    if (!blocked) return;
    buf_close(&blocked->consumers);
    buf_close(&blocked->deliveries);
    mem_free(blocked);
}

/* Returns the IDs in rising order. The caller frees them. */
static uint64_t *list_blocked(const struct handover *h)
{
    uint64_t *ids = mem_alloc((h->blocked.count + 1) * sizeof *ids);
    size_t at = 0;
    for (size_t i = 0; i < h->blocked.count; i++) map_u64_next(&h->blocked, &at, &ids[i]);
    qsort(ids, h->blocked.count, sizeof *ids, u64_compare);
    return ids;
}

/* A port that is still blocked will never hear of the departure, so its consumers end. */
static void remove_record(struct queue_machine *m, struct handover *h, struct effects *effects)
{
    struct queues_state *s = m->queueing;
    uint64_t *ids = list_blocked(h);
    for (size_t i = 0, count = h->blocked.count; i < count; i++) {
        const struct blocked_port *blocked = map_u64_get(&h->blocked, ids[i]);
        struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, ids[i]);
        for (struct reader r = reader_of(buf_slice(&blocked->consumers)); port && reader_left(&r);) {
            uint32_t consumer = reader_le32(&r);
            if (consumer) machine_port_tell_cancelled(port, consumer, effects);
        }
        unblock(h, ids[i]);
    }
    mem_free(ids);
    map_u64_close(&h->blocked);
    buf_close(&h->clients);
    m->ports.guards -= h->target != 0;
    s->handover_count--;
    memmove(h, h + 1, (size_t)(&s->handovers[s->handover_count] - h) * sizeof *h);
}

void handovers_close(struct queue_machine *m)
{
    struct queues_state *s = m->queueing;
    while (s->handover_count) remove_record(m, &s->handovers[s->handover_count - 1], NULL);
    mem_free(s->handovers);
}

/* --- Commands --- */

static void wake_leader(struct effects *effects)
{
    if (effects) effects_add(effects, EFFECT_HANDOVER, 0);
}

static void depart(struct queue_machine *m, const struct command_handover *c, struct effects *effects)
{
    struct handover *earlier = handover_find(m, c->queue);
    struct queue *q = queue_find(m, c->queue);
    if (!c->value || c->value > UINT32_MAX || c->value == m->group) return;
    if ((earlier && (earlier->target || earlier->serial >= c->serial)) || departure_obstacle(m, q)) return;
    if (earlier) remove_record(m, earlier, effects);
    departure_freeze(m, q, add_record(m, (struct handover){c->queue, c->serial, (uint32_t)c->value, m->now_ms}), effects);
    wake_leader(effects);
}

/* The inbox stays for the sources of forwarded messages, in case the queue is deleted before they learn of the move. */
static void release(struct queue_machine *m, struct handover *h, struct effects *effects)
{
    struct queue *q = queue_find(m, h->queue);
    buf_close(&h->clients);
    if (!q) return;
    tombstone_create(m, q->id, &q->parts.inbox);
    queue_drop_as(m, q, REMOVED_MOVED, effects);
    tombstone_confirm(m, h->queue);
}

static void arrive(struct queue_machine *m, const struct command_handover *c, struct part chunk, struct effects *effects)
{
    struct handover *earlier = handover_find(m, c->queue);
    if (earlier && earlier->serial >= c->serial) return;
    if (earlier && earlier->target) release(m, earlier, effects); /* The queue returns. */
    if (queue_find(m, c->queue) || !arrival_create_queue(m, c, chunk, effects)) return;
    if (earlier) remove_record(m, earlier, effects);
    add_record(m, (struct handover){c->queue, c->serial, 0, m->now_ms, c->value});
    wake_leader(effects);
}

static void forget(struct queue_machine *m, struct handover *h, struct effects *effects)
{
    if (h->target && queue_find(m, h->queue)) return;
    stand_ins_abandon(m, h->queue, effects);
    remove_record(m, h, effects);
}

void handover_apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                    struct effects *effects)
{
    struct command_handover c;
    if (!command_handover_decode(command->payload, &c) || (port != NULL) != (c.op == HANDOVER_OP_TAKE_OVER)) return;
    machine_upgrade(m, (enum machine_version)SINCE_HANDOVERS);
    struct handover *h = handover_find(m, c.queue);
    bool is_current = h && h->serial == c.serial;
    if (c.op == HANDOVER_OP_DEPART) depart(m, &c, effects);
    else if (c.op == HANDOVER_OP_ARRIVE) arrive(m, &c, chunk, effects);
    else if (c.op == HANDOVER_OP_RELEASE && is_current && h->target) release(m, h, effects);
    else if (c.op == HANDOVER_OP_FORGET && is_current) forget(m, h, effects);
    else if (c.op == HANDOVER_OP_UNBLOCK && is_current) unblock(h, c.value);
    else if (c.op == HANDOVER_OP_TAKE_OVER) stand_in_take_over(m, port, &c, effects);
}

/* --- Ports --- */

static bool is_blocked(const struct queues_state *s, uint64_t port)
{
    for (size_t i = 0; i < s->handover_count; i++)
        if (s->handovers[i].blocked.count && map_u64_get(&s->handovers[i].blocked, port)) return true;
    return false;
}

/* Raft groups of the earliest releases forward through ports, whose numbers have gaps. */
bool handovers_admit(void *machine, const struct port_base *port, const struct chunk *chunk)
{
    const struct queue_machine *m = machine;
    struct chunk_cursor cursor;
    struct command command;
    if (port_id_node(port->id) != PORT_NODE_GROUP && chunk->previous + chunk->count <= port->applied) return true;
    if (is_blocked(m->queueing, port->id)) return false;
    chunk_cursor_init(&cursor, chunk);
    while (chunk_cursor_next(&cursor, &command)) {
        struct reader queues = reader_of(command_named_queues(&command));
        while (command.number > port->applied && reader_left(&queues))
            if (handover_has_departed(m, reader_le64(&queues))) return false;
    }
    return true;
}

static void put_notice(struct buf *b, const struct handover *h, uint64_t port)
{
    const struct blocked_port *blocked = port ? map_u64_get(&h->blocked, port) : NULL;
    struct departure_notice notice = {h->queue, h->serial, h->target};
    if (blocked) notice.consumers = buf_slice(&blocked->consumers);
    if (blocked) notice.deliveries = buf_slice(&blocked->deliveries);
    departure_notice_put(b, &notice);
}

void handovers_tell(const struct queue_machine *m, const struct machine_port *port, struct effects *effects)
{
    struct buf notices = {0};
    uint64_t id = port->base.id;
    if (!m->ports.guards || port_id_node(id) == PORT_NODE_GROUP) return;
    for (size_t i = 0; i < m->queueing->handover_count; i++)
        if (m->queueing->handovers[i].target) put_notice(&notices, &m->queueing->handovers[i], id);
    struct slice text = effects_text(effects, buf_slice(&notices));
    struct effect *e = effects_add(effects, EFFECT_HANDOVER, id);
    e->text = text;
    e->number = port->base.applied;
    e->code = (port->base.is_holding ? NOTICE_IS_HOLDING : 0) | (port->link.refusing ? NOTICE_IS_REFUSING : 0);
    buf_close(&notices);
}

/* --- For the leader --- */

bool queue_machine_handover_at(const struct queue_machine *m, size_t position, struct handover_status *status)
{
    if (position >= m->queueing->handover_count) return false;
    const struct handover *h = &m->queueing->handovers[position];
    *status = (struct handover_status){h->queue, h->serial, h->target, map_u64_get(&m->queues, h->queue) != NULL, h->at_ms, h->successor};
    return true;
}

bool queue_machine_handover(const struct queue_machine *m, uint64_t queue, struct handover_status *status)
{
    return queue_machine_handover_at(m, position_of(m->queueing, queue), status) && status->queue == queue;
}

/* --- Manifests --- */

bool handovers_exist(const struct queue_machine *m)
{
    return m->queueing->handover_count;
}

static void put_details(struct buf *b, const struct handover *h)
{
    struct buf successor = {0};
    if (h->successor) buf_put_varint(&successor, h->successor);
    buf_put_counted(b, buf_slice(h->target ? &h->clients : &successor));
    buf_close(&successor);
}

static void restore_details(struct handover *h, struct slice details)
{
    struct reader r = reader_of(details);
    if (h->target) buf_set(&h->clients, details);
    else if (details.size) h->successor = reader_varint(&r);
}

void handovers_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    enum { COST_RECORD = 200 }; /* ns */
    buf_put_varint(b, m->queueing->handover_count);
    for (size_t i = 0; i < m->queueing->handover_count; i++) {
        const struct handover *h = &m->queueing->handovers[i];
        uint64_t *ids = list_blocked(h);
        put_notice(b, h, 0);
        buf_put_varint(b, h->at_ms);
        put_details(b, h);
        buf_put_varint(b, h->blocked.count);
        for (size_t at = 0; at < h->blocked.count; at++) {
            buf_put_le64(b, ids[at]);
            put_notice(b, h, ids[at]);
        }
        mem_free(ids);
        fiber_worked(f, COST_RECORD * (1 + h->blocked.count));
    }
}

static void restore_blocked(struct handover *h, struct reader *r)
{
    struct departure_notice notice;
    uint64_t id = reader_le64(r);
    if (!departure_notice_next(r, &notice) || !id || map_u64_get(&h->blocked, id)) {
        reader_fail(r);
        return;
    }
    struct blocked_port *blocked = mem_zalloc(sizeof *blocked);
    buf_set(&blocked->consumers, notice.consumers);
    buf_set(&blocked->deliveries, notice.deliveries);
    map_u64_set(&h->blocked, id, blocked);
}

void handovers_restore(struct queue_machine *m, struct reader *r)
{
    struct departure_notice head;
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        if (!departure_notice_next(r, &head) || handover_find(m, head.queue)) {
            reader_fail(r);
            return;
        }
        struct handover *h = add_record(m, (struct handover){head.queue, head.serial, head.target, reader_varint(r)});
        struct queue *q = h->target ? queue_find(m, h->queue) : NULL;
        restore_details(h, reader_counted(r));
        for (uint64_t ports = reader_varint(r); ports && !r->failed; ports--) restore_blocked(h, r);
        if (q) q->is_frozen = true;
        if (q && (q->consumer_count || q->unacked || !q->suspended)) reader_fail(r);
    }
}
