#include "node/queue/machine/walk.h"

#include <stdlib.h>

#include "node/queue/machine/machine_internal.h"

/* --- queues --- */

struct queue_walk {
    struct store *store;
    walk_message_cb *visit;
    void *arg;
    uint8_t priority;
    struct err *damage; /* of the last index page that could not be read */
};

static int walk_slots(const struct queue_walk *w, const struct page *p, struct err *err)
{
    static const uint8_t states[] = {
        [SLOT_READY] = WALKED_READY, [SLOT_UNACKED] = WALKED_UNACKED, [SLOT_DELAYED] = WALKED_RETRY};
    int code = 0;
    for (uint16_t i = 0; p->slots && i < p->count && !code; i++) {
        const struct slot *slot = &p->slots[i];
        if (slot->state == SLOT_GONE) continue;
        struct walked_message message = {.priority = w->priority,
                                         .state = states[slot->state],
                                         .redelivered = slot->redelivered,
                                         .sequence = p->number * PAGE_SLOTS + p->base + i,
                                         .where = slot->content.where};
        code = w->visit(w->arg, &message, err);
    }
    return code;
}

/* A copy of the page is paged in, which checks the index as a delivery would. */
static int walk_paged_out(const struct queue_walk *w, const struct page *p, struct err *err)
{
    struct level level = {.pages_out = 1};
    struct page copy = *p;
    copy.level = &level;
    if (!page_try_in(&copy, w->store, w->damage)) return 0;
    int code = walk_slots(w, &copy, err);
    page_free_slots(&copy);
    return code;
}

int queue_machine_walk_queue(struct queue_machine *m, uint64_t queue, walk_message_cb *visit, void *arg,
                             struct err *err)
{
    const struct queue *q = queue_find(m, queue);
    struct err damage = {0};
    int code = 0;
    for (unsigned i = q ? q->level_count : 0; i-- > 0;) {
        const struct level *l = q->levels[i];
        struct queue_walk w = {m->store, visit, arg, (uint8_t)i, &damage};
        for (size_t n = 0; l && n < l->page_count && !code; n++) {
            const struct page *p = level_page(l, (l->first_page + n) * PAGE_SLOTS);
            if (p) code = p->paged_out ? walk_paged_out(&w, p, err) : walk_slots(&w, p, err);
        }
    }
    if (code || !damage.code) return code;
    *err = damage;
    return (int)damage.code;
}

/* --- messages outside queues --- */

struct item {
    uint8_t place;
    uint64_t number;
    const struct dead_letter_record *record;
    const struct half *half;
};

struct items {
    struct item *items;
    size_t count, capacity;
};

static void add_item(struct items *all, struct item item)
{
    if (!record_is_message(item.record)) return;
    all->items = mem_grow(all->items, &all->capacity, all->count + 1, sizeof *all->items);
    all->items[all->count++] = item;
}

static void add_forwarded(struct items *all, const struct list *records)
{
    LIST_FOR(records, link) {
        const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        add_item(all, (struct item){WALKED_FORWARDED, d->number, d});
    }
}

static int compare_items(const void *a, const void *b)
{
    const struct item *left = a, *right = b;
    if (left->place != right->place) return left->place - right->place;
    return left->number < right->number ? -1 : left->number > right->number;
}

static struct slice targets_of(const struct queue_machine *m, const struct dead_letter_record *d, struct buf *targets)
{
    buf_clear(targets);
    if (d->lanes) {
        LIST_FOR(&m->outbox.lane_order, link) {
            const struct lane *lane = LIST_ITEM(link, struct lane, link);
            if (queue_machine_lane_after(m, lane->target, d->number - 1) == d->number)
                buf_put_le64(targets, lane->target);
        }
    } else if (d->reason == DEAD_HISTORY && d->target) {
        buf_put_le64(targets, d->target);
    } else {
        buf_put_slice(targets, d->targets);
    }
    return buf_slice(targets);
}

static struct walked_record describe(const struct queue_machine *m, const struct item *item, struct buf *targets)
{
    const struct dead_letter_record *d = item->record;
    struct walked_record record = {.place = item->place, .number = item->number, .where = d->content.where};
    if (item->half) {
        struct slice id;
        half_key_read(item->half->names.key, &record.user, &record.vhost, &id);
        record.exchange = item->half->names.exchange;
        return record;
    }
    record.reason = d->reason;
    record.source = d->queue;
    record.vhost = d->vhost;
    record.exchange = d->exchange;
    record.targets = targets_of(m, d, targets);
    if (item->place == WALKED_POSTPONED) record.due_wall_ms = machine_clock_wall_ms(&m->clock, d->due_ms);
    return record;
}

int queue_machine_walk_records(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err)
{
    struct items all = {0};
    struct buf targets = {0};
    int code = 0;
    add_forwarded(&all, &m->dead);
    add_forwarded(&all, &m->outbox.routed);
    for (size_t i = 0; i < m->postponed_count; i++)
        add_item(&all, (struct item){WALKED_POSTPONED, m->postponed[i]->serial, m->postponed[i]});
    for (size_t i = 0; i < m->halves.count; i++)
        add_item(&all,
                 (struct item){WALKED_HALF, m->halves.heap[i]->serial, m->halves.heap[i]->letter, m->halves.heap[i]});
    if (all.count) qsort(all.items, all.count, sizeof *all.items, compare_items);
    for (size_t i = 0; i < all.count && !code; i++) {
        struct walked_record record = describe(m, &all.items[i], &targets);
        code = visit(arg, &record, err);
    }
    buf_close(&targets);
    mem_free(all.items);
    return code;
}
