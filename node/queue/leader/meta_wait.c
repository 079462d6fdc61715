/* "declare-ok means: applied on every node that is reachable": the meta leader keeps its replies until the nodes that
 * are connected have told that they applied what the reply stands for, or a named time has passed. */
#include "node/queue/leader/leader_internal.h"
#include "replication/group/silence.h"
#include "router/members.h"

enum { SUSPENDING_MS = 1000 }; /* from a missed heartbeat until a node has suspended its limits */

struct held {
    struct list link;
    struct mail *mail;
    uint8_t node; /* 0: a port of this node */
    uint64_t index;
    uint64_t until_ms;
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

/* `asker`: the node that waits for the reply; 0: this one. */
static bool everywhere(struct host *h, uint64_t index, uint8_t asker)
{
    struct broker *b = h->broker;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        /* A replica that is being filled keeps nobody waiting but its own clients. */
        bool awaited = node == asker || (group_has_voter(h->group, (uint8_t)node) && !broker_is_witness(b, node));
        bool counts = node == b->params.node || (awaited && b->io->connected(b->io->self, (uint8_t)node));
        if (counts && h->applied_by[node] < index) return false;
        if (awaited && !counts && may_enforce_old_policy(h, node)) return false;
    }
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

bool meta_wait_hold(struct host *h, struct mail *m, uint8_t node)
{
    uint64_t index = topology_index(h->broker->params.topology);
    if (list_empty(&h->held) && everywhere(h, index, node)) {
        name_makers(h, m, index);
        name_lagging_leader(h, m, index);
        return false;
    }
    struct held *held = mem_zalloc(sizeof *held);
    *held =
        (struct held){.mail = m, .node = node, .index = index, .until_ms = h->broker->now_ms + BROKER_TOPOLOGY_WAIT_MS};
    list_init(&held->link);
    list_append(&h->held, &held->link);
    return true;
}

static void release_due(struct host *h)
{
    uint64_t waiting = 0; /* bit per node: what follows for it stays behind */
    LIST_FOR_SAFE(&h->held, link)
    {
        struct held *held = LIST_ITEM(link, struct held, link);
        uint64_t bit = UINT64_C(1) << held->node;
        if (waiting & bit) continue;
        if (held->until_ms > h->broker->now_ms && !everywhere(h, held->index, held->node)) waiting |= bit;
        else release(h, held);
    }
}

void meta_wait_applied(struct host *h, uint8_t node, uint64_t index)
{
    if (index > h->applied_by[node]) h->applied_by[node] = index;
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

void meta_wait_tick(struct host *h)
{
    release_due(h);
}

void meta_wait_abandon(struct host *h)
{
    LIST_FOR_SAFE(&h->held, link)
    {
        struct held *held = LIST_ITEM(link, struct held, link);
        list_remove(link);
        mail_destroy(held->mail);
        mem_free(held);
    }
}
