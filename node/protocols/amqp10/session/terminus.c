/* The terminus in the answer to an attach. It says only what Warren does, whatever the client has asked for. */
#include "node/protocols/amqp10/session/internal.h"

static void put_capabilities(struct buf *out, const struct amqp10_link *link, struct slice wanted)
{
    static const char *const transactions[] = {"amqp:local-transactions", "amqp:multi-txns-per-ssn", NULL};
    static const char *const kinds[] = {"queue", "topic", "temporary-queue", "temporary-topic",
                                        "rabbitmq:volatile-queue"};
    const char *names[sizeof kinds / sizeof *kinds + 3] = {0};
    size_t count = 0;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        if (amqp10_symbols_have(wanted, kinds[i])) names[count++] = kinds[i];
    if (link->subscription.is_shared) names[count++] = "shared";
    if (link->subscription.is_global) names[count++] = "global";
    if (link->kind == AMQP10_CONTROLLER) amqp10_symbols_put(out, transactions);
    else if (count) amqp10_symbols_put(out, names);
}

static void put_lifetime_policy(struct buf *out)
{
    size_t map = amqp10_open_map(out);
    amqp10_put_symbol(out, slice_str("lifetime-policy"));
    amqp10_put_descriptor(out, AMQP10_DELETE_ON_CLOSE);
    amqp10_close(out, amqp10_open_list(out), 0);
    amqp10_close(out, map, 2);
}

static void set_lifetime(struct amqp10_terminus *node, const struct amqp10_link *link)
{
    const struct topology *topology = access_topology(&link->session->connection->principal);
    const struct queue_record *queue = link->queue ? topology_queue_by_id(topology, link->queue) : NULL;
    bool is_topic_source = link->kind == AMQP10_CONSUMER && link->node.kind == AMQP10_ADDRESS_EXCHANGE;
    if (queue && !queue->durable) node->durable = 0;
    if (link->subscription.is_durable) {
        if (!node->durable) node->durable = 1;
        node->expiry_policy = slice_str("never");
    } else if (node->dynamic || is_topic_source) {
        node->durable = node->timeout = 0;
        node->expiry_policy = slice_str("link-detach");
    }
}

/* A source lists only the filters that are in force, and the outcome of what the client leaves unsettled. */
static void put_source(struct buf *out, const struct amqp10_link *link, struct amqp10_terminus source)
{
    static const char *const names[] = {"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list",
                                        "amqp:modified:list", NULL};
    struct buf released = {0}, outcomes = {0};
    if (link->reader) source.distribution_mode = slice_str("copy");
    amqp10_state_put(&released, &(struct amqp10_state){.code = AMQP10_RELEASED});
    amqp10_symbols_put(&outcomes, names);
    if (!amqp10_link_reads_stream(link) && !link->has_jms_filters) source.filter = (struct slice){0};
    source.default_outcome = buf_slice(&released);
    source.outcomes = buf_slice(&outcomes);
    amqp10_terminus_put(out, &source);
    buf_close(&released);
    buf_close(&outcomes);
}

void amqp10_terminus_put_answer(struct buf *out, const struct amqp10_link *link, const struct amqp10_terminus *wanted)
{
    struct amqp10_terminus node = *wanted;
    struct buf capabilities = {0}, properties = {0};
    if (!node.code) node.code = amqp10_link_is_incoming(link) ? AMQP10_TARGET : AMQP10_SOURCE;
    if (node.dynamic || link->subscription.is_lookup) node.address = buf_slice(&link->address);
    if (node.dynamic) put_lifetime_policy(&properties);
    put_capabilities(&capabilities, link, wanted->capabilities);
    node.capabilities = buf_slice(&capabilities);
    node.dynamic_node_properties = buf_slice(&properties);
    set_lifetime(&node, link);
    if (link->kind == AMQP10_CONSUMER) put_source(out, link, node);
    else amqp10_terminus_put(out, &node);
    buf_close(&capabilities);
    buf_close(&properties);
}
