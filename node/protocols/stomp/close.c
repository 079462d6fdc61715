/* The end of a connection. */
#include <stdarg.h>
#include <stdio.h>

#include "node/protocols/stomp/session_internal.h"

enum {
    ERROR_BODY_SIZE = 1024,
    LAST_MESSAGES_TIMEOUT_MS = 30000,
};

void stomp_release(struct conn *conn)
{
    struct stomp_session *s = stomp_of(&conn->session);
    const struct backend *backend = s->backend;
    if (!s->channel) return;
    deliveries_flush(&s->deliveries);
    s->conn.partings += !backend->channel_close(backend->self, s->channel);
    s->channel = s->publisher.channel = NULL;
    s->stats.channels_closed++;
}

/* A client that waits for the receipt of its DISCONNECT processes the messages before it. */
static bool sends_last_messages(struct stomp_session *s)
{
    if (!s->request.owes_receipt || s->conn.hung_up) return false;
    if (!s->leaves_at_ms) s->leaves_at_ms = s->conn.now_ms + LAST_MESSAGES_TIMEOUT_MS;
    return s->conn.now_ms < s->leaves_at_ms && conn_sends_last_messages(&s->conn);
}

enum stomp_progress stomp_on_disconnect(struct stomp_session *s, const struct stomp_frame *f)
{
    (void)f;
    if (confirms_outstanding(&s->publisher.confirms)) return STOMP_BLOCKED;
    if (s->channel) deliveries_leave(&s->deliveries, CLOSE_FAILS_OLDEST);
    if (sends_last_messages(s)) return STOMP_BLOCKED;
    struct slice receipt = stomp_take_receipt(s);
    if (receipt.data) stomp_put_receipt(&s->conn.last_frame, receipt);
    conn_leave(&s->conn, CONN_LEAVE_TIMEOUT_MS);
    return STOMP_DONE;
}

/* --- Errors --- */

void stomp_fail_with(struct stomp_session *s, const struct stomp_error *error, const char *body, uint32_t delay_ms)
{
    if (s->conn.phase > CONN_RUNNING) return;
    conn_note_end(&s->conn, body);
    stomp_put_error(&s->conn.last_frame, error, slice_str(body));
    if (delay_ms) conn_leave_after(&s->conn, delay_ms);
    else conn_leave(&s->conn, CONN_LEAVE_TIMEOUT_MS);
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
    if (s->conn.phase > CONN_RUNNING) return;
    s->conn.now_ms = now_ms;
    stomp_flush_receipts(s);
    stomp_fail_with(s, &(struct stomp_error){.message = name_of(code)}, text, 0);
    s->conn.phase_ends_ms = now_ms + CONN_FORCED_TIMEOUT_MS;
}
