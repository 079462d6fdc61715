/* The end of a connection. The close frame is sent after unsettled messages are back in their queues and exclusive
 * queues are deleted, because clients reconnect at once and rely on both. */
#include "node/protocols/amqp10/session/internal.h"

enum {
    LEAVE_TIMEOUT_MS = 5000,
    FORCED_TIMEOUT_MS = 500, /* The node may be about to stop. */
};

static void release(struct amqp10_connection *c)
{
    c->phase = AMQP10_LEAVING;
    c->stalled = false;
    access_cancel_wait(&c->principal);
    if (c->counted) atomic_fetch_sub(c->settings->connections, 1);
    LIST_FOR(&c->turns, turn) amqp10_session_close_channel(amqp10_session_at(turn));
    if (c->entered) c->partings += !c->backend->leave(c->backend->self);
}

static void leave(struct amqp10_connection *c, struct amqp10_fault fault, uint32_t delay_ms)
{
    if (c->phase == AMQP10_AWAITS_OPEN) amqp10_send_open(c);
    if (c->phase >= AMQP10_AWAITS_OPEN) {
        struct buf error = {0};
        amqp10_fault_put(c, &error, fault, (struct slice){0});
        amqp10_frame_put(&c->last_frame, 0,
                         &(struct amqp10_performative){.code = AMQP10_CLOSE, .close.error = buf_slice(&error)});
        buf_close(&error);
    }
    release(c);
    c->phase_ends_ms = c->now_ms + (delay_ms ? delay_ms : LEAVE_TIMEOUT_MS);
    if (delay_ms) c->partings = 0; /* Their end must not shorten the delay. */
    else if (!c->partings) amqp10_finish_leaving(c);
}

void amqp10_finish_leaving(struct amqp10_connection *c)
{
    size_t start = c->output.size;
    CHECK(c->phase == AMQP10_LEAVING);
    buf_put_slice(&c->output, buf_slice(&c->last_frame));
    if (c->last_frame.size) amqp10_emit(c, start);
    if (c->websocket) websocket_close(c->websocket, &c->output);
    c->phase = AMQP10_CLOSED;
}

void amqp10_parted(struct session *session, uint16_t channel)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    (void)channel;
    if (c->partings && !--c->partings && c->phase == AMQP10_LEAVING) amqp10_finish_leaving(c);
}

/* A client that has settled its messages itself takes an orderly close as the sign that they have arrived. */
enum amqp10_progress amqp10_on_close(struct amqp10_connection *c)
{
    c->client_closed = true;
    LIST_FOR(&c->turns, turn)
        if (confirms_outstanding(&amqp10_session_at(turn)->publisher.confirms)) return AMQP10_BLOCKED;
    leave(c, NO_FAULT, 0);
    return AMQP10_DONE;
}

void amqp10_drop(struct amqp10_connection *c, const char *reason)
{
    if (c->phase > AMQP10_RUNNING) return;
    c->ended = mem_strdup(reason);
    if (c->backend->lost) c->backend->lost(c->backend->self);
    release(c);
    amqp10_finish_leaving(c);
}

void amqp10_abandon(struct session *session)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    amqp10_drop(c, "");
    c->phase = AMQP10_CLOSED;
}

/* --- Errors --- */

enum amqp10_progress amqp10_fail_after(struct amqp10_connection *c, struct amqp10_fault fault, uint32_t delay_ms)
{
    if (c->phase > AMQP10_RUNNING) return AMQP10_DONE;
    c->ended = mem_strndup(fault.text, strcspn(fault.text, "\r\n"));
    leave(c, fault, delay_ms);
    return AMQP10_DONE;
}

enum amqp10_progress amqp10_fail(struct amqp10_connection *c, struct amqp10_fault fault)
{
    return amqp10_fail_after(c, fault, 0);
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
    if (c->phase > AMQP10_RUNNING) return;
    c->now_ms = now_ms;
    LIST_FOR(&c->turns, turn) amqp10_flush_confirms(amqp10_session_at(turn));
    rule_refuse_text(&refusal, code, slice_str(text));
    amqp10_fail(c, amqp10_fault_of(&refusal));
    c->phase_ends_ms = now_ms + FORCED_TIMEOUT_MS;
}
