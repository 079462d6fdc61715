#include "node/http/inspect/kafka_topic_survey.h"

#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/request/budget.h"
#include "node/http/state/caller.h"
#include "node/http/state/peers.h"
#include "node/http/state/queue_facts.h"
#include "router/kafka_topic.h"
#include "router/vhost_objects.h"

enum { SMALL_PARTITIONS_MAX = 2000 /* A request needs no permit for so many. */, STREAMS_PER_QUESTION = 10000 };

/* --- Topics --- */

struct topology_walk {
    struct request *request;
    uint64_t cursor;
    bool has_more;
    struct buf found; /* for each partition its vhost, topic, number, stream and ID */
};

static void copy_partitions(struct shard *s, void *arg)
{
    struct topology_walk *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    struct slice vhost = w->request->captures[0], wanted = w->request->captures[1], topic;
    int32_t number;
    for (unsigned i = 0; i < HTTP_SLICE; i++) {
        const struct queue_record *q = vhost_next_queue(t, vhost, &w->cursor);
        w->has_more = q != NULL;
        if (!q) return;
        if (!q->is_log) continue;
        if (!kafka_topic_of_stream(t, q, &topic, &number) || !kafka_topic_name_is_valid(topic)) continue;
        if (wanted.data && !slice_equal(wanted, topic)) continue;
        buf_put_counted(&w->found, q->vhost);
        buf_put_counted(&w->found, topic);
        buf_put_varint(&w->found, (uint64_t)number);
        buf_put_counted(&w->found, q->name);
        buf_put_varint(&w->found, q->id);
    }
}

/* `indexes` has the index of each topic that was seen, or null if it is not wanted. Returns that entry. */
static const json_t *note_topic(struct topic_survey *s, json_t *indexes, struct slice vhost, struct slice name,
                                const struct listing *listing)
{
    struct buf key = {0};
    buf_put_counted(&key, vhost);
    buf_put_slice(&key, name);
    json_t *index = json_object_getn(indexes, (const char *)key.data, key.size);
    if (!index) {
        bool is_wanted = !listing || listing_wants(listing, name);
        index = is_wanted ? json_number(json_array_size(s->topics)) : json_null();
        json_object_setn_new_nocheck(indexes, (const char *)key.data, key.size, index);
        if (is_wanted)
            json_array_append_new(s->topics,
                                  json_pack("{s:o, s:o}", "vhost", json_slice(vhost), "name", json_slice(name)));
        s->total++;
    }
    buf_close(&key);
    return index;
}

static void find_partitions(struct topic_survey *s, struct request *r, const struct listing *listing)
{
    struct topology_walk w = {r, .has_more = true};
    json_t *indexes = json_object();
    while (w.has_more) {
        buf_clear(&w.found);
        shard_call_any(node_shard(r->http->params.node, 0), copy_partitions, &w);
        for (struct reader in = reader_of(buf_slice(&w.found)); in.at && reader_left(&in);) {
            struct slice vhost = reader_counted(&in), topic = reader_counted(&in);
            uint32_t number = (uint32_t)reader_varint(&in);
            struct slice stream = reader_counted(&in);
            uint64_t id = reader_varint(&in);
            const json_t *index = caller_sees(r, vhost) ? note_topic(s, indexes, vhost, topic, listing) : NULL;
            if (!json_is_integer(index)) continue;
            s->partitions = mem_grow(s->partitions, &s->capacity, s->count + 1, sizeof *s->partitions);
            s->partitions[s->count++] = (struct surveyed_partition){
                (uint32_t)json_integer_value(index), number, mem_slice_dup(stream), {[PARTITION_STREAM] = id}};
        }
    }
    json_decref(indexes);
    buf_close(&w.found);
}

static int compare_partitions(const void *left, const void *right)
{
    const struct surveyed_partition *a = left, *b = right;
    if (a->topic != b->topic) return a->topic < b->topic ? -1 : 1;
    return (a->number > b->number) - (a->number < b->number);
}

struct topic_walk {
    struct topic_survey *survey;
    size_t at; /* a partition */
};

/* Every partition has a copy of its topic's configuration, so the first one serves. */
static void describe_topics(struct shard *s, void *arg)
{
    struct topic_walk *w = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    for (size_t end = w->at + HTTP_SLICE; w->at < end && w->at < w->survey->count; w->at++) {
        const struct surveyed_partition *p = &w->survey->partitions[w->at];
        if (w->at && p[-1].topic == p->topic) continue;
        json_t *o = json_array_get(w->survey->topics, p->topic);
        const struct queue_record *stream = topology_queue_by_id(t, p->facts[PARTITION_STREAM]);
        struct slice text = stream ? kafka_topic_config(t, stream) : (struct slice){0};
        json_t *config = text.size ? json_of(text, NULL) : NULL;
        struct kafka_topic topic;
        bool exists = kafka_topic_find(t, text_at(o, "vhost"), text_at(o, "name"), &topic);
        json_put(o, "partitions", json_number(exists ? topic.partitions : 0));
        json_put(o, "config", json_is_object(config) ? json_incref(config) : json_object());
        json_decref(config);
    }
}

/* --- Partitions --- */

static void copy_facts(const struct queue_facts *q, uint64_t facts[PARTITION_FACTS])
{
    facts[PARTITION_STREAM] = q->id;
    facts[PARTITION_LEADER] = q->leader;
    facts[PARTITION_REPLICAS] = 0;
    for (unsigned i = 0; i < q->replica_count; i++)
        facts[PARTITION_REPLICAS] |= UINT64_C(1) << q->replicas[i] % NODE_IDS;
    facts[PARTITION_IN_SYNC] = q->in_sync;
    facts[PARTITION_CONSUMERS] = q->stat.consumers;
    facts[PARTITION_HAS_SIZE] = q->here;
    facts[PARTITION_FIRST] = q->ends.first;
    facts[PARTITION_NEXT] = q->ends.next;
    facts[PARTITION_RECORDS] = q->stat.log_messages;
    facts[PARTITION_BYTES] = q->stat.log_bytes;
    facts[PARTITION_LAST_MS] = q->ends.last_ms;
}

/* Calls `visit` with what this node knows of each stream in a list of IDs. */
static void each_stream(struct http *h, const json_t *ids, void (*visit)(void *arg, const struct queue_facts *q),
                        void *arg)
{
    for (size_t at = 0; at < json_array_size(ids);) {
        uint64_t some[HTTP_SLICE];
        size_t count = 0;
        struct queue_list list;
        while (count < HTTP_SLICE && at < json_array_size(ids))
            some[count++] = (uint64_t)json_integer_value(json_array_get(ids, at++));
        queue_list_open_ids(&list, h, some, count);
        for (size_t i = 0; i < list.count; i++) visit(arg, &list.items[i]);
        queue_list_close(&list);
    }
}

struct fact_exchange {
    uint8_t node;         /* this one */
    json_t *list;         /* the rows of a reply, or the IDs of a question */
    struct map_u64 by_id; /* struct surveyed_partition */
};

static void add_row_if_led(void *arg, const struct queue_facts *q)
{
    struct fact_exchange *x = arg;
    uint64_t facts[PARTITION_FACTS];
    if (q->leader != x->node) return;
    json_t *row = json_array();
    copy_facts(q, facts);
    for (size_t i = 0; i < PARTITION_FACTS; i++) json_array_append_new(row, json_integer((json_int_t)facts[i]));
    json_array_append_new(x->list, row);
}

json_t *kafka_partitions_here(struct http *h, const json_t *task)
{
    struct fact_exchange x = {node_settings(h->params.node)->node, json_array()};
    each_stream(h, json_object_get(task, "streams"), add_row_if_led, &x);
    return x.list;
}

static void take_local_facts(void *arg, const struct queue_facts *q)
{
    struct fact_exchange *x = arg;
    struct surveyed_partition *p = map_u64_get(&x->by_id, q->id);
    copy_facts(q, p->facts);
    if (q->leader != x->node) json_array_append_new(x->list, json_number(q->id));
}

static void ask_leaders(struct http *h, const struct fact_exchange *x)
{
    struct buf question = {0};
    json_t *task = json_pack("{s:s, s:O}", "work", "kafka partitions", "streams", x->list);
    question_encode(&question, "inspect", task);
    json_t *rows = peers_list(h->peers, json_array(), (const char *)question.data);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        struct surveyed_partition *p =
            map_u64_get(&x->by_id, (uint64_t)json_integer_value(json_array_get(row, PARTITION_STREAM)));
        for (size_t k = 0; p && k < PARTITION_FACTS; k++)
            p->facts[k] = (uint64_t)json_integer_value(json_array_get(row, k));
    }
    json_decref(rows);
    json_decref(task);
    buf_close(&question);
}

static void find_facts(struct http *h, struct surveyed_partition *partitions, size_t count)
{
    struct fact_exchange x = {node_settings(h->params.node)->node, json_array()};
    json_t *ids = json_array();
    for (struct surveyed_partition *p = partitions; p < partitions + count; p++) {
        map_u64_set(&x.by_id, p->facts[PARTITION_STREAM], p);
        json_array_append_new(ids, json_number(p->facts[PARTITION_STREAM]));
    }
    each_stream(h, ids, take_local_facts, &x);
    if (json_array_size(x.list)) ask_leaders(h, &x);
    json_decref(ids);
    json_decref(x.list);
    map_u64_close(&x.by_id);
}

/* --- The survey --- */

void topic_survey_open(struct topic_survey *s, struct request *r, const struct listing *listing)
{
    *s = (struct topic_survey){json_array()};
    find_partitions(s, r, listing);
    if (s->count) qsort(s->partitions, s->count, sizeof *s->partitions, compare_partitions);
    for (struct topic_walk w = {s}; w.at < s->count;)
        shard_call_any(node_shard(r->http->params.node, 0), describe_topics, &w);
    if (s->count > SMALL_PARTITIONS_MAX && !http_budget_acquire(r)) return;
    for (size_t at = 0; at < s->count; at += STREAMS_PER_QUESTION)
        find_facts(r->http, s->partitions + at,
                   s->count - at < STREAMS_PER_QUESTION ? s->count - at : STREAMS_PER_QUESTION);
}

void topic_survey_close(struct topic_survey *s)
{
    for (size_t i = 0; i < s->count; i++) mem_free(s->partitions[i].stream);
    mem_free(s->partitions);
    json_decref(s->topics);
}
