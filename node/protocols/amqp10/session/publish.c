/* A message from a publisher: where it goes, and why it may be refused. */
#include "node/formats/amqp10/operand.h"
#include "node/protocols/amqp10/session/activemq.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/transaction.h"
#include "router/dead_letter_queue.h"
#include "router/jms.h"

enum { DECLARE_QUEUE = 1, QUEUE_DECLARED, BIND_VIRTUAL, QUEUE_READY, PUBLISH };
enum { NOT_JMS = -1, JMS_QUEUE, JMS_TOPIC, JMS_TEMPORARY_QUEUE, JMS_TEMPORARY_TOPIC };

/* The header that is made from a timestamp has only seconds. */
static uint64_t read_delivery_time_ms(const struct amqp10_received *m)
{
    struct operand value;
    if (!m->message.message_annotations.size) return 0;
    operand_find(m->message.message_annotations, slice_str("x-opt-delivery-time"), &value);
    return value.kind == OPERAND_INTEGER && value.integer > 0 ? (uint64_t)value.integer : 0;
}

enum rule_result amqp10_prepare(struct amqp10_session *s, struct slice exchange, struct slice key, bool is_list,
                                bool is_jms, bool transactional, const struct activemq_schedule *schedule, struct publish_plan *plan,
                                struct refusal *refusal)
{
    const struct amqp10_received *m = &s->connection->received;
    struct publish_request request = {.exchange = exchange,
                                      .routing_key = key,
                                      .properties = m->properties,
                                      .body = m->body,
                                      .envelope = m->envelope,
                                      .brief = &m->brief,
                                      .transactional = transactional,
                                      .delivery_time_ms = read_delivery_time_ms(m),
                                      .is_topic = is_jms,
                                      .is_relayed = amqp10_shovel_id(s->connection) != 0};
    uint64_t now_ms = s->connection->conn.now_ms;
    struct activemq_name list = {key, exchange.size > 0};
    if (schedule) activemq_schedule_apply(schedule, &request);
    return is_list ? activemq_prepare(&s->publisher, slice_str(AMQP10_TOPIC_EXCHANGE), list, request, now_ms, plan, refusal)
                   : publish_prepare(&s->publisher, &request, now_ms, plan, refusal);
}

/* The next message on an anonymous link may have another address, so only a link with an address is detached. */
static enum amqp10_progress refuse(struct amqp10_link *link, struct amqp10_fault fault)
{
    amqp10_arrival_reject(link, fault);
    return link->node.kind == AMQP10_ADDRESS_ANONYMOUS ? AMQP10_DONE : amqp10_link_detach(link, fault);
}

static enum amqp10_progress refuse_by_rule(struct amqp10_link *link, const struct refusal *refusal)
{
    struct amqp10_connection *c = link->session->connection;
    const struct amqp_properties_brief *brief = &c->received.brief;
    struct amqp10_fault fault = amqp10_fault_of(refusal);
    if (amqp10_fail_if_fatal(c, refusal)) return AMQP10_DONE;
    if (refusal->code == REFUSED_NOT_IMPLEMENTED) return amqp10_arrival_reject(link, fault); /* Others may be fine. */
    if ((brief->flags & AMQP_HAS_USER_ID) && !access_may_claim_user(&c->principal, brief->user_id))
        fault.condition = CONDITION_UNAUTHORIZED;
    return refuse(link, fault);
}

/* A JMS producer without a destination says in an annotation what kind of name `to` is. */
static operand_integer read_jms_kind(const struct amqp10_received *m)
{
    struct operand kind;
    operand_find(m->message.message_annotations, slice_str("x-opt-jms-dest"), &kind);
    return kind.kind == OPERAND_INTEGER ? kind.integer : NOT_JMS;
}

static const char *parse_to(struct amqp10_connection *c, struct amqp10_address *to)
{
    const struct amqp10_received *m = &c->received;
    if (!m->to.size) return "a link without an address needs it";
    operand_integer kind = read_jms_kind(m);
    const char *error = amqp10_address_parse(m->to, kind == JMS_TOPIC || kind == JMS_TEMPORARY_TOPIC, to);
    to->declares &= kind == JMS_QUEUE || kind == JMS_TOPIC;
    if (!error && to->is_version_1 && kind == NOT_JMS) amqp10_report_old_address(c, m->to);
    return error;
}

/* The meaning of a topic such as "London,UK" changes with its subscriptions. */
static bool has_ambiguous_topic(const struct amqp10_link *link)
{
    const struct amqp10_address *node = &link->node;
    struct slice name = buf_slice(&link->address);
    return node->has_conventions && node->is_bare && node->exchange.size &&
           (activemq_is_list(name) || activemq_has_options(name));
}

static bool resolves_each_message(const struct amqp10_link *link)
{
    const struct amqp10_connection *c = link->session->connection;
    if (link->node.kind != AMQP10_ADDRESS_ANONYMOUS) return has_ambiguous_topic(link);
    return read_jms_kind(&c->received) != NOT_JMS && !amqp10_shovel_id(c);
}

/* Returns NULL if it has refused the message. The result may be `space`. */
static const struct amqp10_address *find_address(struct amqp10_link *link, struct amqp10_address *space)
{
    const struct amqp10_received *m = &link->session->connection->received;
    const char *error = NULL;
    if (link->node.kind == AMQP10_ADDRESS_ANONYMOUS) error = parse_to(link->session->connection, space);
    else if (has_ambiguous_topic(link)) error = amqp10_address_parse(buf_slice(&link->address), true, space);
    else if (link->node.key_is_subject) *space = link->node;
    else return &link->node;
    if (error) refuse(link, FAULT(CONDITION_INVALID_FIELD, "invalid property to '%.*s': %s", SLICE_ARG(m->to), error));
    else if (!space->key_is_subject || amqp10_name_set(&space->key, m->subject)) return space;
    else refuse(link, FAULT(CONDITION_INVALID_FIELD, "the subject is too long for a routing key"));
    return NULL;
}

/* Returns the name of a queue that has to be declared for this message. Its data is NULL if there is none. */
static struct slice find_missing_queue(const struct amqp10_link *link, const struct amqp10_address *to)
{
    const struct principal *p = &link->session->connection->principal;
    struct activemq_name name = amqp10_address_name(to), part;
    if (to->syntax != ACTIVEMQ_LIST) {
        bool declares = to != &link->node && to->kind == AMQP10_ADDRESS_QUEUE && to->declares;
        return declares && !access_find_queue(p, name.text) ? name.text : (struct slice){0};
    }
    while (activemq_next_part(&name, &part))
        if (!part.is_topic && !access_find_queue(p, part.text)) return part.text;
    return (struct slice){0};
}

/* A producer without a destination, or with a list of them, declares a JMS queue as others do when they attach. */
static enum amqp10_progress declare_jms_queue(struct amqp10_link *link, struct slice name)
{
    struct amqp10_connection *c = link->session->connection;
    struct queue_request request = {.name = name, .durable = true, .keep_line_breaks = true};
    struct declare_plan plan;
    struct refusal refusal;
    if (access_when_current(&c->principal, RULE_DONE) == RULE_WAIT) return amqp10_wait(c);
    struct buf arguments = {0};
    amqp_table_put_bool(&arguments, JMS_QUEUE_ARGUMENT, true);
    amqp_table_put_bool(&arguments, DEAD_LETTER_QUEUE_ARGUMENT, true);
    request.arguments = buf_slice(&arguments);
    enum rule_result result =
        amqp10_submit(link->session, declare_queue(&c->principal, &request, &plan, &refusal), &plan);
    buf_close(&arguments);
    if (result == RULE_DONE) return amqp10_go_to(c, QUEUE_DECLARED);
    return result == RULE_WAIT ? amqp10_wait(c) : refuse_by_rule(link, &refusal);
}

static enum amqp10_progress jms_queue_declared(struct amqp10_link *link, const struct amqp10_address *to)
{
    struct amqp10_connection *c = link->session->connection;
    struct refusal refusal;
    if (amqp10_read_reply(c, false, &refusal) != RULE_DONE) return refuse_by_rule(link, &refusal);
    link->session->stats.queues_declared++;
    link->session->stats.queues_created += c->request.reply.created;
    return amqp10_go_to(c, to->has_conventions && to->is_bare ? BIND_VIRTUAL : QUEUE_READY);
}

/* The new queue of a virtual topic collects messages before it has a consumer. */
static enum amqp10_progress bind_virtual(struct amqp10_link *link)
{
    struct amqp10_connection *c = link->session->connection;
    struct amqp10_name queue = c->request.name; /* Submitting the plan overwrites the original. */
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result = activemq_plan_virtual(&c->principal, slice_str(AMQP10_TOPIC_EXCHANGE),
                                                    amqp10_name_slice(&queue), space, &plan, &refusal);
    if (amqp10_submit(link->session, result, &plan) == RULE_DONE) return amqp10_go_to(c, QUEUE_READY);
    return result == RULE_WAIT ? amqp10_wait(c) : refuse_by_rule(link, &refusal);
}

static enum amqp10_progress jms_queue_ready(struct amqp10_link *link, const struct amqp10_address *to)
{
    struct amqp10_connection *c = link->session->connection;
    struct refusal refusal;
    if (amqp10_read_reply(c, false, &refusal) != RULE_DONE) return refuse_by_rule(link, &refusal);
    bool has_more = to->syntax == ACTIVEMQ_LIST && ++c->request.part < UINT8_MAX; /* No list has that many parts. */
    return amqp10_go_to(c, has_more ? DECLARE_QUEUE : PUBLISH);
}

static void hold(struct amqp10_link *link, const struct amqp10_address *to, bool is_routed, struct slice payload)
{
    struct amqp10_session *s = link->session;
    struct amqp10_transaction *t = map_u64_get(&s->transactions, link->arrival.transaction);
    if (!t) {
        amqp10_arrival_reject(link, FAULT("amqp:transaction:unknown-id", "the session has no such transaction"));
    } else if (!is_routed && !amqp10_transaction_may_drop(to)) {
        amqp10_transaction_doom(s, link->arrival.transaction, "a message has no queue");
        amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_RELEASED});
    } else if (amqp10_transaction_hold_message(t, to, payload)) {
        amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    } else if (amqp10_transaction_lacks_memory(t)) {
        amqp10_arrival_reject(link, FAULT(CONDITION_LIMIT_EXCEEDED, TRANSACTION_NO_MEMORY));
    } else {
        amqp10_arrival_reject(link,
                              FAULT(CONDITION_LIMIT_EXCEEDED, "the open transactions would hold more than %d bytes",
                                    TRANSACTION_BYTES_MAX));
    }
}

/* A shovel repeats a refused message, so its ports are ordered (node/queue/machine/link_port.h), which spares the other
 * queues a second copy. It has no frame to end their refusals, but repeats nothing until it has all outcomes. */
static void resume_shovel(struct amqp10_session *s)
{
    const struct backend *backend = s->connection->backend;
    if (confirms_outstanding(&s->publisher.confirms)) return;
    backend->link(backend->self, s->channel, amqp10_shovel_id(s->connection), true);
    s->shovel_must_resume = false;
    s->publisher.retries = true;
}

static enum amqp10_progress refuse_received(struct amqp10_link *link, enum amqp10_receive_result result)
{
    const char *error = link->session->connection->received.error;
    if (result == AMQP10_RECEIVE_MALFORMED)
        return amqp10_session_end(link->session, (struct amqp10_fault){CONDITION_DECODE_ERROR, error});
    const char *condition = result == AMQP10_RECEIVE_TOO_LARGE ? CONDITION_SIZE_EXCEEDED : CONDITION_INVALID_FIELD;
    return refuse(link, (struct amqp10_fault){condition, error});
}

/* Publishes the message in the connection's `received`, for which a transaction holds `payload`. */
static enum amqp10_progress publish(struct amqp10_link *link, const struct amqp10_address *to, struct slice payload,
                                    const struct activemq_schedule *schedule)
{
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    if (s->shovel_must_resume && !link->arrival.settled && !link->arrival.transactional) resume_shovel(s);
    bool checks_size = s->publisher.retries; /* The check resets it. */
    struct publish_plan plan;
    struct refusal refusal;
    enum rule_result result =
        amqp10_prepare(s, amqp10_name_slice(&to->exchange), amqp10_name_slice(&to->key), to->syntax == ACTIVEMQ_LIST,
                       to->is_jms_topic, link->arrival.transactional, schedule, &plan, &refusal);
    if (result == RULE_REFUSED && checks_size && !s->publisher.retries) { /* Smaller messages may follow. */
        amqp10_arrival_reject(link, amqp10_fault_of(&refusal));
        return AMQP10_DONE;
    }
    if (result != RULE_DONE) return result == RULE_WAIT ? amqp10_wait(c) : refuse_by_rule(link, &refusal);
    plan.message.mandatory = !link->arrival.settled && !to->is_jms_topic;
    if (link->arrival.transactional) hold(link, to, !route_goes_nowhere(plan.message.route), payload);
    else amqp10_publish(s, &plan.message, link, NULL);
    publish_plan_close(&plan);
    return AMQP10_DONE;
}

/* A delay begins with the send, but a message begins to recur with the commit, which reads the properties again. */
static enum amqp10_progress publish_with_conventions(struct amqp10_link *link, const struct amqp10_address *to,
                                                     struct slice payload)
{
    struct amqp10_connection *c = link->session->connection;
    struct amqp10_scheduled scheduled = {0};
    struct refusal refusal;
    if (amqp10_activemq_schedule(c, payload, &scheduled, &refusal) != RULE_DONE) return refuse_by_rule(link, &refusal);
    if (!scheduled.payload.size) return publish(link, to, payload, &scheduled.schedule);
    enum amqp10_receive_result received = amqp10_receive(&c->received, buf_slice(&scheduled.payload));
    if (scheduled.schedule.delay_ms) payload = buf_slice(&scheduled.payload);
    enum amqp10_progress progress =
        received == AMQP10_RECEIVED ? publish(link, to, payload, &scheduled.schedule) : refuse_received(link, received);
    amqp10_scheduled_close(&scheduled);
    return progress;
}

enum amqp10_progress amqp10_on_message(struct amqp10_link *link, struct slice payload)
{
    struct amqp10_connection *c = link->session->connection;
    enum amqp10_receive_result received = amqp10_receive(&c->received, payload);
    if (received != AMQP10_RECEIVED) return refuse_received(link, received);
    struct amqp10_address space;
    const struct amqp10_address *to = find_address(link, &space);
    if (!to) return AMQP10_DONE;
    struct refusal refusal;
    enum rule_result result = resolves_each_message(link) ? amqp10_activemq_resolve(c, &space, false, &refusal) : RULE_DONE;
    if (result != RULE_DONE) return result == RULE_WAIT ? amqp10_wait(c) : refuse_by_rule(link, &refusal);
    if (c->request.step == QUEUE_DECLARED) return jms_queue_declared(link, to);
    if (c->request.step == BIND_VIRTUAL) return bind_virtual(link);
    if (c->request.step == QUEUE_READY) return jms_queue_ready(link, to);
    struct slice missing = c->request.step == DECLARE_QUEUE ? find_missing_queue(link, to) : (struct slice){0};
    if (missing.data) return declare_jms_queue(link, missing);
    return to->has_conventions ? publish_with_conventions(link, to, payload) : publish(link, to, payload, NULL);
}
