/* /api/health/checks, the older health checks, and the aliveness test. */
#include <stdio.h>
#include <stdlib.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/message_operations.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/http/stats/process.h"
#include "node/http/stats/totals.h"
#include "node/runtime/shard/descriptors.h"

void check_passed(struct answer *a)
{
    answer_json(a, json_pack("{s:s}", "status", "ok"));
}

void check_failed_because(struct answer *a, json_t *details, const char *reason)
{
    a->status = 503;
    json_t *o = json_object();
    json_put(o, "status", json_string("failed"));
    json_put(o, "reason", json_string(reason));
    if (details) json_object_update(o, details);
    json_decref(details);
    answer_json(a, o);
}

/* --- alarms --- */

static void add_alarms(struct shard *s, void *arg)
{
    json_t *array = arg;
    uint8_t nodes[NODE_IDS];
    uint32_t count = shard_members(s, nodes);
    for (uint32_t i = 0; i < count; i++) {
        uint8_t node = nodes[i], bits = shard_alarms(s, node);
        const char *name = member_name(s, node);
        if (bits & ALARM_DISK) json_array_append_new(array, json_pack("{s:s, s:s}", "node", name, "resource", "disk"));
        if (bits & ALARM_MEMORY)
            json_array_append_new(array, json_pack("{s:s, s:s}", "node", name, "resource", "memory"));
    }
}

static void check_alarms(struct request *r, bool local, struct answer *a)
{
    json_t *alarms = json_array();
    const char *own = node_settings(r->http->params.node)->name;
    shard_call_any(node_shard(r->http->params.node, 0), add_alarms, alarms);
    for (size_t i = json_array_size(alarms); i-- > 0 && local;)
        if (!slice_is(slice_json(json_object_get(json_array_get(alarms, i), "node")), own))
            json_array_remove(alarms, i);
    if (!json_array_size(alarms)) check_passed(a);
    else
        check_failed_because(a, json_pack("{s:O}", "alarms", alarms),
                             local ? "There are alarms in effect on the node"
                                   : "There are alarms in effect in the cluster");
    json_decref(alarms);
}

void api_check_alarms(struct request *r, struct answer *a)
{
    check_alarms(r, false, a);
}

void api_check_local_alarms(struct request *r, struct answer *a)
{
    check_alarms(r, true, a);
}

/* --- listeners --- */

void api_check_port(struct request *r, struct answer *a)
{
    char digits[8], *end;
    snprintf(digits, sizeof digits, "%.*s", (int)r->captures[0].size, (const char *)r->captures[0].data);
    long port = strtol(digits, &end, 10);
    json_t *node = node_here(r->http, &r->view), *listeners = json_object_get(node, "listeners"), *ports = json_array();
    bool found = false;
    for (size_t i = 0; i < json_array_size(listeners); i++) {
        json_t *own = json_object_get(json_array_get(listeners, i), "port");
        found |= json_integer_value(own) == port;
        json_array_append(ports, own);
    }
    if (!*digits || *end || r->captures[0].size >= sizeof digits || port < 0 || port > 65535) answer_bad(a, "Invalid port");
    else if (found) answer_json(a, json_pack("{s:s, s:i}", "status", "ok", "port", (int)port));
    else check_failed_because(a, json_pack("{s:i, s:O}", "missing", (int)port, "ports", ports), "No active listener");
    json_decref(ports);
    json_decref(node);
}

/* What people write for the names of protocols; several with commas between: all must be there. */
static bool is_protocol(struct slice given, const char *ours)
{
    static const char *const aliases[][2] = {{"amqp091", "amqp"},      {"amqp0.9.1", "amqp"},    {"amqp0-9-1", "amqp"},
                                             {"amqps", "amqp/ssl"},    {"amqp/tls", "amqp/ssl"}, {"https", "https"},
                                             {"cluster", "clustering"}, {"web-stomp", "http/web-stomp"},
                                             {"web-amqp", "http/web-amqp"}, {"amqp10", "amqp"}, {"amqp1.0", "amqp"},
                                             {"mqtts", "mqtt/ssl"}, {"web-mqtt", "http/web-mqtt"}};
    if (slice_is(given, ours)) return true;
    for (size_t i = 0; i < sizeof aliases / sizeof aliases[0]; i++)
        if (slice_is(given, aliases[i][0]) && !strcmp(aliases[i][1], ours)) return true;
    return false;
}

void api_check_protocol(struct request *r, struct answer *a)
{
    json_t *node = node_here(r->http, &r->view), *listeners = json_object_get(node, "listeners"),
           *protocols = json_array();
    struct slice given = r->captures[0], missing = {0};
    for (size_t i = 0; i < json_array_size(listeners); i++)
        json_array_append(protocols, json_object_get(json_array_get(listeners, i), "protocol"));
    for (size_t at = 0; at <= given.size && !missing.data;) {
        const uint8_t *comma = at < given.size ? memchr(given.data + at, ',', given.size - at) : NULL;
        struct slice one = slice_of(given.data + at, comma ? (size_t)(comma - given.data) - at : given.size - at);
        bool found = false;
        for (size_t i = 0; i < json_array_size(protocols) && !found; i++)
            found = is_protocol(one, json_string_value(json_array_get(protocols, i)));
        if (!found) missing = one;
        at += one.size + 1;
    }
    if (!missing.data) {
        answer_json(a, json_pack("{s:s, s:o, s:O}", "status", "ok", "protocol", json_slice(given), "protocols",
                                 protocols));
    }
    else
        check_failed_because(a, json_pack("{s:o, s:O}", "missing", json_slice(missing), "protocols", protocols),
                             "No active listener");
    json_decref(protocols);
    json_decref(node);
}

/* --- limits and sizes --- */

void api_check_connection_limit(struct request *r, struct answer *a)
{
    struct totals t;
    totals_gather(r->http, &t);
    uint64_t limit = descriptors_client_limit();
    json_t *details = json_pack("{s:I, s:I}", "current", (json_int_t)t.connections, "limit", (json_int_t)limit);
    if (!caller_monitors(r)) json_object_del(details, "current"); /* It counts the connections of all vhosts. */
    if (process_open_files() < limit) { /* Files and peers take descriptors too, so the connections never reach it. */
        json_put(details, "status", json_string("ok"));
        answer_json(a, details);
    } else {
        check_failed_because(a, details, "node connection limit is reached");
    }
}

/* The startup probe of RabbitMQ's Kubernetes operator, which sets the hint. As in RabbitMQ, a member that is down then
 * counts, or one failed pod would keep the others from starting. Without a hint, all members have to run. */
void api_check_cluster_size(struct request *r, struct answer *a)
{
    struct members members;
    json_int_t hint = node_settings(r->http->params.node)->target_cluster_size, joined = members_count(r->http);
    json_int_t target = hint ? hint : joined, running = 0;
    members_open(r->http, &members);
    for (unsigned i = 0; i < NODE_IDS; i++) running += members.up[i];
    members_close(&members);
    json_t *details = json_pack("{s:I, s:I, s:I, s:I}", "running_nodes", running, "target_cluster_size", target,
                                "online", running, "target", target);
    if ((hint ? joined : running) >= target) {
        json_put(details, "status", json_string("ok"));
        answer_json(a, details);
    } else {
        check_failed_because(a, details, "target cluster size has not been reached");
    }
}

/* --- the older ones --- */

void api_check_node(struct request *r, struct answer *a)
{
    const char *own = node_settings(r->http->params.node)->name;
    if (r->captures[0].data && !slice_is(r->captures[0], own)) {
        json_t *nodes = nodes_everywhere(r);
        bool runs = false;
        for (size_t i = 0; i < json_array_size(nodes); i++)
            runs |= slice_equal(slice_json(json_object_get(json_array_get(nodes, i), "name")), r->captures[0]) &&
                    json_is_true(json_object_get(json_array_get(nodes, i), "running"));
        json_decref(nodes);
        if (runs) check_passed(a);
        else check_failed_because(a, NULL, "nodedown");
        return;
    }
    check_alarms(r, true, a);
}

static void note_arrival(void *arrived, const struct fetched_message *message)
{
    (void)message;
    *(bool *)arrived = true;
}

/* Declares, publishes, gets and acknowledges, with the caller's permissions. */
static bool try_it(struct api_session *s, struct refusal *why)
{
    struct slice queue = slice_str("aliveness-test");
    struct change declare = {.kind = CHANGE_DECLARE_QUEUE, .queue.name = queue};
    struct content message = {slice_str(""), queue, slice_of("\0\0", 2), slice_str("test_message")};
    enum routing_outcome outcome;
    bool arrived = false;
    struct fetch_request get = {.queue = queue, .count = 1, .each = note_arrival, .arg = &arrived};
    return operation_change(s, &declare, why) && operation_publish(s, &message, &outcome, why) &&
           operation_get(s, &get, SETTLE_ACK, why) && arrived;
}

void api_aliveness_test(struct request *r, struct answer *a)
{
    struct refusal why = {0};
    if (!vhost_answer(r, r->captures[0], a)) return;
    struct api_session *s = api_session_open(r, r->captures[0]);
    if (try_it(s, &why)) check_passed(a);
    else
        check_failed_because(a, NULL,
                             why.text[0] ? why.text : "the test message was published but could not be consumed");
    api_session_close(s);
}
