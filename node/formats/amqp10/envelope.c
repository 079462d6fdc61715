#include "node/formats/amqp10/envelope.h"

#include "base/check.h"

/* Appends the piece from `*at` to the end of `cut`, which is a part of the body, and advances `*at`. */
static void put_piece(struct buf *b, const uint8_t **at, struct slice cut)
{
    buf_put_counted(b, slice_of(*at, (size_t)(cut.data - *at)));
    buf_put_varint(b, cut.size);
    *at = cut.data + cut.size;
}

void amqp10_envelope_put(struct buf *b, const struct amqp10_message *message)
{
    struct slice bare = message->bare.data ? message->bare : slice_str(""), data;
    struct reader sections = reader_of(message->body);
    const uint8_t *at = bare.data, *end = bare.data + bare.size;
    amqp10_envelope_encode(b, &(struct amqp10_envelope){.annotations = message->message_annotations});
    if (message->body_section > AMQP10_DATA) put_piece(b, &at, message->body);
    while (message->body_section == AMQP10_DATA && amqp10_data_next(&sections, &data)) put_piece(b, &at, data);
    if (at < end || !bare.size) put_piece(b, &at, slice_of(end, 0));
}

void amqp10_envelope_encode(struct buf *b, const struct amqp10_envelope *envelope)
{
    buf_put_u8(b, AMQP10_ENVELOPE_VERSION);
    buf_put_counted(b, envelope->annotations);
    buf_put_slice(b, envelope->pieces);
}

bool amqp10_envelope_read(struct slice bytes, size_t body_size, struct amqp10_envelope *envelope)
{
    struct reader r = reader_of(bytes);
    *envelope = (struct amqp10_envelope){0};
    if (reader_u8(&r) != AMQP10_ENVELOPE_VERSION) return false;
    struct slice annotations = reader_counted(&r), pieces = slice_of(r.at, reader_left(&r));
    while (reader_left(&r) && !r.failed) {
        reader_counted(&r);
        uint64_t size = reader_varint(&r);
        if (size > body_size) return false;
        body_size -= (size_t)size;
    }
    if (r.failed || (pieces.size && body_size)) return false;
    *envelope = (struct amqp10_envelope){annotations, pieces};
    return true;
}

void amqp10_envelope_put_bare(struct buf *b, const struct amqp10_envelope *envelope, struct slice body)
{
    struct reader pieces = reader_of(envelope->pieces), rest = reader_of(body.size ? body : slice_str(""));
    while (reader_left(&pieces)) {
        buf_put_slice(b, reader_counted(&pieces));
        buf_put_slice(b, reader_bytes(&rest, (size_t)reader_varint(&pieces)));
    }
    CHECK(!rest.failed);
    CHECK(!reader_left(&rest));
}

bool amqp10_envelope_put_for_body(struct buf *b, struct slice bytes, struct slice body, struct slice new_body)
{
    struct amqp10_envelope envelope;
    struct amqp10_message before, after;
    struct buf bare = {0}, changed = {0};
    if (!amqp10_envelope_read(bytes, body.size, &envelope) || !envelope.pieces.size) {
        if (envelope.annotations.size) amqp10_envelope_encode(b, &envelope);
        return true;
    }
    amqp10_envelope_put_bare(&bare, &envelope, body);
    bool is_valid = bare.size && amqp10_message_read(buf_slice(&bare), &before) && before.body_section;
    if (is_valid) {
        size_t start = (size_t)(before.body.data - bare.data), end = start + before.body.size;
        buf_put(&changed, bare.data, start);
        if (before.body_section == AMQP10_DATA) amqp10_put_descriptor(&changed, AMQP10_DATA);
        (before.body_section == AMQP10_DATA ? amqp10_put_binary : buf_put_slice)(&changed, new_body);
        size_t size = changed.size - start;
        buf_put(&changed, bare.data + end, bare.size - end);
        /* The size shows that the new bytes have added no other section, such as properties. */
        is_valid = amqp10_message_read(buf_slice(&changed), &after) && after.body_section == before.body_section &&
                   after.body.size == size;
    }
    after.message_annotations = envelope.annotations;
    if (is_valid) amqp10_envelope_put(b, &after);
    buf_close(&changed);
    buf_close(&bare);
    return is_valid;
}
