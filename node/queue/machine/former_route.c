/* A dead letter has left its queue under a dead-letter exchange, so it must still get there when the queue is deleted
 * or the policy is lifted. The group keeps the queue's last dead-letter settings until those messages have left. */
#include "node/queue/machine/machine_internal.h"

static void destroy(struct former_route *route)
{
    queue_settings_free(&route->settings);
    mem_free(route);
}

static struct former_route *put(struct queue_machine *m, uint64_t queue, const struct queue_settings *settings)
{
    struct former_route *route = mem_zalloc(sizeof *route);
    route->queue = queue;
    route->settings = queue_settings_copy(settings);
    struct former_route *replaced = map_u64_set(&m->former_routes, queue, route);
    if (replaced) destroy(replaced);
    return route;
}

void former_route_keep(struct queue_machine *m, const struct queue *q)
{
    if (!q->dead_pending || !q->settings.origin.queue.data) return;
    CHECK(m->accounting);
    put(m, q->id, &q->settings)->pending = q->dead_pending;
}

void forwarding_begins(struct queue_machine *m, struct queue *q)
{
    struct former_route *route = map_u64_get(&m->former_routes, q->id);
    q->dead_pending++;
    if (route) route->pending++;
}

void forwarding_ends(struct queue_machine *m, uint64_t queue)
{
    struct queue *q = queue_find(m, queue);
    struct former_route *route = map_u64_get(&m->former_routes, queue);
    CHECK(!q || q->dead_pending);
    CHECK(!route || route->pending);
    if (q) q->dead_pending--;
    if (route && !--route->pending) destroy(map_u64_remove(&m->former_routes, queue));
}

bool former_route_restore(struct queue_machine *m, uint64_t queue, const struct queue_settings *settings)
{
    if (!queue || !settings->origin.queue.data) return false;
    put(m, queue, settings);
    return true;
}

static void count_record(struct queue_machine *m, const struct dead_letter_record *d)
{
    struct former_route *route = map_u64_get(&m->former_routes, d->queue);
    if (route) route->pending++;
}

void former_routes_count(struct queue_machine *m)
{
    if (!m->former_routes.count) return;
    LIST_FOR(&m->dead, link) count_record(m, LIST_ITEM(link, struct dead_letter_record, link));
    LIST_FOR(&m->outbox.routed, link) count_record(m, LIST_ITEM(link, struct dead_letter_record, link));
    for (size_t i = 0; i < m->postponed_count; i++) count_record(m, m->postponed[i]);
}

void former_routes_clear(struct queue_machine *m)
{
    struct former_route *route;
    for (size_t at = 0; (route = map_u64_next(&m->former_routes, &at, &(uint64_t){0}));) destroy(route);
    map_u64_close(&m->former_routes);
}

const struct queue_settings *queue_machine_dead_letter_settings(const struct queue_machine *m, uint64_t queue,
                                                                bool *former)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    const struct former_route *route = map_u64_get(&m->former_routes, queue);
    *former = !q || !q->settings.has_dead_letter_exchange;
    if (!*former) return q->settings.origin.queue.data ? &q->settings : NULL;
    return route ? &route->settings : NULL;
}
