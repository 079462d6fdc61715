/* Tells a shard's Raft groups which node is the witness, and reports degraded mode for the whole node. */
#include "base/check.h"
#include "node/cluster/control/control.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/link/tokens.h"
#include "router/replicas.h"
#include "router/site.h"

_Static_assert((int)SITE_GROUPS_MAX <= (int)TOKEN_GROUPS_MAX, "the tokens have a bit for every group");

static void set_bit(uint64_t *nodes, uint8_t node, bool value)
{
    uint64_t bit = UINT64_C(1) << (node % MEMBERS_MAX);
    *nodes = value ? *nodes | bit : *nodes & ~bit;
}

static void set_role(struct engine *e, uint8_t node, bool is_witness)
{
    set_bit(&e->witness.known.nodes, node, is_witness);
    e->broker->witnesses = e->witness.known.nodes;
}

void engine_node_role(struct engine *e, uint8_t node, bool is_witness)
{
    set_bit(&e->witness.introduced, node, true);
    set_bit(&e->witness.known.exited, node, false);
    set_role(e, node, is_witness);
}

void engine_witness_open(struct engine *e)
{
    e->broker->alarms.forbids_degraded = e->params.forbids_degraded;
    e->witness.known.forbids_degraded = e->params.forbids_degraded;
    e->witness.known.is_outdated = true;
    engine_node_role(e, e->params.node, e->params.witness);
}

void engine_witness_node_exited(struct engine *e, uint8_t node)
{
    set_bit(&e->witness.known.exited, node, true);
}

/* A node's own handshake takes precedence, because the topology can still show an earlier holder of its ID. */
static void follow_topology(struct engine *e)
{
    e->witness.topology_index = topology_index(e->topology);
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (!(e->witness.introduced >> node & 1)) set_role(e, node, topology_member(e->topology, node)->witness);
    if (broker_topology_is_caught_up(e->broker)) e->witness.known.is_outdated = false;
}

void engine_witness_turn(struct engine *e)
{
    if (e->witness.topology_index != topology_index(e->topology)) follow_topology(e);
    if (e->params.shard || !e->witness.known.nodes) return;
    uint64_t contact_ms = e->groups[0].group ? group_leader_contact_ms(e->groups[0].group) : 0;
    atomic_store_explicit(&e->witness.meta_contact_ms, contact_ms, memory_order_relaxed);
}

/* A healthy leader sends the witness only what the servers have committed. An entry of an earlier term proves nothing,
 * because the leader may not have noticed yet that it needs the witness. */
void engine_witness_second(struct engine *e)
{
    if (!e->params.witness || !e->params.tokens) return;
    for (uint32_t group = 0; group < e->params.placement->group_count; group++) {
        struct group_status status;
        struct log_group_state log;
        if (!engine_group(e, group)) continue;
        group_status(engine_group(e, group), &status);
        log_group_state(e->log, group, &log);
        bool is_current =
            log.snapshot_term == status.term || log_entry_term(e->log, group, log.last_index) == status.term;
        if (status.leader && !status.degraded && is_current) tokens_set_redundant(e->params.tokens, group, true);
    }
}

/* Shard 0 is opened first and destroyed last, so it keeps what the shards share. */
static struct engine_witness *shared(struct engine *e)
{
    struct engine *first = e->params.shard ? e->io->sibling(e->io->self, 0) : e;
    CHECK(first);
    return &first->witness;
}

uint64_t engine_witness_meta_contact_ms(void *engine)
{
    return atomic_load_explicit(&shared(engine)->meta_contact_ms, memory_order_relaxed);
}

void engine_witness_degraded(void *engine, uint32_t group, bool degraded)
{
    struct engine *e = engine;
    if (e->groups[group].degraded == degraded) return;
    e->groups[group].degraded = degraded;
    if (degraded && e->params.tokens) tokens_set_redundant(e->params.tokens, group, false);
    if (degraded && atomic_fetch_add(&shared(e)->degraded_groups, 1) == 0)
        engine_note(e, LOG_WARN,
                    "cluster degraded group=%u action=\"messages are now confirmed with fewer copies; "
                    "restore the missing servers; see docs/operate/witness.md\"",
                    group);
    if (!degraded && atomic_fetch_sub(&shared(e)->degraded_groups, 1) == 1)
        engine_note(e, LOG_INFO, "cluster degraded_ended");
}

static bool should_have_two_servers(const struct topology *t, uint32_t group)
{
    return topology_placed(t, group)->count > 1 || topology_group_is_usual(t, group);
}

/* Placements are extended one at a time after a server has joined. Only the meta group's leader knows how many replicas
 * a group's queues request. Until it has examined them, the request that created the group counts. */
static bool any_placement_lacks_a_server(const struct engine *e)
{
    for (uint32_t group = 1; group < e->broker->params.group_count; group++) {
        const struct placement_order *order = topology_order(e->topology, group);
        const struct replica_wish *class = topology_class(e->topology, group);
        if (topology_placed(e->topology, group)->count != 1) continue;
        uint32_t wanted = broker_wanted_replicas(e->broker, group);
        if (!wanted) wanted = order->count > 1 ? order->count : class ? class->count : REPLICAS_USUAL;
        if (wanted != 1) return true;
    }
    return false;
}

bool engine_witness_lacks_copies(void *engine, uint32_t group, uint32_t servers)
{
    struct engine *e = engine;
    /* After a forced recovery, or before the second server has joined, a group has one copy without using the witness. */
    if (servers == 1 && topology_witness(e->topology) && should_have_two_servers(e->topology, group)) return true;
    if (!group && topology_witness(e->topology) && any_placement_lacks_a_server(e)) return true;
    /* The meta group tells the nodes that have no replica of a degraded group, such as a new server. */
    return !group && engine_degraded_groups_any(e) > (e->groups[0].degraded ? 1 : 0);
}

uint32_t engine_degraded_groups_any(struct engine *e)
{
    return atomic_load(&shared(e)->degraded_groups);
}
