/* Finds the message that a queue with `fair-key` delivers or drops next (fair.h). */
#include <wchar.h>

#include "node/queue/machine/queues/fair_parking.h"
#include "node/queue/machine/queues/lookahead.h"

_Static_assert(sizeof(wchar_t) == sizeof(uint32_t), "wmemchr() searches tags with vector instructions");

/* Moves `*offset` to the lane's first ready message below `end` in a page whose slots are in memory. */
static struct slot *search_page(struct page *p, uint32_t tag, size_t *offset, size_t end)
{
    const wchar_t *tags = (const wchar_t *)p->tags;
    if (end > (size_t)p->base + p->count) end = (size_t)p->base + p->count;
    for (size_t at = *offset < p->base ? p->base : *offset; at < end; at++) {
        if (tag != TAG_EARLIER) {
            const wchar_t *found = tags ? wmemchr(tags + at, (wchar_t)tag, end - at) : NULL;
            if (!found) return NULL;
            at = (size_t)(found - tags);
        }
        *offset = at;
        struct slot *slot = page_slot(p, at);
        if (slot && slot->state == SLOT_READY) return slot;
    }
    return NULL;
}

/* Returns false if the page can stay out, because it has nothing for the lane. */
static bool page_in_for(struct queue_machine *m, const struct queue *q, struct page *p, uint32_t tag,
                        struct fair_range range)
{
    if (range.end > (p->number + 2) * PAGE_SLOTS) page_read_ahead(p, m->store);
    /* A lane that waits for a message group is searched repeatedly, so its pages are kept. */
    bool is_inner = range.end > (p->number + 1) * PAGE_SLOTS;
    if (is_inner && tag != TAG_EARLIER && !q->groups && !page_may_have_tag(p, m->store, tag)) return false;
    lookahead_page_in(m, p);
    return true;
}

/* Finds the lane's first ready message from `from` on. */
static bool search_lane(struct queue_machine *m, const struct queue *q, const struct fair_lane *lane, uint64_t from,
                        struct group_choice *choice)
{
    const struct level *l = q->levels[lane->level];
    if (from < l->front) from = l->front;
    for (size_t i = fair_ranges_find(&lane->ranges, from); i < lane->ranges.tail; i++) {
        struct fair_range range = lane->ranges.items[i];
        for (uint64_t at = from > range.first ? from : range.first; at < range.end; at += PAGE_SLOTS) {
            size_t offset = at % PAGE_SLOTS;
            at -= offset;
            struct page *p = level_page(l, at);
            if (!p || !p->ready || (p->paged_out && !page_in_for(m, q, p, lane->tag, range))) continue;
            struct slot *slot = search_page(p, lane->tag, &offset, range.end - at);
            if (!slot) continue;
            choice->slot = slot;
            choice->level = lane->level;
            choice->number = at + offset;
            return true;
        }
    }
    return false;
}

/* Fails only if tags are damaged. */
static bool find_oldest(struct queue_machine *m, struct queue *q, struct fair_lane *lane, struct group_choice *choice)
{
    CHECK(lane->ready);
    bool is_found = search_lane(m, q, lane, 0, choice);
    if (is_found) fair_ranges_trim(&lane->ranges, choice->number);
    else q->fair->is_damaged = true;
    return is_found;
}

struct turn_search {
    struct queue_machine *machine;
    struct queue *queue;
    fair_filter *filter;
    void *arg;
};

/* If a lane's messages all belong to one message group, its oldest message decides for all. */
static unsigned lookahead_of(const struct queue *q, const struct fair_lane *lane)
{
    bool is_one_group = lane->tag >= TAG_FIRST_OWN && slice_equal(q->settings.fair_key, q->settings.message_group);
    return is_one_group ? 1 : FAIR_LOOKAHEAD;
}

/* Moves `choice` from the lane's oldest message to the first one that the filter accepts, or parks the lane. */
static bool skip_busy_groups(const struct turn_search *s, struct fair_lane *lane, struct group_choice *choice)
{
    uint64_t groups[FAIR_LOOKAHEAD];
    unsigned count = 0, lookahead = lookahead_of(s->queue, lane);
    for (unsigned tried = 1;; tried++) {
        uint64_t group = level_key(s->queue->levels[lane->level], choice->number);
        if (s->filter(group, &choice->consumer, s->arg)) return true;
        unsigned at = 0;
        while (at < count && groups[at] != group) at++;
        if (at == count) groups[count++] = group;
        if (tried == lane->ready || tried == lookahead) break;
        if (!search_lane(s->machine, s->queue, lane, choice->number + 1, choice)) break;
    }
    fair_park(s->queue, lane, groups, count);
    return false;
}

void fair_prefetch(const struct queue *q, uint8_t level, uint64_t number)
{
    const struct page *p = level_page(q->levels[level], number);
    size_t offset = number % PAGE_SLOTS;
    if (!p || !p->slots || !p->tags || offset - p->base >= p->count) return;
    __builtin_prefetch(&p->tags[offset]);
    __builtin_prefetch(&p->slots[offset - p->base]);
    __builtin_prefetch(&p->slots[offset - p->base].state);
}

/* The next turn goes to one of the two lanes below the top, and the turn after it may go to one of the four below those. */
static void prefetch_turns(const struct queue *q, const struct fair_turns *turns)
{
    enum { NEXT_END = 3, LATER_END = 7 };
    for (size_t i = 1; i < LATER_END && i < turns->count; i++) {
        const struct fair_lane *lane = turns->items[i].lane;
        if (lane->ranges.head == lane->ranges.tail) continue;
        const struct fair_range *range = &lane->ranges.items[lane->ranges.head];
        __builtin_prefetch(range + 1);
        if (i < NEXT_END) fair_prefetch(q, lane->level, range->first);
        else __builtin_prefetch(range);
    }
}

/* The keys of earlier messages are unknown. Where applications rely on the order, nothing may overtake them. */
static struct fair_lane *find_barrier(const struct queue *q, uint8_t level)
{
    if (!q->groups && !q->settings.single_active_consumer) return NULL;
    struct fair_lane *lane = fair_lane_find(q->fair, level, TAG_EARLIER);
    return lane && lane->ready ? lane : NULL;
}

bool fair_next(struct queue_machine *m, struct queue *q, fair_filter *filter, void *arg, struct group_choice *choice)
{
    for (;;) {
        if (q->fair->is_damaged) fair_reset(q);
        const struct fair_turns *turns = &fair_level(q->fair, choice->level)->turns;
        struct fair_lane *barrier = find_barrier(q, choice->level);
        if (barrier && barrier->waits) fair_unpark(q, barrier);
        if (!turns->count) return false;
        struct fair_lane *lane = q->fair->recent = barrier ? barrier : turns->items[0].lane;
        prefetch_turns(q, turns);
        if (!find_oldest(m, q, lane, choice)) continue;
        if (!filter || skip_busy_groups(&(struct turn_search){m, q, filter, arg}, lane, choice)) return true;
        if (barrier) return false;
    }
}

static struct fair_lane *find_largest(struct fair *f, bool by_bytes)
{
    if (!f->ranks_sizes) {
        f->ranks_sizes = true;
        LIST_FOR_SAFE(&f->lanes, link) fair_lane_update(f, LIST_ITEM(link, struct fair_lane, link));
    }
    const struct fair_heap *h = by_bytes ? &f->by_bytes : &f->by_messages;
    CHECK(h->count);
    return h->items[0];
}

bool fair_find_victim(struct queue_machine *m, struct queue *q, bool by_bytes, struct group_choice *choice)
{
    CHECK(q->ready);
    if (q->fair->drops_entry != m->entry_index) q->fair->drops = 0;
    q->fair->drops_entry = m->entry_index;
    if (q->fair->drops == FAIR_DROPS_PER_ENTRY) return false;
    q->fair->drops++;
    while (q->fair->is_damaged || !find_oldest(m, q, find_largest(q->fair, by_bytes), choice)) fair_reset(q);
    CHECK(choice->slot->state == SLOT_READY);
    return true;
}
