/* Local transactions. A commit checks all messages, publishes them, and applies the outcomes of deliveries only after
 * every message is stored. It is not atomic across queues, so a failure can duplicate a message, but never lose one. */
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/amqp10/session/sections.h"

#define CONDITION_ROLLBACK "amqp:transaction:rollback"

enum { CHECK_MESSAGES = 1, PUBLISH_MESSAGES, AWAIT_CONFIRMS };

struct amqp10_transaction {
    struct amqp10_link *controller;
    uint64_t number;
    struct buf messages; /* Each: u8 may be unroutable | short exchange | short routing key | counted payload */
    struct list settlements;
    size_t bytes, message_count, settlement_count;
    bool removes;  /* It takes a message out of its queue. */
    char *failure; /* Why it cannot commit, or NULL. */
    size_t cursor; /* In `messages`, during the commit. */
    size_t unconfirmed;
    bool may_have_stored;
};

uint64_t amqp10_transaction_number(struct slice id)
{
    struct reader r = reader_of(id);
    return id.size == sizeof(uint64_t) ? reader_be64(&r) : 0;
}

static void doom(struct amqp10_transaction *t, const char *reason)
{
    if (!t->failure) t->failure = mem_strdup(reason);
}

void amqp10_transaction_doom(struct amqp10_session *s, uint64_t number, const char *reason)
{
    LIST_FOR(&s->connection->turns, turn) {
        struct amqp10_transaction *t = map_u64_get(&amqp10_session_at(turn)->transactions, number);
        if (t) doom(t, reason);
    }
}

/* --- Holding --- */

static bool reserve(struct amqp10_transaction *t, size_t bytes)
{
    struct amqp10_connection *c = t->controller->session->connection;
    if (c->transaction_bytes + bytes > AMQP10_TRANSACTION_BYTES_MAX) return false;
    c->transaction_bytes += bytes;
    t->bytes += bytes;
    return true;
}

/* No client can declare a queue whose name the broker has generated. A reply to a requester that has left would
 * otherwise roll back for ever, and its request would be delivered again each time. */
bool amqp10_transaction_may_drop(const struct amqp10_address *to)
{
    return to->is_jms_topic ||
           (to->kind == AMQP10_ADDRESS_QUEUE && declare_name_is_reserved(amqp10_name_slice(&to->key)));
}

bool amqp10_transaction_hold_message(struct amqp10_transaction *t, const struct amqp10_address *to,
                                     struct slice payload)
{
    if (!reserve(t, 3 + to->exchange.size + to->key.size + buf_varint_size(payload.size) + payload.size)) return false;
    buf_put_u8(&t->messages, amqp10_transaction_may_drop(to));
    buf_put_short(&t->messages, amqp10_name_slice(&to->exchange));
    buf_put_short(&t->messages, amqp10_name_slice(&to->key));
    buf_put_counted(&t->messages, payload);
    t->message_count++;
    return true;
}

void amqp10_transaction_hold_outcome(struct amqp10_transaction *t, struct amqp10_unsettled *u, struct slice outcome,
                                     bool removes)
{
    if (reserve(t, outcome.size)) buf_set(&u->outcome, outcome);
    else doom(t, "the open transactions are too large");
    list_append(&t->settlements, &u->held);
    u->transaction = t->number;
    t->settlement_count++;
    t->removes |= removes;
}

/* Applies or takes back the outcomes, and frees the transaction. */
static void finish(struct amqp10_transaction *t, bool commit)
{
    struct amqp10_session *s = t->controller->session;
    LIST_FOR_SAFE(&t->settlements, held)
        amqp10_unsettled_discharge(s, LIST_ITEM(held, struct amqp10_unsettled, held), commit);
    amqp10_flush_settlement(s);
    s->connection->transaction_bytes -= t->bytes;
    map_u64_remove(&s->transactions, t->number);
    buf_close(&t->messages);
    mem_free(t->failure);
    mem_free(t);
}

void amqp10_transactions_roll_back(struct amqp10_link *controller)
{
    struct amqp10_transaction *t;
    uint64_t number;
    for (size_t at = 0; (t = map_u64_next(&controller->session->transactions, &at, &number));) {
        if (t->controller != controller) continue;
        finish(t, false);
        at = 0;
    }
}

void amqp10_transactions_count(const struct amqp10_session *s, struct session_channel_info *info)
{
    const struct amqp10_transaction *t;
    uint64_t number;
    for (size_t at = 0; (t = map_u64_next(&s->transactions, &at, &number));) {
        info->transactional = true;
        info->uncommitted += t->message_count;
        info->acks_uncommitted += t->settlement_count;
    }
}

/* --- Committing --- */

void amqp10_transaction_confirm(struct amqp10_transaction *t, bool stored)
{
    CHECK(t->unconfirmed);
    t->unconfirmed--;
    t->may_have_stored |= stored;
    if (!stored) doom(t, "a queue refused a message because it is full, paused or deleted");
}

/* Part 4.4.1 of the standard: a transaction cannot commit while one of its messages has only partly arrived. */
static void check_arrivals(struct amqp10_transaction *t)
{
    LIST_FOR(&t->controller->session->connection->turns, turn) {
        const struct amqp10_link *link;
        uint64_t handle;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->links, &at, &handle));)
            if (link->arrival.transaction == t->number) doom(t, "a message is incomplete");
    }
}

/* Checks the message at the cursor, and with `publishes` sends it. Never refuses, but dooms the transaction. */
static enum rule_result take_message(struct amqp10_transaction *t, bool publishes)
{
    struct amqp10_session *s = t->controller->session;
    struct reader r = reader_of(slice_of(t->messages.data + t->cursor, t->messages.size - t->cursor));
    bool may_be_unroutable = reader_u8(&r);
    struct slice exchange = reader_bytes(&r, reader_u8(&r));
    struct slice key = reader_bytes(&r, reader_u8(&r));
    struct publish_plan plan;
    struct refusal refusal;
    CHECK(amqp10_receive(&s->connection->received, reader_counted(&r)) == AMQP10_RECEIVED);
    enum rule_result result = amqp10_prepare(s, exchange, key, true, &plan, &refusal);
    if (result == RULE_REFUSED) doom(t, refusal_reason(&refusal));
    if (result != RULE_DONE) return result == RULE_WAIT ? RULE_WAIT : RULE_DONE;
    const struct route *route = plan.message.route;
    if (route_goes_nowhere(route) && !may_be_unroutable) doom(t, "a message no longer has a queue");
    if (publishes && !t->failure) {
        if (plan.message.publish.marks && t->removes) plan.message.publish.flags |= ENQUEUE_WITH_ACKS;
        t->may_have_stored |= route->count + route->store_count > 1; /* One may store what another refuses. */
        t->unconfirmed++;
        amqp10_publish(s, &plan.message, NULL, t);
    }
    publish_plan_close(&plan);
    t->cursor = t->messages.size - reader_left(&r);
    return RULE_DONE;
}

static enum amqp10_progress take_messages(struct amqp10_transaction *t, bool publishes)
{
    struct amqp10_session *s = t->controller->session;
    while (t->cursor < t->messages.size && !t->failure) {
        if (publishes && confirms_full(&s->publisher.confirms)) return AMQP10_BLOCKED;
        if (take_message(t, publishes) == RULE_WAIT) return amqp10_wait(s->connection);
    }
    t->cursor = 0;
    return amqp10_go_to(s->connection, publishes ? AWAIT_CONFIRMS : PUBLISH_MESSAGES);
}

/* A rollback would tell the client that no message was published, so a partial commit ends the session instead. */
static enum amqp10_progress conclude(struct amqp10_link *link, struct amqp10_transaction *t)
{
    if (t->unconfirmed) return AMQP10_BLOCKED;
    if (t->failure && t->may_have_stored)
        amqp10_session_end(link->session, FAULT(CONDITION_INTERNAL_ERROR,
                                                "the commit is incomplete: %s. Other messages may have been "
                                                "published, and no delivery has been settled",
                                                t->failure));
    else if (t->failure)
        amqp10_arrival_reject(link, FAULT(CONDITION_ROLLBACK, "the transaction was rolled back: %s", t->failure));
    bool commits = !t->failure;
    finish(t, commits);
    if (commits) amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    return AMQP10_DONE;
}

/* --- Messages to the coordinator --- */

static enum amqp10_progress declare(struct amqp10_link *link, const struct amqp10_state *request)
{
    struct amqp10_session *s = link->session;
    if (request->global_id.size)
        return amqp10_arrival_reject(link,
                                     FAULT(CONDITION_NOT_IMPLEMENTED, "distributed transactions are not supported"));
    if (s->transactions.count >= AMQP10_TRANSACTIONS_MAX)
        return amqp10_arrival_reject(
            link, FAULT(CONDITION_LIMIT_EXCEEDED, "the session has %d open transactions", AMQP10_TRANSACTIONS_MAX));
    struct amqp10_transaction *t = mem_zalloc(sizeof *t);
    t->controller = link;
    t->number = ++s->connection->last_transaction;
    list_init(&t->settlements);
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
    if (step == CHECK_MESSAGES) check_arrivals(t);
    if (!request->fail) return step == AWAIT_CONFIRMS ? conclude(link, t) : take_messages(t, step == PUBLISH_MESSAGES);
    finish(t, false);
    amqp10_arrival_settle(link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_on_control(struct amqp10_link *link, struct slice payload)
{
    struct amqp10_sections sections;
    struct amqp10_state request;
    if (link->arrival.settled || link->arrival.transactional)
        return amqp10_link_detach(link, FAULT(CONDITION_ILLEGAL_STATE, "declare and discharge must be sent unsettled"));
    if (amqp10_sections_read(payload, &sections) && amqp10_state_read(sections.body, &request)) {
        if (request.code == AMQP10_DECLARE) return declare(link, &request);
        if (request.code == AMQP10_DISCHARGE) return discharge(link, &request);
    }
    return amqp10_arrival_reject(link, FAULT(CONDITION_DECODE_ERROR, "expected declare or discharge"));
}
