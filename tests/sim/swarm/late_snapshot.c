/* Older snapshots of a majority serve before the latest one starts, and no node recognises a copy. The history between the
 * snapshots has elections and checkpoints, but no clients, so the model can demand every confirmed message. */
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/copies.h"
#include "tests/sim/swarm/hooks.h"

enum { HISTORY_MIN_MS = 1500, HISTORY_MS = 2000, EVENT_GAP_MS = 100, START_GAP_MS = 300, LATE_MIN_MS = 1500, LATE_MS = 2000 };

/* The late node may have to be replaced, so no other fault may take a replica away. */
static bool plan_keeps_replicas(const struct plan *plan)
{
    static const enum fault risky[] = {FAULT_WIPE, FAULT_BIT_FLIP, FAULT_FORGET, FAULT_LEAVE, FAULT_REPLICA_MOVE, FAULT_SETTINGS};
    for (size_t i = 0; i < sizeof risky / sizeof risky[0]; i++)
        if (plan->faults[risky[i]]) return false;
    return !plan->replace_failed_after_ms && !plan->forbids_degraded;
}

static void stop_all(struct swarm *s)
{
    for (uint8_t id = 1; id <= s->w->node_count; id++) {
        node_die(s->w->nodes[id], DEATH_OF_MACHINE);
        disk_fail_next_sync_of(s->w->nodes[id]->disk, NULL);
        s->w->nodes[id]->start_at_ms = swarm_soon_ms(s, START_GAP_MS);
    }
}

static void run_lost_history(struct swarm *s, const struct sim_node *late, bool has_checkpoints)
{
    struct world *w = s->w;
    uint64_t end_ms = HISTORY_MIN_MS + swarm_soon_ms(s, HISTORY_MS);
    while (w->now_ms < end_ms && !w->failed) {
        s->history.now_ms = ++w->now_ms;
        for (uint8_t id = 1; id <= w->node_count; id++)
            if (!w->nodes[id]->running && w->now_ms >= w->nodes[id]->start_at_ms) sim_node_start(w->nodes[id]);
        net_tick(w);
        for (uint8_t id = 1; id <= w->node_count; id++) node_tick(w->nodes[id]);
        if (w->now_ms % EVENT_GAP_MS) continue;
        struct group_status status;
        uint32_t group = (uint32_t)random_below(s->random, w->placement.group_count);
        uint8_t leader = world_leader_of(w, group, &status);
        if (has_checkpoints && node_group(late, group)) group_checkpoint(node_group(late, group));
        if (leader) group_transfer(node_group(w->nodes[leader], group), 0, w->now_ms);
    }
}

struct sim_node *late_snapshot_restore(struct swarm *s)
{
    struct world *w = s->w;
    struct sim_node *late = swarm_any_node(s);
    struct snapshots older = {0};
    if (exception_if("minority-only", !plan_keeps_replicas(&s->plan) || !wipes_is_minority(s->wipes, late))) return NULL;
    s->late_snapshots++;
    faults_record(s->faults, FAULT_FORCED_RECOVERY);
    stop_all(s);
    for (uint8_t id = 1; id <= w->node_count; id++)
        if (id != late->id) snapshot_take(s, &older.of[id], w->nodes[id]);
    run_lost_history(s, late, random_percent(s->random, 40));
    stop_all(s);
    world_say(w, "node %u has the latest snapshot, and starts last", late->id);
    late->start_at_ms = LATE_MIN_MS + swarm_soon_ms(s, LATE_MS);
    snapshots_note_fork(w);
    for (uint8_t id = 1; id <= w->node_count; id++) {
        snapshot_put_back(&older.of[id], w->nodes[id]);
        copies_reset_tokens(w->nodes[id], 0);
    }
    swarm_note_forced(s, 0);
    return late;
}

bool late_snapshot_has_joined(struct swarm *s, struct sim_node *late)
{
    if (!late->running) return false;
    for (uint32_t group = 0; group < s->w->placement.group_count; group++)
        if (node_group(late, group) && !forced_recovery_has_all_commits(s->w, late, group)) return false;
    return true;
}
