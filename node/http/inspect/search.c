/* POST /api/queues/VHOST/NAME/peek and /api/messages/VHOST/search. */
#include "node/http/api/get_reply.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/caller.h"
#include "node/http/state/shards.h"
#include "node/sites/backup/export_found.h"
#include "replication/sys/clock.h"
#include "router/members.h"

enum { DEFAULT_COUNT = 20, FILTER_KEYS = 5 /* the first of request_keys */ };

static const struct request_key {
    const char *name;
    json_type type;
    uint64_t min, max; /* of a number; `min` also of a string's length */
} request_keys[] = {{"message_id", JSON_STRING, 1},
                    {"correlation_id", JSON_STRING, 1},
                    {"routing_key", JSON_STRING},
                    {"text", JSON_STRING, 1},
                    {"headers", JSON_OBJECT},
                    {"cursor", JSON_STRING},
                    {"id", JSON_STRING},
                    {"encoding", JSON_STRING},
                    {"states", JSON_ARRAY},
                    {"exact", JSON_TRUE},
                    {"export", JSON_TRUE},
                    {"recurring", JSON_TRUE},
                    {"count", JSON_INTEGER, 1, INSPECT_RESULTS_MAX},
                    {"offset", JSON_INTEGER, 0, INT64_MAX},
                    {"due_before_ms", JSON_INTEGER, 1, INT64_MAX},
                    {"truncate", JSON_INTEGER, 0, INSPECT_RESULT_BYTES},
                    {"payload_offset", JSON_INTEGER, 0, UINT32_MAX}};

/* A misspelt or empty filter must not match every message, because a script may go on to delete what it has found. */
static bool check_key(const struct request *r, size_t key_count, const char *name, const json_t *value, struct answer *a)
{
    static const char *const types[] = {[JSON_STRING] = "a string",
                                        [JSON_OBJECT] = "an object",
                                        [JSON_ARRAY] = "a list",
                                        [JSON_TRUE] = "true or false"};
    for (size_t i = 0; i < key_count; i++) {
        const struct request_key *key = &request_keys[i];
        if (strcmp(key->name, name) != 0) continue;
        if (key->type == JSON_INTEGER) return body_number(r, name, key->min, key->max, &(uint64_t){0}, a);
        if (json_is_string(value) && json_string_length(value) < key->min) {
            answer_bad(a, "'%s' must not be empty", name);
            return false;
        }
        if (key->type == JSON_TRUE ? json_is_boolean(value) : json_typeof(value) == key->type) return true;
        if (json_is_null(value) && !strcmp(name, "cursor")) return true;
        answer_bad(a, "'%s' must be %s", name, types[key->type]);
        return false;
    }
    answer_bad(a, "the request has the unknown key '%s'", name);
    return false;
}

static bool check_keys(const struct request *r, size_t key_count, json_t *object, struct answer *a)
{
    const json_t *headers = json_object_get(object, "headers"), *value;
    struct buf table = {0};
    const char *name;
    json_object_foreach(object, name, value)
    {
        if (!check_key(r, key_count, name, value, a)) return false;
    }
    bool has_valid_headers = !headers || table_of_json(&table, headers);
    buf_close(&table);
    if (!has_valid_headers) answer_bad(a, "'headers' cannot be converted to an AMQP field table");
    return has_valid_headers;
}

bool search_check_filter(const struct request *r, json_t *object, struct answer *a)
{
    if (!json_is_object(object)) answer_bad(a, "'filter' must be an object");
    return json_is_object(object) && check_keys(r, FILTER_KEYS, object, a);
}

static bool wants_only_delayed(const json_t *request)
{
    return json_object_get(request, "due_before_ms") || json_is_true(json_object_get(request, "recurring"));
}

static bool check_request(const struct request *r, struct answer *a)
{
    struct slice encoding = body_text(r, "encoding", "auto");
    if (!check_keys(r, sizeof request_keys / sizeof *request_keys, r->body, a)) return false;
    if (!slice_is(encoding, "auto") && !slice_is(encoding, "base64"))
        answer_bad(a, "'encoding' must be auto or base64");
    else if (wants_only_delayed(r->body) && cluster_level(r->http) < LEVEL_OF_VERSION_1_3)
        answer_bad(a, "'due_before_ms' or 'recurring' needs version 1.3; upgrade all nodes first");
    else if (!message_states_of(json_object_get(r->body, "states")))
        answer_bad(a, "'states' must list some of ready, unacked, retry, stream, forwarding, arriving, delayed, half, "
                      "replay, unrouted, history, retained and will");
    else return true;
    return false;
}

/* Copies for replay repeat other messages. An export would have those twice, and a script would act on both. */
static unsigned wanted_states(const json_t *request)
{
    const json_t *names = json_object_get(request, "states");
    unsigned states = message_states_of(names);
    if (wants_only_delayed(request)) return states & 1U << MESSAGE_DELAYED;
    return names || json_object_get(request, "id") ? states : states & ~(1U << MESSAGE_REPLAY);
}

static void keep_states(struct source_list *sources, unsigned states)
{
    json_t *kept = json_array();
    if (states & (1U << MESSAGE_UNACKED | 1U << MESSAGE_RETRY)) states |= 1U << MESSAGE_READY;
    for (size_t i = 0; i < json_array_size(sources->items); i++) {
        json_t *source = json_array_get(sources->items, i);
        if (states >> json_get_u64(source, "kind") % MESSAGE_STATES & 1) json_array_append(kept, source);
    }
    json_decref(sources->items);
    sources->items = kept;
    if (sources->queue && (states & ~(1U << MESSAGE_REPLAY)) < 1U << MESSAGE_ARRIVING)
        json_array_clear(sources->leaderless);
}

struct exported {
    struct slice vhost;
    const json_t *messages;
    json_t *queues;
};

/* The messages of one queue are neighbours. */
static void describe_queues(struct shard *shard, void *arg)
{
    const struct exported *e = arg;
    const struct topology *t = broker_topology(shard_broker(shard));
    const struct queue_record *previous = NULL;
    for (size_t i = 0; i < json_array_size(e->messages); i++) {
        struct buf bytes = {0};
        struct slice name = source_name(json_object_get(json_array_get(e->messages, i), "line"), "queue", &bytes);
        const struct queue_record *queue = name.size ? topology_queue(t, e->vhost, name) : NULL;
        if (queue && queue != previous) json_array_append_new(e->queues, export_line_queue(t, queue));
        previous = queue;
        buf_close(&bytes);
    }
}

/* This node converts the results, so that the leaders may have any version. */
static void convert_to_export(const struct request *r, json_t *reply)
{
    export_found_convert(reply, r->captures[0], clock_wall_ms());
    struct exported e = {r->captures[0], json_object_get(reply, "messages"), json_object_get(reply, "queues")};
    shard_call_any(node_shard(r->http->params.node, 0), describe_queues, &e);
}

void api_messages_search(struct request *r, struct answer *a)
{
    struct source_list sources;
    if (!vhost_answer(r, r->captures[0], a) || !check_request(r, a) || !source_list_open(&sources, r, false, a)) return;
    json_t *task = json_pack("{s:s, s:I}", "work", "search", "routed_to", (json_int_t)sources.queue), *reply = NULL;
    uint64_t count = json_get_u64(r->body, "count");
    bool exports = json_is_true(json_object_get(r->body, "export"));
    if (exports) json_object_update_new(r->body, json_pack("{s:b, s:s}", "exact", true, "encoding", "base64"));
    json_set_u64(task, "shows_bcc", caller_has(r, TAG_ADMINISTRATOR));
    keep_states(&sources, wanted_states(r->body));
    if (json_object_get(r->body, "offset") && !sources.is_stream) answer_bad(a, "'offset' applies only to one stream");
    else reply = walk_sources(r, &sources, task, count ? count : DEFAULT_COUNT, "messages", NULL, a);
    if (reply && exports) convert_to_export(r, reply);
    if (reply) answer_json(a, reply);
    get_reply_charge_answer(r->http, a);
    json_decref(task);
    source_list_close(&sources);
}
