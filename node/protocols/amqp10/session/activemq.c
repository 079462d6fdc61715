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

/* Appends the items of a map but for the entry `name`, and returns their number. */
static uint32_t put_items_without(struct buf *out, struct slice items, const char *name)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    uint32_t count = 0;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (amqp10_is_text(&key) && slice_is(key.bytes, name)) continue;
        buf_put(out, start, (size_t)(r.at - start));
        count += 2;
    }
    return count;
}

static void put_annotations(struct buf *out, struct slice items, int64_t time_ms)
{
    struct operand given;
    operand_find(items, slice_str(DELIVERY_TIME), &given);
    if (given.kind == OPERAND_INTEGER && given.integer > time_ms)
        time_ms = given.integer < INT64_MAX ? (int64_t)given.integer : INT64_MAX;
    amqp10_put_descriptor(out, AMQP10_MESSAGE_ANNOTATIONS);
    size_t at = amqp10_open_map(out);
    uint32_t count = put_items_without(out, items, DELIVERY_TIME);
    amqp10_put_symbol(out, slice_str(DELIVERY_TIME));
    amqp10_put_long(out, time_ms);
    amqp10_close(out, at, count + 2);
}

/* The property is removed, as in ActiveMQ, so that a consumer which passes the message on does not delay it again. The
 * time to live begins after the delay. Neither changes if there is a footer, which may hold a signature. */
static void put_scheduled(struct buf *out, struct slice payload, const struct amqp10_message *m, uint64_t now_ms,
                          uint64_t delay_ms)
{
    struct reader r = reader_of(payload);
    struct amqp10_value v;
    for (const uint8_t *start = r.at; amqp10_next(&r, &v); start = r.at) {
        unsigned section = amqp10_section_of(&v);
        if (start == m->bare.data) put_annotations(out, m->message_annotations, (int64_t)(now_ms + delay_ms));
        if (section == AMQP10_APPLICATION_PROPERTIES && !m->footer.size) {
            amqp10_put_descriptor(out, section);
            size_t at = amqp10_open_map(out);
            amqp10_close(out, at, put_items_without(out, m->application_properties, ACTIVEMQ_DELAY_HEADER));
        } else if (section == AMQP10_PROPERTIES && !m->footer.size) {
            amqp10_expiry_put_later(out, slice_of(start, (size_t)(r.at - start)), delay_ms);
        } else if (section != AMQP10_MESSAGE_ANNOTATIONS) {
            buf_put(out, start, (size_t)(r.at - start));
        }
    }
}

/* ActiveMQ's AMQP connector also takes a schedule from these annotations. */
static void report_annotations(struct principal *p, struct slice items)
{
    static const char *const unsupported[] = {"x-opt-delivery-cron", "x-opt-delivery-period", "x-opt-delivery-repeat"};
    static const char prefix[] = "x-opt-delivery-";
    if (!items.size || !memmem(items.data, items.size, prefix, sizeof prefix - 1)) return;
    for (size_t i = 0; i < sizeof unsupported / sizeof *unsupported; i++) {
        struct operand value;
        operand_find(items, slice_str(unsupported[i]), &value);
        if ((value.kind == OPERAND_INTEGER && value.integer) || (value.kind == OPERAND_BYTES && value.bytes.size))
            activemq_ignore_schedule(p, unsupported[i]);
    }
}

enum rule_result amqp10_activemq_schedule(struct amqp10_connection *c, struct slice payload, struct buf *out,
                                          struct refusal *refusal)
{
    const struct amqp10_message *m = &c->received.message;
    uint64_t delay_ms;
    report_annotations(&c->principal, m->message_annotations);
    if (!m->application_properties.size) return RULE_DONE;
    if (activemq_read_delay(&c->principal, c->received.brief.headers, &delay_ms, refusal) != RULE_DONE) return RULE_REFUSED;
    if (delay_ms) put_scheduled(out, payload, m, session_wall_ms(c->principal.settings), delay_ms);
    return RULE_DONE;
}
