#include "node/http/stats/peer_history.h"

#include <pthread.h>
#include <stdio.h>
#include <time.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/peers.h"
#include "node/http/state/shards.h"
#include "node/http/stats/history.h"

enum {
    REPLY_TIMEOUT_MS = 500, /* A hung node must not delay this node's shutdown for long. */
    MISSED_REPLIES_MAX = 2, /* A connected node's last sample remains valid for so many rounds. */
    EVENT_REPEAT_MS = 60000,
    PEER_EVENTS_MAX = 500,
    COLUMN_IS_PRESENT = STAT_KINDS, /* The value is 0 for the time in which the node was unreachable. */
    COLUMN_COUNT,
};

struct node_copy {
    struct samples *samples; /* NULL until the node has replied. */
    json_t *events;
    uint64_t started_ms, sampled_ms; /* By that node's clock, like the samples that it reports itself. */
    uint64_t missed_replies;
};

struct peer_history {
    struct http *http;
    struct samples_policy policy;
    pthread_mutex_t lock;
    struct node_copy nodes[NODE_IDS]; /* Guarded by `lock`. */
};

static const json_t *last_of(const json_t *array)
{
    return json_array_size(array) ? json_array_get(array, json_array_size(array) - 1) : NULL;
}

static void clear_copy(struct node_copy *copy)
{
    samples_destroy(copy->samples);
    json_decref(copy->events);
    *copy = (struct node_copy){0};
}

struct peer_history *peer_history_create(struct http *h, const struct samples_policy *policy)
{
    struct peer_history *p = mem_zalloc(sizeof *p);
    p->http = h;
    p->policy = *policy;
    pthread_mutex_init(&p->lock, NULL);
    return p;
}

void peer_history_destroy(struct peer_history *p)
{
    for (unsigned id = 0; id < NODE_IDS; id++) clear_copy(&p->nodes[id]);
    pthread_mutex_destroy(&p->lock);
    mem_free(p);
}

/* --- Collecting --- */

json_t *peer_history_reply(struct http *h)
{
    struct stats stats;
    uint64_t at_ms = sampler_latest(h->sampler, &stats);
    if (!at_ms) return json_null();
    json_t *reply = json_object(), *values = json_object(), *events = history_json(h->history);
    for (unsigned kind = 0; kind < STAT_KINDS; kind++)
        if (stats.values[kind]) json_put_stat(values, kind, &stats);
    for (size_t i = json_array_size(events); i-- > 0;)
        if (json_get_u64(json_array_get(events, i), "at") + EVENT_REPEAT_MS < at_ms) json_array_remove(events, i);
    json_put(reply, "id", json_integer(node_settings(h->params.node)->node));
    json_put(reply, "started", json_number(node_started_ms(h->params.node)));
    json_put(reply, "at", json_number(at_ms));
    json_put(reply, "values", values);
    json_put(reply, "events", events);
    return reply;
}

static void store_events(struct node_copy *copy, const json_t *events)
{
    uint64_t known_ms = json_get_u64(last_of(copy->events), "at");
    for (size_t i = 0; i < json_array_size(events); i++) {
        const json_t *event = json_array_get(events, i);
        if (json_get_u64(event, "at") > known_ms) json_array_append_new(copy->events, json_deep_copy(event));
        if (json_array_size(copy->events) > PEER_EVENTS_MAX) json_array_remove(copy->events, 0);
    }
}

static void store_reply(struct peer_history *p, const json_t *reply)
{
    uint64_t id = json_get_u64(reply, "id"), values[COLUMN_COUNT] = {[COLUMN_IS_PRESENT] = 1};
    if (!id || id >= NODE_IDS) return;
    struct node_copy *copy = &p->nodes[id];
    if (!copy->samples) {
        copy->samples = samples_create(&p->policy, COLUMN_COUNT);
        copy->events = json_array();
    }
    copy->missed_replies = 0;
    copy->started_ms = json_get_u64(reply, "started");
    copy->sampled_ms = json_get_u64(reply, "at");
    for (unsigned kind = 0; kind < STAT_KINDS; kind++)
        values[kind] = json_get_u64(json_object_get(reply, "values"), stat_names[kind]);
    samples_add(copy->samples, copy->sampled_ms, values);
    store_events(copy, json_object_get(reply, "events"));
}

void peer_history_collect(struct peer_history *p)
{
    static const uint64_t absent[COLUMN_COUNT] = {0};
    json_t *replies = peers_ask_within(p->http->peers, "history", REPLY_TIMEOUT_MS);
    struct members members;
    members_open(p->http, &members);
    pthread_mutex_lock(&p->lock);
    for (unsigned id = 0; id < NODE_IDS; id++) p->nodes[id].missed_replies++;
    for (size_t i = 0; i < json_array_size(replies); i++) store_reply(p, json_array_get(replies, i));
    for (unsigned id = 0; id < NODE_IDS; id++) {
        struct node_copy *copy = &p->nodes[id];
        if (!members.names[id]) clear_copy(copy);
        else if (copy->samples && copy->missed_replies > (members.up[id] ? MISSED_REPLIES_MAX : 0))
            samples_add(copy->samples, copy->sampled_ms + copy->missed_replies * STATS_INTERVAL_MS, absent);
    }
    pthread_mutex_unlock(&p->lock);
    members_close(&members);
    json_decref(replies);
}

/* --- Reading --- */

static json_t *ensure_member(json_t *object, const char *key, json_t *(*create)(void))
{
    if (!json_object_get(object, key)) json_put(object, key, create());
    return json_object_get(object, key);
}

/* Samples are listed newest first, so the copies continue where the node's own samples end. `section` is the member of
 * `node` that has the counter, or NULL for `node` itself. */
static void extend_series(const struct node_copy *copy, unsigned kind, const struct range *range, json_t *node,
                          const char *section)
{
    if (!range->incr_s) return;
    char name[64];
    snprintf(name, sizeof name, "%s_details", stat_names[kind]);
    json_t *details = ensure_member(section ? ensure_member(node, section, json_object) : node, name, json_object);
    json_t *samples = ensure_member(details, "samples", json_array);
    uint64_t step_ms = (uint64_t)range->incr_s * 1000, newest_ms = (uint64_t)time(NULL) * 1000 / step_ms * step_ms;
    if (json_array_size(samples)) newest_ms = json_get_u64(json_array_get(samples, 0), "timestamp");
    for (size_t i = json_array_size(samples); i <= range->age_s / range->incr_s && i * step_ms <= newest_ms; i++) {
        uint64_t at_ms = newest_ms - i * step_ms, is_present, value;
        if (!samples_at(copy->samples, range->age_s, at_ms, COLUMN_IS_PRESENT, &is_present)) break;
        if (is_present && samples_at(copy->samples, range->age_s, at_ms, kind, &value))
            json_array_append_new(samples,
                                  json_pack("{s:I, s:I}", "sample", (json_int_t)value, "timestamp", (json_int_t)at_ms));
    }
    json_put_averages(details);
}

static void extend_node(const struct node_copy *copy, const struct view *view, json_t *node)
{
    for (unsigned kind = 0; kind < STAT_KINDS; kind++) {
        if (kind < STAT_MESSAGE_KINDS) extend_series(copy, kind, &view->ranges[RANGE_MSG_RATES], node, "message_stats");
        else if (kind >= STAT_MESSAGES && kind <= STAT_UNACKED)
            extend_series(copy, kind, &view->ranges[RANGE_LENGTHS], node, "queue_totals");
        else if (kind >= STAT_CONNECTION_CREATED)
            extend_series(copy, kind, &view->ranges[RANGE_NODE_STATS], node, NULL);
    }
}

void peer_history_add_samples(struct peer_history *p, const struct view *view, json_t *nodes)
{
    if (!view->rates) return;
    pthread_mutex_lock(&p->lock);
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        json_t *node = json_array_get(nodes, i);
        const struct node_copy *copy = &p->nodes[json_get_u64(node, "id") % NODE_IDS];
        if (copy->samples) extend_node(copy, view, node);
    }
    pthread_mutex_unlock(&p->lock);
}

void peer_history_add_events(struct peer_history *p, json_t *events)
{
    struct members members;
    members_open(p->http, &members);
    pthread_mutex_lock(&p->lock);
    for (unsigned id = 0; id < NODE_IDS; id++) {
        const struct node_copy *copy = &p->nodes[id];
        for (size_t i = 0; i < json_array_size(copy->events); i++) {
            const json_t *event = json_array_get(copy->events, i);
            if (!members.up[id] || json_get_u64(event, "at") < copy->started_ms)
                json_array_append_new(events, json_deep_copy(event));
        }
    }
    pthread_mutex_unlock(&p->lock);
    members_close(&members);
}
