#include "node/http/definitions/inventory.h"

#include "base/field_table.h"
#include "base/split.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/definitions/boot.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/stomp/destination.h"
#include "router/internal_state.h"
#include "router/kafka_topic.h"
#include "router/migration_vhost.h"

const struct definition_kind definition_kinds[DEFINITION_KINDS] = {
    [REGISTRY_VHOST] = {"vhosts", "vhosts", .is_global = true},
    [REGISTRY_USER] = {"users", "users", .is_global = true},
    [REGISTRY_PERMISSION] = {"permissions", "permissions"},
    [REGISTRY_TOPIC_PERMISSION] = {"topic_permissions", "topic_permissions", "exchange"},
    [REGISTRY_VHOST_LIMIT] = {"vhost_limits", "parameters", .in_vhost_file = true},
    [REGISTRY_USER_LIMIT] = {"user_limits", "users", "limit", .is_global = true},
    [REGISTRY_POLICY] = {"policies", "policies", .in_vhost_file = true},
    [REGISTRY_OPERATOR_POLICY] = {"operator_policies", "parameters", .in_vhost_file = true},
    [REGISTRY_PARAMETER] = {"parameters", "parameters", "component", .in_vhost_file = true},
    [REGISTRY_GLOBAL_PARAMETER] = {"global_parameters", "global_parameters", .is_global = true},
    [DEFINITION_QUEUE] = {"queues", "queues", .in_vhost_file = true},
    [DEFINITION_EXCHANGE] = {"exchanges", "exchanges", .in_vhost_file = true},
    [DEFINITION_BINDING] = {"bindings", "bindings", "destination", .in_vhost_file = true},
};

/* --- Names --- */

struct definition definition_of_command(const struct topology_command *c)
{
    if (c->type == TOPOLOGY_SET) return (struct definition){(unsigned)registry_kind_of(c->kind), c->vhost, c->name, c->source};
    if (c->type == TOPOLOGY_BIND)
        return (struct definition){DEFINITION_BINDING, c->vhost, c->source, c->name, c->to_exchange, c->routing_key, c->arguments};
    return (struct definition){c->type == TOPOLOGY_EXCHANGE_DECLARE ? DEFINITION_EXCHANGE : DEFINITION_QUEUE, c->vhost, c->name};
}

struct topology_command definition_deletion(const struct definition *d)
{
    if (d->kind < REGISTRY_KIND_COUNT) return registry_clear_command(d->kind, d->vhost, d->name, d->detail);
    if (d->kind != DEFINITION_BINDING)
        return (struct topology_command){d->kind == DEFINITION_QUEUE ? TOPOLOGY_QUEUE_DELETE : TOPOLOGY_EXCHANGE_DELETE, d->vhost, d->name};
    return (struct topology_command){.type = TOPOLOGY_UNBIND,
                                     .vhost = d->vhost,
                                     .source = d->name,
                                     .name = d->detail,
                                     .to_exchange = d->to_exchange,
                                     .routing_key = d->routing_key,
                                     .arguments = d->arguments};
}

struct definition definition_destination(const struct definition *binding)
{
    return (struct definition){binding->to_exchange ? DEFINITION_EXCHANGE : DEFINITION_QUEUE, binding->vhost, binding->detail};
}

json_t *definition_json(const struct definition *d)
{
    const struct definition_kind *kind = &definition_kinds[d->kind];
    bool is_swapped = d->kind == REGISTRY_PARAMETER; /* The registry has the component first. */
    json_t *o = json_pack("{s:s}", "kind", kind->name);
    if (!kind->is_global) json_put(o, "vhost", json_slice(d->vhost));
    json_put(o, "name", json_slice(is_swapped ? d->detail : d->name));
    if (kind->detail) json_put(o, kind->detail, json_slice(is_swapped ? d->name : d->detail));
    if (d->kind != DEFINITION_BINDING) return o;
    json_put(o, "destination_type", json_string(d->to_exchange ? "exchange" : "queue"));
    json_put(o, "routing_key", json_slice(d->routing_key));
    json_put(o, "arguments", json_table_for_export(d->arguments));
    return o;
}

/* The key is what a file can say of the definition. JSON has neither integer widths nor timestamps, and an exported
 * binding must still be found. */
static struct buf key_of(const struct definition *d)
{
    struct buf key = {0};
    json_t *o = definition_json(d);
    json_dump_callback(o, json_append_to_buf, &key, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(o);
    return key;
}

void definition_map_set(json_t *map, const struct definition *d, json_t *value)
{
    struct buf key = key_of(d);
    json_object_setn_new_nocheck(map, (const char *)key.data, key.size, value);
    buf_close(&key);
}

json_t *definition_map_get(const json_t *map, const struct definition *d)
{
    struct buf key = key_of(d);
    json_t *value = json_object_getn(map, (const char *)key.data, key.size);
    buf_close(&key);
    return value;
}

/* --- In a topology --- */

bool inventory_next(const struct topology *t, unsigned kind, uint64_t *cursor, struct definition *d)
{
    if (kind == DEFINITION_BINDING) {
        struct binding b;
        if (!topology_next_binding(t, cursor, &b)) return false;
        *d = (struct definition){kind, b.vhost, b.source, b.destination, b.to_exchange, b.routing_key, b.arguments};
        return true;
    }
    if (kind == DEFINITION_QUEUE) {
        const struct queue_record *q = topology_next_queue(t, cursor);
        if (q) *d = (struct definition){kind, q->vhost, q->name};
        return q != NULL;
    }
    if (kind == DEFINITION_EXCHANGE) {
        const struct exchange *x;
        while ((x = topology_next_exchange(t, cursor)) && (!x->name.size || declare_name_is_reserved(x->name))) continue;
        if (x) *d = (struct definition){kind, x->vhost, x->name};
        return x != NULL;
    }
    const struct registry_item *item;
    while ((item = registry_next(t, kind, cursor)) && internal_state_is(kind, item->name)) continue;
    if (item) *d = (struct definition){kind, item->vhost, item->name, item->detail};
    return item != NULL;
}

json_t *inventory_value(struct topology *t, const struct definition *d)
{
    if (d->kind == DEFINITION_BINDING) {
        struct topology_command bind = definition_deletion(d);
        const struct queue_record *q = d->to_exchange ? NULL : topology_queue(t, d->vhost, d->detail);
        struct topology_result result = {0};
        bind.type = TOPOLOGY_BIND;
        bind.connection = q ? q->owner : 0;
        topology_examine(t, &bind, &result);
        return result.reply_code || result.created ? NULL : json_object();
    }
    if (d->kind == DEFINITION_QUEUE) {
        const struct queue_record *q = topology_queue(t, d->vhost, d->name);
        if (!q) return NULL;
        return json_pack("{s:b,s:b,s:o}", "durable", q->durable, "auto_delete", q->auto_delete, "arguments",
                         json_table_for_export(q->arguments));
    }
    if (d->kind == DEFINITION_EXCHANGE) {
        const struct exchange *x = topology_exchange(t, d->vhost, d->name);
        json_t *o = x ? exchange_declared(x) : NULL;
        json_object_del(o, "name");
        json_object_del(o, "vhost");
        return o;
    }
    const struct registry_item *item = registry_find(t, d->kind, d->vhost, d->name, d->detail);
    return item ? json_loadb((const char *)item->value.data, item->value.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
}

/* --- What no file manages --- */

static bool begins_with_any(struct slice name, const char *const *prefixes)
{
    while (*prefixes && !split_begins(name, *prefixes)) prefixes++;
    return *prefixes != NULL;
}

/* Federation, Kafka's topics and the subscriptions of JMS and STOMP mark what they declare. */
static bool has_protocol_mark(struct slice arguments)
{
    static const char *const marks[] = {"x-internal-purpose", "x-bound-from", KAFKA_TOPIC_ARGUMENT, KAFKA_PARTITIONS_ARGUMENT,
                                        "x-subscription-topic"};
    for (size_t i = 0; i < sizeof marks / sizeof *marks; i++)
        if (table_find(arguments, slice_str(marks[i]), &(struct table_value){0})) return true;
    return false;
}

bool inventory_is_automatic(const struct topology *t, const struct definition *d)
{
    static const char *const queues[] = {"amq.", TOPOLOGY_MQTT_QUEUE_PREFIX, TOPOLOGY_MQTT_SHARE_PREFIX, STOMP_SUBSCRIPTION_PREFIX, NULL};
    static const char *const parameters[] = {"internal_cluster_id", BOOT_HASH_PARAMETER, "drill-report ", NULL};
    if (slice_is(d->kind == REGISTRY_VHOST ? d->name : d->vhost, MIGRATION_VHOST)) return true;
    if (d->kind == DEFINITION_QUEUE) {
        const struct queue_record *q = topology_queue(t, d->vhost, d->name);
        return !q->durable || q->exclusive || q->auto_delete || begins_with_any(q->name, queues) || has_protocol_mark(q->arguments) ||
               migration_holds_queue(t, q->name);
    }
    if (d->kind == DEFINITION_EXCHANGE) {
        const struct exchange *x = topology_exchange(t, d->vhost, d->name);
        return !x->durable || x->auto_delete || has_protocol_mark(x->arguments);
    }
    if (d->kind == DEFINITION_BINDING) {
        struct definition source = {DEFINITION_EXCHANGE, d->vhost, d->name}, destination = definition_destination(d);
        return has_protocol_mark(d->arguments) || inventory_is_automatic(t, &source) || inventory_is_automatic(t, &destination);
    }
    if (d->kind == REGISTRY_PARAMETER) return slice_is(d->name, KAFKA_CONFIG_COMPONENT);
    return d->kind == REGISTRY_GLOBAL_PARAMETER && begins_with_any(d->name, parameters);
}
