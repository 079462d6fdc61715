/* The end of a connection. */
#include "base/mem.h"
#include "node/protocols/common/connection/conn.h"

static void release(struct conn *c, uint32_t wait_ms)
{
    const struct backend *backend = c->principal->backend;
    bool has_entered = c->phase == CONN_RUNNING || c->principal->vhost.size;
    c->phase = CONN_LEAVING;
    c->phase_ends_ms = c->now_ms + wait_ms;
    c->stalled = c->blocked = false;
    if (!c->linger_ms) c->has_work = false;
    access_cancel_wait(c->principal);
    if (c->counted_in) atomic_fetch_sub(c->counted_in, 1);
    conn_withdraw_unsent(c, !c->ended && !c->hung_up);
    conn_protocol_of(c)->release(c);
    if (has_entered && !backend->leave(backend->self)) c->partings++;
}

bool conn_owes_replies(const struct conn *c)
{
    return c->phase == CONN_RUNNING && ((c->has_work && !c->blocked) || conn_protocol_of(c)->owes_replies(c));
}

void conn_note_end(struct conn *c, const char *reason)
{
    if (!c->ended && *reason) c->ended = mem_strndup(reason, strcspn(reason, "\r\n"));
}

void conn_send_last_frame(struct conn *c)
{
    CHECK(c->phase == CONN_LEAVING);
    if (c->cut_at) conn_output_cut(c, c->cut_at);
    c->cut_at = 0;
    size_t start = c->output.size;
    buf_put_slice(&c->output, buf_slice(&c->last_frame));
    if (c->last_frame.size) conn_emit(c, start);
    if (c->websocket) websocket_close(c->websocket, &c->output);
    c->phase = c->linger_ms ? CONN_LINGERING : CONN_CLOSED;
    c->phase_ends_ms = c->now_ms + c->linger_ms;
    c->stalled = false;
}

void conn_leave(struct conn *c, uint32_t timeout_ms)
{
    if (c->phase > CONN_RUNNING) return;
    release(c, timeout_ms);
    c->awaits_partings = true;
    if (!c->partings) conn_send_last_frame(c);
}

void conn_leave_after(struct conn *c, uint32_t delay_ms)
{
    if (c->phase > CONN_RUNNING) return;
    release(c, delay_ms);
    if (!delay_ms) conn_send_last_frame(c);
}

void conn_refuse(struct conn *c, const char *reason, uint32_t delay_ms)
{
    conn_note_end(c, reason);
    c->deaf = true;
    c->linger_ms = CONN_REFUSED_LINGER_MS;
    conn_leave_after(c, delay_ms);
}

void conn_drop(struct conn *c, const char *reason)
{
    const struct backend *backend = c->principal->backend;
    if (c->phase <= CONN_RUNNING) {
        conn_note_end(c, reason);
        if (backend->lost) backend->lost(backend->self);
        conn_withdraw_unsent(c, false);
        conn_leave_after(c, 0);
    }
    c->phase = CONN_CLOSED;
}

void conn_parted(struct session *session, uint16_t channel)
{
    struct conn *c = conn_of(session);
    (void)channel;
    if (c->partings) c->partings--;
    if (!c->partings && c->awaits_partings && c->phase == CONN_LEAVING) conn_send_last_frame(c);
}

void conn_close_progressed(struct session *session, uint16_t channel, uint64_t now_ms)
{
    struct conn *c = conn_of(session);
    (void)channel;
    if (c->awaits_partings && c->phase == CONN_LEAVING) c->phase_ends_ms = now_ms + CONN_LEAVE_TIMEOUT_MS;
}

enum session_state session_state(const struct session *s)
{
    uint8_t phase = conn_of(s)->phase;
    return phase == CONN_CLOSED ? SESSION_CLOSED : phase > CONN_RUNNING ? SESSION_CLOSING : SESSION_OPEN;
}
