#include "node/cluster/broker/lease_renewal.h"

#include "base/u64.h"
#include "node/cluster/broker/broker_internal.h"
#include "node/queue/leader/meta_wait.h"
#include "node/queue/port/topology_lease.h"
#include "replication/group/quorum_proof.h"

enum {
    RENEWAL_MS = TOPOLOGY_LEASE_MS / 3,
    DEMAND_MS = 3000,     /* Leases are renewed for so long after their last use, so that few messages wait for one. */
    LEADERLESS_MS = 2500, /* The election of an idle cluster takes less. */
};

/* The newest reply of a node. */
struct reply {
    uint64_t sent_ms; /* of the request */
    uint64_t term;    /* 0: the node has heard no leader for LEADERLESS_MS */
    uint64_t index;   /* of its topology */
    uint64_t voters;  /* 0 unless the node leads and makes the promise */
};

struct lease_renewal {
    uint64_t demand_ms; /* when a shard last told shard 0 that it needs leases; 0: never */
    /* The rest is shard 0's. */
    uint64_t request_at_ms;
    uint64_t renewed_ms; /* when the newest lease began */
    uint64_t turn_ms;
    uint64_t led_ms;     /* when this node last heard a leader, or could not have heard one because it was not running */
    uint64_t requesters; /* a bit for each node that is owed a reply */
    uint64_t requests_sent_ms[BROKER_NODES_MAX];
    struct reply replies[BROKER_NODES_MAX];
    bool has_new_reply;
};

void lease_renewal_open(struct broker *b)
{
    b->lease_renewal = mem_zalloc(sizeof *b->lease_renewal);
}

void lease_renewal_close(struct broker *b)
{
    mem_free(b->lease_renewal);
}

/* The reply waits for the turn, because a promise must count from the current time. */
static void take_request(struct lease_renewal *r, uint8_t node, uint64_t sent_ms)
{
    r->requesters |= UINT64_C(1) << node;
    r->requests_sent_ms[node] = sent_ms;
}

static void take_reply(struct lease_renewal *r, uint8_t node, struct reply reply)
{
    r->replies[node] = reply;
    r->has_new_reply = true;
}

void lease_renewal_mail(struct broker *b, const struct mail *m, bool from_sibling)
{
    struct lease_renewal *r = b->lease_renewal;
    if (from_sibling && m->type == MAIL_LEASE)
        topology_lease_take(b, (struct topology_lease){m->lease.time_ms, m->lease.index, m->lease.nodes});
    else if (from_sibling) r->demand_ms = u64_max(r->demand_ms, m->lease.time_ms);
    if (from_sibling || b->params.shard || m->node >= BROKER_NODES_MAX) return;
    if (m->type == MAIL_LEASE_REQUEST) take_request(r, m->node, m->lease.time_ms);
    if (m->type == MAIL_LEASE_REPLY && m->lease.time_ms <= b->now_ms)
        take_reply(r, m->node, (struct reply){m->lease.time_ms, m->term, m->lease.index, m->lease.nodes});
}

void lease_renewal_hurry(struct broker *b)
{
    b->lease_renewal->request_at_ms = 0;
}

static struct mail *lease_mail(uint8_t type, uint64_t time_ms, uint64_t index, uint64_t nodes)
{
    struct mail *m = mail_create(type);
    m->lease.time_ms = time_ms;
    m->lease.index = index;
    m->lease.nodes = nodes;
    return m;
}

static void note_demand(struct broker *b)
{
    struct lease_renewal *r = b->lease_renewal;
    if (!topology_lease_take_demand(b) || (r->demand_ms && b->now_ms < r->demand_ms + (DEMAND_MS / 3))) return;
    r->demand_ms = b->now_ms;
    if (b->params.shard) b->io->post(b->io->self, 0, lease_mail(MAIL_LEASE_REQUEST, b->now_ms, 0, 0));
}

static void note_leader_contact(struct broker *b)
{
    struct lease_renewal *r = b->lease_renewal;
    uint64_t contact_ms = b->hosts[0] ? group_leader_contact_ms(host_group(b->hosts[0])) : 0;
    bool was_away = !r->turn_ms || b->now_ms >= r->turn_ms + TOPOLOGY_DOUBT_MS;
    r->led_ms = was_away ? b->now_ms : u64_max(r->led_ms, u64_min(contact_ms, b->now_ms));
    r->turn_ms = b->now_ms;
}

static void send_requests(struct broker *b)
{
    b->lease_renewal->request_at_ms = b->now_ms + RENEWAL_MS;
    take_request(b->lease_renewal, b->params.node, b->now_ms);
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
        if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
            broker_send_mail(b, (uint8_t)node, lease_mail(MAIL_LEASE_REQUEST, b->now_ms, 0, 0));
}

static void send_reply(struct broker *b, uint8_t node)
{
    struct lease_renewal *r = b->lease_renewal;
    struct reply reply = {.sent_ms = r->requests_sent_ms[node], .index = topology_index(b->params.topology)};
    struct group_status status = {0};
    if (b->hosts[0]) group_status(host_group(b->hosts[0]), &status);
    if (b->now_ms < r->led_ms + LEADERLESS_MS) reply.term = status.term ? status.term : UINT64_MAX;
    if (status.leads && meta_wait_grant_lease(b->hosts[0], node)) reply.voters = group_status_nodes(&status, true);
    if (node == b->params.node) {
        take_reply(r, node, reply);
        return;
    }
    struct mail *m = lease_mail(MAIL_LEASE_REPLY, reply.sent_ms, reply.index, reply.voters);
    m->term = reply.term;
    broker_send_mail(b, node, m);
}

/* Returns the latest time at which a majority had not yet voted for a successor of the leader, or 0. */
static uint64_t confirmed_ms(const struct lease_renewal *r, const struct reply *promise)
{
    uint64_t latest_ms = 0;
    for (uint64_t candidates = promise->voters; candidates; candidates &= candidates - 1) {
        uint64_t at_ms = u64_min(r->replies[__builtin_ctzll(candidates)].sent_ms, promise->sent_ms);
        int votes = 0;
        for (uint64_t voters = promise->voters; voters; voters &= voters - 1) {
            const struct reply *reply = &r->replies[__builtin_ctzll(voters)];
            votes += reply->term && reply->term <= promise->term && reply->sent_ms >= at_ms;
        }
        if (votes > __builtin_popcountll(promise->voters) / 2) latest_ms = u64_max(latest_ms, at_ms);
    }
    return latest_ms;
}

/* Returns the nodes, including this one, that have just replied that they have neither a leader nor a later change. */
static uint64_t leaderless_nodes(const struct broker *b)
{
    uint64_t nodes = 0;
    for (unsigned node = 1; node < BROKER_NODES_MAX; node++) {
        const struct reply *reply = &b->lease_renewal->replies[node];
        if (!reply->sent_ms || b->now_ms >= reply->sent_ms + TOPOLOGY_LEASE_MS) continue;
        if (reply->index > topology_index(b->params.topology)) return 0;
        if (!reply->term) nodes |= UINT64_C(1) << node;
    }
    return nodes >> b->params.node & 1 ? nodes : 0;
}

static void give_to_shards(struct broker *b, struct topology_lease lease)
{
    topology_lease_take(b, lease);
    for (uint16_t shard = 1; shard < b->params.shard_count; shard++)
        b->io->post(b->io->self, shard, lease_mail(MAIL_LEASE, lease.until_ms, lease.index, lease.leaderless_nodes));
}

static void judge_replies(struct broker *b)
{
    struct lease_renewal *r = b->lease_renewal;
    r->has_new_reply = false;
    for (struct reply *reply = r->replies; reply < r->replies + BROKER_NODES_MAX; reply++) {
        uint64_t from_ms = confirmed_ms(r, reply);
        if (from_ms <= r->renewed_ms) continue;
        r->renewed_ms = from_ms;
        give_to_shards(b, (struct topology_lease){.until_ms = from_ms + TOPOLOGY_LEASE_MS, .index = reply->index});
    }
    uint64_t nodes = leaderless_nodes(b);
    if (nodes) give_to_shards(b, (struct topology_lease){.until_ms = b->now_ms + TOPOLOGY_LEASE_MS, .leaderless_nodes = nodes});
}

void lease_renewal_turn(struct broker *b)
{
    struct lease_renewal *r = b->lease_renewal;
    note_demand(b);
    if (b->params.shard) return;
    note_leader_contact(b);
    if (b->now_ms >= lease_renewal_deadline_ms(b)) send_requests(b);
    for (; r->requesters; r->requesters &= r->requesters - 1) send_reply(b, (uint8_t)__builtin_ctzll(r->requesters));
    if (r->has_new_reply) judge_replies(b);
}

uint64_t lease_renewal_deadline_ms(const struct broker *b)
{
    const struct lease_renewal *r = b->lease_renewal;
    bool is_wanted = !b->params.shard && r->demand_ms && b->now_ms < r->demand_ms + DEMAND_MS;
    return is_wanted ? r->request_at_ms : UINT64_MAX;
}
