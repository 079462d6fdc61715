/* The bytes on their way to the client, and the RECEIPT and ERROR frames. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/protocols/stomp/session_internal.h"

/* A socket moves the unwritten bytes after each write, so it gets a large message in pieces of this size. */
enum { PIECE_BYTES = 1 << 20 };

struct buf *stomp_output(struct session *session)
{
    struct stomp_session *s = stomp_of(session);
    struct slice rest = stomp_fifo_rest(&s->output);
    if (s->writing.size || !rest.size) return &s->writing;
    if (!s->output.taken && rest.size <= 2 * PIECE_BYTES) {
        struct buf empty = s->writing;
        s->writing = s->output.bytes;
        s->output.bytes = empty;
    } else {
        buf_put(&s->writing, rest.data, rest.size < PIECE_BYTES ? rest.size : PIECE_BYTES);
        s->output.taken += s->writing.size;
        stomp_fifo_compact(&s->output);
    }
    return &s->writing;
}

size_t stomp_output_size(const struct stomp_session *s)
{
    return s->writing.size + s->output.bytes.size - s->output.taken;
}

bool stomp_wants_deliveries(const struct session *session)
{
    const struct stomp_session *s = stomp_of(session);
    return stomp_output_size(s) < s->principal.settings->output_high_water;
}

void stomp_emit(struct stomp_session *s, size_t start)
{
    if (s->websocket) websocket_wrap(s->websocket, &s->output.bytes, start);
    s->sent_frames++;
}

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
    size_t start = s->output.bytes.size;
    if (!id.data || s->phase != STOMP_RUNNING) return;
    stomp_put_receipt(&s->output.bytes, id);
    stomp_emit(s, start);
}

enum stomp_progress stomp_reject(struct stomp_session *s, const char *message, const char *hint, const char *format,
                                 ...)
{
    struct stomp_error error = {.message = message, .hint = hint, .receipt = stomp_take_receipt(s)};
    size_t start = s->output.bytes.size;
    char *body = NULL;
    va_list arguments;
    va_start(arguments, format);
    CHECK(vasprintf(&body, format, arguments) >= 0);
    va_end(arguments);
    stomp_put_error(&s->output.bytes, &error, slice_str(body));
    free(body);
    stomp_emit(s, start);
    if (s->transactions.committing) transaction_fail(s->transactions.committing, message);
    return STOMP_DONE;
}
