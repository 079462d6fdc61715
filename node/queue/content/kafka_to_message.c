/* Presents a Kafka record as an AMQP 1.0 message. */
#include <stdlib.h>

#include "base/utf8.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/queue/content/kafka_convert.h"

/* The key and the headers must fit into one AMQP 0-9-1 frame of the usual 128 KiB, or consumers could not get past them. */
enum { HEADERS_MAX = 512, HEADER_BYTES_MAX = 120 << 10 };

struct header {
    struct slice name, value;
};

struct headers {
    size_t count, bytes;
    uint32_t omitted;
    struct header items[HEADERS_MAX];
};

static bool is_usable_name(struct slice name)
{
    return name.size <= UINT8_MAX && utf8_is_text(name) && !slice_is(name, KAFKA_HEADER_KEY) &&
           !slice_is(name, KAFKA_HEADER_TOMBSTONE) && !slice_is(name, KAFKA_HEADER_OMITTED);
}

static void add_header(struct headers *headers, struct slice name, struct slice value)
{
    if (headers->count == HEADERS_MAX || headers->bytes + name.size + value.size > HEADER_BYTES_MAX) {
        headers->omitted++;
        return;
    }
    headers->bytes += name.size + value.size;
    headers->items[headers->count++] = (struct header){name, value};
}

/* Headers with equal names keep their order in the record. */
static int compare_headers(const void *left, const void *right)
{
    const struct header *a = left, *b = right;
    int order = slice_compare(a->name, b->name);
    return order ? order : (a->name.data > b->name.data) - (a->name.data < b->name.data);
}

/* The keys of a map are unique, so the last header of each name counts, as for Kafka's lastHeader(). */
static void collect_headers(struct headers *headers, const struct kafka_record *record)
{
    struct reader r = reader_of(record->headers);
    headers->count = headers->bytes = headers->omitted = 0;
    if (record->key.data) add_header(headers, slice_str(KAFKA_HEADER_KEY), record->key);
    for (struct slice name, value; kafka_header_next(&r, &name, &value);) {
        if (is_usable_name(name)) add_header(headers, name, value);
        else headers->omitted++;
    }
    qsort(headers->items, headers->count, sizeof *headers->items, compare_headers);
    size_t kept = 0;
    for (size_t i = 0; i < headers->count; i++) {
        if (i + 1 < headers->count && slice_equal(headers->items[i].name, headers->items[i + 1].name))
            headers->omitted++;
        else headers->items[kept++] = headers->items[i];
    }
    headers->count = kept;
}

static uint32_t put_headers(struct buf *out, const struct headers *headers, bool annotations)
{
    uint32_t count = 0;
    for (const struct header *h = headers->items; h < headers->items + headers->count; h++) {
        if (amqp10_header_is_annotation(h->name) != annotations) continue;
        if (annotations) amqp10_put_symbol(out, h->name);
        else amqp10_put_string(out, h->name);
        if (!h->value.data) amqp10_put_null(out);
        else if (utf8_is_text(h->value)) amqp10_put_string(out, h->value);
        else amqp10_put_binary(out, h->value);
        count++;
    }
    return count;
}

static uint32_t put_remarks(struct buf *out, const struct headers *headers, const struct kafka_record *record)
{
    if (!record->value.data) {
        amqp10_put_symbol(out, slice_str(KAFKA_HEADER_TOMBSTONE));
        amqp10_put_boolean(out, true);
    }
    if (headers->omitted) {
        amqp10_put_symbol(out, slice_str(KAFKA_HEADER_OMITTED));
        amqp10_put_integer(out, headers->omitted);
    }
    return !record->value.data + (headers->omitted != 0);
}

static void put_map(struct buf *out, enum amqp10_section section, const struct headers *headers,
                    const struct kafka_record *record)
{
    size_t start = out->size;
    amqp10_put_descriptor(out, section);
    size_t at = amqp10_open_map(out);
    uint32_t count = put_headers(out, headers, section == AMQP10_MESSAGE_ANNOTATIONS);
    if (section == AMQP10_MESSAGE_ANNOTATIONS) count += put_remarks(out, headers, record);
    if (count) amqp10_close(out, at, 2 * count);
    else out->size = start;
}

/* Returns null unless the header's value can be a symbol. */
static struct slice content_type_of(const struct headers *headers)
{
    struct slice type = {0};
    for (size_t i = 0; i < headers->count; i++)
        if (slice_is(headers->items[i].name, "content-type")) type = headers->items[i].value;
    for (size_t i = 0; i < type.size; i++)
        if (i == UINT8_MAX || type.data[i] < ' ' || type.data[i] > '~') return (struct slice){0};
    return type;
}

static void put_properties(struct buf *out, struct slice content_type, int64_t timestamp)
{
    amqp10_put_descriptor(out, AMQP10_PROPERTIES);
    size_t at = amqp10_open_list(out);
    for (unsigned i = 0; i <= AMQP10_CREATION_TIME; i++) {
        if (i == AMQP10_CONTENT_TYPE && content_type.size) amqp10_put_symbol(out, content_type);
        else if (i == AMQP10_CREATION_TIME && timestamp >= 0) amqp10_put_timestamp(out, timestamp);
        else amqp10_put_null(out);
    }
    amqp10_close(out, at, AMQP10_CREATION_TIME + 1);
}

void kafka_record_put_message(struct buf *out, const struct kafka_record *record)
{
    struct headers headers;
    collect_headers(&headers, record);
    amqp10_put_descriptor(out, AMQP10_HEADER);
    size_t at = amqp10_open_list(out);
    amqp10_put_boolean(out, true); /* It stays durable when a shovel passes it on. */
    amqp10_close(out, at, 1);
    put_map(out, AMQP10_MESSAGE_ANNOTATIONS, &headers, record);
    put_properties(out, content_type_of(&headers), record->timestamp);
    put_map(out, AMQP10_APPLICATION_PROPERTIES, &headers, record);
    amqp10_put_descriptor(out, AMQP10_DATA);
    amqp10_put_binary(out, record->value);
}
