/* Attaching a link to its node: declaring and binding the queue that the link needs, and consuming from it. */
#include <ctype.h>

#include "node/protocols/amqp10/session/activemq.h"
#include "node/protocols/amqp10/session/attach.h"
#include "node/protocols/amqp10/session/subscription.h"
#include "node/protocols/common/client_selector.h"
#include "node/protocols/common/topic_subscription.h"

enum {
    SUBSCRIBE_ATTEMPTS_MAX = 100,
    CONTAINER_IN_NAME_MAX = 64, /* bytes of the container ID in the name of a dynamic queue */
};

enum amqp10_progress amqp10_attach_hold_up(const struct attaching *a, enum rule_result result,
                                           const struct refusal *refusal)
{
    if (result == RULE_WAIT) return amqp10_wait(a->c);
    return amqp10_fail_if_fatal(a->c, refusal) ? AMQP10_DONE : amqp10_attach_refuse(a, amqp10_fault_of(refusal));
}

/* Refuses the link if its source would ignore a filter. A shovel names the offset that it has reached, and learns from the
 * answer whether its source is still that stream. */
static bool refuses_filters(const struct attaching *a, bool is_stream)
{
    const char *reason = amqp10_check_filters(a->node.filter, is_stream || amqp10_shovel_id(a->c));
    if (is_stream && a->jms.selector.size) reason = "a stream takes an SQL filter instead of a JMS selector";
    if (a->jms.no_local && a->link->node.kind != AMQP10_ADDRESS_EXCHANGE) reason = "only topics support no-local";
    if (reason) amqp10_attach_refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "%s", reason));
    return reason != NULL;
}

/* --- Queues that attaching creates --- */

/* Starts again because the subscription's queue has been deleted, for example as its last member left. */
static enum amqp10_progress subscribe_again(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    if (link->consumer) map_u64_remove(&link->session->consumers, link->consumer);
    link->consumer = 0;
    a->c->request.part = 0;
    buf_clear(&link->arguments);
    if (++link->subscription.attempts < SUBSCRIBE_ATTEMPTS_MAX)
        return amqp10_go_to(a->c, link->subscription.is_lookup ? FIND : SUBSCRIBE);
    return amqp10_attach_refuse(a, FAULT(CONDITION_RESOURCE_DELETED, "queue '%.*s' is being deleted; try again",
                                         SLICE_ARG(amqp10_name_slice(&link->queue_name))));
}

/* For any result but RULE_DONE of a step that needs the link's queue. */
static enum amqp10_progress hold_up_for_queue(const struct attaching *a, enum rule_result result,
                                              const struct refusal *refusal)
{
    bool creates = amqp10_link_is_subscription(a->link) && !a->link->subscription.is_lookup;
    if (creates && result == RULE_REFUSED && refusal->code == REFUSED_NOT_FOUND) return subscribe_again(a);
    return amqp10_attach_hold_up(a, result, refusal);
}

/* Appends "amq.dyn-CONTAINER-" and a NUL. Only characters that an address need not encode are kept. */
static void put_dynamic_prefix(struct buf *out, struct slice container)
{
    buf_printf(out, "amq.dyn-");
    for (size_t i = 0; i < container.size && i < CONTAINER_IN_NAME_MAX; i++) {
        uint8_t byte = container.data[i];
        buf_put_u8(out, isascii(byte) && (isalnum(byte) || byte == '-' || byte == '.') ? byte : '_');
    }
    buf_put(out, "-", sizeof "-");
}

static enum rule_result plan_queue(const struct attaching *a, struct slice arguments, struct declare_plan *plan,
                                   struct refusal *refusal)
{
    struct principal *p = &a->c->principal;
    bool is_source = a->link->kind == AMQP10_CONSUMER;
    struct queue_request request = {
        .name = amqp10_name_slice(&a->link->queue_name), .arguments = arguments, .keep_line_breaks = true};
    if (request.name.size) {
        /* A terminus is not durable by default, which says nothing about the queue behind it. */
        request.durable = true;
        return declare_queue(p, &request, plan, refusal);
    }
    if (is_source && a->node.dynamic && amqp10_symbols_have(a->node.capabilities, "rabbitmq:volatile-queue")) {
        declare_reply_queue(p, plan);
        return RULE_DONE;
    }
    request.exclusive = true;
    request.auto_delete = is_source;
    struct buf prefix = {0};
    if (a->node.dynamic) put_dynamic_prefix(&prefix, buf_slice(&a->c->container));
    request.generated_prefix = (const char *)prefix.data;
    enum rule_result result = declare_queue(p, &request, plan, refusal);
    buf_close(&prefix);
    return result;
}

static bool may_be_virtual(const struct attaching *a)
{
    const struct amqp10_address *node = &a->link->node;
    return node->has_conventions && node->is_bare && node->kind == AMQP10_ADDRESS_QUEUE;
}

/* A named queue that exists is used as it is, whatever its arguments. */
static enum amqp10_progress declare(const struct attaching *a)
{
    struct principal *p = &a->c->principal;
    struct slice name = amqp10_name_slice(&a->link->queue_name);
    struct declare_plan plan;
    struct refusal refusal;
    bool needs_topic = a->frame->is_receiver && may_be_virtual(a);
    if (name.size && access_find_queue(p, name)) return amqp10_go_to(a->c, needs_topic ? BIND_VIRTUAL : FIND);
    if (name.size && access_when_current(p, RULE_DONE) == RULE_WAIT) return amqp10_wait(a->c);
    enum rule_result result =
        needs_topic ? activemq_check_virtual(p, slice_str(AMQP10_TOPIC_EXCHANGE), name, &refusal) : RULE_DONE;
    if (result != RULE_DONE) return amqp10_attach_hold_up(a, result, &refusal);
    struct buf arguments = {0};
    amqp10_attach_put_arguments(a, &arguments);
    result = amqp10_submit(a->link->session, plan_queue(a, buf_slice(&arguments), &plan, &refusal), &plan);
    buf_close(&arguments);
    return result == RULE_DONE ? amqp10_go_to(a->c, DECLARED) : amqp10_attach_hold_up(a, result, &refusal);
}

static enum amqp10_progress declared(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    struct refusal refusal;
    if (amqp10_read_reply(a->c, false, &refusal) != RULE_DONE) return hold_up_for_queue(a, RULE_REFUSED, &refusal);
    link->session->stats.queues_declared++;
    link->session->stats.queues_created += a->c->request.reply.created;
    link->owns_queue = !link->queue_name.size;
    link->queue_name = a->c->request.name;
    if (link->node.kind == AMQP10_ADDRESS_EXCHANGE) return amqp10_go_to(a->c, BIND);
    link->node.key = link->queue_name;
    if (a->node.dynamic) buf_printf(&link->address, "/queues/%.*s", SLICE_ARG(amqp10_name_slice(&link->queue_name)));
    return amqp10_go_to(a->c, may_be_virtual(a) ? BIND_VIRTUAL : FIND);
}

static enum amqp10_progress subscribe(const struct attaching *a)
{
    struct buf arguments = {0};
    struct declare_plan plan;
    struct refusal refusal;
    if (refuses_filters(a, false)) return AMQP10_DONE; /* It must not create or replace the subscription. */
    amqp10_attach_put_arguments(a, &arguments);
    enum rule_result result = amqp10_subscription_plan(a->link, &arguments, &plan, &refusal);
    uint8_t next = plan.action == DECLARE_NOTHING ? BIND : plan.delete_flags ? REPLACED : DECLARED;
    amqp10_submit(a->link->session, result, &plan);
    buf_close(&arguments);
    return result == RULE_DONE ? amqp10_go_to(a->c, next) : amqp10_attach_hold_up(a, result, &refusal);
}

/* Two clients may declare one subscription at the same time, and a second binding would widen its selector. */
static bool has_same_filters(const struct attaching *a, const struct queue_record *queue)
{
    struct buf arguments = {0};
    amqp10_attach_put_arguments(a, &arguments);
    bool is_same = topic_subscription_has_filters(queue, buf_slice(&arguments));
    buf_close(&arguments);
    return is_same;
}

static enum amqp10_progress bind_queue(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    struct binding binding = {.source = amqp10_name_slice(&link->node.exchange),
                              .destination = amqp10_name_slice(&link->queue_name)};
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct declare_plan plan;
    struct refusal refusal;
    if (!amqp10_address_binding_key(&link->node, a->c->request.part, space, &binding.routing_key))
        return amqp10_go_to(a->c, FIND);
    const struct queue_record *queue = access_find_queue(&a->c->principal, binding.destination);
    /* A queue that has replaced the first one lacks the earlier bindings. */
    if (a->c->request.part && amqp10_link_is_subscription(link) && (!queue || queue->id != link->queue))
        return subscribe_again(a);
    link->queue = queue ? queue->id : 0;
    if (queue && amqp10_link_is_subscription(link) && !has_same_filters(a, queue)) return subscribe_again(a);
    struct buf arguments = {0};
    client_selector_put(&arguments, SELECTOR_ARGUMENT, a->jms.selector);
    binding.arguments = buf_slice(&arguments);
    enum rule_result result = declare_binding(&a->c->principal, &binding, false, &plan, &refusal);
    amqp10_submit(link->session, result, &plan);
    buf_close(&arguments);
    return result == RULE_DONE ? amqp10_go_to(a->c, BOUND) : hold_up_for_queue(a, result, &refusal);
}

static enum amqp10_progress bind_virtual(const struct attaching *a)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result = activemq_plan_virtual(&a->c->principal, slice_str(AMQP10_TOPIC_EXCHANGE),
                                                    amqp10_name_slice(&a->link->queue_name), space, &plan, &refusal);
    amqp10_submit(a->link->session, result, &plan);
    return result == RULE_DONE ? amqp10_go_to(a->c, BOUND) : amqp10_attach_hold_up(a, result, &refusal);
}

static enum amqp10_progress bound(const struct attaching *a)
{
    struct refusal refusal;
    if (amqp10_read_reply(a->c, false, &refusal) != RULE_DONE) return hold_up_for_queue(a, RULE_REFUSED, &refusal);
    a->c->request.part++;
    return amqp10_go_to(a->c, a->link->node.kind == AMQP10_ADDRESS_EXCHANGE ? BIND : FIND);
}

/* --- Finding the node --- */

static enum amqp10_progress find_target(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    const struct amqp10_address *node = &link->node;
    struct slice key = amqp10_name_slice(&node->key);
    struct refusal refusal;
    if (node->kind == AMQP10_ADDRESS_ANONYMOUS) return amqp10_attach_accept(a, NO_PROPERTIES);
    const struct queue_record *queue = NULL;
    enum rule_result result = node->syntax == ACTIVEMQ_LIST
                                  ? activemq_check_targets(&a->c->principal, slice_str(AMQP10_TOPIC_EXCHANGE),
                                                           amqp10_address_name(node), &refusal)
                                  : publish_check_target(&a->c->principal, amqp10_name_slice(&node->exchange),
                                                         node->key_is_subject ? NULL : &key,
                                                         node->kind == AMQP10_ADDRESS_QUEUE ? &queue : NULL, &refusal);
    if (result != RULE_DONE) return amqp10_attach_hold_up(a, result, &refusal);
    if (queue) link->queue = queue->id;
    return amqp10_attach_accept(a, NO_PROPERTIES);
}

/* A subscription has its selector on its binding, and JMS clients ask for `copy` there without meaning to browse. */
static enum rule_result open_queue(const struct attaching *a, const struct queue_record *queue, struct refusal *refusal)
{
    if (a->link->node.kind == AMQP10_ADDRESS_QUEUE) {
        client_selector_put(&a->link->arguments, SELECTOR_ARGUMENT, a->jms.selector);
        if (slice_is(a->node.distribution_mode, "copy"))
            return amqp10_browser_open(a->link, queue, a->jms.selector, refusal);
    }
    return amqp10_consumer_open(a->link, queue, a->frame->properties, refusal);
}

static enum amqp10_progress find_source(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    struct principal *p = &a->c->principal;
    struct slice name = amqp10_name_slice(&link->queue_name);
    uint32_t max = p->settings->consumer_max;
    const struct queue_record *queue;
    struct refusal refusal;
    struct err err;
    if (max && link->session->consumers.count >= max)
        return amqp10_attach_refuse(
            a, FAULT(CONDITION_LIMIT_EXCEEDED, "reached maximum (%u) of consumers per session", max));
    /* As over AMQP 0-9-1, a client needs no permission for its own replies. */
    bool is_own_reply_queue = link->owns_queue && topology_is_reply_queue(name);
    enum rule_result result =
        declare_find_queue(p, name, is_own_reply_queue ? QUEUE_USE_INSPECT : QUEUE_USE_CONSUME, &queue, &refusal);
    if (result != RULE_DONE) return hold_up_for_queue(a, result, &refusal);
    if (link->subscription.is_lookup) {
        buf_set(&link->address, topic_subscription_address(queue));
        if (!link->address.size)
            return amqp10_attach_refuse(
                a, FAULT(CONDITION_NOT_FOUND, "queue '%.*s' is not a subscription", SLICE_ARG(name)));
    } else if (amqp10_link_is_subscription(link) && queue->id != link->queue) {
        return subscribe_again(a); /* This is not the queue that was bound. */
    }
    if (refuses_filters(a, queue->is_log)) return AMQP10_DONE;
    if (activemq_check_exclusive(p, queue, &link->node.options, &refusal) != RULE_DONE)
        return amqp10_attach_hold_up(a, RULE_REFUSED, &refusal);
    link->queue = queue->id;
    link->group = queue->group;
    if (!queue->is_log) result = open_queue(a, queue, &refusal);
    else if (!amqp10_reader_open(link, a->node.filter, &err))
        return amqp10_attach_refuse(a, FAULT(CONDITION_INVALID_FIELD, "%s", err.text));
    return result == RULE_DONE ? amqp10_go_to(a->c, CONSUMING) : amqp10_attach_hold_up(a, result, &refusal);
}

static enum amqp10_progress consuming(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    struct refusal refusal;
    if (amqp10_read_reply(a->c, false, &refusal) != RULE_DONE) {
        if (amqp10_link_is_subscription(link) && refusal.code == REFUSED_ACCESS) refusal.code = REFUSED_LOCKED;
        return hold_up_for_queue(a, RULE_REFUSED, &refusal);
    }
    if (!link->queue) return subscribe_again(a); /* See amqp10_link_lose_queue(). */
    link->owns_queue = false;                    /* From here on it goes with its last consumer. */
    if (link->reader) stream_reader_begin(&link->reader->stream, &a->c->request.reply);
    if (!amqp10_link_reads_stream(link) || !amqp10_shovel_id(a->c)) return amqp10_attach_accept(a, NO_PROPERTIES);
    amqp10_expect_reply(link->session, amqp10_name_slice(&link->queue_name));
    a->c->backend->stream_end(a->c->backend->self, link->session->channel, link->group, link->queue, false);
    return amqp10_go_to(a->c, IDENTIFIED);
}

static enum amqp10_progress identified(const struct attaching *a)
{
    struct refusal refusal;
    struct buf properties = {0};
    if (amqp10_read_reply(a->c, false, &refusal) != RULE_DONE) return amqp10_attach_hold_up(a, RULE_REFUSED, &refusal);
    amqp10_reader_put_identity(&properties, a->link->reader, &a->c->request.reply);
    amqp10_attach_accept(a, buf_slice(&properties));
    buf_close(&properties);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_attach_continue(const struct attaching *a)
{
    struct refusal refusal;
    switch (a->c->request.step) {
    case DECLARE:
        return declare(a);
    case DECLARED:
        return declared(a);
    case SUBSCRIBE:
        return subscribe(a);
    case REPLACED:
        return amqp10_read_reply(a->c, true, &refusal) == RULE_DONE ? subscribe_again(a)
                                                                    : amqp10_attach_hold_up(a, RULE_REFUSED, &refusal);
    case BIND:
        return bind_queue(a);
    case BIND_VIRTUAL:
        return bind_virtual(a);
    case BOUND:
        return bound(a);
    case FIND:
        return a->frame->is_receiver ? find_source(a) : find_target(a);
    case CONSUMING:
        return consuming(a);
    default:
        return identified(a);
    }
}
