#include "node/protocols/stomp/frame.h"

#include "base/split.h"

/* The bytes that headers escape, and the letters that stand for them after a backslash. */
static const char escaped_bytes[] = "\n\r:\\", escape_letters[] = "nrc\\";

static bool contains(struct slice text, uint8_t byte)
{
    return text.size && memchr(text.data, byte, text.size);
}

/* --- Decoding --- */

size_t stomp_skip_padding(struct slice input)
{
    size_t at = 0;
    while (at < input.size && (input.data[at] == '\n' || input.data[at] == '\r' || !input.data[at])) at++;
    return at;
}

static enum stomp_decoded malformed(struct stomp_decoder *d, const char *reason)
{
    d->error = reason;
    return STOMP_MALFORMED;
}

static enum stomp_decoded incomplete(struct stomp_decoder *d, size_t scanned)
{
    d->scanned = scanned;
    return scanned >= d->frame_max ? STOMP_TOO_LARGE : STOMP_INCOMPLETE;
}

/* RabbitMQ unescapes every frame. The standard has no escapes in version 1.0 and in CONNECT, so an unknown escape is
 * plain text there. */
static bool unescape(struct stomp_decoder *d, struct slice *text)
{
    if (!contains(*text, '\\')) return true;
    if (!d->unescaped.size) buf_reserve(&d->unescaped, STOMP_HEAD_MAX); /* Earlier headers must not move. */
    size_t start = d->unescaped.size;
    for (size_t i = 0; i < text->size; i++) {
        uint8_t byte = text->data[i];
        const char *letter = byte == '\\' && i + 1 < text->size ? strchr(escape_letters, text->data[i + 1]) : NULL;
        if (byte == '\\' && !letter && d->version >= STOMP_1_1) return false;
        buf_put_u8(&d->unescaped, letter ? (uint8_t)escaped_bytes[letter - escape_letters] : byte);
        i += letter != NULL;
    }
    *text = slice_of(d->unescaped.data + start, d->unescaped.size - start);
    return true;
}

static enum stomp_decoded decode_header(struct stomp_decoder *d, struct slice line, struct stomp_frame *f)
{
    struct slice value = line, name = split_next(&value, ':');
    if (!value.data) return malformed(d, "A header line has no colon");
    if (!unescape(d, &name) || !unescape(d, &value)) return malformed(d, "A header has an invalid escape sequence");
    while (d->version == STOMP_1_0 && split_prefix(&value, " ")) continue;
    for (size_t i = 0; i < f->header_count; i++)
        if (slice_equal(f->headers[i].name, name)) return STOMP_DECODED;
    f->headers[f->header_count++] = (struct stomp_header){name, value};
    return STOMP_DECODED;
}

/* `text` has no NUL, so it must contain the whole head. On success, `f->body` is the rest of it. */
static enum stomp_decoded decode_head(struct stomp_decoder *d, struct slice text, struct stomp_frame *f)
{
    f->header_count = 0;
    f->body = text;
    buf_clear(&d->unescaped);
    for (size_t number = 0;; number++) {
        struct slice line = split_next(&f->body, '\n');
        if (!f->body.data) return malformed(d, "The frame ends before the blank line that follows the headers");
        if (text.size - f->body.size > STOMP_HEAD_MAX) return malformed(d, "The headers are longer than 64 KiB");
        if (line.size && line.data[line.size - 1] == '\r') line.size--;
        if (!number) f->command = line;
        else if (!line.size) return STOMP_DECODED;
        else if (number > STOMP_HEADERS_MAX) return malformed(d, "The frame has more than 256 headers");
        else if (decode_header(d, line, f) != STOMP_DECODED) return STOMP_MALFORMED;
    }
}

/* A text body has no NUL, but the node needs its size early in order to reserve memory. A head of the usual size is tried
 * once, and its errors are reported with the whole frame. */
static enum stomp_decoded await_nul(struct stomp_decoder *d, struct slice input, struct stomp_frame *f)
{
    enum { USUAL_HEAD_BYTES = 1 << 10 };
    int64_t body_size;
    size_t end = 0;
    if (d->scanned < USUAL_HEAD_BYTES && input.size >= USUAL_HEAD_BYTES &&
        decode_head(d, slice_of(input.data, USUAL_HEAD_BYTES), f) == STOMP_DECODED &&
        stomp_parse_integer(stomp_header(f, "content-length"), 0, INT64_MAX, &body_size))
        end = USUAL_HEAD_BYTES - f->body.size + (size_t)body_size;
    d->has_length = end >= input.size;
    return incomplete(d, d->has_length ? end : input.size);
}

enum stomp_decoded stomp_decode(struct stomp_decoder *d, struct slice input, struct stomp_frame *f)
{
    if (input.size > d->frame_max) input.size = d->frame_max;
    if (input.size <= d->scanned) return incomplete(d, d->scanned);
    size_t from = d->has_length ? 0 : d->scanned; /* With a length, the first NUL may be within the body. */
    const uint8_t *nul = memchr(input.data + from, 0, input.size - from);
    if (!nul) return await_nul(d, input, f);
    d->scanned = 0;
    if (decode_head(d, slice_of(input.data, (size_t)(nul - input.data)), f) != STOMP_DECODED) return STOMP_MALFORMED;

    struct slice length = stomp_header(f, "content-length");
    int64_t body_size = (int64_t)f->body.size;
    if (length.data && !stomp_parse_integer(length, 0, INT64_MAX, &body_size))
        return malformed(d, "The header 'content-length' is not a number of bytes");
    size_t end = (size_t)(f->body.data - input.data) + (size_t)body_size;
    d->has_length = end >= input.size;
    if (d->has_length) return incomplete(d, end);
    if (input.data[end]) return malformed(d, "The body does not end with NUL after 'content-length' bytes");
    f->body.size = (size_t)body_size;
    f->bytes = slice_of(input.data, end + 1);
    return STOMP_DECODED;
}

void stomp_decoder_close(struct stomp_decoder *d)
{
    buf_close(&d->unescaped);
}

bool stomp_header_bool(const struct stomp_frame *f, const char *name, bool fallback)
{
    struct slice value = stomp_header(f, name);
    return fallback ? !split_is_word(value, "false") : split_is_word(value, "true");
}

bool stomp_parse_integer(struct slice text, int64_t min, int64_t max, int64_t *number)
{
    text = split_trim(text);
    bool negative = split_prefix(&text, "-");
    int64_t value = split_number(text, INT64_MAX);
    if (value < 0) return false;
    *number = negative ? -value : value;
    return *number >= min && *number <= max;
}

/* --- Encoding --- */

void stomp_put_escaped(struct buf *out, struct slice text)
{
    if (!text.size) return;
    uint8_t *to = buf_reserve(out, 2 * text.size);
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == '\n' || byte == '\r' || byte == ':' || byte == '\\') {
            *to++ = '\\';
            byte = (uint8_t)escape_letters[strchr(escaped_bytes, byte) - escaped_bytes];
        }
        *to++ = byte;
    }
    out->size = (size_t)(to - out->data);
}

void stomp_put_integer(struct buf *out, int64_t number)
{
    char text[sizeof "-9223372036854775808"];
    size_t at = sizeof text;
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    do {
        text[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest);
    if (number < 0) text[--at] = '-';
    buf_put(out, text + at, sizeof text - at);
}

void stomp_put_header(struct buf *out, struct slice name, struct slice value)
{
    if (contains(name, 0) || contains(value, 0)) return;
    stomp_put_escaped(out, name);
    buf_put_u8(out, ':');
    stomp_put_escaped(out, value);
    buf_put_u8(out, '\n');
}

void stomp_put_body(struct buf *out, struct slice body)
{
    if (body.size) {
        stomp_put(out, "content-length:");
        stomp_put_integer(out, (int64_t)body.size);
        buf_put_u8(out, '\n');
    }
    buf_put_u8(out, '\n');
    buf_put_slice(out, body);
    buf_put(out, "\0\n", 2);
}
