#include "node/http/stats/history.h"

#include <pthread.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/shards.h"
#include "node/http/stats/events.h"

struct history {
    struct http *http;
    uint32_t group_count;
    uint8_t *leaders; /* of the look that is under way; the sampler's thread */
    pthread_mutex_t lock;
    struct events *events; /* guarded by `lock` */
};

struct history *history_open(struct http *h)
{
    struct history *history = mem_zalloc(sizeof *history);
    const struct node_settings *settings = node_settings(h->params.node);
    history->http = h;
    history->group_count = settings->placement.group_count;
    history->leaders = mem_zalloc(history->group_count);
    history->events = events_create(settings->node, node_started_ms(h->params.node), history->group_count);
    pthread_mutex_init(&history->lock, NULL);
    return history;
}

void history_close(struct history *history)
{
    events_destroy(history->events);
    pthread_mutex_destroy(&history->lock);
    mem_free(history->leaders);
    mem_free(history);
}

struct look_call {
    struct history *history;
    struct sight sight;
};

static void look(struct shard *s, void *arg)
{
    struct look_call *c = arg;
    uint8_t self = shard_settings(s)->node, alarms = shard_alarms(s, self), nodes[NODE_IDS];
    uint32_t count = shard_members(s, nodes);
    for (uint32_t i = 0; i < count; i++)
        if (shard_peer_connected(s, nodes[i])) c->sight.up |= UINT64_C(1) << nodes[i] % NODE_IDS;
    for (uint32_t g = 0; g < c->history->group_count; g++) c->history->leaders[g] = broker_leader(shard_broker(s), g);
    c->sight.disk_alarm = alarms & ALARM_DISK;
    c->sight.memory_alarm = alarms & ALARM_MEMORY;
    c->sight.drains = shard_drains(s);
}

void history_look(struct history *history, uint64_t at_ms)
{
    struct look_call c = {.history = history, .sight = {.leaders = history->leaders}};
    shard_call_any(node_shard(history->http->params.node, 0), look, &c);
    pthread_mutex_lock(&history->lock);
    events_look(history->events, &c.sight, at_ms);
    pthread_mutex_unlock(&history->lock);
}

static json_t *event_json(const struct event *e, const struct members *m)
{
    json_t *o = json_object();
    json_put(o, "at", json_number(e->at_ms));
    json_put(o, "kind", json_string(event_names[e->kind]));
    json_put(o, "node", json_string(m->names[e->node % NODE_IDS] ? m->names[e->node % NODE_IDS] : "unknown"));
    if (!e->from) return o;
    json_put(o, "from", json_string(m->names[e->from % NODE_IDS] ? m->names[e->from % NODE_IDS] : "unknown"));
    json_put(o, "groups", json_number(e->groups));
    return o;
}

json_t *history_json(struct history *history)
{
    json_t *array = json_array();
    struct members members;
    const struct event *e;
    members_open(history->http, &members);
    pthread_mutex_lock(&history->lock);
    for (size_t i = 0; (e = events_at(history->events, i)); i++) json_array_append_new(array, event_json(e, &members));
    pthread_mutex_unlock(&history->lock);
    members_close(&members);
    return array;
}
