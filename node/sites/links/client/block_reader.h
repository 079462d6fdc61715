/* Reads the bytes of a block queue (block_queue.h) in order, with about one block in memory.
 *
 * Thread: the links'. Lifetime: block_reader_open() .. block_reader_close(). Once a block has been unreadable, the
 * reader behaves as if it were at its end. */
#ifndef WARREN_NODE_LINKS_CLIENT_BLOCK_READER_H
#define WARREN_NODE_LINKS_CLIENT_BLOCK_READER_H

#include "node/sites/links/client/block_queue.h"

struct block_reader {
    struct block_queue *source;
    struct block_queue rest; /* what follows `buffer` */
    struct buf buffer;
    size_t at; /* in `buffer` */
};

/* Shares the blocks of `source`, which the caller may then empty. A failed read sets its `is_unreadable`. */
void block_reader_open(struct block_reader *r, struct block_queue *source);
void block_reader_close(struct block_reader *r);

/* Returns the number of bytes that are left. */
uint64_t block_reader_left(const struct block_reader *r);
/* Returns the next `size` bytes, or all that are left, without advancing. They are valid until the next call. */
struct slice block_reader_peek(struct block_reader *r, size_t size);
/* Returns up to `size` further bytes, which are valid until the next call. The result is empty only at the end, or if
 * `size` is 0. */
struct slice block_reader_next(struct block_reader *r, uint64_t size);
/* Appends the next `size` bytes to the bytes in `to` and `tail`, or skips them if both are NULL. Whole blocks are not
 * read. Others are copied through `tail`, and become blocks of `store`. */
void block_reader_pass(struct block_reader *r, uint64_t size, struct block_store *store, struct block_queue *to,
                       struct buf *tail);

#endif
