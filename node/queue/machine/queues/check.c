/* The invariants of ports and queues. Tests and the simulator ask after each entry, a restore once. */
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"

struct tally {
    uint64_t ready, unacked, delayed, ready_bytes, unacked_bytes, delayed_bytes, expiring;
    uint64_t memory, memory_ready, memory_bytes, slots_out, slots_packed;
};

static bool check_slots(const struct page *p, struct tally *t, uint64_t *ready, uint64_t *live, struct err *err)
{
    CHECK(!p->paged_out);
    uint16_t expiring = 0;
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++) {
        const struct slot *s = &slots[i];
        if (s->state == SLOT_GONE) continue;
        *live += 1;
        if (!s->content.blob && !s->content.where.segment)
            return err_set(err, ERR_INVALID, "a message has no content in memory or on disk"), false;
        bool is_ready = s->state == SLOT_READY;
        *ready += is_ready;
        t->unacked += s->state == SLOT_UNACKED;
        t->delayed += s->state == SLOT_DELAYED;
        *(is_ready                   ? &t->ready_bytes
          : s->state == SLOT_DELAYED ? &t->delayed_bytes
                                     : &t->unacked_bytes) += s->content.body;
        expiring += s->expires_ms != 0;
        t->memory += s->content.blob != NULL;
        t->memory_ready += s->content.blob && is_ready;
        t->memory_bytes += s->content.blob ? s->content.body : 0;
        if (is_ready && s->expires_ms && s->expires_ms < p->earliest_ms)
            return err_set(err, ERR_INVALID, "a message expires before its page does"), false;
    }
    if (expiring != p->expiring)
        return err_set(err, ERR_INVALID, "a page counts %u expiring messages, but has %u", p->expiring, expiring),
               false;
    t->ready += *ready;
    return true;
}

static bool check_page(const struct page *p, struct tally *t, struct err *err)
{
    uint64_t ready = 0, live = 0;
    if (!p) return true;
    if (p->span && p->span->first_page == p->number && !page_span_is_current(p))
        return err_set(err, ERR_INVALID, "a page has changed, but its span has not"), false;
    if (p->paged_out) {
        if (p->slots || p->blocks || p->ready != p->live || !p->holes != (p->live == PAGE_SLOTS) || !p->index.segment)
            return err_set(err, ERR_INVALID, "a page's slots do not match its paged-out state"), false;
        t->slots_out += p->live;
        t->ready += p->ready;
        t->ready_bytes += p->bytes;
        t->expiring += p->expiring;
        return true;
    }
    if (!check_slots(p, t, &ready, &live, err)) return false;
    t->expiring += p->expiring;
    t->slots_packed += p->packed;
    if (ready != p->ready || live != p->live)
        return err_set(err, ERR_INVALID, "a page counts %u ready messages of %u, but has %llu of %llu", p->ready,
                       p->live, (unsigned long long)ready, (unsigned long long)live),
               false;
    return true;
}

static bool check_memory(const struct queue *q, const struct tally *t, struct err *err)
{
    struct tally counted = {0};
    for (unsigned i = 0; i < q->level_count; i++) {
        if (!q->levels[i]) continue;
        counted.memory += q->levels[i]->memory;
        counted.memory_ready += q->levels[i]->memory_ready;
        counted.memory_bytes += q->levels[i]->memory_bytes;
        counted.slots_out += q->levels[i]->slots_out;
        counted.slots_packed += q->levels[i]->slots_packed;
    }
    if (counted.memory == t->memory && counted.memory_ready == t->memory_ready &&
        counted.memory_bytes == t->memory_bytes && counted.slots_out == t->slots_out &&
        counted.slots_packed == t->slots_packed)
        return true;
    return err_set(err, ERR_INVALID,
                   "queue %llu counts %llu message contents (%llu bytes) in memory, but has %llu (%llu bytes)",
                   (unsigned long long)q->id, (unsigned long long)counted.memory,
                   (unsigned long long)counted.memory_bytes, (unsigned long long)t->memory,
                   (unsigned long long)t->memory_bytes),
           false;
}

/* What groups have passed over is what is ready up to there. */
static bool check_groups(const struct queue *q, struct err *err)
{
    CHECK(q->groups->indexed);
    for (unsigned i = 0; i < q->level_count; i++) {
        const struct level *l = q->levels[i];
        uint64_t passed = 0;
        for (uint64_t n = l ? l->first_page * PAGE_SLOTS : 0; l && n < l->scanned; n++) {
            const struct page *p = level_page(l, n);
            passed += p && page_slot_state(p, n) == SLOT_READY;
        }
        if (l && passed != l->passed)
            return err_set(err, ERR_INVALID, "queue %llu has skipped %llu messages, but counts %llu",
                           (unsigned long long)q->id, (unsigned long long)passed, (unsigned long long)l->passed),
                   false;
    }
    return true;
}

static bool check_queue(struct queue *q, struct err *err)
{
    struct tally t = {0};
    for (unsigned i = 0; i < q->level_count; i++) {
        const struct level *l = q->levels[i];
        uint64_t before = t.ready, taken_before = t.unacked + t.delayed;
        for (uint64_t n = l ? l->first_page : 0; l && n < l->first_page + l->page_count; n++)
            if (!check_page(level_page(l, n * PAGE_SLOTS), &t, err)) return false;
        if (l && t.unacked + t.delayed - taken_before != l->taken)
            return err_set(err, ERR_INVALID, "a priority miscounts its unacknowledged messages"), false;
        if (l && t.ready - before != l->ready)
            return err_set(err, ERR_INVALID, "a priority counts %llu ready messages, but has %llu",
                           (unsigned long long)l->ready, (unsigned long long)(t.ready - before)),
                   false;
    }
    bool same = t.ready == q->ready && t.unacked == q->unacked && t.ready_bytes == q->ready_bytes &&
                t.unacked_bytes == q->unacked_bytes && t.expiring == q->expiring && t.delayed == q->delayed_count &&
                t.delayed_bytes == q->delayed_bytes;
    if (!same)
        return err_set(err, ERR_INVALID,
                       "queue %llu counts %llu ready and %llu unacked messages, but has %llu and %llu",
                       (unsigned long long)q->id, (unsigned long long)q->ready, (unsigned long long)q->unacked,
                       (unsigned long long)t.ready, (unsigned long long)t.unacked),
               false;
    if (!check_memory(q, &t, err)) return false;
    uint32_t consumers = 0;
    LIST_FOR(&q->consumers, link) consumers++;
    if (consumers != q->consumer_count)
        return err_set(err, ERR_INVALID, "queue %llu counts %u consumers, but has %u", (unsigned long long)q->id,
                       q->consumer_count, consumers),
               false;
    if (q->settings.single_active_consumer && consumers && !q->active)
        return err_set(err, ERR_INVALID, "queue %llu has no active consumer", (unsigned long long)q->id), false;
    if (q->groups && q->groups->indexed && !check_groups(q, err)) return false;
    if (q->fair && !fair_check(q, err)) return false;
    if (!selections_check(q, err)) return false;
    uint64_t next_ms = timer_next(q);
    if ((next_ms != UINT64_MAX || q->postponed) && (!q->timer_ms || q->timer_ms > next_ms))
        return err_set(err, ERR_INVALID, "queue %llu has a timer that is set too late", (unsigned long long)q->id),
               false;
    return true;
}

/* Returns whether the message has this state and is met for the first time. `seen` has a bit set for each page, because
 * marking the slots themselves would unpack them. */
static bool visit_once(struct map_u64 *seen, const struct queue *q, unsigned level, uint64_t number, enum slot_state state)
{
    const struct page *p = level < q->level_count && q->levels[level] ? level_page(q->levels[level], number) : NULL;
    if (!p || page_slot_state(p, number) != state) return false;
    uint8_t *bits = map_u64_get(seen, (uintptr_t)p);
    if (!bits) map_u64_set(seen, (uintptr_t)p, bits = mem_zalloc(PAGE_SLOTS / 8));
    uint8_t *byte = &bits[number % PAGE_SLOTS / 8], bit = (uint8_t)(1 << number % 8);
    if (*byte & bit) return false;
    *byte |= bit;
    return true;
}

/* Each waiting message stands in the heap once. */
static bool check_delayed(struct map_u64 *seen, const struct queue *q, struct err *err)
{
    for (size_t i = 0; i < q->delayed_count; i++)
        if (!visit_once(seen, q, q->delayed[i].level, q->delayed[i].number, SLOT_DELAYED))
            return err_set(err, ERR_INVALID, "queue %llu has a retry timer for a message that is not delayed",
                           (unsigned long long)q->id),
                   false;
    return true;
}

/* A page that is out is not read for this. */
static bool is_there(struct queue *q, unsigned level, uint64_t number)
{
    struct level *l = level < q->level_count ? q->levels[level] : NULL;
    const struct page *p = l ? level_page(l, number) : NULL;
    return p && page_slot_state(p, number) != SLOT_GONE;
}

static bool has_place(void *queue, uint64_t place)
{
    return is_there(queue, dedup_place_level(place), place ^ dedup_place(dedup_place_level(place), 0));
}

/* Every key that is held is held by a message. */
static bool check_dedup(struct queue *q, struct err *err)
{
    if (!q->dedup) return true;
    bool sound = paged_keys_check(q->dedup->held.paged, has_place, q);
    LIST_FOR(&q->dedup->held.resident.order, link)
        sound &= has_place(q, LIST_ITEM(link, struct recall_entry, link)->value);
    if (!sound)
        err_set(err, ERR_INVALID, "queue %llu holds a deduplication key without a message", (unsigned long long)q->id);
    return sound;
}

static bool check_consumers(struct machine_port *p, struct err *err)
{
    LIST_FOR(&p->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, port_link);
        if (list_empty(&c->queue_link))
            return err_set(err, ERR_INVALID, "consumer %u belongs to no queue", c->id), false;
        if (!p->may_have_backlog && (c->queue->has_told_ports || (consumer_has_backlog(c) && !c->queue->is_changed)))
            return err_set(err, ERR_INVALID, "the port of consumer %u would miss its backlog", c->id), false;
        uint32_t unacked = 0;
        const struct unacked_item *item;
        for (uint64_t dseq = 0; (item = unacked_next(p, &dseq));)
            unacked += item->consumer == c->id && item->queue == c->queue->id;
        if (unacked != c->unacked)
            return err_set(err, ERR_INVALID, "consumer %u counts %u unacked messages, but has %u", c->id, c->unacked,
                           unacked),
                   false;
    }
    return true;
}

static bool check_port(struct queue_machine *m, struct machine_port *p, struct map_u64 *seen, uint64_t *unacked,
                       struct err *err)
{
    uint64_t found = 0, consumed = 0;
    const struct unacked_item *item;
    for (uint64_t dseq = 0; (item = unacked_next(p, &dseq));) {
        found++;
        consumed += item->consumer != 0;
        const struct queue *q = queue_find(m, item->queue);
        if (!q) continue; /* deleted since */
        if (!visit_once(seen, q, item->level, item->number, SLOT_UNACKED))
            return err_set(err, ERR_INVALID, "delivery %llu of a port is not unacked in its queue",
                           (unsigned long long)dseq),
                   false;
        *unacked += 1;
    }
    if (found != p->unacked || consumed != p->held)
        return err_set(err, ERR_INVALID, "a port counts %llu unacked messages, but has %llu",
                       (unsigned long long)p->unacked, (unsigned long long)found),
               false;
    uint64_t bytes = 0;
    for (uint64_t d = p->window_from + 1; d < p->next_dseq; d++) bytes += p->window_sizes[d & (p->window_capacity - 1)];
    if (bytes != p->window_bytes)
        return err_set(err, ERR_INVALID, "a port's window counts %llu bytes, but has %llu",
                       (unsigned long long)p->window_bytes, (unsigned long long)bytes),
               false;
    return check_consumers(p, err);
}

static bool has_missed_delivery(struct queue *q)
{
    if (q->selections) return !q->groups && selections_missed_delivery(q);
    return !q->groups || groups_forgot(q);
}

bool queues_check_progress(struct queue_machine *m, struct err *err)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (!gate_check(q, err)) return false;
        if ((q->postponed & POSTPONED_DELIVERY) || unacked_limit_stops_new(m, q)) continue;
        if (q->ready && next_consumer(q) && has_missed_delivery(q))
            return err_set(err, ERR_INVALID, "queue %llu has ready messages although a consumer has capacity for them",
                           (unsigned long long)q->id),
                   false;
    }
    return true;
}

static bool check_queues_and_ports(struct queue_machine *m, struct map_u64 *seen, struct err *err)
{
    uint64_t held = 0, unacked = 0;
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (!check_queue(q, err) || !check_delayed(seen, q, err) || !check_dedup(q, err)) return false;
        if (i && m->order[i]->id <= m->order[i - 1]->id)
            return err_set(err, ERR_INVALID, "queues are out of order"), false;
        unacked += m->order[i]->unacked;
    }
    LIST_FOR(&m->ports.order, link)
        if (!check_port(m, (struct machine_port *)LIST_ITEM(link, struct port_base, link), seen, &held, err)) return false;
    if (held != unacked)
        return err_set(err, ERR_INVALID, "ports hold %llu messages, but queues count %llu unacked messages",
                       (unsigned long long)held, (unsigned long long)unacked),
               false;
    return true;
}

bool queues_check(struct queue_machine *m, struct err *err)
{
    struct map_u64 seen = {0};
    bool is_sound = check_queues_and_ports(m, &seen, err);
    void *bits;
    for (size_t at = 0; (bits = map_u64_next(&seen, &at, NULL));) mem_free(bits);
    map_u64_close(&seen);
    return is_sound;
}
