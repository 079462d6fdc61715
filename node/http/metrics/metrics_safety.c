/* What may end the service soon: members that are missing, certificates that end. */
#include <stdio.h>

#include "node/http/api/families.h"
#include "node/http/findings/findings.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/cluster_settings.h"
#include "router/members.h"

static void put_certificate(void *arg, const char *protocol, const char *address, int64_t not_after)
{
    struct buf labels = {0};
    if (not_after == INT64_MAX) return;
    buf_put_u8(&labels, '{');
    label_put(&labels, "protocol", slice_str(protocol));
    buf_put_u8(&labels, ',');
    label_put(&labels, "address", slice_str(address));
    buf_put_u8(&labels, '}');
    expose_value(arg, "certificate_not_after_seconds", buf_slice(&labels), (double)not_after);
    buf_close(&labels);
}

static void put_witness(struct shard *s, void *arg)
{
    struct redundancy r = redundancy_of(s);
    struct buf labels = {0};
    expose(arg, "witness", "gauge", "1 if this node is a witness", shard_settings(s)->witness);
    expose_head(arg, "witness_up", "gauge", "1 if this node can reach the cluster's witness; absent without a witness");
    if (!r.witness) return;
    buf_put_u8(&labels, '{');
    label_put(&labels, "witness", slice_str(member_name(s, r.witness)));
    buf_put_u8(&labels, '}');
    expose_count(arg, "witness_up", buf_slice(&labels), r.reaches_witness);
    buf_close(&labels);
}

static void put_differing_settings(struct shard *s, void *arg)
{
    struct slice list = cluster_settings_of_member(broker_topology(shard_broker(s)), shard_settings(s)->node);
    struct setting_difference difference;
    uint64_t count = 0;
    while (cluster_settings_next_difference(broker_topology(shard_broker(s)), &list, &difference)) count++;
    expose(arg, "differing_settings", "gauge",
           "Cluster-wide settings that differ in this node's file", count);
}

static void put_drained(struct shard *s, void *arg)
{
    const struct topology *t = broker_topology(shard_broker(s));
    uint8_t self = shard_settings(s)->node;
    uint64_t down = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        down += node != self && topology_member(t, node)->state == MEMBER_DRAINING && !shard_peer_connected(s, node);
    expose(arg, "drained", "gauge", "1 while this node is drained", topology_member(t, self)->state == MEMBER_DRAINING);
    expose(arg, "members_down_drained", "gauge", "Drained members that are unreachable", down);
}

/* Alerts for RabbitMQ find a partition by these two metrics. Returns the number of reachable members. */
static uint64_t put_peers(struct http *h, struct exposition *e)
{
    enum { LINK_PENDING = 1, LINK_UP = 3 };
    struct exposition erlang = {e->out, "erlang_vm_"};
    struct members members;
    struct buf labels = {0};
    uint64_t up = 0, down = 0;
    members_open(h, &members);
    expose_head(&erlang, "dist_node_state", "gauge", "3 while this node is connected to the peer, otherwise 1");
    for (unsigned i = 0; i < NODE_IDS; i++) {
        up += members.up[i];
        if (!members.names[i] || i == node_settings(h->params.node)->node) continue;
        down += !members.up[i];
        buf_clear(&labels);
        buf_put_u8(&labels, '{');
        label_put(&labels, "peer", slice_str(members.names[i]));
        buf_put_u8(&labels, '}');
        expose_count(&erlang, "dist_node_state", buf_slice(&labels), members.up[i] ? LINK_UP : LINK_PENDING);
    }
    expose(e, "unreachable_cluster_peers_count", "gauge", "Members that this node cannot reach", down);
    buf_close(&labels);
    members_close(&members);
    return up;
}

/* Only copies the counts of the last round, however many queues there are. */
static void put_findings(struct http *h, struct exposition *e)
{
    uint64_t counts[FINDING_KINDS];
    char labels[96];
    findings_count(h->findings, counts);
    expose_head(e, "findings", "gauge", "Findings that this node sees, by the labels `kind` and `severity`");
    for (unsigned kind = 0; kind < FINDING_KINDS; kind++) {
        snprintf(labels, sizeof labels, "{kind=\"%s\",severity=\"%s\"}", finding_kinds[kind].name, finding_severity_name(kind));
        expose_count(e, "findings", slice_str(labels), counts[kind]);
    }
}

bool scrape_safety(struct scrape *s, struct exposition *outer)
{
    struct exposition own = {outer->out, "warren_"};
    uint64_t up = put_peers(s->http, outer), leaderless = 0;
    expose(&own, "members", "gauge", "Number of cluster members", members_count(s->http));
    expose(&own, "members_up", "gauge", "Reachable members, including this node", up);
    expose(&own, "degraded", "gauge", "1 while messages are confirmed with fewer copies, on the witness's vote",
           redundancy_is_degraded_any(s->http->params.node));
    shard_call_any(node_shard(s->http->params.node, 0), put_witness, &own);
    shard_call_any(node_shard(s->http->params.node, 0), put_differing_settings, &own);
    shard_call_any(node_shard(s->http->params.node, 0), put_drained, &own);
    each_shard(s->http, findings_count_leaderless_groups, &leaderless);
    expose(&own, "groups_without_leader", "gauge", "Raft groups without a known leader",
           leaderless);
    expose_head(&own, "certificate_not_after_seconds", "gauge",
                "Unix time at which a TLS certificate expires");
    certificates_each(s->http, put_certificate, &own);
    put_findings(s->http, &own);
    return false;
}
