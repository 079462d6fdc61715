/* Lists what a search or a trace has to scan. Each node reports on the Raft groups that it leads. */
#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "node/formats/json/base64.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/request/listing.h"
#include "node/http/state/peers.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/trace.h"
#include "node/sites/backup/export_line.h"
#include "router/members.h"

struct survey {
    struct slice vhost;
    uint64_t only_queue; /* 0: all */
    bool of_traces;
    uint32_t group;
    const struct queue_machine *machine; /* only during a call on the shard */
    const struct topology *topology;
    uint64_t cursor;
    uint64_t vhost_id; /* A deleted vhost's successor must see nothing of it. */
    bool leads, has_more;
    json_t *by_key;
    struct slice mqtt_exchange;
    struct map_u64 sizes; /* of sources that are counted message by message; only during a call on the shard */
};

/* Returns the source, which is borrowed. For an exchange, `id` is a hash. */
static json_t *add(const struct survey *v, unsigned kind, uint64_t id, struct slice name, uint64_t size)
{
    char key[SOURCE_KEY_SIZE];
    snprintf(key, sizeof key, "%x%016" PRIx64 "%03x", kind, id, v->group);
    json_t *source = json_object_get(v->by_key, key);
    if (!source) {
        source = json_pack("{s:s, s:i, s:i, s:I, s:i}", "key", key, "kind", (int)kind, "group", (int)v->group, "id",
                           (json_int_t)id, "end", -1);
        export_put_name(source, "name", name);
        if (source_is_exchange(kind)) json_set_u64(source, "vhost_id", v->vhost_id);
        json_put(v->by_key, key, source);
    }
    json_set_u64(source, "size", size);
    return source;
}

static void add_replay_copies(const struct survey *v, const struct queue_record *q)
{
    uint64_t first, next;
    if (!queue_machine_log(v->machine, q->id, &first, &next)) return;
    uint64_t count = offset_gaps_count_messages(queue_machine_offset_gaps(v->machine, q->id), first, next);
    json_t *source = add(v, MESSAGE_REPLAY, q->id, q->name, count);
    json_set_u64(source, "end", next);
    json_set_u64(source, "exclusive", q->exclusive);
}

static void add_queue(const struct survey *v, const struct queue_stat *stat)
{
    const struct queue_record *q = topology_queue_by_id(v->topology, stat->id);
    if (!q || !slice_equal(q->vhost, v->vhost) || topology_is_reply_queue(q->name)) return;
    uint64_t size = q->is_log ? stat->log_messages : stat->ready + stat->unacked + stat->delayed;
    if (size) {
        json_t *source = add(v, q->is_log ? MESSAGE_STREAM : MESSAGE_READY, q->id, q->name, size);
        json_set_u64(source, "end", queue_machine_browse_end(v->machine, q->id));
        json_set_u64(source, "exclusive", q->exclusive);
    }
    if (!q->is_log && stat->log_messages) add_replay_copies(v, q);
    if (stat->dead_letters_pending)
        json_set_u64(add(v, MESSAGE_FORWARDING, q->id, q->name, stat->dead_letters_pending), "exclusive", q->exclusive);
}

/* Adds messages to a source. Returns the source if it is new, and otherwise NULL. */
static json_t *add_more(struct survey *v, unsigned kind, uint64_t id, struct slice name, uint64_t messages)
{
    uint64_t key = hash_u64(id) + kind;
    json_t *size = map_u64_get(&v->sizes, key);
    if (size) {
        json_integer_set(size, json_integer_value(size) + (json_int_t)messages);
        return NULL;
    }
    json_t *source = add(v, kind, id, name, messages);
    map_u64_set(&v->sizes, key, json_object_get(source, "size"));
    return source;
}

static void add_of_exchange(void *arg, uint8_t state, struct slice exchange)
{
    struct survey *v = arg;
    if (!exchange.data) exchange = v->mqtt_exchange;
    add_more(v, state, hash_slice(exchange), exchange, 1);
}

static void add_arriving(void *arg, uint64_t queue, uint64_t messages)
{
    struct survey *v = arg;
    const struct queue_record *q = topology_queue_by_id(v->topology, queue);
    if (!q || !slice_equal(q->vhost, v->vhost) || (v->only_queue && queue != v->only_queue)) return;
    json_t *source = add_more(v, MESSAGE_ARRIVING, queue, q->name, messages);
    if (source) json_set_u64(source, "exclusive", q->exclusive || topology_is_reply_queue(q->name));
}

static void add_delayed(void *arg, struct slice vhost, struct slice exchange, uint64_t owner, bool is_delayed)
{
    const struct survey *v = arg;
    if (is_delayed && slice_equal(vhost, v->vhost) && owner >= v->vhost_id)
        add(v, MESSAGE_DELAYED, hash_slice(exchange), exchange,
            queue_machine_postponed_by(v->machine, vhost, exchange));
}

/* The default exchange has a source for each queue, because each needs its own permission. */
static void add_halves(struct survey *v)
{
    struct half_stat half;
    for (size_t cursor = 0; queue_machine_next_half(v->machine, &cursor, &half);) {
        if (!slice_equal(half.vhost, v->vhost) || half.vhost_id < v->vhost_id) continue;
        uint64_t id = half.exchange.size ? hash_slice(half.exchange) : ~hash_slice(half.routing_key);
        json_t *source = add_more(v, MESSAGE_HALF, id, half.exchange, 1);
        if (source && !half.exchange.size) export_put_name(source, "routing_key", half.routing_key);
    }
}

static void add_traces(const struct survey *v)
{
    static const char *const states[] = {
        [TRACE_IS_ACTIVE] = "active", [TRACE_IS_STOPPED] = "stopped", [TRACE_IS_DELETED] = "deleted"};
    const struct trace *t;
    for (size_t cursor = 0; (t = queue_machine_next_trace(v->machine, &cursor));) {
        const struct trace_settings *settings = &t->settings.trace;
        if (!slice_equal(settings->vhost, v->vhost) || settings->vhost_id != v->vhost_id) continue;
        uint64_t end = t->stored.next + (t->newest.records.size > 0);
        json_t *source = add(v, SOURCE_TRACE, t->queue, settings->queue, end - segment_list_first(&t->stored));
        json_set_u64(source, "end", end);
        json_put(source, "coverage",
                 json_pack("{s:o, s:o, s:s, s:o, s:o}", "queue", json_slice(settings->queue), "trace_key",
                           json_slice(settings->key), "state", states[t->state], "since_ms",
                           json_number(t->since_wall_ms), "without_key", json_number(t->without_key)));
    }
}

static void survey_group(struct shard *s, void *arg)
{
    struct survey *v = arg;
    const struct host *h = host_of_led_group(shard_broker(s), v->group);
    struct queue_stat stat;
    v->leads = h != NULL;
    v->has_more = h && !v->of_traces && !v->only_queue;
    if (!h) return;
    v->machine = host_queues(h);
    v->topology = broker_topology(shard_broker(s));
    v->vhost_id = topology_vhost_id(v->topology, v->vhost);
    if (v->of_traces) add_traces(v);
    if (v->only_queue && queue_machine_stat(v->machine, v->only_queue, &stat)) add_queue(v, &stat);
    for (unsigned i = 0; v->has_more && i < HTTP_SLICE; i++) {
        v->has_more = queue_machine_next(v->machine, &v->cursor, &stat);
        if (v->has_more) add_queue(v, &stat);
    }
    if (v->has_more || v->of_traces) return;
    queue_machine_owners(v->machine, add_delayed, v);
    add_halves(v);
    queue_machine_browse_targets(v->machine, add_arriving, v);
    if (!v->only_queue) queue_machine_browse_sources(v->machine, v->vhost, v->vhost_id, add_of_exchange, v);
    map_u64_close(&v->sizes);
}

json_t *sources_here(struct http *h, const json_t *task)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct survey v = {text_at(task, "vhost"), json_get_u64(task, "queue"), json_get_u64(task, "of_traces")};
    json_t *groups = json_array();
    v.mqtt_exchange = slice_str(settings->mqtt.exchange);
    for (v.group = 1; v.group < settings->placement.group_count; v.group++) {
        v.by_key = json_object();
        v.cursor = 0;
        do shard_call_any(node_shard(h->params.node, (uint16_t)(v.group % settings->shard_count)), survey_group, &v);
        while (v.has_more);
        if (v.leads) json_array_append_new(groups, json_pack("{s:i, s:O}", "group", (int)v.group, "sources", v.by_key));
        json_decref(v.by_key);
    }
    return groups;
}

/* --- on the node that has the request --- */

struct scope {
    const struct request *request;
    struct source_list *sources;
    uint32_t group; /* of the queue */
    bool is_exclusive;
};

/* Until a group has answered, it counts as having no leader. */
static void find_scope(struct shard *s, void *arg)
{
    struct scope *scope = arg;
    const struct slice *path = scope->request->captures;
    struct topology *t = broker_topology(shard_broker(s));
    const struct queue_record *q = path[1].data ? topology_queue(t, path[0], path[1]) : NULL;
    for (uint32_t group = 1; group < shard_settings(s)->placement.group_count; group++)
        if (topology_group_is_usual(t, group) || (q ? q->group == group : topology_group_queues(t, group) > 0))
            json_array_append_new(scope->sources->leaderless, json_integer(group));
    if (!q) return;
    scope->sources->queue = q->id;
    scope->sources->is_stream = q->is_log;
    scope->group = q->group;
    scope->is_exclusive = q->exclusive || topology_is_reply_queue(q->name);
}

/* Returns whether the list had the group. */
static bool remove_group(json_t *groups, uint64_t group)
{
    for (size_t i = 0; i < json_array_size(groups); i++)
        if ((uint64_t)json_integer_value(json_array_get(groups, i)) == group) return !json_array_remove(groups, i);
    return false;
}

static void ask_leaders(struct source_list *s, struct request *r, bool of_traces)
{
    json_t *task = json_pack("{s:s, s:o, s:I, s:i}", "work", "sources", "vhost", json_slice(r->captures[0]), "queue",
                             (json_int_t)s->queue, "of_traces", of_traces);
    json_t *by_key = json_object(), *source;
    const char *key;
    struct buf question = {0};
    question_encode(&question, "inspect", task);
    json_t *groups = peers_list(r->http->peers, sources_here(r->http, task), (const char *)question.data);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        remove_group(s->leaderless, json_get_u64(json_array_get(groups, i), "group"));
        json_object_update(by_key, json_object_get(json_array_get(groups, i), "sources"));
    }
    json_object_foreach(by_key, key, source) json_array_append(s->items, source);
    s->items = listing_sort(s->items, "key");
    buf_close(&question);
    json_decref(groups);
    json_decref(by_key);
    json_decref(task);
}

bool source_list_open(struct source_list *s, struct request *r, bool of_traces, struct answer *a)
{
    struct scope scope = {r, s};
    *s = (struct source_list){json_array(), json_array()};
    shard_call_any(node_shard(r->http->params.node, 0), find_scope, &scope);
    if (r->captures[1].data && !s->queue) {
        answer_not_found(a);
    } else if (scope.is_exclusive) {
        answer_bad(a, "the queue is exclusive, so only its own connection can read its messages");
    } else {
        ask_leaders(s, r, of_traces);
        if (!remove_group(s->leaderless, scope.group)) return true;
        answer_no_leader(a);
    }
    source_list_close(s);
    return false;
}

void source_list_close(struct source_list *s)
{
    json_decref(s->items);
    json_decref(s->leaderless);
}

json_t *source_list_find(const struct source_list *s, const char *key)
{
    for (size_t i = 0; i < json_array_size(s->items); i++)
        if (slice_is(text_at(json_array_get(s->items, i), "key"), key)) return json_array_get(s->items, i);
    return NULL;
}

struct slice source_name(const json_t *source, const char *key, struct buf *bytes)
{
    char exact_key[SOURCE_KEY_SIZE];
    snprintf(exact_key, sizeof exact_key, "%s_base64", key);
    struct slice exact = text_at(source, exact_key);
    return exact.data && base64_decode(bytes, exact) ? buf_slice(bytes) : text_at(source, key);
}
