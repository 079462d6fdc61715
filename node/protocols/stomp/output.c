/* The RECEIPT and ERROR frames. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/protocols/stomp/session_internal.h"

void stomp_put_receipt(struct buf *out, struct slice id)
{
    stomp_put(out, "RECEIPT\nreceipt-id:");
    stomp_put_escaped(out, id);
    buf_put_u8(out, '\n');
    stomp_put_body(out, (struct slice){0});
}

void stomp_put_error(struct buf *out, const struct stomp_error *error, struct slice body)
{
    buf_printf(out, "ERROR\nmessage:%s\ncontent-type:text/plain\nversion:1.0,1.1,1.2\n", error->message);
    if (error->subscription.data) stomp_put_header(out, slice_str("subscription"), error->subscription);
    if (error->receipt.data) stomp_put_header(out, slice_str("receipt-id"), error->receipt);
    if (error->hint) stomp_put_header(out, slice_str("hint"), slice_str(error->hint));
    stomp_put_body(out, body);
}

struct slice stomp_take_receipt(struct stomp_session *s)
{
    if (!s->request.owes_receipt) return (struct slice){0};
    s->request.owes_receipt = false;
    return s->request.receipt.size ? buf_slice(&s->request.receipt) : slice_str("");
}

void stomp_send_receipt(struct stomp_session *s)
{
    struct slice id = stomp_take_receipt(s);
    size_t start = s->conn.output.size;
    if (!id.data || s->conn.phase != CONN_RUNNING) return;
    stomp_put_receipt(&s->conn.output, id);
    conn_emit(&s->conn, start);
}

enum stomp_progress stomp_reject(struct stomp_session *s, const char *message, const char *hint, const char *format,
                                 ...)
{
    struct stomp_error error = {.message = message, .hint = hint, .receipt = stomp_take_receipt(s)};
    size_t start = s->conn.output.size;
    char *body = NULL;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&body, format, arguments) >= 0);
    va_end(arguments);
    stomp_put_error(&s->conn.output, &error, slice_str(body));
    free(body);
    conn_emit(&s->conn, start);
    if (s->transactions.committing) transaction_fail(s->transactions.committing, message);
    return STOMP_DONE;
}
