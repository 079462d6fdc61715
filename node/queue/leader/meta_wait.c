/* "declare-ok means: applied on every node that keeps up": the meta leader keeps its replies until the nodes that
 * are connected have told that they applied what the reply stands for. A node that takes too long is left behind, and
 * keeps nobody waiting until it has caught up. Connected or not, a node is awaited while it may hold a lease. */
#include "node/queue/leader/meta_wait.h"

#include "base/u64.h"
#include "node/queue/leader/leader_internal.h"
#include "replication/group/silence.h"
#include "router/members.h"

enum { SUSPENDING_MS = 1000 }; /* from a missed heartbeat until a node has suspended its limits */
enum { LEASE_WAIT_MS = TOPOLOGY_LEASE_MS + 10 }; /* The clocks of two nodes do not run at exactly the same speed. */
enum { OVERDUE_MS = 250 }; /* With a handover and TOPOLOGY_LAG_MS, this is the 1.5 s that a declaration may take. */

struct held {
    struct list link;
    struct mail *mail;
    uint8_t node; /* 0: a port of this node */
    uint64_t index;
    uint64_t since_ms;
};

/* A node whose connection has just broken may still lead queues, and needs time to suspend their limits
 * (node/cluster/broker/meta_silence.c). */
static bool may_enforce_old_policy(const struct host *h, unsigned node)
{
    const struct broker *b = h->broker;
    return h->lost_at[node] && b->down_since_ms[node] && !b->dead[node] &&
           b->now_ms < b->down_since_ms[node] + BROKER_TOPOLOGY_WAIT_MS &&
           topology_policy_index(b->params.topology) > h->lost_at[node];
}

/* A replica that is being filled keeps nobody waiting but its own clients, and neither does one that was left behind. */
static bool is_awaited(const struct host *h, uint8_t node)
{
    return group_has_voter(h->group, node) && !broker_is_witness(h->broker, node) && !h->lacks[node];
}

/* `asker`: the node that waits for the reply; 0: this one. */
static bool everywhere(struct host *h, uint64_t index, uint8_t asker)
{
    struct broker *b = h->broker;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        bool awaited = node == asker || is_awaited(h, (uint8_t)node);
        bool counts = node == b->params.node || (awaited && b->io->connected(b->io->self, (uint8_t)node));
        if (counts && h->applied_by[node] < index) return false;
        if (awaited && !counts && may_enforce_old_policy(h, node)) return false;
    }
    return true;
}

/* Returns the time until which a node may route without the change at `index`, which this leader had at `since_ms`. */
static uint64_t leases_end_ms(const struct host *h, uint64_t index, uint64_t since_ms)
{
    const struct broker *b = h->broker;
    uint64_t inherited_ms = h->inherited_leases_end_ms ? h->inherited_leases_end_ms : b->now_ms + LEASE_WAIT_MS;
    uint64_t end_ms = 0;
    if (topology_level(b->params.topology) < LEVEL_OF_VERSION_1_3) return 0;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        if (h->applied_by[node] >= index || b->dead[node] || broker_is_witness(b, node)) continue;
        end_ms = u64_max(end_ms, u64_min(h->leased_until_ms[node], since_ms + LEASE_WAIT_MS));
        if (group_has_member(h->group, (uint8_t)node)) end_ms = u64_max(end_ms, inherited_ms);
    }
    return end_ms;
}

bool meta_wait_grant_lease(struct host *h, uint8_t node)
{
    if (!h->leads || h->lacks[node]) return false;
    h->leased_until_ms[node] = h->broker->now_ms + LEASE_WAIT_MS;
    return true;
}

static bool makes_queues(const struct host *h, uint8_t node, uint64_t index)
{
    return h->applied_by[node] >= index;
}

/* A queue is as good as made once the leader of its group has heard of it, and all who may lead it next (births.c). Who
 * declares it is told which node that is, and asks the group itself if it knows of another leader, or is told none. */
static void name_makers(const struct host *h, struct mail *m, uint64_t index)
{
    const struct broker *b = h->broker;
    for (size_t i = 0; i < m->effects.count; i++) {
        struct effect *e = &m->effects.items[i];
        bool created = e->type == EFFECT_REPLY && e->code == REPLY_OK && change_has_created(e->result);
        uint64_t group = change_group(e->result);
        if (!created || !group || group >= b->params.group_count) continue;
        const struct placed *placed = topology_placed(b->params.topology, (uint32_t)group);
        uint8_t leader = b->leaders[group].node;
        bool all = leader && placed->count && makes_queues(h, leader, index);
        for (uint8_t n = 0; n < placed->count; n++) all = all && makes_queues(h, placed->nodes[n], index);
        if (all) e->consumer = leader;
    }
}

/* Returns a connected node that leads a queue group and has not proposed the policies up to `index`, or 0. A node that is
 * cut off suspends its limits, and so does a new leader until its topology is current. */
static uint8_t lagging_leader(const struct host *h, uint64_t index)
{
    const struct broker *b = h->broker;
    if (topology_policy_index(b->params.topology) < index) index = topology_policy_index(b->params.topology);
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        uint8_t node = b->leaders[group].node;
        if (!node || h->applied_by[node] >= index || !topology_group_queues(b->params.topology, group)) continue;
        if (node == b->params.node || b->io->connected(b->io->self, node)) return node;
    }
    return 0;
}

/* Returns a node that is cut off and may not have suspended its limits yet, or 0. */
static uint8_t unaware_node(const struct host *h)
{
    const struct broker *b = h->broker;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        if (!b->down_since_ms[node] || b->dead[node] || node == b->params.node) continue;
        if (b->now_ms >= group_silence_noticed_ms(h->group, b->down_since_ms[node]) + SUSPENDING_MS) continue;
        if (group_has_member(h->group, (uint8_t)node) && !broker_is_witness(b, node)) return (uint8_t)node;
    }
    return 0;
}

/* Holding the reply to a policy change any longer would hold up all later ones. Its requester asks again instead. */
static void name_lagging_leader(const struct host *h, struct mail *m, uint64_t index)
{
    for (size_t i = 0; i < m->effects.count; i++) {
        struct effect *e = &m->effects.items[i];
        if (e->type != EFFECT_REPLY || e->code != REPLY_OK || change_group(e->result)) continue;
        e->consumer = lagging_leader(h, index);
        if (!e->consumer) e->consumer = unaware_node(h);
    }
}

static void release(struct host *h, struct held *held)
{
    struct broker *b = h->broker;
    struct mail *m = held->mail;
    name_makers(h, m, held->index);
    name_lagging_leader(h, m, held->index);
    list_remove(&held->link);
    uint8_t node = held->node;
    mem_free(held);
    if (node) {
        broker_send_mail(b, node, m);
        return;
    }
    uint64_t port = m->type == MAIL_WELCOME ? m->port : m->effects.count ? m->effects.items[0].port : 0;
    uint16_t shard = port_shard(port);
    if (shard == b->params.shard || shard >= b->params.shard_count) broker_port_mail(b, m);
    else b->io->post(b->io->self, shard, m);
}

/* A node that hears who leads the meta group asks before it relies on its topology again. */
static void make_node_doubt(struct host *h, uint8_t node)
{
    struct mail *m = mail_create(MAIL_LEADER);
    m->term = h->term;
    m->leader.node = h->broker->params.node;
    broker_send_mail(h->broker, node, m);
}

static void due_at(struct host *h, uint64_t at_ms)
{
    if (at_ms < h->held_due_ms) h->held_due_ms = at_ms;
}

/* The election has already waited for a leader that fell silent. A node of 1.2 does not doubt its topology in time. */
static void leave_lagging_nodes_behind(struct host *h, const struct held *held)
{
    struct broker *b = h->broker;
    if (topology_level(b->params.topology) < LEVEL_OF_VERSION_1_3) return;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        if (node == b->params.node || h->applied_by[node] >= held->index || !is_awaited(h, (uint8_t)node)) continue;
        if (!b->io->connected(b->io->self, (uint8_t)node)) continue;
        uint64_t limit_ms = (node == h->former_leader ? h->former_leader_heard_ms : held->since_ms) + TOPOLOGY_LAG_MS;
        if (b->now_ms < limit_ms) {
            due_at(h, limit_ms);
            continue;
        }
        h->lacks[node] = topology_index(b->params.topology);
        make_node_doubt(h, (uint8_t)node);
    }
}

static bool holds_for(const struct host *h, uint8_t node)
{
    LIST_FOR(&h->held, link)
        if (LIST_ITEM(link, struct held, link)->node == node) return true;
    return false;
}

bool meta_wait_hold(struct host *h, struct mail *m, uint8_t node)
{
    /* A WELCOME has no replies. The changes that follow it can be committed while a new leader waits for the old leases. */
    if (m->type == MAIL_WELCOME && !holds_for(h, node)) return false;
    uint64_t index = topology_index(h->broker->params.topology);
    uint64_t now_ms = h->broker->now_ms;
    if (list_empty(&h->held) && everywhere(h, index, node) && leases_end_ms(h, index, now_ms) <= now_ms) {
        name_makers(h, m, index);
        name_lagging_leader(h, m, index);
        return false;
    }
    struct held *held = mem_zalloc(sizeof *held);
    *held = (struct held){.mail = m, .node = node, .index = index, .since_ms = now_ms};
    h->held_due_ms = 0;
    list_init(&held->link);
    list_append(&h->held, &held->link);
    return true;
}

static void release_due(struct host *h)
{
    uint64_t waiting = 0; /* bit per node: what follows for it stays behind */
    h->held_due_ms = UINT64_MAX;
    LIST_FOR_SAFE(&h->held, link)
    {
        struct held *held = LIST_ITEM(link, struct held, link);
        uint64_t bit = UINT64_C(1) << held->node;
        if (waiting & bit) continue;
        uint64_t until_ms = held->since_ms + BROKER_TOPOLOGY_WAIT_MS;
        leave_lagging_nodes_behind(h, held);
        if (everywhere(h, held->index, held->node)) until_ms = 0;
        until_ms = u64_max(until_ms, leases_end_ms(h, held->index, held->since_ms));
        if (until_ms <= h->broker->now_ms) {
            release(h, held);
            continue;
        }
        waiting |= bit;
        due_at(h, until_ms);
    }
}

void meta_wait_applied(struct host *h, uint8_t node, uint64_t index)
{
    if (index > h->applied_by[node]) h->applied_by[node] = index;
    if (node == h->former_leader) h->former_leader = 0;
    if (h->lacks[node] && index >= h->lacks[node]) {
        h->lacks[node] = 0;
        make_node_doubt(h, node); /* Later changes may have been answered without it. */
    }
    release_due(h);
}

void meta_wait_node_down(struct host *h, uint8_t node)
{
    const struct broker *b = h->broker;
    if (b->down_since_ms[node] == b->now_ms)
        h->lost_at[node] = list_empty(&h->held) ? topology_index(b->params.topology)
                                                : LIST_ITEM(h->held.next, struct held, link)->index - 1;
    h->applied_by[node] = 0;
    release_due(h);
}

/* It waits for a turn, because the broker's time may be old during the election. */
static void note_election(struct host *h)
{
    if (h->leads && !h->inherited_leases_end_ms) h->inherited_leases_end_ms = h->broker->now_ms + LEASE_WAIT_MS;
}

void meta_wait_tick(struct host *h)
{
    note_election(h);
    release_due(h);
}

bool meta_wait_is_overdue(const struct host *h)
{
    return !list_empty(&h->held) && h->broker->now_ms >= LIST_ITEM(h->held.next, struct held, link)->since_ms + OVERDUE_MS;
}

uint64_t meta_wait_deadline_ms(const struct host *h)
{
    return list_empty(&h->held) ? UINT64_MAX : h->held_due_ms;
}

void meta_wait_note_leader(struct host *h)
{
    const struct broker *b = h->broker;
    uint8_t leader = b->leaders[0].node;
    uint64_t heard_ms = group_leader_contact_ms(h->group);
    note_election(h);
    if (!leader || leader == b->params.node || !heard_ms || heard_ms == UINT64_MAX) return;
    h->former_leader = leader;
    h->former_leader_heard_ms = heard_ms;
}

void meta_wait_abandon(struct host *h)
{
    memset(h->lacks, 0, sizeof h->lacks);
    h->inherited_leases_end_ms = 0;
    LIST_FOR_SAFE(&h->held, link)
    {
        struct held *held = LIST_ITEM(link, struct held, link);
        list_remove(link);
        mail_destroy(held->mail);
        mem_free(held);
    }
}
