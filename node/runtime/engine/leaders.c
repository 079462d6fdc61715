/* Hands this shard's leaderships to the nodes that should have them.
 *
 * A leader hands over only to a node that stands before it in the group's line (router/leader_preference.h). All nodes
 * compute the same line, so these moves end. Moves that follow an operator's preference are made at once. Those that
 * only spread the leaders evenly are made one at a time. */
#include "node/cluster/control/preferred_leader.h"
#include "node/runtime/engine/engine_internal.h"

enum {
    SPREAD_EVERY_MS = 2000,
    DRAIN_EVERY_MS = 500,
    CONNECTED_FOR_MS = 10000, /* Leaderships return to a node when it has been connected for this long. */
    PREFERRED_MOVES_MAX = 32, /* in one second */
    NEW_LEADER_MS = 4000,
    BACKOFF_MS = 10000,
    BACKOFF_DOUBLINGS_MAX = 4,
    BACKOFF_FORGOTTEN_MS = 60000, /* after the end of the last one */
};

/* What is known about one group while its leader is chosen. */
struct choice {
    const struct leader_preference *preference;
    struct engine_group *replica;
    struct group_status status;
    struct placed line;
    uint8_t chosen; /* by an operator; 0: nobody */
};

static void choice_init(struct choice *c, struct engine *e, const struct leader_preference *preference, uint32_t group)
{
    c->preference = preference;
    c->replica = &e->groups[group];
    c->chosen = topology_order(e->topology, group)->leader;
    group_status(c->replica->group, &c->status);
    broker_leader_line(e->broker, preference, group, &c->line);
}

/* A node that is not in the line comes last. */
static uint32_t position_of(const struct choice *c, uint8_t node)
{
    uint32_t position = 0;
    while (position < c->line.count && c->line.nodes[position] != node) position++;
    return position;
}

/* --- nodes that do not keep their leaderships --- */

/* A preferred node can lose a leadership and stay connected: it is stopping or overloaded, its disk is full or slow, or
 * it does not reach the other voters. Each handover pauses clients, so the next attempt waits longer each time. */
static void back_off(struct engine *e, uint8_t node)
{
    struct leader_backoff *backoff = &e->leader_backoffs[node];
    if (e->now_ms < backoff->until_ms) return;
    if (!backoff->until_ms || e->now_ms >= backoff->until_ms + BACKOFF_FORGOTTEN_MS) backoff->doublings = 0;
    else if (backoff->doublings < BACKOFF_DOUBLINGS_MAX) backoff->doublings++;
    backoff->until_ms = e->now_ms + ((uint64_t)BACKOFF_MS << backoff->doublings);
}

static void watch_leader(struct engine *e, const struct choice *c)
{
    uint8_t expected = c->replica->expected_leader, leader = c->status.leader;
    if (!c->status.leads) c->replica->followed_ms = e->now_ms;
    if (!leader) return;
    bool line_has_changed = c->replica->first_in_line != c->line.nodes[0];
    c->replica->expected_leader = leader;
    c->replica->first_in_line = c->line.nodes[0];
    if (line_has_changed) return; /* The move may have been right when it was made. */
    if (c->preference->weight[expected] && e->peer_up_since_ms[expected] &&
        position_of(c, expected) < position_of(c, leader))
        back_off(e, expected);
}

/* --- handovers --- */

/* A node that was cut off still counts as connected for a while, but it has acknowledged nothing to this leader. */
static bool follows(const struct choice *c, uint8_t node)
{
    for (uint32_t i = 0; i < c->status.member_count; i++)
        if (c->status.members[i].node == node)
            return c->status.members[i].role == GROUP_VOTER && c->status.match_index[i];
    return false;
}

static bool hand_over(struct engine *e, const struct choice *c, uint8_t node)
{
    if (!e->peer_up_since_ms[node] || !follows(c, node) || group_peer_is_damaged(c->replica->group, node)) return false;
    if (group_transfer(c->replica->group, node, e->now_ms)) return false;
    c->replica->expected_leader = node;
    return true;
}

static bool is_backed_off(const struct engine *e, const struct choice *c, uint8_t node)
{
    return c->preference->weight[node] && node != c->chosen && e->now_ms < e->leader_backoffs[node].until_ms;
}

/* This node could go on leading, so it waits for a good moment. */
static bool offer(struct engine *e, const struct choice *c, uint8_t node)
{
    /* All leaders stay on the servers that have everything, until the others have caught up in every group. */
    if (engine_degraded_groups_any(e)) return false;
    if (broker_handover_delays_replies(e->broker, (uint32_t)(c->replica - e->groups))) return false;
    /* The next leader would start a replica's catch-up again. That loses little just after a failover, when the replica
     * that is behind is usually the former leader, stalled or cut off. */
    bool is_urgent = c->preference->weight[node] && e->now_ms < c->replica->followed_ms + NEW_LEADER_MS;
    if (!is_urgent && group_brings_up_replica(c->replica->group)) return false;
    return e->now_ms >= e->peer_up_since_ms[node] + CONNECTED_FOR_MS && !is_backed_off(e, c, node) &&
           hand_over(e, c, node);
}

static bool offer_to_preferred(struct engine *e, const struct choice *c)
{
    const uint8_t *weight = c->preference->weight;
    for (uint32_t i = 0, own = position_of(c, e->params.node); i < own; i++)
        if (weight[c->line.nodes[i]] > weight[e->params.node] && offer(e, c, c->line.nodes[i])) return true;
    return false;
}

/* This node must not lead, so any successor will do if no preferred one is ready. */
static bool resign(struct engine *e, const struct choice *c)
{
    for (uint32_t i = 0; i < c->line.count; i++) {
        uint8_t node = c->line.nodes[i];
        bool is_wanted = c->preference->weight[node] || (i == 0 && engine_drains(e));
        if (is_wanted && !is_backed_off(e, c, node) && hand_over(e, c, node)) return true;
    }
    return group_transfer(c->replica->group, 0, e->now_ms) == 0;
}

/* Ranks how unfit a node is to lead: in service, drained, leaving, removed. */
static int departure_rank(const struct engine *e, uint8_t node)
{
    uint8_t state = topology_member(e->topology, node)->state;
    return state == MEMBER_GONE ? 3 : state == MEMBER_LEAVING ? 2 : state == MEMBER_DRAINING;
}

/* A drained or leaving node hands over only to a fitter one. Otherwise two such nodes would exchange the leadership for ever,
 * and neither would lead for long enough to move the group's replicas. */
static bool drain(struct engine *e, const struct choice *c)
{
    uint8_t fittest = e->params.node;
    for (uint32_t i = 0; i < c->status.member_count; i++) {
        uint8_t node = c->status.members[i].node;
        if (e->peer_up_since_ms[node] && follows(c, node) && !topology_member(e->topology, node)->witness &&
            departure_rank(e, node) < departure_rank(e, fittest))
            fittest = node;
    }
    if (fittest == e->params.node) return false;
    return engine_node_drains(e, fittest) ? hand_over(e, c, fittest) : resign(e, c);
}

static void spread(struct engine *e, const struct choice *c)
{
    if (e->now_ms < e->lead_check_at_ms) return;
    if (engine_drains(e)) {
        if (drain(e, c)) e->lead_check_at_ms = e->now_ms + DRAIN_EVERY_MS;
    } else if (position_of(c, e->params.node) && offer(e, c, c->line.nodes[0])) {
        e->lead_check_at_ms = e->now_ms + SPREAD_EVERY_MS;
    }
}

void leaders_second(struct engine *e)
{
    struct leader_preference preference;
    uint32_t moves = 0;
    if (e->resigns) return;
    broker_record_leader_preference(e->broker);
    broker_leader_preference(e->broker, &preference);
    for (uint32_t group = 0; group < e->params.placement->group_count; group++) {
        struct choice c;
        if (!e->groups[group].group) continue;
        choice_init(&c, e, &preference, group);
        watch_leader(e, &c);
        if (!c.status.leads || moves == PREFERRED_MOVES_MAX) continue;
        if (preference.any && (engine_drains(e) ? drain(e, &c) : offer_to_preferred(e, &c))) moves++;
        else spread(e, &c);
    }
}

void leaders_resign(struct engine *e, uint32_t group)
{
    struct leader_preference preference;
    struct choice c;
    broker_leader_preference(e->broker, &preference);
    choice_init(&c, e, &preference, group);
    /* After a handover that has failed, the next one goes to whichever follower is furthest ahead. */
    bool has_failed = c.replica->resigned_term == c.status.term;
    c.replica->resigned_term = c.status.term;
    if (preference.any && !has_failed) resign(e, &c);
    else group_transfer(c.replica->group, 0, e->now_ms);
}
