/* A page of messages for a connection, which is sent once the disk has supplied the contents that are not in memory.
 *
 * Thread: the group's shard. Lifetime: page_reply_create() .. page_reply_send(). */
#ifndef WARREN_NODE_LEADER_PAGE_REPLY_H
#define WARREN_NODE_LEADER_PAGE_REPLY_H

#include "node/queue/leader/leader_internal.h"

struct page_reply {
    struct list link;  /* reads.pages, while the disk is at work */
    struct host *host; /* NULL: it has been closed meanwhile. */
    struct mail *reply;
    struct buf bytes;
    struct store_read *reads; /* The contents that are not in memory, ... */
    struct buf offsets;       /* ... and where each belongs in `bytes`, as varints. */
    size_t read_count, read_capacity;
};

/* Begins the reply to `request`, which is borrowed. The caller appends to `bytes`. */
struct page_reply *page_reply_create(struct host *h, const struct mail *request);
/* Says that the last bytes of the page are a gap for the content at `where`. */
void page_reply_read_last(struct page_reply *p, struct location where);
/* Fills the gaps, sends the page and frees it. The page is dropped, and requested again, if a content is unreadable
 * or too much is already being read for its node. */
void page_reply_send(struct page_reply *p);
/* Drops the host's pages that wait for the disk. */
void page_replies_close(struct host *h);

/* Answers a MAIL_BROWSE, which it takes over (browse_reads.c). */
void browse_reads_serve(struct host *h, struct mail *m);

#endif
