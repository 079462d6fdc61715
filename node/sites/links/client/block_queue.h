/* The bytes of a large message while a link receives, holds or sends it. They are kept in blocks, which are in memory
 * as far as the node's budget for links allows, and otherwise in temporary files. Queues can share blocks, so a message
 * exists only once, and never in one piece (docs/internals/decisions/0057-large-messages.md).
 *
 * Thread: the links'. Only reading can fail: a block that cannot be written stays in memory. */
#ifndef WARREN_NODE_LINKS_CLIENT_BLOCK_QUEUE_H
#define WARREN_NODE_LINKS_CLIENT_BLOCK_QUEUE_H

#include <stdbool.h>

#include "base/buf.h"

enum { LINK_BLOCK_BYTES = 256 << 10 }; /* A smaller message needs no blocks. */

#define BLOCK_UNREADABLE_REASON "a temporary file of a large message is damaged or cannot be read; check the disk"

struct temporary_file;

/* The memory and the files that the links of a node share. */
struct block_store {
    uint64_t bytes, bytes_max; /* in memory */
    uint64_t message_max;      /* What the borrower's message may take in memory, beyond `bytes_max`. */
    uint64_t file_count;
    bool can_write;
    /* The files keep a disk alarm on. With the second flag, that has lasted long enough to lose messages without acks. */
    bool wants_files_back, needs_files_back;
    const void *borrower; /* the one link that may continue while the store is full */
    /* Writes at most LINK_BLOCK_BYTES, or clears `can_write` and returns NULL. */
    struct temporary_file *(*write)(struct block_store *store, struct slice bytes);
    /* Returns false if the file is damaged or cannot be read. */
    bool (*read)(struct block_store *store, const struct temporary_file *file, uint8_t *to, size_t size);
    void (*remove)(struct temporary_file *file);
    bool (*has_space)(const struct block_store *store, uint64_t bytes); /* for so much in further files */
};

/* A zeroed queue is empty. */
struct block_queue {
    struct block_entry *first, *last;
    uint64_t size, file_bytes;
    bool is_unreadable; /* Reading one of its blocks has failed. */
};

/* Returns true if another block would exceed the budget. */
bool block_store_is_full(const struct block_store *store);
/* Returns true if `link` must stop receiving blocks. Without memory or disk space, one message at a time gets through, on a
 * link that is not busy with others. `store` may be NULL. */
bool block_store_must_wait(struct block_store *store, const void *link, bool is_busy, bool is_receiving);
/* Returns the most bytes that a message's headers may have, because links hold several copies of them. */
uint64_t block_store_headers_max(const struct block_store *store);

/* Appends a copy of `bytes`. `store` must outlive it; NULL means that the memory has no bound. */
void block_queue_put(struct block_queue *q, struct block_store *store, struct slice bytes);
/* Moves the whole blocks at the start of `tail` to the end of the queue. */
void block_queue_absorb(struct block_queue *q, struct block_store *store, struct buf *tail);
/* Appends the blocks of `from` without copying them, and gives each the caller's `label`. */
void block_queue_share(struct block_queue *q, const struct block_queue *from, uint16_t label);
/* Empties the queue. */
void block_queue_close(struct block_queue *q);

/* The rest concerns the first block, which must exist. */
size_t block_queue_first_size(const struct block_queue *q);
uint16_t block_queue_first_label(const struct block_queue *q); /* 0 unless block_queue_share() has set it */
struct block_store *block_queue_store(const struct block_queue *q);
/* Moves its bytes to the end of `to`. If they cannot be read, drops them, sets `is_unreadable` and returns false. */
bool block_queue_take(struct block_queue *q, struct buf *to);
/* Moves it to the end of `to` without reading it, or drops it if `to` is NULL. */
void block_queue_pass(struct block_queue *q, struct block_queue *to);

#endif
