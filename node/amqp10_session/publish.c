/* A message from a publisher: where it goes, and why it may be refused. */
#include "node/amqp10/operand.h"
#include "node/amqp10_session/internal.h"

enum rule_result amqp10_prepare(struct amqp10_session *s, struct slice exchange, struct slice key, bool transactional,
                                struct publish_plan *plan, struct refusal *refusal)
{
    const struct amqp10_received *m = &s->connection->received;
    struct publish_request request = {.exchange = exchange,
                                      .routing_key = key,
                                      .properties = m->properties,
                                      .body = m->body,
                                      .envelope = m->envelope,
                                      .brief = &m->brief,
                                      .transactional = transactional};
    return publish_prepare(&s->publisher, &request, s->connection->now_ms, plan, refusal);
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
    if ((brief->flags & AMQP_HAS_USER_ID) && !access_may_claim_user(&c->principal, brief->user_id))
        fault.condition = CONDITION_UNAUTHORIZED;
    return refuse(link, fault);
}

/* A JMS producer without a destination says in an annotation what kind of name `to` is. */
static bool is_for_jms_topic(const struct amqp10_received *m)
{
    enum { JMS_TOPIC = 1, JMS_TEMPORARY_TOPIC = 3 };
    struct operand kind;
    operand_find(m->message.message_annotations, slice_str("x-opt-jms-dest"), &kind);
    return kind.kind == OPERAND_INTEGER && (kind.integer == JMS_TOPIC || kind.integer == JMS_TEMPORARY_TOPIC);
}

/* Returns NULL if it has refused the message. The result may be `space`. */
static const struct amqp10_address *find_address(struct amqp10_link *link, struct amqp10_address *space)
{
    const struct amqp10_received *m = &link->session->connection->received;
    const char *error = NULL;
    if (link->node.kind == AMQP10_ADDRESS_ANONYMOUS)
        error =
            m->to.size ? amqp10_address_parse(m->to, is_for_jms_topic(m), space) : "a link without an address needs it";
    else if (link->node.key_is_subject) *space = link->node;
    else return &link->node;
    if (error) refuse(link, FAULT(CONDITION_INVALID_FIELD, "invalid property to '%.*s': %s", SLICE_ARG(m->to), error));
    else if (!space->key_is_subject || amqp10_name_set(&space->key, m->subject)) return space;
    else refuse(link, FAULT(CONDITION_INVALID_FIELD, "the subject is too long for a routing key"));
    return NULL;
}

static void hold(struct amqp10_link *link, const struct amqp10_address *to, bool is_routed, struct slice payload)
{
    struct amqp10_session *s = link->session;
    struct amqp10_transaction *t = map_u64_get(&s->transactions, link->arrival.transaction);
    if (!t) {
        amqp10_arrival_reject(link, FAULT("amqp:transaction:unknown-id", "the session has no such transaction"));
    } else if (!is_routed && !to->is_jms_topic) {
        amqp10_transaction_doom(s, link->arrival.transaction, "a message has no queue");
        amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_RELEASED});
    } else if (amqp10_transaction_hold_message(t, to, payload)) {
        amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    } else {
        amqp10_arrival_reject(link,
                              FAULT(CONDITION_LIMIT_EXCEEDED, "the open transactions would hold more than %d bytes",
                                    AMQP10_TRANSACTION_BYTES_MAX));
    }
}

enum amqp10_progress amqp10_on_message(struct amqp10_link *link, struct slice payload)
{
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    enum amqp10_receive_result received = amqp10_receive(&c->received, payload);
    if (received == AMQP10_RECEIVE_MALFORMED)
        return amqp10_session_end(s, (struct amqp10_fault){CONDITION_DECODE_ERROR, c->received.error});
    if (received != AMQP10_RECEIVED) {
        const char *condition =
            received == AMQP10_RECEIVE_TOO_LARGE ? CONDITION_SIZE_EXCEEDED : CONDITION_INVALID_FIELD;
        return refuse(link, (struct amqp10_fault){condition, c->received.error});
    }
    struct amqp10_address space;
    const struct amqp10_address *to = find_address(link, &space);
    if (!to) return AMQP10_DONE;

    struct publish_plan plan;
    struct refusal refusal;
    enum rule_result result = amqp10_prepare(s, amqp10_name_slice(&to->exchange), amqp10_name_slice(&to->key),
                                             link->arrival.transactional, &plan, &refusal);
    if (result != RULE_DONE) return result == RULE_WAIT ? amqp10_wait(c) : refuse_by_rule(link, &refusal);
    plan.message.mandatory = !link->arrival.settled && !to->is_jms_topic;
    if (link->arrival.transactional) hold(link, to, !route_goes_nowhere(plan.message.route), payload);
    else amqp10_publish(s, &plan.message, link, NULL);
    publish_plan_close(&plan);
    return AMQP10_DONE;
}
