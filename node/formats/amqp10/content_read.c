#include "base/hex.h"
#include "node/formats/amqp10/content.h"

#include <inttypes.h>
#include <stdio.h>

#include "node/formats/amqp/spec.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/message/delay.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

enum {
    SECOND_MS = 1000,
    UUID_TEXT_SIZE = 48,                     /* urn:uuid: and 36 characters */
    TEXTS_MAX = 16 * (1 + AMQP_SHORTSTR_MAX) /* more than all properties but the headers take */
};

/* Texts that the message does not have in this form. */
struct made {
    char message_id[UUID_TEXT_SIZE], correlation_id[UUID_TEXT_SIZE], expiration[16];
    uint8_t reply_to[AMQP_SHORTSTR_MAX];
};

static void put_item(struct buf *b, const struct amqp10_value *v);

static bool is_bytes(const struct amqp10_value *v)
{
    return v->type == AMQP10_STRING || v->type == AMQP10_SYMBOL || v->type == AMQP10_BINARY;
}

static bool is_short(const struct amqp10_value *v)
{
    return is_bytes(v) && v->bytes.size <= AMQP_SHORTSTR_MAX;
}

static void put_plain(struct buf *b, const struct amqp10_value *v)
{
    static const char letters[] = {
        [AMQP10_NULL] = 'V',    [AMQP10_BOOLEAN] = 't', [AMQP10_UBYTE] = 'B',     [AMQP10_USHORT] = 'u',
        [AMQP10_UINT] = 'i',    [AMQP10_ULONG] = 'l',   [AMQP10_BYTE] = 'b',      [AMQP10_SHORT] = 's',
        [AMQP10_INT] = 'I',     [AMQP10_LONG] = 'l',    [AMQP10_FLOAT] = 'f',     [AMQP10_DOUBLE] = 'd',
        [AMQP10_DECIMAL] = 'V', [AMQP10_CHAR] = 'i',    [AMQP10_TIMESTAMP] = 'T', [AMQP10_UUID] = 'x',
        [AMQP10_BINARY] = 'x',  [AMQP10_STRING] = 'S',  [AMQP10_SYMBOL] = 'S',
    };
    char digits[sizeof "18446744073709551615"];
    struct amqp_value value = {.type = (uint8_t)letters[v->type]};
    if (v->type == AMQP10_BOOLEAN) value.boolean = v->boolean;
    else if (v->type == AMQP10_FLOAT || v->type == AMQP10_DOUBLE) value.real = v->real;
    else if (v->type == AMQP10_TIMESTAMP) value.integer = v->integer / SECOND_MS - (v->integer % SECOND_MS < 0);
    else if (v->type >= AMQP10_UUID) value.bytes = v->bytes;
    else if (value.type != 'V') value.integer = v->integer;
    /* AMQP 0-9-1 has no unsigned long. Its timestamp is unsigned, and a negative one makes pika drop its connection. */
    if (v->type == AMQP10_ULONG && v->number > INT64_MAX) {
        snprintf(digits, sizeof digits, "%" PRIu64, v->number);
        value = (struct amqp_value){.type = 'S', .bytes = slice_str(digits)};
    }
    if (v->type == AMQP10_TIMESTAMP && v->integer < 0) value.type = 'l';
    amqp_array_put_value(b, &value);
}

/* Returns the size of the text. */
static int format_uuid(char text[UUID_TEXT_SIZE], const char *prefix, struct slice uuid)
{
    int size = snprintf(text, UUID_TEXT_SIZE, "%s", prefix);
    for (unsigned i = 0; i < uuid.size; i++) {
        bool dash = i == 4 || i == 6 || i == 8 || i == 10;
        size += snprintf(text + size, UUID_TEXT_SIZE - (size_t)size, "%s%02x", dash ? "-" : "", uuid.data[i]);
    }
    return size;
}

/* Operators and clients of other protocols name the key of a delayed message by its text. */
static void put_entry(struct buf *b, struct slice key, const struct amqp10_value *v, bool keeps_times)
{
    char text[UUID_TEXT_SIZE];
    if (v->type == AMQP10_UUID && delay_header_is_key(key))
        amqp_table_put_value(b, key, &(struct amqp_value){.type = 'S', .bytes = slice_of(text, (size_t)format_uuid(text, "", v->bytes))});
    else if (keeps_times && v->type == AMQP10_TIMESTAMP)
        amqp_table_put_value(b, key, &(struct amqp_value){.type = 'T', .integer = v->integer / SECOND_MS});
    else amqp10_header_put(b, key, v);
}

/* Only texts can be keys of a table. */
static void put_entries(struct buf *b, struct slice items, bool binary_as_text, bool is_routed, bool keeps_times)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, v;
    while (amqp10_next(&r, &key) && amqp10_next(&r, &v)) {
        if (!is_short(&key)) continue;
        if (is_routed && (slice_is(key.bytes, "CC") || slice_is(key.bytes, "BCC"))) continue;
        if (binary_as_text && v.type == AMQP10_BINARY) v.type = AMQP10_STRING;
        put_entry(b, key.bytes, &v, keeps_times);
    }
}

/* As deep as the message, which was looked at: AMQP10_DEPTH_MAX. */
static void put_item(struct buf *b, const struct amqp10_value *v)
{
    struct amqp10_value item;
    if (v->type < AMQP10_LIST) {
        put_plain(b, v);
        return;
    }
    buf_put_u8(b, v->type == AMQP10_MAP ? 'F' : 'A');
    size_t at = b->size;
    buf_put_be32(b, 0);
    if (v->type == AMQP10_MAP) {
        put_entries(b, v->bytes, false, false, false);
    } else if (v->type == AMQP10_LIST) {
        struct reader r = reader_of(v->bytes);
        while (amqp10_next(&r, &item)) put_item(b, &item);
    } else {
        struct amqp10_array array;
        if (amqp10_array_open(v, &array))
            while (amqp10_array_next(&array, &item)) put_item(b, &item);
    }
    amqp_nested_close(b, at);
}

void amqp10_header_put(struct buf *headers, struct slice key, const struct amqp10_value *value)
{
    buf_put_short(headers, key);
    put_item(headers, value);
}

static void take_short(struct amqp_properties *p, uint16_t flag, struct slice *property, const struct amqp10_value *v)
{
    if (!is_short(v)) return;
    p->flags |= flag;
    *property = v->bytes;
}

/* A binary value becomes a long string, as in RabbitMQ. It remains a byte array if an AMQP 0-9-1 client published it as
 * one; the first annotations of such a message name its exchange and routing key. */
static bool binary_is_text(const struct amqp10_content *c)
{
    return !c->exchange.data && !c->routing_key.data;
}

/* Earlier releases stored a time before 1970 from AMQP 0-9-1 without the original properties, and it has to come back as
 * a timestamp. Such an entry names its exchange, and unlike one from AMQP 1.0 it has no place for a ttl that it lacks. */
static bool is_from_0_9_1(const struct amqp10_message *m, const struct amqp10_content *c, bool is_routed)
{
    struct reader r = reader_of(m->header);
    struct amqp10_value durable, priority;
    if (is_routed || binary_is_text(c)) return false;
    return !amqp10_next(&r, &durable) || !amqp10_next(&r, &priority) || !reader_left(&r);
}

static void read_annotations(const struct amqp10_message *m, struct buf *headers, struct amqp_properties *p,
                             struct amqp10_content *c, bool is_routed)
{
    struct reader r = reader_of(m->message_annotations);
    struct amqp10_value key, v;
    while (amqp10_next(&r, &key) && amqp10_next(&r, &v)) {
        if (!is_short(&key)) continue;
        if (slice_is(key.bytes, ANNOTATION_EXCHANGE)) {
            if (is_short(&v)) c->exchange = v.bytes;
        } else if (slice_is(key.bytes, ANNOTATION_ROUTING_KEY)) {
            if (is_short(&v)) c->routing_key = v.bytes;
        } else if (slice_is(key.bytes, ANNOTATION_TYPE)) {
            take_short(p, AMQP_HAS_TYPE, &p->type, &v);
        } else if (is_routed && slice_is(key.bytes, ANNOTATION_CC)) {
            amqp10_header_put(headers, slice_str("CC"), &v);
        } else if (!slice_is(key.bytes, ANNOTATION_DEATHS) || !amqp10_deaths_read(headers, &v)) {
            if (v.type == AMQP10_BINARY && binary_is_text(c)) v.type = AMQP10_STRING;
            put_entry(headers, key.bytes, &v, v.type == AMQP10_TIMESTAMP && is_from_0_9_1(m, c, is_routed));
        }
    }
}

static void read_header(struct slice header, struct amqp_properties *p, struct made *made)
{
    enum { DURABLE, PRIORITY, TTL, MODE_TRANSIENT = 1 };
    struct reader r = reader_of(header);
    struct amqp10_value v;
    for (unsigned i = 0; i <= TTL && amqp10_next(&r, &v); i++) {
        if (i == DURABLE && v.type == AMQP10_BOOLEAN) {
            p->flags |= AMQP_HAS_DELIVERY_MODE;
            p->delivery_mode = v.boolean ? AMQP_DELIVERY_PERSISTENT : MODE_TRANSIENT;
        } else if (i == PRIORITY && v.type == AMQP10_UBYTE) {
            p->flags |= AMQP_HAS_PRIORITY;
            p->priority = (uint8_t)v.number;
        } else if (i == TTL && v.type == AMQP10_UINT) {
            p->flags |= AMQP_HAS_EXPIRATION;
            int size = snprintf(made->expiration, sizeof made->expiration, "%" PRIu64, v.number);
            p->expiration = slice_of(made->expiration, (size_t)size);
        }
    }
}

/* An id is a number, a UUID, bytes or a text; only a short text fits into the property. */
static void read_id(struct amqp_properties *p, uint16_t flag, struct slice *property, const struct amqp10_value *v,
                    char text[UUID_TEXT_SIZE], struct buf *headers, const char *header)
{
    int size = 0;
    if (v->type == AMQP10_STRING && is_short(v)) {
        *property = v->bytes;
    } else if (v->type == AMQP10_ULONG) {
        size = snprintf(text, UUID_TEXT_SIZE, "%" PRIu64, v->number);
    } else if (v->type == AMQP10_UUID) {
        size = format_uuid(text, UUID_PREFIX, v->bytes);
    } else {
        if (is_bytes(v)) amqp_table_put_string(headers, header, v->bytes);
        return;
    }
    if (size) *property = slice_of(text, (size_t)size);
    p->flags |= flag;
}

/* The queue of an address; an address of another kind is kept as it is. */
static void read_reply_to(struct amqp_properties *p, const struct amqp10_value *v, struct made *made)
{
    static const size_t prefix = sizeof QUEUE_ADDRESS - 1;
    size_t size = 0, at = prefix;
    if (v->type != AMQP10_STRING) return;
    struct slice text = v->bytes;
    if (text.size < prefix || memcmp(text.data, QUEUE_ADDRESS, prefix) != 0) {
        take_short(p, AMQP_HAS_REPLY_TO, &p->reply_to, v);
        return;
    }
    while (at < text.size) {
        if (size == sizeof made->reply_to) return;
        int escaped = hex_escape(text, at);
        made->reply_to[size++] = escaped >= 0 ? (uint8_t)escaped : text.data[at];
        at += escaped >= 0 ? 3 : 1;
    }
    p->flags |= AMQP_HAS_REPLY_TO;
    p->reply_to = slice_of(made->reply_to, size);
}

static void read_creation_time(struct amqp_properties *p, const struct amqp10_value *v, struct buf *headers)
{
    if (v->type != AMQP10_TIMESTAMP) return;
    if (v->integer < 0) {
        amqp10_header_put(headers, slice_str(HEADER_CREATION_TIME), v);
        return;
    }
    p->flags |= AMQP_HAS_TIMESTAMP;
    p->timestamp = (uint64_t)v->integer / SECOND_MS;
}

static void read_properties(struct slice properties, struct buf *headers, struct amqp_properties *p, struct made *made)
{
    struct reader r = reader_of(properties);
    struct amqp10_value v;
    for (unsigned i = 0; i < AMQP10_PROPERTY_COUNT && amqp10_next(&r, &v); i++) {
        switch (i) {
        case AMQP10_MESSAGE_ID:
            read_id(p, AMQP_HAS_MESSAGE_ID, &p->message_id, &v, made->message_id, headers, HEADER_MESSAGE_ID);
            break;
        case AMQP10_CORRELATION_ID:
            read_id(p, AMQP_HAS_CORRELATION_ID, &p->correlation_id, &v, made->correlation_id, headers,
                    HEADER_CORRELATION_ID);
            break;
        case AMQP10_USER_ID:
            take_short(p, AMQP_HAS_USER_ID, &p->user_id, &v);
            break;
        case AMQP10_REPLY_TO:
            read_reply_to(p, &v, made);
            break;
        case AMQP10_CONTENT_TYPE:
            take_short(p, AMQP_HAS_CONTENT_TYPE, &p->content_type, &v);
            break;
        case AMQP10_CONTENT_ENCODING:
            take_short(p, AMQP_HAS_CONTENT_ENCODING, &p->content_encoding, &v);
            break;
        case AMQP10_GROUP_ID:
            take_short(p, AMQP_HAS_APP_ID, &p->app_id, &v);
            break;
        case AMQP10_CREATION_TIME:
            read_creation_time(p, &v, headers);
            break;
        default:
            break; /* 0-9-1 has no such property */
        }
    }
}

/* One data section is borrowed; several are joined at the front of `scratch`. */
static void read_body(const struct amqp10_message *m, struct buf *scratch, struct amqp_properties *p)
{
    struct reader r = reader_of(m->body);
    struct slice data;
    if (m->body_section > AMQP10_DATA) {
        p->flags |= AMQP_HAS_TYPE;
        p->type = slice_str(ENCODED_BODY_TYPE);
    } else if (m->body_sections > 1) {
        while (amqp10_data_next(&r, &data)) buf_put_slice(scratch, data);
    }
}

static void convert(const struct amqp10_message *m, struct slice more_headers, bool is_routed, struct buf *scratch,
                    struct amqp10_content *c)
{
    struct amqp_properties p = {0};
    struct made made;
    buf_clear(scratch);
    *c = (struct amqp10_content){0};
    read_body(m, scratch, &p);
    size_t joined = scratch->size;
    buf_put_slice(scratch, more_headers);
    read_header(m->header, &p, &made);
    read_properties(m->properties, scratch, &p, &made);
    struct slice type = p.type;
    read_annotations(m, scratch, &p, c, is_routed);
    if (type.data) p.type = type;
    put_entries(scratch, m->application_properties, binary_is_text(c), is_routed, is_from_0_9_1(m, c, is_routed));
    size_t at = scratch->size;
    buf_reserve(scratch, at - joined + TEXTS_MAX); /* so that the headers stay where they are while they are copied */
    p.headers = slice_of(scratch->data + joined, at - joined);
    if (p.headers.size) p.flags |= AMQP_HAS_HEADERS;
    amqp_properties_encode(scratch, &p);
    c->properties = slice_of(scratch->data + at, scratch->size - at);
    if (m->body_section > AMQP10_DATA) c->body = m->body;
    else c->body = m->body_sections > 1 ? slice_of(scratch->data, joined) : m->data;
}

void amqp10_content_read(struct slice message, struct slice more_headers, struct buf *scratch, struct amqp10_content *c)
{
    struct amqp10_message m;
    if (!amqp10_message_read(message, &m))
        m = (struct amqp10_message){.data = message, .body_section = AMQP10_DATA, .body_sections = 1};
    convert(&m, more_headers, false, scratch, c);
}

void amqp10_content_convert(const struct amqp10_message *m, struct buf *scratch, struct amqp10_content *c)
{
    convert(m, (struct slice){0}, true, scratch, c);
}
