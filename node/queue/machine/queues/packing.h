/* Decides which pages are packed (page_blocks.h). Packing takes time, so it begins only when many queues of a Raft group have
 * a backlog. Their first pages are then paged out too. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_PACKING_H
#define WARREN_NODE_QUEUE_PACKING_H

#include "node/queue/machine/queues/page_blocks.h"
#include "node/queue/machine/queues/private.h"

enum {
    PACKING_SLOTS_MIN = 64,  /* Fewer plain slots take no more memory than two plain blocks. */
    PACKING_BACKLOGS_MIN = 5 /* Four priorities with their first five pages and their last one take about 1 MiB. */
};

static inline bool packing_is_backlog(const struct queue_machine *m, const struct level *l)
{
    return l && l->ready >= bound_or(m->bounds.packing_slots, PACKING_SLOTS_MIN);
}

/* Returns whether a Raft group with so many backlogs packs its pages. */
static inline bool packing_is_needed(const struct queue_machine *m, uint64_t backlogs)
{
    return backlogs >= bound_or(m->bounds.packing_backlogs, PACKING_BACKLOGS_MIN);
}

/* Packs the page if its priority packs pages, and if it is large enough. Nobody may hold one of its slots. */
static inline void packing_apply(const struct queue_machine *m, struct page *p)
{
    if (p && p->level && p->level->packs && p->count >= bound_or(m->bounds.packing_slots, PACKING_SLOTS_MIN)) page_pack(p);
}

#endif
