/* The frames SUBSCRIBE and UNSUBSCRIBE. */
#include "base/split.h"
#include "base/utf8.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/stomp/session_internal.h"

/* --- Headers. These functions send ERROR and return false if one is invalid. --- */

static bool read_tag(struct stomp_session *s, const struct stomp_frame *f, struct stomp_tag *tag)
{
    struct slice id = stomp_header(f, "id"), destination = stomp_header(f, "destination");
    if (!id.data && stomp_is_durable(f))
        stomp_reject(s, "Missing Header", NULL, "Header 'id' is required for durable subscriptions");
    else if (!id.data && !destination.data)
        stomp_reject(s, "Missing destination or id", NULL, "UNSUBSCRIBE must include a 'destination' or 'id' header");
    else if (id.data && split_begins(id, STOMP_TEMP_QUEUE_PREFIX))
        stomp_reject(s, "Invalid id", NULL, "%.*s 'id' may not start with /temp-queue/\n", SLICE_ARG(f->command));
    else return stomp_make_tag(s, id, destination, tag);
    return false;
}

static bool read_number(struct stomp_session *s, const struct stomp_frame *f, const char *name, int32_t min,
                        int32_t max, int64_t *number)
{
    struct slice text = stomp_header(f, name);
    *number = 0;
    if (!text.data || stomp_parse_integer(text, min, max, number)) return true;
    stomp_reject(s, "Invalid header", NULL, "'%s' must be an integer from %d to %d.\n", name, min, max);
    return false;
}

static bool read_ack_mode(struct stomp_session *s, const struct stomp_frame *f, uint8_t *mode)
{
    struct slice text = stomp_header(f, "ack");
    *mode = split_is_word(text, "client") ? STOMP_ACK_CUMULATIVE : STOMP_ACK_AUTO;
    if (split_is_word(text, "client-individual")) *mode = STOMP_ACK_INDIVIDUAL;
    if (*mode != STOMP_ACK_AUTO || !text.data || split_is_word(text, "auto")) return true;
    stomp_reject(s, "Invalid header", NULL, "'ack' must be auto, client or client-individual.\n");
    return false;
}

/* With these headers, a client expects fewer messages. */
static bool check_unsupported(struct stomp_session *s, const struct stomp_frame *f)
{
    static const struct {
        const char *name;
        bool is_flag;
    } headers[] = {{"x-filter", false},           {"x-message-group", false}, {"x-replay-from", false},
                   {"x-stream-reference", false}, {"no-local", true},         {"activemq.noLocal", true}};
    for (size_t i = 0; i < sizeof headers / sizeof *headers; i++) {
        const char *name = headers[i].name;
        if (headers[i].is_flag ? !stomp_header_bool(f, name, false) : !stomp_header(f, name).size) continue;
        stomp_reject(s, "Invalid header", NULL, "'%s' is not supported; subscribe without it.\n", name);
        return false;
    }
    return true;
}

static void put_offset(struct buf *table, struct slice text)
{
    struct slice digits = text;
    struct amqp_value value = {.type = split_prefix(&digits, "timestamp=") ? 'T' : 'l'};
    if (value.type == 'l') split_prefix(&digits, "offset=");
    if (!stomp_parse_integer(digits, 0, INT64_MAX, &value.integer))
        value = (struct amqp_value){.type = 'S', .bytes = text};
    amqp_table_put_value(table, slice_str("x-stream-offset"), &value);
}

static void put_stream_arguments(struct buf *table, const struct stomp_frame *f)
{
    struct slice offset = stomp_header(f, "x-stream-offset"), filters = stomp_header(f, "x-stream-filter");
    if (offset.data) put_offset(table, split_trim(offset));
    if (!filters.data) return;
    size_t array = amqp_table_open_array(table, "x-stream-filter");
    while (filters.data) amqp_array_put_string(table, split_trim(split_next(&filters, ',')));
    amqp_nested_close(table, array);
    amqp_table_put_bool(table, "x-stream-match-unfiltered", stomp_header_bool(f, "x-stream-match-unfiltered", false));
}

/* Returns true for the destinations whose subscriptions have a queue of their own. */
static bool is_bound(uint8_t kind)
{
    return kind == STOMP_TO_TOPIC || kind == STOMP_TO_EXCHANGE;
}

static bool read_selection(struct stomp_session *s, const struct stomp_frame *f, struct stomp_consumer *consumer)
{
    struct refusal refusal;
    consumer->selector = client_selector_of(stomp_header(f, "selector"));
    consumer->browses = stomp_header_bool(f, "browser", false);
    if (consumer->browses && is_bound(consumer->kind))
        stomp_reject(s, "Invalid header", NULL, "'browser' needs a queue as its destination.\n");
    else if (!s->request.step && client_selector_parse(consumer->selector, NULL, &refusal) != RULE_DONE)
        stomp_reject(s, "Invalid header", NULL, "%s\n", refusal_reason(&refusal));
    else return true;
    return false;
}

/* The consumer's arguments borrow from `s->table`. */
static bool read_consumer(struct stomp_session *s, const struct stomp_frame *f, struct stomp_consumer *consumer)
{
    int64_t prefetch, priority;
    if (!read_tag(s, f, &consumer->tag) || !check_unsupported(s, f) || !read_selection(s, f, consumer) ||
        !read_ack_mode(s, f, &consumer->ack_mode) || !read_number(s, f, "prefetch-count", 0, UINT16_MAX, &prefetch) ||
        !read_number(s, f, "x-priority", INT32_MIN, INT32_MAX, &priority))
        return false;
    if (!priority) priority = (int64_t)consumer->options.priority;
    if (!prefetch) prefetch = consumer->options.prefetch;
    buf_clear(&s->table);
    if (priority) amqp_table_put_integer(&s->table, "x-priority", priority);
    put_stream_arguments(&s->table, f);
    if (!is_bound(consumer->kind)) client_selector_put(&s->table, SELECTOR_ARGUMENT, consumer->selector);
    consumer->prefetch = (uint16_t)prefetch;
    consumer->arguments = buf_slice(&s->table);
    return true;
}

/* --- SUBSCRIBE --- */

enum { NAME_QUEUE, CHECK_BINDING, REPLACE_QUEUE, DECLARE_QUEUE, BIND_QUEUE, ATTACH, SUBSCRIBED };

static enum stomp_progress name_queue(struct stomp_session *s, const struct stomp_frame *f,
                                      const struct stomp_destination *d)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct buf *name = &s->request.queue_name;
    struct slice given = is_bound(d->kind) ? stomp_header(f, "x-queue-name") : d->key;
    if (given.size > STOMP_NAME_MAX || !utf8_is_valid(given))
        return stomp_reject(s, "Invalid header", NULL, "'x-queue-name' must be at most 255 bytes of UTF-8.\n");
    buf_clear(name);
    if (given.size) buf_put_slice(name, given);
    else if (!stomp_is_durable(f))
        buf_put_slice(name, declare_generate_name(&s->principal, STOMP_SUBSCRIPTION_PREFIX, space));
    else if (!stomp_durable_queue_name(name, d->key, stomp_header(f, "id")))
        return stomp_reject(s, "Missing Header", NULL, "Header 'x-queue-name' is required because MD5 is unavailable");
    return stomp_next_step(s);
}

/* This comes before the declaration, so that a refused subscription leaves no durable queue behind. */
static enum stomp_progress check_binding(struct stomp_session *s, const struct stomp_destination *d)
{
    struct binding binding = {.source = d->exchange, .destination = buf_slice(&s->request.queue_name)};
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct refusal refusal;
    enum rule_result result =
        access_check(&s->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, binding.destination, &refusal);
    for (unsigned i = 0; result == RULE_DONE && activemq_binding_key(d->key, d->syntax, i, space, &binding.routing_key);
         i++)
        result = declare_check_binding(&s->principal, &binding, &refusal);
    if (result == RULE_DONE) result = declare_find_exchange(&s->principal, binding.source, &refusal);
    if (result == RULE_DONE)
        result = access_check(&s->principal, AUTH_READ, RESOURCE_QUEUE, binding.destination, &refusal);
    return stomp_follow(s, result, &refusal);
}

/* Another selector replaces a durable subscription that has no consumer. A queue that the client has named may have other
 * uses, so it is never deleted. */
static enum stomp_progress replace_queue(struct stomp_session *s, const struct stomp_frame *f, struct slice selector)
{
    struct principal *p = &s->principal;
    struct declare_plan plan;
    struct refusal refusal;
    if (access_when_current(p, RULE_DONE) == RULE_WAIT) return stomp_follow(s, RULE_WAIT, NULL);
    const struct queue_record *queue = access_find_queue(p, buf_slice(&s->request.queue_name));
    if (!queue || slice_equal(client_selector_of_subscription(queue->arguments), selector)) return stomp_next_step(s);
    if (stomp_header(f, "x-queue-name").size)
        return stomp_reject(s, "Invalid header", NULL,
                            "Queue '%.*s' has another selector; use that, or delete the queue.\n",
                            SLICE_ARG(queue->name));
    enum rule_result result = declare_delete_queue(p, queue->name, DELETE_IF_UNUSED, &plan, &refusal);
    return stomp_submit(s, result, &plan, STOMP_AWAITS_DELETE, &refusal);
}

static enum stomp_progress bind_queue(struct stomp_session *s, const struct stomp_destination *d, struct slice selector)
{
    struct binding binding = {.source = d->exchange, .destination = buf_slice(&s->request.queue_name)};
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct declare_plan plan;
    struct refusal refusal;
    if (!activemq_binding_key(d->key, d->syntax, s->request.part, space, &binding.routing_key))
        return stomp_next_step(s);
    buf_clear(&s->table);
    client_selector_put(&s->table, SELECTOR_ARGUMENT, selector);
    binding.arguments = buf_slice(&s->table);
    enum rule_result result = declare_binding(&s->principal, &binding, false, &plan, &refusal);
    return stomp_next_part(s, BIND_QUEUE, stomp_submit(s, result, &plan, STOMP_AWAITS_BIND, &refusal));
}

static enum stomp_progress check_virtual(struct stomp_session *s, struct slice queue)
{
    struct refusal refusal;
    struct slice exchange = slice_str(s->settings->topic_exchange);
    return stomp_follow(s, activemq_check_virtual(&s->principal, exchange, queue, &refusal), &refusal);
}

enum stomp_progress stomp_on_subscribe(struct stomp_session *s, const struct stomp_frame *f)
{
    struct stomp_destination d;
    if (s->request.step == SUBSCRIBED || !stomp_read_destination(s, f, &d)) return STOMP_DONE;
    if (d.syntax == ACTIVEMQ_LIST && d.kind != STOMP_TO_TOPIC)
        return stomp_reject(s, "Invalid destination", NULL,
                            "A subscription can have several topics, but only one queue.\n");
    if (d.syntax == ACTIVEMQ_WILDCARD && !activemq_ends_in_wildcard(d.key)) d.syntax = ACTIVEMQ_LITERAL;
    struct stomp_consumer consumer = {.kind = d.kind, .key_syntax = d.syntax};
    struct slice name = stomp_activemq_subscription_name(s, f);
    consumer.is_named = name.size && is_bound(d.kind);
    if (!stomp_activemq_read_options(s, f, &d, &consumer.options) || !read_consumer(s, f, &consumer)) return STOMP_DONE;
    if (stomp_subscription_find(s, &consumer.tag))
        return stomp_fail(s, "Duplicated subscription identifier",
                          "A subscription identified by '%.*s' already exists.", (int)consumer.tag.size,
                          (const char *)consumer.tag.bytes);
    struct slice queue = buf_slice(&s->request.queue_name);
    bool may_be_virtual = d.kind == STOMP_TO_QUEUE && s->settings->activemq_conventions;
    if (is_bound(d.kind)) {
        consumer.exchange = d.exchange;
        consumer.binding_key = d.key;
    }
    switch (s->request.step) {
    case NAME_QUEUE:
        return consumer.is_named ? stomp_activemq_name_queue(s, name) : name_queue(s, f, &d);
    case CHECK_BINDING:
        if (may_be_virtual) return check_virtual(s, d.key);
        return is_bound(d.kind) ? check_binding(s, &d) : stomp_next_step(s);
    case REPLACE_QUEUE:
        if (consumer.is_named) return stomp_activemq_declare(s, f, &d);
        return is_bound(d.kind) ? replace_queue(s, f, consumer.selector) : stomp_next_step(s);
    case DECLARE_QUEUE:
        if (consumer.is_named) return stomp_activemq_declare(s, f, &d);
        return is_bound(d.kind) || d.kind == STOMP_TO_QUEUE ? stomp_declare(s, f, d.kind, queue) : stomp_next_step(s);
    case BIND_QUEUE:
        if (may_be_virtual) return stomp_bind_virtual(s, d.key);
        return is_bound(d.kind) ? bind_queue(s, &d, consumer.selector) : stomp_next_step(s);
    default:
        return stomp_attach(s, &consumer);
    }
}

/* --- UNSUBSCRIBE --- */

enum { DETACH, REMOVE, DELETE_QUEUE };

static enum stomp_progress detach(struct stomp_session *s, const struct stomp_frame *f)
{
    struct stomp_tag tag;
    if (!read_tag(s, f, &tag)) return STOMP_DONE;
    struct stomp_subscription *sub = stomp_subscription_find(s, &tag);
    s->request.is_named = stomp_activemq_subscription_name(s, f).size && (!sub || sub->is_named);
    if (s->request.is_named) return STOMP_AGAIN;
    if (!sub) {
        const char *header = stomp_header(f, "id").data ? "id" : "destination";
        struct slice value = stomp_header(f, header);
        return stomp_reject(s, "No subscription found", NULL,
                            "UNSUBSCRIBE must refer to an existing subscription.\n"
                            "Subscription to \"%s='%.*s'\" not found.\n",
                            header, SLICE_ARG(value));
    }
    sub->state = STOMP_DETACHING;
    s->request.subscription = sub;
    buf_set(&s->request.queue_name, buf_slice(&sub->queue_name));
    deliveries_flush(&s->deliveries);
    if (sub->reader) {
        s->backend->read_end(s->backend->self, s->channel, sub->id);
    } else {
        s->request.awaited = STOMP_AWAITS_DETACH;
        s->backend->detach(s->backend->self, s->channel, sub->group, sub->id);
    }
    return stomp_next_step(s);
}

/* As in RabbitMQ, only a topic's queue is deleted. Clients of other destinations expect to keep their messages. */
static enum stomp_progress remove_subscription(struct stomp_session *s, const struct stomp_frame *f)
{
    bool deletes = s->request.subscription->kind == STOMP_TO_TOPIC && stomp_is_durable(f);
    stomp_subscription_remove(s, s->request.subscription);
    s->request.subscription = NULL;
    return deletes ? stomp_next_step(s) : STOMP_DONE;
}

static enum stomp_progress delete_queue(struct stomp_session *s)
{
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result =
        declare_delete_queue(&s->principal, buf_slice(&s->request.queue_name), 0, &plan, &refusal);
    return stomp_submit(s, result, &plan, STOMP_AWAITS_DELETE, &refusal);
}

enum stomp_progress stomp_on_unsubscribe(struct stomp_session *s, const struct stomp_frame *f)
{
    if (s->request.is_named) return stomp_activemq_unsubscribe(s, stomp_activemq_subscription_name(s, f));
    switch (s->request.step) {
    case DETACH:
        return detach(s, f);
    case REMOVE:
        return remove_subscription(s, f);
    case DELETE_QUEUE:
        return delete_queue(s);
    default:
        return STOMP_DONE;
    }
}
