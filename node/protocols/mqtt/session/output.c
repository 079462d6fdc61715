/* Packets on their way to the client. */
#include "node/protocols/mqtt/session/session_internal.h"

void mqtt_emit(struct mqtt_session *s, size_t start)
{
    if (s->conn.output.size - start > s->sending.packet_size_max) { /* Never a PUBLISH, which is dropped earlier. */
        s->conn.output.size = start;
        mqtt_fail_soon(s, MQTT_TOO_LARGE, "a reply is larger than the client's Maximum Packet Size");
        return;
    }
    conn_emit(&s->conn, start);
}

void mqtt_send_ack(struct mqtt_session *s, uint8_t type, uint16_t id, uint8_t reason)
{
    size_t start = s->conn.output.size;
    mqtt_put_ack(&s->conn.output, s->version, type, id, reason);
    mqtt_emit(s, start);
}
