// room: node_formats_mqtt
/* MQTT packets of any bytes. A PUBLISH keeps its content when it is encoded again, and its properties stay valid on
 * their way to other protocols and back. The first byte chooses the version and the style of routing keys. */
#include "node/formats/mqtt/convert.h"
#include "node/formats/mqtt/details.h"
#include "node/formats/mqtt/retained_page.h"
#include "node/formats/mqtt/topic.h"

static void check_name(struct slice name, unsigned style)
{
    struct mqtt_name key_space, topic_space;
    struct slice key = mqtt_topic_to_key(name, style, &key_space);
    if (mqtt_filter_is_valid(name)) mqtt_filter_matches(mqtt_filter_pattern(name), slice_str("a/b"));
    if (!key.data || !mqtt_topic_is_valid(name)) return;
    CHECK(mqtt_filter_matches(name, name));
    struct slice topic = mqtt_key_to_topic(key, style, &topic_space);
    if (style == MQTT_KEYS_ESCAPED) CHECK(slice_equal(topic, name));
}

static void check_conversion(const struct mqtt_message *m, unsigned style)
{
    struct buf stored = {0}, list = {0}, counted = {0};
    struct amqp_properties properties;
    struct mqtt_properties again;
    mqtt_convert_to_stored(&stored, m, style);
    CHECK(!amqp_properties_decode(buf_slice(&stored), &properties));
    mqtt_convert_from_stored(&list, &properties, slice_str("amq.topic"), style);
    buf_put_counted(&counted, buf_slice(&list));
    struct reader r = reader_of(buf_slice(&counted));
    CHECK(!mqtt_properties_read(&r, MQTT_PUBLISH, &again));
    CHECK(slice_equal(mqtt_text(&again, MQTT_CORRELATION_DATA), mqtt_text(&m->properties, MQTT_CORRELATION_DATA)));
    buf_close(&stored);
    buf_close(&list);
    buf_close(&counted);
}

static void check_round_trip(const struct mqtt_packet *p, uint8_t version)
{
    struct buf out = {0};
    struct mqtt_frame frame;
    struct mqtt_packet again;
    mqtt_put_publish(&out, version, &p->message, p->id);
    CHECK(out.size == mqtt_publish_size(version, &p->message));
    CHECK(mqtt_frame(buf_slice(&out), &frame) == MQTT_FRAME_WHOLE);
    CHECK(!mqtt_decode(&frame, version, &again));
    CHECK(again.id == p->id && again.message.qos == p->message.qos && again.message.retain == p->message.retain);
    CHECK(slice_equal(again.message.topic, p->message.topic));
    CHECK(slice_equal(again.message.properties.bytes, p->message.properties.bytes));
    CHECK(slice_equal(again.message.payload, p->message.payload));
    buf_close(&out);
}

static void check_packet(const struct mqtt_frame *frame, uint8_t version, unsigned style)
{
    struct mqtt_connect connect;
    struct mqtt_packet p;
    struct slice filter;
    uint8_t options;
    if (frame->type == MQTT_CONNECT && !mqtt_decode_connect(frame, &connect)) check_conversion(&connect.will, style);
    if (mqtt_decode(frame, version, &p)) return;
    if (p.type == MQTT_PUBLISH) {
        check_round_trip(&p, version);
        check_name(p.message.topic, style);
        check_conversion(&p.message, style);
        return;
    }
    struct reader r = reader_of(p.message.payload);
    while (reader_left(&r) && !mqtt_decode_filter(&r, version, &filter, p.type == MQTT_SUBSCRIBE ? &options : NULL))
        check_name(filter, style);
}

static void check_retained(struct slice bytes)
{
    struct retained_request request;
    struct retained_item item;
    if (retained_request_read(bytes, &request)) CHECK(request.filters.size);
    for (struct reader r = reader_of(bytes); retained_item_next(&r, &item);) CHECK(item.bytes.size < bytes.size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mqtt_frame frame;
    struct mqtt_details details;
    for (size_t at = 1; at < size && mqtt_frame(slice_of(data + at, size - at), &frame) == MQTT_FRAME_WHOLE;) {
        check_packet(&frame, (uint8_t)(MQTT_3_1 + (data[0] >> 2) % 3), data[0] & 3);
        mqtt_details_read(frame.body, &details);
        check_retained(frame.body);
        at += frame.size;
    }
    return 0;
}
