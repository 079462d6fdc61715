/* Attaching a link: its address, the queue that it may create, and the answer. */
#include "node/amqp10_session/subscription.h"

enum { CREATE, DECLARE, DECLARED, SUBSCRIBE, REPLACED, BIND, BOUND, FIND, CONSUMING, IDENTIFIED };
enum { SUBSCRIBE_ATTEMPTS_MAX = 100 };

#define NO_PROPERTIES ((struct slice){0})

/* An attach frame that is being processed. `node` is the terminus at the broker's end. */
struct attaching {
    struct amqp10_connection *c;
    struct amqp10_link *link;
    const struct amqp10_attach *frame;
    struct amqp10_terminus node;
};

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
                   .rcv_settle_mode = incoming ? AMQP10_RECEIVE_FIRST : a->frame->rcv_settle_mode,
                   .source = incoming ? a->frame->source : node,
                   .target = incoming ? node : a->frame->target,
                   .initial_delivery_count = {!incoming, 0},
                   .max_message_size = incoming ? a->c->principal.settings->message_size_max : link->message_size_max,
                   .properties = properties}};
    amqp10_send(a->c, link->session->number, &p);
}

static enum amqp10_progress refuse(const struct attaching *a, struct amqp10_fault fault)
{
    send_attach(a, (struct slice){0}, NO_PROPERTIES);
    return amqp10_link_detach(a->link, fault);
}

/* For any result but RULE_DONE. */
static enum amqp10_progress hold_up(const struct attaching *a, enum rule_result result, const struct refusal *refusal)
{
    if (result == RULE_WAIT) return amqp10_wait(a->c);
    return amqp10_fail_if_fatal(a->c, refusal) ? AMQP10_DONE : refuse(a, amqp10_fault_of(refusal));
}

/* `properties` are encoded, or absent. */
static enum amqp10_progress accept_link(const struct attaching *a, struct slice properties)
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
        return refuse(a, FAULT(CONDITION_INVALID_FIELD, "a dynamic terminus must not have an address"));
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
        return refuse(a, FAULT(CONDITION_INVALID_FIELD,
                               "the container ID and the subscription's name are too long for a queue's name"));
    if (link->subscription.is_lookup) return amqp10_go_to(a->c, FIND);
    return amqp10_go_to(a->c, amqp10_link_is_subscription(link) ? SUBSCRIBE : DECLARE);
}

static enum amqp10_progress read_address(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    bool is_source = link->kind == AMQP10_CONSUMER;
    bool is_topic = amqp10_symbols_have(a->node.capabilities, "topic") ||
                    amqp10_symbols_have(a->node.capabilities, "temporary-topic");
    /* JMS clients do not check the answer, and would consume the messages that they meant to leave to others. */
    const char *filter = amqp10_terminus_find_jms_filter(&a->node);
    if (filter) return refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "JMS %s are not supported", filter));
    if (a->node.dynamic) return read_dynamic(a);
    if (is_source && !a->node.code) return read_subscription(a);
    const char *error = amqp10_address_parse(a->node.address, is_topic, &link->node);
    bool is_queue = link->node.kind == AMQP10_ADDRESS_QUEUE;
    if (!error && is_source && !is_queue && (!link->node.declares || link->node.key_is_subject))
        error = "a source must be /queues/QUEUE";
    if (error)
        return refuse(a,
                      FAULT(CONDITION_INVALID_FIELD, "invalid address '%.*s': %s", SLICE_ARG(a->node.address), error));
    buf_set(&link->address, a->node.address);
    if (is_queue) link->queue_name = link->node.key;
    if (is_source && !is_queue) return read_subscription(a);
    return amqp10_go_to(a->c, link->node.declares && is_queue ? DECLARE : FIND);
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
        return refuse(a,
                      FAULT(CONDITION_INVALID_FIELD, "the link's name is longer than %d bytes", AMQP10_LINK_NAME_MAX));
    if (has_entries(frame->unsettled) || frame->incomplete_unsettled)
        return refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "links cannot be resumed"));
    if (a->link->kind == AMQP10_PUBLISHER || a->link->kind == AMQP10_CONSUMER) return read_address(a);
    buf_set(&a->link->address, a->node.address);
    return accept_link(a, a->link->kind == AMQP10_CONTROLLER ? NO_PROPERTIES : frame->properties);
}

/* --- Queues that attaching creates --- */

/* Starts again because the subscription's queue has been deleted, for example as its last member left. */
static enum amqp10_progress subscribe_again(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    if (link->consumer) map_u64_remove(&link->session->consumers, link->consumer);
    link->consumer = 0;
    buf_clear(&link->arguments);
    if (++link->subscription.attempts < SUBSCRIBE_ATTEMPTS_MAX)
        return amqp10_go_to(a->c, link->subscription.is_lookup ? FIND : SUBSCRIBE);
    return refuse(a, FAULT(CONDITION_RESOURCE_DELETED, "queue '%.*s' is being deleted; try again",
                           SLICE_ARG(amqp10_name_slice(&link->queue_name))));
}

/* For any result but RULE_DONE of a step that needs the link's queue. */
static enum amqp10_progress hold_up_for_queue(const struct attaching *a, enum rule_result result,
                                              const struct refusal *refusal)
{
    bool creates = amqp10_link_is_subscription(a->link) && !a->link->subscription.is_lookup;
    if (creates && result == RULE_REFUSED && refusal->code == REFUSED_NOT_FOUND) return subscribe_again(a);
    return hold_up(a, result, refusal);
}

static enum rule_result plan_queue(const struct attaching *a, struct declare_plan *plan, struct refusal *refusal)
{
    struct principal *p = &a->c->principal;
    bool is_source = a->link->kind == AMQP10_CONSUMER;
    struct queue_request request = {.name = amqp10_name_slice(&a->link->queue_name), .keep_line_breaks = true};
    if (request.name.size) {
        /* The terminus of a JMS queue is never durable, but its persistent messages must survive a restart. */
        request.durable = a->node.durable || amqp10_symbols_have(a->node.capabilities, "queue");
        return declare_queue(p, &request, plan, refusal);
    }
    if (is_source && a->node.dynamic && amqp10_symbols_have(a->node.capabilities, "rabbitmq:volatile-queue")) {
        declare_reply_queue(p, plan);
        return RULE_DONE;
    }
    request.exclusive = true;
    request.auto_delete = is_source;
    if (a->node.dynamic) request.generated_prefix = "amq.dyn-";
    return declare_queue(p, &request, plan, refusal);
}

/* A named queue that exists is used as it is, whatever its arguments. */
static enum amqp10_progress declare(const struct attaching *a)
{
    struct principal *p = &a->c->principal;
    struct slice name = amqp10_name_slice(&a->link->queue_name);
    struct declare_plan plan;
    struct refusal refusal;
    if (name.size && topology_queue(access_topology(p), access_vhost(p), name)) return amqp10_go_to(a->c, FIND);
    if (name.size && access_when_current(p, RULE_DONE) == RULE_WAIT) return amqp10_wait(a->c);
    enum rule_result result = amqp10_submit(a->link->session, plan_queue(a, &plan, &refusal), &plan);
    return result == RULE_DONE ? amqp10_go_to(a->c, DECLARED) : hold_up(a, result, &refusal);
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
    return amqp10_go_to(a->c, FIND);
}

static enum amqp10_progress subscribe(const struct attaching *a)
{
    struct buf arguments = {0};
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result = amqp10_subscription_plan(a->link, &arguments, &plan, &refusal);
    uint8_t next = plan.action == DECLARE_NOTHING ? BIND : plan.delete_flags ? REPLACED : DECLARED;
    amqp10_submit(a->link->session, result, &plan);
    buf_close(&arguments);
    return result == RULE_DONE ? amqp10_go_to(a->c, next) : hold_up(a, result, &refusal);
}

static enum amqp10_progress bind_queue(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    struct binding binding = {.source = amqp10_name_slice(&link->node.exchange),
                              .destination = amqp10_name_slice(&link->queue_name),
                              .routing_key = amqp10_name_slice(&link->node.key)};
    struct declare_plan plan;
    struct refusal refusal;
    const struct queue_record *queue =
        topology_queue(access_topology(&a->c->principal), access_vhost(&a->c->principal), binding.destination);
    link->queue = queue ? queue->id : 0;
    enum rule_result result = declare_binding(&a->c->principal, &binding, false, &plan, &refusal);
    amqp10_submit(link->session, result, &plan);
    return result == RULE_DONE ? amqp10_go_to(a->c, BOUND) : hold_up_for_queue(a, result, &refusal);
}

/* --- Finding the node --- */

static enum amqp10_progress find_target(const struct attaching *a)
{
    struct amqp10_link *link = a->link;
    const struct amqp10_address *node = &link->node;
    struct slice key = amqp10_name_slice(&node->key);
    struct refusal refusal;
    if (node->kind == AMQP10_ADDRESS_ANONYMOUS) return accept_link(a, NO_PROPERTIES);
    const struct queue_record *queue = NULL;
    enum rule_result result =
        publish_check_target(&a->c->principal, amqp10_name_slice(&node->exchange), node->key_is_subject ? NULL : &key,
                             node->kind == AMQP10_ADDRESS_QUEUE ? &queue : NULL, &refusal);
    if (result != RULE_DONE) return hold_up(a, result, &refusal);
    if (queue) link->queue = queue->id;
    return accept_link(a, NO_PROPERTIES);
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
        return refuse(a, FAULT(CONDITION_LIMIT_EXCEEDED, "reached maximum (%u) of consumers per session", max));
    /* As over AMQP 0-9-1, a client needs no permission for its own replies. */
    bool is_own_reply_queue = link->owns_queue && topology_is_reply_queue(name);
    enum rule_result result =
        declare_find_queue(p, name, is_own_reply_queue ? QUEUE_USE_INSPECT : QUEUE_USE_CONSUME, &queue, &refusal);
    if (result != RULE_DONE) return hold_up_for_queue(a, result, &refusal);
    if (link->subscription.is_lookup) {
        buf_set(&link->address, amqp10_subscription_topic(queue));
        if (!link->address.size)
            return refuse(a, FAULT(CONDITION_NOT_FOUND, "queue '%.*s' is not a subscription", SLICE_ARG(name)));
    } else if (amqp10_link_is_subscription(link) && queue->id != link->queue) {
        return subscribe_again(a); /* This is not the queue that was bound. */
    }
    if (!queue->is_log && link->node.kind == AMQP10_ADDRESS_QUEUE && slice_is(a->node.distribution_mode, "copy"))
        return refuse(a, FAULT(CONDITION_NOT_IMPLEMENTED, "only streams can be read without removing their messages"));
    link->queue = queue->id;
    link->group = queue->group;
    if (!queue->is_log) result = amqp10_consumer_open(link, queue, a->frame->properties, &refusal);
    else if (!amqp10_reader_open(link, a->node.filter, &err))
        return refuse(a, FAULT(CONDITION_INVALID_FIELD, "%s", err.text));
    return result == RULE_DONE ? amqp10_go_to(a->c, CONSUMING) : hold_up(a, result, &refusal);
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
    if (link->reader) amqp10_reader_begin(link->reader, &a->c->request.reply);
    if (!link->reader || !amqp10_shovel_id(a->c)) return accept_link(a, NO_PROPERTIES);
    amqp10_expect_reply(link->session, amqp10_name_slice(&link->queue_name));
    a->c->backend->stream_end(a->c->backend->self, link->session->channel, link->group, link->queue, false);
    return amqp10_go_to(a->c, IDENTIFIED);
}

static enum amqp10_progress identified(const struct attaching *a)
{
    struct refusal refusal;
    struct buf properties = {0};
    if (amqp10_read_reply(a->c, false, &refusal) != RULE_DONE) return hold_up(a, RULE_REFUSED, &refusal);
    amqp10_reader_put_identity(&properties, a->link->reader, &a->c->request.reply);
    accept_link(a, buf_slice(&properties));
    buf_close(&properties);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_attach(struct amqp10_session *s, const struct amqp10_attach *attach)
{
    struct attaching a = {.c = s->connection, .link = map_u64_get(&s->links, attach->handle), .frame = attach};
    struct refusal refusal;
    bool is_valid = amqp10_terminus_read(attach->is_receiver ? attach->source : attach->target, &a.node);
    if (!is_valid || (a.node.code && attach->is_receiver != (a.node.code == AMQP10_SOURCE)))
        return amqp10_session_end(
            s, FAULT(CONDITION_DECODE_ERROR, "invalid %s", attach->is_receiver ? "source" : "target"));
    switch (a.c->request.step) {
    case CREATE:
        return begin(s, &a);
    case DECLARE:
        return declare(&a);
    case DECLARED:
        return declared(&a);
    case SUBSCRIBE:
        return subscribe(&a);
    case REPLACED:
        return amqp10_read_reply(a.c, true, &refusal) == RULE_DONE ? subscribe_again(&a)
                                                                   : hold_up(&a, RULE_REFUSED, &refusal);
    case BIND:
        return bind_queue(&a);
    case BOUND:
        return amqp10_read_reply(a.c, false, &refusal) == RULE_DONE ? amqp10_go_to(a.c, FIND)
                                                                    : hold_up_for_queue(&a, RULE_REFUSED, &refusal);
    case FIND:
        return attach->is_receiver ? find_source(&a) : find_target(&a);
    case CONSUMING:
        return consuming(&a);
    default:
        return identified(&a);
    }
}
