/* wslay decodes and validates the client's frames, and answers its control frames. */
#include "node/protocols/websocket/websocket.h"

#include <wslay/wslay.h>

#include "base/mem.h"
#include "base/split.h"
#include "base/utf8.h"
#include "node/protocols/websocket/handshake.h"

enum { FINAL_FRAGMENT = 0x80, LENGTH_IN_16_BITS = 126, LENGTH_IN_64_BITS = 127, HEADER_MIN = 2 };

static const char text_refused[] = "the client sent a text message, but its protocol allows only binary ones";

struct websocket {
    const struct websocket_settings *settings;
    wslay_event_context_ptr frames; /* NULL until the handshake has succeeded. */
    const char *ended;
    struct buf credentials;
    bool in_control_frame;

    /* The arguments of the current call, for wslay's callbacks. */
    struct slice input;
    struct buf *payload, *output;
};

static ssize_t on_receive(wslay_event_context_ptr frames, uint8_t *data, size_t size, int flags, void *arg)
{
    struct websocket *w = arg;
    (void)flags;
    if (!w->input.size) {
        wslay_event_set_error(frames, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    if (size > w->input.size) size = w->input.size;
    memcpy(data, w->input.data, size);
    w->input = slice_of(w->input.data + size, w->input.size - size);
    return (ssize_t)size;
}

static ssize_t on_send(wslay_event_context_ptr frames, const uint8_t *data, size_t size, int flags, void *arg)
{
    struct websocket *w = arg;
    (void)frames;
    (void)flags;
    buf_put(w->output, data, size);
    return (ssize_t)size;
}

static void on_frame(wslay_event_context_ptr frames, const struct wslay_event_on_frame_recv_start_arg *frame, void *arg)
{
    struct websocket *w = arg;
    (void)frames;
    w->in_control_frame = wslay_is_ctrl_frame(frame->opcode);
    if (frame->opcode == WSLAY_TEXT_FRAME && w->settings->is_strict) w->ended = text_refused;
}

static void on_chunk(wslay_event_context_ptr frames, const struct wslay_event_on_frame_recv_chunk_arg *chunk, void *arg)
{
    struct websocket *w = arg;
    (void)frames;
    if (!w->in_control_frame && !w->ended) buf_put(w->payload, chunk->data, chunk->data_length);
}

static void start_frames(struct websocket *w)
{
    static const struct wslay_event_callbacks callbacks = {.recv_callback = on_receive,
                                                           .send_callback = on_send,
                                                           .on_frame_recv_start_callback = on_frame,
                                                           .on_frame_recv_chunk_callback = on_chunk};
    CHECK(wslay_event_context_server_init(&w->frames, &callbacks, w) == 0); /* It fails only without memory. */
    wslay_event_config_set_no_buffering(w->frames, 1);
}

struct websocket *websocket_create(const struct websocket_settings *settings)
{
    struct websocket *w = mem_zalloc(sizeof *w);
    w->settings = settings;
    return w;
}

void websocket_destroy(struct websocket *w)
{
    if (!w) return;
    if (w->frames) wslay_event_context_free(w->frames);
    if (w->credentials.data) explicit_bzero(w->credentials.data, w->credentials.capacity);
    buf_close(&w->credentials);
    mem_free(w);
}

size_t websocket_input(struct websocket *w, struct slice input, struct buf *payload, struct buf *output)
{
    size_t used = 0;
    if (!w->frames && !w->ended) {
        used = websocket_handshake(w->settings, input, output, &w->credentials, &w->ended);
        if (!used) return 0;
        if (!w->ended) start_frames(w);
    }
    w->input = slice_of(input.data + used, input.size - used);
    w->payload = payload;
    w->output = output;
    while (w->input.size && !w->ended) {
        if (wslay_event_recv(w->frames) == 0 && wslay_event_want_read(w->frames)) wslay_event_send(w->frames);
        else w->ended = wslay_event_get_close_received(w->frames) ? "" : "the client sent an invalid WebSocket frame";
    }
    return input.size;
}

const char *websocket_ended(const struct websocket *w)
{
    return w->ended;
}

bool websocket_credentials(const struct websocket *w, struct slice *user, struct slice *password)
{
    *password = buf_slice(&w->credentials);
    *user = split_next(password, ':');
    return password->data != NULL;
}

/* The header is written here because wslay would allocate a copy of each message. */
void websocket_wrap(const struct websocket *w, struct buf *output, size_t start)
{
    websocket_wrap_start(w, output, start, slice_str(""), 0);
}

void websocket_wrap_start(const struct websocket *w, struct buf *output, size_t start, struct slice body,
                          size_t ascii_size)
{
    if (!w->frames) {
        output->size = start;
        return;
    }
    size_t present = output->size - start, size = present + body.size + ascii_size;
    size_t extended = size < LENGTH_IN_16_BITS ? 0 : size <= UINT16_MAX ? sizeof(uint16_t) : sizeof(uint64_t);
    buf_reserve(output, HEADER_MIN + extended);
    output->size += HEADER_MIN + extended;
    uint8_t *frame = output->data + start;
    bool is_known = body.data || !body.size; /* A body in a file has only its size. */
    bool text = w->settings->text && is_known && utf8_is_valid(slice_of(frame, present)) && utf8_is_valid(body);
    memmove(frame + HEADER_MIN + extended, frame, present);
    frame[0] = FINAL_FRAGMENT | (text ? WSLAY_TEXT_FRAME : WSLAY_BINARY_FRAME);
    if (!extended) {
        frame[1] = (uint8_t)size;
    } else if (extended == sizeof(uint16_t)) {
        frame[1] = LENGTH_IN_16_BITS;
        buf_set_be16(output, start + HEADER_MIN, (uint16_t)size);
    } else {
        frame[1] = LENGTH_IN_64_BITS;
        buf_set_be64(output, start + HEADER_MIN, size);
    }
}

void websocket_close(struct websocket *w, struct buf *output)
{
    if (!w->frames) return;
    w->output = output;
    uint16_t code = w->ended == text_refused ? WSLAY_CODE_UNSUPPORTED_DATA : WSLAY_CODE_NORMAL_CLOSURE;
    /* This does nothing if wslay has already queued its answer to a close frame or to an invalid frame. */
    wslay_event_queue_close(w->frames, code, NULL, 0);
    wslay_event_send(w->frames);
}
