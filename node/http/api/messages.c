/* Publishing and getting messages over HTTP: for people and for tests, not for traffic. */
#include <stdlib.h>

#include "node/formats/json/base64.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/json/json_properties.h"
#include "node/http/api/families.h"
#include "node/http/api/get_reply.h"
#include "node/http/api/handlers.h"
#include "node/http/request/booleans.h"
#include "node/http/request/request.h"
#include "node/http/state/caller.h"
#include "node/http/state/message_operations.h"

enum { GET_MESSAGES_MAX = 10000 };

/* --- publish --- */

bool message_read_payload(const struct request *r, struct buf *out, struct answer *a)
{
    struct slice payload = body_text(r, "payload", ""), encoding = body_text(r, "payload_encoding", "");
    if (!json_is_string(json_object_get(r->body, "payload"))) {
        answer_bad(a, "payload_not_string");
        return false;
    }
    if (slice_is(encoding, "string")) {
        buf_put_slice(out, payload);
        return true;
    }
    if (slice_is(encoding, "base64") && base64_decode(out, payload)) return true;
    if (slice_is(encoding, "base64"))
        answer_bad(a, "{not_base64,<<\"%.*s\">>}", (int)(payload.size > 64 ? 64 : payload.size),
                   (const char *)payload.data);
    else answer_bad(a, "{unsupported_encoding,<<\"%.*s\">>}", (int)encoding.size, (const char *)encoding.data);
    return false;
}

static json_t *outcome_json(enum routing_outcome outcome)
{
    json_t *o = json_pack("{s:b}", "routed", outcome == ROUTED_TO_ALL);
    if (outcome == ROUTED_AND_REFUSED || outcome == ROUTED_NOT_TO_ALL) json_put(o, "refused", json_true());
    if (outcome == ROUTED_NOT_TO_ALL) json_put(o, "maybe_partial", json_true());
    return o;
}

static void publish(struct request *r, struct slice properties, struct slice payload, struct answer *a)
{
    struct content message = {exchange_name_of(r->captures[1]), body_text(r, "routing_key", ""), properties, payload};
    struct api_session *s = api_session_open(r, r->captures[0]);
    struct refusal why;
    enum routing_outcome outcome;
    if (operation_publish(s, &message, &outcome, &why)) answer_json(a, outcome_json(outcome));
    else if (why.code == REFUSED_NOT_FOUND) answer_bad(a, "%u %s", why.code, why.text);
    else answer_refusal(a, &why);
    api_session_close(s);
}

void api_exchange_publish(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"routing_key", "properties", "payload", "payload_encoding", NULL};
    struct buf headers = {0}, properties = {0}, payload = {0};
    if (vhost_answer(r, r->captures[0], a) && body_requires(r, needed, a) && name_fits(r->captures[1], a) &&
        name_fits(body_text(r, "routing_key", ""), a)) {
        struct err err;
        if (!properties_of_json(json_object_get(r->body, "properties"), &headers, &properties, &err))
            answer_bad(a, "%s", err.text);
        else if (message_read_payload(r, &payload, a)) publish(r, buf_slice(&properties), buf_slice(&payload), a);
    }
    buf_close(&headers);
    buf_close(&properties);
    buf_close(&payload);
}

/* --- get --- */

enum ackmode { ACK_REQUEUE_TRUE, ACK_REQUEUE_FALSE, REJECT_REQUEUE_TRUE, REJECT_REQUEUE_FALSE, ACKMODES };

struct getting {
    const json_t *offset; /* of the first one, in a log queue; NULL: it is none, or the caller does not know that */
    json_int_t count, truncate; /* truncate -1: not at all */
    enum ackmode ackmode;
    bool base64;
    struct get_reply *reply;
    size_t fetched;
};

static bool read_getting(const struct request *r, struct getting *g, struct answer *a)
{
    static const char *const modes[ACKMODES] = {"ack_requeue_true", "ack_requeue_false", "reject_requeue_true",
                                                "reject_requeue_false"};
    static const char *const needed[] = {"count", "encoding", NULL}, *const needs_mode[] = {"ackmode", NULL};
    const json_t *count = json_object_get(r->body, "count"), *truncate = json_object_get(r->body, "truncate"),
                 *requeue = boolean_from_text(json_object_get(r->body, "requeue"));
    struct slice encoding = body_text(r, "encoding", ""), mode = body_text(r, "ackmode", "");
    if (!body_requires(r, needed, a)) return false;
    g->count = json_is_string(count) ? atoll(json_string_value(count)) : json_integer_value(count);
    g->truncate = !truncate                  ? -1
                  : json_is_string(truncate) ? atoll(json_string_value(truncate))
                                             : json_integer_value(truncate);
    g->offset = json_object_get(r->body, "offset");
    g->base64 = slice_is(encoding, "base64");
    if (!g->base64 && !slice_is(encoding, "auto")) {
        answer_bad(a, "{unsupported_encoding,<<\"%.*s\">>}", (int)encoding.size, (const char *)encoding.data);
        return false;
    }
    if (requeue && !mode.size) { /* before 3.7 */
        g->ackmode = json_is_false(requeue) ? ACK_REQUEUE_FALSE : ACK_REQUEUE_TRUE;
        return true;
    }
    if (!body_requires(r, needs_mode, a)) return false;
    for (g->ackmode = 0; g->ackmode < ACKMODES; g->ackmode++)
        if (slice_is(mode, modes[g->ackmode])) return true;
    answer_bad(a, "{unsupported_ackmode,<<\"%.*s\">>}", (int)mode.size, (const char *)mode.data);
    return false;
}

static void put_header(json_t *properties, const char *name, uint64_t value)
{
    if (!json_object_get(properties, "headers")) json_put(properties, "headers", json_object());
    json_put(json_object_get(properties, "headers"), name, json_number(value));
}

void message_put_payload(json_t *message, struct slice payload, bool as_base64)
{
    json_t *text = as_base64 ? NULL : json_stringn(payload.data ? (const char *)payload.data : "", payload.size);
    json_put(message, "payload_encoding", json_string(text ? "string" : "base64"));
    if (!text) {
        struct buf encoded = {0};
        base64_encode(&encoded, payload);
        text = json_slice(buf_slice(&encoded));
        buf_close(&encoded);
    }
    json_put(message, "payload", text);
}

static void add_message(void *arg, const struct fetched_message *m)
{
    struct getting *g = arg;
    json_t *o = json_object(), *properties = json_properties(m->content.properties);
    if (m->delivery_count) put_header(properties, "x-delivery-count", m->delivery_count);
    if (g->offset) put_header(properties, "x-stream-offset", m->offset);
    json_put(o, "payload_bytes", json_number(m->body_size));
    json_put(o, "redelivered", json_boolean(m->redelivered));
    json_put(o, "exchange", json_slice(m->content.exchange));
    json_put(o, "routing_key", json_slice(m->content.routing_key));
    json_put(o, "message_count", json_number(m->remaining));
    json_put(o, "properties", properties);
    get_reply_add(g->reply, o, m->content.body, g->base64);
    g->fetched++;
}

/* RabbitMQ has no `offset`. With one, a stream is read from there, and nothing is removed. */
static bool fetch(struct api_session *s, struct slice queue, struct getting *g, struct refusal *why)
{
    static const uint8_t outcomes[ACKMODES] = {SETTLE_REQUEUE, SETTLE_ACK, SETTLE_REQUEUE, SETTLE_REJECT};
    struct fetch_request request = {.queue = queue, .each = add_message, .arg = g, .budget = get_reply_budget(g->reply)};
    request.truncate = g->truncate < 0 ? UINT64_MAX : (uint64_t)g->truncate;
    if (g->count > 0) request.count = g->count < GET_MESSAGES_MAX ? (uint64_t)g->count : GET_MESSAGES_MAX;
    if (!g->offset) return operation_get(s, &request, outcomes[g->ackmode], why);
    json_t *start = json_pack("{s:O}", "x-stream-offset", g->offset);
    struct buf arguments = {0};
    bool done = false;
    if (!request.count) request.count = 1;
    if (start && table_of_json(&arguments, start))
        done = operation_read_stream(s, &request, buf_slice(&arguments), why);
    else rule_refuse(why, REFUSED_PRECONDITION, "offset must be a number or a string");
    buf_close(&arguments);
    json_decref(start);
    return done;
}

void api_queue_messages_get(struct request *r, struct answer *a)
{
    struct getting g = {0};
    struct refusal why;
    if (!vhost_answer(r, r->captures[0], a) || !name_fits(r->captures[1], a) || !read_getting(r, &g, a)) return;
    struct api_session *s = api_session_open(r, r->captures[0]);
    g.reply = get_reply_create(r->http);
    if (fetch(s, r->captures[1], &g, &why)) {
        get_reply_send(g.reply, a);
    } else {
        get_reply_destroy(g.reply);
        answer_refusal(a, &why);
    }
    if (g.count > GET_MESSAGES_MAX && g.fetched == GET_MESSAGES_MAX)
        logger_printf(node_settings(r->http->params.node)->logger, LOG_WARN, -1,
                      "node limit_applied key=count asked=%lld limit=%d", (long long)g.count, GET_MESSAGES_MAX);
    api_session_close(s);
}
