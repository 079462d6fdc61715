/* Exchanges and bindings. The checks come in RabbitMQ's order, which shows when two of them fail. */
#include "base/field_table.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/declare_internal.h"
#include "node/protocols/rules/forwarding.h"
#include "node/protocols/rules/object_budget.h"
#include "router/kafka_topic.h"

static bool exists(const struct principal *p, struct slice name)
{
    return topology_exchange(access_topology(p), access_vhost(p), name) != NULL;
}

static enum rule_result refuse_default_exchange(struct refusal *refusal)
{
    return rule_refuse(refusal, REFUSED_ACCESS, "operation not permitted on the default exchange");
}

/* Status checks and abandoned half messages reveal what was published to the exchange. */
static bool forwards_half_messages(struct slice arguments)
{
    struct amqp_value target;
    return amqp_table_find(arguments, "x-half-check-queue", &target) ||
           amqp_table_find(arguments, "x-half-dead-letter-exchange", &target);
}

static enum rule_result check_new(struct principal *p, struct slice name, struct slice arguments,
                                  struct refusal *refusal)
{
    struct amqp_value alternate;
    if (declare_name_is_reserved(name))
        return rule_refuse(refusal, REFUSED_ACCESS, "exchange name '%.*s' contains reserved prefix 'amq.*'",
                           SLICE_ARG(name));
    if (amqp_table_find(arguments, "alternate-exchange", &alternate) && alternate.type != 'S')
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "invalid type '%s' for arg 'alternate-exchange' in exchange '%.*s' in vhost '%.*s'",
                           table_type_name(alternate.type), SLICE_ARG(name), SLICE_ARG(p->vhost));
    enum rule_result result =
        declare_check_forwarding(p, RESOURCE_EXCHANGE, name, arguments, "alternate-exchange", refusal);
    if (result == RULE_DONE && forwards_half_messages(arguments))
        result = access_check(p, AUTH_READ, RESOURCE_EXCHANGE, name, refusal);
    uint64_t max = p->settings->cluster_exchange_max;
    if (result != RULE_DONE || !max || topology_exchange_count(access_topology(p)) < max) return result;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "cannot declare exchange '%.*s' in vhost '%.*s': exchange limit of %llu is reached",
                       SLICE_ARG(name), SLICE_ARG(p->vhost), (unsigned long long)max);
}

enum rule_result declare_exchange(struct principal *p, const struct exchange *request, struct declare_plan *plan,
                                  struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    if (declare_plan_init(p, TOPOLOGY_EXCHANGE_DECLARE, request->name, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (!topology_knows_exchange_type(request->type))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "unknown exchange type '%.*s'", SLICE_ARG(request->type));
    if (!c->name.size) return refuse_default_exchange(refusal);
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, c->name, refusal);
    if (result == RULE_DONE && !exists(p, c->name)) {
        result = check_new(p, c->name, request->arguments, refusal);
        if (result == RULE_DONE)
            result = arguments_check_exchange_bounds(request->type, request->arguments, refusal);
    }
    if (result != RULE_DONE) return result;
    c->kind = request->type;
    c->durable = request->durable;
    c->auto_delete = request->auto_delete;
    c->internal = request->internal;
    c->arguments = request->arguments;
    if (declare_examine(p, c, &examined, refusal) != RULE_DONE) return RULE_REFUSED;
    if (!examined.created && !examined.renewed) plan->action = DECLARE_NOTHING;
    return exists(p, c->name) ? RULE_DONE : object_admit_declaration(p, c, refusal);
}

enum rule_result declare_find_exchange(struct principal *p, struct slice name, struct refusal *refusal)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    if (declare_check_length(name, refusal) != RULE_DONE) return RULE_REFUSED;
    name = declare_strip_name(name, space);
    if (!name.size) return refuse_default_exchange(refusal);
    return exists(p, name) ? RULE_DONE : declare_refuse_missing(p, RESOURCE_EXCHANGE, name, refusal);
}

enum rule_result declare_delete_exchange(struct principal *p, struct slice name, bool if_unused,
                                         struct declare_plan *plan, struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    if (declare_plan_init(p, TOPOLOGY_EXCHANGE_DELETE, name, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (!c->name.size) return refuse_default_exchange(refusal);
    if (declare_name_is_reserved(c->name))
        return rule_refuse(refusal, REFUSED_ACCESS, "deletion of system exchange '%.*s' in vhost '%.*s' not allowed",
                           SLICE_ARG(c->name), SLICE_ARG(p->vhost));
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, c->name, refusal);
    if (result != RULE_DONE) return result;
    if (!exists(p, c->name)) {
        plan->action = DECLARE_NOTHING;
        return access_when_current(p, RULE_DONE);
    }
    c->if_unused = if_unused;
    return declare_examine(p, c, &examined, refusal);
}

enum rule_result declare_check_binding(struct principal *p, const struct binding *b, struct refusal *refusal)
{
    enum resource_kind kind = b->to_exchange ? RESOURCE_EXCHANGE : RESOURCE_QUEUE;
    enum rule_result result = declare_check_length(b->routing_key, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_WRITE, kind, b->destination, refusal);
    if (result == RULE_DONE && !b->to_exchange) result = access_check_session_queue(p, b->destination, refusal);
    if (result != RULE_DONE) return result;
    if (!b->source.size || (b->to_exchange && !b->destination.size)) return refuse_default_exchange(refusal);
    result = access_check(p, AUTH_READ, RESOURCE_EXCHANGE, b->source, refusal);
    return result == RULE_DONE ? access_check_topic(p, AUTH_READ, b->source, b->routing_key, refusal) : result;
}

/* The binding's key restricts nothing at the destination, because a CC header adds other keys. A binding that exists
 * passes, because applications declare theirs at every start. */
static enum rule_result check_destination_topics(struct principal *p, const struct topology_command *bind,
                                                 struct refusal *refusal)
{
    struct topology_result examined = {0};
    enum rule_result result = forwarding_check_topics(p, bind->name, (struct slice){0}, refusal);
    if (result != RULE_REFUSED) return result;
    topology_examine(access_topology(p), bind, &examined);
    return access_when_current(p, examined.reply_code || examined.created ? RULE_REFUSED : RULE_DONE);
}

/* Otherwise a consumer could add its own stream to a Kafka topic, and divert or block the producers. */
static enum rule_result check_kafka_partition(struct principal *p, const struct binding *b, struct refusal *refusal)
{
    struct amqp_value value;
    if (!amqp_table_find(b->arguments, PARTITION_ORDER_ARGUMENT, &value)) return RULE_DONE;
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), b->source);
    if (!x || !amqp_table_find(x->arguments, KAFKA_PARTITIONS_ARGUMENT, &value)) return RULE_DONE;
    return access_check(p, AUTH_CONFIGURE, RESOURCE_EXCHANGE, b->source, refusal);
}

/* A stream that becomes a partition is no longer a Kafka topic of its own. Without Kafka, RabbitMQ's rules apply. */
static enum rule_result check_new_partition(struct principal *p, const struct binding *b, struct refusal *refusal)
{
    struct amqp_value value;
    if (!p->settings->serves_kafka || b->to_exchange) return RULE_DONE;
    if (!amqp_table_find(b->arguments, PARTITION_ORDER_ARGUMENT, &value)) return RULE_DONE;
    return access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, b->destination, refusal);
}

enum rule_result declare_binding(struct principal *p, const struct binding *request, bool unbind,
                                 struct declare_plan *plan, struct refusal *refusal)
{
    struct topology_command *c = &plan->command;
    struct topology_result examined;
    struct binding stripped = *request;
    uint8_t type = unbind ? TOPOLOGY_UNBIND : TOPOLOGY_BIND;
    if (declare_plan_init(p, type, request->destination, plan, refusal) != RULE_DONE) return RULE_REFUSED;
    if (declare_check_length(request->source, refusal) != RULE_DONE) return RULE_REFUSED;
    stripped.destination = c->name;
    stripped.source = c->source = declare_strip_name(request->source, plan->source);
    c->to_exchange = request->to_exchange;
    c->routing_key = request->routing_key;
    c->arguments = request->arguments;
    enum rule_result result = declare_check_binding(p, &stripped, refusal);
    if (result == RULE_DONE) result = check_kafka_partition(p, &stripped, refusal);
    if (result == RULE_DONE && !unbind) result = check_new_partition(p, &stripped, refusal);
    if (result == RULE_DONE && c->to_exchange && !unbind) result = check_destination_topics(p, c, refusal);
    if (result == RULE_DONE) result = declare_examine(p, c, &examined, refusal);
    if (result != RULE_DONE || unbind) return result;
    const struct queue_record *queue = c->to_exchange ? NULL : access_find_queue(p, c->name);
    if (queue) access_watch_bindings(p, queue);
    return object_admit_binding(p, &stripped, refusal);
}
