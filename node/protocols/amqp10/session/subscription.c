#include "node/protocols/amqp10/session/subscription.h"

#include "base/split.h"
#include "node/protocols/common/topic_subscription.h"

bool amqp10_subscription_read(struct amqp10_link *link, const struct amqp10_attach *attach,
                              const struct amqp10_terminus *source)
{
    struct amqp10_subscription *s = &link->subscription;
    struct slice suffix = attach->name, name = split_next(&suffix, '|'); /* Suffixes keep link names unique. */
    struct buf queue = {0};
    s->is_lookup = !source->code;
    s->is_durable = s->is_lookup || (source->durable && slice_is(source->expiry_policy, "never"));
    s->is_shared = s->is_lookup ? suffix.data != NULL : amqp10_symbols_have(source->capabilities, "shared");
    s->is_global = s->is_lookup ? split_prefix(&suffix, "global")
                                : s->is_shared && amqp10_symbols_have(source->capabilities, "global");
    if (!amqp10_link_is_subscription(link)) return true;
    struct slice client_id = buf_slice(&link->session->connection->container);
    topic_subscription_put_name(&queue, s->is_durable, s->is_global ? NULL : &client_id, s->is_shared ? name : attach->name);
    bool fits = amqp10_name_set(&link->queue_name, buf_slice(&queue));
    buf_close(&queue);
    return fits;
}

/* A subscriber that is going to be refused must neither delete a queue nor leave one behind. */
static enum rule_result check_subscriber(const struct amqp10_link *link, struct refusal *refusal)
{
    struct principal *p = &link->session->connection->principal;
    struct binding binding = {.source = amqp10_name_slice(&link->node.exchange),
                              .destination = amqp10_name_slice(&link->queue_name)};
    uint8_t space[TOPOLOGY_NAME_MAX];
    enum rule_result result = RULE_DONE;
    for (unsigned i = 0; result == RULE_DONE && amqp10_address_binding_key(&link->node, i, space, &binding.routing_key);
         i++)
        result = declare_check_binding(p, &binding, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_READ, RESOURCE_QUEUE, binding.destination, refusal);
    if (result == RULE_DONE) result = declare_find_exchange(p, binding.source, refusal);
    return result == RULE_DONE ? access_when_current(p, RULE_DONE) : result;
}

enum rule_result amqp10_subscription_plan(const struct amqp10_link *link, struct buf *arguments,
                                          struct declare_plan *plan, struct refusal *refusal)
{
    struct principal *p = &link->session->connection->principal;
    struct topic_subscription wanted = {amqp10_name_slice(&link->queue_name), amqp10_name_slice(&link->node.exchange),
                                        amqp10_name_slice(&link->node.key), link->subscription.is_durable};
    *plan = (struct declare_plan){.action = DECLARE_NOTHING};
    enum rule_result result = check_subscriber(link, refusal);
    return result == RULE_DONE ? topic_subscription_plan(p, &wanted, arguments, plan, refusal) : result;
}
