/* STOMP frames, versions 1.0 to 1.2. Pure; any thread. */
#ifndef WARREN_NODE_STOMP_FRAME_H
#define WARREN_NODE_STOMP_FRAME_H

#include "base/buf.h"

enum {
    STOMP_HEADERS_MAX = 256,
    STOMP_HEAD_MAX = 64 << 10, /* bytes of the command and the headers, so that they fit into an AMQP 0-9-1 frame */
};

enum stomp_version { STOMP_UNNEGOTIATED, STOMP_1_0, STOMP_1_1, STOMP_1_2 };

struct stomp_header {
    struct slice name, value;
};

/* A decoded frame. It borrows from the input, and from the decoder until the decoder's next call. */
struct stomp_frame {
    struct slice bytes; /* The whole frame, including its NUL. */
    struct slice command, body;
    size_t header_count;
    struct stomp_header headers[STOMP_HEADERS_MAX]; /* Unescaped. Of a repeated header, only the first is kept. */
};

/* Zero it and set `frame_max` before the first use. */
struct stomp_decoder {
    uint8_t version;   /* enum stomp_version */
    size_t frame_max;  /* In bytes. */
    const char *error; /* The constant reason for STOMP_MALFORMED. */
    size_t scanned;    /* The incomplete frame does not end before this offset. */
    bool has_length;   /* It must end exactly there. */
    struct buf unescaped;
};

enum stomp_decoded { STOMP_DECODED, STOMP_INCOMPLETE, STOMP_TOO_LARGE, STOMP_MALFORMED };

/* Returns the number of line ends and NULs at the start of `input`, which stand between frames. */
size_t stomp_skip_padding(struct slice input);

/* Decodes the frame at the start of `input`. After STOMP_INCOMPLETE, the next input must begin with the same bytes. The
 * total work is linear in the size of a frame, however it is split. */
enum stomp_decoded stomp_decode(struct stomp_decoder *d, struct slice input, struct stomp_frame *f);

/* Frees the decoder's memory. The decoder remains usable. */
void stomp_decoder_close(struct stomp_decoder *d);

/* Returns a header's value. Its data is NULL if the header is missing. */
static inline struct slice stomp_header(const struct stomp_frame *f, const char *name)
{
    for (size_t i = 0; i < f->header_count; i++)
        if (slice_is(f->headers[i].name, name)) return f->headers[i].value;
    return (struct slice){0};
}

/* Returns the value of a header that says true or false, in any case, and otherwise `fallback`. */
bool stomp_header_bool(const struct stomp_frame *f, const char *name, bool fallback);

/* Parses a decimal integer, which may have spaces around it. Returns false unless it is from `min` to `max`. */
bool stomp_parse_integer(struct slice text, int64_t min, int64_t max, int64_t *number);

/* Appends text as it is. */
static inline void stomp_put(struct buf *out, const char *text)
{
    buf_put_slice(out, slice_str(text));
}

/* Appends a part of a header's name or value, escaped. */
void stomp_put_escaped(struct buf *out, struct slice text);

/* Appends a number in decimal. */
void stomp_put_integer(struct buf *out, int64_t number);

/* Appends a header line. Omits a header that contains NUL, because STOMP cannot escape that byte. */
void stomp_put_header(struct buf *out, struct slice name, struct slice value);

/* Ends a frame: content-length unless the body is empty, the body, NUL and a line feed. */
void stomp_put_body(struct buf *out, struct slice body);

#endif
