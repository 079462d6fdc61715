#include "node/formats/mqtt/convert.h"

#include <stdio.h>

#include "base/hex.h"
#include "base/split.h"
#include "node/formats/message/delay.h"
#include "node/formats/message/table.h"
#include "node/formats/mqtt/topic.h"

enum { DELIVERY_TRANSIENT = 1, NUMBER_SIZE = 32 };
#define EXPIRY_S_MAX UINT32_C(315360000) /* ten years, the longest TTL */

static const char reply_header[] = "x-reply-to-topic";
static const char correlation_header[] = "x-correlation-id";
static const char client_header[] = "x-opt-mqtt-client-id";
static const char topic_header[] = "x-opt-mqtt-topic";
static const char encoded_body_type[] = "amqp-1.0"; /* The body is a value or sequence of AMQP 1.0, still encoded. */

static void put_header(struct buf *headers, struct slice name, uint8_t type, struct slice value)
{
    amqp_table_put_value(headers, name, &(struct amqp_value){.type = type, .bytes = value});
}

/* A user property must not choose more routing keys, begin a transaction, or stand in for another property. */
static bool is_reserved(struct slice name)
{
    return slice_is(name, "CC") || slice_is(name, "BCC") || slice_is(name, reply_header) ||
           slice_is(name, correlation_header) || slice_is(name, topic_header) || split_prefix(&name, "x-half");
}

static void put_user_properties(struct buf *headers, struct slice properties)
{
    struct slice names[MQTT_HEADERS_MAX];
    struct mqtt_property p;
    size_t count = 0;
    for (struct reader r = reader_of(properties); count < MQTT_HEADERS_MAX && mqtt_property_next(&r, &p);) {
        if (p.id != MQTT_USER_PROPERTY || p.name.size > UINT8_MAX || is_reserved(p.name)) continue;
        if (slice_is(p.name, client_header)) continue;
        size_t same = 0;
        while (same < count && !slice_equal(names[same], p.name)) same++;
        if (same < count || headers->size + p.bytes.size > MQTT_HEADERS_BYTES_MAX) continue;
        names[count++] = p.name;
        put_header(headers, p.name, 'S', p.value);
    }
}

static void convert_texts(struct amqp_properties *p, struct buf *headers, const struct mqtt_properties *from,
                          unsigned style)
{
    struct mqtt_name space;
    struct slice reply = mqtt_topic_to_key(mqtt_text(from, MQTT_RESPONSE_TOPIC), style, &space);
    if (reply.size) put_header(headers, slice_str(reply_header), 'S', reply);
    p->content_type = mqtt_text(from, MQTT_CONTENT_TYPE);
    if (p->content_type.data && p->content_type.size <= UINT8_MAX) p->flags |= AMQP_HAS_CONTENT_TYPE;
    p->correlation_id = mqtt_text(from, MQTT_CORRELATION_DATA);
    if (!p->correlation_id.data) return;
    if (p->correlation_id.size <= UINT8_MAX && mqtt_is_string(p->correlation_id)) p->flags |= AMQP_HAS_CORRELATION_ID;
    else put_header(headers, slice_str(correlation_header), 'S', p->correlation_id);
}

void mqtt_convert_to_stored(struct buf *out, const struct mqtt_message *m, unsigned style)
{
    mqtt_convert_annotated(out, m, style, (struct slice){0});
}

void mqtt_convert_annotated(struct buf *out, const struct mqtt_message *m, unsigned style, struct slice client_id)
{
    struct amqp_properties p = {.flags = AMQP_HAS_DELIVERY_MODE,
                                .delivery_mode = m->qos ? AMQP_DELIVERY_PERSISTENT : DELIVERY_TRANSIENT};
    struct buf headers = {0};
    char expiration[NUMBER_SIZE];
    if (m->properties.present) {
        put_user_properties(&headers, m->properties.bytes);
        convert_texts(&p, &headers, &m->properties, style);
    }
    if (mqtt_has(&m->properties, MQTT_MESSAGE_EXPIRY)) {
        uint32_t expiry_s = mqtt_number(&m->properties, MQTT_MESSAGE_EXPIRY, 0);
        snprintf(expiration, sizeof expiration, "%llu", 1000ULL * (expiry_s < EXPIRY_S_MAX ? expiry_s : EXPIRY_S_MAX));
        p.expiration = slice_str(expiration);
        p.flags |= AMQP_HAS_EXPIRATION;
    }
    if (client_id.size) put_header(&headers, slice_str(client_header), 'S', client_id);
    if (!(style & MQTT_KEYS_ESCAPED) && m->topic.size && memchr(m->topic.data, '.', m->topic.size))
        put_header(&headers, slice_str(topic_header), 'S', m->topic);
    p.headers = buf_slice(&headers);
    if (headers.size) p.flags |= AMQP_HAS_HEADERS;
    amqp_properties_encode(out, &p);
    if (headers.data) buf_close(&headers);
}

struct slice mqtt_convert_carried_topic(struct slice headers, struct slice routing_key)
{
    static const unsigned styles[] = {0, MQTT_KEYS_SPARKPLUG};
    struct mqtt_name space;
    struct slice topic;
    if (!amqp_table_find_string(headers, topic_header, &topic) || !mqtt_topic_is_valid(topic)) return (struct slice){0};
    if (!mqtt_is_string(topic)) return (struct slice){0};
    for (size_t i = 0; i < sizeof styles / sizeof *styles; i++) {
        struct slice key = mqtt_topic_to_key(topic, styles[i], &space);
        if (key.data && slice_equal(key, routing_key)) return topic;
    }
    return (struct slice){0};
}

void mqtt_convert_forwarded(struct buf *out, const struct mqtt_properties *properties)
{
    struct mqtt_property p;
    for (struct reader r = reader_of(properties->bytes); mqtt_property_next(&r, &p);)
        if (p.id != MQTT_TOPIC_ALIAS && p.id != MQTT_MESSAGE_EXPIRY && p.id != MQTT_WILL_DELAY &&
            (p.id != MQTT_USER_PROPERTY || !delay_header_is_spent(p.name)))
            buf_put_slice(out, p.bytes);
}

/* Returns false for values that have no form as text. */
static bool text_of(const struct amqp_value *value, char space[static NUMBER_SIZE], struct slice *text)
{
    int64_t integer;
    if (value->type == 'S' || value->type == 'x') {
        *text = value->bytes;
        return mqtt_is_string(*text);
    }
    if (value->type == 't') snprintf(space, NUMBER_SIZE, "%s", value->boolean ? "true" : "false");
    else if (value->type == 'f' || value->type == 'd') snprintf(space, NUMBER_SIZE, "%.15g", value->real);
    else if (value->type == 'T') snprintf(space, NUMBER_SIZE, "%lld", (long long)value->integer);
    else if (amqp_value_integer(value, &integer)) snprintf(space, NUMBER_SIZE, "%lld", (long long)integer);
    else return false;
    *text = slice_str(space);
    return true;
}

/* Decodes a part of an AMQP 1.0 address, which has at most MQTT_KEY_MAX bytes. */
static struct slice percent_decode(struct slice text, struct mqtt_name *space)
{
    return hex_unescape(text, space->bytes);
}

/* Returns the routing key that replies go to, or nothing. AMQP 1.0 names it as /exchanges/EXCHANGE/KEY. */
static struct slice reply_key(const struct amqp_properties *p, struct slice exchange, struct mqtt_name *space)
{
    struct slice key, address = p->reply_to;
    if (amqp_table_find_string(p->headers, reply_header, &key)) return key;
    if (!(p->flags & AMQP_HAS_REPLY_TO) || !split_prefix(&address, "/exchanges/")) return (struct slice){0};
    if (!slice_equal(percent_decode(split_next(&address, '/'), space), exchange)) return (struct slice){0};
    return percent_decode(address, space);
}

static void put_response_topic(struct buf *out, const struct amqp_properties *p, struct slice exchange, unsigned style)
{
    struct mqtt_name key_space, space;
    struct slice key = reply_key(p, exchange, &key_space);
    if (key.size > MQTT_KEY_MAX) return;
    struct slice topic = mqtt_key_to_topic(key, style, &space);
    if (mqtt_is_string(topic) && mqtt_topic_is_valid(topic)) mqtt_put_text(out, MQTT_RESPONSE_TOPIC, topic);
}

void mqtt_convert_from_stored(struct buf *out, const struct amqp_properties *p, struct slice exchange, unsigned style)
{
    struct amqp_value value;
    struct slice name, text;
    char space[NUMBER_SIZE];
    if ((p->flags & AMQP_HAS_TYPE) && slice_is(p->type, encoded_body_type))
        mqtt_put_text(out, MQTT_CONTENT_TYPE, slice_str("message/vnd.rabbitmq.amqp"));
    else if ((p->flags & AMQP_HAS_CONTENT_TYPE) && mqtt_is_string(p->content_type))
        mqtt_put_text(out, MQTT_CONTENT_TYPE, p->content_type);
    if (p->flags & AMQP_HAS_CORRELATION_ID) mqtt_put_text(out, MQTT_CORRELATION_DATA, p->correlation_id);
    else if (amqp_table_find(p->headers, correlation_header, &value) && (value.type == 'x' || value.type == 'S') &&
             value.bytes.size <= UINT16_MAX)
        mqtt_put_text(out, MQTT_CORRELATION_DATA, value.bytes);
    put_response_topic(out, p, exchange, style);
    for (struct reader r = reader_of(p->headers); amqp_table_next(&r, &name, &value);)
        if (!is_reserved(name) && mqtt_is_string(name) && text_of(&value, space, &text))
            mqtt_put_user_property(out, name, text);
}
