#include "node/protocols/common/amqp10_delivery.h"

#include "node/formats/amqp10/outgoing.h"
#include "node/formats/amqp10/types.h"

static void put_content(struct buf *out, const struct content *c, const struct amqp10_outgoing *outgoing)
{
    struct amqp10_content content = {c->exchange, c->routing_key, c->properties, c->body, c->envelope};
    amqp10_outgoing_put(out, &content, outgoing);
}

void amqp10_delivery_put(struct buf *out, const struct session_delivery *delivery)
{
    put_content(out, &delivery->content,
                &(struct amqp10_outgoing){.is_redelivered = delivery->redelivered,
                                          .delivery_count = delivery->delivery_count,
                                          .expires = delivery->expires,
                                          .time_left_ms = delivery->ready_left});
}

void amqp10_delivery_put_from_stream(struct buf *out, const struct log_message *message, struct slice stream)
{
    struct content content;
    if (message->is_content && content_decode(message->bytes, &content))
        put_content(out, &content, &(struct amqp10_outgoing){.is_from_stream = true, .stream_offset = message->offset});
    else amqp10_outgoing_put_entry(out, message->bytes, stream, message->offset);
}

const char *amqp10_delivery_convert_annotations(struct buf *out, struct slice items)
{
    struct reader r = reader_of(items);
    struct amqp10_value key, value;
    size_t start = out->size;
    const char *error = amqp10_is_valid(items) ? NULL : "the annotations cannot be decoded";
    while (!error && amqp10_next(&r, &key)) {
        const uint8_t *encoded = r.at;
        bool is_name = key.type == AMQP10_SYMBOL && key.bytes.size >= 2 && key.bytes.size <= UINT8_MAX;
        if (!is_name || memcmp(key.bytes.data, "x-", 2) != 0 || !amqp10_next(&r, &value)) {
            error = "the key of an annotation must be a symbol of at most 255 bytes that begins with 'x-'";
            break;
        }
        buf_put_counted(out, key.bytes);
        buf_put_counted(out, slice_of(encoded, (size_t)(r.at - encoded)));
    }
    if (!error && out->size > start && !annotations_are_valid(slice_of(out->data + start, out->size - start)))
        error = "an outcome can have at most 64 annotations, of 8 KiB in all";
    if (error) out->size = start;
    return error;
}
