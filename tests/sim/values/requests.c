/* The HTTP requests that the fuzzer draws. */
#include "node/http/api/handlers.h"
#include "node/http/definitions/definitions.h"
#include "router/leader_preference.h"
#include "tests/sim/values/fuzzer.h"

#define POLICY "'pattern': '$pattern', 'priority': 1, 'apply-to': 'all', 'definition': '$policy'"
/* Shovels lead to another vhost, because a loop would multiply the messages. */
#define SHOVEL                                                                                               \
    "'src-uri': 'amqp:///v', 'dest-uri': 'amqp:///upstream', 'reconnect-delay': 1, 'src-prefetch-count': 5," \
    "'rate-limit': '$number', 'dest-add-forward-headers': '$boolean', 'dest-add-deduplication': '$boolean'"
#define UPSTREAM "'uri': 'amqp:///upstream', 'max-hops': 2, 'prefetch-count': 5, 'reconnect-delay': '$number'"
#define MESSAGE "'payload': '$string', 'payload_encoding': 'string', 'routing_key': '$queue'"

static const struct route_template {
    unsigned weight;
    request_handler *handler;
    const char *template;
} routes[] = {
    {10, api_policy_put, "['v', '$name', {" POLICY "}]"},
    {5, api_policy_delete, "['v', '$name', {}]"},
    {1, api_policy_put,
     "['v', '$name', {'pattern': '$pattern', 'priority': 2, 'definition': {'federation-upstream-set': 'all'}}]"},
    {1, api_policy_put,
     "['v', '$name', {'pattern': '$pattern', 'definition': {'ha-mode': 'nodes', 'ha-params': ['$text', '$name']}}]"},
    {2, api_operator_policy_put, "['v', 'a', {'pattern': '$pattern', 'definition': '$operator_policy'}]"},
    {1, api_parameter_put,
     "['shovel', 'v', '$name', {'value': {" SHOVEL ", 'src-queue': '$queue', 'src-consumer-name': '$name',"
     " 'src-consumer-args': '$consumer_arguments', 'dest-queue': '$name', 'dest-queue-args': '$arguments'}}]"},
    {1, api_parameter_put,
     "['shovel', 'v', '$name', {'value': {" SHOVEL ", 'src-exchange': '$exchange', 'src-exchange-key': '$name',"
     " 'dest-queue': '$name', 'dest-publish-properties': '$properties', 'src-delete-after': '$number',"
     " 'src-delete-after-duration': '$number', 'dest-declarations': []}}]"},
    {1, api_parameter_put,
     "['shovel', 'v', '$name', {'value': {" SHOVEL ", 'src-protocol': 'amqp10', 'src-address': '/queues/plain',"
     " 'dest-protocol': 'amqp10', 'dest-address': '/exchanges/amq.direct', 'dest-properties': {'subject': '$string'},"
     " 'dest-application-properties': {'group': '$any'}, 'dest-message-annotations': {'x-delay': '$number'}}}]"},
    {2, api_parameter_put,
     "['federation-upstream', 'v', '$name', {'value': {" UPSTREAM ", 'exchange': '$name', 'queue': 'source',"
     " 'consumer-tag': '$name', 'expires': '$number', 'message-ttl': '$number', 'ha-policy': '$string'}}]"},
    {1, api_parameter_put,
     "['federation-upstream-set', 'v', '$name', {'value': [{'upstream': '$name', 'exchange': '$string'}]}]"},
    {1, api_global_parameter_put, "['$name', {'value': '$any'}]"},
    {1, api_global_parameter_put, "['" LEADER_PREFERENCE_PARAMETER "', {'value': ['$string', '$name']}]"},
    {1, api_cluster_name_put, "[{'name': '$any'}]"},
    {1, api_vhost_put, "['v', {'tracing': true, 'description': '$text', 'tags': '$string'}]"},
    {1, api_vhost_limit_put, "['upstream', 'max-queues', {'value': '$number'}]"},
    {1, api_topic_permission_put, "['v', 'user', {'exchange': '$string', 'write': '$string', 'read': '$string'}]"},
    {2, api_definitions_post,
     "[{'users': [{'name': 'user', 'password_hash': '', 'tags': '$string', 'limits': {'max-channels': 1}}],"
     " 'vhosts': [{'name': '$name', 'metadata': {'description': '$string', 'default_queue_type': 'stream'}}],"
     " 'permissions': [{'user': 'user', 'vhost': 'v', 'configure': '$string', 'write': '', 'read': ''}],"
     " 'parameters': [{'vhost': 'v', 'component': '$name', 'name': '$name', 'value': '$any', 'owner': '$string'}]}]"},
    {3, api_definitions_post, "['v', {'policies': [{'name': '$name', " POLICY "}]}]"},
    {1, api_definitions_post,
     "['v', {'parameters': [{'component': 'federation-upstream', 'name': '$name', 'owner': '$string',"
     " 'value': {" UPSTREAM ", 'queue': 'source'}}]}]"},
    {4, api_definitions_post, "['v', {'queues': [{'name': '$name', 'durable': true, 'arguments': '$arguments'}]}]"},
    {3, api_definitions_post,
     "['v', {'exchanges': [{'name': '$name', 'type': '$type', 'arguments': '$exchange_arguments'}]}]"},
    {4, api_definitions_post,
     "['v', {'bindings': [{'source': '$exchange', 'destination': '$queue', 'destination_type': 'queue',"
     " 'routing_key': '$string', 'arguments': '$binding_arguments'}]}]"},
    {5, api_exchange_publish, "['v', '$exchange', {" MESSAGE ", 'properties': {'headers': '$headers'}}]"},
    {5, api_exchange_publish, "['v', 'amq.default', {" MESSAGE ", 'properties': {'headers': '$headers'}}]"},
    {3, api_exchange_publish, "['v', 'amq.default', {" MESSAGE ", 'properties': '$properties'}]"},
    {3, api_queue_messages_get,
     "['v', '$queue', {'count': 1, 'truncate': '$number', 'encoding': 'auto', 'ackmode': 'reject_requeue_false'}]"},
    {1, api_queue_messages_get,
     "['v', 'stream', {'count': 5, 'offset': '$offset', 'encoding': 'auto', 'ackmode': 'ack_requeue_true'}]"},
};

void requests_send_any(struct fuzzer *f)
{
    enum { WEIGHT_MAX = 10 };
    struct random *random = &f->run.random;
    const struct route_template *route;
    do route = &routes[random_below(random, sizeof routes / sizeof *routes)];
    while (random_below(random, WEIGHT_MAX) >= route->weight);
    json_t *parts = poison_fill(random, route->template, (unsigned)DRAW(random, 0, 0, 4, 12));
    if (api_call(f, route->handler, parts, "")) f->accepted++;
    else f->refused++;
}

static void store(struct fuzzer *f, bool is_policy, const char *template)
{
    struct random *random = &f->run.random;
    json_t *value = poison_fill(random, template, 0);
    char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
    struct slice vhost = slice_str(VHOST), name = slice_str("a");
    struct buf arguments = {0};
    if (!is_policy) poison_put_table(random, value, &arguments);
    struct topology_command command = {.type = TOPOLOGY_QUEUE_DECLARE,
                                       .vhost = vhost,
                                       .name = name,
                                       .durable = true,
                                       .arguments = buf_slice(&arguments)};
    if (is_policy) command = registry_set_command(REGISTRY_POLICY, vhost, name, (struct slice){0}, slice_str(text));
    site_trace(f->run.sites, "an older version stores %s", text);
    api_commit(f, &command);
    buf_close(&arguments);
    free(text);
    json_decref(value);
}

void requests_store_unchecked(struct fuzzer *f)
{
    if (random_percent(&f->run.random, 75)) store(f, true, "{" POLICY "}");
    else store(f, false, "'$arguments'");
}

void requests_store_names(struct fuzzer *f)
{
    store(f, true, "{'pattern': '', 'priority': 1, 'definition': '$policy_of_names'}");
}
