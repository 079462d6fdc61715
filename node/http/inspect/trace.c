/* POST /api/messages/VHOST/trace: the events of one key, and what the traces do not cover. */
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/caller.h"

enum { UNTRACED_NAMES_MAX = 100 };

struct untraced {
    struct slice vhost;
    struct map_u64 traced; /* by queue ID */
    const json_t *leaderless;
    json_t *names;
    uint64_t count, cursor;
    bool has_more;
};

static bool has_leader(const struct untraced *u, uint32_t group)
{
    for (size_t i = 0; i < json_array_size(u->leaderless); i++)
        if (json_integer_value(json_array_get(u->leaderless, i)) == group) return false;
    return true;
}

static void find_untraced(struct shard *s, void *arg)
{
    struct untraced *u = arg;
    const struct queue_record *q = NULL;
    for (unsigned i = 0; i < HTTP_SLICE && (q = topology_next_queue(broker_topology(shard_broker(s)), &u->cursor));
         i++) {
        if (!slice_equal(q->vhost, u->vhost) || topology_is_reply_queue(q->name) || map_u64_get(&u->traced, q->id))
            continue;
        if (has_leader(u, q->group) && u->count++ < UNTRACED_NAMES_MAX)
            json_array_append_new(u->names, json_slice(q->name));
    }
    u->has_more = q != NULL;
}

static void put_limits(struct request *r, const struct source_list *sources, json_t *reply)
{
    struct untraced u = {r->captures[0], .leaderless = sources->leaderless, .names = json_array()};
    for (size_t i = 0; i < json_array_size(sources->items); i++) {
        json_t *source = json_array_get(sources->items, i);
        if (slice_is(text_at(json_object_get(source, "coverage"), "state"), "active"))
            map_u64_set(&u.traced, json_get_u64(source, "id"), source);
    }
    do shard_call_any(node_shard(r->http->params.node, 0), find_untraced, &u);
    while (u.has_more);
    map_u64_close(&u.traced);
    json_put(reply, "untraced", u.names);
    json_set_u64(reply, "untraced_count", u.count);
    json_put(reply, "not_covered",
             json_pack(
                 "[s, s, s, s]", "Messages that matched no queue, or that a queue refused, are not traced.",
                 "Delayed and half messages appear only when they reach a queue, and without their publisher. A search "
                 "finds them before that.",
                 "Streams, exclusive queues, other virtual hosts and other clusters are not covered.",
                 "A message that arrived before its queue's trace begins is missing, even if it is still queued."));
}

void api_messages_trace(struct request *r, struct answer *a)
{
    struct source_list sources;
    struct slice key = text_at(r->body, "key");
    if (!vhost_answer(r, r->captures[0], a)) return;
    if (!key.size || key.size > TRACE_KEY_MAX) {
        answer_bad(a, "'key' must be a string of 1 to %d bytes", TRACE_KEY_MAX);
        return;
    }
    if (!source_list_open(&sources, r, true, a)) return;
    json_t *task = json_pack("{s:s}", "work", "trace"), *finished = json_array();
    json_t *reply = walk_sources(r, &sources, task, INSPECT_RESULTS_MAX, "events", finished, a);
    if (reply) {
        json_t *traced = json_array();
        for (size_t i = 0; i < json_array_size(finished); i++)
            json_array_append(traced, json_object_get(json_array_get(finished, i), "coverage"));
        json_put(reply, "traced", traced);
        if (!text_at(r->body, "cursor").data) put_limits(r, &sources, reply);
        answer_json(a, reply);
    }
    json_decref(finished);
    json_decref(task);
    source_list_close(&sources);
}
