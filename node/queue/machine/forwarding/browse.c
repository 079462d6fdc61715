/* Where browsing shows the pending messages that have no source queue (browse.h). */
#include "node/queue/machine/forwarding/private.h"

static bool lacks_source(const struct queue_machine *m, const struct pending_message *d)
{
    return !pending_kind_has(d->kind, PENDING_IS_INTERNAL) && !map_u64_get(&m->queues, d->source);
}

/* Returns the queue to which an unrouted message will go without an exchange, or 0. */
static uint64_t fixed_target(const struct pending_message *d)
{
    struct reader targets = reader_of(d->targets);
    CHECK(d->number || !d->lanes);
    if (d->lanes || !d->number) return 0;
    if (d->kind == PENDING_HISTORY) return d->details.history_queue;
    return d->targets.size ? reader_le64(&targets) : 0;
}

void queue_machine_browse_targets(const struct queue_machine *m,
                                  void (*each)(void *arg, uint64_t queue, uint64_t messages), void *arg)
{
    LIST_FOR(&m->forwarding->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        uint64_t count = 0;
        for (uint64_t at = lane->head; at < lane->end; at++) count += lacks_source(m, lane_item_at(lane, at)->record);
        for (size_t i = 0; i < lane->run_count; i++)
            if (lacks_source(m, lane->runs[i]->spilled->sample)) count += lane->runs[i]->live;
        if (count && !(lane->target & FORWARD_TO_EXCHANGES)) each(arg, lane->target, count);
    }
    LIST_FOR(&m->forwarding->unrouted, link) {
        const struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        if (fixed_target(d) && lacks_source(m, d)) each(arg, fixed_target(d), 1);
    }
}

bool pending_is_arriving(const struct queue_machine *m, const struct pending_message *d, uint64_t queue)
{
    return (pending_is_in_lane(m, d, queue) || (queue && fixed_target(d) == queue)) && lacks_source(m, d);
}

bool pending_describe_unrouted(const struct queue_machine *m, struct visited_message *message)
{
    const struct pending_message *d = message->pending;
    CHECK(d);
    bool is_delayed = d->kind == PENDING_DELAYED && !d->number;
    if (is_delayed || (d->lanes && !d->exchange_lanes) || fixed_target(d) || !lacks_source(m, d)) return false;
    message->exchange = d->destination;
    if (d->kind == PENDING_HISTORY) message->owner = UINT64_MAX; /* It has none, and is routed by the name alone. */
    if (!pending_kind_is_dead_letter(d->kind)) return true;
    const struct former_route *route = map_u64_get(&m->forwarding->former_routes, d->source);
    if (!route) return false; /* Nothing tells its vhost, and the leader is about to discard it. */
    message->vhost = route->settings.origin.vhost;
    message->exchange =
        route->settings.dead_letter_exchange.size ? route->settings.dead_letter_exchange : slice_str("");
    message->owner = route->settings.origin.vhost_id;
    return true;
}
