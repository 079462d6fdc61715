#include "node/formats/amqp10/delay.h"

#include "base/u64.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/message/delay.h"

static uint64_t due_ms_of(struct slice items)
{
    struct amqp10_value key, v;
    uint64_t due_ms = 0;
    for (struct reader r = reader_of(items); amqp10_next(&r, &key) && amqp10_next(&r, &v);) {
        if (!amqp10_is_text(&key) || v.type == AMQP10_NULL) continue;
        struct amqp_value value = {.type = 'F'}; /* no number */
        bool is_integer = (v.type >= AMQP10_UBYTE && v.type <= AMQP10_LONG) || v.type == AMQP10_TIMESTAMP;
        if (is_integer) value = (struct amqp_value){.type = 'l', .integer = v.integer};
        else if (v.type == AMQP10_FLOAT || v.type == AMQP10_DOUBLE) value = (struct amqp_value){.type = 'd', .real = v.real};
        else if (amqp10_is_text(&v) || v.type == AMQP10_BINARY) value = (struct amqp_value){.type = 'S', .bytes = v.bytes};
        due_ms = u64_max(due_ms, delay_header_due_ms(key.bytes, &value));
    }
    return due_ms;
}

uint64_t amqp10_delay_due_ms(struct slice message)
{
    struct amqp10_message m;
    if (!amqp10_message_read(message, &m)) return 0;
    return u64_max(due_ms_of(m.message_annotations), due_ms_of(m.application_properties));
}

/* Appends the items of a map that are not spent or replaced, and returns their number. */
static uint32_t put_items(struct buf *out, struct slice items, bool has_job)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    uint32_t count = 0;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (amqp10_is_text(&key) && (delay_header_is_spent(key.bytes) || (has_job && slice_is(key.bytes, DELAY_JOB_HEADER)))) continue;
        buf_put(out, start, (size_t)(r.at - start));
        count += 2;
    }
    return count;
}

static void put_properties(struct buf *out, const struct amqp10_value *list, struct slice message_id)
{
    struct reader r = reader_of(list->bytes);
    struct amqp10_value old_id;
    amqp10_next(&r, &old_id);
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    amqp10_put_string(out, message_id);
    buf_put(out, r.at, reader_left(&r));
    amqp10_close(out, at, list->count);
}

/* Appends the new first piece. Returns false if it says the same as the old one. */
static bool put_piece(struct buf *out, struct slice piece, struct slice message_id, struct slice job_id)
{
    struct amqp10_value list, map;
    struct slice rest = piece;
    bool has_id = amqp10_take_section(&rest, AMQP10_PROPERTIES, &list) && list.type == AMQP10_LIST && list.count && message_id.size;
    if (has_id) put_properties(out, &list, message_id);
    else buf_put(out, piece.data, piece.size - rest.size);

    if (!amqp10_take_section(&rest, AMQP10_APPLICATION_PROPERTIES, &map) || map.type != AMQP10_MAP)
        map = (struct amqp10_value){.bytes = slice_str("")};
    amqp10_put_descriptor(out, AMQP10_APPLICATION_PROPERTIES);
    size_t at = amqp10_open_map(out);
    uint32_t kept = put_items(out, map.bytes, job_id.size);
    if (job_id.size) {
        amqp10_put_string(out, slice_str(DELAY_JOB_HEADER));
        amqp10_put_string(out, job_id);
    }
    amqp10_close(out, at, job_id.size ? kept + 2 : kept);
    buf_put_slice(out, rest);
    return has_id || job_id.size || kept != map.count;
}

void amqp10_delay_put_envelope(struct buf *out, const struct amqp10_content *content, struct slice message_id, struct slice job_id)
{
    struct amqp10_envelope envelope;
    struct buf annotations = {0}, piece = {0};
    if (!amqp10_envelope_read(content->envelope, content->body.size, &envelope)) return;
    put_items(&annotations, envelope.annotations, false);
    amqp10_envelope_encode(out, &(struct amqp10_envelope){.annotations = buf_slice(&annotations)});
    struct reader pieces = reader_of(envelope.pieces);
    struct slice first = reader_counted(&pieces);
    if (!pieces.failed && put_piece(&piece, first, message_id, job_id) && !amqp10_envelope_has_footer(&envelope, content->body)) {
        buf_put_counted(out, buf_slice(&piece));
        buf_put(out, pieces.at, reader_left(&pieces));
    } else {
        buf_put_slice(out, envelope.pieces);
    }
    buf_close(&annotations);
    buf_close(&piece);
}
