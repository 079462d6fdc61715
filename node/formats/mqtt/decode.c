/* The packets that clients send. */
#include "node/formats/mqtt/packet.h"

enum { LENGTH_BYTES_MAX = 4, MORE_BYTES = 0x80 };
enum { FLAG_RETAIN = 1, FLAGS_OF_QOS_1 = 2, FLAG_DUP = 8 };
enum {
    CONNECT_RESERVED = 1,
    CONNECT_CLEAN_START = 2,
    CONNECT_WILL = 4,
    CONNECT_WILL_QOS_SHIFT = 3,
    CONNECT_WILL_RETAIN = 0x20,
    CONNECT_PASSWORD = 0x40,
    CONNECT_USER = 0x80,
    VERSION_OF_BRIDGE = 0x80, /* Mosquitto's bridges set this bit in the version. */
};
enum { OPTIONS_OF_MQTT_5 = 0x3F };

enum mqtt_framing mqtt_frame(struct slice input, struct mqtt_frame *frame)
{
    size_t length = 0;
    *frame = (struct mqtt_frame){0};
    for (size_t i = 1; i <= LENGTH_BYTES_MAX; i++) {
        if (i >= input.size) return MQTT_FRAME_PARTIAL;
        length |= (size_t)(input.data[i] & ~MORE_BYTES) << 7 * (i - 1);
        if (input.data[i] & MORE_BYTES) continue;
        *frame = (struct mqtt_frame){.type = input.data[0] >> 4, .flags = input.data[0] & 0xF, .size = i + 1 + length};
        if (input.size < frame->size) return MQTT_FRAME_PARTIAL;
        frame->body = slice_of(input.data + i + 1, length);
        return MQTT_FRAME_WHOLE;
    }
    return MQTT_FRAME_MALFORMED;
}

static uint8_t read_properties(struct reader *r, uint8_t version, uint8_t type, struct mqtt_properties *properties)
{
    return version == MQTT_5 ? mqtt_properties_read(r, type, properties) : MQTT_SUCCESS;
}

static uint8_t finish(const struct reader *r)
{
    return r->failed || reader_left(r) ? MQTT_MALFORMED : MQTT_SUCCESS;
}

/* --- CONNECT --- */

static uint8_t read_version(struct reader *r, struct mqtt_connect *c)
{
    struct slice name = mqtt_read_binary(r);
    uint8_t version = reader_u8(r);
    bool is_old_name = slice_is(name, "MQIsdp");
    if (r->failed || (!is_old_name && !slice_is(name, "MQTT"))) return MQTT_MALFORMED;
    c->is_bridge = version & VERSION_OF_BRIDGE;
    if (version != (MQTT_5 | VERSION_OF_BRIDGE)) version &= (uint8_t)~VERSION_OF_BRIDGE;
    if (is_old_name ? version != MQTT_3_1 : version != MQTT_3_1_1 && version != MQTT_5) return MQTT_UNSUPPORTED_VERSION;
    c->version = version;
    return MQTT_SUCCESS;
}

static uint8_t read_connect_flags(uint8_t flags, struct mqtt_connect *c)
{
    c->clean_start = flags & CONNECT_CLEAN_START;
    c->has_will = flags & CONNECT_WILL;
    c->will.qos = flags >> CONNECT_WILL_QOS_SHIFT & MQTT_OPTION_QOS;
    c->will.retain = flags & CONNECT_WILL_RETAIN;
    c->has_password = flags & CONNECT_PASSWORD;
    c->has_user = flags & CONNECT_USER;
    if ((flags & CONNECT_RESERVED) || c->will.qos > 2) return MQTT_MALFORMED;
    if (c->version != MQTT_3_1 && !c->has_will && (c->will.qos || c->will.retain)) return MQTT_MALFORMED;
    return c->version != MQTT_5 && c->has_password && !c->has_user ? MQTT_MALFORMED : MQTT_SUCCESS;
}

uint8_t mqtt_decode_connect(const struct mqtt_frame *frame, struct mqtt_connect *c)
{
    struct reader r = reader_of(frame->body);
    *c = (struct mqtt_connect){0};
    uint8_t reason = frame->flags ? MQTT_MALFORMED : read_version(&r, c);
    if (!reason) reason = read_connect_flags(reader_u8(&r), c);
    c->keep_alive_s = reader_be16(&r);
    if (!reason) reason = read_properties(&r, c->version, MQTT_CONNECT, &c->properties);
    c->client_id = mqtt_read_string(&r);
    if (!reason && c->has_will) {
        reason = read_properties(&r, c->version, MQTT_WILL, &c->will.properties);
        c->will.topic = mqtt_read_string(&r);
        c->will.payload = mqtt_read_binary(&r);
    }
    if (reason) return reason;
    if (c->has_user) c->user = mqtt_read_string(&r);
    if (c->has_password) c->password = mqtt_read_binary(&r);
    if (mqtt_has(&c->properties, MQTT_AUTH_DATA) && !mqtt_has(&c->properties, MQTT_AUTH_METHOD))
        return MQTT_PROTOCOL_ERROR;
    return finish(&r);
}

/* --- Other packets --- */

static uint8_t read_rest(struct reader *r, uint8_t version, bool has_id, struct mqtt_packet *p)
{
    if (has_id) p->id = reader_be16(r);
    uint8_t reason = read_properties(r, version, p->type, &p->message.properties);
    p->message.payload = reader_bytes(r, reader_left(r));
    if (r->failed) return MQTT_MALFORMED;
    return !reason && has_id && !p->id ? MQTT_PROTOCOL_ERROR : reason;
}

static uint8_t read_publish(struct reader *r, uint8_t flags, uint8_t version, struct mqtt_packet *p)
{
    struct mqtt_message *m = &p->message;
    m->retain = flags & FLAG_RETAIN;
    m->qos = flags >> 1 & MQTT_OPTION_QOS;
    m->dup = flags & FLAG_DUP;
    m->topic = mqtt_read_string(r);
    if (m->qos > 2 || (m->dup && !m->qos)) return MQTT_MALFORMED;
    return read_rest(r, version, m->qos > 0, p);
}

/* MQTT 5 lets a packet end before its reason code, or before its properties. */
static uint8_t read_reason(struct reader *r, uint8_t version, struct mqtt_packet *p)
{
    uint8_t reason = MQTT_SUCCESS;
    if (version == MQTT_5 && reader_left(r)) p->reason = reader_u8(r);
    if (reader_left(r)) reason = read_properties(r, version, p->type, &p->message.properties);
    return reason ? reason : finish(r);
}

static bool has_valid_flags(const struct mqtt_frame *frame, uint8_t version)
{
    if (frame->type != MQTT_PUBREL && frame->type != MQTT_SUBSCRIBE && frame->type != MQTT_UNSUBSCRIBE)
        return frame->type == MQTT_PUBLISH || !frame->flags;
    return (version == MQTT_3_1 ? frame->flags & ~FLAG_DUP : frame->flags) == FLAGS_OF_QOS_1;
}

uint8_t mqtt_decode(const struct mqtt_frame *frame, uint8_t version, struct mqtt_packet *p)
{
    struct reader r = reader_of(frame->body);
    uint8_t reason;
    *p = (struct mqtt_packet){.type = frame->type};
    if (!has_valid_flags(frame, version)) return MQTT_MALFORMED;
    switch (frame->type) {
    case MQTT_PUBLISH:
        return read_publish(&r, frame->flags, version, p);
    case MQTT_PUBACK:
    case MQTT_PUBREC:
    case MQTT_PUBREL:
    case MQTT_PUBCOMP:
        p->id = reader_be16(&r);
        reason = read_reason(&r, version, p);
        return !reason && !p->id ? MQTT_PROTOCOL_ERROR : reason;
    case MQTT_SUBSCRIBE:
    case MQTT_UNSUBSCRIBE:
        reason = read_rest(&r, version, true, p);
        return !reason && !p->message.payload.size ? MQTT_PROTOCOL_ERROR : reason;
    case MQTT_PINGREQ:
        return finish(&r);
    case MQTT_DISCONNECT:
        return read_reason(&r, version, p);
    case MQTT_AUTH:
        return version == MQTT_5 ? read_reason(&r, version, p) : MQTT_MALFORMED;
    default:
        return frame->type ? MQTT_PROTOCOL_ERROR : MQTT_MALFORMED;
    }
}

uint8_t mqtt_decode_filter(struct reader *r, uint8_t version, struct slice *filter, uint8_t *options)
{
    *filter = mqtt_read_string(r);
    uint8_t byte = options ? reader_u8(r) : 0;
    if (options) *options = byte;
    if (r->failed || (byte & ~(version == MQTT_5 ? OPTIONS_OF_MQTT_5 : MQTT_OPTION_QOS))) return MQTT_MALFORMED;
    bool is_valid = (byte & MQTT_OPTION_QOS) <= 2 && byte >> MQTT_RETAIN_HANDLING_SHIFT <= MQTT_RETAINED_NEVER;
    return is_valid ? MQTT_SUCCESS : MQTT_PROTOCOL_ERROR;
}
