/* From the client's bytes to the handlers of packets. */
#include "node/protocols/mqtt/session/copies.h"

static enum mqtt_progress on_pingreq(struct mqtt_session *s, const struct mqtt_packet *p)
{
    size_t start = s->conn.output.size;
    (void)p;
    mqtt_put_pingresp(&s->conn.output);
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
    [MQTT_DISCONNECT] = {"DISCONNECT", mqtt_on_disconnect, true},
    [MQTT_AUTH] = {"AUTH", mqtt_on_auth},
};

static enum mqtt_progress handle(struct mqtt_session *s, const struct mqtt_frame *frame)
{
    struct mqtt_request *r = &s->request;
    if (s->conn.phase == CONN_LOGIN) return mqtt_on_connect(s, frame);
    uint8_t reason = r->decoded_from == frame->body.data ? 0 : mqtt_decode(frame, s->version, &r->packet);
    r->decoded_from = frame->body.data;
    if (!reason) return packets[frame->type].handler(s, &r->packet);
    const char *name = packets[frame->type].name;
    if (reason == MQTT_TOO_LARGE)
        return mqtt_fail(s, reason, "a packet has more than %d properties", MQTT_PROPERTIES_MAX);
    if (!name) return mqtt_fail(s, reason, "a client must not send packets of type %u", frame->type);
    return mqtt_fail(s, reason, "the %s packet %s", name,
                     reason == MQTT_MALFORMED ? "is malformed" : "violates the protocol");
}

/* Returns false if there is no whole packet. */
static bool next_frame(struct mqtt_session *s, struct mqtt_frame *frame)
{
    bool is_first = s->conn.phase == CONN_LOGIN;
    uint32_t max = is_first ? s->settings->connect_size_max : s->settings->packet_size_max;
    enum mqtt_framing framing = mqtt_frame(fifo_rest(&s->conn.input), frame);
    if (framing == MQTT_FRAME_MALFORMED) mqtt_fail(s, MQTT_MALFORMED, "the length of a packet is malformed");
    else if (is_first && frame->size && frame->type != MQTT_CONNECT)
        mqtt_fail(s, MQTT_PROTOCOL_ERROR, "the first packet is not an MQTT CONNECT");
    else if (frame->size > max)
        mqtt_fail(s, MQTT_TOO_LARGE, "a packet of %zu bytes is larger than the limit of %u (mqtt.max_packet_size_%s)",
                  frame->size, max, is_first ? "unauthenticated" : "authenticated");
    conn_expect(&s->conn, framing == MQTT_FRAME_WHOLE ? 0 : frame->size);
    return framing == MQTT_FRAME_WHOLE && s->conn.phase <= CONN_RUNNING;
}

/* An alarm may last until this very client has consumed its messages, and a SUBSCRIBE must not hold up pings and
 * deliveries. So the input is read on, and the packets that need not wait are handled and cut out of it. */
static enum conn_step overtake(struct mqtt_session *s, size_t blocked_size)
{
    struct buf *input = &s->conn.input.bytes;
    struct mqtt_frame frame;
    size_t kept = s->conn.input.taken + s->overtaken, at = kept;
    for (; mqtt_frame(slice_of(input->data + at, input->size - at), &frame) == MQTT_FRAME_WHOLE; at += frame.size) {
        if (s->conn.phase != CONN_RUNNING) return CONN_ADVANCED;
        if (packets[frame.type].overtakes && (s->conn.blocked || frame.type != MQTT_DISCONNECT)) {
            handle(s, &frame);
            s->request.decoded_from = NULL;
            s->conn.received_frames++;
            continue;
        }
        if (kept < at) memmove(input->data + kept, input->data + at, frame.size);
        kept += frame.size;
        s->request.pauses_input |= frame.type == MQTT_DISCONNECT; /* Only the end of the connection can follow. */
    }
    if (kept < at) mqtt_list_cut(input, kept, at - kept);
    s->overtaken = kept - s->conn.input.taken;
    if (kept < at) return CONN_ADVANCED;
    /* A client that has hung up is kept for its waiting packets, but not for a lone SUBSCRIBE. */
    bool has_packets = !s->request.batch || s->overtaken > blocked_size;
    if (s->request.pauses_input || (s->conn.hung_up && has_packets)) return CONN_WAITS;
    return fifo_rest(&s->conn.input).size - blocked_size >= MQTT_OVERTAKEN_MAX ? CONN_WAITS : CONN_NEEDS_INPUT;
}

enum conn_step mqtt_step(struct conn *conn, struct fifo *input)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    struct mqtt_frame frame;
    if (s->ending_text) {
        mqtt_fail(s, s->ending_reason, "%s", s->ending_text);
        return CONN_ADVANCED;
    }
    bool waits = s->request.awaits_reply || s->request.retry_at_ms || s->principal.waiting;
    bool reads_on = (s->request.batch || mqtt_copies_await_check(s)) && conn->phase == CONN_RUNNING;
    if (waits && !reads_on) return CONN_WAITS;
    if (s->copies && mqtt_copies_check_queue(s)) return CONN_ADVANCED;
    if (!next_frame(s, &frame)) return CONN_NEEDS_INPUT;
    if (conn_output_is_full(conn)) return CONN_WAITS;
    enum mqtt_progress progress = waits ? MQTT_BLOCKED : handle(s, &frame);
    if (progress == MQTT_BLOCKED) return conn->blocked || reads_on ? overtake(s, frame.size) : CONN_WAITS;
    if (progress == MQTT_AGAIN) return CONN_ADVANCED;
    mqtt_request_finish(s);
    conn->received_frames++;
    input->taken += frame.size;
    s->overtaken = 0;
    return CONN_ADVANCED;
}

bool mqtt_skim(struct conn *conn, struct fifo *input)
{
    struct mqtt_session *s = mqtt_of(&conn->session);
    struct mqtt_frame frame;
    s->request.decoded_from = NULL;
    for (; mqtt_frame(fifo_rest(input), &frame) == MQTT_FRAME_WHOLE; input->taken += frame.size)
        if (frame.type == MQTT_DISCONNECT) return handle(s, &frame) == MQTT_DONE;
    return false;
}
