/* From the client's bytes to the handlers of packets. */
#include "node/protocols/mqtt/session/session_internal.h"

static enum mqtt_progress on_pingreq(struct mqtt_session *s, const struct mqtt_packet *p)
{
    size_t start = s->output.bytes.size;
    (void)p;
    mqtt_put_pingresp(&s->output.bytes);
    mqtt_emit(s, start);
    mqtt_check_bindings(s);
    return MQTT_DONE;
}

static const struct {
    const char *name;
    mqtt_handler *handler; /* NULL: mqtt_decode() refuses the packet. */
    bool overtakes;        /* It does not have to wait behind a PUBLISH, and never waits itself. */
} packets[MQTT_TYPES] = {
    [MQTT_CONNECT] = {"CONNECT"},
    [MQTT_PUBLISH] = {"PUBLISH", mqtt_on_publish},
    [MQTT_PUBACK] = {"PUBACK", mqtt_on_ack, true},
    [MQTT_PUBREC] = {"PUBREC", mqtt_on_ack, true},
    [MQTT_PUBREL] = {"PUBREL", mqtt_on_pubrel},
    [MQTT_PUBCOMP] = {"PUBCOMP", mqtt_on_ack, true},
    [MQTT_SUBSCRIBE] = {"SUBSCRIBE", mqtt_on_filters},
    [MQTT_UNSUBSCRIBE] = {"UNSUBSCRIBE", mqtt_on_filters},
    [MQTT_PINGREQ] = {"PINGREQ", on_pingreq, true},
    [MQTT_DISCONNECT] = {"DISCONNECT", mqtt_on_disconnect},
    [MQTT_AUTH] = {"AUTH", mqtt_on_auth},
};

static enum mqtt_progress handle(struct mqtt_session *s, const struct mqtt_frame *frame)
{
    struct mqtt_packet p;
    if (s->phase == MQTT_CONNECTING) return mqtt_on_connect(s, frame);
    uint8_t reason = mqtt_decode(frame, s->version, &p);
    if (!reason) return packets[p.type].handler(s, &p);
    const char *name = packets[frame->type].name;
    if (!name) return mqtt_fail(s, reason, "a client must not send packets of type %u", frame->type);
    return mqtt_fail(s, reason, "the %s packet %s", name,
                     reason == MQTT_MALFORMED ? "is malformed" : "violates the protocol");
}

/* Deliveries alone can exceed MQTT_OUTPUT_MAX. If they stopped the input, a client that sends before it reads on would
 * wait forever, and its silence would go unnoticed. */
static bool output_is_full(const struct mqtt_session *s)
{
    size_t max = MQTT_OUTPUT_MAX + (s->delivered < MQTT_DELIVERED_MAX ? s->delivered : MQTT_DELIVERED_MAX);
    return mqtt_output_size(s) >= (s->phase == MQTT_CONNECTING ? MQTT_LOGIN_OUTPUT_MAX : max);
}

/* Returns false if there is no whole packet. */
static bool next_frame(struct mqtt_session *s, struct mqtt_frame *frame)
{
    bool is_first = s->phase == MQTT_CONNECTING;
    uint32_t max = is_first ? s->settings->connect_size_max : s->settings->packet_size_max;
    enum mqtt_framing framing = mqtt_frame(mqtt_fifo_rest(&s->input), frame);
    if (framing == MQTT_FRAME_MALFORMED) mqtt_fail(s, MQTT_MALFORMED, "the length of a packet is malformed");
    else if (is_first && frame->size && frame->type != MQTT_CONNECT)
        mqtt_fail(s, MQTT_PROTOCOL_ERROR, "the first packet is not an MQTT CONNECT");
    else if (frame->size > max)
        mqtt_fail(s, MQTT_TOO_LARGE, "a packet of %zu bytes is larger than the limit of %u (mqtt.max_packet_size_%s)",
                  frame->size, max, is_first ? "unauthenticated" : "authenticated");
    return framing == MQTT_FRAME_WHOLE && s->phase <= MQTT_RUNNING;
}

/* An alarm may last until this very client has consumed its messages. So the input is read on, and the packets that
 * need not wait are handled and cut out of it. */
static void overtake(struct mqtt_session *s, size_t blocked_size)
{
    struct buf *input = &s->input.bytes;
    struct mqtt_frame frame;
    size_t kept = s->input.taken + s->overtaken, at = kept;
    for (; mqtt_frame(slice_of(input->data + at, input->size - at), &frame) == MQTT_FRAME_WHOLE; at += frame.size) {
        if (s->phase != MQTT_RUNNING) return;
        if (packets[frame.type].overtakes) {
            handle(s, &frame);
            s->received_packets++;
            continue;
        }
        if (kept < at) memmove(input->data + kept, input->data + at, frame.size);
        kept += frame.size;
    }
    if (kept < at) mqtt_list_cut(input, kept, at - kept);
    s->overtaken = kept - s->input.taken;
    s->stalled = s->phase == MQTT_RUNNING && mqtt_fifo_rest(&s->input).size - blocked_size >= MQTT_OVERTAKEN_MAX;
}

/* Calls one handler once. Returns false if nothing can be done now. */
static bool advance(struct mqtt_session *s)
{
    struct mqtt_frame frame;
    if (s->phase > MQTT_RUNNING) return false;
    if (s->ending_text) {
        mqtt_fail(s, s->ending_reason, "%s", s->ending_text);
        return true;
    }
    if (s->request.awaits_reply || s->request.retry_at_ms || s->principal.waiting) return false;
    s->stalled = next_frame(s, &frame);
    if (!s->stalled || output_is_full(s)) return false;
    enum mqtt_progress progress = handle(s, &frame);
    if (progress == MQTT_BLOCKED && s->blocked_by_alarm) {
        uint64_t before = s->received_packets;
        overtake(s, frame.size);
        return s->received_packets > before;
    }
    if (progress != MQTT_DONE) return progress == MQTT_AGAIN;
    mqtt_request_finish(s);
    s->received_packets++;
    s->input.taken += frame.size;
    s->overtaken = 0;
    return true;
}

bool mqtt_resume(struct session *session, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    bool advanced = false;
    s->now_ms = s->received_ms = now_ms; /* A client is not silent while its packets wait. */
    while (advance(s)) advanced = true;
    mqtt_fifo_compact(&s->input);
    const char *ended = s->websocket ? websocket_ended(s->websocket) : NULL;
    if (ended && !s->stalled) mqtt_drop(s, ended);
    return advanced || s->phase == MQTT_CLOSED;
}

size_t mqtt_input(struct session *session, const uint8_t *data, size_t size, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    if (s->phase > MQTT_RUNNING || !size) return size;
    if (s->stalled) return 0;
    uint64_t received_ms = s->received_ms;
    size_t before = s->input.bytes.size;
    if (s->websocket && output_is_full(s)) { /* Pings would make the output grow. */
        s->stalled = true;
        return 0;
    }
    if (s->websocket) size = websocket_input(s->websocket, slice_of(data, size), &s->input.bytes, &s->output.bytes);
    else buf_put(&s->input.bytes, data, size);
    bool has_payload = s->input.bytes.size > before;
    mqtt_resume(session, now_ms);
    if (!has_payload) s->received_ms = received_ms; /* A WebSocket's ping does not replace PINGREQ. */
    return size;
}
