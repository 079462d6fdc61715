/* What load balancers ask, without credentials. */
#include <stdio.h>

#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/http.h"
#include "node/http/request/request.h"
#include "node/http/state/audit.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/runtime/shard/balancers.h"
#include "node/runtime/shard/copied_data.h"
#include "node/runtime/shard/link_hold.h"
#include "node/runtime/shard/redundancy.h"
#include "router/registry.h"
#include "router/site.h"

enum { HEALTH_REASON_MAX = 512 };

struct health {
    bool ready;
    bool meta_leader;
    uint32_t leaderless; /* a group that has been without a known leader for a while */
    bool stopping, drains;
    bool is_witness;
    bool lacks_defaults; /* A new cluster has not created its default user and vhost yet. */
    bool has_single_node_data, finds_no_member;
    bool needs_witness; /* This server reaches the witness and exactly half of the servers. */
    bool level_open; /* the cluster does not use yet what its members can do */
    bool behind;     /* what is known of drains, for one, may be of a time before the node was started */
    const char *site_refusal; /* why the site serves no clients in its role, or NULL */
    uint8_t role;
    uint32_t timeline;               /* the lowest that a shard knows */
    bool is_site_closed;             /* That reason lasts, unlike those of a node that is starting or being promoted. */
    bool closes_clients;             /* before a switchover */
    char refusal[HEALTH_REASON_MAX]; /* a member does not take this node: that explains the rest; empty: none says so */
};

static void learn_refusal(struct shard *s, struct health *health)
{
    const char *why;
    uint8_t node = shard_refused_by(s, &why);
    if (node) snprintf(health->refusal, sizeof health->refusal, "node %u refuses this node: %s", node, why);
}

static void learn_role(struct shard *s, struct health *health)
{
    struct redundancy r = redundancy_of(s);
    health->has_single_node_data = copied_data_is_single_node(s);
    health->finds_no_member = copied_data_finds_no_member(s);
    health->is_witness = shard_settings(s)->witness;
    health->needs_witness = !health->is_witness && r.reaches_witness &&
                            2 * __builtin_popcountll(r.missing_servers) == __builtin_popcountll(r.servers);
}

static void look(struct shard *s, void *arg)
{
    struct health *health = arg;
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    health->stopping |= shard_stopping(s);
    if (shard_id(s) == 0) health->drains = redundancy_turns_clients_away(s);
    health->behind |= !broker_topology_is_caught_up(b);
    health->lacks_defaults |= !registry_is_seeded(broker_topology(b));
    if (shard_id(s) == 0) health->meta_leader = broker_leader(b, 0) == settings->node;
    if (shard_id(s) == 0) health->level_open = !broker_level_is_known(b);
    if (shard_id(s) == 0) learn_refusal(s, health);
    if (shard_id(s) == 0) learn_role(s, health);
    if (!health->site_refusal) {
        const struct site *site = topology_site(broker_topology(b));
        health->site_refusal = broker_refuses_clients(b);
        health->role = site->role;
        health->is_site_closed = !site_runs_queues(site) || site->awaits_confirmation || site->closes_clients;
        health->closes_clients = site->closes_clients;
    }
    uint32_t timeline = topology_site(broker_topology(b))->timeline;
    if (shard_id(s) == 0 || timeline < health->timeline) health->timeline = timeline;
    uint32_t group;
    if (broker_misses_leader(b, &group)) health->ready = false, health->leaderless = group;
}

static void say(struct answer *a, const char *reason)
{
    a->status = reason ? 503 : 200;
    if (!reason) answer_json(a, json_pack("{s:s}", "status", "ok"));
    else answer_json(a, json_pack("{s:s, s:s}", "status", "failed", "reason", reason));
}

static const char *why_witness_does_not_help(const struct http *h)
{
    if (node_settings(h->params.node)->forbids_degraded)
        return "a Raft group has no known leader: half of the servers are unreachable, and cluster.allow_degraded is "
               "false";
    return "a Raft group has no known leader: half of the servers are unreachable, and the witness has not elected "
           "this one. "
           "If that lasts, another server has newer data; start or reconnect it, or see docs/operate/witness.md";
}

/* Why the node serves nobody; NULL when it does. */
static const char *not_serving(const struct http *h, const struct health *health, char text[128])
{
    if (health->stopping) return "this node is shutting down";
    if (health->has_single_node_data) return SINGLE_NODE_REFUSAL;
    if (!health->ready && health->finds_no_member && !*health->refusal) return NO_MEMBER_FOUND;
    if (!node_serving_any(h->params.node)) return "this node is joining the cluster";
    if (!health->ready && *health->refusal) return health->refusal;
    if (!health->ready && health->needs_witness) return why_witness_does_not_help(h);
    if (!health->ready) {
        snprintf(text, 128, "Raft group %u has no known leader: this node cannot reach %s", health->leaderless,
                 health->leaderless ? "the leader, or the first election is in progress"
                                    : "a majority of its replicas");
        return text;
    }
    if (health->behind) return "this node is catching up with topology changes";
    if (health->site_refusal && !health->is_site_closed) return health->site_refusal;
    uint8_t silent = node_cut_off_from_any(h->params.node);
    if (silent)
        snprintf(text, 128, "node %u is not responding, and it leads queues that this node's clients use", silent);
    return silent ? text : NULL;
}

/* Why it should get no new clients. */
static const char *not_ready(const struct http *h, const struct health *health, char text[128])
{
    if (health->stopping) return "this node is shutting down";
    if (health->drains) return "this node is draining";
    if (node_suspended_any(h->params.node)) return "this node's listeners are suspended";
    if (node_disk_hangs_any(h->params.node)) return "this node's disk is not responding";
    const char *reason = not_serving(h, health, text);
    if (!reason && health->level_open) reason = "feature level negotiation is in progress";
    if (reason || health->site_refusal) return reason; /* The import waits until the site serves. */
    if (health->lacks_defaults) return "the default user and vhost are being created";
    return atomic_load(&h->loading) ? "the configured definitions are still being imported" : NULL;
}

bool http_node_is_ready(struct http *h)
{
    struct health health = {.ready = true};
    char text[128];
    each_shard(h, look, &health);
    return !not_ready(h, &health, text);
}

/* `witness` and `site_role` tell tools that nothing is wrong with the node itself. */
static void say_for_clients(struct answer *a, const struct health *health, const char *reason)
{
    if (!reason && health->is_witness) check_failed_because(a, json_pack("{s:b}", "witness", true), WITNESS_REFUSAL);
    else if (reason || !health->site_refusal) say(a, reason);
    else check_failed_because(a, json_pack("{s:s}", "site_role", site_role_name(health->role)), health->site_refusal);
}

struct balancer_check {
    const char *host;
    bool is_released;
};

static void note_ready(struct shard *s, void *arg)
{
    balancers_note_ready(s, ((const struct balancer_check *)arg)->host);
}

static void note_serving(struct shard *s, void *arg)
{
    balancers_note_serving(s, ((const struct balancer_check *)arg)->host);
}

static void release(struct shard *s, void *arg)
{
    struct balancer_check *check = arg;
    check->is_released &= balancers_release(s, check->host);
}

/* Returns the reason, or NULL while a load balancer must not learn of a drain yet (node/runtime/shard/balancers.h). The
 * wait is far shorter than the timeout of its check. */
static const char *tell_balancer(struct request *r, const struct health *health, const char *reason)
{
    enum { POLLS = 20, POLL_NS = 10 * 1000 * 1000 };
    if (!this_node_is_checked_by_balancer(r)) return reason;
    struct balancer_check check = {.host = (const char *)request_actor(r).address.data};
    if (!reason) each_shard(r->http, note_ready, &check);
    /* stop_app holds the links, and is about to close the connections. A mere suspension promises to keep them. */
    if (!reason || !(health->drains || node_holds_links_any(r->http->params.node))) return reason;
    for (unsigned i = 0; i < POLLS; i++) {
        check.is_released = true;
        each_shard(r->http, release, &check);
        if (check.is_released) return reason;
        nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, NULL);
    }
    return NULL;
}

void api_health_get(struct request *r, struct answer *a)
{
    struct http *h = r->http;
    struct slice check = r->captures[0];
    struct health health = {.ready = true};
    char text[128];
    this_node_note_health_check(r);
    if (slice_is(check, "live")) {
        say(a, NULL);
        return;
    }
    if (node_stopping_any(h->params.node) &&
        !(node_closes_clients_any(h->params.node) && this_node_is_checked_by_balancer(r))) {
        say(a, "this node is shutting down");
        return;
    }
    each_shard(h, look, &health);
    /* As in a planned stop, a load balancer would cut the connections that are waiting for their confirms. */
    if (health.closes_clients && this_node_is_checked_by_balancer(r)) health.site_refusal = NULL;
    a->has_timeline = true;
    a->timeline = health.timeline;
    if (slice_is(check, "serving") && this_node_is_checked_by_balancer(r))
        each_shard(h, note_serving, &(struct balancer_check){.host = (const char *)request_actor(r).address.data});
    if (slice_is(check, "ready")) say_for_clients(a, &health, tell_balancer(r, &health, not_ready(h, &health, text)));
    else if (slice_is(check, "serving")) say_for_clients(a, &health, not_serving(h, &health, text));
    else if (slice_is(check, "member")) say(a, not_ready(h, &health, text));
    else if (slice_is(check, "leader")) say(a, health.meta_leader ? NULL : "another node leads the meta group");
    else answer_not_found(a);
}
