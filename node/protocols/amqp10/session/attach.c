/* The attach frame: the link that it asks for, its address, and the answer. */
#include "node/protocols/amqp10/session/attach.h"

#include "node/protocols/amqp10/session/activemq.h"
#include "node/protocols/amqp10/session/subscription.h"
#include "node/protocols/common/client_selector.h"
#include "node/protocols/rules/object_budget.h"
#include "router/dead_letter_queue.h"
#include "router/jms.h"

/* --- The answer --- */

/* An absent `node` refuses the link. */
static void send_attach(const struct attaching *a, struct slice node, struct slice properties)
{
    const struct amqp10_link *link = a->link;
    bool incoming = amqp10_link_is_incoming(link);
    struct amqp10_performative p = {
        .code = AMQP10_ATTACH,
        .attach = {.name = a->frame->name,
                   .handle = link->handle,
                   .is_receiver = incoming,
                   .snd_settle_mode = link->settle_mode,
                   .rcv_settle_mode = a->frame->rcv_settle_mode,
                   .source = incoming ? a->frame->source : node,
                   .target = incoming ? node : a->frame->target,
                   .initial_delivery_count = {!incoming, 0},
                   .max_message_size = incoming ? a->c->principal.settings->message_size_max : link->message_size_max,
                   .properties = properties}};
    amqp10_send(a->c, link->session->number, &p);
}

enum amqp10_progress amqp10_attach_refuse(const struct attaching *a, struct amqp10_fault fault)
{
    send_attach(a, (struct slice){0}, NO_PROPERTIES);
    return amqp10_link_detach(a->link, fault);
}

enum amqp10_progress amqp10_attach_accept(const struct attaching *a, struct slice properties)
{
    struct amqp10_link *link = a->link;
    struct buf node = {0};
    amqp10_terminus_put_answer(&node, link, &a->node);
    send_attach(a, buf_slice(&node), properties);
    buf_close(&node);
    if (link->state != AMQP10_ATTACHING) return AMQP10_DONE; /* Its queue has gone meanwhile. */
    link->state = AMQP10_ATTACHED;
    amqp10_session_adjust_window(link->session);
    if (amqp10_link_is_incoming(link)) amqp10_link_grant_credit(link);
    else amqp10_consumer_flush_flow(link);
    return AMQP10_DONE;
}

/* --- The arguments of its queue --- */

bool amqp10_attach_names_jms_queue(const struct attaching *a)
{
    const struct amqp10_address *node = &a->link->node;
    return amqp10_symbols_have(a->node.capabilities, "queue") ||
           (node->has_conventions && node->is_bare && node->kind == AMQP10_ADDRESS_QUEUE);
}

void amqp10_attach_put_arguments(const struct attaching *a, struct buf *arguments)
{
    if (a->link->node.is_jms_topic || amqp10_attach_names_jms_queue(a) ||
        amqp10_symbols_have(a->node.capabilities, "temporary-queue"))
        amqp_table_put_bool(arguments, JMS_QUEUE_ARGUMENT, true);
    bool is_lasting = a->link->node.is_jms_topic ? a->link->subscription.is_durable
                                                 : amqp10_attach_names_jms_queue(a) && !a->node.dynamic;
    if (is_lasting) amqp_table_put_bool(arguments, DEAD_LETTER_QUEUE_ARGUMENT, true);
    if (a->link->node.kind != AMQP10_ADDRESS_EXCHANGE) return;
    if (a->jms.no_local) amqp_table_put_integer(arguments, JMS_NO_LOCAL_KEY, a->link->session->publisher.jms_client);
    client_selector_put(arguments, SUBSCRIPTION_SELECTOR_ARGUMENT, a->jms.selector);
}

/* --- Creating the link --- */

static uint8_t kind_of(const struct attaching *a)
{
    bool is_management = slice_is(a->node.address, "/management");
    if (a->frame->is_receiver) return is_management ? AMQP10_RESPONSES : AMQP10_CONSUMER;
    if (a->node.code == AMQP10_COORDINATOR) return AMQP10_CONTROLLER;
    return is_management ? AMQP10_REQUESTS : AMQP10_PUBLISHER;
}

static struct amqp10_link *create(struct amqp10_session *s, const struct attaching *a)
{
    const struct amqp10_attach *frame = a->frame;
    struct amqp10_link *link = mem_alloc(sizeof *link);
    *link = (struct amqp10_link){.session = s,
                                 .handle = frame->handle,
                                 .kind = kind_of(a),
                                 .settle_mode = frame->snd_settle_mode,
                                 .settles_second = frame->rcv_settle_mode == AMQP10_RECEIVE_SECOND,
                                 .has_jms_filters = a->jms.are_given,
                                 .closed = true,
                                 .delivery_count = frame->is_receiver ? 0 : frame->initial_delivery_count.value,
                                 .message_size_max = frame->max_message_size};
    if (link->kind == AMQP10_RESPONSES) link->settle_mode = AMQP10_SEND_SETTLED;
    if (link->kind == AMQP10_CONSUMER && link->settle_mode == AMQP10_SEND_MIXED)
        link->settle_mode = AMQP10_SEND_UNSETTLED;
    list_init(&link->detaching);
    list_init(&link->queue_credit.changed);
    if (frame->name.size <= AMQP10_LINK_NAME_MAX) buf_set(&link->name, frame->name);
    s->publishers += link->kind == AMQP10_PUBLISHER;
    map_u64_set(&s->links, link->handle, link);
    return link;
}

static bool has_entries(struct slice map)
{
    struct reader r = reader_of(map);
    struct amqp10_value v;
    return amqp10_next(&r, &v) && v.count;
}

/* A temporary topic is only a routing key that nobody else has. */
static enum amqp10_progress read_dynamic(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    uint8_t space[TOPOLOGY_NAME_MAX];
    if (a->node.address.size)
        return amqp10_attach_refuse(a, FAULT(CONDITION_INVALID_FIELD, "a dynamic terminus must not have an address"));
    link->node.kind = AMQP10_ADDRESS_QUEUE;
    if (!amqp10_symbols_have(a->node.capabilities, "temporary-topic")) return amqp10_go_to(a->c, DECLARE);
    buf_set(&link->address, declare_generate_name(&a->c->principal, "/topic/amq.dyn-", space));
    CHECK(!amqp10_address_parse(buf_slice(&link->address), true, &link->node));
    return amqp10_go_to(a->c, link->kind == AMQP10_CONSUMER ? DECLARE : FIND);
}

static enum amqp10_progress read_subscription(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    if (!amqp10_subscription_read(link, a->frame, &a->node))
        return amqp10_attach_refuse(
            a, FAULT(CONDITION_INVALID_FIELD,
                     "the container ID and the subscription's name are too long for a queue's name"));
    if (link->subscription.is_lookup) return amqp10_go_to(a->c, FIND);
    return amqp10_go_to(a->c, amqp10_link_is_subscription(link) ? SUBSCRIBE : DECLARE);
}

void amqp10_report_old_address(struct amqp10_connection *c, struct slice address)
{
    const struct amqp10_settings *settings = c->settings;
    if (c->used_old_address || !settings->on_old_address) return;
    c->used_old_address = true;
    settings->on_old_address(settings->on_old_address_arg, access_user(&c->principal), buf_slice(&c->principal.vhost),
                             address);
}

static enum amqp10_progress choose_node(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    bool is_queue = link->node.kind == AMQP10_ADDRESS_QUEUE && link->node.syntax != ACTIVEMQ_LIST;
    if (is_queue) link->queue_name = link->node.key;
    if (link->kind == AMQP10_CONSUMER && !is_queue) return read_subscription(a);
    return amqp10_go_to(a->c, link->node.declares && is_queue ? DECLARE : FIND);
}

static enum amqp10_progress resolve(const struct attaching *a)
{
    struct refusal refusal;
    enum rule_result result = amqp10_activemq_resolve(a->c, &a->link->node, a->frame->is_receiver, &refusal);
    return result == RULE_DONE ? choose_node(a) : amqp10_attach_hold_up(a, result, &refusal);
}

static enum amqp10_progress read_address(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    bool is_source = link->kind == AMQP10_CONSUMER;
    bool is_topic = amqp10_symbols_have(a->node.capabilities, "topic") ||
                    amqp10_symbols_have(a->node.capabilities, "temporary-topic");
    /* JMS clients do not check the answer, and would consume the messages that they meant to leave to others. */
    const char *reason = amqp10_check_filters(a->node.filter, true);
    if (reason) return amqp10_attach_refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "%s", reason));
    struct refusal refusal;
    if (client_selector_parse(a->jms.selector, NULL, &refusal) != RULE_DONE)
        return amqp10_attach_refuse(a, FAULT(CONDITION_INVALID_FIELD, "%s", refusal_reason(&refusal)));
    if (a->node.dynamic) return read_dynamic(a);
    if (is_source && !a->node.code) return read_subscription(a);
    const char *error = amqp10_address_parse(a->node.address, is_topic, &link->node);
    bool is_queue = link->node.kind == AMQP10_ADDRESS_QUEUE;
    if (!error && is_source && !is_queue && (!link->node.declares || link->node.key_is_subject))
        error = "a source must be /queues/QUEUE";
    if (error)
        return amqp10_attach_refuse(
            a, FAULT(CONDITION_INVALID_FIELD, "invalid address '%.*s': %s", SLICE_ARG(a->node.address), error));
    bool is_jms = is_topic || amqp10_symbols_have(a->node.capabilities, "queue");
    if (link->node.is_version_1 && !is_jms) amqp10_report_old_address(a->c, a->node.address);
    buf_set(&link->address, a->node.address);
    return is_jms ? amqp10_go_to(a->c, RESOLVE) : choose_node(a);
}

static enum amqp10_progress begin(struct amqp10_session *s, struct attaching *a)
{
    const struct amqp10_attach *frame = a->frame;
    if (frame->handle > s->handle_max)
        return amqp10_fail(a->c, FAULT(CONDITION_FRAMING_ERROR,
                                       "link handle value (%u) exceeds maximum link handle value (%u)", frame->handle,
                                       s->handle_max));
    if (a->link)
        return amqp10_session_end(s, FAULT("amqp:session:handle-in-use", "handle %u is already in use", frame->handle));
    if (frame->snd_settle_mode > AMQP10_SEND_MIXED || frame->rcv_settle_mode > AMQP10_RECEIVE_SECOND)
        return amqp10_session_end(s, FAULT(CONDITION_INVALID_FIELD, "invalid settle mode"));
    a->link = create(s, a);
    if (frame->name.size > AMQP10_LINK_NAME_MAX)
        return amqp10_attach_refuse(
            a, FAULT(CONDITION_INVALID_FIELD, "the link's name is longer than %d bytes", AMQP10_LINK_NAME_MAX));
    if (has_entries(frame->unsettled) || frame->incomplete_unsettled)
        return amqp10_attach_refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "links cannot be resumed"));
    struct refusal refusal;
    if (object_admit(&a->c->principal, frame->is_receiver ? OBJECT_CONSUMER : OBJECT_PUBLISHER, &refusal) != RULE_DONE)
        return amqp10_attach_refuse(a, FAULT(CONDITION_LIMIT_EXCEEDED, "%s", refusal_reason(&refusal)));
    if (a->link->kind == AMQP10_PUBLISHER || a->link->kind == AMQP10_CONSUMER) return read_address(a);
    buf_set(&a->link->address, a->node.address);
    return amqp10_attach_accept(a, a->link->kind == AMQP10_CONTROLLER ? NO_PROPERTIES : frame->properties);
}

enum amqp10_progress amqp10_on_attach(struct amqp10_session *s, const struct amqp10_attach *attach)
{
    struct attaching a = {.c = s->connection, .link = map_u64_get(&s->links, attach->handle), .frame = attach};
    bool is_valid = amqp10_terminus_read(attach->is_receiver ? attach->source : attach->target, &a.node);
    if (!is_valid || (a.node.code && attach->is_receiver != (a.node.code == AMQP10_SOURCE)))
        return amqp10_session_end(
            s, FAULT(CONDITION_DECODE_ERROR, "invalid %s", attach->is_receiver ? "source" : "target"));
    a.jms = amqp10_read_jms_filters(a.node.filter);
    if (a.c->request.step == RESOLVE) return resolve(&a);
    return a.c->request.step ? amqp10_attach_continue(&a) : begin(s, &a);
}
