/* Checks the promises of a cluster with a witness (docs/operate/witness.md): each confirm has its copies unless degraded
 * mode was reported before, and the witness neither leads nor stores messages. */
#include <inttypes.h>

#include "replication/group/group_internal.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/swarm/swarm.h"

static bool may_have_one_replica(const struct swarm *s)
{
    return exception_if("replicas-ordered", s->plan.uses[USE_REPLICA_COUNTS] || s->plan.faults[FAULT_REPLICA_MOVE]);
}

/* A group that grows from one replica is reported even if degraded mode is forbidden. */
void witness_note_line(struct swarm *s, struct sim_node *n, const char *line)
{
    if (strstr(line, "cluster degraded")) n->logs_degraded = !strstr(line, "degraded_ended");
    if (n->logs_degraded && (!s->plan.witness || (s->plan.forbids_degraded && !may_have_one_replica(s))))
        world_fail(s->w, "node %u is in degraded mode, which this cluster must not use", n->id);
    if (n->witness && strstr(line, "group leads ")) world_fail(s->w, "the witness logs: %s", line);
}

bool witness_is_degraded(const struct swarm *s)
{
    for (uint8_t node = 1; node <= s->w->node_count; node++)
        if (s->w->nodes[node]->running && s->w->nodes[node]->logs_degraded) return true;
    return false;
}

/* The record outlasts the process, because a node can fail between its acknowledgement and the confirm. */
void swarm_note_stored(struct swarm *s, struct sim_node *n)
{
    for (uint32_t id = 1; s->plan.witness && id < s->w->placement.group_count; id++) {
        const struct group *g = node_group(n, id);
        struct sim_group *record = &n->groups[id];
        if (!g) continue;
        uint64_t index = core_last_stored(g->core), term = log_entry_term(g->params.log, id, index);
        if (term > record->stored_term || (term == record->stored_term && index > record->stored_index)) {
            record->stored_term = term;
            record->stored_index = index;
        }
        if (n->witness && store_disk_bytes(g->params.store))
            world_fail(s->w, "the witness stores messages of group %u", id);
    }
}

/* A log that has come as far as a committed entry, in its term or a later one, contains it. */
static unsigned count_disks(const struct swarm *s, uint32_t group, const struct entry *e)
{
    unsigned disks = 0;
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        disks += !n->witness && n->groups[group].stored_term >= e->term && n->groups[group].stored_index >= e->index;
    }
    return disks;
}

/* Returns a majority of all voters, the witness included. During a membership change, either configuration may count. */
static unsigned promised_disks(const struct swarm *s, const struct group *g)
{
    unsigned voters = 0, newest = (unsigned)__builtin_popcountll(core_voters(g->core));
    for (uint32_t i = 0; i < g->member_count; i++) voters += g->members[i].role == GROUP_VOTER;
    unsigned majority = (voters < newest ? voters : newest) / 2 + 1;
    return majority > 1 || may_have_one_replica(s) ? majority : 2;
}

void swarm_check_copies(struct swarm *s, const struct sim_group *g, const struct entry *e, bool confirms)
{
    const struct sim_node *n = g->node;
    if (!s->plan.witness || !g->id) return;
    if (n->witness) world_fail(s->w, "the witness has the commands of entry %" PRIu64 " of group %u", e->index, g->id);
    if (!confirms || !node_group(n, g->id)) return;
    swarm_note_stored(s, g->node); /* The replica may have learned in this very turn what is durable. */
    unsigned disks = count_disks(s, g->id, e), promised = promised_disks(s, node_group(n, g->id));
    bool is_reported = n->logs_degraded && engine_degraded_groups_any(n->shards[0].engine);
    s->full_confirms += disks >= promised;
    s->degraded_confirms += disks < promised;
    if (!disks || disks + is_reported < promised)
        world_fail(s->w, "node %u confirms entry %" PRIu64 " of group %u with %u of %u disks, %s degraded mode", n->id,
                   e->index, g->id, disks, promised, is_reported ? "in" : "without reporting");
}
