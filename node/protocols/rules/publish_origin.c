/* Queue federation publishes through the default exchange, but an MQTT subscriber takes the routing key as the topic.
 * The original key is in a header. Anyone can set that header, so it is trusted only here, where the publisher is known. */
#include "node/formats/message/table.h"
#include "node/protocols/rules/publish_internal.h"
#include "router/federation.h"
#include "router/policy.h"

static bool is_federated(const struct principal *p, struct slice name)
{
    const struct queue_record *queue = access_find_queue(p, name);
    struct policy_match match;
    if (!queue) return false;
    policy_of_queue(access_topology(p), queue, &match);
    return policy_key_value(&match, "federation-upstream") || policy_key_value(&match, "federation-upstream-set") ||
           policy_key_value(&match, "federation-upstream-pattern");
}

void publish_restore_origin(const struct principal *p, const struct publish_request *request, struct publish *publish)
{
    struct slice headers = request->brief->headers, exchange, key;
    if (p->kind == PRINCIPAL_CLIENT || request->exchange.size || !federation_restores_origin(request->routing_key))
        return;
    if (!amqp_table_find_string(headers, "x-original-exchange", &exchange) ||
        !amqp_table_find_string(headers, "x-original-routing-key", &key))
        return;
    if (!exchange.size || exchange.size > TOPOLOGY_NAME_MAX || key.size > TOPOLOGY_NAME_MAX) return;
    if (!is_federated(p, request->routing_key)) return;
    publish->content.exchange = exchange;
    publish->content.routing_key = key;
    publish->space = NULL; /* It was reserved for the other names. */
}
