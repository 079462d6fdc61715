/* Decides which pages are packed (page_blocks.h). Packing takes time, so it begins only when many queues of a Raft group have
 * a backlog. Their first pages are then paged out too.
 *
 * A sparse page is always packed. Otherwise each message that is left unacknowledged, or waits for a retry, could keep the
 * slots of a thousand others.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_PACKING_H
#define WARREN_NODE_QUEUE_PACKING_H

#include "node/queue/machine/queues/page_blocks.h"
#include "node/queue/machine/queues/private.h"

enum {
    PACKING_SLOTS_MIN = 64,  /* Fewer plain slots take no more memory than two plain blocks. */
    PACKING_SHORT_SLOTS_MIN = 8, /* Packing fewer would save next to nothing. */
    PACKING_SHORT_PER_BACKLOG = 64, /* So many short backlogs take about as much memory as a long one. */
    PACKING_SPARSE_PART = 8, /* A page is sparse if at most one of so many slots is in use. */
    PACKING_BACKLOGS_MIN = 5 /* Four priorities with their first five pages and their last one take about 1 MiB. */
};

/* Returns how many short backlogs a priority counts as. `l` may be NULL. */
static inline unsigned packing_weight(const struct queue_machine *m, const struct level *l)
{
    if (!l) return 0;
    if (l->ready >= bound_or(m->bounds.packing_slots, PACKING_SLOTS_MIN)) return PACKING_SHORT_PER_BACKLOG;
    return l->ready >= PACKING_SHORT_SLOTS_MIN;
}

/* Returns whether a Raft group packs its pages, given the sum of these weights. */
static inline bool packing_is_needed(const struct queue_machine *m, uint64_t weight)
{
    return weight / PACKING_SHORT_PER_BACKLOG >= bound_or(m->bounds.packing_backlogs, PACKING_BACKLOGS_MIN);
}

static inline bool packing_is_large_enough(const struct queue_machine *m, const struct page *p)
{
    return p->count >= bound_or(m->bounds.packing_slots, PACKING_SLOTS_MIN) ||
           (p->level->packs && p->count >= PACKING_SHORT_SLOTS_MIN);
}

static inline bool packing_is_sparse(const struct page *p)
{
    return p->live && p->live <= p->count / PACKING_SPARSE_PART;
}

/* Packs the page if it is sparse or its priority packs pages, and if it is large enough. Nobody may hold one of its slots. */
static inline void packing_apply(const struct queue_machine *m, struct page *p)
{
    if (p && p->level && (p->level->packs || packing_is_sparse(p)) && packing_is_large_enough(m, p)) page_pack(p);
}

/* Call it before a message is settled. Every page is sparse just before it is empty, so a page is packed only when the
 * settlements have moved on to another one. Nobody may hold a slot of another page. */
static inline void packing_note_settlement(const struct queue_machine *m, struct level *l, uint64_t number)
{
    if (number / PAGE_SLOTS == l->settled_page) return;
    struct page *previous = level_page(l, l->settled_page * PAGE_SLOTS);
    l->settled_page = number / PAGE_SLOTS;
    if (previous && previous->slots && packing_is_sparse(previous)) packing_apply(m, previous);
}

/* Returns what a page takes besides its slots, if only a few delivered messages keep it in memory, or else 0. */
static inline uint64_t packing_sparse_bytes(const struct page *p)
{
    if (p->ready || p->live > PAGE_SLOTS / PACKING_SPARSE_PART || (p->number + 1) * PAGE_SLOTS > p->level->next) return 0;
    return sizeof *p + (p->blocks ? PAGE_BLOCKS * sizeof(struct slot_block *) : 0) + (p->keys ? PAGE_SLOTS * sizeof *p->keys : 0) +
           (p->tags ? PAGE_SLOTS * sizeof *p->tags : 0);
}

#endif
