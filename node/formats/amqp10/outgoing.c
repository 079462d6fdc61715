#include "node/formats/amqp10/outgoing.h"

#include "base/split.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/deaths.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/message/delay.h"
#include "node/formats/message/table.h"

/* A map of annotations that is being appended. */
struct annotations {
    struct buf *out;
    size_t at;
    uint32_t count;      /* of keys */
    const char *counter; /* The key that the broker has added, and that the message's own must not repeat, or NULL. */
};

bool amqp10_annotation_is_derived(struct slice key)
{
    return slice_is(key, ANNOTATION_EXCHANGE) || slice_is(key, ANNOTATION_ROUTING_KEY) ||
           slice_is(key, ANNOTATION_CC) || slice_is(key, ANNOTATION_DEATHS) || slice_is(key, "x-death") ||
           split_begins(key, "x-first-death-") || split_begins(key, "x-last-death-") || split_begins(key, "x-half-") ||
           slice_is(key, "x-delay") || slice_is(key, DELAY_OCCURRENCE_HEADER);
}

static struct slice name_of(const struct amqp10_value *key)
{
    return key->type == AMQP10_SYMBOL || key->type == AMQP10_STRING ? key->bytes : (struct slice){0};
}

bool amqp10_annotations_have(struct slice items, struct slice key)
{
    struct amqp10_value each, value;
    for (struct reader r = reader_of(items); amqp10_next(&r, &each) && amqp10_next(&r, &value);)
        if (slice_equal(name_of(&each), key)) return true;
    return false;
}

static struct annotations open_annotations(struct buf *b)
{
    amqp10_put_descriptor(b, AMQP10_MESSAGE_ANNOTATIONS);
    return (struct annotations){b, amqp10_open_map(b), 0, NULL};
}

static void put_annotation(struct annotations *a, struct slice key, const struct amqp_value *value)
{
    amqp10_put_symbol(a->out, key);
    amqp10_header_value_put(a->out, value);
    a->count++;
}

static void put_text(struct annotations *a, const char *key, struct slice text)
{
    put_annotation(a, slice_str(key), &(struct amqp_value){.type = 'S', .bytes = text});
}

/* Always a long, because clients cast it to one. */
static void put_counter(struct annotations *a, const char *key, uint64_t value)
{
    put_annotation(a, slice_str(key), &(struct amqp_value){.type = 'l', .integer = (int64_t)value});
    a->counter = key;
}

static void copy_annotations(struct annotations *a, struct slice items, bool without_derived)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (without_derived && amqp10_annotation_is_derived(name_of(&key))) continue;
        if (a->counter && slice_is(name_of(&key), a->counter)) continue;
        buf_put(a->out, start, (size_t)(r.at - start));
        a->count++;
    }
}

/* The headers of a message from an AMQP 1.0 publisher repeat its annotations and application properties, so only those
 * that the broker may have changed are taken from them. */
static void convert_headers(struct annotations *a, struct slice headers, const struct amqp10_envelope *envelope)
{
    struct slice key;
    struct amqp_value value;
    for (struct reader r = reader_of(headers); amqp_table_next(&r, &key, &value);) {
        if (slice_is(key, "CC") && value.type == 'A') put_annotation(a, slice_str(ANNOTATION_CC), &value);
        if (!amqp10_header_is_annotation(key) || slice_is(key, "x-death") || slice_is(key, ANNOTATION_CC)) continue;
        if (a->counter && slice_is(key, a->counter)) continue;
        if (amqp10_annotation_is_derived(key) ||
            (!envelope->pieces.size && !amqp10_annotations_have(envelope->annotations, key)))
            put_annotation(a, key, &value);
    }
}

static void put_header(struct buf *b, const struct amqp_properties *p, const struct amqp10_outgoing *outgoing)
{
    enum { STORED_FIELDS = 3, ALL_FIELDS = 5 };
    uint32_t ttl;
    amqp10_put_descriptor(b, AMQP10_HEADER);
    size_t at = amqp10_open_list(b);
    if (outgoing->is_for_storage && !(p->flags & AMQP_HAS_DELIVERY_MODE)) amqp10_put_null(b);
    else amqp10_put_boolean(b, (p->flags & AMQP_HAS_DELIVERY_MODE) && p->delivery_mode == AMQP_DELIVERY_PERSISTENT);
    if (p->flags & AMQP_HAS_PRIORITY) amqp10_put_ubyte(b, p->priority);
    else amqp10_put_null(b);
    if (!amqp10_ttl_read(p, &ttl)) amqp10_put_null(b);
    else amqp10_put_uint(b, outgoing->expires && outgoing->time_left_ms < ttl ? (uint32_t)outgoing->time_left_ms : ttl);
    if (!outgoing->is_for_storage) {
        amqp10_put_boolean(b, !outgoing->is_redelivered && !outgoing->is_from_stream);
        amqp10_put_uint(b, outgoing->delivery_count < UINT32_MAX ? (uint32_t)outgoing->delivery_count : UINT32_MAX);
    }
    amqp10_close(b, at, outgoing->is_for_storage ? STORED_FIELDS : ALL_FIELDS);
}

void amqp10_outgoing_put(struct buf *b, const struct amqp10_content *content, const struct amqp10_outgoing *outgoing)
{
    struct amqp_properties p;
    struct amqp10_envelope envelope;
    if (amqp_properties_decode(content->properties, &p)) p = (struct amqp_properties){0};
    amqp10_envelope_read(content->envelope, content->body.size, &envelope);
    put_header(b, &p, outgoing);

    struct annotations a = open_annotations(b);
    put_text(&a, ANNOTATION_EXCHANGE, content->exchange);
    put_text(&a, ANNOTATION_ROUTING_KEY, content->routing_key);
    if (outgoing->is_from_stream) put_counter(&a, ANNOTATION_STREAM_OFFSET, outgoing->stream_offset);
    if (outgoing->is_redelivered) /* Queues do not count releases, but clients look for this on every redelivery. */
        put_counter(&a, ANNOTATION_DELIVERY_COUNT, outgoing->delivery_count ? outgoing->delivery_count : 1);
    if (!envelope.pieces.size && (p.flags & AMQP_HAS_TYPE) && !amqp10_body_is_encoded(&p, content->body))
        put_text(&a, ANNOTATION_TYPE, p.type);
    copy_annotations(&a, envelope.annotations, true);
    if (p.headers.size) {
        convert_headers(&a, p.headers, &envelope);
        a.count += amqp10_deaths_put(b, p.headers);
    }
    amqp10_close(b, a.at, 2 * a.count);

    if (envelope.pieces.size) amqp10_envelope_put_bare(b, &envelope, content->body);
    else amqp10_bare_put(b, &p, content->exchange, content->body);
}

/* Keeps durable, priority and ttl. What a publisher has said about deliveries does not apply to this one. */
static void put_header_of_entry(struct buf *b, struct slice header)
{
    enum { KEPT_FIELDS = 3 };
    struct reader r = reader_of(header);
    struct amqp10_value field;
    uint32_t count = 0;
    while (count < KEPT_FIELDS && amqp10_next(&r, &field)) count++;
    amqp10_put_descriptor(b, AMQP10_HEADER);
    size_t at = amqp10_open_list(b);
    if (header.data && count) buf_put(b, header.data, (size_t)(r.at - header.data));
    amqp10_close(b, at, count);
}

void amqp10_outgoing_put_entry(struct buf *b, struct slice entry, struct slice stream, uint64_t offset)
{
    struct amqp10_message m;
    bool is_message = amqp10_message_read(entry, &m);
    if (!is_message) m = (struct amqp10_message){0};
    put_header_of_entry(b, m.header);

    struct annotations a = open_annotations(b);
    put_counter(&a, ANNOTATION_STREAM_OFFSET, offset);
    if (!amqp10_annotations_have(m.message_annotations, slice_str(ANNOTATION_EXCHANGE)))
        put_text(&a, ANNOTATION_EXCHANGE, slice_str(""));
    if (!amqp10_annotations_have(m.message_annotations, slice_str(ANNOTATION_ROUTING_KEY)))
        put_text(&a, ANNOTATION_ROUTING_KEY, stream);
    copy_annotations(&a, m.message_annotations, false);
    amqp10_close(b, a.at, 2 * a.count);

    if (is_message) buf_put_slice(b, m.bare);
    else amqp10_bare_put(b, &(struct amqp_properties){0}, (struct slice){0}, entry);
}
