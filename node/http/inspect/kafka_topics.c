/* The routes that list topics and partitions. Like the listings of queues, they need only access to the vhost. */
#include "node/http/inspect/inspect_internal.h"
#include "node/http/inspect/kafka_topic_survey.h"
#include "node/http/state/caller.h"
#include "node/http/state/queue_facts.h"
#include "node/protocols/kafka/session/topic_settings.h"

enum partition_state { STATE_HEALTHY, STATE_UNDER_REPLICATED, STATE_OFFLINE, STATES };

static const char *const state_names[STATES] = {"healthy", "under_replicated", "offline"};

/* --- Partitions --- */

static bool has_node(const struct surveyed_partition *p, enum partition_fact set, unsigned node)
{
    return p->facts[set] >> node & 1;
}

static enum partition_state state_of(const struct surveyed_partition *p, const struct members *m)
{
    if (!p->facts[PARTITION_LEADER]) return STATE_OFFLINE;
    for (unsigned node = 0; node < NODE_IDS; node++)
        if (has_node(p, PARTITION_REPLICAS, node) && !(m->up[node] && has_node(p, PARTITION_IN_SYNC, node)))
            return STATE_UNDER_REPLICATED;
    return STATE_HEALTHY;
}

static json_t *replicas_json(const struct surveyed_partition *p, const struct members *m)
{
    json_t *replicas = json_array();
    for (unsigned node = 0; node < NODE_IDS; node++) {
        if (!has_node(p, PARTITION_REPLICAS, node)) continue;
        const char *state = has_node(p, PARTITION_IN_SYNC, node) ? "in_sync" : "catching_up";
        if (!p->facts[PARTITION_LEADER]) state = "no_leader";
        json_array_append_new(replicas, json_pack("{s:o, s:s}", "node", json_string_or_null(m->names[node]), "state",
                                                  m->up[node] ? state : "down"));
    }
    return replicas;
}

static json_t *size_json(const struct surveyed_partition *p, enum partition_fact fact)
{
    return p->facts[PARTITION_HAS_SIZE] ? json_number(p->facts[fact]) : json_null();
}

/* A partition whose stream was deleted has no name and no facts. */
static json_t *partition_json(const struct surveyed_partition *p, const struct members *m)
{
    json_t *o = json_pack("{s:o}", "partition", json_number(p->number));
    uint64_t leader = p->facts[PARTITION_LEADER] % NODE_IDS;
    json_put(o, "name", p->stream ? json_slice(slice_str(p->stream)) : json_null());
    json_put(o, "state", json_string(p->stream ? state_names[state_of(p, m)] : "missing"));
    json_put(o, "leader", json_string_or_null(leader ? m->names[leader] : NULL));
    json_put(o, "replicas", replicas_json(p, m));
    json_put(o, "consumers", json_number(p->facts[PARTITION_CONSUMERS]));
    json_put(o, "first_offset", size_json(p, PARTITION_FIRST));
    json_put(o, "next_offset", size_json(p, PARTITION_NEXT));
    json_put(o, "records", size_json(p, PARTITION_RECORDS));
    json_put(o, "bytes", size_json(p, PARTITION_BYTES));
    json_put(o, "last_timestamp", p->facts[PARTITION_LAST_MS] ? size_json(p, PARTITION_LAST_MS) : json_null());
    return o;
}

/* --- Topics --- */

/* Adds the sums over the topic's partitions, which begin at the index `*at`, and moves that past them. */
static json_t *complete_topic(const struct topic_survey *s, size_t *at, const struct members *m)
{
    uint32_t index = s->partitions[*at].topic;
    json_t *o = json_array_get(s->topics, index);
    uint64_t records = 0, bytes = 0, present = 0, in_state[STATES] = {0};
    bool has_size = true;
    for (; *at < s->count && s->partitions[*at].topic == index; ++*at, present++) {
        const struct surveyed_partition *p = &s->partitions[*at];
        records += p->facts[PARTITION_RECORDS];
        bytes += p->facts[PARTITION_BYTES];
        has_size &= p->facts[PARTITION_HAS_SIZE] != 0;
        in_state[state_of(p, m)]++;
    }
    if (json_get_u64(o, "partitions") > present) in_state[STATE_OFFLINE] += json_get_u64(o, "partitions") - present;
    enum partition_state worst = in_state[STATE_UNDER_REPLICATED] ? STATE_UNDER_REPLICATED : STATE_HEALTHY;
    json_put(o, "state", json_string(state_names[in_state[STATE_OFFLINE] ? STATE_OFFLINE : worst]));
    json_put(o, "under_replicated_partitions", json_number(in_state[STATE_UNDER_REPLICATED]));
    json_put(o, "offline_partitions", json_number(in_state[STATE_OFFLINE]));
    json_put(o, "records", has_size ? json_number(records) : json_null());
    json_put(o, "bytes", has_size ? json_number(bytes) : json_null());
    return json_incref(o);
}

void api_kafka_topics_list(struct request *r, struct answer *a)
{
    struct listing l;
    struct topic_survey s;
    struct members m;
    if ((r->captures[0].data && !vhost_answer(r, r->captures[0], a)) || !listing_open(&l, r, a)) return;
    topic_survey_open(&s, r, &l);
    members_open(r->http, &m);
    listing_begin(&l, "vhost,name");
    for (size_t at = 0; at < s.count;) listing_add(&l, complete_topic(&s, &at, &m));
    listing_finish(&l, l.count, s.total, a);
    members_close(&m);
    topic_survey_close(&s);
}

static void put_policies(struct http *h, json_t *topic, uint64_t stream)
{
    struct queue_list list;
    queue_list_open_ids(&list, h, &stream, 1);
    const struct queue_facts *q = list.count ? list.items : &(struct queue_facts){0};
    json_put(topic, "policy", json_string_or_null(q->policy));
    json_put(topic, "operator_policy", json_string_or_null(q->operator_policy));
    json_put(topic, "effective_policy_definition", q->definition ? json_incref(q->definition) : json_object());
    queue_list_close(&list);
}

static void add_setting(void *settings, const struct kafka_topic_setting *setting)
{
    static const char *const sources[] = {
        [KAFKA_SETTING_OF_TOPIC] = "topic", [KAFKA_SETTING_OF_STREAM] = "stream", [KAFKA_SETTING_DEFAULT] = "default"};
    json_array_append_new(settings, json_pack("{s:s, s:o, s:s}", "name", setting->name, "value",
                                              json_slice(setting->value), "source", sources[setting->source]));
}

struct settings_lookup {
    json_t *topic;
    uint64_t stream;
};

static void put_settings(struct shard *s, void *arg)
{
    const struct settings_lookup *l = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    json_t *settings = json_array();
    kafka_topic_settings_visit(t, topology_queue_by_id(t, l->stream), json_object_get(l->topic, "config"),
                               shard_settings(s)->session.message_size_max, add_setting, settings);
    json_put(l->topic, "settings", settings);
}

static void answer_topic(struct request *r, const struct topic_survey *s, const struct members *m, struct answer *a)
{
    size_t at = 0;
    json_t *topic = complete_topic(s, &at, m);
    struct settings_lookup lookup = {topic, s->partitions->facts[PARTITION_STREAM]};
    put_policies(r->http, topic, lookup.stream);
    shard_call_any(node_shard(r->http->params.node, 0), put_settings, &lookup);
    answer_json(a, topic);
}

static void answer_partitions(struct request *r, const struct topic_survey *s, const struct members *m,
                              struct answer *a)
{
    struct listing l;
    if (!listing_open(&l, r, a)) return;
    listing_begin(&l, "partition");
    struct sink sink = listing_named_sink(&l);
    const struct surveyed_partition *next = s->partitions, *end = next + s->count;
    for (uint32_t number = 0; number < json_get_u64(json_array_get(s->topics, 0), "partitions"); number++) {
        while (next < end && next->number < number) next++;
        const struct surveyed_partition missing = {.number = number};
        sink.add(sink.self,
                 json_pack("[o]", partition_json(next < end && next->number == number ? next : &missing, m)));
    }
    listing_finish(&l, l.count, l.total, a);
}

typedef void topic_answer(struct request *r, const struct topic_survey *s, const struct members *m, struct answer *a);

static void with_topic(struct request *r, topic_answer *answer, struct answer *a)
{
    struct topic_survey s;
    struct members m;
    if (!vhost_answer(r, r->captures[0], a)) return;
    topic_survey_open(&s, r, NULL);
    members_open(r->http, &m);
    if (s.count) answer(r, &s, &m, a);
    else answer_not_found(a);
    members_close(&m);
    topic_survey_close(&s);
}

void api_kafka_topic_get(struct request *r, struct answer *a)
{
    with_topic(r, answer_topic, a);
}

void api_kafka_partitions_list(struct request *r, struct answer *a)
{
    with_topic(r, answer_partitions, a);
}
