#include "node/http/state/setting_origins.h"

#include "node/formats/json/json_amqp.h"
#include "router/kafka_topic.h"
#include "router/policy.h"

struct search {
    struct slice vhost, name;
    json_t *result;
    const struct topology *topology;
    const struct queue_record *queue;
    json_t *arguments, *of_policies;
    struct queue_settings unset, declared, effective;
};

static json_t *origin(json_t *value, const char *source, json_t *name)
{
    return json_pack("{soss so*}", "value", value, "source", source, "name", name);
}

/* For a value that no argument or policy has given. Rates, factors and lists of delays have no such values. */
static json_t *value_of_field(const struct setting_row *row, const struct queue_settings *settings)
{
    if (setting_is_string(row)) return json_slice(setting_get_text(row, settings));
    int64_t number = setting_get(row, settings);
    if (row->type == VALUE_CHOICE) return json_string(row->choices[number] ? row->choices[number] : "in-order"); /* of JMS */
    if (row->type == VALUE_AGE) return json_sprintf("%llds", (long long)number / 1000);
    return row->type == VALUE_BOOLEAN ? json_boolean(number) : json_integer(number);
}

/* The rules of merging are not repeated here: a value is in force if it is the one that they have produced. */
static json_t *origin_of(const struct search *s, const struct setting_row *row)
{
    json_t *argument = row->argument ? json_object_get(s->arguments, row->argument) : NULL;
    json_t *of_policy = row->key ? json_object_get(s->of_policies, row->key) : NULL;
    bool is_kafka_key = row == setting_of_key("compaction-key") && s->effective.compaction.mode; /* Its field is empty. */
    if (row->field && !is_kafka_key) {
        if (!setting_is_same(row, &s->declared, &s->effective)) argument = NULL;
        if (of_policy && !policy_value_is_in_force(row, of_policy, &s->effective)) of_policy = NULL;
    } else if (row->merge == MERGE_MOST_REPLICAS && json_integer_value(of_policy) > json_integer_value(argument)) {
        argument = NULL;
    }
    if (argument) return origin(json_incref(argument), "argument", json_string(row->argument));
    const struct registry_item *policy = of_policy ? policy_source(s->topology, s->queue, row, of_policy) : NULL;
    if (policy)
        return origin(json_deep_copy(of_policy), policy->kind == REGISTRY_POLICY ? "policy" : "operator_policy", json_slice(policy->name));
    if (!row->field || setting_is_same(row, &s->unset, &s->effective)) return NULL;
    bool is_of_topic = s->queue->is_log && kafka_topic_config(s->topology, s->queue).size;
    return origin(value_of_field(row, &s->effective), is_of_topic ? "topic" : "default", NULL);
}

static void find_origins(struct shard *shard, void *arg)
{
    struct search *s = arg;
    struct policy_match match;
    s->topology = broker_topology(shard_broker(shard));
    s->queue = topology_queue(s->topology, s->vhost, s->name);
    if (!s->queue || !policy_queue_arguments(s->topology, s->queue, &s->effective)) return;
    queue_arguments_decode((struct slice){0}, &s->unset, NULL);
    queue_arguments_decode(s->queue->arguments, &s->declared, NULL);
    policy_of_queue(s->topology, s->queue, &match);
    s->of_policies = policy_in_force(s->queue, &match);
    s->arguments = json_table(s->queue->arguments);
    FOR_SETTINGS(row) {
        bool applies = row->flags & (s->queue->is_log ? FOR_STREAMS | FROM_ANY_POLICY : FOR_QUEUES);
        json_t *found = applies && row->meaning ? origin_of(s, row) : NULL;
        if (found) json_put(s->result, row->key ? row->key : row->argument + strlen("x-"), found);
    }
    json_decref(s->of_policies);
    json_decref(s->arguments);
}

void setting_origins_put(struct http *h, struct slice vhost, struct slice name, json_t *queue)
{
    struct search s = {vhost, name, json_object()};
    shard_call_any(node_shard(h->params.node, 0), find_origins, &s);
    json_put(queue, "effective_settings", s.result);
}
