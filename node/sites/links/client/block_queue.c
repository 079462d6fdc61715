#include "node/sites/links/client/block_queue.h"

#include "base/mem.h"
#include "base/u64.h"

struct link_block {
    struct link_block *next;
    struct block_store *store;
    uint32_t size, slot;
    bool is_in_file;
    uint8_t bytes[];
};

bool block_store_is_full(const struct block_store *store)
{
    return store->bytes >= store->bytes_max && !store->can_write;
}

static struct link_block *create_block(struct block_store *store, struct slice bytes)
{
    uint32_t slot = 0;
    bool is_in_file =
        store && store->bytes >= store->bytes_max && store->can_write && store->write(store, bytes, &slot);
    struct link_block *block = mem_alloc(sizeof *block + (is_in_file ? 0 : bytes.size));
    *block = (struct link_block){.store = store, .size = (uint32_t)bytes.size, .slot = slot, .is_in_file = is_in_file};
    if (is_in_file) return block;
    memcpy(block->bytes, bytes.data, bytes.size);
    if (store) store->bytes += bytes.size;
    return block;
}

void block_queue_put(struct block_queue *q, struct block_store *store, struct slice bytes)
{
    for (size_t at = 0; at < bytes.size; at += LINK_BLOCK_BYTES) {
        struct link_block *block =
            create_block(store, slice_of(bytes.data + at, u64_min(bytes.size - at, LINK_BLOCK_BYTES)));
        if (q->first) q->last->next = block;
        else q->first = block;
        q->last = block;
    }
    q->size += bytes.size;
}

void block_queue_absorb(struct block_queue *q, struct block_store *store, struct buf *tail)
{
    size_t size = tail->size - tail->size % LINK_BLOCK_BYTES;
    if (!size) return;
    block_queue_put(q, store, slice_of(tail->data, size));
    buf_consume(tail, size);
}

static void copy_block(const struct link_block *block, struct buf *to)
{
    uint8_t *end = buf_reserve(to, block->size);
    if (block->is_in_file) block->store->read(block->store, block->slot, end, block->size);
    else memcpy(end, block->bytes, block->size);
    to->size += block->size;
}

static void remove_first(struct block_queue *q)
{
    struct link_block *block = q->first;
    if (block->is_in_file) block->store->remove(block->store, block->slot);
    else if (block->store) block->store->bytes -= block->size;
    q->first = block->next;
    q->size -= block->size;
    mem_free(block);
}

void block_queue_take(struct block_queue *q, struct buf *to)
{
    CHECK(q->first);
    copy_block(q->first, to);
    remove_first(q);
}

void block_queue_join(struct block_queue *q, struct buf *tail)
{
    struct buf whole = {0};
    if (!q->first) return;
    buf_reserve(&whole, q->size + tail->size);
    while (q->first) block_queue_take(q, &whole);
    buf_put_slice(&whole, buf_slice(tail));
    buf_close(tail);
    *tail = whole;
}

void block_queue_copy(const struct block_queue *q, struct buf *to)
{
    buf_reserve(to, q->size);
    for (const struct link_block *block = q->first; block; block = block->next) copy_block(block, to);
}

void block_queue_close(struct block_queue *q)
{
    while (q->first) remove_first(q);
}
