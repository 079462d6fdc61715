/* The queues and messages that the drawn values meet. Settings come from policies, so that drawn ones replace them. */
#include "node/http/api/handlers.h"
#include "node/http/definitions/definitions.h"
#include "node/queue/machine/walk.h"
#include "tests/sim/values/fuzzer.h"

static const char vhosts[] = "[{'vhosts': [{'name': 'v'}, {'name': 'upstream'}, {'name': 'bystander'}],"
                             "  'queues': [{'vhost': 'bystander', 'name': 'kept'}]}]";

static const char topology[] =
    "['v', {'queues': [{'name': 'plain'}, {'name': 'held'}, {'name': 'retried'}, {'name': 'blocked'}, {'name': 'lost'},"
    "  {'name': 'copies'}, {'name': 'stream', 'arguments': {'x-queue-type': 'stream'}},"
    "  {'name': 'full', 'arguments': {'x-max-length': 1, 'x-overflow': 'reject-publish'}},"
    "  {'name': 'sorted', 'arguments': {'x-max-priority': 3, 'x-message-deduplication': true}}],"
    " 'exchanges': [{'name': 'history', 'type': 'x-recent-history'},"
    "  {'name': 'delayed', 'type': 'x-delayed-message', 'arguments': {'x-delayed-type': 'fanout'}}],"
    " 'bindings': [{'source': 'delayed', 'destination': 'plain'}, {'source': 'history', 'destination': 'stream'},"
    "  {'source': 'amq.fanout', 'destination': 'plain'}, {'source': 'amq.fanout', 'destination': 'stream'},"
    "  {'source': 'amq.rabbitmq.trace', 'destination': 'copies', 'routing_key': 'publish.#'}],"
    " 'policies': ["
    "  {'name': 'p1', 'pattern': 'plain|held', 'definition':"
    "   {'replay-age': '1h', 'trace-key': 'routing_key', 'message-group': 'group', 'message-ttl': 600000}},"
    "  {'name': 'p2', 'pattern': 'retried', 'definition': {'delayed-retry-type': 'all', 'delayed-retry-min': 6000}},"
    "  {'name': 'p3', 'pattern': 'blocked', 'definition': {'max-length': 1, 'dead-letter-exchange': '',"
    "   'dead-letter-routing-key': 'full', 'dead-letter-strategy': 'at-least-once'}},"
    "  {'name': 'p4', 'pattern': 'lost', 'definition':"
    "   {'max-length': 1, 'dead-letter-exchange': 'missing', 'dead-letter-strategy': 'at-least-once'}}]}]";

static void require(struct fuzzer *f, request_handler *handler, const char *template, const char *wanted)
{
    if (!api_call(f, handler, poison_fill(&f->run.random, template, 0), wanted))
        run_fail(&f->run, "a valid request fails: %s", template);
}

static void publish(struct fuzzer *f, const char *vhost, const char *exchange, const char *key, const char *headers)
{
    char template[512];
    snprintf(template, sizeof template,
             "['%s', '%s', {'routing_key': '%s', 'payload': 'confirmed', 'payload_encoding': 'string',"
             " 'properties': {'delivery_mode': 2, 'priority': 1, 'headers': {%s}}}]",
             vhost, exchange, key, headers);
    require(f, api_exchange_publish, template, "routed");
}

static struct queue_stat stat_of(const struct fuzzer *f, const char *queue)
{
    const struct sim_node *n = f->run.sites->cluster.w->nodes[1];
    const struct queue_record *record = topology_queue(node_topology(n), slice_str(VHOST), slice_str(queue));
    struct queue_stat stat = {0};
    queue_machine_stat(node_queues(n, record->group), record->id, &stat);
    return stat;
}

static int note_kind(void *kinds, const struct walked_record *record, struct err *err)
{
    (void)err;
    *(unsigned *)kinds |= 1U << record->kind;
    return 0;
}

static bool has_every_state(const struct fuzzer *f)
{
    const struct swarm *cluster = &f->run.sites->cluster;
    struct err err;
    unsigned kinds = 0;
    for (uint32_t group = 1; group <= cluster->plan.groups; group++)
        queue_machine_walk_records(node_queues(cluster->w->nodes[1], group), note_kind, &kinds, &err);
    for (unsigned kind = CONTENT_POSTPONED; kind < CONTENT_KINDS; kind++)
        if (!(kinds >> kind & 1)) return false;
    return stat_of(f, "sorted").ready && stat_of(f, "held").unacked && stat_of(f, "retried").delayed &&
           stat_of(f, "blocked").dead_letters_pending && stat_of(f, "lost").dead_letters_pending &&
           stat_of(f, "plain").log_messages && stat_of(f, "stream").log_messages;
}

void fixture_create(struct fuzzer *f)
{
    require(f, api_definitions_post, vhosts, "");
    require(f, api_definitions_post, topology, "");
    f->run.phase = RUN_LINK; /* The clients connect. */
    for (unsigned device = 0; device < DEVICE_COUNT; device++)
        if (!devices_visit(f, device)) run_fail(&f->run, "an MQTT client does not get its messages");
    publish(f, "bystander", "amq.default", "kept", "");
    for (int i = 0; i < 3; i++)
        publish(f, VHOST, "amq.default", "plain",
                "'BCC': ['held', 'retried', 'blocked', 'lost', 'sorted'], 'group': 1, 'x-deduplication-header': 1");
    publish(f, VHOST, "history", "", "");
    publish(f, VHOST, "delayed", "", "'x-delay': 5000");
    publish(f, VHOST, "delayed", "", "'x-delay': 600000");
    publish(f, VHOST, "amq.fanout", "",
            "'x-half-message': 1, 'x-half-check-queue': 'plain', 'x-half-check-after': 3000, 'x-half-checks': 2,"
            "'x-half-dead-letter-exchange': 'history'");
    require(f, api_queue_messages_get,
            "['v', 'retried', {'count': 2, 'encoding': 'auto', 'ackmode': 'reject_requeue_true'}]", "confirmed");
    for (uint64_t until_ms = f->run.now_ms + 5000; !f->run.failed && !has_every_state(f); fuzzer_wait(f, 10))
        if (f->run.now_ms > until_ms) run_fail(&f->run, "the cluster does not hold messages in every state");
}

void fixture_check_bystander(struct fuzzer *f)
{
    static const char get[] = "['bystander', 'kept', {'count': 1, 'encoding': 'auto', 'ackmode': 'ack_requeue_false'}]";
    require(f, api_queue_messages_get, get, "confirmed");
    publish(f, "bystander", "amq.default", "kept", "");
    require(f, api_queue_messages_get, get, "confirmed");
}
