#include "node/sites/links/client/block_queue.h"

#include "base/mem.h"
#include "base/u64.h"

enum { HEADER_COPIES = 4 };

struct link_block {
    struct block_store *store;
    struct temporary_file *file; /* NULL: It is in `bytes`. */
    uint32_t size, references;
    uint8_t bytes[];
};

struct block_entry {
    struct block_entry *next;
    struct link_block *block;
    uint16_t label;
};

bool block_store_is_full(const struct block_store *store)
{
    return store->bytes >= store->bytes_max && !store->can_write;
}

bool block_store_must_wait(struct block_store *store, const void *link, bool is_busy, bool is_receiving)
{
    if (!store) return false;
    if (!block_store_is_full(store)) {
        store->borrower = NULL;
        return false;
    }
    if (!is_busy && (!store->borrower || store->borrower == link)) store->borrower = is_receiving ? link : NULL;
    return is_receiving && (is_busy || store->borrower != link);
}

uint64_t block_store_headers_max(const struct block_store *store)
{
    return store->message_max / HEADER_COPIES;
}

static struct link_block *create_block(struct block_store *store, struct slice bytes)
{
    bool needs_file = store && store->bytes >= store->bytes_max && store->can_write;
    struct temporary_file *file = needs_file ? store->write(store, bytes) : NULL;
    struct link_block *block = mem_alloc(sizeof *block + (file ? 0 : bytes.size));
    *block = (struct link_block){.store = store, .file = file, .size = (uint32_t)bytes.size};
    if (file) {
        store->file_count++;
        return block;
    }
    memcpy(block->bytes, bytes.data, bytes.size);
    if (store) store->bytes += bytes.size;
    return block;
}

static void release_block(struct link_block *block)
{
    struct block_store *store = block->store;
    if (--block->references) return;
    if (block->file) {
        store->remove(block->file);
        store->file_count--;
    } else if (store) {
        store->bytes -= block->size;
    }
    mem_free(block);
}

static void append(struct block_queue *q, struct link_block *block, uint16_t label)
{
    struct block_entry *entry = mem_alloc(sizeof *entry);
    *entry = (struct block_entry){.block = block, .label = label};
    block->references++;
    if (q->first) q->last->next = entry;
    else q->first = entry;
    q->last = entry;
    q->size += block->size;
    if (block->file) q->file_bytes += block->size;
}

void block_queue_put(struct block_queue *q, struct block_store *store, struct slice bytes)
{
    for (size_t at = 0; at < bytes.size; at += LINK_BLOCK_BYTES)
        append(q, create_block(store, slice_of(bytes.data + at, u64_min(bytes.size - at, LINK_BLOCK_BYTES))), 0);
}

void block_queue_absorb(struct block_queue *q, struct block_store *store, struct buf *tail)
{
    size_t size = tail->size - tail->size % LINK_BLOCK_BYTES;
    if (!size) return;
    block_queue_put(q, store, slice_of(tail->data, size));
    buf_consume(tail, size);
}

void block_queue_share(struct block_queue *q, const struct block_queue *from, uint16_t label)
{
    for (const struct block_entry *entry = from->first; entry; entry = entry->next) append(q, entry->block, label);
}

void block_queue_close(struct block_queue *q)
{
    while (q->first) block_queue_pass(q, NULL);
    q->is_unreadable = false;
}

size_t block_queue_first_size(const struct block_queue *q)
{
    return q->first->block->size;
}

uint16_t block_queue_first_label(const struct block_queue *q)
{
    return q->first->label;
}

struct block_store *block_queue_store(const struct block_queue *q)
{
    return q->first->block->store;
}

bool block_queue_take(struct block_queue *q, struct buf *to)
{
    CHECK(q->first);
    const struct link_block *block = q->first->block;
    uint8_t *end = buf_reserve(to, block->size);
    bool is_read = !block->file || block->store->read(block->store, block->file, end, block->size);
    if (!block->file) memcpy(end, block->bytes, block->size);
    if (is_read) to->size += block->size;
    else q->is_unreadable = true;
    block_queue_pass(q, NULL);
    return is_read;
}

void block_queue_pass(struct block_queue *q, struct block_queue *to)
{
    struct block_entry *entry = q->first;
    struct link_block *block = entry->block;
    if (to) append(to, block, 0);
    q->first = entry->next;
    q->size -= block->size;
    if (block->file) q->file_bytes -= block->size;
    release_block(block);
    mem_free(entry);
}
