/* Decodes frames by the tables. The recursion is only as deep as the tables are nested. */
#include "base/reader.h"
#include "node/formats/kafka/layout.h"

enum { STRUCT_BYTES_MIN = 2 /* of an item of an array */ };

struct decoder {
    struct reader input;
    struct kafka_arena *arena;
    size_t items_left;
    int16_t version;
    bool is_flexible, has_too_many_items;
};

static void read_struct(struct decoder *d, const struct kafka_layout *layout, uint8_t *to);

static int64_t read_integer(struct reader *r, size_t size)
{
    if (size == sizeof(int8_t)) return (int8_t)reader_u8(r);
    if (size == sizeof(int16_t)) return (int16_t)reader_be16(r);
    if (size == sizeof(int32_t)) return (int32_t)reader_be32(r);
    return (int64_t)reader_be64(r);
}

/* A negative length means null. */
static int64_t read_length(struct decoder *d, size_t prefix_size)
{
    return d->is_flexible ? (int64_t)(reader_varint(&d->input) - 1) : read_integer(&d->input, prefix_size);
}

static struct slice read_bytes(struct decoder *d, size_t prefix_size, bool is_nullable)
{
    int64_t length = read_length(d, prefix_size);
    if (length < 0) return slice_of(is_nullable ? NULL : "", 0);
    if (prefix_size == sizeof(int16_t) && length > INT16_MAX) reader_fail(&d->input);
    return reader_bytes(&d->input, (size_t)length);
}

static kafka_any_array read_array(struct decoder *d, const struct kafka_field *field)
{
    int64_t length = read_length(d, sizeof(int32_t));
    kafka_any_array array = {.is_null = length < 0 && field->is_nullable};
    if (length <= 0) return array;
    size_t count = (size_t)length;
    bool is_present = count <= reader_left(&d->input) / (kafka_layout_is_scalar(field->item) ? 1 : STRUCT_BYTES_MIN);
    if (!is_present || count > d->items_left) {
        d->has_too_many_items = is_present;
        reader_fail(&d->input);
        return array;
    }
    d->items_left -= count;
    array.items = kafka_arena_alloc(d->arena, count, field->item->size);
    for (; array.count < count && !d->input.failed; array.count++)
        read_struct(d, field->item, array.items + array.count * field->item->size);
    return array;
}

static void skip_tagged_fields(struct decoder *d)
{
    if (!d->is_flexible) return;
    for (uint64_t left = reader_varint(&d->input); left && !d->input.failed; left--) {
        reader_varint(&d->input);
        reader_counted(&d->input);
    }
}

static void read_field(struct decoder *d, const struct kafka_field *field, void *to)
{
    bool is_sent = kafka_field_is_in(field, d->version);
    if (field->type == FIELD_BOOL || field->type == FIELD_INTEGER) {
        int64_t value = is_sent ? read_integer(&d->input, field->size) : field->otherwise;
        if (field->type == FIELD_BOOL) value = value != 0;
        memcpy(to, &value, field->size); /* The machine is little-endian. */
    } else if (is_sent && field->type == FIELD_ARRAY) {
        kafka_any_array array = read_array(d, field);
        memcpy(to, &array, sizeof array);
    } else if (is_sent && field->type == FIELD_UNUSED) {
        reader_bytes(&d->input, field->size);
    } else if (is_sent && field->type == FIELD_ID) {
        struct slice id = reader_bytes(&d->input, field->size);
        if (!d->input.failed) memcpy(to, id.data, field->size);
    } else if (is_sent) {
        size_t prefix_size = field->type == FIELD_STRING ? sizeof(int16_t) : sizeof(int32_t);
        *(struct slice *)to = read_bytes(d, prefix_size, field->is_nullable);
    }
}

static void read_struct(struct decoder *d, const struct kafka_layout *layout, uint8_t *to)
{
    for (size_t i = 0; i < layout->count; i++) read_field(d, &layout->fields[i], to + layout->fields[i].at);
    if (!kafka_layout_is_scalar(layout)) skip_tagged_fields(d);
}

enum kafka_frame_result kafka_frame_next(struct slice input, size_t size_max, struct slice *frame)
{
    struct reader r = reader_of(input);
    size_t size = reader_be32(&r);
    *frame = slice_of(r.at, size);
    if (size > size_max || size > INT32_MAX) return KAFKA_FRAME_TOO_LARGE;
    return r.failed || reader_left(&r) < size ? KAFKA_FRAME_INCOMPLETE : KAFKA_FRAME_READY;
}

enum kafka_decode_result kafka_request_decode(struct slice frame, struct kafka_arena *arena,
                                              struct kafka_request_header *header, union kafka_request_body *body)
{
    struct decoder d = {.input = reader_of(frame), .arena = arena, .items_left = KAFKA_REQUEST_ITEMS_MAX};
    if (body) memset(body, 0, sizeof *body);
    header->key = (int16_t)reader_be16(&d.input);
    header->version = d.version = (int16_t)reader_be16(&d.input);
    header->correlation_id = (int32_t)reader_be32(&d.input);
    header->client_id = read_bytes(&d, sizeof(int16_t), true);
    if (d.input.failed) return KAFKA_DECODE_MALFORMED;
    const struct kafka_api *api = kafka_api_find(header->key);
    if (!api) return KAFKA_DECODE_UNKNOWN_KEY;
    if (!kafka_api_has_version(api, d.version)) return KAFKA_DECODE_UNKNOWN_VERSION;
    if (!body) return KAFKA_DECODED;
    d.is_flexible = kafka_is_flexible(api, d.version);
    skip_tagged_fields(&d);
    read_struct(&d, api->request, (uint8_t *)body);
    if (d.has_too_many_items) return KAFKA_DECODE_TOO_MANY_ITEMS;
    return d.input.failed ? KAFKA_DECODE_MALFORMED : KAFKA_DECODED;
}

enum kafka_decode_result kafka_response_decode(struct slice frame, struct kafka_arena *arena,
                                               const struct kafka_request_header *header,
                                               union kafka_response_body *body)
{
    const struct kafka_api *api = kafka_api_find(header->key);
    struct decoder d = {.input = reader_of(frame), .arena = arena, .items_left = INT32_MAX};
    d.version = kafka_response_version(api, header->version);
    d.is_flexible = kafka_is_flexible(api, d.version);
    memset(body, 0, sizeof *body);
    if (!frame.data || (int32_t)reader_be32(&d.input) != header->correlation_id) return KAFKA_DECODE_MALFORMED;
    if (api->key != KAFKA_API_API_VERSIONS) skip_tagged_fields(&d);
    read_struct(&d, api->response, (uint8_t *)body);
    return d.input.failed || reader_left(&d.input) ? KAFKA_DECODE_MALFORMED : KAFKA_DECODED;
}
