/* A dead letter has left its queue under a dead-letter exchange, so it must still get there when the queue is deleted
 * or the policy is lifted. The group keeps the queue's last dead-letter settings until those messages have left. */
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/queues/queues.h"

static void destroy(struct former_route *route)
{
    queue_settings_free(&route->settings);
    mem_free(route);
}

static struct former_route *put(struct queue_machine *m, uint64_t queue, const struct queue_settings *settings)
{
    CHECK(settings->origin.queue.data);
    owners_charge_queue_id(m, queue);
    struct former_route *route = mem_zalloc(sizeof *route);
    route->queue = queue;
    route->settings = queue_settings_copy(settings);
    struct former_route *replaced = map_u64_set(&m->forwarding->former_routes, queue, route);
    if (replaced) route->holds = replaced->holds;
    if (replaced) destroy(replaced);
    return route;
}

void former_route_keep(struct queue_machine *m, const struct queue *q)
{
    if (!queue_current_settings(q)->origin.queue.data) return;
    const struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue_id_of(q));
    if (!queue_parts_of(q)->pending && !(route && route->holds)) return;
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    put(m, queue_id_of(q), queue_current_settings(q))->pending = queue_parts_of(q)->pending;
}

void former_route_hold(struct queue_machine *m, const struct queue *q)
{
    struct former_route *route = put(m, queue_id_of(q), queue_current_settings(q));
    route->pending = queue_parts_of(q)->pending;
    route->holds++;
}

bool former_route_restore_hold(struct queue_machine *m, uint64_t queue)
{
    struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    if (route) route->holds++;
    return route != NULL;
}

void former_route_release(struct queue_machine *m, uint64_t queue)
{
    struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    CHECK(route);
    CHECK(route->holds);
    if (!--route->holds && !route->pending) destroy(map_u64_remove(&m->forwarding->former_routes, queue));
}

uint64_t former_route_pending(const struct queue_machine *m, uint64_t queue)
{
    const struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    CHECK(route);
    return route->pending;
}

void forwarding_begins(struct queue_machine *m, uint64_t queue, uint8_t kind, uint64_t messages)
{
    struct queue *q = queue_find(m, queue);
    struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    CHECK(queue);
    m->forwarding->from_queues += messages;
    if (q) queue_parts_of(q)->pending += messages;
    if (q && kind == PENDING_MOVED) queue_parts_of(q)->moving += messages;
    if (route) route->pending += messages;
}

void forwarding_ends(struct queue_machine *m, uint64_t queue, uint8_t kind)
{
    struct queue *q = queue_find(m, queue);
    struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    CHECK(!q || queue_parts_of(q)->pending);
    CHECK(!route || route->pending);
    CHECK(m->forwarding->from_queues);
    m->forwarding->from_queues--;
    if (q) queue_parts_of(q)->pending--;
    if (q && kind == PENDING_MOVED) queue_parts_of(q)->moving--;
    if (q) queue_continue_removals(m, q);
    if (!route) return;
    route->pending--;
    if (route->holds) queue_continue_remnants(m, queue);
    else if (!route->pending) destroy(map_u64_remove(&m->forwarding->former_routes, queue));
}

uint64_t forwarding_from_queues(const struct queue_machine *m)
{
    return m->forwarding->from_queues;
}

static void encode_former_route(const struct former_route *route, struct buf *b)
{
    CHECK(route->settings.has_dead_letter_exchange);
    buf_put_le64(b, route->queue);
    queue_settings_encode(b, &route->settings);
}

void former_routes_encode(const struct queue_machine *m, struct buf *b)
{
    const struct former_route *route;
    buf_put_varint(b, m->forwarding->former_routes.count);
    for (size_t at = 0; (route = map_u64_next(&m->forwarding->former_routes, &at, NULL));)
        encode_former_route(route, b);
}

static void count_message(void *routes, const struct visited_message *message)
{
    CHECK(message->pending);
    struct former_route *route = map_u64_get(routes, message->pending->source);
    if (route) route->pending++;
}

void former_routes_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->forwarding->former_routes.count);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct queue_settings settings;
        uint64_t queue = reader_le64(r);
        if (queue_settings_decode(r, &settings) && queue && settings.origin.queue.data) put(m, queue, &settings);
        else reader_fail(r);
    }
    if (m->forwarding->former_routes.count) forwarding_visit_messages(m, count_message, &m->forwarding->former_routes);
}

/* The routes have no fixed order. */
uint64_t former_routes_digest(const struct queue_machine *m)
{
    const struct former_route *route;
    struct buf one = {0};
    uint64_t sum = 0;
    for (size_t at = 0; (route = map_u64_next(&m->forwarding->former_routes, &at, NULL));) {
        buf_clear(&one);
        encode_former_route(route, &one);
        sum += hash_slice(buf_slice(&one)) + route->pending;
    }
    buf_close(&one);
    return sum;
}

void former_routes_clear(struct queue_machine *m)
{
    struct former_route *route;
    for (size_t at = 0; (route = map_u64_next(&m->forwarding->former_routes, &at, &(uint64_t){0}));) destroy(route);
    map_u64_close(&m->forwarding->former_routes);
}

const struct queue_settings *queue_machine_dead_letter_settings(const struct queue_machine *m, uint64_t queue,
                                                                bool *former)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    const struct former_route *route = map_u64_get(&m->forwarding->former_routes, queue);
    *former = !q || !queue_current_settings(q)->has_dead_letter_exchange;
    if (!*former) return queue_current_settings(q)->origin.queue.data ? queue_current_settings(q) : NULL;
    return route ? &route->settings : NULL;
}
