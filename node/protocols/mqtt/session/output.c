/* The bytes on their way to the client. */
#include "node/protocols/mqtt/session/session_internal.h"

/* A socket moves the unwritten bytes after each write, so it gets a large message in pieces of this size. */
enum { PIECE_BYTES = 1 << 20 };

struct buf *mqtt_output(struct session *session)
{
    struct mqtt_session *s = mqtt_of(session);
    struct slice rest = mqtt_fifo_rest(&s->output);
    if (s->writing.size || !rest.size) return &s->writing;
    if (!s->output.taken && rest.size <= (size_t)2 * PIECE_BYTES) {
        struct buf empty = s->writing;
        s->writing = s->output.bytes;
        s->output.bytes = empty;
    } else {
        buf_put(&s->writing, rest.data, rest.size < PIECE_BYTES ? rest.size : PIECE_BYTES);
        s->output.taken += s->writing.size;
        mqtt_fifo_compact(&s->output);
    }
    return &s->writing;
}

size_t mqtt_output_size(const struct mqtt_session *s)
{
    return s->writing.size + s->output.bytes.size - s->output.taken;
}

bool mqtt_wants_deliveries(const struct session *session)
{
    const struct mqtt_session *s = mqtt_of(session);
    return mqtt_output_size(s) < s->principal.settings->output_high_water;
}

void mqtt_emit(struct mqtt_session *s, size_t start)
{
    if (s->output.bytes.size - start > s->sending.packet_size_max) { /* Never a PUBLISH, which is dropped earlier. */
        s->output.bytes.size = start;
        mqtt_fail_soon(s, MQTT_TOO_LARGE, "a reply is larger than the client's Maximum Packet Size");
        return;
    }
    if (s->websocket) websocket_wrap(s->websocket, &s->output.bytes, start);
    s->sent_packets++;
}

void mqtt_send_ack(struct mqtt_session *s, uint8_t type, uint16_t id, uint8_t reason)
{
    size_t start = s->output.bytes.size;
    mqtt_put_ack(&s->output.bytes, s->version, type, id, reason);
    mqtt_emit(s, start);
}
