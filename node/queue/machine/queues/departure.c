/* The source's side of a handover: whether a queue can depart, how it is frozen, and the state that the target gets
 * (docs/internals/formats/handover.md). arrival.c reads that state. */
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/handover.h"
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/queues/transaction.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/usage.h"

/* --- Obstacles --- */

static bool has_paged_keys(const struct queue *q)
{
    struct key_set *sets[DEDUP_SETS_MAX];
    for (size_t i = dedup_list_sets(q->dedup, sets); i > 0; i--)
        if (sets[i - 1]->paged) return true;
    return false;
}

static bool has_delivery_of(struct machine_port *port, const struct queue *q)
{
    const struct unacked_item *item;
    for (uint64_t dseq = 0; q->unacked && (item = unacked_next(port, &dseq));)
        if (item->queue == q->id) return true;
    return false;
}

/* A link derives deduplication keys from the places of messages and from the ID of the group's last fork. In a group
 * without that ID, new messages could get the keys of others that the fork has lost. */
static enum handover_obstacle obstacle_of_clients(struct queue_machine *m, const struct queue *q)
{
    LIST_FOR(&q->consumers, link) {
        const struct machine_port *port = LIST_ITEM(link, struct consumer, queue_link)->port;
        if (m->fork.id && port->link.id) return OBSTACLE_FORKED_LINK;
        if (port_is_stand_in(port)) return OBSTACLE_EARLIER_MOVES;
        if (port->transaction) return OBSTACLE_TRANSACTION;
    }
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = LIST_ITEM(link, struct machine_port, base.link);
        if (port_is_stand_in(port) && has_delivery_of(port, q)) return OBSTACLE_EARLIER_MOVES;
        if (port->transaction && has_delivery_of(port, q)) return OBSTACLE_TRANSACTION;
    }
    return transactions_have_promised(m, q->id) ? OBSTACLE_TRANSACTION : OBSTACLE_NONE;
}

static enum handover_obstacle lasting_obstacle(const struct queue_machine *m, const struct queue *q)
{
    if (q->settings.is_log) return OBSTACLE_STREAM;
    if (q->parts.mqtt_record || q->parts.mqtt_share) return OBSTACLE_MQTT;
    if (q->settings.keeps || queue_stream_counted_copies(m, q)) return OBSTACLE_REPLAY;
    if (q->parts.trace || q->settings.trace.key.size) return OBSTACLE_TRACE;
    if (queue_messages(q) > HANDOVER_MESSAGES_MAX) return OBSTACLE_BACKLOG;
    if (q->ready_bytes + q->unacked_bytes + q->delayed_bytes > HANDOVER_BYTES_MAX) return OBSTACLE_BACKLOG;
    return has_paged_keys(q) ? OBSTACLE_KEYS : OBSTACLE_NONE;
}

bool queue_machine_has_lasting_obstacle(struct queue_machine *m, uint64_t queue)
{
    return !queue_find(m, queue) || lasting_obstacle(m, queue_find(m, queue));
}

enum handover_obstacle departure_obstacle(struct queue_machine *m, const struct queue *q)
{
    if (!q) return OBSTACLE_STARTING;
    if (lasting_obstacle(m, q)) return lasting_obstacle(m, q);
    if (q->unused_told) return OBSTACLE_DELETION;
    if (q->suspended || m->clock.after_outage || queue_is_held(q)) return OBSTACLE_STARTING;
    /* These would stay behind, where the queue's later dead letters could overtake them. */
    if (q->parts.pending || q->postponed || q->owed || remnant_oldest(m, q->id)) return OBSTACLE_DEAD_LETTERS;
    if (m->queueing->handover_count >= HANDOVER_RECORDS_MAX) return OBSTACLE_EARLIER_MOVES;
    return obstacle_of_clients(m, q);
}

typedef void slot_visitor(void *arg, uint8_t level, uint64_t number, const struct slot *slot);

/* Only the leader does this, so it must change no page. Returns false if an index is unreadable. */
static bool visit_level(struct queue_machine *m, const struct queue *q, uint8_t level, slot_visitor *visit, void *arg)
{
    const struct level *l = q->levels[level];
    struct slot_view view;
    for (uint64_t at = l->first_page; at < l->first_page + l->page_count; at++) {
        const struct page *p = level_page(l, at * PAGE_SLOTS);
        if (!p || !p->live) continue;
        struct page copy = *p;
        if (p->paged_out && !page_read_slots(&copy, m->store, &(struct err){0})) return false;
        copy.paged_out = false;
        const struct slot *slots = page_view(&copy, &view);
        for (uint16_t i = 0; i < copy.count; i++)
            if (slots[i].state != SLOT_GONE) visit(arg, level, (at * PAGE_SLOTS) + copy.base + i, &slots[i]);
        if (p->paged_out) page_free_slots(&copy);
    }
    return true;
}

static void add_size(void *bytes, uint8_t level, uint64_t number, const struct slot *slot)
{
    (void)level, (void)number;
    *(uint64_t *)bytes += slot->content.size;
}

enum handover_obstacle queue_machine_departure_obstacle(struct queue_machine *m, uint64_t queue, uint64_t *bytes)
{
    const struct queue *q = queue_find(m, queue);
    enum handover_obstacle obstacle = q && q->is_frozen ? OBSTACLE_NONE : departure_obstacle(m, q);
    if (obstacle) return obstacle;
    *bytes = annotations_bytes_of(q);
    for (unsigned level = 0; level < q->level_count; level++)
        if (q->levels[level] && !visit_level(m, q, (uint8_t)level, add_size, bytes)) return OBSTACLE_STARTING;
    if (*bytes > HANDOVER_BYTES_MAX) return OBSTACLE_BACKLOG;
    *bytes += QUEUED_INDEX_BYTES * queue_messages(q);
    return OBSTACLE_NONE;
}

/* --- Freezing --- */

/* The port asks the leader what has happened, which also works if this effect is lost. */
static struct blocked_port *block_port(struct handover *h, const struct machine_port *port, struct effects *effects)
{
    struct blocked_port *blocked = map_u64_get(&h->blocked, port->base.id);
    if (blocked) return blocked;
    map_u64_set(&h->blocked, port->base.id, blocked = mem_zalloc(sizeof *blocked));
    if (effects) effects_add(effects, EFFECT_RESYNC, port->base.id)->number = port->base.applied;
    return blocked;
}

static void put_port(struct buf *b, const struct machine_port *port)
{
    buf_put_le64(b, port->base.id);
    buf_put_varint(b, port->link.id);
}

static void take_consumers(struct queue_machine *m, struct queue *q, struct handover *h, struct effects *effects)
{
    buf_put_varint(&h->clients, q->consumer_count);
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        buf_put_le32(&block_port(h, c->port, effects)->consumers, c->id);
        put_port(&h->clients, c->port);
        buf_put_le32(&h->clients, c->id);
        buf_put_u8(&h->clients, c->flags);
        buf_put_u8(&h->clients, q->active == c);
        buf_put_le32(&h->clients, c->prefetch);
        buf_put_le32(&h->clients, (uint32_t)c->priority);
        buf_put_varint(&h->clients, c->timeout_ms);
        buf_put_counted(&h->clients, c->tag);
        buf_put_counted(&h->clients, c->selection ? c->selection->text : slice_str(""));
        credit_encode(&c->credit, &h->clients);
    }
    q->had_consumers = false; /* An auto-delete queue must not be deleted now. */
    while (q->consumer_count) consumer_remove(m, LIST_ITEM(q->consumers.next, struct consumer, queue_link), effects);
}

/* The port keeps each delivery without a message, as after a deletion, so that the client's settlements remain valid here. */
static void take_deliveries(struct queue_machine *m, struct queue *q, struct handover *h, struct effects *effects)
{
    buf_put_varint(&h->clients, q->unacked);
    LIST_FOR(&m->ports.order, link) {
        struct machine_port *port = LIST_ITEM(link, struct machine_port, base.link);
        struct unacked_item *item;
        for (uint64_t dseq = 0; q->unacked && (item = unacked_next(port, &dseq));) {
            if (item->queue != q->id) continue;
            struct blocked_port *blocked = block_port(h, port, effects);
            buf_put_le64(&blocked->deliveries, dseq);
            buf_put_le64(&blocked->deliveries, dedup_place(item->level, item->number));
            put_port(&h->clients, port);
            buf_put_le64(&h->clients, dedup_place(item->level, item->number));
            buf_put_le32(&h->clients, item->consumer);
            buf_put_varint(&h->clients, item->delivered_ms);
            settle_disown(m, port, item);
        }
    }
    CHECK(!q->unacked);
}

void departure_freeze(struct queue_machine *m, struct queue *q, struct handover *h, struct effects *effects)
{
    CHECK(!q->is_frozen);
    q->is_frozen = q->suspended = true;
    buf_put_u8(&h->clients, (q->had_consumers ? DEPARTED_HAD_CONSUMERS : 0) | (q->claimed ? DEPARTED_IS_CLAIMED : 0));
    take_consumers(m, q, h, effects);
    take_deliveries(m, q, h, effects);
    queues_deliver_changed(m, effects);
}

/* --- The state for the target --- */

struct encoder {
    const struct queue *q;
    struct buf *b;
    departure_content_cb *get;
    void *arg;
    struct map_u64 retries; /* by place plus 1: struct delayed */
    bool is_complete;
};

static void put_message(void *arg, uint8_t level, uint64_t number, const struct slot *slot)
{
    struct encoder *e = arg;
    uint64_t place = dedup_place(level, number);
    struct effect message = {
        .number = place + 1, .queue = e->q->id, .content = stored_part(&slot->content), .location = slot->content.where};
    struct slice content;
    e->is_complete &= e->get(e->arg, &message, &content);
    if (!e->is_complete) return;
    const struct delayed *retry = map_u64_get(&e->retries, place + 1);
    buf_put_varint(e->b, number + 1);
    buf_put_u8(e->b, (slot->redelivered ? DEPARTED_IS_REDELIVERED : 0) | (retry ? DEPARTED_IS_DELAYED : 0));
    if (retry) buf_put_varint(e->b, retry->at_ms);
    buf_put_varint(e->b, slot->delivery_count);
    buf_put_varint(e->b, slot->expires_ms);
    buf_put_counted(e->b, annotations_at(e->q, place));
    buf_put_counted(e->b, content);
}

static void put_levels(struct queue_machine *m, struct encoder *e)
{
    buf_put_varint(e->b, e->q->level_count);
    for (unsigned level = 0; level < e->q->level_count; level++) {
        const struct level *l = e->q->levels[level];
        buf_put_u8(e->b, l != NULL);
        if (!l) continue;
        e->is_complete &= visit_level(m, e->q, (uint8_t)level, put_message, e);
        buf_put_varint(e->b, 0);
        buf_put_varint(e->b, l->next);
        buf_put_varint(e->b, l->fork_next);
        buf_put_varint(e->b, l->redelivered_below);
    }
}

bool queue_machine_encode_departure(struct queue_machine *m, uint64_t queue, uint64_t now_ms, departure_content_cb *get,
                                    void *arg, struct buf *b)
{
    const struct queue *q = queue_find(m, queue);
    struct encoder e = {q, b, get, arg, .is_complete = true};
    CHECK(q);
    CHECK(q->is_frozen);
    for (size_t i = 0; i < q->delayed_count; i++)
        map_u64_set(&e.retries, dedup_place(q->delayed[i].level, q->delayed[i].number) + 1, &q->delayed[i]);
    buf_put_varint(b, now_ms);
    queue_settings_encode(b, &q->settings);
    put_levels(m, &e);
    priority_encode(q, b);
    retry_encode(q, b);
    queue_encode_upgrade(q, b);
    inbox_encode(&q->parts.inbox, b);
    buf_put_u8(b, q->dedup != NULL);
    if (q->dedup) dedup_encode(q->dedup, b, NULL);
    buf_put_slice(b, buf_slice(&handover_find(m, queue)->clients));
    if (ages_exist(m)) ages_encode_queue(q, b);
    map_u64_close(&e.retries);
    return e.is_complete;
}
