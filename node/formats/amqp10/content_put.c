#include "node/formats/amqp10/content.h"

#include "base/split.h"
#include "base/utf8.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/amqp10/outgoing.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"

enum { SECOND_MS = 1000 };

static bool is_ascii(struct slice s)
{
    for (size_t i = 0; i < s.size; i++)
        if (!s.data[i] || s.data[i] >= 0x80) return false;
    return true;
}

static void put_text(struct buf *b, struct slice s, unsigned *loss)
{
    if (utf8_is_text(s)) {
        amqp10_put_string(b, s);
    } else {
        amqp10_put_binary(b, s);
        *loss |= AMQP10_CHANGED;
    }
}

static bool is_annotation(struct slice key)
{
    return key.size >= 2 && key.data[0] == 'x' && key.data[1] == '-';
}

/* A client's header cannot pretend to be what the broker says. */
static bool is_reserved(struct slice key)
{
    return slice_is(key, ANNOTATION_EXCHANGE) || slice_is(key, ANNOTATION_ROUTING_KEY) ||
           slice_is(key, ANNOTATION_TYPE) || slice_is(key, ANNOTATION_DEATHS);
}

/* Timestamps are unsigned in AMQP 0-9-1, but Java's client writes a time before 1970 as a negative number. */
static bool is_time(int64_t seconds)
{
    return seconds <= INT64_MAX / SECOND_MS && seconds >= INT64_MIN / SECOND_MS;
}

static bool has_place(struct slice key, const struct amqp_value *v)
{
    if (v->type == 'T') return is_time(v->integer);
    if (v->type == 'F' || v->type == 'A' || v->type == 'D') return false;
    return is_annotation(key) ? is_ascii(key) && !is_reserved(key) : utf8_is_text(key);
}

static void put_integer(struct buf *b, const struct amqp_value *v, unsigned *loss)
{
    bool fits = v->integer >= INT32_MIN && v->integer <= INT32_MAX;
    amqp10_put_integer(b, v->integer);
    if (v->type != (fits ? 'I' : 'l')) *loss |= AMQP10_CHANGED;
}

/* Typed clients cast an integer to the type that its sender gave it. */
static void put_exact_integer(struct buf *b, const struct amqp_value *v)
{
    if (v->type == 'b') amqp10_put_byte(b, (int8_t)v->integer);
    else if (v->type == 'B') amqp10_put_ubyte(b, (uint8_t)v->integer);
    else if (v->type == 's') amqp10_put_short(b, (int16_t)v->integer);
    else if (v->type == 'u') amqp10_put_ushort(b, (uint16_t)v->integer);
    else if (v->type == 'i') amqp10_put_uint(b, (uint32_t)v->integer);
    else if (v->type == 'l' || v->type == 'L') amqp10_put_long(b, v->integer);
    else amqp10_put_integer(b, v->integer);
}

/* `exact` is false for the entries of a stream, which clients of the stream protocol have to read. */
static void put_value(struct buf *b, const struct amqp_value *v, bool exact, unsigned *loss)
{
    switch (v->type) {
    case 't':
        amqp10_put_boolean(b, v->boolean);
        break;
    case 'f':
        amqp10_put_float(b, (float)v->real);
        break;
    case 'd':
        amqp10_put_double(b, v->real);
        break;
    case 'T':
        amqp10_put_timestamp(b, v->integer * SECOND_MS);
        if (v->integer < 0) *loss |= AMQP10_CHANGED;
        break;
    case 'S':
        put_text(b, v->bytes, loss);
        break;
    case 'x':
        amqp10_put_binary(b, v->bytes);
        break;
    case 'V':
        amqp10_put_null(b);
        break;
    default:
        if (exact) put_exact_integer(b, v);
        else put_integer(b, v, loss);
    }
}

bool amqp10_header_is_annotation(struct slice key)
{
    return is_annotation(key) && is_ascii(key) && !is_reserved(key);
}

/* As deep as the table, which has been validated. */
void amqp10_header_value_put(struct buf *b, const struct amqp_value *value)
{
    struct amqp_value item;
    struct slice key = {0};
    unsigned loss = 0;
    uint32_t count = 0;
    if (value->type != 'F' && value->type != 'A') {
        if (has_place(key, value)) put_value(b, value, true, &loss);
        else amqp10_put_null(b);
        return;
    }
    bool is_table = value->type == 'F';
    struct reader r = reader_of(value->bytes);
    size_t at = is_table ? amqp10_open_map(b) : amqp10_open_list(b);
    while (is_table ? amqp_table_next(&r, &key, &item) : amqp_array_next(&r, &item)) {
        if (is_table) put_text(b, key, &loss);
        amqp10_header_value_put(b, &item);
        count += is_table ? 2 : 1;
    }
    amqp10_close(b, at, count);
}

/* Those headers that are annotations, or those that are not; returns how many. */
static uint32_t put_headers(struct buf *b, struct slice headers, bool annotations, bool exact, unsigned *loss)
{
    struct reader r = reader_of(headers);
    struct slice key;
    struct amqp_value v;
    uint32_t count = 0;
    while (amqp_table_next(&r, &key, &v)) {
        if (is_annotation(key) != annotations) continue;
        if (!has_place(key, &v)) {
            *loss |= AMQP10_LOST;
            continue;
        }
        if (annotations) amqp10_put_symbol(b, key);
        else amqp10_put_string(b, key);
        put_value(b, &v, exact, loss);
        count++;
    }
    return count;
}

/* RabbitMQ's form of a time to live, which says the same number when it is written again. */
bool amqp10_ttl_read(const struct amqp_properties *p, uint32_t *ttl)
{
    int64_t n = p->flags & AMQP_HAS_EXPIRATION ? split_number(p->expiration, UINT32_MAX) : -1;
    if (n < 0 || (p->expiration.data[0] == '0' && p->expiration.size > 1)) return false;
    *ttl = (uint32_t)n;
    return true;
}

static void put_header(struct buf *b, const struct amqp_properties *p, unsigned *loss)
{
    enum { MODE_TRANSIENT = 1 };
    uint32_t ttl = 0;
    bool has_mode = p->flags & AMQP_HAS_DELIVERY_MODE, has_priority = p->flags & AMQP_HAS_PRIORITY;
    bool has_ttl = amqp10_ttl_read(p, &ttl);
    if ((p->flags & AMQP_HAS_EXPIRATION) && !has_ttl) *loss |= AMQP10_LOST;
    if (!has_mode && !has_priority && !has_ttl) return;
    amqp10_put_descriptor(b, AMQP10_HEADER);
    size_t at = amqp10_open_list(b);
    if (has_mode) amqp10_put_boolean(b, p->delivery_mode == AMQP_DELIVERY_PERSISTENT);
    else amqp10_put_null(b);
    if (has_mode && p->delivery_mode != AMQP_DELIVERY_PERSISTENT && p->delivery_mode != MODE_TRANSIENT)
        *loss |= AMQP10_CHANGED;
    if (has_priority) amqp10_put_ubyte(b, p->priority);
    else if (has_ttl) amqp10_put_null(b);
    if (has_ttl) amqp10_put_uint(b, ttl);
    amqp10_close(b, at, has_ttl ? 3 : has_priority ? 2 : 1);
}

static void put_annotations(struct buf *b, const struct amqp10_content *c, const struct amqp_properties *p,
                            unsigned *loss)
{
    uint32_t count = 0;
    amqp10_put_descriptor(b, AMQP10_MESSAGE_ANNOTATIONS);
    size_t at = amqp10_open_map(b);
    if (c->exchange.data) {
        amqp10_put_symbol(b, slice_str(ANNOTATION_EXCHANGE));
        put_text(b, c->exchange, loss);
        count++;
    }
    if (c->routing_key.data) {
        amqp10_put_symbol(b, slice_str(ANNOTATION_ROUTING_KEY));
        put_text(b, c->routing_key, loss);
        count++;
    }
    if (p->flags & AMQP_HAS_TYPE) {
        amqp10_put_symbol(b, slice_str(ANNOTATION_TYPE));
        put_text(b, p->type, loss);
        count++;
    }
    count += put_headers(b, p->headers, true, false, loss);
    count += amqp10_deaths_put(b, p->headers);
    amqp10_close(b, at, 2 * count);
}

enum { ENCODED_NAME_MAX = 3 * UINT8_MAX };

/* Percent-encodes a name of at most 255 bytes for an address, and returns the size of the result. */
static size_t encode_name(char *to, struct slice name)
{
    static const char hex[] = "0123456789ABCDEF";
    static const char plain[] = "-._~";
    size_t size = 0;
    for (size_t i = 0; i < name.size; i++) {
        uint8_t letter = name.data[i], lower = letter | 0x20;
        if ((lower >= 'a' && lower <= 'z') || (letter >= '0' && letter <= '9') || (letter && strchr(plain, letter))) {
            to[size++] = (char)letter;
            continue;
        }
        to[size++] = '%';
        to[size++] = hex[letter >> 4];
        to[size++] = hex[letter & 15];
    }
    return size;
}

static void put_reply_to(struct buf *b, struct slice queue)
{
    char address[sizeof QUEUE_ADDRESS + ENCODED_NAME_MAX] = QUEUE_ADDRESS;
    size_t size = sizeof QUEUE_ADDRESS - 1;
    amqp10_put_string(b, slice_of(address, size + encode_name(address + size, queue)));
}

/* An MQTT request expects its reply on the exchange that it was published to. A dead letter has left that exchange. */
static bool find_reply_topic(const struct amqp_properties *p, struct slice exchange, struct slice *key)
{
    struct amqp_value deaths;
    return exchange.size && !(p->flags & AMQP_HAS_REPLY_TO) &&
           amqp_table_find_string(p->headers, "x-reply-to-topic", key) && key->size <= UINT8_MAX &&
           !amqp_table_find(p->headers, "x-death", &deaths);
}

static void put_reply_topic(struct buf *b, struct slice exchange, struct slice key)
{
    char address[sizeof EXCHANGE_ADDRESS + ENCODED_NAME_MAX + ENCODED_NAME_MAX] = EXCHANGE_ADDRESS;
    size_t size = sizeof EXCHANGE_ADDRESS - 1;
    size += encode_name(address + size, exchange);
    address[size++] = '/';
    amqp10_put_string(b, slice_of(address, size + encode_name(address + size, key)));
}

/* Reverses the conversion of a UUID, so that a reply from another protocol has the ID of the request. */
static bool put_uuid(struct buf *b, struct slice text)
{
    enum { UUID_CODE = 0x98, UUID_SIZE = 16 };
    static const char form[] = UUID_PREFIX "........-....-....-....-............", hex[] = "0123456789abcdef";
    uint8_t uuid[UUID_SIZE] = {0};
    size_t digits = 0;
    if (text.size != sizeof form - 1) return false;
    for (size_t i = 0; i < text.size; i++) {
        const char *digit = memchr(hex, text.data[i], sizeof hex - 1);
        if (form[i] == '.' ? !digit : text.data[i] != (uint8_t)form[i]) return false;
        if (form[i] != '.') continue;
        uuid[digits / 2] = (uint8_t)(uuid[digits / 2] << 4 | (digit - hex));
        digits++;
    }
    buf_put_u8(b, UUID_CODE);
    buf_put(b, uuid, sizeof uuid);
    return true;
}

static bool put_property(struct buf *b, enum amqp10_property which, const struct amqp_properties *p, bool uuids,
                         unsigned *loss)
{
    static const struct {
        uint16_t flag;
        size_t offset;
    } places[AMQP10_PROPERTY_COUNT] = {
        [AMQP10_MESSAGE_ID] = {AMQP_HAS_MESSAGE_ID, offsetof(struct amqp_properties, message_id)},
        [AMQP10_USER_ID] = {AMQP_HAS_USER_ID, offsetof(struct amqp_properties, user_id)},
        [AMQP10_REPLY_TO] = {AMQP_HAS_REPLY_TO, offsetof(struct amqp_properties, reply_to)},
        [AMQP10_CORRELATION_ID] = {AMQP_HAS_CORRELATION_ID, offsetof(struct amqp_properties, correlation_id)},
        [AMQP10_CONTENT_TYPE] = {AMQP_HAS_CONTENT_TYPE, offsetof(struct amqp_properties, content_type)},
        [AMQP10_CONTENT_ENCODING] = {AMQP_HAS_CONTENT_ENCODING, offsetof(struct amqp_properties, content_encoding)},
        [AMQP10_CREATION_TIME] = {AMQP_HAS_TIMESTAMP, offsetof(struct amqp_properties, timestamp)},
        [AMQP10_GROUP_ID] = {AMQP_HAS_APP_ID, offsetof(struct amqp_properties, app_id)},
    };
    if (!(p->flags & places[which].flag)) return false;
    const struct slice *text = (const void *)((const char *)p + places[which].offset);
    bool is_symbol = which == AMQP10_CONTENT_TYPE || which == AMQP10_CONTENT_ENCODING;
    bool fits = which == AMQP10_CREATION_TIME ? is_time((int64_t)p->timestamp) : !is_symbol || is_ascii(*text);
    if (!fits) {
        *loss |= AMQP10_LOST;
        return false;
    }
    if (which == AMQP10_CREATION_TIME && p->timestamp > INT64_MAX) *loss |= AMQP10_CHANGED;
    if (uuids && (which == AMQP10_MESSAGE_ID || which == AMQP10_CORRELATION_ID) && put_uuid(b, *text)) return true;
    if (which == AMQP10_CREATION_TIME) amqp10_put_timestamp(b, (int64_t)p->timestamp * SECOND_MS);
    else if (which == AMQP10_REPLY_TO) put_reply_to(b, *text);
    else if (which == AMQP10_USER_ID) amqp10_put_binary(b, *text);
    else if (is_symbol) amqp10_put_symbol(b, *text);
    else put_text(b, *text, loss);
    return true;
}

/* MQTT's Correlation Data is stored in a header unless it is a short text. */
static bool find_binary_correlation(const struct amqp_properties *p, struct amqp_value *id)
{
    return !(p->flags & AMQP_HAS_CORRELATION_ID) && amqp_table_find(p->headers, HEADER_CORRELATION_ID, id) &&
           id->type == 'S' && (id->bytes.size > UINT8_MAX || !utf8_is_text(id->bytes));
}

/* `exchange` is empty unless the reply topic of an MQTT request is to become the reply-to address. */
static void put_properties(struct buf *b, const struct amqp_properties *p, bool uuids, struct slice exchange,
                           unsigned *loss)
{
    struct slice key = {0};
    bool has_reply_topic = find_reply_topic(p, exchange, &key);
    struct amqp_value id = {0};
    bool has_binary_id = uuids && find_binary_correlation(p, &id);
    uint16_t wanted = AMQP_HAS_MESSAGE_ID | AMQP_HAS_USER_ID | AMQP_HAS_REPLY_TO | AMQP_HAS_CORRELATION_ID |
                      AMQP_HAS_CONTENT_TYPE | AMQP_HAS_CONTENT_ENCODING | AMQP_HAS_TIMESTAMP | AMQP_HAS_APP_ID;
    if (!(p->flags & wanted) && !has_reply_topic && !has_binary_id) return;
    amqp10_put_descriptor(b, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(b), end = b->size;
    uint32_t count = 0;
    for (unsigned i = 0; i < AMQP10_PROPERTY_COUNT; i++) {
        bool is_reply_topic = has_reply_topic && i == AMQP10_REPLY_TO;
        bool is_binary_id = has_binary_id && i == AMQP10_CORRELATION_ID;
        if (is_reply_topic) put_reply_topic(b, exchange, key);
        if (is_binary_id) amqp10_put_binary(b, id.bytes);
        if (is_reply_topic || is_binary_id || put_property(b, i, p, uuids, loss)) {
            count = i + 1;
            end = b->size;
        } else {
            amqp10_put_null(b);
        }
    }
    b->size = end; /* without the nulls behind the last one */
    amqp10_close(b, at, count);
}

static void put_application_properties(struct buf *b, const struct amqp_properties *p, bool exact, unsigned *loss)
{
    size_t start = b->size;
    if (!p->headers.size) return;
    amqp10_put_descriptor(b, AMQP10_APPLICATION_PROPERTIES);
    size_t at = amqp10_open_map(b);
    uint32_t count = put_headers(b, p->headers, false, exact, loss);
    if (count) amqp10_close(b, at, 2 * count);
    else b->size = start;
}

bool amqp10_body_is_encoded(const struct amqp_properties *p, struct slice body)
{
    struct amqp10_message m;
    if (!(p->flags & AMQP_HAS_TYPE) || !slice_is(p->type, ENCODED_BODY_TYPE)) return false;
    return amqp10_message_read(body, &m) && m.body_section > AMQP10_DATA && m.body.size == body.size;
}

static void put_body(struct buf *b, struct slice body, bool is_encoded)
{
    if (is_encoded) {
        buf_put_slice(b, body);
    } else {
        amqp10_put_descriptor(b, AMQP10_DATA);
        amqp10_put_binary(b, body);
    }
}

void amqp10_bare_put(struct buf *b, const struct amqp_properties *p, struct slice exchange, struct slice body)
{
    unsigned loss = 0;
    put_properties(b, p, true, exchange, &loss);
    put_application_properties(b, p, true, &loss);
    put_body(b, body, amqp10_body_is_encoded(p, body));
}

unsigned amqp10_content_put(struct buf *b, const struct amqp10_content *c)
{
    struct amqp_properties p;
    struct amqp10_envelope envelope;
    unsigned loss = 0;
    if (c->envelope.size && amqp10_envelope_read(c->envelope, c->body.size, &envelope) && envelope.pieces.size) {
        amqp10_outgoing_put(b, c, &(struct amqp10_outgoing){.is_for_storage = true});
        return 0;
    }
    if (amqp_properties_decode(c->properties, &p) != 0) {
        p = (struct amqp_properties){0};
        loss = AMQP10_LOST;
    }
    if (p.flags & AMQP_HAS_CLUSTER_ID) loss |= AMQP10_LOST;
    bool encoded = amqp10_body_is_encoded(&p, c->body);
    if (encoded) p.flags &= (uint16_t)~AMQP_HAS_TYPE;
    put_header(b, &p, &loss);
    put_annotations(b, c, &p, &loss);
    put_properties(b, &p, false, (struct slice){0}, &loss);
    put_application_properties(b, &p, false, &loss);
    put_body(b, c->body, encoded);
    return loss;
}
