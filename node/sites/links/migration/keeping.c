/* Keeps Warren's copy of an auto-delete queue while RabbitMQ's has consumers, and moves its messages there while it has none
 * of its own.
 *
 * The list of kept queues is part of Warren's topology (router/migration.h), so a copy does not depend on the link's
 * connections or node. Warren deletes a queue that leaves the list if its last consumer has gone in the meantime. */
#include "base/u64.h"
#include "node/sites/links/migration/migration_internal.h"

enum {
    KEPT_OUTAGE_MS = 30 * 60 * 1000, /* for which a queue is kept while the link cannot count RabbitMQ's copy */
    KEPT_QUEUES_MAX = 10000,         /* Their IDs must fit into one parameter. */
};

void migration_list_kept_queue(struct migration *m, struct slice name, bool is_kept)
{
    struct known_queue *q = map_str_get(&m->catalog.queues, name);
    if (!q) return;
    bool is_inherited = is_kept && !q->keeping.is_in_force && !q->keeping.read_ms; /* from an earlier link */
    if (is_inherited) q->keeping.read_ms = m->now_ms;
    q->keeping.is_in_force = is_kept;
}

static bool is_known_to_be_unread(const struct known_queue *q)
{
    if (!queue_is_shared(q)) return q->migration->catalog.listings[MIGRATION_RABBITMQ].number;
    return q->at[MIGRATION_RABBITMQ].counted_ms && !queue_has_consumers(q, MIGRATION_RABBITMQ);
}

/* A consumer that has left RabbitMQ may be about to start in Warren, so a copy without consumers stays a little longer. */
void keeping_steer(struct known_queue *q)
{
    struct keeping *k = &q->keeping;
    uint64_t now_ms = q->migration->now_ms;
    if (queue_is_shared(q) && queue_has_consumers(q, MIGRATION_RABBITMQ)) {
        k->read_ms = u64_max(k->read_ms, q->at[MIGRATION_RABBITMQ].counted_ms);
        k->unread_ms = 0;
    } else if (k->read_ms && !k->unread_ms && is_known_to_be_unread(q)) {
        k->unread_ms = now_ms;
    }
    bool is_over =
        k->unread_ms && (queue_has_consumers(q, MIGRATION_WARREN) || now_ms >= k->unread_ms + DIRECTION_GRACE_MS);
    if (is_over || now_ms >= k->read_ms + KEPT_OUTAGE_MS || !q->at[MIGRATION_WARREN].is_auto_delete)
        k->read_ms = k->unread_ms = 0;
}

bool migration_kept_queues(struct migration *m, struct buf *out)
{
    size_t count = 0;
    bool has_changed = false;
    buf_printf(out, "\" ");
    LIST_FOR(&m->catalog.queue_list, link) {
        struct known_queue *q = LIST_ITEM(link, struct known_queue, link);
        const struct queue_side *s = &q->at[MIGRATION_WARREN];
        q->keeping.is_refused = q->keeping.read_ms && count == KEPT_QUEUES_MAX;
        if (!catalog_lists(&m->catalog, s->side, s->listed)) continue;
        bool is_kept = q->keeping.read_ms && !q->keeping.is_refused;
        if (is_kept) buf_printf(out, "%llu ", (unsigned long long)q->id);
        count += is_kept;
        has_changed |= is_kept != q->keeping.is_in_force;
    }
    buf_put_u8(out, '"');
    return has_changed;
}

/* The end of the link's consumer would delete a queue that is not kept. */
static bool should_flow(const struct known_queue *q)
{
    return q->keeping.is_in_force && !q->migration->is_stopping && queue_has_consumers(q, MIGRATION_RABBITMQ) &&
           !queue_has_consumers(q, MIGRATION_WARREN);
}

/* The link stays out of the way of a new queue's first consumer, unless messages are waiting. */
static bool may_start(const struct known_queue *q)
{
    const struct flow *f = q->at[MIGRATION_WARREN].flow;
    uint64_t now_ms = q->migration->now_ms, after_ms = f ? f->failed_ms : 0;
    if (f && (f->is_wanted || f->is_consuming || now_ms < f->retry_ms)) return false;
    if (!q->direction.at[MIGRATION_WARREN].ready && now_ms < q->handover.since_ms + MIGRATION_FIRST_CONSUMER_MS)
        return false;
    return count_is_fresh(&q->at[MIGRATION_RABBITMQ], after_ms) && count_is_fresh(&q->at[MIGRATION_WARREN], after_ms);
}

void keeping_steer_flow(struct known_queue *q)
{
    struct queue_side *s = &q->at[MIGRATION_WARREN];
    if (!should_flow(q)) {
        if (s->flow) flow_stop(s->flow);
    } else if (may_start(q)) {
        if (!s->flow) s->flow = flow_create(&q->migration->lanes[s->side], q->name, q->name, s);
        flow_start(s->flow, FLOW_UNLIMITED);
    }
    if (!s->is_counting) pair_retire_flow(&s->flow, q->migration->now_ms);
}
