#include "node/formats/amqp10/annotate.h"

#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/message/table.h"

/* A consumer may delay a dead letter with x-delay, but must not change where it goes or where it has been. */
static bool may_be_added(const struct amqp10_value *key)
{
    if (key->type != AMQP10_SYMBOL || key->bytes.size > UINT8_MAX) return false;
    if (!amqp10_header_is_annotation(key->bytes)) return false;
    return slice_is(key->bytes, "x-delay") || !amqp10_annotation_is_derived(key->bytes);
}

static void put_added(struct buf *annotations, struct buf *headers, struct slice items)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (!may_be_added(&key) || amqp10_annotations_have(buf_slice(annotations), key.bytes)) continue;
        buf_put(annotations, start, (size_t)(r.at - start));
        amqp10_header_put(headers, key.bytes, &value);
    }
}

/* Appends the earlier annotations that the added ones, which `annotations` holds, do not replace. */
static void put_earlier_annotations(struct buf *annotations, struct slice earlier)
{
    struct reader r = reader_of(earlier);
    struct amqp10_value key, value;
    size_t added = annotations->size;
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at)
        if (key.type != AMQP10_SYMBOL || !amqp10_annotations_have(slice_of(annotations->data, added), key.bytes))
            buf_put(annotations, start, (size_t)(r.at - start));
}

static void put_earlier_headers(struct buf *headers, struct slice earlier, struct slice added)
{
    struct reader r = reader_of(earlier);
    struct slice key;
    struct amqp_value value;
    for (const uint8_t *start = r.at; amqp_table_next(&r, &key, &value); start = r.at)
        if (!amqp10_annotations_have(added, key)) buf_put(headers, start, (size_t)(r.at - start));
}

bool amqp10_annotate(struct amqp10_content *content, struct slice items, size_t size_max, struct buf *merged)
{
    struct amqp_properties p;
    struct amqp10_envelope envelope;
    struct buf annotations = {0}, headers = {0};
    if (!amqp10_is_valid(items) || amqp_properties_decode(content->properties, &p)) return false;
    amqp10_envelope_read(content->envelope, content->body.size, &envelope);
    put_added(&annotations, &headers, items);
    put_earlier_headers(&headers, p.headers, buf_slice(&annotations));
    put_earlier_annotations(&annotations, envelope.annotations);

    buf_clear(merged);
    amqp_properties_replace_headers(merged, content->properties, buf_slice(&headers), 0);
    size_t properties_size = merged->size;
    envelope.annotations = buf_slice(&annotations);
    amqp10_envelope_encode(merged, &envelope);
    bool fits =
        properties_size <= size_max && annotations.size <= size_max && !amqp_table_validate(buf_slice(&headers));
    if (fits) {
        content->properties = slice_of(merged->data, properties_size);
        content->envelope = slice_of(merged->data + properties_size, merged->size - properties_size);
    }
    buf_close(&annotations);
    buf_close(&headers);
    return fits;
}
