/* Visits the messages of a queue for backups (walk.h). */
#include "node/queue/machine/walk.h"
#include "node/queue/machine/queues/owed.h"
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
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count && !code; i++) {
        const struct slot *slot = &slots[i];
        if (slot->state == SLOT_GONE) continue;
        struct walked_message message = {.priority = w->priority,
                                         .state = states[slot->state],
                                         .redelivered = slot->redelivered,
                                         .sequence = p->number * PAGE_SLOTS + p->base + i,
                                         .where = slot->content.where,
                                         .expires_ms = slot->expires_ms,
                                         .body_bytes = slot->content.body};
        if (slot->content.blob) message.resident = part_slice(stored_part(&slot->content));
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

static int walk_queue(const struct queue_machine *m, const struct queue *q, walk_message_cb *visit, void *arg,
                      struct err *err)
{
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

int queue_machine_walk_queue(struct queue_machine *m, uint64_t queue, walk_message_cb *visit, void *arg,
                             struct err *err)
{
    return walk_queue(m, queue_find(m, queue), visit, arg, err);
}

struct owed_walk {
    struct owed left;
    walk_record_cb *visit;
    void *arg;
};

/* With fair keys, any message may belong to the excess. */
static int visit_if_owed(void *arg, const struct walked_message *message, struct err *err)
{
    struct owed_walk *w = arg;
    bool is_excess = w->left.queue->fair ? owed_has_excess(&w->left) : owed_take_excess(&w->left, message->body_bytes);
    if (!is_excess && (!message->expires_ms || message->expires_ms > w->left.expired_ms)) return 0;
    struct walked_record record = {.kind = CONTENT_FORWARDED,
                                   .reason = is_excess ? DEAD_MAXLEN : DEAD_EXPIRED,
                                   .number = UINT64_MAX,
                                   .source = w->left.source,
                                   .where = message->where,
                                   .resident = message->resident};
    return w->visit(w->arg, &record, err);
}

int queue_machine_walk_owed(const struct queue_machine *m, walk_record_cb *visit, void *arg, struct err *err)
{
    int code = 0;
    for (size_t i = queue_machine_count(m); i < m->queue_count && !code; i++) {
        const struct queue *q = m->order[i];
        if (q->owed) code = walk_queue(m, q, visit_if_owed, &(struct owed_walk){*q->owed, visit, arg}, err);
    }
    return code;
}
