/* The firehose tracer. In a vhost with tracing, a copy of each published or delivered message goes to the exchange
 * amq.rabbitmq.trace, with the routing key publish.EXCHANGE or deliver.QUEUE and headers that describe the event.
 *
 * Copies are a debugging aid. They are not confirmed, and may be lost if their node fails. */
#include "node/formats/message/table.h"
#include "node/protocols/rules/publish_internal.h"
#include "router/route_limit.h"

/* A shard makes the copies of a whole batch of deliveries without a pause. A copy that needs more steps is left out. */
enum { COPY_SELECTOR_STEPS_MAX = ROUTE_SELECTOR_STEPS_MAX / 100 };

static const char trace_exchange[] = TRACE_EXCHANGE;

static void put_text(struct buf *b, const struct amqp_properties *p, uint16_t flag, const char *name, struct slice text)
{
    if (p->flags & flag) amqp_table_put_string(b, name, text);
}

static void put_properties(struct buf *b, struct slice raw)
{
    struct amqp_properties p;
    size_t at = amqp_table_open_table(b, "properties");
    if (!amqp_properties_decode(raw, &p)) {
        put_text(b, &p, AMQP_HAS_CONTENT_TYPE, "content_type", p.content_type);
        put_text(b, &p, AMQP_HAS_CONTENT_ENCODING, "content_encoding", p.content_encoding);
        if ((p.flags & AMQP_HAS_HEADERS) && amqp_table_fits_at(p.headers, 1))
            amqp_table_put_value(b, slice_str("headers"), &(struct amqp_value){.type = 'F', .bytes = p.headers});
        if (p.flags & AMQP_HAS_DELIVERY_MODE) amqp_table_put_integer(b, "delivery_mode", p.delivery_mode);
        if (p.flags & AMQP_HAS_PRIORITY) amqp_table_put_integer(b, "priority", p.priority);
        put_text(b, &p, AMQP_HAS_CORRELATION_ID, "correlation_id", p.correlation_id);
        put_text(b, &p, AMQP_HAS_REPLY_TO, "reply_to", p.reply_to);
        put_text(b, &p, AMQP_HAS_EXPIRATION, "expiration", p.expiration);
        put_text(b, &p, AMQP_HAS_MESSAGE_ID, "message_id", p.message_id);
        if (p.flags & AMQP_HAS_TIMESTAMP) amqp_table_put_timestamp(b, "timestamp", p.timestamp);
        put_text(b, &p, AMQP_HAS_TYPE, "type", p.type);
        put_text(b, &p, AMQP_HAS_USER_ID, "user_id", p.user_id);
        put_text(b, &p, AMQP_HAS_APP_ID, "app_id", p.app_id);
        put_text(b, &p, AMQP_HAS_CLUSTER_ID, "cluster_id", p.cluster_id);
    }
    amqp_nested_close(b, at);
}

/* Adds the headers that publishes and deliveries have in common. */
static void put_facts(struct buf *b, const struct publisher *publisher, const struct content *content)
{
    const struct principal *p = publisher->principal;
    amqp_table_put_string(b, "exchange_name", content->exchange);
    size_t at = amqp_table_open_array(b, "routing_keys");
    amqp_array_put_string(b, content->routing_key);
    amqp_nested_close(b, at);
    put_properties(b, content->properties);
    amqp_table_put_string(b, "node", slice_str(p->settings->node_name ? p->settings->node_name : ""));
    amqp_table_put_string(b, "vhost", access_vhost(p));
    amqp_table_put_string(b, "connection", slice_str(p->peer));
    amqp_table_put_integer(b, "channel", publisher->number);
    amqp_table_put_string(b, "user", access_user(p));
}

/* Closes `headers`. */
static void send_copy(struct publisher *publisher, const char *what, struct slice name, struct buf *headers,
                      struct slice body)
{
    const struct principal *p = publisher->principal;
    struct topology *topology = access_topology(p);
    struct buf key = {0}, properties = {0};
    struct route route = {0};
    buf_printf(&key, "%s.%.*s", what, SLICE_ARG(name));
    if (key.size > TOPOLOGY_NAME_MAX) key.size = TOPOLOGY_NAME_MAX;
    amqp_properties_encode(&properties,
                           &(struct amqp_properties){.flags = AMQP_HAS_HEADERS, .headers = buf_slice(headers)});
    struct route_query query = {.vhost = access_vhost(p),
                                .exchange = slice_str(trace_exchange),
                                .routing_key = buf_slice(&key),
                                .headers = buf_slice(headers),
                                .properties = buf_slice(&properties),
                                .is_local = p->backend->leads,
                                .is_local_arg = p->backend->self};
    struct publish copy = {.vhost = query.vhost,
                           .content = {query.exchange, query.routing_key, query.properties, body},
                           .ttl_ms = UINT64_MAX};
    int64_t steps_left = COPY_SELECTOR_STEPS_MAX;
    if (route_find_within(topology, &query, &route, &steps_left) && steps_left >= 0 && route.count)
        p->backend->publish(p->backend->self, publisher->channel, &route, &copy, 0);
    route_close(&route);
    buf_close(headers);
    buf_close(&key);
    buf_close(&properties);
}

void publish_trace(struct publisher *publisher, const struct outgoing *m)
{
    const struct content *content = &m->publish.content;
    struct topology *topology = access_topology(publisher->principal);
    struct buf headers = {0};
    if (slice_is(content->exchange, trace_exchange)) return;
    put_facts(&headers, publisher, content);
    size_t at = amqp_table_open_array(&headers, "routed_queues");
    for (size_t i = 0; i < m->route->count; i++) {
        const struct queue_record *q = topology_queue_by_id(topology, m->route->targets[i].queue);
        if (q) amqp_array_put_string(&headers, q->name);
    }
    amqp_nested_close(&headers, at);
    send_copy(publisher, "publish", content->exchange, &headers, content->body);
}

void publish_trace_delivery(struct publisher *publisher, uint64_t queue, const struct session_delivery *d)
{
    const struct principal *p = publisher->principal;
    const struct queue_record *q = topology_queue_by_id(access_topology(p), queue);
    struct buf headers = {0};
    if (!q || slice_is(d->content.exchange, trace_exchange)) return;
    put_facts(&headers, publisher, &d->content);
    amqp_table_put_integer(&headers, "redelivered", d->redelivered);
    send_copy(publisher, "deliver", q->name, &headers, d->content.body);
}
