/* The packets that a server sends. */
#include "node/formats/mqtt/packet.h"

enum { FLAGS_OF_PUBREL = 2, DUP_SHIFT = 3 };
enum old_return_code { ACCEPTED, BAD_VERSION, BAD_CLIENT_ID, UNAVAILABLE, BAD_CREDENTIALS, NOT_AUTHORIZED, NO_CODE };

static void put_header(struct buf *out, uint8_t type, unsigned flags, size_t length)
{
    CHECK(length <= MQTT_LENGTH_MAX);
    buf_put_u8(out, (uint8_t)(type << 4 | flags));
    buf_put_varint(out, length);
}

static size_t properties_size(uint8_t version, struct slice properties)
{
    return version == MQTT_5 ? buf_varint_size(properties.size) + properties.size : 0;
}

static enum old_return_code old_return_code(uint8_t reason)
{
    switch (reason) {
    case MQTT_SUCCESS:
        return ACCEPTED;
    case MQTT_UNSUPPORTED_VERSION:
        return BAD_VERSION;
    case MQTT_INVALID_CLIENT_ID:
        return BAD_CLIENT_ID;
    case MQTT_BAD_CREDENTIALS:
        return BAD_CREDENTIALS;
    case MQTT_NOT_AUTHORIZED:
    case MQTT_QUOTA_EXCEEDED:
        return NOT_AUTHORIZED;
    case MQTT_UNAVAILABLE:
    case MQTT_ERROR:
        return UNAVAILABLE;
    default:
        return NO_CODE;
    }
}

void mqtt_put_connack(struct buf *out, uint8_t version, bool session_present, uint8_t reason, struct slice properties)
{
    if (version != MQTT_5 && old_return_code(reason) == NO_CODE) return;
    put_header(out, MQTT_CONNACK, 0, 2 + properties_size(version, properties));
    buf_put_u8(out, session_present && version != MQTT_3_1);
    buf_put_u8(out, version == MQTT_5 ? reason : (uint8_t)old_return_code(reason));
    if (version == MQTT_5) buf_put_counted(out, properties);
}

static size_t publish_length(uint8_t version, const struct mqtt_message *m)
{
    return 2 + m->topic.size + (m->qos ? 2 : 0) + properties_size(version, m->properties.bytes) + m->payload.size;
}

size_t mqtt_publish_size(uint8_t version, const struct mqtt_message *m)
{
    size_t length = publish_length(version, m);
    return 1 + buf_varint_size(length) + length;
}

void mqtt_put_publish_head(struct buf *out, uint8_t version, const struct mqtt_message *m, uint16_t id)
{
    put_header(out, MQTT_PUBLISH, (unsigned)(m->dup << DUP_SHIFT | m->qos << 1 | m->retain),
               publish_length(version, m));
    mqtt_put_string(out, m->topic);
    if (m->qos) buf_put_be16(out, id);
    if (version == MQTT_5) buf_put_counted(out, m->properties.bytes);
}

void mqtt_put_publish(struct buf *out, uint8_t version, const struct mqtt_message *m, uint16_t id)
{
    mqtt_put_publish_head(out, version, m, id);
    buf_put_slice(out, m->payload);
}

void mqtt_put_ack(struct buf *out, uint8_t version, uint8_t type, uint16_t id, uint8_t reason)
{
    bool has_reason = version == MQTT_5 && reason;
    put_header(out, type, type == MQTT_PUBREL ? FLAGS_OF_PUBREL : 0, 2U + has_reason);
    buf_put_be16(out, id);
    if (has_reason) buf_put_u8(out, reason);
}

void mqtt_put_results(struct buf *out, uint8_t version, uint8_t type, uint16_t id, struct slice reasons)
{
    if (version != MQTT_5 && type == MQTT_UNSUBACK) reasons.size = 0;
    put_header(out, type, 0, 2U + (version == MQTT_5) + reasons.size);
    buf_put_be16(out, id);
    if (version == MQTT_5) buf_put_u8(out, 0);
    for (size_t i = 0; i < reasons.size; i++)
        buf_put_u8(out, version != MQTT_5 && reasons.data[i] > MQTT_ERROR ? MQTT_ERROR : reasons.data[i]);
}

void mqtt_put_notice(struct buf *out, uint8_t type, uint8_t reason, struct slice properties)
{
    put_header(out, type, 0, 1 + properties_size(MQTT_5, properties));
    buf_put_u8(out, reason);
    buf_put_counted(out, properties);
}

void mqtt_put_pingresp(struct buf *out)
{
    put_header(out, MQTT_PINGRESP, 0, 0);
}
