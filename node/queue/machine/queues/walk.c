/* Visits the messages of a queue for backups (walk.h). */
#include "node/queue/machine/walk.h"
#include "node/queue/machine/queues/private.h"

struct queue_walk {
    struct store *store;
    walk_message_cb *visit;
    void *arg;
    uint8_t priority;
    struct err *damage; /* of the last index page that could not be read */
};

static int walk_slots(const struct queue_walk *w, const struct page *p, struct err *err)
{
    CHECK(!p->paged_out);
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
    CHECK(p->live == p->ready);
    struct page copy = *p;
    if (!page_read_slots(&copy, w->store, w->damage)) return 0;
    copy.paged_out = false;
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
