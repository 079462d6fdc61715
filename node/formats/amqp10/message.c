#include "node/formats/amqp10/message.h"

/* Descriptors may come as symbols, though nobody who sends many messages does that. */
unsigned amqp10_section_of(const struct amqp10_value *v)
{
    static const char *const names[] = {
        "amqp:header:list",
        "amqp:delivery-annotations:map",
        "amqp:message-annotations:map",
        "amqp:properties:list",
        "amqp:application-properties:map",
        "amqp:data:binary",
        "amqp:amqp-sequence:list",
        "amqp:amqp-value:*",
        "amqp:footer:map",
    };
    if (!v->described) return 0;
    if (!v->symbol.data)
        return v->descriptor >= AMQP10_HEADER && v->descriptor <= AMQP10_FOOTER ? (unsigned)v->descriptor : 0;
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++)
        if (slice_is(v->symbol, names[i])) return AMQP10_HEADER + i;
    return 0;
}

static bool take_body(struct amqp10_message *m, unsigned section, const struct amqp10_value *v, struct slice whole)
{
    bool first = !m->body_section;
    if (!first && (m->body_section != section || section == AMQP10_ONE_VALUE)) return false;
    if (section == AMQP10_DATA && v->type != AMQP10_BINARY) return false;
    if (section == AMQP10_SEQUENCE && v->type != AMQP10_LIST) return false;
    if (first) {
        m->body = whole;
        m->body_section = (uint8_t)section;
        if (section == AMQP10_DATA) m->data = v->bytes;
    } else {
        m->body.size = (size_t)(whole.data + whole.size - m->body.data);
    }
    return ++m->body_sections <= AMQP10_CHECKED_VALUES_MAX;
}

static bool take_section(struct amqp10_message *m, unsigned section, const struct amqp10_value *v, struct slice whole)
{
    bool is_list = section == AMQP10_HEADER || section == AMQP10_PROPERTIES;
    if (section >= AMQP10_DATA && section <= AMQP10_ONE_VALUE) return take_body(m, section, v, whole);
    if (v->type != (is_list ? AMQP10_LIST : AMQP10_MAP)) return false;
    switch (section) {
    case AMQP10_HEADER:
        m->header = v->bytes;
        break;
    case AMQP10_DELIVERY_ANNOTATIONS:
        m->delivery_annotations = v->bytes;
        break;
    case AMQP10_MESSAGE_ANNOTATIONS:
        m->message_annotations = v->bytes;
        break;
    case AMQP10_PROPERTIES:
        m->properties = v->bytes;
        break;
    case AMQP10_APPLICATION_PROPERTIES:
        m->application_properties = v->bytes;
        break;
    default:
        m->footer = v->bytes;
    }
    return true;
}

bool amqp10_message_read(struct slice bytes, struct amqp10_message *m)
{
    struct reader r = reader_of(bytes);
    struct amqp10_value v;
    unsigned last = 0;
    *m = (struct amqp10_message){0};
    while (reader_left(&r)) {
        const uint8_t *at = r.at;
        unsigned section = amqp10_next(&r, &v) ? amqp10_section_of(&v) : 0;
        struct slice whole = slice_of(at, (size_t)(r.at - at));
        bool again = section == last && (section == AMQP10_DATA || section == AMQP10_SEQUENCE);
        if (!section || (section <= last && !again)) return false;
        if (v.described_twice && section != AMQP10_ONE_VALUE) return false;
        bool is_body = section >= AMQP10_DATA && section <= AMQP10_ONE_VALUE;
        if (v.type >= AMQP10_LIST && !is_body && !amqp10_is_valid(whole)) return false;
        if (!take_section(m, section, &v, whole)) return false;
        if (section >= AMQP10_PROPERTIES && !m->bare.data)
            m->bare = slice_of(at, (size_t)(bytes.data + bytes.size - at));
        last = section;
    }
    return last != 0 && (m->body_section <= AMQP10_DATA || amqp10_is_valid_body(m->body));
}

bool amqp10_data_next(struct reader *r, struct slice *data)
{
    struct amqp10_value v;
    if (!amqp10_next(r, &v) || v.type != AMQP10_BINARY) return false;
    *data = v.bytes;
    return true;
}
