/* A page of messages for a connection, which is sent once the disk has supplied the contents that are not in memory.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_PAGE_REPLY_H
#define WARREN_NODE_LEADER_PAGE_REPLY_H

#include "node/queue/leader/reads.h"

enum { PAGE_KEPT_MS = 1000 };

struct page_reply {
    struct served_read base;
    struct buf bytes;
    struct store_read *reads; /* The contents that are not in memory, ... */
    struct buf offsets;       /* ... and where each belongs in `bytes`, as varints. */
    size_t read_count, read_capacity;
    uint64_t key; /* Pages with the same key are equal; 0: it has none. */
};

/* Returns true if the reader has to reserve memory for a message of this size. It has then been told, and `p` is freed. */
bool page_reply_refuse(struct page_reply *p, uint32_t bytes);
/* Returns true if a page with this key was cached. It has then been sent, and `p` is freed. */
bool page_reply_send_cached(struct page_reply *p);
/* Says that the last bytes of the page are a gap for the content at `where`. */
void page_reply_read_last(struct page_reply *p, struct location where);
/* Fills the gaps in `bytes` and sends the page. It is dropped, and requested again, if a content is unreadable. */
void page_reply_send(struct page_reply *p);
/* Frees the bytes. */
void page_reply_close(struct served_read *r);

#endif
