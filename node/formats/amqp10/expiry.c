#include "node/formats/amqp10/expiry.h"

#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/message/table.h"

/* The properties section of a message, cut at its expiry time. */
struct fields {
    struct slice before, after;
    uint32_t count;
    int64_t expiry_ms;
};

bool amqp10_take_section(struct slice *sections, unsigned wanted, struct amqp10_value *section)
{
    struct reader r = reader_of(*sections);
    if (!amqp10_next(&r, section) || amqp10_section_of(section) != wanted) return false;
    *sections = slice_of(r.at, reader_left(&r));
    return true;
}

static bool take_fields(struct slice *sections, struct fields *fields)
{
    struct amqp10_value list, field;
    if (!amqp10_take_section(sections, AMQP10_PROPERTIES, &list) || list.type != AMQP10_LIST) return false;
    struct reader r = reader_of(list.bytes);
    for (unsigned i = 0; i < AMQP10_ABSOLUTE_EXPIRY_TIME; i++)
        if (!amqp10_next(&r, &field)) return false;
    fields->before = slice_of(list.bytes.data, list.bytes.size - reader_left(&r));
    if (!amqp10_next(&r, &field) || field.type != AMQP10_TIMESTAMP || !field.integer) return false;
    fields->after = slice_of(r.at, reader_left(&r));
    fields->count = list.count;
    fields->expiry_ms = field.integer;
    return true;
}

bool amqp10_envelope_has_footer(const struct amqp10_envelope *envelope, struct slice body)
{
    struct buf bare = {0};
    struct amqp10_message message;
    amqp10_envelope_put_bare(&bare, envelope, body);
    bool found = amqp10_message_read(buf_slice(&bare), &message) && message.footer.size;
    buf_close(&bare);
    return found;
}

/* Appends the new first piece. `rest` is what follows the properties section in the old one. */
static void put_piece(struct buf *out, const struct fields *fields, struct slice rest)
{
    struct amqp10_value map;
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    buf_put_slice(out, fields->before);
    amqp10_put_null(out);
    buf_put_slice(out, fields->after);
    amqp10_close(out, at, fields->count);

    if (!amqp10_take_section(&rest, AMQP10_APPLICATION_PROPERTIES, &map) || map.type != AMQP10_MAP)
        map = (struct amqp10_value){.bytes = slice_str("")};
    amqp10_put_descriptor(out, AMQP10_APPLICATION_PROPERTIES);
    at = amqp10_open_map(out);
    buf_put_slice(out, map.bytes);
    if (!amqp10_annotations_have(map.bytes, slice_str(AMQP10_ORIGINAL_EXPIRATION))) {
        amqp10_put_string(out, slice_str(AMQP10_ORIGINAL_EXPIRATION));
        amqp10_put_long(out, fields->expiry_ms);
        map.count += 2;
    }
    amqp10_close(out, at, map.count);
    buf_put_slice(out, rest);
}

/* Selectors and the other protocols see application properties as headers. */
static void put_properties(struct buf *out, struct slice properties, struct slice old_headers, int64_t expiry_ms)
{
    struct buf headers = {0};
    struct amqp_value value;
    buf_put_slice(&headers, old_headers);
    if (!amqp_table_find(old_headers, AMQP10_ORIGINAL_EXPIRATION, &value))
        amqp_table_put_value(&headers, slice_str(AMQP10_ORIGINAL_EXPIRATION),
                             &(struct amqp_value){.type = 'l', .integer = expiry_ms});
    amqp_properties_replace_headers(out, properties, buf_slice(&headers), 0);
    buf_close(&headers);
}

void amqp10_expiry_put_later(struct buf *out, struct slice section, uint64_t delay_ms)
{
    struct slice rest = section;
    struct fields fields;
    if (!take_fields(&rest, &fields) || (delay_ms != UINT64_MAX && fields.expiry_ms > INT64_MAX - (int64_t)delay_ms)) {
        buf_put_slice(out, section);
        return;
    }
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    buf_put_slice(out, fields.before);
    if (delay_ms == UINT64_MAX) amqp10_put_null(out);
    else amqp10_put_timestamp(out, fields.expiry_ms + (int64_t)delay_ms);
    buf_put_slice(out, fields.after);
    amqp10_close(out, at, fields.count);
}

bool amqp10_expiry_clear(struct amqp10_content *content, struct buf *space)
{
    struct amqp10_envelope envelope;
    struct amqp_properties p;
    struct fields fields;
    if (!amqp10_envelope_read(content->envelope, content->body.size, &envelope) || !envelope.pieces.size) return false;
    struct reader pieces = reader_of(envelope.pieces);
    struct slice first = reader_counted(&pieces);
    if (!take_fields(&first, &fields) || amqp10_envelope_has_footer(&envelope, content->body) ||
        amqp_properties_decode(content->properties, &p))
        return false;

    struct buf piece = {0};
    put_piece(&piece, &fields, first);
    put_properties(space, content->properties, p.headers, fields.expiry_ms);
    size_t properties_size = space->size;
    amqp10_envelope_encode(space, &(struct amqp10_envelope){.annotations = envelope.annotations});
    buf_put_counted(space, buf_slice(&piece));
    buf_put(space, pieces.at, reader_left(&pieces));
    buf_close(&piece);
    content->properties = slice_of(space->data, properties_size);
    content->envelope = slice_of(space->data + properties_size, space->size - properties_size);
    return true;
}
