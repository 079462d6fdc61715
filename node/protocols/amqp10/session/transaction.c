/* Local transactions, on top of node/protocols/common/transaction.h. Messages are routed at the commit, which checks all of
 * them first, so that most failures can be reported as a rollback. */
#include "node/protocols/amqp10/session/activemq.h"
#include "node/protocols/common/transaction.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/amqp10/session/sections.h"
#include "node/protocols/common/transaction_quota.h"
#include "router/vhost_quota.h"
#include "router/parking.h"

#define CONDITION_ROLLBACK "amqp:transaction:rollback"

enum { CHECK_MESSAGES = 1, COMMIT };

struct amqp10_transaction {
    struct amqp10_link *controller;
    uint64_t number;
    struct transaction
        held; /* A message is: u8 may be unroutable | u8 is a list | short exchange | short routing key | payload */
    struct list deliveries;  /* struct amqp10_unsettled */
    struct transaction_message *checked; /* The last one that the commit has checked. */
};

uint64_t amqp10_transaction_number(struct slice id)
{
    struct reader r = reader_of(id);
    return id.size == sizeof(uint64_t) ? reader_be64(&r) : 0;
}

void amqp10_transaction_doom(struct amqp10_session *s, uint64_t number, const char *reason)
{
    LIST_FOR(&s->connection->turns, turn) {
        struct amqp10_transaction *t = map_u64_get(&amqp10_session_at(turn)->transactions, number);
        if (t) transaction_fail(&t->held, reason);
    }
}

void amqp10_transactions_time_out(struct amqp10_session *s, uint32_t consumer)
{
    struct amqp10_transaction *t;
    uint64_t number;
    for (size_t at = 0; (t = map_u64_next(&s->transactions, &at, &number));)
        transaction_consumer_timed_out(&t->held, consumer);
}

/* --- Holding --- */

/* No client can declare a queue whose name the broker has generated. A reply to a requester that has left would
 * otherwise roll back for ever, and its request would be delivered again each time. */
bool amqp10_transaction_may_drop(const struct amqp10_address *to)
{
    struct slice name = amqp10_name_slice(&to->key);
    return to->is_jms_topic ||
           (to->kind == AMQP10_ADDRESS_QUEUE && declare_name_is_reserved(name) && !parking_is_queue(name));
}

bool amqp10_transaction_hold_message(struct amqp10_transaction *t, const struct amqp10_address *to,
                                     struct slice payload)
{
    uint8_t *at = transaction_add_message(&t->held, 5 + to->exchange.size + to->key.size + payload.size);
    if (!at) return false;
    *at++ = amqp10_transaction_may_drop(to);
    *at++ = to->syntax == ACTIVEMQ_LIST;
    *at++ = to->has_conventions;
    *at++ = (uint8_t)to->exchange.size;
    at = mempcpy(at, to->exchange.bytes, to->exchange.size);
    *at++ = (uint8_t)to->key.size;
    at = mempcpy(at, to->key.bytes, to->key.size);
    if (payload.size) memcpy(at, payload.data, payload.size);
    return true;
}

void amqp10_transaction_hold_outcome(struct amqp10_transaction *t, struct amqp10_unsettled *u, struct slice outcome,
                                     bool removes)
{
    if (transaction_reserve(&t->held, outcome.size)) buf_set(&u->outcome, outcome);
    transaction_add_settlement(&t->held, (struct slice){0}, removes, u->link ? u->link->consumer : 0);
    list_append(&t->deliveries, &u->held);
    u->transaction = t->number;
}

/* Applies the outcomes, or takes them back. */
static void settle(struct amqp10_transaction *t, bool commit)
{
    struct amqp10_session *s = t->controller->session;
    LIST_FOR_SAFE(&t->deliveries, held)
        amqp10_unsettled_discharge(s, LIST_ITEM(held, struct amqp10_unsettled, held), commit);
    deliveries_flush(&s->deliveries);
}

/* The session keeps the deliveries until the outcome is known, because a rollback leaves them with the client. */
static void offer_outcomes(struct amqp10_transaction *t)
{
    struct amqp10_session *s = t->controller->session;
    transaction_hold_settlements(&t->held, &s->deliveries, true);
    LIST_FOR(&t->deliveries, held) amqp10_unsettled_offer(s, LIST_ITEM(held, struct amqp10_unsettled, held));
    transaction_hold_settlements(&t->held, &s->deliveries, false);
}

static void finish(struct amqp10_transaction *t)
{
    settle(t, false);
    map_u64_remove(&t->controller->session->transactions, t->number);
    transaction_close(&t->held);
    mem_free(t);
}

void amqp10_transactions_roll_back(struct amqp10_link *controller)
{
    struct amqp10_transaction *t;
    uint64_t number;
    for (size_t at = 0; (t = map_u64_next(&controller->session->transactions, &at, &number));) {
        if (t->controller != controller) continue;
        finish(t);
        at = 0;
    }
}

void amqp10_transactions_count(const struct amqp10_session *s, struct session_channel_info *info)
{
    const struct amqp10_transaction *t;
    uint64_t number;
    for (size_t at = 0; (t = map_u64_next(&s->transactions, &at, &number));) transaction_describe(&t->held, info);
}

/* --- Committing --- */

/* Part 4.4.1 of the standard: a transaction cannot commit while one of its messages has only partly arrived. */
static void check_arrivals(struct amqp10_transaction *t)
{
    LIST_FOR(&t->controller->session->connection->turns, turn) {
        const struct amqp10_link *link;
        uint64_t handle;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->links, &at, &handle));)
            if (link->arrival.transaction == t->number) transaction_fail(&t->held, "a message is incomplete");
    }
}

/* Both forms of the message were accepted when it arrived. */
static enum rule_result receive_held(struct amqp10_connection *c, struct slice payload, bool has_conventions,
                                     struct amqp10_scheduled *scheduled, struct refusal *refusal)
{
    CHECK(amqp10_receive(&c->received, payload) == AMQP10_RECEIVED);
    if (has_conventions && amqp10_activemq_schedule(c, payload, scheduled, refusal) != RULE_DONE) return RULE_REFUSED;
    if (scheduled->schedule.recurrence.first_ms) CHECK(amqp10_receive(&c->received, buf_slice(&scheduled->payload)) == AMQP10_RECEIVED);
    return RULE_DONE;
}

/* Checks the message, and with `publishes` sends it. Never refuses, but fails the transaction. */
static enum rule_result take_message(struct amqp10_transaction *t, const struct transaction_message *m, bool publishes)
{
    struct amqp10_session *s = t->controller->session;
    struct reader r = reader_of(slice_of(m->bytes, m->size));
    bool may_be_unroutable = reader_u8(&r);
    bool is_list = reader_u8(&r);
    bool has_conventions = reader_u8(&r);
    struct slice exchange = reader_bytes(&r, reader_u8(&r));
    struct slice key = reader_bytes(&r, reader_u8(&r));
    struct publish_plan plan;
    struct refusal refusal;
    struct amqp10_scheduled scheduled = {0};
    enum rule_result result = receive_held(s->connection, reader_bytes(&r, reader_left(&r)), has_conventions, &scheduled, &refusal);
    if (result == RULE_DONE)
        result = amqp10_prepare(s, exchange, key, is_list, may_be_unroutable, true, &scheduled.schedule, &plan, &refusal);
    if (result != RULE_DONE) amqp10_scheduled_close(&scheduled);
    if (result == RULE_REFUSED) transaction_fail(&t->held, refusal_reason(&refusal));
    if (result != RULE_DONE) return result == RULE_WAIT ? RULE_WAIT : RULE_DONE;
    const struct route *route = plan.message.route;
    if (route_goes_nowhere(route) && !may_be_unroutable) transaction_fail(&t->held, "a message no longer has a queue");
    if (!publishes) transaction_count_message(&t->held, &plan.message);
    if (publishes && !t->held.failure && transaction_admit_message(&t->held, &plan.message))
        amqp10_publish(s, &plan.message, NULL, t);
    publish_plan_close(&plan);
    amqp10_scheduled_close(&scheduled);
    return RULE_DONE;
}

static enum amqp10_progress check_next_message(struct amqp10_connection *c, struct amqp10_transaction *t)
{
    struct transaction_message *m = transaction_next_message(&t->held, t->checked);
    if (!t->checked) check_arrivals(t);
    if (!m && !transaction_admit_commit(&t->held, c->conn.alarm)) {
        if (vhost_quota_is_far_above(c->conn.alarm)) conn_blocks_publish(&c->conn);
        return AMQP10_BLOCKED;
    }
    if (!m || t->held.failure) return amqp10_go_to(c, COMMIT);
    if (take_message(t, m, false) == RULE_WAIT) return amqp10_wait(c);
    t->checked = m;
    return AMQP10_AGAIN;
}

static enum amqp10_progress commit(struct amqp10_link *link, struct amqp10_transaction *t)
{
    struct amqp10_connection *c = link->session->connection;
    switch (transaction_commit(&t->held, c->conn.now_ms)) {
    case TRANSACTION_PUBLISH:
        if (take_message(t, transaction_next_message(&t->held, NULL), true) == RULE_WAIT) return amqp10_wait(c);
        transaction_drop_message(&t->held);
        return AMQP10_AGAIN;
    case TRANSACTION_SETTLE:
        offer_outcomes(t);
        return AMQP10_AGAIN;
    case TRANSACTION_WAIT:
        if (!c->check_at_ms) c->check_at_ms = c->conn.now_ms + c->principal.settings->publish_timeout_ms;
        return AMQP10_BLOCKED;
    case TRANSACTION_COMMITTED:
        settle(t, true);
        amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
        break;
    case TRANSACTION_FAILED:
        amqp10_arrival_reject(link, FAULT(CONDITION_ROLLBACK, "the transaction was rolled back: %s", t->held.failure));
    }
    finish(t);
    return AMQP10_DONE;
}

/* --- Messages to the coordinator --- */

static enum amqp10_progress declare(struct amqp10_link *link, const struct amqp10_state *request)
{
    struct amqp10_session *s = link->session;
    if (request->global_id.size)
        return amqp10_arrival_reject(link,
                                     FAULT(CONDITION_NOT_IMPLEMENTED, "distributed transactions are not supported"));
    if (s->transactions.count >= TRANSACTIONS_MAX)
        return amqp10_arrival_reject(
            link, FAULT(CONDITION_LIMIT_EXCEEDED, "the session has %d open transactions", TRANSACTIONS_MAX));
    struct amqp10_transaction *t = mem_zalloc(sizeof *t);
    t->controller = link;
    t->number = ++s->connection->last_transaction;
    transaction_init(&t->held, &s->publisher, &s->connection->transaction_bytes);
    list_init(&t->deliveries);
    map_u64_set(&s->transactions, t->number, t);
    struct buf id = {0};
    buf_put_be64(&id, t->number);
    amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_DECLARED, .txn_id = buf_slice(&id)});
    buf_close(&id);
    return AMQP10_DONE;
}

static enum amqp10_progress discharge(struct amqp10_link *link, const struct amqp10_state *request)
{
    struct amqp10_session *s = link->session;
    uint8_t step = s->connection->request.step;
    struct amqp10_transaction *t = map_u64_get(&s->transactions, amqp10_transaction_number(request->txn_id));
    if (!t)
        return amqp10_arrival_reject(link, FAULT("amqp:transaction:unknown-id", "the session has no such transaction"));
    if (!request->fail) return step == COMMIT ? commit(link, t) : check_next_message(s->connection, t);
    finish(t);
    amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_control(struct amqp10_link *link, struct slice payload)
{
    struct amqp10_sections sections;
    struct amqp10_state request;
    if (link->arrival.settled || link->arrival.transactional)
        return amqp10_link_detach(link, FAULT(CONDITION_ILLEGAL_STATE, "declare and discharge must be sent unsettled"));
    if (payload.size <= link->session->connection->frame_max && amqp10_sections_read(payload, &sections) &&
        amqp10_state_read(sections.body, &request)) {
        if (request.code == AMQP10_DECLARE) return declare(link, &request);
        if (request.code == AMQP10_DISCHARGE) return discharge(link, &request);
    }
    return amqp10_arrival_reject(link, FAULT(CONDITION_DECODE_ERROR, "expected declare or discharge"));
}

bool amqp10_transaction_lacks_memory(const struct amqp10_transaction *t)
{
    return t->held.lacks_memory;
}
