#include "node/queue/machine/queues/lookahead.h"

#include "base/u64.h"
#include "node/queue/machine/lookahead_limit.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/strict_limit.h"

/* All replicas must use the same values. */
enum {
    SKIPS_PER_ENTRY = 65536,
    SKIPS_PER_ATTEMPT = 256, /* when the entry's are used up, so that one queue does not delay the others */
    SKIPS_PER_HELD_PAGE = 4096,
};

enum {
    PAGE_IN_WORK = 512, /* in deliveries; about 2,000 pages, or 100 MiB, then start a checkpoint */
    HEAD_PAGES = 2,     /* Consumers soon empty these. */
    USUAL_PAGES = 6,    /* Any queue can have its first five pages and its last one in memory. */
    KEYED_SLOT_BYTES = sizeof(struct slot) + sizeof(uint64_t),
    HELD_SLOT_BYTES = KEYED_SLOT_BYTES + 40, /* with its copies in manifests */
    PACKED_SLOT_BYTES = PAGE_PACKED_SLOT_BYTES + sizeof(uint64_t) + 20,
};

/* --- reading keys --- */

/* Returns the page or a copy of it, with its keys. */
static const struct page *with_keys(struct key_cursor *cursor, struct page *p, struct store *store)
{
    if (!p->paged_out) return p;
    if (cursor->copy && cursor->copy->number == p->number) return cursor->copy;
    key_cursor_close(cursor);
    page_read_ahead(p, store);
    p->read_ahead = false; /* It will be read again when its messages are delivered. */
    cursor->copy = mem_alloc(sizeof *p);
    *cursor->copy = *p;
    if (page_read_slots(cursor->copy, store, &(struct err){0})) return cursor->copy;
    key_cursor_close(cursor);
    page_in(p, store);
    return p;
}

bool key_cursor_seek(struct key_cursor *cursor, struct store *store, uint64_t end)
{
    const struct level *l = cursor->level;
    CHECK(end <= l->next);
    uint64_t oldest = l->first_page * PAGE_SLOTS;
    for (uint64_t at = cursor->number < oldest ? oldest : cursor->number; at < end; at++) {
        struct page *listed = level_page(l, at);
        if (!listed || !listed->ready) {
            at |= PAGE_SLOTS - 1;
            continue;
        }
        const struct page *p = with_keys(cursor, listed, store);
        if (lookahead_state_of(cursor->level, at) != SLOT_READY) continue;
        cursor->number = at;
        cursor->key = p->keys ? p->keys[at % PAGE_SLOTS] : 0;
        return true;
    }
    return false;
}

void key_cursor_close(struct key_cursor *cursor)
{
    if (!cursor->copy) return;
    page_free_slots(cursor->copy);
    mem_free(cursor->copy);
    cursor->copy = NULL;
}

/* --- paging in --- */

enum slot_state lookahead_state_of(struct level *l, uint64_t number)
{
    const struct page *p = level_page(l, number);
    return p ? page_slot_state(p, number) : SLOT_GONE;
}

void lookahead_page_in(struct queue_machine *m, struct page *p)
{
    CHECK(p->paged_out);
    page_in(p, m->store);
    m->deliveries += PAGE_IN_WORK;
    m->paged_in_bytes += (uint64_t)PAGE_SLOTS * KEYED_SLOT_BYTES;
}

struct slot *lookahead_slot(struct queue_machine *m, struct level *l, uint64_t number)
{
    struct page *p = level_page(l, number);
    if (p && p->paged_out) {
        if (p->number >= l->first_page + HEAD_PAGES) lookahead_page_in(m, p);
        else page_read_ahead(p, m->store);
    }
    return level_slot(l, number, m->store);
}

uint64_t queue_machine_paged_in_bytes(const struct queue_machine *m)
{
    uint64_t unacked = m->queueing->unacked;
    bool has_released = queue_machine_limits_any(m, STATE_LOOKAHEAD) && unacked < m->checkpoint_unacked;
    return m->paged_in_bytes + (has_released ? (m->checkpoint_unacked - unacked) * PAGE_SLOTS * KEYED_SLOT_BYTES : 0);
}

/* --- limits --- */

static bool has_draining_consumer(const struct queue *q)
{
    LIST_FOR(&q->consumers, link) {
        if (LIST_ITEM(link, struct consumer, queue_link)->credit.draining) return true;
    }
    return false;
}

static bool has_used_its_step(const struct queue_machine *m, const struct queue *q, struct lookahead_attempt *attempt)
{
    uint32_t step = pacing_scale(m, SKIPS_PER_ENTRY);
    if (m->entry_skips < step || !machine_has(m, SINCE_PACED_SKIPS)) return false;
    if (!(q->postponed & POSTPONED_DELIVERY) && attempt->skipped < pacing_scale(m, SKIPS_PER_ATTEMPT)) return false;
    if (!attempt->is_awaited) attempt->is_awaited = has_draining_consumer(q);
    return !attempt->is_awaited || m->entry_skips - step >= GROUPS_PASSED_MAX;
}

bool lookahead_must_wait(struct queue_machine *m, struct queue *q, const struct level *l,
                         struct lookahead_attempt *attempt)
{
    CHECK(l->ready > l->passed);
    /* The timer notices skipped messages that have expired or been removed meanwhile. */
    bool is_limited = queue_machine_limits_queue(m, STATE_LOOKAHEAD, q->id) && l->passed >= pacing_scale(m, LOOKAHEAD_ASSURED);
    if (!is_limited && !has_used_its_step(m, q, attempt)) return false;
    pacing_postpone_delivery(m, q, is_limited ? PACING_RETRY_MS : 1);
    return true;
}

/* Which pages are in memory differs between replicas, so this looks only at their counts. */
static bool would_hold_page(const struct queue *q, const struct group_choice *next)
{
    const struct level *l = q->levels[next->level];
    const struct page *p = level_page(l, next->number);
    if (p->ready < p->live || next->slot->redelivered || next->number < PAGE_SLOTS) return false;
    const struct page *previous = level_page(l, next->number - PAGE_SLOTS);
    return previous && previous->ready;
}

bool lookahead_holds_back(struct queue_machine *m, struct queue *q, const struct group_choice *next)
{
    CHECK(next->slot->state == SLOT_READY);
    if (q->ready < pacing_scale(m, LOOKAHEAD_ASSURED) || !would_hold_page(q, next)) return false;
    lookahead_track(m, q);
    if (q->unacked + q->delayed_count < pacing_scale(m, LOOKAHEAD_UNACKED_ASSURED)) return false;
    bool is_limited = queue_machine_limits_queue(m, STATE_LOOKAHEAD, q->id);
    /* Deliveries that only replace what this entry has settled add no memory. */
    if (!is_limited && m->queueing->unacked < m->entry_unacked) return false;
    struct lookahead_attempt attempt = {.skipped = UINT32_MAX, .is_awaited = !next->consumer};
    if (!is_limited && !has_used_its_step(m, q, &attempt)) {
        m->entry_skips += pacing_scale(m, SKIPS_PER_HELD_PAGE);
        return false;
    }
    pacing_postpone_delivery(m, q, is_limited ? PACING_RETRY_MS : 1);
    pacing_undo_choice(q, next);
    return true;
}

/* --- memory --- */

void lookahead_track(struct queue_machine *m, struct queue *q)
{
    if (q->ready >= pacing_scale(m, LOOKAHEAD_ASSURED)) map_u64_set(&m->lookaheads, q->id, q);
    else if (m->lookaheads.count) map_u64_remove(&m->lookaheads, q->id);
}

/* Messages that no checkpoint has stored yet have their own budget. */
static uint64_t held_page_bytes(const struct level *l)
{
    uint64_t slots = l->ready - l->slots_out - l->memory_ready;
    slots -= u64_min(slots, (uint64_t)USUAL_PAGES * PAGE_SLOTS);
    return (slots * HELD_SLOT_BYTES) - (u64_min(slots, l->slots_packed) * (HELD_SLOT_BYTES - PACKED_SLOT_BYTES));
}

void lookahead_list_owners(const struct queue_machine *m, usage_cb *each, void *arg)
{
    const struct queue *q;
    for (size_t at = 0; (q = map_u64_next(&m->lookaheads, &at, &(uint64_t){0}));) {
        uint64_t bytes = q->groups ? groups_bytes(q) : 0;
        for (unsigned i = 0; i < q->level_count; i++)
            if (q->levels[i]) bytes += held_page_bytes(q->levels[i]);
        each(arg, (struct slice){0}, q->id, bytes);
    }
}

static void add_bytes(void *sum, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    (void)vhost, (void)queue;
    *(uint64_t *)sum += bytes;
}

uint64_t lookahead_bytes(const struct queue_machine *m)
{
    uint64_t bytes = 0;
    lookahead_list_owners(m, add_bytes, &bytes);
    return bytes;
}
