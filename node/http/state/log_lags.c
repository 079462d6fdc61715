#include "node/http/state/log_lags.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/state/peers.h"
#include "node/http/state/queue_facts.h"
#include "node/http/state/shards.h"

/* A place is a key with two numbers. Its value is false until a replica has been asked. */
enum { KEY_SIZE = 48 };

struct walk {
    json_t *lags;
    void *at;
};

static const char *key_of(char key[static KEY_SIZE], uint64_t stream, uint64_t offset)
{
    snprintf(key, KEY_SIZE, "%" PRIu64 " %" PRIu64, stream, offset);
    return key;
}

void log_lags_want(json_t *lags, uint64_t stream, uint64_t offset)
{
    json_put(lags, key_of((char[KEY_SIZE]){0}, stream, offset), json_false());
}

json_t *log_lags_get(const json_t *lags, uint64_t stream, uint64_t offset)
{
    json_t *seconds = json_object_get(lags, key_of((char[KEY_SIZE]){0}, stream, offset));
    return json_is_number(seconds) ? json_incref(seconds) : json_null();
}

static void find_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    for (unsigned i = 0; i < HTTP_SLICE && w->at; i++, w->at = json_object_iter_next(w->lags, w->at)) {
        char *offset;
        const struct queue_record *q = topology_queue_by_id(broker_topology(b), strtoull(json_object_iter_key(w->at), &offset, 10));
        bool is_mine = q && q->group % shard_settings(s)->shard_count == shard_id(s);
        const struct queue_machine *m = is_mine ? broker_queues(b, q->group) : NULL;
        if (!m) continue;
        uint64_t now_ms = group_machine_ms_at(broker_group(b, q->group), shard_now_ms(s));
        json_object_iter_set_new(w->lags, w->at, age_json(queue_machine_lag_ms(m, q->id, strtoull(offset, NULL, 10), now_ms)));
    }
}

/* Moves the places that no replica here knows to a new object. */
static json_t *find_here(struct http *h, json_t *lags)
{
    struct walk w = {.lags = lags};
    json_t *missing = json_object(), *value;
    const char *key;
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++)
        for (w.at = json_object_iter(lags); w.at;) shard_call_any(node_shard(h->params.node, i), find_slice, &w);
    json_object_foreach(lags, key, value) if (json_is_false(value)) json_put(missing, key, json_false());
    json_object_foreach(missing, key, value) json_object_del(lags, key);
    return missing;
}

json_t *log_lags_of_question(struct http *h, struct slice question)
{
    json_t *lags = json_loadb((const char *)question.data, question.size, 0, NULL);
    json_decref(find_here(h, lags));
    return lags;
}

void log_lags_find(struct http *h, json_t *lags)
{
    json_t *missing = find_here(h, lags);
    if (json_object_size(missing)) {
        struct buf line = {0};
        char *text = json_dumps(missing, JSON_COMPACT);
        buf_printf(&line, "log lags\n%s", text);
        buf_put_u8(&line, 0);
        free(text);
        json_t *replies = peers_ask(h->peers, (const char *)line.data);
        for (size_t i = 0; i < json_array_size(replies); i++) json_object_update_missing(lags, json_array_get(replies, i));
        json_decref(replies);
        buf_close(&line);
    }
    json_decref(missing);
}
