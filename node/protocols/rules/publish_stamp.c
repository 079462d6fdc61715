/* RabbitMQ's timestamp interceptor: a message gets its time of arrival. */
#include "node/formats/amqp10/annotate.h"
#include "node/formats/amqp10/types.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/publish_internal.h"

static const char time_header[] = "timestamp_in_ms";

/* AMQP 1.0 consumers get the publisher's own properties, which must not change, so they find the time in an annotation. */
static void annotate(struct publish_plan *plan, uint64_t wall_ms)
{
    struct content *content = &plan->message.publish.content;
    struct amqp10_content annotated = {.properties = content->properties, .body = content->body, .envelope = content->envelope};
    struct buf items = {0}, merged = {0};
    amqp10_put_symbol(&items, slice_str("x-opt-rabbitmq-received-time"));
    amqp10_put_timestamp(&items, (int64_t)wall_ms);
    bool is_done = amqp10_annotate(&annotated, buf_slice(&items), SIZE_MAX, &merged);
    buf_close(&items);
    buf_close(is_done ? &plan->stamped : &merged);
    if (!is_done) return;
    plan->stamped = merged;
    content->properties = annotated.properties;
    content->envelope = annotated.envelope;
}

void publish_stamp(const struct session_settings *settings, struct publish_plan *plan)
{
    struct content *content = &plan->message.publish.content;
    uint64_t wall_ms = session_wall_ms(settings);
    struct amqp_properties properties;
    struct amqp_value given;
    struct buf headers = {0};
    CHECK(amqp_properties_decode(content->properties, &properties) == 0);
    bool sets_header = settings->overwrites_timestamps || !amqp_table_find(properties.headers, time_header, &given);
    if (sets_header) {
        amqp_table_put_without(&headers, properties.headers, time_header);
        amqp_table_put_value(&headers, slice_str(time_header), &(struct amqp_value){.type = 'l', .integer = (int64_t)wall_ms});
        properties.headers = buf_slice(&headers);
    }
    if (settings->overwrites_timestamps || !(properties.flags & AMQP_HAS_TIMESTAMP)) properties.timestamp = wall_ms / 1000;
    properties.flags |= AMQP_HAS_HEADERS | AMQP_HAS_TIMESTAMP;
    amqp_properties_encode(&plan->stamped, &properties);
    buf_close(&headers);
    content->properties = buf_slice(&plan->stamped);
    plan->message.publish.space = NULL; /* It was reserved for the smaller properties. */
    if (sets_header && content->envelope.size) annotate(plan, wall_ms);
}
