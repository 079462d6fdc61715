#include "node/formats/amqp10/frame.h"

enum { TYPE_AMQP = 0, TYPE_SASL = 1, WORD_SIZE = 4 };

static uint8_t type_of(uint8_t code)
{
    return code >= AMQP10_SASL_MECHANISMS ? TYPE_SASL : TYPE_AMQP;
}

int amqp10_protocol_header_read(struct slice bytes)
{
    if (bytes.size < AMQP10_PROTOCOL_HEADER_SIZE || memcmp(bytes.data, "AMQP", 4) != 0) return -1;
    uint8_t layer = bytes.data[4];
    bool is_known = layer == AMQP10_LAYER_AMQP || layer == AMQP10_LAYER_TLS || layer == AMQP10_LAYER_SASL;
    return is_known && bytes.data[5] == 1 && !bytes.data[6] && !bytes.data[7] ? layer : -1;
}

void amqp10_protocol_header_put(struct buf *out, enum amqp10_layer layer)
{
    const uint8_t header[AMQP10_PROTOCOL_HEADER_SIZE] = {'A', 'M', 'Q', 'P', (uint8_t)layer, 1, 0, 0};
    buf_put(out, header, sizeof header);
}

enum amqp10_frame_result amqp10_frame_read(struct slice bytes, uint32_t frame_max, struct amqp10_frame *frame)
{
    if (bytes.size < AMQP10_FRAME_HEADER_SIZE) return AMQP10_FRAME_INCOMPLETE;
    struct reader header = reader_of(bytes);
    frame->size = reader_be32(&header);
    size_t body_at = (size_t)reader_u8(&header) * WORD_SIZE;
    uint8_t type = reader_u8(&header);
    frame->channel = reader_be16(&header);
    if (body_at < AMQP10_FRAME_HEADER_SIZE || body_at > frame->size || type > TYPE_SASL) return AMQP10_FRAME_MALFORMED;
    if (frame->size > frame_max) return AMQP10_FRAME_TOO_LARGE;
    if (frame->size > bytes.size) return AMQP10_FRAME_INCOMPLETE;

    frame->payload = slice_of(bytes.data + body_at, frame->size - body_at);
    frame->performative.code = AMQP10_EMPTY;
    if (!frame->payload.size) return AMQP10_FRAME_OK;
    if (!amqp10_performative_read(&frame->payload, &frame->performative)) return AMQP10_FRAME_UNDECODABLE;
    return type == type_of(frame->performative.code) ? AMQP10_FRAME_OK : AMQP10_FRAME_MALFORMED;
}

void amqp10_frame_put(struct buf *out, uint16_t channel, const struct amqp10_performative *performative)
{
    size_t start = out->size;
    buf_put_be32(out, 0);
    buf_put_u8(out, AMQP10_FRAME_HEADER_SIZE / WORD_SIZE);
    buf_put_u8(out, type_of(performative->code));
    buf_put_be16(out, channel);
    if (performative->code != AMQP10_EMPTY) amqp10_performative_put(out, performative);
    buf_set_be32(out, start, (uint32_t)(out->size - start));
}

size_t amqp10_frame_put_transfer_head(struct buf *out, uint16_t channel, const struct amqp10_transfer *transfer,
                                      size_t size, uint32_t frame_max)
{
    size_t start = out->size;
    struct amqp10_performative performative;
    performative.code = AMQP10_TRANSFER;
    performative.transfer = *transfer;
    amqp10_frame_put(out, channel, &performative);
    if (out->size - start + size > frame_max) {
        out->size = start;
        performative.transfer.more = true;
        amqp10_frame_put(out, channel, &performative);
        CHECK(out->size - start < frame_max);
        size = frame_max - (out->size - start);
    }
    buf_set_be32(out, start, (uint32_t)(out->size - start + size));
    return size;
}

size_t amqp10_frame_put_transfer(struct buf *out, uint16_t channel, const struct amqp10_transfer *transfer,
                                 struct slice payload, uint32_t frame_max)
{
    payload.size = amqp10_frame_put_transfer_head(out, channel, transfer, payload.size, frame_max);
    buf_put_slice(out, payload);
    return payload.size;
}
