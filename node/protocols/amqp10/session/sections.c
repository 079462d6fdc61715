#include "node/protocols/amqp10/session/sections.h"

static bool next_encoded(struct reader *r, struct amqp10_value *v, struct slice *encoded)
{
    const uint8_t *start = r->at;
    if (!amqp10_next(r, v)) return false;
    *encoded = slice_of(start, (size_t)(r->at - start));
    return amqp10_is_valid(*encoded);
}

static void read_properties(struct slice items, struct amqp10_sections *sections)
{
    struct reader r = reader_of(items);
    struct amqp10_value v;
    struct slice encoded;
    for (unsigned place = 0; place <= AMQP10_SUBJECT && next_encoded(&r, &v, &encoded); place++) {
        if (place == AMQP10_MESSAGE_ID) sections->message_id = encoded;
        if (place == AMQP10_TO && v.type == AMQP10_STRING) sections->to = v.bytes;
        if (place == AMQP10_SUBJECT && v.type == AMQP10_STRING) sections->subject = v.bytes;
    }
}

static bool names(const struct amqp10_value *descriptor, enum amqp10_section section, const char *symbol)
{
    if (descriptor->type == AMQP10_SYMBOL) return slice_is(descriptor->bytes, symbol);
    return descriptor->type == AMQP10_ULONG && descriptor->number == section;
}

bool amqp10_sections_read(struct slice message, struct amqp10_sections *sections)
{
    struct reader r = reader_of(message);
    struct amqp10_value descriptor, v;
    struct slice encoded;
    *sections = (struct amqp10_sections){0};
    while (reader_left(&r)) {
        if (reader_u8(&r) != 0 || !amqp10_next(&r, &descriptor) || !next_encoded(&r, &v, &encoded)) return false;
        if (names(&descriptor, AMQP10_PROPERTIES, "amqp:properties:list") && v.type == AMQP10_LIST)
            read_properties(v.bytes, sections);
        bool is_body = names(&descriptor, AMQP10_ONE_VALUE, "amqp:amqp-value:*") ||
                       names(&descriptor, AMQP10_DATA, "amqp:data:binary");
        if (is_body && v.type != AMQP10_NULL) sections->body = encoded;
    }
    return true;
}
