/* The end of a checkpoint. If it is durable, each content that it stored is read from its new place from now on.
 *
 * Until then no message knows its new place, so a failure only unpins what the checkpoint held. A message that has left
 * its slot in the meantime keeps its memory or its old place, and the next checkpoint stores it again. */
#include "base/fiber.h"
#include "node/queue/machine/machine_internal.h"

enum { COST_CONTENT = 250, COST_PAGE = 3000, COST_QUEUE = 300 }; /* ns, for the fiber */

/* `s` is NULL if the owner has let go of the content. */
static void settle_content(struct queue_machine *m, struct stored *s, struct location after, bool durable)
{
    if (!durable) return; /* The store has dropped the new segments. */
    CHECK(store_has(m->store, after));
    if (!s) {
        store_release(m->store, after);
        return;
    }
    CHECK(s->size == after.size);
    stored_drop(s, m->store);
    s->where = after;
}

static void settle_slot(struct queue_machine *m, const struct pending_content *p, bool durable)
{
    struct page *page = p->page;
    CHECK(page->pending);
    bool there = page->slots && p->offset >= page->base && p->offset < page->base + page->count;
    struct slot *slot = there ? &page->slots[p->offset - page->base] : NULL;
    bool live = slot && slot->state != SLOT_GONE;
    if (live && durable) level_memory_drop(page->level, slot);
    settle_content(m, live ? &slot->content : NULL, p->after, durable);
    page_unpin(page);
}

static void settle_record(struct queue_machine *m, const struct pending_content *p, bool durable)
{
    struct dead_letter_record *d = p->dead;
    CHECK(d->pending);
    settle_content(m, d->gone ? NULL : &d->content, p->after, durable);
    if (!--d->pending && d->gone) mem_free(d);
}

void machine_checkpoint_done(void *self, bool durable, struct fiber *f)
{
    struct queue_machine *m = self;
    for (size_t i = 0; i < m->pending.count; i++) {
        const struct pending_content *p = pile_at(&m->pending, i);
        fiber_worked(f, COST_CONTENT);
        if (p->page) settle_slot(m, p, durable);
        else settle_record(m, p, durable);
    }
    for (size_t i = 0; i < m->indexed_count; i++) {
        struct page *p = m->indexed[i];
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
    pile_close(&m->pending);
    m->indexed_count = 0;
    m->saving_weight = 0;
}
