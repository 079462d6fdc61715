/* Links on which the client receives: their consumers and their credit. */
#include "base/utf8.h"
#include "node/formats/amqp10/table.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/rules/arguments.h"
#include "node/queue/machine/credit.h"
#include "node/queue/machine/effect.h"

struct slice amqp10_consumer_tag(const struct amqp10_link *link)
{
    struct slice name = buf_slice(&link->name);
    return name.size && name.size <= TOPOLOGY_NAME_MAX && utf8_is_valid(name) ? name : slice_str("amq.link");
}

void amqp10_consumer_register(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    link->consumer = ++s->connection->last_consumer;
    link->counts = counts_number(&s->counts, link->queue);
    map_u64_set(&s->consumers, link->consumer, link);
}

/* The rules refuse a value that is no integer by the argument's name. */
static void copy_property(struct buf *arguments, const char *argument, struct slice properties, const char *property)
{
    struct amqp10_value v;
    if (!amqp10_fields_find(properties, property, &v) || v.type == AMQP10_NULL) return;
    if (v.type >= AMQP10_UBYTE && v.type <= AMQP10_LONG) amqp10_header_put(arguments, slice_str(argument), &v);
    else amqp_table_put_bool(arguments, argument, false);
}

enum rule_result amqp10_consumer_open(struct amqp10_link *link, const struct queue_record *queue,
                                      struct slice properties, struct refusal *refusal)
{
    struct amqp10_connection *c = link->session->connection;
    struct consumer_arguments arguments;
    const struct activemq_options *options = &link->node.options;
    if (options->priority) amqp_table_put_integer(&link->arguments, "x-priority", options->priority);
    else copy_property(&link->arguments, "x-priority", properties, "rabbitmq:priority");
    copy_property(&link->arguments, "x-consumer-timeout", properties, "rabbitmq:consumer-timeout");
    if (arguments_read_consumer(&c->principal, queue->name, buf_slice(&link->arguments), &arguments, refusal) !=
        RULE_DONE)
        return RULE_REFUSED;
    amqp10_consumer_register(link);
    bool is_exclusive = link->subscription.is_durable && !link->subscription.is_shared;
    struct command_attach command = {.queue = link->queue,
                                     .consumer = link->consumer,
                                     .flags = ATTACH_CREDIT |
                                              (link->settle_mode == AMQP10_SEND_SETTLED ? ATTACH_NO_ACK : 0) |
                                              (is_exclusive ? ATTACH_EXCLUSIVE : 0) |
                                              (options->is_exclusive ? ATTACH_SINGLE_ACTIVE : 0),
                                     .tag = amqp10_consumer_tag(link)};
    amqp10_expect_reply(link->session, queue->name);
    deliveries_attach(&link->session->deliveries, link->group, command, &arguments);
    return RULE_DONE;
}

/* --- Credit --- */

static void mark_changed(struct amqp10_link *link)
{
    struct amqp10_queue_credit *credit = &link->queue_credit;
    credit->answered = false;
    if (list_empty(&credit->changed)) list_append(&link->session->changed_credit, &credit->changed);
}

/* Attaching a subscription by its name checks only its queue, so that a user who has lost the topic can still
 * unsubscribe. Receiving needs the topic too. A refusal of the whole connection is left to its next check. */
static void recheck(const struct amqp10_link *link)
{
    struct amqp10_connection *c = link->session->connection;
    struct refusal refusal;
    (void)access_recheck(&c->principal, c->conn.now_ms, &refusal);
}

/* Part 2.6.7 of the standard: the deliveries that the client had not seen yet have used some of its credit. */
static void take_flow(struct amqp10_link *link, const struct amqp10_flow *flow)
{
    uint32_t in_flight = link->delivery_count - flow->delivery_count.value, given = flow->link_credit.value;
    if (link->subscription.is_lookup && !link->delivery_count && !link->credit && given) recheck(link);
    if (flow->link_credit.present && link->state != AMQP10_DETACHING) link->credit = given > in_flight ? given - in_flight : 0;
    link->drain = flow->drain;
    link->owes_flow |= flow->drain || flow->echo;
    link->queue_credit.answered = false;
}

static void note_end_of_stream(struct amqp10_reader *reader, const struct backend_reply *reply)
{
    buf_set(&reader->seek_reply, reply->text);
    reader->end = reply->result.position.offset;
}

/* A reader does not notice the end of its stream by itself, because it waits there for the next message. */
static enum amqp10_progress find_end_of_stream(struct amqp10_link *link)
{
    struct amqp10_connection *c = link->session->connection;
    struct refusal refusal;
    if (!c->request.step) {
        amqp10_expect_reply(link->session, amqp10_name_slice(&link->queue_name));
        c->backend->stream_end(c->backend->self, link->session->channel, link->group, link->queue, false);
        return amqp10_go_to(c, 1);
    }
    if (amqp10_read_reply(c, false, &refusal) == RULE_DONE) note_end_of_stream(link->reader, &c->request.reply);
    else if (!amqp10_fail_if_fatal(c, &refusal)) amqp10_link_lose_queue(link);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_consumer_on_flow(struct amqp10_link *link, const struct amqp10_flow *flow)
{
    struct amqp10_request *request = &link->session->connection->request;
    if (amqp10_link_reads_stream(link) && (flow->drain || flow->echo || request->step)) {
        enum amqp10_progress progress = find_end_of_stream(link);
        if (progress != AMQP10_DONE) return progress;
    }
    take_flow(link, flow);
    if (link->kind == AMQP10_RESPONSES) amqp10_flush_responses(link);
    else if (!link->reader) mark_changed(link);
    return AMQP10_DONE;
}

void amqp10_consumer_flush_flow(struct amqp10_link *link)
{
    if (!link->owes_flow || !link->queue_credit.answered || link->waiting || !amqp10_link_is_open(link)) return;
    link->owes_flow = false;
    if (link->drain) {
        link->delivery_count += link->credit;
        link->credit = 0;
    }
    amqp10_send_flow(link->session, link);
}

void amqp10_flush_credit(struct amqp10_session *s)
{
    const struct backend *backend = s->connection->backend;
    while (s->channel && !list_empty(&s->changed_credit)) {
        struct amqp10_link *link = LIST_ITEM(s->changed_credit.next, struct amqp10_link, queue_credit.changed);
        struct amqp10_queue_credit *credit = &link->queue_credit;
        list_remove(&credit->changed);
        if (!amqp10_link_is_open(link)) continue;
        if (!++credit->request) credit->request = 1;
        struct command_credit command = {link->consumer, credit->request, credit->seen + link->credit, link->drain};
        backend->credit(backend->self, s->channel, link->group, &command);
    }
}

static struct amqp10_link *find_consumer(struct session *session, uint16_t channel, uint32_t id)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    return s ? map_u64_get(&s->consumers, id) : NULL;
}

void amqp10_credit(struct session *session, uint16_t channel, const struct session_credit *state)
{
    struct amqp10_link *link = find_consumer(session, channel, state->consumer);
    if (!link || link->group != state->group) return;
    struct amqp10_queue_credit *credit = &link->queue_credit;
    if (state->single_active && (!credit->single_active || credit->active != state->active)) link->owes_flow = true;
    credit->single_active = state->single_active;
    credit->active = state->active;
    credit->answered = state->request == credit->request && list_empty(&credit->changed);
    link->available = state->available < UINT32_MAX ? (uint32_t)state->available : UINT32_MAX;
    if (state->delivered > credit->seen) { /* The deliveries that never arrived have not used the client's credit. */
        credit->seen = state->delivered;
        mark_changed(link);
    }
    amqp10_consumer_flush_flow(link);
}

/* --- Cancellation by the broker --- */

void amqp10_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                               uint64_t timeout_ms)
{
    struct amqp10_link *link = find_consumer(session, channel, id);
    struct amqp10_session *s = amqp10_session_of(session, channel);
    if (s && timeout_ms) amqp10_transactions_time_out(s, id); /* A transaction outlives the link. */
    if (!link || link->group != group || link->state >= AMQP10_DETACHING) return;
    if (!timeout_ms) {
        amqp10_link_lose_queue(link);
        return;
    }
    struct slice queue = amqp10_name_slice(&link->queue_name);
    if (timeout_ms == CANCELLED_FOR_ANNOTATIONS)
        amqp10_link_detach(link, FAULT(CONDITION_LIMIT_EXCEEDED,
                                       "queue '%.*s' has no memory for more annotations, so it has refused an outcome "
                                       "and released the link's deliveries; attach again",
                                       SLICE_ARG(queue)));
    else
        amqp10_link_detach(link, FAULT(CONDITION_LIMIT_EXCEEDED,
                                       "a message from queue '%.*s' was not settled within the consumer timeout of %llu ms",
                                       SLICE_ARG(queue), (unsigned long long)timeout_ms));
    link->timed_out = true;
}

void amqp10_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue),
                             void *arg)
{
    LIST_FOR(&amqp10_connection_of(session)->turns, turn) {
        struct amqp10_link *link;
        uint64_t id;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->consumers, &at, &id));)
            if (gone(arg, link->group, link->queue)) amqp10_link_lose_queue(link);
    }
}
