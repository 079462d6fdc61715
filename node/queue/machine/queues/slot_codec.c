#include "node/queue/machine/queues/slot_codec.h"

#include "base/check.h"
#include "node/queue/machine/queues/checkpoint_codec.h"
#include "node/queue/machine/queues/field_delta.h"

/* The fields that change most often come first, so that their mask usually takes one byte. */
enum field { SIZE, HEADER_SIZE, CONTENT_GAP, SEGMENT, EXPIRES_MS, KEY, TAG, HOLES, FLAGS, DELIVERY_COUNT, FIELDS };
_Static_assert((int)FIELDS == SLOT_CODEC_FIELDS, "struct slot_codec keeps the previous row");

static uint8_t state_flags(const struct slot *s)
{
    return (uint8_t)((s->state == SLOT_UNACKED ? SLOT_FLAG_UNACKED : 0) | (s->state == SLOT_DELAYED ? SLOT_FLAG_DELAYED : 0) |
                     (s->redelivered ? SLOT_FLAG_REDELIVERED : 0));
}

static struct slot slot_with_flags(uint64_t flags)
{
    uint8_t state = flags & SLOT_FLAG_UNACKED ? SLOT_UNACKED : flags & SLOT_FLAG_DELAYED ? SLOT_DELAYED : SLOT_READY;
    return (struct slot){.state = state, .redelivered = flags & SLOT_FLAG_REDELIVERED};
}

static void encode_plain(const struct listed_slot *message, struct buf *b)
{
    const struct slot *s = &message->slot;
    buf_put_varint(b, message->offset);
    buf_put_u8(b, (uint8_t)(state_flags(s) | (s->expires_ms ? SLOT_FLAG_EXPIRES : 0) | (message->key ? SLOT_FLAG_KEYED : 0) |
                            (message->tag ? SLOT_FLAG_TAGGED : 0)));
    buf_put_varint(b, s->delivery_count);
    if (s->expires_ms) buf_put_varint(b, s->expires_ms);
    if (message->key) buf_put_le64(b, message->key);
    if (message->tag) buf_put_le32(b, message->tag);
    buf_put_varint(b, s->content.body);
    location_encode(b, s->content.where);
}

static struct listed_slot decode_plain(struct reader *r)
{
    struct listed_slot message = {.offset = reader_varint(r)};
    struct slot *s = &message.slot;
    uint8_t flags = reader_u8(r);
    *s = slot_with_flags(flags);
    s->delivery_count = (uint32_t)reader_varint(r);
    if (flags & SLOT_FLAG_EXPIRES) s->expires_ms = reader_varint(r);
    if (flags & SLOT_FLAG_KEYED) message.key = reader_le64(r);
    if (flags & SLOT_FLAG_TAGGED) message.tag = reader_le32(r);
    s->content.body = (uint32_t)reader_varint(r);
    s->content.where = location_decode(r);
    s->content.size = s->content.where.size;
    return message;
}

static void advance(struct slot_codec *codec, const struct listed_slot *message)
{
    codec->next_offset = message->offset + 1;
    codec->content_end = message->slot.content.where.offset + message->slot.content.where.size;
}

void slot_codec_encode(struct slot_codec *codec, const struct listed_slot *message, struct buf *b)
{
    const struct slot *s = &message->slot;
    CHECK(s->state != SLOT_GONE);
    CHECK(message->offset >= codec->next_offset);
    if (!codec->is_compact) {
        encode_plain(message, b);
        return;
    }
    const uint64_t fields[FIELDS] = {
        [SIZE] = s->content.where.size,
        [HEADER_SIZE] = s->content.where.size - s->content.body,
        [CONTENT_GAP] = s->content.where.offset - codec->content_end,
        [SEGMENT] = s->content.where.segment,
        [EXPIRES_MS] = s->expires_ms,
        [KEY] = message->key,
        [TAG] = message->tag,
        [HOLES] = message->offset - codec->next_offset,
        [FLAGS] = state_flags(s),
        [DELIVERY_COUNT] = s->delivery_count,
    };
    field_delta_encode(b, codec->fields, fields, FIELDS);
    advance(codec, message);
}

struct listed_slot slot_codec_decode(struct slot_codec *codec, struct reader *r)
{
    const uint64_t *fields = codec->fields;
    if (!codec->is_compact) return decode_plain(r);
    field_delta_decode(r, codec->fields, FIELDS);
    struct location where = {(uint32_t)fields[SEGMENT], codec->content_end + (uint32_t)fields[CONTENT_GAP], (uint32_t)fields[SIZE]};
    struct listed_slot message = {codec->next_offset + fields[HOLES], slot_with_flags(fields[FLAGS]), fields[KEY], (uint32_t)fields[TAG]};
    message.slot.content = (struct stored){.size = where.size, .body = where.size - (uint32_t)fields[HEADER_SIZE], .where = where};
    message.slot.expires_ms = fields[EXPIRES_MS];
    message.slot.delivery_count = (uint32_t)fields[DELIVERY_COUNT];
    advance(codec, &message);
    return message;
}
