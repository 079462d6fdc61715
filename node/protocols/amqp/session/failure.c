#include <stdarg.h>
#include <stdio.h>

#include "node/protocols/amqp/session/channel_internal.h"

enum { SNIPPET_SIZE = 16 /* octets of a frame shown in a reply text */, CUT_SIZE = AMQP_SHORTSTR_MAX - 3 };

/* As RabbitMQ cuts: at most 255 octets, the last three being dots. */
static struct slice cut(char text[SESSION_TEXT_SIZE])
{
    size_t size = strlen(text);
    if (size <= AMQP_SHORTSTR_MAX) return slice_of(text, size);
    memcpy(text + CUT_SIZE, "...", 3);
    return slice_of(text, AMQP_SHORTSTR_MAX);
}

static void compose(char text[SESSION_TEXT_SIZE], uint16_t code, const char *format, va_list arguments)
{
    int size = snprintf(text, SESSION_TEXT_SIZE, "%s - ", amqp_reply_name(code));
    vsnprintf(text + size, SESSION_TEXT_SIZE - (size_t)size, format, arguments);
}

static struct amqp_method close_of(const struct amqp_session *s, unsigned method, uint16_t code, struct slice text)
{
    struct amqp_method m = amqp_method_of(method);
    m.close = (struct amqp_close){code, text, s->class_id, s->method_id};
    return m;
}

static void close_connection(struct amqp_session *s, uint16_t code, char text[SESSION_TEXT_SIZE])
{
    if (s->conn.phase > CONN_RUNNING) return;
    /* RabbitMQ tells nothing to a client that it does not trust yet. */
    bool told = s->handshake >= PHASE_OPEN || (s->handshake == PHASE_TUNE && code == AMQP_NOT_ALLOWED);
    if (!told) {
        conn_refuse(&s->conn, text, 0);
        return;
    }
    conn_note_end(&s->conn, text);
    struct amqp_method m = close_of(s, AMQP_CONNECTION_CLOSE, code, cut(text));
    session_leave(s, &m, code == AMQP_CONNECTION_FORCED ? CONN_FORCED_TIMEOUT_MS : CONN_LEAVE_TIMEOUT_MS);
}

void session_fail(struct amqp_session *s, uint16_t code, const char *format, ...)
{
    char text[SESSION_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    compose(text, code, format, arguments);
    va_end(arguments);
    close_connection(s, code, text);
}

static void close_channel(struct channel *ch, uint16_t code, char text[SESSION_TEXT_SIZE])
{
    struct amqp_session *s = ch->session;
    if (amqp_reply_is_hard(code)) {
        close_connection(s, code, text);
        return;
    }
    if (ch->state != CHANNEL_OPEN || s->conn.phase != CONN_RUNNING) return;
    struct amqp_method m = close_of(s, AMQP_CHANNEL_CLOSE, code, cut(text));
    channel_part(ch, &m);
}

void channel_fail(struct channel *ch, uint16_t code, const char *format, ...)
{
    char text[SESSION_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    compose(text, code, format, arguments);
    va_end(arguments);
    close_channel(ch, code, text);
}

void channel_refuse(struct channel *ch, const struct refusal *refusal)
{
    char text[SESSION_TEXT_SIZE];
    snprintf(text, sizeof text, "%s", refusal->text);
    close_channel(ch, refusal->code, text); /* A refusal's code is an AMQP reply code. */
}

void session_fail_frame(struct amqp_session *s, const struct amqp_frame *f, uint16_t code, const char *why)
{
    struct buf b = {0};
    struct slice shown = f->payload;
    if (shown.size > SNIPPET_SIZE) shown.size = SNIPPET_SIZE;
    session_print_bytes(&b, shown);
    session_fail(s, code, "type %u, %s octets = %.*s%s%s", f->type, shown.size < f->payload.size ? "first 16" : "all",
                 SLICE_ARG(b), why ? ": " : "", why ? why : "");
    buf_close(&b);
}

void session_fail_method(struct amqp_session *s, const struct amqp_frame *f, uint16_t code)
{
    enum { IDS_SIZE = 4 };
    if (f->payload.size < IDS_SIZE || code != AMQP_FRAME_ERROR) {
        session_fail_frame(s, f, code, f->payload.size < IDS_SIZE ? "unknown_frame" : "cannot decode");
        return;
    }
    struct buf b = {0};
    struct slice fields = slice_of(f->payload.data + IDS_SIZE, f->payload.size - IDS_SIZE);
    if (fields.size > AMQP_SHORTSTR_MAX) fields.size = AMQP_SHORTSTR_MAX; /* more is cut anyway */
    session_print_bytes(&b, fields);
    session_fail(s, code, "cannot decode %.*s", SLICE_ARG(b));
    buf_close(&b);
}

void session_fail_text(struct amqp_session *s, const struct amqp_frame *f)
{
    if (f->channel) s->class_id = s->method_id = 0; /* RabbitMQ does not know yet which method it was */
    session_fail(s, AMQP_FRAME_ERROR, "Malformed UTF-8 in shortstr");
}

void session_print_bytes(struct buf *b, struct slice bytes)
{
    bool text = bytes.size > 0;
    for (size_t i = 0; i < bytes.size; i++) text = text && bytes.data[i] >= ' ' && bytes.data[i] < 0x7f;
    buf_printf(b, "<<");
    if (text) buf_printf(b, "\"%.*s\"", SLICE_ARG(bytes));
    else
        for (size_t i = 0; i < bytes.size; i++) buf_printf(b, "%s%u", i ? "," : "", bytes.data[i]);
    buf_printf(b, ">>");
}
