#include "node/sites/links/client/block_reader.h"

#include "base/u64.h"

void block_reader_open(struct block_reader *r, struct block_queue *source)
{
    *r = (struct block_reader){.source = source};
    block_queue_share(&r->rest, source, 0);
}

void block_reader_close(struct block_reader *r)
{
    block_queue_close(&r->rest);
    buf_close(&r->buffer);
    r->at = 0;
}

static size_t buffered(const struct block_reader *r)
{
    return r->buffer.size - r->at;
}

uint64_t block_reader_left(const struct block_reader *r)
{
    return buffered(r) + r->rest.size;
}

struct slice block_reader_peek(struct block_reader *r, size_t size)
{
    while (buffered(r) < size && r->rest.size) {
        buf_consume(&r->buffer, r->at);
        r->at = 0;
        if (block_queue_take(&r->rest, &r->buffer)) continue;
        r->source->is_unreadable = true;
        block_reader_close(r);
    }
    return buffered(r) ? slice_of(r->buffer.data + r->at, u64_min(size, buffered(r))) : slice_str("");
}

struct slice block_reader_next(struct block_reader *r, uint64_t size)
{
    if (size) block_reader_peek(r, 1);
    struct slice bytes = block_reader_peek(r, u64_min(size, buffered(r)));
    r->at += bytes.size;
    return bytes;
}

void block_reader_pass(struct block_reader *r, uint64_t size, struct block_store *store, struct block_queue *to,
                       struct buf *tail)
{
    while (size && block_reader_left(r)) {
        if (!buffered(r) && block_queue_first_size(&r->rest) <= size) {
            if (to) {
                block_queue_put(to, store, buf_slice(tail));
                buf_clear(tail);
            }
            size -= block_queue_first_size(&r->rest);
            block_queue_pass(&r->rest, to);
            continue;
        }
        struct slice bytes = block_reader_next(r, size);
        size -= bytes.size;
        if (!to) continue;
        buf_put_slice(tail, bytes);
        block_queue_absorb(to, store, tail);
    }
}
