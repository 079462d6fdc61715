#include "tests/sim/swarm/handovers.h"

#include "node/queue/machine/handover.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "tests/sim/mechanisms.h"

enum { SEED_PERIOD = 4, SEED_REMAINDER = 2, POLL_MS = 5, BUSY_WEIGHT = 20, RACE_GAP_MS = 1000, BREAK_PERCENT = 30 };

static bool is_drawn(const struct swarm *s)
{
    const struct sim_options *options = &s->w->options;
    return options->queue_moves || s->plan.rejects_in_batches ||
           (!options->scenario && s->plan.seed % SEED_PERIOD == SEED_REMAINDER);
}

static bool is_forwarded_to(const struct sim_node *n, uint32_t group_count, uint64_t queue)
{
    for (uint32_t group = 1; group < group_count; group++)
        if (node_group(n, group) && queue_machine_lane_after(node_queues(n, group), queue, 0)) return true;
    return false;
}

/* A move can go wrong only while messages are on their way, so it prefers the targets of forwarding. */
static const struct queue_record *draw_queue(const struct swarm *s, const struct sim_node *n, struct random *random)
{
    const struct topology *t = node_topology(n);
    const struct queue_record *chosen = NULL, *queue;
    unsigned sum = 0;
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) {
        if (handover_obstacle_of_record(t, queue) || queue->handover.target) continue;
        unsigned weight = is_forwarded_to(n, s->w->placement.group_count, queue->id) ? BUSY_WEIGHT : 1;
        sum += weight;
        if (random_below(random, sum) < weight) chosen = queue;
    }
    return chosen;
}

/* This errs on the low side, because deleted queues leave the sum. */
static void count_finished(struct swarm *s, const struct topology *t)
{
    const struct queue_record *queue;
    uint64_t sum = 0;
    for (uint64_t cursor = 0; (queue = topology_next_queue(t, &cursor));) sum += queue->handover.finished_serial;
    if (sum <= s->handovers.serial_sum) return;
    s->handovers.serial_sum = sum;
    s->handovers.finished++;
    mechanism_note(REACHED_QUEUE_MOVED);
}

/* A move takes milliseconds, so the usual load and faults would hardly ever meet one. */
static void disturb(struct swarm *s, const struct sim_node *n, const struct queue_record *queue, move_race_cb *race)
{
    struct random *random = &s->handovers.random;
    bool races = s->plan.publishers && random_below(random, RACE_GAP_MS) < s->handovers.gap_ms;
    for (unsigned i = 0; races && i < s->plan.queue_count; i++)
        if (slice_equal(queue->name, slice_str(plan_queue_name(i))))
            race(s->publishers[random_below(random, s->plan.publishers)], i);
    if (s->plan.faults[FAULT_BROKEN_CONNECTION] && is_forwarded_to(n, s->w->placement.group_count, queue->id) &&
        random_percent(random, BREAK_PERCENT))
        faults_inject(s->faults, FAULT_BROKEN_CONNECTION);
}

/* It has its own random numbers, so that the other seeds keep their runs. */
void sim_handovers_tick(struct swarm *s, move_race_cb *race)
{
    struct random *random = &s->handovers.random;
    if (swarm_now_ms(s) % POLL_MS || s->phase != PHASE_LOAD || !is_drawn(s)) return;
    if (!random->state) {
        random->state = ~s->plan.seed;
        s->handovers.gap_ms = (unsigned)DRAW(random, 20, 100, 1000);
    }
    const struct sim_node *n = s->w->nodes[1 + random_below(random, s->w->node_count)];
    if (!node_alive(n) || !node_site_serves(n)) return;
    const struct topology *t = node_topology(n);
    count_finished(s, t);
    if (swarm_now_ms(s) < s->handovers.next_ms) return;
    s->handovers.next_ms = swarm_now_ms(s) + random_below(random, s->handovers.gap_ms);
    const struct queue_record *queue = draw_queue(s, n, random);
    if (!queue || topology_level(t) < LEVEL_OF_VERSION_1_2) return;
    uint32_t target = (uint32_t)random_below(random, s->plan.groups + 3); /* 0, or also the first spare groups */
    struct topology_command command = handover_begin_command(queue->id, target);
    world_say(s->w, "node %u moves %.*s (queue %llu) from group %u to %u", n->id, (int)queue->name.size,
              (const char *)queue->name.data, (unsigned long long)queue->id, queue->group, target);
    broker_change(node_broker(n), &command, NULL, NULL);
    if (target != queue->group) disturb(s, n, queue, race);
}

bool sim_handovers_are_running(const struct swarm *s)
{
    for (uint8_t id = 1; id <= s->w->node_count; id++) {
        const struct sim_node *n = s->w->nodes[id];
        if (node_site_serves(n) && handover_next(node_topology(n), &(size_t){0})) return true;
    }
    return false;
}

static bool has_frozen_queue(const struct queue_machine *m)
{
    struct handover_status status;
    for (size_t at = 0; m && queue_machine_handover_at(m, at, &status); at++)
        if (status.target && status.has_queue) return true;
    return false;
}

bool sim_handovers_hold_clients(const struct swarm *s)
{
    for (uint8_t id = 1; id <= s->w->node_count; id++) {
        const struct sim_node *n = s->w->nodes[id];
        if (n->removed || !node_site_serves(n)) continue;
        for (uint16_t shard = 0; shard < n->shard_count; shard++)
            if (!list_empty(&engine_broker(n->shards[shard].engine)->ports->redirect_waits)) return true;
        for (uint32_t group = 1; group < s->w->placement.group_count; group++)
            if (node_group(n, group) && broker_leader(node_broker(n), group) == n->member &&
                has_frozen_queue(node_queues(n, group)))
                return true;
    }
    return false;
}

uint64_t sim_handovers_serial(const struct queue_machine *m, uint64_t queue)
{
    struct handover_status status;
    return queue_machine_handover(m, queue, &status) ? status.serial : 0;
}

void sim_handovers_summarize(const struct swarm *s, char *text, size_t text_size)
{
    if (s->handovers.finished)
        snprintf(text + strlen(text), text_size - strlen(text), "; %u queue moves", s->handovers.finished);
}
