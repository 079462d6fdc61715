#include "node/queue/leader/forward.h"

#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/will_backends.h"
#include "node/queue/machine/outbox.h"

uint32_t forward_window(const struct host *h)
{
    return bound_or(queue_machine_bounds(h->queues)->forward_window, FORWARD_WINDOW);
}

uint32_t forward_bytes_max(const struct host *h)
{
    return bound_or(queue_machine_bounds(h->queues)->forward_bytes, FORWARD_BYTES_MAX);
}

void forward_wake(struct host *h)
{
    h->forwarding.urgent = true;
    host_wake(h);
}

void forward_start(struct host *h)
{
    struct effects lanes;
    h->forwarding = (struct forwarding){.routing.wanted = true};
    list_init(&h->forwarding.sending.lane_order);
    effects_init(&lanes);
    queue_machine_lanes(h->queues, &lanes);
    for (size_t i = 0; i < lanes.count; i++) forward_effect(h, &lanes.items[i]);
    effects_close(&lanes);
    forward_wake(h);
}

void forward_stop(struct host *h)
{
    content_reader_close(&h->forwarding.routing.reader);
    route_progress_close(&h->forwarding.routing.progress);
    will_backends_close(h);
    forward_send_stop(h);
    parking_watch_close(&h->forwarding.parking);
    schedules_close(&h->forwarding.schedules);
    h->forwarding = (struct forwarding){0};
}

void forward_effect(struct host *h, const struct effect *e)
{
    if (!h->leads || !h->queues) return;
    if (e->type == EFFECT_LANE) forward_send_lane_grew(h, e->queue, (uint32_t)e->lane.group);
    else if (e->type == EFFECT_FORWARDED) forward_send_replied(h, e);
    else h->forwarding.routing.wanted = true;
    forward_wake(h);
}

/* Commits of half messages are answered by this (committed.c). */
static void note_done(struct host *h)
{
    uint64_t unrouted = queue_machine_first_unrouted(h->queues);
    if (list_empty(&h->committed) || unrouted <= queue_machine_legacy_number(h->queues)) return;
    uint64_t unsent = forward_send_first_open(h);
    h->dead_letter_done = (unrouted < unsent ? unrouted : unsent) - 1;
}

void forward_turn(struct host *h)
{
    h->forwarding.urgent = false;
    parking_watch_turn(h);
    schedules_turn(h);
    forward_route_turn(h);
    forward_send_turn(h);
    note_done(h);
}

void forward_tick(struct host *h)
{
    struct forward_routing *r = &h->forwarding.routing;
    if (h->broker->now_ms - r->proposed_ms >= FORWARD_REPEAT_MS && list_empty(&h->waiting)) r->proposed = 0;
    forward_send_tick(h);
    parking_watch_tick(h);
    schedules_tick(h);
}

bool forward_rests(const struct host *h)
{
    const struct forwarding *f = &h->forwarding;
    return !f->urgent && !f->routing.wanted && !f->sending.lanes.count && parking_watch_rests(h) && schedules_deadline_ms(h) == UINT64_MAX;
}
