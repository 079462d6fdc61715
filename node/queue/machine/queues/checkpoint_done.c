/* The end of a checkpoint. If it is durable, each content that it stored is read from its new place from now on.
 *
 * Until then no message knows its new place, so a failure only unpins what the checkpoint held. A message that has left
 * its slot in the meantime keeps its memory or its old place, and the next checkpoint stores it again. */
#include "base/fiber.h"
#include "node/queue/machine/queues/packing.h"
#include "node/queue/machine/queues/private.h"

enum { COST_CONTENT = 250, COST_PAGE = 3000, COST_QUEUE = 300 }; /* ns, for the fiber */

static void settle_slot(struct queue_machine *m, const struct pinned_slot *p, bool is_last_of_page, bool durable)
{
    struct page *page = p->page;
    CHECK(page->pending);
    struct slot *slot = page_slot(page, p->offset);
    if (slot && durable) level_memory_drop(page->level, slot);
    stored_settle(m, slot ? &slot->content : NULL, p->after, durable);
    if (is_last_of_page) packing_apply(m, page);
    page_unpin(page);
}

void queues_checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f)
{
    for (size_t i = 0; i < m->queueing->pinned.count; i++) {
        const struct pinned_slot *p = pile_at(&m->queueing->pinned, i);
        const struct pinned_slot *next = i + 1 < m->queueing->pinned.count ? pile_at(&m->queueing->pinned, i + 1) : NULL;
        fiber_worked(f, COST_CONTENT);
        settle_slot(m, p, !next || next->page != p->page, durable);
    }
    for (size_t i = 0; i < m->queueing->indexed_count; i++) {
        struct page *p = m->queueing->indexed[i];
        fiber_worked(f, COST_PAGE);
        if (durable && !p->orphan && page_may_go_out(p)) page_out(p);
        else page_drop_index(p, m->store);
        page_unpin(p);
    }
    for (size_t i = 0; i < m->queue_count; i++) {
        for (unsigned l = 0; l < m->order[i]->level_count; l++)
            if (m->order[i]->levels[l]) level_trim(m->order[i]->levels[l]);
        fiber_worked(f, COST_QUEUE);
    }
    pile_close(&m->queueing->pinned);
    m->queueing->indexed_count = 0;
}
