/* Management requests for queues. */
#include "node/formats/amqp10/table.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp10/session/management.h"
#include "node/queue/machine/effect.h"

static struct slice type_of(const struct queue_record *queue)
{
    struct slice type;
    if (amqp_table_find_string(queue->arguments, "x-queue-type", &type)) return type;
    return slice_str(queue->is_log ? "stream" : "classic");
}

/* RabbitMQ's JavaScript client compares these with the number 1, which rhea makes only of the two-byte encoding. */
static void put_flag(struct amqp10_call *call, const char *key, bool value)
{
    enum { BOOLEAN_CODE = 0x56 };
    buf_put_u8(amqp10_call_put_key(call, key), BOOLEAN_CODE);
    buf_put_u8(&call->body, value);
}

/* Every node serves every queue. Clients that look for the leader's node are told that they have found it. */
static void put_queue(struct amqp10_call *call, const struct queue_record *queue, const struct backend_reply *counts)
{
    enum { ENTRIES = 11 };
    struct slice node = slice_str(call->connection->principal.settings->node_name);
    /* Durability means nothing for an exclusive queue, and is not stored. RabbitMQ's clients always ask for it. */
    bool is_durable = queue->durable || (queue->exclusive && !declare_name_is_reserved(queue->name));
    size_t map = amqp10_open_map(&call->body);
    amqp10_text_put(amqp10_call_put_key(call, "name"), queue->name);
    amqp10_text_put(amqp10_call_put_key(call, "vhost"), queue->vhost);
    put_flag(call, "durable", is_durable);
    put_flag(call, "auto_delete", queue->auto_delete);
    put_flag(call, "exclusive", queue->exclusive);
    amqp10_text_put(amqp10_call_put_key(call, "type"), type_of(queue));
    amqp10_table_to_map(amqp10_call_put_key(call, "arguments"), queue->arguments);
    amqp10_put_ulong(amqp10_call_put_key(call, "message_count"), counts->result.counts.messages);
    amqp10_put_uint(amqp10_call_put_key(call, "consumer_count"), (uint32_t)counts->result.counts.consumers);
    amqp10_text_put(amqp10_call_put_key(call, "leader"), node);
    size_t replicas = amqp10_open_array(amqp10_call_put_key(call, "replicas"), AMQP10_STRING);
    amqp10_array_put_string(&call->body, node);
    amqp10_close_array(&call->body, replicas, 1);
    amqp10_close(&call->body, map, 2 * ENTRIES);
}

/* Responds with the queue, after the reply that has counted its messages and consumers. */
static enum amqp10_progress describe(struct amqp10_call *call, bool declared)
{
    struct amqp10_connection *c = call->connection;
    struct principal *p = &c->principal;
    struct slice name = amqp10_name_slice(&call->name);
    struct refusal refusal;
    if (amqp10_read_reply(c, false, &refusal) != RULE_DONE) return amqp10_call_refuse(call, &refusal);
    const struct queue_record *queue = access_find_queue(p, name);
    if (!queue) return amqp10_call_follow(call, declare_refuse_missing(p, RESOURCE_QUEUE, name, &refusal), &refusal);
    bool created = declared && c->request.reply.created;
    call->link->session->stats.queues_declared += declared;
    call->link->session->stats.queues_created += created;
    put_queue(call, queue, &c->request.reply);
    return amqp10_call_respond(call, created ? STATUS_CREATED : STATUS_OK);
}

/* As in RabbitMQ, this needs no permission and works for the exclusive queue of another connection, because a server
 * uses it to ask whether its client still waits for a reply. */
enum amqp10_progress amqp10_get_queue(struct amqp10_call *call)
{
    struct amqp10_connection *c = call->connection;
    struct principal *p = &c->principal;
    struct slice name = amqp10_name_slice(&call->name);
    struct refusal refusal;
    if (c->request.step == AMQP10_CALL_ASKED) return describe(call, false);
    const struct queue_record *queue = access_find_queue(p, name);
    if (!queue) return amqp10_call_follow(call, declare_refuse_missing(p, RESOURCE_QUEUE, name, &refusal), &refusal);
    amqp10_expect_reply(call->link->session, name);
    c->backend->stat(c->backend->self, call->link->session->channel, queue->group, queue->id, NULL);
    return amqp10_go_to(c, AMQP10_CALL_ASKED);
}

enum amqp10_progress amqp10_put_queue(struct amqp10_call *call)
{
    struct queue_request request = {.name = amqp10_name_slice(&call->name), .durable = true};
    const struct amqp10_call_key keys[] = {
        {"durable", &request.durable}, {"exclusive", &request.exclusive}, {"auto_delete", &request.auto_delete}, {0}};
    struct declare_plan plan;
    struct refusal refusal;
    if (call->connection->request.step == AMQP10_CALL_ASKED) return describe(call, true);
    if (!request.name.size)
        return amqp10_call_fail(call, STATUS_BAD_REQUEST, "declare queue with empty name not allowed");
    if (!amqp10_call_read_body(call, keys)) return AMQP10_DONE;
    request.arguments = buf_slice(&call->arguments);
    enum rule_result result = declare_queue(&call->connection->principal, &request, &plan, &refusal);
    if (amqp10_submit(call->link->session, result, &plan) == RULE_REFUSED && refusal.code == REFUSED_NOT_IMPLEMENTED)
        return amqp10_call_fail(call, STATUS_CONFLICT, "not supported: %s", refusal_reason(&refusal));
    return amqp10_call_follow(call, result, &refusal);
}

static enum amqp10_progress report_count(struct amqp10_call *call, bool deleting)
{
    const struct backend_reply *reply = &call->connection->request.reply;
    struct refusal refusal;
    if (amqp10_read_reply(call->connection, deleting, &refusal) != RULE_DONE) return amqp10_call_refuse(call, &refusal);
    size_t map = amqp10_open_map(&call->body);
    amqp10_put_ulong(amqp10_call_put_key(call, "message_count"),
                     reply->code == REPLY_OK ? reply->result.counts.messages : 0);
    amqp10_close(&call->body, map, 2);
    return amqp10_call_respond(call, STATUS_OK);
}

enum amqp10_progress amqp10_delete_queue(struct amqp10_call *call)
{
    struct declare_plan plan;
    struct refusal refusal;
    if (call->connection->request.step == AMQP10_CALL_ASKED) return report_count(call, true);
    enum rule_result result =
        declare_delete_queue(&call->connection->principal, amqp10_name_slice(&call->name), 0, &plan, &refusal);
    call->link->session->stats.queues_deleted += result == RULE_DONE && plan.action != DECLARE_NOTHING;
    return amqp10_call_follow(call, amqp10_submit(call->link->session, result, &plan), &refusal);
}

enum amqp10_progress amqp10_purge_queue(struct amqp10_call *call)
{
    struct amqp10_connection *c = call->connection;
    const struct queue_record *queue;
    struct refusal refusal;
    if (c->request.step == AMQP10_CALL_ASKED) return report_count(call, false);
    enum rule_result result =
        declare_find_queue(&c->principal, amqp10_name_slice(&call->name), QUEUE_USE_PURGE, &queue, &refusal);
    if (result == RULE_DONE) {
        amqp10_expect_reply(call->link->session, queue->name);
        c->backend->purge(c->backend->self, call->link->session->channel, queue->group, queue->id);
    }
    return amqp10_call_follow(call, result, &refusal);
}
