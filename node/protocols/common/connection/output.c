/* The bytes on their way to the client. A socket moves the unwritten bytes after each write, so it gets a large message
 * in pieces, each when it has written the one before. Without TLS, it takes most of a body straight from the pool. */
#include "base/mem.h"
#include "base/u64.h"
#include "node/protocols/common/connection/conn.h"

enum {
    UNDIVIDED_BYTES_MAX = 2 << 20,
    LEAD_BYTES = 4 << 10, /* are copied ahead of a sequel, because an empty `front` means that nothing is left to send */
    SEQUEL_PIECES = 4,
};

struct large_output {
    struct list link;
    struct fifo frames;
    struct output_hold hold; /* It may be empty. */
    size_t unsent_bytes;     /* at its end; they follow the frames */
    uint16_t channel;
};

static void destroy_large(struct large_output *large)
{
    list_remove(&large->link);
    buf_close(&large->frames.bytes);
    output_hold_release(&large->hold);
    mem_free(large);
}

static bool is_sequel(const struct conn *c, const struct large_output *large)
{
    return c->sends_from_pool && !fifo_rest(&large->frames).size && output_hold_blob(&large->hold) &&
           !conn_protocol_of(c)->put_body;
}

static void advance(struct conn *c, struct large_output *large, size_t size)
{
    c->large_bytes -= size;
    c->front_end += size;
    if (!fifo_rest(&large->frames).size && !large->unsent_bytes) destroy_large(large);
}

static void next_piece(struct conn *c)
{
    size_t piece = output_hold_piece_bytes(&LIST_ITEM(c->large.next, struct large_output, link)->hold);
    if (c->front.capacity > 2 * piece) buf_close(&c->front);
    while (c->large_bytes && c->front.size < piece / 2) {
        struct large_output *large = LIST_ITEM(c->large.next, struct large_output, link);
        struct slice frames = fifo_rest(&large->frames);
        size_t size = u64_min(frames.size ? frames.size : large->unsent_bytes, piece - c->front.size);
        if (is_sequel(c, large)) {
            if (c->front.size) return;
            size = u64_min(size, LEAD_BYTES);
        }
        if (size < frames.size && !large->frames.taken && frames.size <= UNDIVIDED_BYTES_MAX) { /* They need no copy. */
            if (c->front.size) return;
            buf_close(&c->front);
            c->front = large->frames.bytes;
            large->frames.bytes = (struct buf){0};
            size = frames.size;
        } else if (frames.size) {
            buf_put(&c->front, frames.data, size);
            large->frames.taken += size;
        } else {
            struct output_view body;
            size_t offset = large->hold.size - large->unsent_bytes;
            if (!output_view_open(&body, &large->hold, offset, u64_min(large->unsent_bytes, piece))) return;
            if (!conn_protocol_of(c)->put_body) buf_put(&c->front, body.bytes.data, size);
            else size = conn_protocol_of(c)->put_body(c, &c->front, large->channel, body.bytes, piece);
            if (conn_protocol_of(c)->put_body) c->reframed_end = c->front_end + size;
            large->unsent_bytes -= size;
            output_view_close(&body);
        }
        advance(c, large, size);
    }
}

struct slice conn_output_sequel(struct conn *c)
{
    struct large_output *large = c->large_bytes ? LIST_ITEM(c->large.next, struct large_output, link) : NULL;
    struct output_view body; /* A body in memory leaves nothing to close. */
    if (!large || !is_sequel(c, large)) return (struct slice){0};
    size_t size = u64_min(large->unsent_bytes, SEQUEL_PIECES * output_hold_piece_bytes(&large->hold));
    output_view_open(&body, &large->hold, large->hold.size - large->unsent_bytes, size);
    return body.bytes;
}

void conn_output_sequel_sent(struct conn *c, size_t size)
{
    if (!size) return;
    struct large_output *large = LIST_ITEM(c->large.next, struct large_output, link);
    CHECK(!c->front.size);
    CHECK(size <= large->unsent_bytes);
    large->unsent_bytes -= size;
    advance(c, large, size);
}

/* Otherwise every connection would keep the memory of its largest delivery until it is trimmed. */
static void free_if_large(struct buf *buffer)
{
    if (!buffer->size && buffer->capacity > MEM_MAPPED_FROM) buf_close(buffer);
}

static void discard_behind_front(struct conn *c)
{
    LIST_FOR_SAFE(&c->large, link) destroy_large(LIST_ITEM(link, struct large_output, link));
    buf_close(&c->output);
    c->large_bytes = 0;
}

uint64_t conn_output_earliest_cut(const struct conn *c)
{
    return c->front.size < c->front_end - c->reframed_end ? c->front_end - c->front.size : c->reframed_end;
}

void conn_output_cut(struct conn *c, uint64_t position)
{
    CHECK(position >= conn_output_earliest_cut(c));
    c->cut_at = position;
    if (position < c->front_end) {
        c->front.size -= c->front_end - position;
        c->front_end = position;
    }
    size_t left = position - c->front_end;
    LIST_FOR_SAFE(&c->large, link) {
        struct large_output *large = LIST_ITEM(link, struct large_output, link);
        size_t frames = fifo_rest(&large->frames).size, size = frames + large->unsent_bytes;
        if (left >= size) {
            left -= size;
            continue;
        }
        CHECK(left <= frames);
        c->large_bytes -= size - left;
        large->frames.bytes.size -= frames - left;
        large->unsent_bytes = 0; /* The hold is released with the last of the frames. */
        if (!left) destroy_large(large);
        left = 0;
    }
    if (left < c->output.size) c->output.size = left;
}

/* The client gets no error, because it would take any further bytes for the rest of the body. */
static struct buf *break_off(struct conn *c)
{
    conn_drop(c, "the temporary file of an unread message is unreadable");
    discard_behind_front(c);
    return &c->front;
}

struct buf *session_output(struct session *s)
{
    struct conn *c = conn_of(s);
    if (s->account.has_lost_body) return break_off(c);
    if (c->cut_at) conn_output_cut(c, c->cut_at);
    free_if_large(&c->front);
    free_if_large(&c->output);
    if (c->large_bytes) {
        if (!c->front.size) next_piece(c);
        if (s->account.has_lost_body) return break_off(c);
    } else if (c->front.size) {
        c->front_end += c->output.size;
        buf_put_slice(&c->front, buf_slice(&c->output));
        buf_clear(&c->output);
    } else if (c->output.size) {
        struct buf empty = c->front;
        c->front_end += c->output.size;
        c->front = c->output;
        c->output = empty;
    }
    return &c->front;
}

void session_written(struct session *s, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    const struct conn_protocol *protocol = conn_protocol_of(c);
    c->now_ms = c->sent_ms = now_ms;
    /* The mark rises only here, where the caller notices that deliveries can continue. */
    if (s->account.high_water) s->account.high_water = s->account.pool->reader_high_water;
    /* The frames of a handshake are long, and many clients say little after it. */
    if (c->phase == CONN_LOGIN && !conn_output_size(c)) conn_output_close(c);
    else if (!c->trim_at_ms) c->trim_at_ms = now_ms + protocol->trim_ms;
    conn_acknowledge_sent(c);
    if (protocol->written) protocol->written(c);
}

void session_drained(struct session *s, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    c->now_ms = now_ms;
    if (conn_protocol_of(c)->drained) conn_protocol_of(c)->drained(c);
    conn_protocol_of(c)->turn_end(c);
    session_output(s); /* The caller looks for new bytes in the buffer that it already has. */
}

bool conn_wants_deliveries(const struct session *session)
{
    const struct conn *c = conn_of(session);
    return conn_output_size(c) < conn_high_water(c) && c->auto_ack_count < CONN_AUTO_ACKS_MAX && !c->cut_at;
}

void conn_emit(struct conn *c, size_t start)
{
    if (c->websocket) websocket_wrap(c->websocket, &c->output, start);
    c->sent_frames++;
}

/* Deliveries alone can exceed CONN_OUTPUT_MAX. If they stopped the input, a client that sends before it reads on would
 * wait forever, and its silence would go unnoticed. */
void conn_delivered(struct conn *c)
{
    size_t size = conn_output_size(c);
    c->output_allowance = size < CONN_DELIVERED_MAX ? size : CONN_DELIVERED_MAX;
    if (c->output.size > UNDIVIDED_BYTES_MAX) conn_put_body(c, 0, (struct output_hold){0});
}

struct output_hold conn_hold_body(struct conn *c, const struct session_delivery *d, struct slice body)
{
    return output_hold_create(&c->session.account, body, d->blob);
}

void conn_put_body(struct conn *c, uint16_t channel, struct output_hold body)
{
    struct large_output *large = mem_alloc(sizeof *large);
    *large = (struct large_output){.hold = body, .unsent_bytes = body.size, .channel = channel};
    c->large_bytes += c->output.size + body.size;
    if (c->output.size < c->output.capacity / 4) {
        buf_set(&large->frames.bytes, buf_slice(&c->output));
        buf_close(&c->output);
    } else {
        large->frames.bytes = c->output;
        c->output = (struct buf){0};
    }
    list_append(&c->large, &large->link);
}

void conn_emit_with_body(struct conn *c, size_t start, struct output_hold body, struct slice trailer)
{
    if (c->websocket) { /* Only STOMP has text frames, and its holds are new. */
        struct output_view view = {.bytes.size = body.size};
        if (output_hold_blob(&body)) output_view_open(&view, &body, 0, body.size);
        websocket_wrap_start(c->websocket, &c->output, start, view.bytes, trailer.size);
        output_view_close(&view);
    }
    conn_put_body(c, 0, body);
    buf_put_slice(&c->output, trailer);
    c->sent_frames++;
}

void conn_output_close(struct conn *c)
{
    discard_behind_front(c);
    buf_close(&c->front);
}
