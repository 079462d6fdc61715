/* publish_in and publish_out of exchanges: counted by connections, added up over shards and nodes. And how many messages
 * exchanges keep back for a delay, which the leader of the exchange's group says. */
#include <stdio.h>

#include "node/http/stats/exchange_stats.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/request.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "router/route.h"

static const char delayed_key[] = "messages_delayed";

struct gathering {
    json_t *sums; /* vhost -> name -> [in, out] */
    uint64_t cursor;
    bool more;
};

static void add(json_t *sums, struct slice vhost, const struct session_exchange_info *info)
{
    json_t *key = json_key(vhost), *name = json_key(info->name);
    json_t *names = json_object_get(sums, json_string_value(key));
    if (!names) json_put(sums, json_string_value(key), names = json_object());
    json_t *counts = json_object_get(names, json_string_value(name));
    json_int_t in = json_integer_value(json_array_get(counts, 0)), out = json_integer_value(json_array_get(counts, 1));
    json_put(names, json_string_value(name),
             json_pack("[I, I]", in + (json_int_t)info->counts.in, out + (json_int_t)info->counts.out));
    json_decref(key);
    json_decref(name);
}

static void open_ones(struct shard *s, const struct shard_connection_info *c, void *arg)
{
    struct gathering *g = arg;
    struct session_exchange_info info;
    (void)s;
    for (uint64_t at = 0; session_next_exchange(c->handle, &at, &info);) add(g->sums, c->session.vhost, &info);
}

static void closed_ones(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct slice vhost;
    struct session_exchange_info info;
    for (size_t at = 0; shard_next_closed_exchange(s, &at, &vhost, &info);) add(g->sums, vhost, &info);
}

json_t *exchange_counts_here(struct http *h)
{
    struct gathering g = {.sums = json_object()};
    each_connection(h, HTTP_SLICE, open_ones, closed_ones, &g);
    return g.sums;
}

static json_t *member(json_t *o, struct slice name)
{
    json_t *key = json_key(name), *found = json_object_get(o, json_string_value(key));
    if (!found) json_put(o, json_string_value(key), found = json_object());
    json_decref(key);
    return found;
}

static void delayed_ones(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct broker *b = shard_broker(s);
    const struct topology *t = broker_topology(b);
    const struct exchange *x = NULL;
    for (unsigned i = 0; i < HTTP_SLICE && (x = topology_next_exchange(t, &g->cursor)); i++) {
        uint32_t group = topology_home_group(t, x->vhost, x->name);
        const struct queue_machine *queues = broker_queues(b, group);
        if (!queues || broker_leader(b, group) != shard_settings(s)->node) continue;
        uint64_t messages = queue_machine_postponed_by(queues, x->vhost, x->name);
        if (!messages && !slice_is(x->type, "x-delayed-message")) continue;
        json_put(member(member(g->sums, x->vhost), x->name), delayed_key, json_integer((json_int_t)messages));
    }
    g->more = x != NULL;
}

static void add_delayed(struct http *h, json_t *sums)
{
    struct gathering g = {.sums = sums};
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++) {
        g.cursor = 0;
        do shard_call_any(node_shard(h->params.node, i), delayed_ones, &g);
        while (g.more);
    }
}

/* Counts and rates as the API shows them: name -> message_stats, of one vhost after the other. */
json_t *exchange_stats_here(struct http *h, const struct view *v)
{
    json_t *sums = exchange_counts_here(h), *names, *counts;
    const char *vhost, *name;
    json_object_foreach(sums, vhost, names)
    {
        json_object_foreach(names, name, counts)
        {
            char key[600];
            struct stats stats = {0};
            snprintf(key, sizeof key, "exchange %s/%s", vhost, name);
            stats.values[STAT_PUBLISH_IN] = (uint64_t)json_integer_value(json_array_get(counts, 0));
            stats.values[STAT_PUBLISH_OUT] = (uint64_t)json_integer_value(json_array_get(counts, 1));
            json_t *o = json_object();
            json_put_stat(o, STAT_PUBLISH_IN, &stats);
            json_put_stat(o, STAT_PUBLISH_OUT, &stats);
            sampler_details(h->sampler, key, v, RANGE_MSG_RATES, o);
            json_object_set_new(names, name, o);
        }
    }
    add_delayed(h, sums);
    return sums;
}

static void put_into(json_t *x, json_t *stats)
{
    json_t *delayed = json_object_get(stats, delayed_key);
    if (delayed) json_object_set(x, delayed_key, delayed);
    json_object_del(stats, delayed_key);
    if (json_object_size(stats)) json_object_set(x, "message_stats", stats);
}

json_t *exchange_stats_everywhere(struct request *r)
{
    if (!r->view.stats) return NULL;
    json_t *total = exchange_stats_here(r->http, &r->view), *others = peers_ask_view(r, "exchanges");
    for (size_t i = 0; i < json_array_size(others); i++) json_sum(total, json_array_get(others, i));
    json_decref(others);
    return total;
}

void exchange_stats_put(json_t *total, json_t *exchanges)
{
    for (size_t i = 0; i < json_array_size(exchanges); i++) {
        json_t *x = json_array_get(exchanges, i);
        json_t *vhost = json_key(slice_json(json_object_get(x, "vhost")));
        json_t *name = json_key(slice_json(json_object_get(x, "name")));
        json_t *stats = json_object_get(json_object_get(total, json_string_value(vhost)), json_string_value(name));
        if (stats) put_into(x, stats);
        json_decref(vhost);
        json_decref(name);
    }
}
