/* RabbitMQ's management link: requests in the style of HTTP on one link, and responses on another of the same name. */
#include "node/protocols/amqp10/session/management.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/split.h"
#include "node/formats/amqp10/table.h"

/* --- Responses --- */

void amqp10_flush_responses(struct amqp10_link *link)
{
    struct reader r = reader_of(buf_slice(&link->responses));
    while (reader_left(&r) && link->credit && amqp10_link_is_open(link))
        amqp10_link_send(link, reader_counted(&r), NULL);
    size_t sent = link->responses.size - reader_left(&r);
    if (sent) buf_consume(&link->responses, sent);
    link->session->connection->response_bytes -= sent;
    link->queue_credit.answered = true;
    amqp10_consumer_flush_flow(link);
}

static void put_response(struct buf *out, const struct amqp10_call *call, enum amqp10_status status)
{
    char subject[sizeof "4294967295"];
    snprintf(subject, sizeof subject, "%u", (unsigned)status);
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t list = amqp10_open_list(out);
    for (unsigned place = 0; place <= AMQP10_CORRELATION_ID; place++) {
        if (place == AMQP10_SUBJECT) amqp10_put_string(out, slice_str(subject));
        else if (place == AMQP10_CORRELATION_ID && call->request.message_id.size)
            buf_put_slice(out, call->request.message_id);
        else amqp10_put_null(out);
    }
    amqp10_close(out, list, AMQP10_CORRELATION_ID + 1);
    amqp10_put_descriptor(out, AMQP10_APPLICATION_PROPERTIES);
    size_t map = amqp10_open_map(out);
    amqp10_put_string(out, slice_str("http:response"));
    amqp10_put_string(out, slice_str("1.1"));
    amqp10_close(out, map, 2);
    amqp10_put_descriptor(out, AMQP10_ONE_VALUE);
    if (call->body.size) buf_put_slice(out, buf_slice(&call->body));
    else amqp10_put_null(out);
}

enum amqp10_progress amqp10_call_respond(struct amqp10_call *call, enum amqp10_status status)
{
    struct amqp10_connection *c = call->connection;
    struct buf *responses = &call->responses->responses;
    size_t before = responses->size;
    amqp10_arrival_settle(call->link, &(struct amqp10_state){.code = AMQP10_ACCEPTED});
    buf_clear(&c->message);
    put_response(&c->message, call, status);
    buf_put_counted(responses, buf_slice(&c->message));
    c->response_bytes += responses->size - before;
    amqp10_flush_responses(call->responses);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_call_fail(struct amqp10_call *call, enum amqp10_status status, const char *format, ...)
{
    char text[TOPOLOGY_TEXT_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    buf_clear(&call->body);
    amqp10_text_put(&call->body, slice_str(text));
    return amqp10_call_respond(call, status);
}

static enum amqp10_status status_of(const struct refusal *refusal)
{
    if (refusal->code == REFUSED_NOT_FOUND) return STATUS_NOT_FOUND;
    if (refusal->code == REFUSED_ACCESS || strstr(refusal->text, ") is reached")) return STATUS_FORBIDDEN;
    if (strstr(refusal->text, " - unknown exchange type")) return STATUS_BAD_REQUEST;
    return refusal->code == REFUSED_PRECONDITION ? STATUS_CONFLICT : STATUS_BAD_REQUEST;
}

/* RabbitMQ's clients recognise a missing permission only by the end of the session. */
enum amqp10_progress amqp10_call_refuse(struct amqp10_call *call, const struct refusal *refusal)
{
    if (amqp10_fail_if_fatal(call->connection, refusal)) return AMQP10_DONE;
    if (refusal->code == REFUSED_ACCESS && strstr(refusal->text, "' refused for user '"))
        return amqp10_session_end(call->link->session, amqp10_fault_of(refusal));
    return amqp10_call_fail(call, status_of(refusal), "%s", refusal_reason(refusal));
}

enum amqp10_progress amqp10_call_follow(struct amqp10_call *call, enum rule_result result,
                                        const struct refusal *refusal)
{
    if (result == RULE_DONE) return amqp10_go_to(call->connection, call->connection->request.step + 1);
    return result == RULE_WAIT ? amqp10_wait(call->connection) : amqp10_call_refuse(call, refusal);
}

struct buf *amqp10_call_put_key(struct amqp10_call *call, const char *key)
{
    amqp10_put_string(&call->body, slice_str(key));
    return &call->body;
}

/* --- Bodies --- */

static bool read_entry(struct amqp10_call *call, const struct amqp10_call_key *key, struct slice name,
                       const struct amqp10_value *v)
{
    if (v->type == AMQP10_NULL) return true;
    if (slice_is(name, "arguments")) return v->type == AMQP10_MAP && amqp10_table_from_map(&call->arguments, v->bytes);
    while (key->name && !slice_is(name, key->name)) key++;
    if (key->flag && v->type == AMQP10_BOOLEAN) *key->flag = v->boolean;
    else if (key->text && v->type == AMQP10_STRING) *key->text = v->bytes;
    else return false;
    return true;
}

bool amqp10_call_read_body(struct amqp10_call *call, const struct amqp10_call_key *keys)
{
    struct reader r = reader_of(call->request.body);
    struct amqp10_value map, name, value;
    if (!amqp10_next(&r, &map)) return true;
    if (map.type != AMQP10_MAP) {
        amqp10_call_fail(call, STATUS_BAD_REQUEST, "the body must be a map");
        return false;
    }
    for (r = reader_of(map.bytes); amqp10_next(&r, &name) && amqp10_next(&r, &value);) {
        struct slice text = name.type == AMQP10_STRING || name.type == AMQP10_SYMBOL ? name.bytes : (struct slice){0};
        if (read_entry(call, keys, text, &value)) continue;
        amqp10_call_fail(call, STATUS_BAD_REQUEST, "unknown or invalid property '%.*s'", SLICE_ARG(text));
        return false;
    }
    return true;
}

/* --- Tokens --- */

/* Publishers need no check here, because the permission for each message is checked when it arrives. */
static enum amqp10_progress put_token(struct amqp10_call *call)
{
    struct amqp10_connection *c = call->connection;
    struct reader r = reader_of(call->request.body);
    struct amqp10_value token;
    struct refusal refusal;
    uint32_t delay_ms = 0;
    bool begins = c->request.step == AMQP10_CALL_BEGINS;
    if (!amqp10_next(&r, &token) || (token.type != AMQP10_BINARY && token.type != AMQP10_STRING))
        return amqp10_call_fail(call, STATUS_BAD_REQUEST, "the body must be the token, as binary");
    struct credentials credentials = {.user = access_user(&c->principal), .password = token.bytes};
    enum rule_result result = begins ? access_renew(&c->principal, &credentials, &delay_ms, &refusal)
                                     : access_recheck(&c->principal, c->conn.now_ms, &refusal);
    if (result == RULE_REFUSED)
        return amqp10_fail_after(c, FAULT(CONDITION_UNAUTHORIZED, "%s", refusal_reason(&refusal)), delay_ms);
    return result == RULE_DONE && !begins ? amqp10_call_respond(call, STATUS_NO_CONTENT)
                                          : amqp10_call_follow(call, result, &refusal);
}

/* --- Requests --- */

enum path_argument { NO_ARGUMENT, NAME, PARAMETERS };

static const struct path {
    const char *method, *prefix, *suffix;
    uint8_t argument; /* enum path_argument */
    amqp10_call_handler *handler;
} paths[] = {
    {"GET", "/queues/", "", NAME, amqp10_get_queue},
    {"PUT", "/queues/", "", NAME, amqp10_put_queue},
    {"DELETE", "/queues/", "", NAME, amqp10_delete_queue},
    {"DELETE", "/queues/", "/messages", NAME, amqp10_purge_queue},
    {"PUT", "/exchanges/", "", NAME, amqp10_put_exchange},
    {"DELETE", "/exchanges/", "", NAME, amqp10_delete_exchange},
    {"POST", "/bindings", "", NO_ARGUMENT, amqp10_post_binding},
    {"GET", "/bindings?", "", PARAMETERS, amqp10_get_bindings},
    {"DELETE", "/bindings/", "", PARAMETERS, amqp10_delete_binding},
    {"PUT", "/auth/tokens", "", NO_ARGUMENT, put_token},
};

static bool matches(struct amqp10_call *call, const struct path *path)
{
    struct slice rest = call->request.to;
    if (!slice_is(call->request.subject, path->method) || !split_prefix(&rest, path->prefix)) return false;
    const uint8_t *slash = path->argument == NAME && rest.size ? memchr(rest.data, '/', rest.size) : NULL;
    size_t size = path->argument == NO_ARGUMENT ? 0 : slash ? (size_t)(slash - rest.data) : rest.size;
    call->argument = slice_of(rest.data, size);
    return slice_is(slice_of(rest.data + size, rest.size - size), path->suffix);
}

static enum amqp10_progress route_call(struct amqp10_call *call)
{
    const struct amqp10_name *name = &call->name;
    for (const struct path *path = paths; path < paths + sizeof paths / sizeof *paths; path++) {
        if (!matches(call, path)) continue;
        if (path->argument == NAME && !amqp10_name_decode(&call->name, call->argument, false))
            return amqp10_call_fail(call, STATUS_BAD_REQUEST,
                                    "a name must be percent-encoded UTF-8 of at most 255 bytes");
        if (memchr(name->bytes, '\n', name->size) || memchr(name->bytes, '\r', name->size))
            return amqp10_call_fail(call, STATUS_BAD_REQUEST,
                                    "line feed and carriage return characters are not allowed in a name");
        return path->handler(call);
    }
    return amqp10_call_fail(call, STATUS_BAD_REQUEST, "unknown request '%.*s %.*s'", SLICE_ARG(call->request.subject),
                            SLICE_ARG(call->request.to));
}

static struct amqp10_link *find_responses(const struct amqp10_link *requests)
{
    struct amqp10_link *link;
    uint64_t handle;
    for (size_t at = 0; (link = map_u64_next(&requests->session->links, &at, &handle));)
        if (link->kind == AMQP10_RESPONSES && amqp10_link_is_open(link) &&
            slice_equal(buf_slice(&link->name), buf_slice(&requests->name)))
            return link;
    return NULL;
}

enum amqp10_progress amqp10_on_request(struct amqp10_link *link, struct slice payload)
{
    struct amqp10_call call = {
        .connection = link->session->connection, .link = link, .responses = find_responses(link)};
    if (link->arrival.transactional) /* A rollback could not undo a purge or a delete. */
        return amqp10_arrival_reject(
            link, FAULT(CONDITION_NOT_IMPLEMENTED, "a management request cannot be part of a transaction"));
    if (!call.responses)
        return amqp10_link_detach(
            link, FAULT(CONDITION_PRECONDITION_FAILED, "no receiver of the same name is attached to /management"));
    if (call.connection->response_bytes > AMQP10_RESPONSE_BYTES_MAX)
        return amqp10_link_detach(
            link, FAULT(CONDITION_LIMIT_EXCEEDED, "too many management responses have not been received"));
    if (payload.size > call.connection->frame_max)
        return amqp10_link_detach(link, FAULT(CONDITION_SIZE_EXCEEDED, "a management request must fit into one frame"));
    if (!amqp10_sections_read(payload, &call.request))
        return amqp10_session_end(link->session, FAULT(CONDITION_DECODE_ERROR, "the management request is malformed"));
    enum amqp10_progress progress = route_call(&call);
    buf_close(&call.arguments);
    buf_close(&call.body);
    return progress;
}
