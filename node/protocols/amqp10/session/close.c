/* The end of a connection. */
#include "node/protocols/amqp10/session/internal.h"

void amqp10_release(struct conn *conn)
{
    struct amqp10_connection *c = amqp10_connection_of(&conn->session);
    amqp10_client_id_close_channel(c);
    LIST_FOR(&c->turns, turn) amqp10_session_close_channel(amqp10_session_at(turn));
}

static void leave(struct amqp10_connection *c, struct amqp10_fault fault, struct slice info, uint32_t delay_ms)
{
    if (c->handshake == AMQP10_AWAITS_OPEN) {
        if (c->conn.phase == CONN_LOGIN) amqp10_send_open(c, true);
        struct buf error = {0};
        amqp10_fault_put(c, &error, fault, info);
        amqp10_frame_put(&c->conn.last_frame, 0,
                         &(struct amqp10_performative){.code = AMQP10_CLOSE, .close.error = buf_slice(&error)});
        buf_close(&error);
    }
    if (delay_ms) conn_leave_after(&c->conn, delay_ms);
    else conn_leave(&c->conn, CONN_LEAVE_TIMEOUT_MS);
}

void amqp10_note_close(struct amqp10_connection *c, const struct amqp10_performative *close)
{
    LIST_FOR(&c->turns, turn)
        if (!close->close.error.size && !c->client_closed) amqp10_session_leave(amqp10_session_at(turn));
    c->client_closed = true;
}

/* A client that has settled its messages itself takes an orderly close as the sign that they have arrived. */
enum amqp10_progress amqp10_on_close(struct amqp10_connection *c, const struct amqp10_performative *close)
{
    amqp10_note_close(c, close);
    LIST_FOR(&c->turns, turn)
        if (confirms_outstanding(&amqp10_session_at(turn)->publisher.confirms)) return AMQP10_BLOCKED;
    leave(c, NO_FAULT, (struct slice){0}, 0);
    return AMQP10_DONE;
}

/* --- Errors --- */

enum amqp10_progress amqp10_fail_after(struct amqp10_connection *c, struct amqp10_fault fault, uint32_t delay_ms)
{
    if (c->conn.phase > CONN_RUNNING) return AMQP10_DONE;
    conn_note_end(&c->conn, fault.text);
    leave(c, fault, (struct slice){0}, delay_ms);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_fail(struct amqp10_connection *c, struct amqp10_fault fault)
{
    return amqp10_fail_after(c, fault, 0);
}

void amqp10_fail_with_info(struct amqp10_connection *c, struct amqp10_fault fault, struct slice info)
{
    if (c->conn.phase > CONN_RUNNING) return;
    conn_note_end(&c->conn, fault.text);
    leave(c, fault, info, 0);
}

bool amqp10_fail_if_fatal(struct amqp10_connection *c, const struct refusal *refusal)
{
    if (refusal->code != REFUSED_OUTCOME_UNKNOWN && refusal->code != REFUSED_BY_SITE) return false;
    amqp10_fail(c, amqp10_fault_of(refusal));
    return true;
}

void amqp10_force_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    struct refusal refusal;
    if (c->conn.phase > CONN_RUNNING) return;
    c->conn.now_ms = now_ms;
    LIST_FOR(&c->turns, turn) amqp10_flush_confirms(amqp10_session_at(turn));
    rule_refuse_text(&refusal, code, slice_str(text));
    amqp10_fail(c, amqp10_fault_of(&refusal));
    c->conn.phase_ends_ms = now_ms + CONN_FORCED_TIMEOUT_MS;
}
