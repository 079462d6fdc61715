/* The end of a connection. The session's record publishes the will unless it is told otherwise before the channel closes. */
#include <stdarg.h>
#include <stdio.h>

#include "node/protocols/mqtt/session/copies.h"
#include "router/members.h"

enum {
    TEXT_SIZE = 1024,
    NOTICE_OVERHEAD = 16 /* bytes of a packet besides its Reason String */
};

static void leave_record(struct mqtt_session *s)
{
    bool has_deliveries = s->expiry_s && mqtt_consumer_of(s, (struct slice){0});
    if (mqtt_order_is_drained(s)) s->leaving_flags |= MQTT_IS_DRAINED;
    if (!s->group || (!s->leaving_flags && !has_deliveries)) return;
    struct command_mqtt update = {.op = MQTT_OP_UPDATE,
                                  .flags = s->leaving_flags | MQTT_LEAVES,
                                  .expiry_s = s->expiry_s,
                                  .number = s->sending.last_sent};
    mqtt_tell(s, &update, 0);
}

void mqtt_release(struct conn *conn)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    const struct backend *backend = s->backend;
    if (!s->channel) return;
    mqtt_flush_settlements(s);
    if (topology_level(access_topology(&s->principal))) { /* A site that becomes a standby loses its feature level. */
        mqtt_copies_record(s, true);
        leave_record(s);
    }
    s->conn.partings += !backend->channel_close(backend->self, s->channel);
    s->channel = NULL;
    s->stats.channels_closed++;
}

static void drop_will(struct mqtt_session *s)
{
    if (s->will_key.size) s->leaving_flags |= MQTT_DROPS_WILL;
}

static void change_expiry(struct mqtt_session *s, uint32_t expiry_s)
{
    if (expiry_s == s->expiry_s) return;
    s->expiry_s = expiry_s;
    s->leaving_flags |= MQTT_LEAVES;
    for (size_t i = 0; i < s->consumer_count; i++) mqtt_keep_share(s, &s->consumers[i], expiry_s);
}

/* It does not wait for earlier publishes, which the channel's ports complete by themselves. A client that reconnects at
 * once would otherwise take over its own session, and so publish its will. */
enum mqtt_progress mqtt_on_disconnect(struct mqtt_session *s, const struct mqtt_packet *p)
{
    uint32_t expiry_s = mqtt_limit_expiry(s, mqtt_number(&p->message.properties, MQTT_SESSION_EXPIRY, s->expiry_s));
    if (expiry_s && !s->expiry_s)
        return mqtt_fail(s, MQTT_PROTOCOL_ERROR, "DISCONNECT sets a Session Expiry Interval, but CONNECT had none");
    if (p->reason < MQTT_ERROR) deliveries_leave(&s->deliveries, CLOSE_FAILS_NONE);
    change_expiry(s, expiry_s);
    if (p->reason == MQTT_SUCCESS) drop_will(s);
    conn_leave(&s->conn, CONN_LEAVE_TIMEOUT_MS);
    return MQTT_DONE;
}

/* --- Errors --- */

/* Some codes exist only in CONNACK, or only in DISCONNECT. */
static uint8_t connack_reason(uint8_t reason)
{
    bool is_for_later =
        reason == MQTT_SHUTTING_DOWN || reason == MQTT_TAKEN_OVER || reason == MQTT_ADMINISTRATIVE_ACTION;
    return is_for_later ? MQTT_UNAVAILABLE : reason;
}

static void put_last_packet(struct mqtt_session *s, uint8_t reason, struct slice text)
{
    struct buf properties = {0};
    if (text.size + NOTICE_OVERHEAD <= s->sending.packet_size_max && mqtt_is_string(text))
        mqtt_put_text(&properties, MQTT_REASON_STRING, text);
    if (s->conn.phase == CONN_LOGIN && (s->version || reason == MQTT_UNSUPPORTED_VERSION))
        mqtt_put_connack(&s->conn.last_frame, s->version, false, connack_reason(reason), buf_slice(&properties));
    else if (s->version == MQTT_5)
        mqtt_put_notice(&s->conn.last_frame, MQTT_DISCONNECT, reason == MQTT_UNAVAILABLE ? MQTT_ERROR : reason,
                        buf_slice(&properties));
    if (s->conn.last_frame.size > s->sending.packet_size_max) buf_clear(&s->conn.last_frame);
    buf_close(&properties);
}

enum mqtt_progress mqtt_fail_slowly(struct mqtt_session *s, uint8_t reason, const char *text, uint32_t delay_ms)
{
    if (s->conn.phase > CONN_RUNNING) return MQTT_DONE;
    conn_note_end(&s->conn, text);
    put_last_packet(s, reason, slice_str(text));
    if (s->conn.phase == CONN_LOGIN) drop_will(s); /* A connection that is refused has none. */
    conn_leave_after(&s->conn, delay_ms);
    return MQTT_DONE;
}

enum mqtt_progress mqtt_fail(struct mqtt_session *s, uint8_t reason, const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    return mqtt_fail_slowly(s, reason, text, 0);
}

void mqtt_fail_soon(struct mqtt_session *s, uint8_t reason, const char *text)
{
    if (s->conn.phase > CONN_RUNNING || s->ending_text) return;
    s->ending_reason = reason;
    s->ending_text = text;
    conn_wake(&s->conn);
}

uint8_t mqtt_reason_of(const struct refusal *refusal)
{
    switch (refusal->code) {
    case REFUSED_ACCESS:
    case REFUSED_NOT_ALLOWED:
        return refusal_is_undecided(refusal) ? MQTT_UNAVAILABLE : MQTT_NOT_AUTHORIZED;
    case REFUSED_BY_SITE:
    case REFUSED_OUTCOME_UNKNOWN:
        return MQTT_UNAVAILABLE;
    default:
        return MQTT_ERROR;
    }
}

enum mqtt_progress mqtt_refuse(struct mqtt_session *s, const struct refusal *refusal)
{
    return mqtt_fail(s, mqtt_reason_of(refusal), "%s", refusal_reason(refusal));
}

/* All of these have the same code, so only the text tells a stopping node from an operator who closes one connection. */
void mqtt_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    uint8_t reason = strstr(text, "'shutdown'") ? MQTT_SHUTTING_DOWN : MQTT_ADMINISTRATIVE_ACTION;
    s->conn.now_ms = now_ms;
    mqtt_flush_answers(s);
    mqtt_fail(s, code == REFUSED_BY_SITE ? reason : MQTT_ERROR, "%s", text);
}
