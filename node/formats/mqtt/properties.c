/* MQTT's data types and the properties of MQTT 5. */
#include "base/utf8.h"
#include "node/formats/mqtt/packet.h"

enum property_kind { UNKNOWN, FLAG, TWO_BYTES, FOUR_BYTES, VARINT, STRING, BINARY, PAIR };
enum {
    IN_WILL = 1 << MQTT_WILL,
    IN_CONNECT = 1 << MQTT_CONNECT,
    IN_PUBLISH = 1 << MQTT_PUBLISH,
    IN_MESSAGE = IN_WILL | IN_PUBLISH,
    IN_ACKS = 1 << MQTT_PUBACK | 1 << MQTT_PUBREC | 1 << MQTT_PUBREL | 1 << MQTT_PUBCOMP,
    IN_SUBSCRIBE = 1 << MQTT_SUBSCRIBE,
    IN_DISCONNECT = 1 << MQTT_DISCONNECT,
    IN_AUTH = 1 << MQTT_AUTH,
};

static const struct {
    enum property_kind kind;
    uint16_t packets; /* in which a client may send it */
    bool is_never_zero;
} definitions[MQTT_PROPERTY_IDS] = {
    [MQTT_PAYLOAD_FORMAT] = {FLAG, IN_MESSAGE},
    [MQTT_MESSAGE_EXPIRY] = {FOUR_BYTES, IN_MESSAGE},
    [MQTT_CONTENT_TYPE] = {STRING, IN_MESSAGE},
    [MQTT_RESPONSE_TOPIC] = {STRING, IN_MESSAGE},
    [MQTT_CORRELATION_DATA] = {BINARY, IN_MESSAGE},
    [MQTT_SUBSCRIPTION_ID] = {VARINT, IN_SUBSCRIBE, true},
    [MQTT_SESSION_EXPIRY] = {FOUR_BYTES, IN_CONNECT | IN_DISCONNECT},
    [MQTT_ASSIGNED_CLIENT_ID] = {STRING},
    [MQTT_SERVER_KEEP_ALIVE] = {TWO_BYTES},
    [MQTT_AUTH_METHOD] = {STRING, IN_CONNECT | IN_AUTH},
    [MQTT_AUTH_DATA] = {BINARY, IN_CONNECT | IN_AUTH},
    [MQTT_REQUEST_PROBLEM_INFO] = {FLAG, IN_CONNECT},
    [MQTT_WILL_DELAY] = {FOUR_BYTES, IN_WILL},
    [MQTT_REQUEST_RESPONSE_INFO] = {FLAG, IN_CONNECT},
    [MQTT_SERVER_REFERENCE] = {STRING, IN_DISCONNECT},
    [MQTT_REASON_STRING] = {STRING, IN_ACKS | IN_DISCONNECT | IN_AUTH},
    [MQTT_RECEIVE_MAXIMUM] = {TWO_BYTES, IN_CONNECT, true},
    [MQTT_TOPIC_ALIAS_MAXIMUM] = {TWO_BYTES, IN_CONNECT},
    [MQTT_TOPIC_ALIAS] = {TWO_BYTES, IN_PUBLISH},
    [MQTT_USER_PROPERTY] = {PAIR, UINT16_MAX},
    [MQTT_MAXIMUM_PACKET_SIZE] = {FOUR_BYTES, IN_CONNECT, true},
};

bool mqtt_is_string(struct slice text)
{
    return !text.size || (text.size <= UINT16_MAX && !memchr(text.data, 0, text.size) && utf8_is_valid(text));
}

uint32_t mqtt_read_varint(struct reader *r)
{
    size_t before = reader_left(r);
    uint64_t value = reader_varint(r);
    if (value > MQTT_LENGTH_MAX || before - reader_left(r) != buf_varint_size(value)) reader_fail(r);
    return r->failed ? 0 : (uint32_t)value;
}

struct slice mqtt_read_binary(struct reader *r)
{
    return reader_bytes(r, reader_be16(r));
}

struct slice mqtt_read_string(struct reader *r)
{
    struct slice text = mqtt_read_binary(r);
    if (!mqtt_is_string(text)) reader_fail(r);
    return text;
}

void mqtt_put_string(struct buf *out, struct slice text)
{
    CHECK(text.size <= UINT16_MAX);
    buf_put_be16(out, (uint16_t)text.size);
    buf_put_slice(out, text);
}

bool mqtt_property_next(struct reader *r, struct mqtt_property *p)
{
    const uint8_t *start = r->at;
    if (!start || !reader_left(r)) return false;
    *p = (struct mqtt_property){.id = reader_u8(r)};
    enum property_kind kind = p->id < MQTT_PROPERTY_IDS ? definitions[p->id].kind : UNKNOWN;
    if (kind == PAIR) p->name = mqtt_read_binary(r);
    if (kind == FLAG) p->number = reader_u8(r);
    else if (kind == TWO_BYTES) p->number = reader_be16(r);
    else if (kind == FOUR_BYTES) p->number = reader_be32(r);
    else if (kind == VARINT) p->number = mqtt_read_varint(r);
    else if (kind == STRING || kind == PAIR || kind == BINARY) p->value = mqtt_read_binary(r);
    else reader_fail(r);
    p->bytes = slice_of(start, (size_t)(r->at - start));
    return !r->failed;
}

bool mqtt_property_is_valid(const struct mqtt_property *p)
{
    return definitions[p->id].kind == BINARY || (mqtt_is_string(p->name) && mqtt_is_string(p->value));
}

uint8_t mqtt_properties_read(struct reader *r, uint8_t type, struct mqtt_properties *properties)
{
    struct mqtt_property p;
    *properties = (struct mqtt_properties){.bytes = reader_bytes(r, mqtt_read_varint(r))};
    struct reader list = reader_of(properties->bytes);
    for (size_t count = 1; mqtt_property_next(&list, &p); count++) {
        if (count > MQTT_PROPERTIES_MAX) return MQTT_TOO_LARGE;
        if (!mqtt_property_is_valid(&p)) return MQTT_MALFORMED;
        if (p.id == MQTT_SUBSCRIPTION_ID && type == MQTT_PUBLISH) return MQTT_PROTOCOL_ERROR;
        if (!(definitions[p.id].packets >> type & 1)) return MQTT_MALFORMED;
        if (mqtt_has(properties, p.id) && p.id != MQTT_USER_PROPERTY) return MQTT_PROTOCOL_ERROR;
        if (definitions[p.id].is_never_zero && !p.number) return MQTT_PROTOCOL_ERROR;
        if (definitions[p.id].kind == FLAG && p.number > 1) return MQTT_PROTOCOL_ERROR;
        properties->present |= UINT64_C(1) << p.id;
    }
    return r->failed || list.failed ? MQTT_MALFORMED : MQTT_SUCCESS;
}

static bool find(const struct mqtt_properties *properties, enum mqtt_property_id id, struct mqtt_property *p)
{
    struct reader r = reader_of(properties->bytes);
    while (mqtt_has(properties, id) && mqtt_property_next(&r, p))
        if (p->id == id) return true;
    return false;
}

uint32_t mqtt_number(const struct mqtt_properties *properties, enum mqtt_property_id id, uint32_t absent)
{
    struct mqtt_property p;
    return find(properties, id, &p) ? p.number : absent;
}

struct slice mqtt_text(const struct mqtt_properties *properties, enum mqtt_property_id id)
{
    struct mqtt_property p;
    return find(properties, id, &p) ? p.value : (struct slice){0};
}

void mqtt_put_number(struct buf *out, enum mqtt_property_id id, uint32_t value)
{
    enum property_kind kind = definitions[id].kind;
    buf_put_u8(out, (uint8_t)id);
    if (kind == FLAG) buf_put_u8(out, (uint8_t)value);
    else if (kind == TWO_BYTES) buf_put_be16(out, (uint16_t)value);
    else if (kind == FOUR_BYTES) buf_put_be32(out, value);
    else buf_put_varint(out, value);
}

void mqtt_put_text(struct buf *out, enum mqtt_property_id id, struct slice value)
{
    buf_put_u8(out, (uint8_t)id);
    mqtt_put_string(out, value);
}

void mqtt_put_user_property(struct buf *out, struct slice name, struct slice value)
{
    mqtt_put_text(out, MQTT_USER_PROPERTY, name);
    mqtt_put_string(out, value);
}
