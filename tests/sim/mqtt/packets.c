#include "tests/sim/mqtt/packets.h"

enum { KEEP_ALIVE_OFF = 0, FLAGS_REQUIRED = 2 /* of PUBREL, SUBSCRIBE and UNSUBSCRIBE */ };
enum { CONNECT_CLEAN = 0x02, CONNECT_WILL = 0x04, CONNECT_WILL_QOS_SHIFT = 3, CONNECT_WILL_RETAIN = 0x20 };

/* --- Writing --- */

static void put_text(struct buf *out, const char *text)
{
    buf_put_be16(out, (uint16_t)strlen(text));
    buf_put(out, text, strlen(text));
}

/* Closes `body`. */
static void put_packet(struct buf *out, unsigned type, unsigned flags, struct buf *body)
{
    buf_put_u8(out, (uint8_t)(type << 4 | flags));
    buf_put_counted(out, buf_slice(body));
    buf_close(body);
}

static void put_payload(struct buf *out, const struct transcript_message *m)
{
    if (!m->body_bytes) return;
    buf_put_be32(out, m->id);
    for (unsigned i = sizeof m->id; i < m->body_bytes; i++) buf_put_u8(out, (uint8_t)(m->id + i));
}

static void put_seconds(struct buf *out, enum mqtt_property_id id, uint32_t seconds)
{
    buf_put_u8(out, id);
    buf_put_be32(out, seconds);
}

void packets_put_connect(struct buf *out, const struct transcript_connection *c, uint16_t receive_maximum)
{
    struct buf body = {0}, properties = {0};
    const struct transcript_message *will = c->will;
    char client_id[sizeof "c4294967295"];
    unsigned flags = c->clean_start ? CONNECT_CLEAN : 0;
    if (will) flags |= CONNECT_WILL | will->qos << CONNECT_WILL_QOS_SHIFT | (will->retain ? CONNECT_WILL_RETAIN : 0);
    put_text(&body, c->version == MQTT_3_1 ? "MQIsdp" : "MQTT");
    buf_put_u8(&body, c->version);
    buf_put_u8(&body, (uint8_t)flags);
    buf_put_be16(&body, KEEP_ALIVE_OFF);
    put_seconds(&properties, MQTT_SESSION_EXPIRY, c->expiry_s);
    if (receive_maximum) {
        buf_put_u8(&properties, MQTT_RECEIVE_MAXIMUM);
        buf_put_be16(&properties, receive_maximum);
    }
    if (c->version == MQTT_5) buf_put_counted(&body, buf_slice(&properties));
    snprintf(client_id, sizeof client_id, "c%u", c->client_id);
    put_text(&body, client_id);
    if (will) {
        buf_clear(&properties);
        put_seconds(&properties, MQTT_WILL_DELAY, c->will_delay_s);
        if (c->version == MQTT_5) buf_put_counted(&body, buf_slice(&properties));
        put_text(&body, topic_text(will->topic));
        buf_put_be16(&body, (uint16_t)will->body_bytes);
        put_payload(&body, will);
    }
    buf_close(&properties);
    put_packet(out, MQTT_CONNECT, 0, &body);
}

static void put_no_properties(struct buf *out, uint8_t version)
{
    if (version == MQTT_5) buf_put_u8(out, 0);
}

void packets_put_publish(struct buf *out, uint8_t version, const struct transcript_message *m, uint16_t id, bool dup)
{
    struct buf body = {0};
    put_text(&body, topic_text(m->topic));
    if (m->qos) buf_put_be16(&body, id);
    put_no_properties(&body, version);
    put_payload(&body, m);
    put_packet(out, MQTT_PUBLISH, (unsigned)(dup << 3 | m->qos << 1 | m->retain), &body);
}

void packets_put_ack(struct buf *out, uint8_t type, uint16_t id)
{
    struct buf body = {0};
    buf_put_be16(&body, id);
    put_packet(out, type, type == MQTT_PUBREL ? FLAGS_REQUIRED : 0, &body);
}

static struct buf begin_request(uint8_t version, uint16_t id, enum filter filter)
{
    struct buf body = {0};
    buf_put_be16(&body, id);
    put_no_properties(&body, version);
    put_text(&body, filter_text(filter));
    return body;
}

void packets_put_subscribe(struct buf *out, uint8_t version, uint16_t id, enum filter filter, uint8_t qos)
{
    struct buf body = begin_request(version, id, filter);
    buf_put_u8(&body, qos);
    put_packet(out, MQTT_SUBSCRIBE, FLAGS_REQUIRED, &body);
}

void packets_put_unsubscribe(struct buf *out, uint8_t version, uint16_t id, enum filter filter)
{
    struct buf body = begin_request(version, id, filter);
    put_packet(out, MQTT_UNSUBSCRIBE, FLAGS_REQUIRED, &body);
}

void packets_put_disconnect(struct buf *out, bool ends_session)
{
    struct buf body = {0};
    if (ends_session) {
        buf_put_u8(&body, MQTT_SUCCESS);
        buf_put_u8(&body, 1 + sizeof(uint32_t));
        put_seconds(&body, MQTT_SESSION_EXPIRY, 0);
    }
    put_packet(out, MQTT_DISCONNECT, 0, &body);
}

/* --- Reading --- */

static void skip_properties(struct reader *r, uint8_t version)
{
    if (version == MQTT_5) reader_counted(r);
}

static void read_body(struct reader *r, uint8_t flags, uint8_t version, struct packet_seen *p)
{
    if (p->type == MQTT_PUBLISH) {
        p->dup = flags >> 3 & 1;
        p->qos = flags >> 1 & 3;
        p->retain = flags & 1;
        p->topic = reader_bytes(r, reader_be16(r));
        if (p->qos) p->id = reader_be16(r);
        skip_properties(r, version);
        p->payload = reader_bytes(r, reader_left(r));
        return;
    }
    if (p->type == MQTT_CONNACK) p->session_present = reader_u8(r);
    else if (p->type != MQTT_DISCONNECT) p->id = reader_be16(r);
    if (p->type == MQTT_SUBACK || p->type == MQTT_UNSUBACK) skip_properties(r, version);
    if (reader_left(r)) p->reason = reader_u8(r);
}

size_t packets_read(struct slice input, uint8_t version, struct packet_seen *packet)
{
    if (input.size < 2) return 0;
    struct reader r = reader_of(slice_of(input.data + 1, input.size - 1));
    uint8_t first = input.data[0];
    struct reader body = reader_of(reader_counted(&r));
    if (r.failed) return 0;
    *packet = (struct packet_seen){.type = first >> 4};
    read_body(&body, first & 0xf, version, packet);
    packet->is_malformed = body.failed || packet->qos > 2 || (packet->qos && !packet->id);
    return input.size - reader_left(&r);
}

struct transcript_message *packets_find_message(const struct transcript *t, const struct packet_seen *packet)
{
    struct reader r = reader_of(packet->payload);
    struct buf expected = {0};
    uint32_t id = reader_be32(&r);
    if (!id || id > t->message_count) return NULL;
    struct transcript_message *m = t->messages[id - 1];
    put_payload(&expected, m);
    bool is_equal = slice_equal(buf_slice(&expected), packet->payload);
    buf_close(&expected);
    return is_equal && slice_equal(packet->topic, slice_str(topic_text(m->topic))) ? m : NULL;
}
