#include "node/protocols/amqp10/session/activemq.h"

#include "node/formats/amqp10/expiry.h"
#include "node/formats/amqp10/operand.h"

#define DELIVERY_TIME "x-opt-delivery-time"

enum rule_result amqp10_activemq_resolve(struct amqp10_connection *c, struct amqp10_address *address, bool receives,
                                         struct refusal *refusal)
{
    struct activemq_name name = amqp10_address_name(address);
    enum activemq_syntax syntax = ACTIVEMQ_LITERAL;
    if (!c->settings->activemq_conventions) return RULE_DONE;
    enum rule_result result = RULE_DONE;
    if (address->is_bare)
        result = activemq_resolve(&c->principal, slice_str(AMQP10_TOPIC_EXCHANGE), &name, &syntax,
                                  receives ? &address->options : NULL, refusal);
    address->has_conventions = result == RULE_DONE;
    if (result != RULE_DONE || !address->is_bare) return result;
    memmove(address->key.bytes, name.text.data, name.text.size);
    address->key.size = (uint8_t)name.text.size;
    address->syntax = (uint8_t)syntax;
    address->kind = name.is_topic ? AMQP10_ADDRESS_EXCHANGE : AMQP10_ADDRESS_QUEUE;
    /* The missing queue of a list is refused, so only topics without subscribers leave it without a route. */
    address->is_jms_topic = name.is_topic || syntax == ACTIVEMQ_LIST;
    CHECK(amqp10_name_set(&address->exchange, slice_str(name.is_topic ? AMQP10_TOPIC_EXCHANGE : "")));
    return RULE_DONE;
}

/* Appends the items of a map that consumers may see, and returns their number. */
static uint32_t put_visible_items(struct buf *out, struct slice items, const struct activemq_schedule *schedule)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    uint32_t count = 0;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (amqp10_is_text(&key) && (activemq_schedule_hides(schedule, key.bytes) || slice_is(key.bytes, DELIVERY_TIME))) continue;
        buf_put(out, start, (size_t)(r.at - start));
        count += 2;
    }
    return count;
}

static void put_annotations(struct buf *out, struct slice items, const struct activemq_schedule *schedule, uint64_t now_ms)
{
    struct operand given;
    int64_t time_ms = (int64_t)(now_ms + schedule->delay_ms);
    operand_find(items, slice_str(DELIVERY_TIME), &given);
    if (given.kind == OPERAND_INTEGER && given.integer > time_ms)
        time_ms = given.integer < INT64_MAX ? (int64_t)given.integer : INT64_MAX;
    amqp10_put_descriptor(out, AMQP10_MESSAGE_ANNOTATIONS);
    size_t at = amqp10_open_map(out);
    uint32_t count = put_visible_items(out, items, schedule);
    if (schedule->delay_ms) {
        amqp10_put_symbol(out, slice_str(DELIVERY_TIME));
        amqp10_put_long(out, time_ms);
        count += 2;
    }
    amqp10_close(out, at, count);
}

/* The properties are removed, as in ActiveMQ. The time to live begins after the delay, or with each occurrence. Neither changes if
 * there is a footer, which may hold a signature. */
static void put_scheduled(struct buf *out, struct slice payload, const struct amqp10_message *m, uint64_t now_ms,
                          const struct activemq_schedule *schedule)
{
    struct reader r = reader_of(payload);
    struct amqp10_value v;
    for (const uint8_t *start = r.at; amqp10_next(&r, &v); start = r.at) {
        unsigned section = amqp10_section_of(&v);
        if (start == m->bare.data) put_annotations(out, m->message_annotations, schedule, now_ms);
        if (section == AMQP10_APPLICATION_PROPERTIES && !m->footer.size) {
            amqp10_put_descriptor(out, section);
            size_t at = amqp10_open_map(out);
            amqp10_close(out, at, put_visible_items(out, m->application_properties, schedule));
        } else if (section == AMQP10_PROPERTIES && !m->footer.size) {
            amqp10_expiry_put_later(out, slice_of(start, (size_t)(r.at - start)), schedule->delay_ms ? schedule->delay_ms : UINT64_MAX);
        } else if (section != AMQP10_MESSAGE_ANNOTATIONS) {
            buf_put(out, start, (size_t)(r.at - start));
        }
    }
}

enum rule_result amqp10_activemq_schedule(struct amqp10_connection *c, struct slice payload, struct amqp10_scheduled *out,
                                          struct refusal *refusal)
{
    struct activemq_schedule *schedule = &out->schedule;
    uint64_t now_ms = c->received.brief.headers.size ? session_wall_ms(c->principal.settings) : 0;
    if (activemq_read_schedule(c->received.brief.headers, now_ms, schedule, refusal) != RULE_DONE) return RULE_REFUSED;
    if (!schedule->delay_ms && !schedule->recurrence.first_ms) return RULE_DONE;
    buf_put_slice(&out->cron, schedule->recurrence.cron);
    schedule->recurrence.cron = buf_slice(&out->cron);
    put_scheduled(&out->payload, payload, &c->received.message, now_ms, schedule);
    return RULE_DONE;
}

void amqp10_scheduled_close(struct amqp10_scheduled *scheduled)
{
    buf_close(&scheduled->payload);
    buf_close(&scheduled->cron);
}
