#include "node/protocols/stomp/headers.h"

#include "base/split.h"
#include "base/utf8.h"
#include "node/formats/message/table.h"
#include "node/protocols/stomp/destination.h"

#define PROPERTY(name, flag, member)                                                                \
    {                                                                                               \
        {(const uint8_t *)(name), sizeof(name) - 1}, flag, offsetof(struct amqp_properties, member) \
    }

/* In the order in which RabbitMQ sends them. */
static const struct property {
    struct slice name;
    uint16_t flag;
    size_t offset;
} properties[] = {
    PROPERTY("app-id", AMQP_HAS_APP_ID, app_id),
    PROPERTY("user-id", AMQP_HAS_USER_ID, user_id),
    PROPERTY("type", AMQP_HAS_TYPE, type),
    PROPERTY("timestamp", AMQP_HAS_TIMESTAMP, timestamp),
    PROPERTY("amqp-message-id", AMQP_HAS_MESSAGE_ID, message_id),
    PROPERTY("expiration", AMQP_HAS_EXPIRATION, expiration),
    PROPERTY("reply-to", AMQP_HAS_REPLY_TO, reply_to),
    PROPERTY("correlation-id", AMQP_HAS_CORRELATION_ID, correlation_id),
    PROPERTY("priority", AMQP_HAS_PRIORITY, priority),
    PROPERTY("persistent", AMQP_HAS_DELIVERY_MODE, delivery_mode),
    PROPERTY("content-encoding", AMQP_HAS_CONTENT_ENCODING, content_encoding),
    PROPERTY("content-type", AMQP_HAS_CONTENT_TYPE, content_type),
};
enum { PROPERTY_COUNT = sizeof properties / sizeof *properties };

static const struct property *find_property(struct slice name)
{
    for (size_t i = 0; i < PROPERTY_COUNT; i++)
        if (slice_equal(name, properties[i].name)) return &properties[i];
    return NULL;
}

static struct slice *text_of(struct amqp_properties *p, const struct property *property)
{
    return (struct slice *)(void *)((char *)p + property->offset);
}

/* --- From a SEND --- */

/* AMQP 0-9-1 clients fail on a delivery whose short strings are not UTF-8. */
static bool is_short_string(struct slice text)
{
    return text.size <= UINT8_MAX && utf8_is_valid(text);
}

static const char *read_property(struct amqp_properties *p, const struct property *property, struct slice value)
{
    int64_t number;
    switch (property->flag) {
    case AMQP_HAS_DELIVERY_MODE:
        if (!split_is_word(value, "true")) return NULL;
        p->delivery_mode = AMQP_DELIVERY_PERSISTENT;
        break;
    case AMQP_HAS_PRIORITY:
        if (!stomp_parse_integer(value, 0, UINT8_MAX, &number)) return "must be an integer from 0 to 255";
        p->priority = (uint8_t)number;
        break;
    case AMQP_HAS_TIMESTAMP:
        if (!stomp_parse_integer(value, 0, INT64_MAX, &number)) return "must be a number of seconds since 1970";
        p->timestamp = (uint64_t)number;
        break;
    default:
        if (!is_short_string(value)) return "must have a value of at most 255 bytes of UTF-8";
        *text_of(p, property) = value;
    }
    p->flags |= property->flag;
    return NULL;
}

static const char *read_header(const struct stomp_header *header, struct amqp_properties *p, struct buf *table)
{
    if (slice_is(header->name, "destination")) return NULL;
    if (slice_is(header->name, "message-id")) return "is not allowed on 'SEND'";
    const struct property *property = find_property(header->name);
    if (property) return read_property(p, property, header->value);
    if (!is_short_string(header->name)) return "must have a name of at most 255 bytes of UTF-8";
    amqp_table_put_value(table, header->name, &(struct amqp_value){.type = 'S', .bytes = header->value});
    return NULL;
}

/* RabbitMQ sorts the headers by name. There are few, so insertion is fastest. */
static void sort_headers(const struct stomp_frame *f, const struct stomp_header *sorted[STOMP_HEADERS_MAX])
{
    for (size_t i = 0; i < f->header_count; i++) {
        size_t at = i;
        for (; at && slice_compare(sorted[at - 1]->name, f->headers[i].name) > 0; at--) sorted[at] = sorted[at - 1];
        sorted[at] = &f->headers[i];
    }
}

const char *stomp_headers_read(const struct stomp_frame *f, struct amqp_properties *p, struct buf *table,
                               struct slice *invalid)
{
    const struct stomp_header *sorted[STOMP_HEADERS_MAX];
    size_t count = f->header_count;
    sort_headers(f, sorted);
    *p = (struct amqp_properties){.flags = AMQP_HAS_HEADERS};
    buf_clear(table);
    for (size_t i = 0; i < count; i++) {
        const char *reason = read_header(sorted[i], p, table);
        *invalid = sorted[i]->name;
        if (reason) return reason;
    }
    p->headers = buf_slice(table);
    return NULL;
}

/* --- To a MESSAGE --- */

static void put_number(struct buf *out, struct slice name, int64_t number)
{
    stomp_put_escaped(out, name);
    buf_put_u8(out, ':');
    stomp_put_integer(out, number);
    buf_put_u8(out, '\n');
}

/* A publisher must not be able to replace the headers that frame and identify a delivery, or the validated user-id. */
static bool is_sendable(const struct amqp_properties *p, struct slice name)
{
    const struct property *property = find_property(name);
    if (property) return !(property->flag & (p->flags | AMQP_HAS_USER_ID));
    return name.size && !memchr(name.data, 0, name.size) && !slice_is(name, "content-length") &&
           !slice_is(name, "subscription") && !slice_is(name, "destination") && !slice_is(name, "message-id") &&
           !slice_is(name, "redelivered") && !slice_is(name, "ack");
}

static void put_reply_to(struct buf *out, struct slice address)
{
    if (address.size && memchr(address.data, 0, address.size)) return;
    stomp_put(out, stomp_destination_has_prefix(address) ? "reply-to:" : "reply-to:/reply-queue/");
    stomp_put_escaped(out, address);
    buf_put_u8(out, '\n');
}

static void put_property(struct buf *out, struct amqp_properties *p, const struct property *property)
{
    switch (property->flag) {
    case AMQP_HAS_DELIVERY_MODE:
        if (p->delivery_mode == AMQP_DELIVERY_PERSISTENT) stomp_put(out, "persistent:true\n");
        else put_number(out, property->name, p->delivery_mode);
        break;
    case AMQP_HAS_PRIORITY:
        put_number(out, property->name, p->priority);
        break;
    case AMQP_HAS_TIMESTAMP:
        put_number(out, property->name, (int64_t)p->timestamp);
        break;
    case AMQP_HAS_REPLY_TO:
        put_reply_to(out, p->reply_to);
        break;
    default:
        stomp_put_header(out, property->name, *text_of(p, property));
    }
}

void stomp_headers_put(struct buf *out, struct slice stored, const char *counter, uint64_t count)
{
    struct amqp_properties p;
    struct amqp_value value;
    struct slice name;
    int64_t number;
    if (counter) put_number(out, slice_str(counter), (int64_t)count);
    if (amqp_properties_decode(stored, &p)) return;
    for (struct reader r = reader_of(p.headers); amqp_table_next(&r, &name, &value);) {
        if (!is_sendable(&p, name) || (counter && slice_is(name, counter))) continue;
        if (value.type == 'S') stomp_put_header(out, name, value.bytes);
        else if (amqp_value_integer(&value, &number)) put_number(out, name, number);
    }
    for (size_t i = 0; i < PROPERTY_COUNT; i++)
        if (p.flags & properties[i].flag) put_property(out, &p, &properties[i]);
}
