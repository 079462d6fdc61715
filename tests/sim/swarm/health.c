/* Tells whether the cluster is healthy and whether it still holds messages. These facts decide how long a run waits and
 * when a request must have taken effect. The model never learns from them where a message is. */
#include <inttypes.h>

#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/core/core.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/walk.h"
#include "node/queue/port/port_internal.h"
#include "replication/group/group_internal.h"
#include "router/custody.h"
#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/handovers.h"
#include "tests/sim/swarm/swarm.h"

enum { LONG_DISK_QUEUE = 100, LONG_READ_QUEUE = 10 }; /* jobs */

static bool has_fault(const struct sim_node *n)
{
    uint64_t now_ms = n->w->now_ms;
    if (n->removed) return false;
    return !node_alive(n) || n->stop_at_ms || n->slow_until_ms > now_ms || n->hang_until_ms > now_ms ||
           n->full_until_ms || n->room.low;
}

static bool is_connected(const struct world *w)
{
    for (unsigned i = 0; i < w->pair_count; i++) {
        const struct net_pair *p = &w->pairs[i];
        if (w->nodes[p->a]->removed || w->nodes[p->b]->removed) continue;
        if (!shards_have_line(w->nodes[p->a], w->nodes[p->b], p->line)) continue;
        if (!p->up || p->cut[0] || p->cut[1] || p->slow_until_ms > w->now_ms) return false;
    }
    return true;
}

bool health_group_is_abandoned(const struct topology *t, uint32_t group)
{
    bool has_lost_node = false;
    if (topology_group_is_usual(t, group) || custody_holds_messages(t, group)) return false;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        has_lost_node |= custody_nodes(t, group) >> node & 1 && topology_member(t, node)->state == MEMBER_GONE;
    return exception_if("empty-group-abandoned", has_lost_node);
}

/* The group has kept its leader and applied what it had at the last check. Every node needs the meta group's entries. */
static bool makes_progress(struct swarm *s, uint32_t group)
{
    struct group_status leader, replica;
    const struct sim_node *first = s->w->nodes[1];
    while (first->removed) first = s->w->nodes[first->id + 1];
    uint8_t leader_node = world_leader_of(s->w, group, &leader);
    if (!leader_node && first->running && health_group_is_abandoned(node_topology(first), group)) return true;
    if (!leader_node) return !first->running || (group && !topology_group_is_there(node_topology(first), group));
    bool progress = leader.term == s->term[group] && leader.applied_index >= s->last_index[group];
    for (uint8_t node = 1; node <= s->w->node_count && group == 0; node++) {
        if (s->w->nodes[node]->removed) continue;
        if (!node_group(s->w->nodes[node], 0)) return false;
        group_status(node_group(s->w->nodes[node], 0), &replica);
        progress &= replica.applied_index >= s->last_index[0];
    }
    s->term[group] = leader.term;
    /* A batch that waits for the leader's disk has no index yet. An acknowledgement in it does not count before it is
     * committed (docs/concepts.md). */
    bool has_batch = node_group(s->w->nodes[leader_node], group)->batch_count > 0;
    s->last_index[group] = leader.last_index + has_batch;
    return progress;
}

static uint64_t chunks_waiting_at(const struct sim_node *n)
{
    uint64_t count = 0;
    for (uint16_t shard = 0; n->running && shard < n->shard_count; shard++) {
        const struct broker *b = engine_broker(n->shards[shard].engine);
        for (uint32_t group = 1; group < b->params.group_count; group++)
            if (b->hosts[group])
                LIST_FOR(&b->hosts[group]->waiting, link) count++;
    }
    return count;
}

uint64_t health_waiting_chunks(const struct swarm *s)
{
    uint64_t count = 0;
    for (uint8_t node = 1; node <= s->w->node_count; node++) count += chunks_waiting_at(s->w->nodes[node]);
    return count;
}

static bool has_jobs(const struct swarm *s, unsigned executor, size_t count)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        for (uint16_t shard = 0; n->running && shard < n->shard_count; shard++)
            if (jobs_count(n->shards[shard].executors[executor]) >= count) return true;
    }
    return false;
}

static void note_condition(struct swarm *s, struct event **event, enum event_kind kind, bool holds)
{
    if (holds && !*event) *event = history_begin(&s->history, kind, 0);
    if (holds || !*event) return;
    history_end(&s->history, *event);
    *event = NULL;
}

static void note_backpressure(struct swarm *s)
{
    bool wait = health_waiting_chunks(s) > 0;
    note_condition(s, &s->backpressure, EVENT_BACKPRESSURE, wait && s->commands_waited);
    note_condition(s, &s->read_backlog, EVENT_READ_BACKLOG, has_jobs(s, SIM_READ_EXECUTOR, LONG_READ_QUEUE));
    s->commands_waited = wait;
}

void health_check(struct swarm *s)
{
    note_backpressure(s);
    bool healthy = is_connected(s->w) && !sim_handovers_hold_clients(s);
    for (uint8_t node = 1; node <= s->w->node_count; node++) healthy &= !has_fault(s->w->nodes[node]);
    for (uint32_t group = 0; group < s->w->placement.group_count; group++) healthy &= makes_progress(s, group);
    if (healthy != s->history.healthy) world_say(s->w, "the cluster is %s", healthy ? "healthy" : "not healthy");
    history_note_health(&s->history, healthy);
    if (healthy) filling_resume_check(s->w);
}

bool health_replica_lags(const struct swarm *s)
{
    struct group_status leader, replica;
    for (uint32_t group = 0; group < s->w->placement.group_count; group++) {
        if (!world_leader_of(s->w, group, &leader)) continue;
        for (uint8_t node = 1; node <= s->w->node_count; node++) {
            if (!node_group(s->w->nodes[node], group)) continue;
            group_status(node_group(s->w->nodes[node], group), &replica);
            if (replica.applied_index < s->caught_up_index[group]) return true;
        }
    }
    return false;
}

void health_mark_logs(struct swarm *s)
{
    struct group_status leader;
    for (uint32_t group = 0; group < s->w->placement.group_count; group++)
        s->caught_up_index[group] = world_leader_of(s->w, group, &leader) ? leader.applied_index : 0;
}

bool health_read_has_failed(const struct swarm *s)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++)
        for (uint32_t group = 1; group < s->w->placement.group_count; group++) {
            const struct group *g = node_group(s->w->nodes[node], group);
            if (g && g->now_ms < g->damage.blocked_until_ms) return true;
        }
    return false;
}

static bool publish_awaits_space(const struct swarm *s)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        for (uint16_t shard = 0; n->running && shard < n->shard_count; shard++)
            if (!list_empty(&engine_broker(n->shards[shard].engine)->ports->awaiting_space)) return true;
    }
    return false;
}

const char *health_unfinished(const struct swarm *s)
{
    if (!wipes_are_repaired(s->wipes)) return "a wiped node does not get all its replicas back";
    if (!s->history.healthy) return "the cluster does not become healthy";
    if (s->phase == PHASE_SETUP) return NULL;
    if (publish_awaits_space(s)) return "a publish does not get its disk space";
    if (s->is_discarding) return "a damaged message cannot be discarded";
    if (witness_is_degraded(s)) return "degraded mode does not end";
    if (health_replica_lags(s)) return "a replica does not catch up";
    if (health_read_has_failed(s)) return "a read fails again and again";
    if (!faults_are_over(s->faults) || cluster_level(s) != s->w->nodes[1]->level) return "the feature level does not rise";
    for (uint8_t node = 1; s->plan.faults[FAULT_BIT_FLIP] && node <= s->w->node_count; node++)
        if (node_alive(s->w->nodes[node]) && !bit_flips_are_repaired(s->w->nodes[node]))
            return "a damaged replica is not repaired";
    return faults_admin_unfinished(s->faults);
}

bool health_disk_is_behind(const struct swarm *s)
{
    return has_jobs(s, SIM_CHECKPOINT_EXECUTOR, LONG_DISK_QUEUE);
}

bool health_is_cleaning(const struct swarm *s)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        for (unsigned shard = 0; node_alive(n) && shard < n->shard_count; shard++)
            if (engine_broker(n->shards[shard].engine)->cleaning_group) return true;
    }
    return false;
}

static struct queue_machine *leading_machine(const struct swarm *s, uint32_t group)
{
    struct group_status status;
    uint8_t leader = world_leader_of(s->w, group, &status);
    return leader ? node_queues(s->w->nodes[leader], group) : NULL;
}

static uint64_t count_stored(const struct queue_machine *machine)
{
    struct ledger_counts ledger;
    queue_machine_ledger(machine, &ledger);
    for (enum removal_reason reason = 0; reason < REMOVAL_REASONS; reason++) ledger.accepted -= ledger.removed[reason];
    return ledger.accepted;
}

bool health_is_forwarding(const struct swarm *s, uint32_t group)
{
    const struct queue_machine *machine = leading_machine(s, group);
    struct queue_stat q;
    for (uint64_t cursor = 0; machine && queue_machine_next(machine, &cursor, &q);)
        if (q.dead_letters_pending > 1) return true;
    return false;
}

/* Histories, retained messages and wills stay when all consumers have caught up. */
static int subtract_kept(void *backlog, const struct walked_record *record, struct err *err)
{
    (void)err;
    *(uint64_t *)backlog -= record->kind >= CONTENT_HISTORY;
    return 0;
}

uint64_t health_backlog(const struct swarm *s)
{
    uint64_t backlog = 0;
    for (uint32_t group = 1; group < s->w->placement.group_count; group++) {
        const struct queue_machine *machine = leading_machine(s, group);
        struct queue_stat q;
        if (!machine) continue;
        struct queue_machine_figures figures;
        queue_machine_figures(machine, &figures);
        backlog += figures.prepared;
        backlog += count_stored(machine) - queue_machine_counted_copies(machine);
        if (machine_has(machine, SINCE_COMPLETE_LEDGER))
            queue_machine_walk_records(machine, subtract_kept, &backlog, NULL);
        for (uint64_t cursor = 0; queue_machine_next(machine, &cursor, &q);)
            if (queue_machine_settings(machine, q.id)->is_log) backlog -= q.log_messages;
    }
    return backlog;
}

static void print_removals(const struct ledger_counts *ledger, FILE *out)
{
    fprintf(out, "; accepted=%" PRIu64, ledger->accepted);
    for (enum removal_reason reason = 0; reason < REMOVAL_REASONS; reason++)
        if (ledger->removed[reason]) fprintf(out, " %s=%" PRIu64, removal_reason_name(reason), ledger->removed[reason]);
    fprintf(out, "\n");
}

static void print_machine(const struct sim_node *n, struct queue_machine *machine, FILE *out)
{
    struct queue_stat q;
    fprintf(out, "      stored=%" PRIu64 " postponed=%" PRIu64 " half-messages=%zu", count_stored(machine),
            queue_machine_postponed(machine), queue_machine_halves(machine));
    queue_machine_ledger(machine, &q.ledger);
    print_removals(&q.ledger, out);
    for (uint64_t cursor = 0; queue_machine_next(machine, &cursor, &q);) {
        const struct queue_record *record = topology_queue_by_id(node_topology(n), q.id);
        struct slice name = record ? record->name : slice_str("(deleted)");
        fprintf(out,
                "      %.*s: id=%" PRIu64 " ready=%" PRIu64 " unacked=%" PRIu64 " delayed=%" PRIu64
                " dead-letters=%" PRIu64 " consumers=%" PRIu64,
                (int)name.size, (const char *)name.data, q.id, q.ready, q.unacked, q.delayed, q.dead_letters_pending,
                q.consumers);
        print_removals(&q.ledger, out);
        struct consumer_stat c;
        for (uint64_t at = 0; queue_machine_next_consumer(machine, q.id, &at, &c);)
            if (c.unacked)
                fprintf(out, "        consumer '%.*s' of port %" PRIx64 " holds %u\n", (int)c.tag.size, (const char *)c.tag.data, c.port,
                        c.unacked);
    }
}

void health_print(const struct swarm *s, FILE *out)
{
    fprintf(out, "  replicas at %" PRIu64 ":\n", swarm_now_ms(s));
    for (uint32_t group = 0; group < s->w->placement.group_count; group++)
        for (uint8_t node = 1; node <= s->w->node_count; node++) {
            const struct sim_node *n = s->w->nodes[node];
            struct group_status g;
            if (!node_group(n, group)) continue;
            group_status(node_group(n, group), &g);
            fprintf(out, "    group %u node %u: leader=%u term=%" PRIu64 " applied=%" PRIu64 " last=%" PRIu64 "\n",
                    group, node, g.leader, g.term, g.applied_index, g.last_index);
            if (group && g.leads) print_machine(n, node_queues(n, group), out);
        }
}
