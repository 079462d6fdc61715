/* The end of a link. The client gets its detach frame after the link's publishes have their outcomes, its unsettled
 * deliveries are on their way back to the queue, and its dynamic queue or its closed subscription is deleted. */
#include "node/protocols/amqp10/session/internal.h"

enum { STOP_CONSUMER, DELETE_QUEUE, FINISH };

enum amqp10_progress amqp10_link_detach(struct amqp10_link *link, struct amqp10_fault fault)
{
    struct amqp10_connection *c = link->session->connection;
    if (link->state >= AMQP10_DETACHING || !link->session->channel) return AMQP10_DONE;
    link->state = AMQP10_DETACHING;
    amqp10_fault_put(c, &link->error, fault, (struct slice){0});
    list_append(&c->detaching, &link->detaching);
    conn_wake(&c->conn);
    return AMQP10_DONE;
}

void amqp10_on_detach(struct amqp10_link *link, const struct amqp10_detach *detach)
{
    /* A client that only answers our detach, or reports an error, does not mean to give up its messages. */
    link->subscription.unsubscribes =
        link->subscription.is_durable && link->state == AMQP10_ATTACHED && detach->closed && !detach->error.size;
    link->client_detached = true;
    link->closed = detach->closed;
    if (link->state == AMQP10_DETACHED) amqp10_link_destroy(link);
    else amqp10_link_detach(link, NO_FAULT);
}

/* Gives up everything that the link holds. It may be called twice. */
static void release(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    if (link->kind == AMQP10_CONTROLLER) amqp10_transactions_roll_back(link);
    if (!amqp10_link_is_incoming(link)) {
        amqp10_link_drop_waiting(link);
        amqp10_link_release_unsettled(link);
    }
    if (link->arrival.transactional)
        amqp10_transaction_doom(s, link->arrival.transaction, "a link was detached in the middle of a message");
    amqp10_arrival_clear(link);
    amqp10_reader_close(link);
    if (link->consumer) map_u64_remove(&s->consumers, link->consumer);
    link->consumer = 0;
    s->connection->response_bytes -= link->responses.size;
    buf_close(&link->responses);
    list_remove(&link->queue_credit.changed);
    list_remove(&link->detaching);
}

static void finish(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    struct amqp10_performative p = {.code = AMQP10_DETACH,
                                    .detach = {link->handle, link->closed, buf_slice(&link->error)}};
    release(link);
    link->state = AMQP10_DETACHED;
    if (!s->is_ending) amqp10_send(s->connection, s->number, &p);
    s->publishers -= link->kind == AMQP10_PUBLISHER;
    amqp10_session_adjust_window(s);
    if (link->client_detached) amqp10_link_destroy(link);
}

static enum amqp10_progress stop_consumer(struct amqp10_link *link)
{
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    c->request.reply = (struct backend_reply){0};
    if (link->reader) {
        c->backend->read_end(c->backend->self, s->channel, link->consumer);
    } else if (link->consumer) {
        amqp10_expect_reply(s, amqp10_name_slice(&link->queue_name));
        c->backend->detach(c->backend->self, s->channel, link->group, link->consumer);
    }
    return amqp10_go_to(c, link->owns_queue || link->subscription.unsubscribes ? DELETE_QUEUE : FINISH);
}

/* A dynamic queue that cannot be deleted still goes with the connection, because it is exclusive. */
static void report_refusal(struct amqp10_link *link, const struct refusal *refusal)
{
    if (link->subscription.unsubscribes)
        amqp10_fault_put(link->session->connection, &link->error, amqp10_fault_of(refusal), (struct slice){0});
}

static enum amqp10_progress delete_queue(struct amqp10_link *link)
{
    struct amqp10_connection *c = link->session->connection;
    struct declare_plan plan;
    struct refusal refusal;
    uint8_t flags = link->subscription.unsubscribes ? DELETE_IF_UNUSED : 0;
    enum rule_result result =
        declare_delete_queue(&c->principal, amqp10_name_slice(&link->queue_name), flags, &plan, &refusal);
    /* Another client may have subscribed under the same name since. */
    if (result == RULE_DONE && flags && plan.command.queue_id != link->queue) plan.action = DECLARE_NOTHING;
    if (result == RULE_REFUSED) report_refusal(link, &refusal);
    if (amqp10_submit(link->session, result, &plan) == RULE_WAIT) return amqp10_wait(c);
    return amqp10_go_to(c, FINISH);
}

enum amqp10_progress amqp10_link_continue_detaching(struct amqp10_link *link)
{
    struct amqp10_connection *c = link->session->connection;
    struct refusal refusal;
    if (link->unconfirmed || (link->settles_second && link->session->settling.bytes.size)) return AMQP10_BLOCKED;
    if (c->request.step == STOP_CONSUMER) return stop_consumer(link);
    if (c->request.step == DELETE_QUEUE) return delete_queue(link);
    if (amqp10_read_reply(c, true, &refusal) != RULE_DONE) {
        if (amqp10_fail_if_fatal(c, &refusal)) return AMQP10_DONE;
        report_refusal(link, &refusal);
    }
    finish(link);
    return AMQP10_DONE;
}

void amqp10_link_destroy(struct amqp10_link *link)
{
    release(link);
    map_u64_remove(&link->session->links, link->handle);
    buf_close(&link->name);
    buf_close(&link->address);
    buf_close(&link->error);
    buf_close(&link->arguments);
    mem_free(link);
}

/* --- Deleted queues --- */

void amqp10_link_lose_queue(struct amqp10_link *link)
{
    if (link->state == AMQP10_ATTACHING && amqp10_link_is_subscription(link)) {
        link->queue = 0; /* Attaching starts again. */
        return;
    }
    link->owns_queue = false;
    amqp10_link_detach(link, FAULT(CONDITION_RESOURCE_DELETED, "queue '%.*s' in vhost '%.*s' has been deleted",
                                   SLICE_ARG(amqp10_name_slice(&link->queue_name)),
                                   SLICE_ARG(link->session->connection->principal.vhost)));
}

/* Consumers are told by their queues. The caller gives the connection a turn only if this has added to the output, so
 * an idle publisher is detached here. */
void amqp10_queues_deleted(struct session *session)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    bool was_stalled = c->conn.stalled;
    LIST_FOR(&c->turns, turn) {
        struct amqp10_link *link;
        uint64_t handle;
        for (size_t at = 0; (link = map_u64_next(&amqp10_session_at(turn)->links, &at, &handle));) {
            if (link->kind != AMQP10_PUBLISHER || !link->queue || !amqp10_link_is_open(link)) continue;
            if (topology_queue_by_id(access_topology(&c->principal), link->queue)) continue;
            amqp10_link_lose_queue(link);
            if (!link->unconfirmed && !was_stalled) finish(link);
        }
    }
}
