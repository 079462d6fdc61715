/* /api/overview: the cluster at a glance. */
#include <stdio.h>

#include "config/config.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/api/ledger_json.h"
#include "node/http/api/own_totals.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/majority.h"
#include "node/http/stats/stats.h"
#include "node/http/stats/totals.h"

/* The members of this name, summed over all nodes. */
static json_t *sum_of(const json_t *nodes, const char *name)
{
    json_t *total = json_object();
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *value = json_object_get(json_array_get(nodes, i), name), *one = json_object();
        if (value) json_object_set(one, name, value);
        json_sum(total, one);
        json_decref(one);
    }
    json_t *result = json_incref(json_object_get(total, name));
    json_decref(total);
    return result ? result : json_integer(0);
}

static json_t *tags_json(const struct config_pair *tags)
{
    json_t *o = json_object();
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *tags[i].name; i++)
        json_put(o, strchr(tags[i].name, '.') + 1, json_string(tags[i].value));
    return o;
}

static void put_blocked_groups(struct shard *s, void *overview)
{
    json_put(overview, "alarm_blocked_groups", json_integer(shard_broker(s)->alarms.blocked_groups));
}

static void put_identity(json_t *o, struct http *h)
{
    const struct http_params *p = &h->params;
    json_put(o, "management_version", json_string(p->version));
    json_put(o, "rates_mode", json_string(p->management->rates_mode));
    json_put(o, "sample_retention_policies", sampler_spans(h->sampler));
    json_put(o, "exchange_types", exchange_types_json());
    json_put(o, "product_name", json_string(p->product));
    json_put(o, "product_version", json_string(p->version));
    json_put(o, "rabbitmq_version", json_string(p->version));
    program_put(o);
    shard_call_any(node_shard(p->node, 0), put_blocked_groups, o);
    json_put(o, "cluster_name", cluster_name_json(h));
    const char *queue_type = p->config->default_queue_type;
    json_put(o, "default_queue_type", json_string(*queue_type ? queue_type : "classic"));
    json_put(o, "cluster_tags", tags_json(p->config->cluster_tags));
    json_put(o, "node_tags", tags_json(p->config->node_tags));
    erlang_put(o);
    json_put(o, "is_op_policy_updating_enabled", json_true());
    json_put(o, "release_series_support_status", json_string("supported"));
    json_put(o, "statistics_db_event_queue", json_integer(0));
    json_put(o, "node", json_string(node_settings(p->node)->name));
}

static void put_churn(json_t *o, const json_t *nodes)
{
    static const char *const names[] = {"connection_created", "connection_closed", "channel_created", "channel_closed",
                                        "queue_declared",     "queue_created",     "queue_deleted"};
    json_t *churn = json_object();
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char details[64];
        snprintf(details, sizeof details, "%s_details", names[i]);
        json_put(churn, names[i], sum_of(nodes, names[i]));
        json_t *rate = sum_of(nodes, details);
        if (json_is_object(rate)) json_put(churn, details, rate);
        else json_decref(rate);
    }
    json_put(o, "churn_rates", churn);
}

static void put_objects(json_t *o, struct http *h, const json_t *nodes)
{
    struct totals t;
    totals_gather(h, &t);
    json_t *objects = json_object();
    json_put(objects, "channels", sum_of(nodes, "channels"));
    json_put(objects, "connections", sum_of(nodes, "connections"));
    json_put(objects, "consumers", sum_of(nodes, "consumers"));
    json_put(objects, "exchanges", json_number(t.exchanges));
    json_put(objects, "queues", json_number(t.queues));
    json_put(o, "object_totals", objects);
}

/* The lists of this name that nodes have, as one. */
static json_t *all_of(const json_t *nodes, const char *name)
{
    json_t *all = json_array();
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *own = json_object_get(json_array_get(nodes, i), name);
        if (own) json_array_extend(all, own);
    }
    return all;
}

/* Each node counts the queues that it leads. Those of a silent node would seem empty, and during an election no node or two
 * count a queue. */
static bool leaders_count_all_queues(const json_t *overview, const json_t *nodes)
{
    json_t *led = sum_of(nodes, "queues_led");
    bool is_complete = json_equal(led, json_object_get(json_object_get(overview, "object_totals"), "queues"));
    json_decref(led);
    return is_complete;
}

static void put_cluster_totals(json_t *o, struct request *r, const json_t *nodes)
{
    put_objects(o, r->http, nodes);
    if (r->view.stats) put_churn(o, nodes);
    if (r->view.stats) json_put(o, "message_stats", sum_of(nodes, "message_stats"));
    if (!leaders_count_all_queues(o, nodes)) own_totals_put_queues(o, r);
    else if (r->view.stats || r->view.totals) json_put(o, "queue_totals", sum_of(nodes, "queue_totals"));
    json_t *ledger = ledger_json_of_cluster(r->http, nodes);
    if (ledger) json_put(o, "ledger", ledger);
}

static void put_omitted_nodes(json_t *o, const struct request *r)
{
    json_t *names = json_array();
    for (void *at = json_object_iter(r->silent_nodes); at; at = json_object_iter_next(r->silent_nodes, at))
        json_array_append_new(names, json_string(json_object_iter_key(at)));
    json_put(o, "omitted_nodes", names);
}

void api_overview_get(struct request *r, struct answer *a)
{
    json_t *o = json_object(), *nodes = nodes_everywhere(r);
    put_identity(o, r->http);
    json_put(o, "disable_stats", json_boolean(!r->view.stats));
    json_put(o, "enable_queue_totals", json_boolean(r->view.totals));
    bool is_stale = majority_put_staleness(r->http, o);
    if (caller_monitors(r) && !is_stale) put_cluster_totals(o, r, nodes);
    else own_totals_put(o, r);
    if (r->silent_nodes) put_omitted_nodes(o, r);
    json_put(o, "listeners", all_of(nodes, "listeners"));
    json_put(o, "contexts", all_of(nodes, "contexts"));
    answer_json(a, columns_of(o, request_query(r, "columns")));
    json_decref(nodes);
    json_decref(o);
}
