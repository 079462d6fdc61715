/* The end of a connection. The last frame is sent after unacknowledged messages are back in their queues and exclusive
 * queues are deleted, because clients reconnect at once and rely on both. */
#include <stdarg.h>
#include <stdio.h>

#include "node/protocols/stomp/session_internal.h"

enum {
    LEAVE_TIMEOUT_MS = 5000,
    FORCED_TIMEOUT_MS = 500, /* The node may be about to stop. */
    ERROR_BODY_SIZE = 1024,
};

static void release(struct stomp_session *s)
{
    const struct backend *backend = s->backend;
    access_cancel_wait(&s->principal);
    if (s->channel) stomp_acks_flush(s);
    s->phase = STOMP_LEAVING;
    s->stalled = false;
    if (s->counted) atomic_fetch_sub(s->settings->connections, 1);
    if (!s->channel) return;
    s->partings += !backend->channel_close(backend->self, s->channel);
    s->partings += !backend->leave(backend->self);
    s->channel = NULL;
    s->stats.channels_closed++;
}

static void leave(struct stomp_session *s, uint32_t delay_ms)
{
    release(s);
    s->phase_ends_ms = s->now_ms + (delay_ms ? delay_ms : LEAVE_TIMEOUT_MS);
    if (!s->partings && !delay_ms) stomp_finish_leaving(s);
}

void stomp_finish_leaving(struct stomp_session *s)
{
    size_t start = s->output.bytes.size;
    CHECK(s->phase == STOMP_LEAVING);
    buf_put_slice(&s->output.bytes, buf_slice(&s->last_frame));
    if (s->last_frame.size) stomp_emit(s, start);
    if (s->websocket) websocket_close(s->websocket, &s->output.bytes);
    s->phase = STOMP_CLOSED;
}

void stomp_parted(struct session *session, uint16_t channel)
{
    struct stomp_session *s = stomp_of(session);
    (void)channel;
    if (s->partings && !--s->partings && s->phase == STOMP_LEAVING) stomp_finish_leaving(s);
}

enum stomp_progress stomp_on_disconnect(struct stomp_session *s, const struct stomp_frame *f)
{
    (void)f;
    if (confirms_outstanding(&s->publisher.confirms)) return STOMP_BLOCKED;
    struct slice receipt = stomp_take_receipt(s);
    if (receipt.data) stomp_put_receipt(&s->last_frame, receipt);
    leave(s, 0);
    return STOMP_DONE;
}

void stomp_drop(struct stomp_session *s, const char *reason)
{
    if (s->phase > STOMP_RUNNING) return;
    s->ended = mem_strdup(reason);
    if (s->backend->lost) s->backend->lost(s->backend->self);
    release(s);
    stomp_finish_leaving(s);
}

void stomp_abandon(struct session *session)
{
    struct stomp_session *s = stomp_of(session);
    stomp_drop(s, "");
    s->phase = STOMP_CLOSED;
}

/* --- Errors --- */

void stomp_fail_with(struct stomp_session *s, const struct stomp_error *error, const char *body, uint32_t delay_ms)
{
    if (s->phase > STOMP_RUNNING) return;
    s->ended = mem_strndup(body, strcspn(body, "\r\n"));
    stomp_put_error(&s->last_frame, error, slice_str(body));
    leave(s, delay_ms);
}

enum stomp_progress stomp_fail(struct stomp_session *s, const char *message, const char *format, ...)
{
    char body[ERROR_BODY_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(body, sizeof body, format, arguments);
    va_end(arguments);
    stomp_fail_with(s, &(struct stomp_error){.message = message, .receipt = stomp_take_receipt(s)}, body, 0);
    return STOMP_DONE;
}

static const char *name_of(uint16_t code)
{
    static const struct {
        uint16_t code;
        const char *name;
    } names[] = {
        {REFUSED_BY_SITE, "connection_forced"},
        {REFUSED_ACCESS, "access_refused"},
        {REFUSED_NOT_FOUND, "not_found"},
        {REFUSED_LOCKED, "resource_locked"},
        {REFUSED_PRECONDITION, "precondition_failed"},
        {REFUSED_INVALID, "command_invalid"},
        {REFUSED_NOT_ALLOWED, "not_allowed"},
        {REFUSED_NOT_IMPLEMENTED, "not_implemented"},
    };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (names[i].code == code) return names[i].name;
    return "internal_error";
}

enum stomp_progress stomp_refuse(struct stomp_session *s, const struct refusal *refusal)
{
    /* Clients take an ERROR with receipt-id as the definite failure of that frame. */
    if (refusal->code == REFUSED_OUTCOME_UNKNOWN) stomp_take_receipt(s);
    return stomp_fail(s, name_of(refusal->code), "%s", refusal->text);
}

void stomp_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms)
{
    struct stomp_session *s = stomp_of(session);
    if (s->phase > STOMP_RUNNING) return;
    s->now_ms = now_ms;
    stomp_flush_receipts(s);
    stomp_fail_with(s, &(struct stomp_error){.message = name_of(code)}, text, 0);
    s->phase_ends_ms = now_ms + FORCED_TIMEOUT_MS;
}
