/* /api/health/checks/degraded, and the warnings of /api/cluster/members. Not RabbitMQ's. No other node is asked, so the
 * reply is prompt during a network partition. */
#include "node/http/api/degraded.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/state/shards.h"
#include "node/runtime/shard/redundancy.h"
#include "router/cluster_settings.h"

struct warnings {
    bool is_degraded;
    json_t *texts; /* In degraded mode, the first one describes it. */
};

static void describe_degraded(struct shard *s, const struct redundancy *r, struct buf *text)
{
    const char *separator = "Start or reconnect the missing servers: ";
    buf_printf(text, "The cluster is in degraded mode: messages are confirmed with fewer copies. ");
    for (unsigned node = 1; node < NODE_IDS; node++) {
        if (!(r->missing_servers >> node & 1)) continue;
        buf_printf(text, "%s%s", separator, member_name(s, (uint8_t)node));
        separator = ", ";
    }
    if (r->missing_servers) buf_printf(text, ".");
    else if (__builtin_popcountll(r->servers) == 1) buf_printf(text, "Add a second server.");
    else buf_printf(text, "A server is catching up, is not responding, or cannot reach the others.");
}

static void describe_missing_witness(struct shard *s, const struct redundancy *r, struct buf *text)
{
    buf_printf(text, "The witness %s is down or unreachable. Until it returns, the cluster %s.",
               member_name(s, r->witness),
               __builtin_popcountll(r->servers) > 2 ? "does not survive the loss of half of its servers"
                                                    : "survives no further failure");
}

static void warn_of_settings(struct shard *s, uint8_t node, json_t *texts)
{
    const struct topology *t = broker_topology(shard_broker(s));
    struct slice list = cluster_settings_of_member(t, node);
    for (struct setting_difference d; cluster_settings_next_difference(t, &list, &d);) {
        struct buf text = {0};
        buf_printf(&text, "%s is '%s' on %s, but '%s' in the cluster. Set the same value on all servers.", d.key,
                   d.own_value, member_name(s, node), d.cluster_value);
        json_array_append_new(texts, json_slice(buf_slice(&text)));
        buf_close(&text);
    }
}

static void add_warnings(struct shard *s, void *arg)
{
    struct warnings *w = arg;
    struct redundancy r = redundancy_of(s);
    struct buf text = {0};
    if (w->is_degraded) {
        describe_degraded(s, &r, &text);
        json_array_append_new(w->texts, json_slice(buf_slice(&text)));
    }
    if (r.witness && !r.reaches_witness) {
        buf_clear(&text);
        describe_missing_witness(s, &r, &text);
        json_array_append_new(w->texts, json_slice(buf_slice(&text)));
    }
    if (r.is_bare_pair) json_array_append_new(w->texts, json_string(TWO_NODES_WARNING));
    for (unsigned node = 1; node < NODE_IDS; node++) warn_of_settings(s, (uint8_t)node, w->texts);
    buf_close(&text);
}

static struct warnings gather_warnings(struct http *h)
{
    struct warnings w = {.is_degraded = redundancy_is_degraded_any(h->params.node), .texts = json_array()};
    shard_call_any(node_shard(h->params.node, 0), add_warnings, &w);
    return w;
}

void degraded_put(json_t *object, struct http *h)
{
    struct warnings w = gather_warnings(h);
    json_put(object, "degraded", json_boolean(w.is_degraded));
    json_put(object, "warnings", w.texts);
}

void api_check_degraded(struct request *r, struct answer *a)
{
    struct warnings w = gather_warnings(r->http);
    if (w.is_degraded) check_failed_because(a, NULL, json_string_value(json_array_get(w.texts, 0)));
    else check_passed(a);
    json_decref(w.texts);
}
