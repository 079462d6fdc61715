/* The bytes of a large message while a link receives, holds or sends it. They are kept in blocks, which are in memory
 * as far as the node's budget for links allows, and otherwise in a temporary file
 * (docs/internals/decisions/0057-large-messages.md).
 *
 * Thread: the links'. Nothing here can fail: a block that cannot be written stays in memory. */
#ifndef WARREN_NODE_LINKS_CLIENT_BLOCK_QUEUE_H
#define WARREN_NODE_LINKS_CLIENT_BLOCK_QUEUE_H

#include <stdbool.h>

#include "base/buf.h"

enum { LINK_BLOCK_BYTES = 256 << 10 }; /* A smaller message needs no blocks. */

/* The memory and the file that the links of a node share. */
struct block_store {
    uint64_t bytes, bytes_max; /* in memory */
    bool can_write;
    const void *borrower; /* the one link that may continue while the store is full */
    /* Writes at most LINK_BLOCK_BYTES and sets `slot`, or clears `can_write` and returns false. */
    bool (*write)(struct block_store *store, struct slice bytes, uint32_t *slot);
    void (*read)(struct block_store *store, uint32_t slot, uint8_t *to, size_t size);
    void (*remove)(struct block_store *store, uint32_t slot);
};

/* A zeroed queue is empty. */
struct block_queue {
    struct link_block *first, *last;
    uint64_t size;
};

/* Returns true if another block would exceed the budget. */
bool block_store_is_full(const struct block_store *store);

/* Appends a copy of `bytes`. `store` must outlive it; NULL means that the memory has no bound. */
void block_queue_put(struct block_queue *q, struct block_store *store, struct slice bytes);
/* Moves the whole blocks at the start of `tail` to the end of the queue. */
void block_queue_absorb(struct block_queue *q, struct block_store *store, struct buf *tail);
/* Moves the first block, which must exist, to the end of `to`. */
void block_queue_take(struct block_queue *q, struct buf *to);
/* Moves all blocks to the start of `tail`. */
void block_queue_join(struct block_queue *q, struct buf *tail);
/* Appends a copy of all blocks to `to`. */
void block_queue_copy(const struct block_queue *q, struct buf *to);
/* Empties the queue. */
void block_queue_close(struct block_queue *q);

struct client;
/* In connection.c: lets a client keep its large messages in `store`. */
void client_use_store(struct client *c, struct block_store *store);
/* Returns true if the client has blocks of a message that is still arriving. */
bool client_is_receiving_blocks(const struct client *c);

#endif
