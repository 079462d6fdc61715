/* The broker of a shard: its life, its turn, the nodes that it hears of. */
#include "node/cluster/broker/broker_internal.h"

#include "base/check.h"
#include "base/memory_claim.h"
#include "base/moments.h"
#include "node/cluster/broker/lease_renewal.h"
#include "node/queue/leader/meta_wait.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/kafka_consumers.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/readers.h"
#include "node/queue/port/unacked_budget.h"
#include "router/members.h"

enum {
    BROKER_TICK_MS =
        300, /* at moments that all shards share, with looks at connections and most heartbeats: one waking up */
    BROKER_FROZEN_MS = 1800, /* without a turn; a change of a policy waits 2 s for a node that has lost its connection */
    BROKER_FIRST_TICKS_MS = 25 /* while clients of a new cluster wait */
};

static void take_for_group(struct broker *b, struct mail *m)
{
    if (m->type == MAIL_READ || m->type == MAIL_RETAINED_READ || m->type == MAIL_BROWSE || m->type == MAIL_STREAM_QUERY)
        broker_take_read(b, m);
    else host_mail(b->hosts[m->group], m);
}

struct broker *broker_create(const struct broker_params *params)
{
    CHECK(params->shard_count > 0 && params->shard_count <= BROKER_SHARDS_MAX && params->shard < params->shard_count);
    struct broker *b = mem_zalloc(sizeof *b);
    b->params = *params;
    b->io = params->io;
    b->epoch = params->epoch;
    b->leaders = mem_zalloc(params->group_count * sizeof *b->leaders);
    b->hosts = mem_zalloc(params->group_count * sizeof *b->hosts);
    b->take_for_group = take_for_group;
    list_init(&b->awake);
    ports_open(b);
    membership_open(b);
    lease_renewal_open(b);
    return b;
}

void broker_destroy(struct broker *b)
{
    for (uint32_t g = 0; g < b->params.group_count; g++)
        if (b->hosts[g]) host_close(b->hosts[g]);
    ports_close(b);
    membership_close(b);
    lease_renewal_close(b);
    mem_free(b->hosts);
    mem_free(b->leaders);
    mem_free(b);
}

void broker_add_group(struct broker *b, struct group *group, struct store *store, struct queue_machine *queues,
                      struct meta_machine *meta, struct effects *effects)
{
    uint32_t id = group_id(group);
    CHECK(id < b->params.group_count && !b->hosts[id]);
    b->hosts[id] = host_open(b, group, store, queues, meta, effects);
    unacked_budget_note_group(b, id);
}

void broker_remove_group(struct broker *b, uint32_t group)
{
    struct host *h = b->hosts[group];
    CHECK(h);
    if (b->leaders[group].node == b->params.node) leaders_set(b, group, 0, b->leaders[group].term);
    host_close(h);
    b->hosts[group] = NULL;
    unacked_budget_note_group(b, group);
}

/* Called by the group after each apply while it leads. */
void broker_effects(struct broker *b, uint32_t group)
{
    host_applied(b->hosts[group]);
}

void broker_observe(struct broker *b, void (*observer)(struct broker *b, void *arg), void *arg)
{
    b->observer = observer;
    b->observer_arg = arg;
}

void broker_call_observer(struct broker *b)
{
    if (b->observer) b->observer(b, b->observer_arg);
}

/* --- nodes --- */

static void look_at_nodes(struct broker *b)
{
    for (uint32_t g = 0; g < b->params.group_count; g++)
        if (b->hosts[g]) host_node_changed(b->hosts[g]);
    lives_tick(b);
}

void broker_node_up(struct broker *b, uint8_t node, uint32_t epoch)
{
    (void)epoch;
    if (node >= BROKER_NODES_MAX) return;
    b->down_since_ms[node] = 0;
    b->dead[node] = false;
    leaders_announce(b, node);
    census_node_up(b);
    quota_node_up(b);
    kafka_consumers_node_up(b);
    disk_credit_node_up(b, node);
    if (b->params.shard == 0) b->topology_told = 0;
    look_at_nodes(b);
}

void broker_node_down(struct broker *b, uint8_t node, bool dead)
{
    if (node >= BROKER_NODES_MAX) return;
    if (!b->down_since_ms[node]) b->down_since_ms[node] = b->now_ms ? b->now_ms : 1;
    b->dead[node] |= dead;
    census_node_down(b, node);
    if (dead) kafka_consumers_node_dead(b, node);
    for (uint32_t g = 0; g < b->params.group_count; g++) {
        bool mine = shard_of_group(b, g) == b->params.shard && b->leaders[g].node == node;
        bool reached = mine && b->io->reaches && b->io->reaches(b->io->self, node, g);
        if (mine && !reached) leaders_set(b, g, 0, b->leaders[g].term);
    }
    look_at_nodes(b);
    if (b->hosts[0]) meta_wait_node_down(b->hosts[0], node);
}

/* --- the turn --- */

static uint64_t tick_interval_ms(const struct broker *b)
{
    return b->idle ? GROUP_IDLE_MS : BROKER_TICK_MS;
}

static uint64_t next_tick_ms(const struct broker *b)
{
    if (!broker_level_is_known(b)) return moment_after(b->now_ms, BROKER_FIRST_TICKS_MS);
    return moment_after(b->now_ms, tick_interval_ms(b));
}

void broker_set_idle(struct broker *b, bool idle)
{
    b->idle = idle;
    if (next_tick_ms(b) < b->tick_at_ms) b->tick_at_ms = next_tick_ms(b);
}

void broker_set_disk_stalled(struct broker *b, bool stalled)
{
    b->disk_stalled = stalled;
    if (stalled) ports_read_again(b);
}

/* Only time tells a spare group that has yet to elect its first leader from one that was lost before this node heard of
 * a leader. The groups that existed before this process caught up get no time. */
static void set_spare_deadlines(struct broker *b)
{
    const struct topology *t = b->params.topology;
    if (!broker_topology_is_caught_up(b)) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct leader *l = &b->leaders[group];
        if (l->first_leader_due_ms || topology_group_is_usual(t, group) || !topology_placed(t, group)->count) continue;
        l->first_leader_due_ms = b->has_caught_up ? b->now_ms + BROKER_NEW_SPARE_MS : 1;
    }
    b->has_caught_up = true;
}

static void tick(struct broker *b)
{
    set_spare_deadlines(b);
    b->tick_at_ms = next_tick_ms(b);
    for (uint32_t g = 0; g < b->params.group_count; g++)
        if (b->hosts[g]) host_tick(b->hosts[g]);
    leaders_report_stall(b);
    lives_tick(b);
    seed_tick(b);
    ports_tick(b);
    if (b->params.shard == 0) topology_spread_again(b);
    membership_tick(b);
}

void broker_turn(struct broker *b, uint64_t now_ms)
{
    bool was_frozen = b->now_ms && now_ms - b->now_ms >= BROKER_FROZEN_MS;
    bool may_have_missed_changes = b->now_ms && now_ms + tick_interval_ms(b) >= b->tick_at_ms + TOPOLOGY_DOUBT_MS;
    b->now_ms = now_ms;
    if (was_frozen || may_have_missed_changes) ports_topology_left(b);
    if (was_frozen) leaders_suspend(b);
    if (!b->has_caught_up) set_spare_deadlines(b);
    meta_silence_turn(b);
    lease_renewal_turn(b);
    if (now_ms >= b->tick_at_ms) tick(b);
    if (b->hosts[0] && now_ms >= meta_wait_deadline_ms(b->hosts[0])) meta_wait_tick(b->hosts[0]);
    census_turn(b);
    quota_turn(b, broker_queues);
    voters_turn(b);
    kafka_consumers_turn(b, broker_queues);
    unacked_budget_turn(b, broker_queues);
    leaders_note_stall(b);
    hosts_turn(b);
    if (now_ms >= b->births_at_ms) b->births_at_ms = 0;
    topology_spread_turn(b);
    ports_flush(b);
}

bool broker_has_work(const struct broker *b)
{
    return ports_have_work(b) || hosts_have_work(b);
}

uint64_t broker_deadline_ms(const struct broker *b)
{
    uint64_t ports = ports_deadline_ms(b), hosts = hosts_deadline_ms(b);
    uint64_t at = ports < b->tick_at_ms ? ports : b->tick_at_ms;
    uint64_t silence = meta_silence_deadline_ms(b);
    if (silence < at) at = silence;
    uint64_t replies = b->hosts[0] ? meta_wait_deadline_ms(b->hosts[0]) : UINT64_MAX;
    if (replies < at) at = replies;
    if (lease_renewal_deadline_ms(b) < at) at = lease_renewal_deadline_ms(b);
    if (readers_deadline_ms(b) < at) at = readers_deadline_ms(b);
    uint64_t claims = memory_claims_deadline_ms(memory_account_of(b));
    if (claims < at) at = claims;
    return hosts < at ? hosts : at;
}

/* --- listings --- */

bool broker_ready(const struct broker *b)
{
    for (uint32_t g = 0; g < b->params.group_count; g++)
        if (!b->leaders[g].node && topology_group_is_usual(b->params.topology, g) && !broker_group_is_led_nowhere(b, g))
            return false;
    if (b->membership && !topology_members_seeded(b->params.topology)) return false;
    return !b->io->seed || registry_is_seeded(b->params.topology);
}

struct queue_machine *broker_queues(struct broker *b, uint32_t group)
{
    return group < b->params.group_count && b->hosts[group] ? host_queues(b->hosts[group]) : NULL;
}

struct group *broker_group(struct broker *b, uint32_t group)
{
    return group < b->params.group_count && b->hosts[group] ? host_group(b->hosts[group]) : NULL;
}
