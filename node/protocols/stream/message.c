#include "node/protocols/stream/message.h"

enum { BATCH_BIT = 0x80, COMPRESSION_SHIFT = 4, COMPRESSION_MASK = 7, PLAIN_SIZE_AT = 3 };

static bool is_known(uint8_t compression)
{
    return compression <= STREAM_ZSTD || compression == STREAM_USERS_OWN;
}

/* Of a plain batch, how many messages really are in it; no look at what compression hides. */
static bool has_messages(const struct stream_message *m)
{
    struct reader r = reader_of(m->bytes);
    uint32_t found = 0;
    if (m->compression != STREAM_PLAIN) return true;
    while (reader_left(&r) && !r.failed) {
        reader_bytes(&r, reader_be32(&r));
        found++;
    }
    return !r.failed && found == m->messages;
}

void stream_entry_put(struct buf *b, const struct stream_message *m)
{
    size_t start = b->size;
    buf_put_slice(b, m->entry);
    /* RabbitMQ does not check the uncompressed size of an uncompressed batch, but the stored format requires it. */
    if (m->batch && m->compression == STREAM_PLAIN) buf_set_be32(b, start + PLAIN_SIZE_AT, (uint32_t)m->bytes.size);
}

bool stream_entry_next(struct reader *r, struct stream_message *m)
{
    if (!reader_left(r)) return false;
    const uint8_t *start = r->at;
    m->compression = 0;
    m->batch = *start & BATCH_BIT;
    if (m->batch) {
        m->compression = reader_u8(r) >> COMPRESSION_SHIFT & COMPRESSION_MASK;
        m->messages = reader_be16(r);
        uint32_t plain_size = reader_be32(r);
        m->bytes = reader_bytes(r, reader_be32(r));
        if (plain_size > STREAM_BATCH_PLAIN_MAX || !is_known(m->compression) || !has_messages(m))
            m->messages = 0;
    } else {
        m->messages = 1;
        m->bytes = reader_bytes(r, reader_be32(r));
    }
    m->entry = slice_of(start, (size_t)(r->at - start));
    return !r->failed;
}

static struct slice read_filter(struct reader *r)
{
    uint16_t size = reader_be16(r);
    return size == UINT16_MAX ? slice_of(NULL, 0) : reader_bytes(r, size);
}

bool stream_message_next(struct reader *r, uint16_t version, struct stream_message *m)
{
    if (!reader_left(r)) return false;
    m->id = reader_be64(r);
    m->filter = version >= 2 ? read_filter(r) : slice_of(NULL, 0);
    if (!stream_entry_next(r, m) || (m->batch && version >= 2)) reader_fail(r); /* an id needs its entry */
    return !r->failed;
}
