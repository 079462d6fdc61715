/* What became of the cluster lately, told by all nodes; where replicas move; and the log of any node. Not RabbitMQ's. */
#include <stdio.h>
#include <stdlib.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/history.h"
#include "node/http/stats/peer_history.h"
#include "router/members.h"

enum { EVENTS_SAME_MS = 15000 /* nodes see the same thing so far apart: three looks */ };

/* --- events --- */

static json_int_t at_of(const json_t *event)
{
    return json_integer_value(json_object_get(event, "at"));
}

static bool is_kind(const json_t *event, const char *kind)
{
    return slice_is(slice_json(json_object_get(event, "kind")), kind);
}

/* Each node tells whom it saw go and come back: once is enough, and a start says as much. `index`: of an array that is
 * sorted by time. */
static bool was_told(const json_t *events, size_t index)
{
    const json_t *event = json_array_get(events, index);
    if (!is_kind(event, "down") && !is_kind(event, "back")) return false;
    for (size_t i = index; i-- > 0 && at_of(event) - at_of(json_array_get(events, i)) < EVENTS_SAME_MS;) {
        const json_t *other = json_array_get(events, i);
        bool same = json_equal(json_object_get(event, "kind"), json_object_get(other, "kind"));
        if (!json_equal(json_object_get(event, "node"), json_object_get(other, "node"))) continue;
        if (same || is_kind(other, "started")) return true;
    }
    return false;
}

/* ?after=MILLISECONDS since 1970: those that came later. */
void api_events_list(struct request *r, struct answer *a)
{
    const char *after = request_query(r, "after");
    json_int_t from = after ? strtoll(after, NULL, 10) : 0;
    json_t *all = peers_list(r->http->peers, history_json(r->http->history), "events");
    peer_history_add_events(sampler_peer_history(r->http->sampler), all);
    all = listing_sort(all, "at");
    json_t *shown = json_array();
    for (size_t i = 0; i < json_array_size(all); i++)
        if (at_of(json_array_get(all, i)) > from && !was_told(all, i)) json_array_append(shown, json_array_get(all, i));
    json_decref(all);
    answer_json(a, shown);
}

/* --- replicas on the move --- */

static void add_moves_of(json_t *moves, struct shard *s, uint32_t g)
{
    const struct placed *placed = topology_placed(broker_topology(shard_broker(s)), g);
    struct group_status status;
    group_status(broker_group(shard_broker(s), g), &status);
    for (uint32_t i = 0; status.leads && placed->count && i < status.member_count; i++) {
        if (status.witness[i]) continue;
        uint8_t node = status.members[i].node;
        bool belongs = memchr(placed->nodes, node, placed->count) != NULL;
        if (belongs && status.members[i].role == GROUP_VOTER) continue;
        json_t *o = json_object();
        json_put(o, "group", json_number(g));
        json_put(o, "node", json_string(member_name(s, node)));
        json_put(o, "direction", json_string(belongs ? "in" : "out"));
        json_put(o, "entries_left",
                 json_number(belongs && status.match_index[i] < status.last_index
                                 ? status.last_index - status.match_index[i]
                                 : 0));
        json_array_append_new(moves, o);
    }
}

static void add_moves(struct shard *s, void *arg)
{
    for (uint32_t g = 1; g < shard_settings(s)->placement.group_count; g++)
        if (broker_group(shard_broker(s), g)) add_moves_of(arg, s, g);
}

void moves_put(json_t *o, struct http *h)
{
    json_t *moves = json_array();
    each_shard(h, add_moves, moves);
    json_put(o, "replicas_on_the_move", moves);
}

/* --- the log of a node by its name --- */

json_t *log_of_question(struct http *h, struct slice name, struct slice lines)
{
    char number[16];
    snprintf(number, sizeof number, "%.*s", (int)(lines.size < 15 ? lines.size : 15), (const char *)lines.data);
    if (!slice_is(name, node_settings(h->params.node)->name)) return json_null();
    return log_here(h, 0, strtoul(number, NULL, 10));
}

void api_node_log(struct request *r, struct answer *a)
{
    const char *given = request_query(r, "lines");
    unsigned long lines = given ? strtoul(given, NULL, 10) : LOG_LINES_DEFAULT;
    struct buf question = {0};
    json_t *found = NULL;
    if (slice_equal(r->captures[0], slice_str(node_settings(r->http->params.node)->name))) {
        answer_json(a, log_here(r->http, 0, lines));
        return;
    }
    buf_printf(&question, "log\n%.*s\n%lu", (int)r->captures[0].size, (const char *)r->captures[0].data, lines);
    buf_put_u8(&question, 0);
    json_t *answers = peers_ask(r->http->peers, (const char *)question.data);
    buf_close(&question);
    for (size_t i = 0; i < json_array_size(answers); i++)
        if (json_is_object(json_array_get(answers, i))) found = json_incref(json_array_get(answers, i));
    json_decref(answers);
    if (found) answer_json(a, found);
    else answer_not_found(a);
}
