/* Counts the pending messages that have no source queue (browse.h). */
#include "node/queue/machine/forwarding/private.h"

static bool lacks_source(const struct queue_machine *m, const struct pending_message *d)
{
    return !pending_kind_has(d->kind, PENDING_IS_INTERNAL) && !map_u64_get(&m->queues, d->source);
}

void queue_machine_browse_targets(const struct queue_machine *m,
                                  void (*each)(void *arg, uint64_t queue, uint64_t messages), void *arg)
{
    LIST_FOR(&m->forwarding->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        uint64_t count = 0;
        for (uint64_t at = lane->head; at < lane->end; at++) count += lacks_source(m, lane_record(lane, at));
        if (count && !(lane->target & FORWARD_TO_EXCHANGES)) each(arg, lane->target, count);
    }
}

/* A moved or replayed message does not name its vhost, so it counts for each one. */
static bool is_unrouted_in(const struct queue_machine *m, const struct pending_message *d, struct slice vhost)
{
    if (!lacks_source(m, d)) return false;
    const struct former_route *route = map_u64_get(&m->forwarding->former_routes, d->source);
    struct slice own = route ? route->settings.origin.vhost : d->vhost;
    return !own.size || slice_equal(own, vhost);
}

uint64_t queue_machine_browse_unrouted(const struct queue_machine *m, struct slice vhost)
{
    uint64_t count = 0;
    LIST_FOR(&m->forwarding->unrouted, link)
        count += is_unrouted_in(m, LIST_ITEM(link, struct pending_message, link), vhost);
    for (size_t i = 0; i < m->forwarding->scheduled_count; i++)
        count += m->forwarding->scheduled[i]->kind != DEAD_DUE && is_unrouted_in(m, m->forwarding->scheduled[i], vhost);
    LIST_FOR(&m->forwarding->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        for (uint64_t at = lane->head; lane->target & FORWARD_TO_EXCHANGES && at < lane->end; at++)
            count += is_unrouted_in(m, lane_record(lane, at), vhost);
    }
    return count;
}
