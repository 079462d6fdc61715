/* /api/health/checks: what depends on who leads the groups. */
#include <stdio.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/quorum.h"
#include "node/http/state/shards.h"
#include "node/http/state/site.h"
#include "node/http/stats/stats.h"
#include "node/runtime/shard/redundancy.h"
#include "router/members.h"

struct groups {
    uint32_t leaderless; /* how many */
    bool no_meta_leader, stopping;
};

static void look_at_groups(struct shard *s, void *arg)
{
    struct groups *g = arg;
    const struct node_settings *settings = shard_settings(s);
    g->stopping |= shard_stopping(s);
    for (uint32_t id = shard_id(s); id < settings->placement.group_count; id += settings->shard_count) {
        bool there = topology_group_is_there(broker_topology(shard_broker(s)), id);
        if (!there || broker_leader(shard_broker(s), id) || broker_group_is_disused(shard_broker(s), id)) continue;
        if (!id) g->no_meta_leader = true;
        g->leaderless++;
    }
}

static void look(struct request *r, struct groups *g)
{
    *g = (struct groups){0};
    each_shard(r->http, look_at_groups, g);
}

void api_check_quorum_critical(struct request *r, struct answer *a)
{
    uint32_t offline = node_critical_groups(r->http->params.node);
    uint32_t behind = offline ? 0 : quorum_groups_behind(r->http, QUORUM_MAJORITY);
    char reason[200];
    snprintf(reason, sizeof reason,
             "There are %u Raft groups that would lose their quorum if the target node is shut down%s",
             offline + behind, behind ? ": replicas on other nodes are not up to date" : "");
    if (members_count(r->http) == 1)
        answer_json(a, json_pack("{s:s, s:s}", "status", "ok", "reason", "single node cluster"));
    else if (offline || behind) check_failed_because(a, json_pack("{s:i}", "groups_behind", (int)behind), reason);
    else check_passed(a);
}

/* Every replica counts as a mirror. */
void api_check_mirror_critical(struct request *r, struct answer *a)
{
    if (members_count(r->http) == 1)
        answer_json(a, json_pack("{s:s, s:s}", "status", "ok", "reason", "single node cluster"));
    else if (quorum_groups_behind(r->http, QUORUM_ONE_COPY))
        check_failed_because(a, NULL, "There are queues whose only up-to-date replica is on the target node");
    else check_passed(a);
}

void api_check_vhosts(struct request *r, struct answer *a)
{
    struct groups g;
    look(r, &g);
    if (!g.no_meta_leader) check_passed(a);
    else check_failed_because(a, NULL, "Some virtual hosts are down: this node knows no leader of the meta group");
}

void api_check_in_service(struct request *r, struct answer *a)
{
    struct groups g;
    look(r, &g);
    if (g.stopping || node_stopping_any(r->http->params.node))
        check_failed_because(a, NULL, "the rabbit node is shutting down");
    else check_passed(a);
}

void api_check_ready(struct request *r, struct answer *a)
{
    const char *refusal = node_settings(r->http->params.node)->witness ? WITNESS_REFUSAL : site_refusal(r->http);
    struct groups g;
    look(r, &g);
    if (g.stopping || node_stopping_any(r->http->params.node))
        check_failed_because(a, NULL, "this node is shutting down");
    else if (g.leaderless) check_failed_because(a, NULL, "some Raft groups have no known leader");
    else if (refusal) check_failed_because(a, NULL, refusal);
    else check_passed(a);
}

void api_check_metadata(struct request *r, struct answer *a)
{
    struct groups g;
    look(r, &g);
    if (!g.no_meta_leader) check_passed(a);
    else check_failed_because(a, NULL, "Metadata store has not yet reported as initialized");
}

void api_check_metadata_with_data(struct request *r, struct answer *a)
{
    struct groups g;
    look(r, &g);
    if (!g.no_meta_leader && vhost_exists(r->http, slice_str("/"))) check_passed(a);
    else check_failed_because(a, NULL, "Metadata store has not yet reported as initialized with data");
}

static void add_leaderless(void *queues, const struct queue_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct queue_facts *q = &list->items[i];
        if (q->leader) continue;
        json_t *o = json_object();
        json_put(o, "name", json_slice(queue_name(list, q)));
        json_put(o, "virtual_host", json_slice(queue_vhost(list, q)));
        json_put(o, "type", json_string("quorum"));
        json_array_append_new(queues, o);
    }
}

/* {vhost} or all-vhosts, and a pattern of names. */
void api_check_leaderless_queues(struct request *r, struct answer *a)
{
    bool of_vhost = strstr(r->pattern, "/vhost/{}") != NULL;
    struct slice vhost = of_vhost ? r->captures[0] : (struct slice){0}, pattern = r->captures[of_vhost];
    struct listing listing = {0};
    if ((of_vhost && !vhost_answer(r, vhost, a)) || !listing_of_pattern(&listing, pattern, a)) return;
    json_t *queues = json_array();
    queue_list_each(r->http, vhost, &listing, add_leaderless, queues);
    for (size_t i = json_array_size(queues); i-- > 0;)
        if (!caller_sees(r, slice_json(json_object_get(json_array_get(queues, i), "virtual_host"))))
            json_array_remove(queues, i);
    if (!json_array_size(queues)) check_passed(a);
    else check_failed_because(a, json_pack("{s:O}", "queues", queues), "There are queues without an elected leader");
    json_decref(queues);
    listing_close(&listing);
}
