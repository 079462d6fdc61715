/* Encodes frames by the tables. The recursion is only as deep as the tables are nested. */
#include "node/formats/kafka/layout.h"

struct encoder {
    struct buf *out;
    int16_t version;
    bool is_flexible;
    size_t size_max;
    struct buf *omissions; /* NULL: Nothing is left out. */
};

static void put_struct(const struct encoder *e, const struct kafka_layout *layout, const uint8_t *from);

static void put_integer(struct buf *out, const void *little_endian, size_t size)
{
    uint8_t *to = buf_reserve(out, size);
    for (size_t i = 0; i < size; i++) to[i] = ((const uint8_t *)little_endian)[size - 1 - i];
    out->size += size;
}

static void put_length(const struct encoder *e, size_t prefix_size, size_t length, bool is_null)
{
    if (e->is_flexible) buf_put_varint(e->out, is_null ? 0 : length + 1);
    else if (prefix_size == sizeof(int16_t)) buf_put_be16(e->out, is_null ? UINT16_MAX : (uint16_t)length);
    else buf_put_be32(e->out, is_null ? UINT32_MAX : (uint32_t)length);
}

static void put_bytes(const struct encoder *e, size_t prefix_size, struct slice bytes, bool is_nullable)
{
    /* An error message may quote a name that already has the greatest length. */
    if (prefix_size == sizeof(int16_t) && bytes.size > INT16_MAX) bytes.size = INT16_MAX;
    put_length(e, prefix_size, bytes.size, is_nullable && !bytes.data);
    if (bytes.data) buf_put_slice(e->out, bytes);
}

static void put_or_omit_bytes(const struct encoder *e, const struct slice *bytes, bool is_nullable)
{
    if (!e->omissions || bytes->size <= e->size_max) {
        put_bytes(e, sizeof(int32_t), *bytes, is_nullable);
        return;
    }
    put_length(e, sizeof(int32_t), bytes->size, false);
    struct kafka_omission omission = {e->out->size, bytes};
    buf_put(e->omissions, &omission, sizeof omission);
}

static void put_array(const struct encoder *e, const struct kafka_field *field, const void *from)
{
    kafka_any_array array;
    memcpy(&array, from, sizeof array);
    put_length(e, sizeof(int32_t), array.count, field->is_nullable && array.is_null && !array.count);
    for (size_t i = 0; i < array.count; i++) put_struct(e, field->item, array.items + i * field->item->size);
}

static void put_unused(const struct encoder *e, const struct kafka_field *field)
{
    for (size_t i = 0; i < field->size; i++) buf_put_u8(e->out, (uint8_t)field->otherwise);
}

static void put_field(const struct encoder *e, const struct kafka_field *field, const void *from)
{
    if (field->type == FIELD_ARRAY) put_array(e, field, from);
    else if (field->type == FIELD_STRING)
        put_bytes(e, sizeof(int16_t), *(const struct slice *)from, field->is_nullable);
    else if (field->type == FIELD_BYTES) put_or_omit_bytes(e, from, field->is_nullable);
    else if (field->type == FIELD_ID) buf_put(e->out, from, field->size);
    else if (field->type == FIELD_UNUSED) put_unused(e, field);
    else put_integer(e->out, from, field->size);
}

static void put_no_tagged_fields(const struct encoder *e)
{
    if (e->is_flexible) buf_put_varint(e->out, 0);
}

static void put_struct(const struct encoder *e, const struct kafka_layout *layout, const uint8_t *from)
{
    for (const struct kafka_field *field = layout->fields; field < layout->fields + layout->count; field++)
        if (kafka_field_is_in(field, e->version)) put_field(e, field, from + field->at);
    const struct slice *tagged = layout->tagged_at ? (const void *)(from + layout->tagged_at) : NULL;
    if (tagged && tagged->size && e->is_flexible) buf_put_slice(e->out, *tagged);
    else if (!kafka_layout_is_scalar(layout)) put_no_tagged_fields(e);
}

static size_t begin_frame(struct buf *out)
{
    buf_put_be32(out, 0);
    return out->size;
}

static void end_frame(const struct encoder *e, size_t start)
{
    size_t size = e->out->size - start;
    for (size_t at = 0; e->omissions && at < e->omissions->size; at += sizeof(struct kafka_omission))
        size += ((const struct kafka_omission *)(e->omissions->data + at))->bytes->size;
    CHECK(size <= INT32_MAX);
    buf_set_be32(e->out, start - KAFKA_SIZE_BYTES, (uint32_t)size);
}

void kafka_response_encode(struct buf *out, const struct kafka_request_header *header, const void *body)
{
    kafka_response_encode_around(out, header, body, SIZE_MAX, NULL);
}

void kafka_response_encode_around(struct buf *out, const struct kafka_request_header *header, const void *body,
                                  size_t size_max, struct buf *omissions)
{
    const struct kafka_api *api = kafka_api_find(header->key);
    int16_t version = kafka_response_version(api, header->version);
    struct encoder e = {out, version, kafka_is_flexible(api, version), size_max, omissions};
    size_t start = begin_frame(out);
    buf_put_be32(out, (uint32_t)header->correlation_id);
    if (api->key != KAFKA_API_API_VERSIONS) put_no_tagged_fields(&e);
    put_struct(&e, api->response, body);
    end_frame(&e, start);
}

void kafka_request_encode(struct buf *out, const struct kafka_request_header *header, const void *body)
{
    const struct kafka_api *api = kafka_api_find(header->key);
    CHECK(api);
    struct encoder e = {.out = out, .version = header->version};
    size_t start = begin_frame(out);
    buf_put_be16(out, (uint16_t)header->key);
    buf_put_be16(out, (uint16_t)header->version);
    buf_put_be32(out, (uint32_t)header->correlation_id);
    put_bytes(&e, sizeof(int16_t), header->client_id, true);
    e.is_flexible = kafka_is_flexible(api, header->version);
    put_no_tagged_fields(&e);
    put_struct(&e, api->request, body);
    end_frame(&e, start);
}
