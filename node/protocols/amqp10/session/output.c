/* Frames and errors on their way to the client. */
#include <stdarg.h>
#include <stdio.h>

#include "base/utf8.h"
#include "node/protocols/amqp10/session/internal.h"

enum { ERROR_OVERHEAD = 160 /* bytes of a frame with an error, without its description and info */ };

bool amqp10_wants_deliveries(const struct session *session)
{
    const struct amqp10_connection *c = amqp10_connection_of(session);
    return !c->client_closed && conn_wants_deliveries(session);
}

void amqp10_send(struct amqp10_connection *c, uint16_t channel, const struct amqp10_performative *performative)
{
    size_t start = c->conn.output.size;
    if (c->conn.phase > CONN_RUNNING) return;
    amqp10_frame_put(&c->conn.output, channel, performative);
    size_t size = c->conn.output.size - start;
    if (size <= c->client_frame_max || c->conn.phase != CONN_RUNNING) {
        conn_emit(&c->conn, start);
        return;
    }
    c->conn.output.size = start;
    amqp10_fail(c,
                FAULT("amqp:frame-size-too-small", "a frame of %zu bytes exceeds the client's max-frame-size", size));
}

void amqp10_send_flow(struct amqp10_session *s, const struct amqp10_link *link)
{
    struct buf properties = {0};
    struct amqp10_performative p = {.code = AMQP10_FLOW,
                                    .flow = {.next_incoming_id = amqp10_some(s->next_incoming_id),
                                             .incoming_window = s->incoming_window > 0 ? s->incoming_window : 0,
                                             .next_outgoing_id = s->next_outgoing_id,
                                             .outgoing_window = UINT32_MAX}};
    if (link) {
        p.flow.handle = amqp10_some(link->handle);
        p.flow.delivery_count = amqp10_some(link->delivery_count);
        p.flow.link_credit = amqp10_some(link->credit);
        p.flow.drain = link->drain;
        if (!amqp10_link_is_incoming(link)) p.flow.available = amqp10_some(link->available);
    }
    if (link && link->queue_credit.single_active) {
        size_t map = amqp10_open_map(&properties);
        amqp10_put_symbol(&properties, slice_str("rabbitmq:active"));
        amqp10_put_boolean(&properties, link->queue_credit.active);
        amqp10_close(&properties, map, 2);
        p.flow.properties = buf_slice(&properties);
    }
    amqp10_send(s->connection, s->number, &p);
    buf_close(&properties);
}

void amqp10_send_disposition(struct amqp10_session *s, enum amqp10_role role, uint32_t first, uint32_t last,
                             const struct amqp10_state *state)
{
    struct buf *encoded = &s->connection->scratch;
    buf_clear(encoded);
    amqp10_state_put(encoded, state);
    struct amqp10_performative p = {.code = AMQP10_DISPOSITION,
                                    .disposition = {.is_receiver = role != AMQP10_AS_SENDER,
                                                    .first = first,
                                                    .last = {first != last, last},
                                                    .settled = role != AMQP10_AS_SECOND_RECEIVER,
                                                    .state = buf_slice(encoded)}};
    amqp10_send(s->connection, s->number, &p);
}

/* --- Errors --- */

struct amqp10_fault amqp10_fault_format(char space[TOPOLOGY_TEXT_MAX], const char *condition, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(space, TOPOLOGY_TEXT_MAX, format, arguments);
    va_end(arguments);
    return (struct amqp10_fault){condition, space};
}

static const char *condition_of(uint16_t code)
{
    switch (code) {
    case REFUSED_BY_SITE:
        return "amqp:connection:forced";
    case REFUSED_ACCESS:
        return CONDITION_UNAUTHORIZED;
    case REFUSED_NOT_FOUND:
        return CONDITION_NOT_FOUND;
    case REFUSED_LOCKED:
        return "amqp:resource-locked";
    case REFUSED_PRECONDITION:
        return CONDITION_PRECONDITION_FAILED;
    case REFUSED_INVALID:
        return CONDITION_INVALID_FIELD;
    case REFUSED_NOT_ALLOWED:
        return CONDITION_NOT_ALLOWED;
    case REFUSED_NOT_IMPLEMENTED:
        return CONDITION_NOT_IMPLEMENTED;
    default:
        return CONDITION_INTERNAL_ERROR;
    }
}

struct amqp10_fault amqp10_fault_of(const struct refusal *refusal)
{
    return (struct amqp10_fault){condition_of(refusal->code), refusal_reason(refusal)};
}

/* Texts quote what clients have sent, and client libraries fail on a string that is not UTF-8. */
static void make_valid(uint8_t *text, size_t size)
{
    if (utf8_is_valid(slice_of(text, size))) return;
    for (size_t i = 0; i < size; i++)
        if (text[i] > INT8_MAX) text[i] = '?';
}

void amqp10_text_put(struct buf *out, struct slice text)
{
    amqp10_put_string(out, text);
    make_valid(out->data + out->size - text.size, text.size);
}

void amqp10_fault_put(const struct amqp10_connection *c, struct buf *out, struct amqp10_fault fault, struct slice info)
{
    uint8_t text[TOPOLOGY_TEXT_MAX];
    if (!fault.condition) return;
    size_t size = strnlen(fault.text, sizeof text), size_max = c->client_frame_max - ERROR_OVERHEAD;
    if (size > size_max) size = size_max;
    if (size + info.size > size_max) info = (struct slice){0};
    memcpy(text, fault.text, size);
    make_valid(text, size);
    amqp10_error_put(out, &(struct amqp10_error){slice_str(fault.condition), slice_of(text, size), info});
}
