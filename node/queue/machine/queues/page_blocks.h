/* A page that cannot be paged out can keep its slots in blocks of 32, and pack each block into a few bytes for each message.
 *
 * Every queue with a backlog has a last page that is still filling, and usually a first one that is being consumed. With
 * thousands of such queues, their plain slots would take hundreds of MiB. Reaching a slot unpacks only its block, and a
 * new message unpacks nothing. Packing is local to the replica, and reads and writes no file.
 *
 * A page with blocks has no `slots`, but its `base` and `count` keep their meaning.
 *
 * Thread: the machine's. page_pack(), page_unpack() and an append move slots, so nobody may hold one while they run. */
#ifndef WARREN_NODE_QUEUE_PAGE_BLOCKS_H
#define WARREN_NODE_QUEUE_PAGE_BLOCKS_H

#include "node/queue/machine/queues/page.h"

enum { BLOCK_SLOTS = 32, PAGE_BLOCKS = PAGE_SLOTS / BLOCK_SLOTS };

/* Gives the page blocks, and packs the slots whose contents are in segments, as far as they begin a block. */
void page_pack(struct page *p);
/* Gives a page with blocks its plain slots back. */
void page_unpack(struct page *p);

/* These are for page.c, and need a page with blocks. An offset is a message's number modulo PAGE_SLOTS. */

/* Unpacks the block, and returns the slot, or NULL if it is gone. */
struct slot *page_block_slot(struct page *p, unsigned offset);
/* Returns the slot for a new message behind the last one. It is valid until the next call for this page. */
struct slot *page_block_append(struct page *p, unsigned offset);
/* Notes that the slot is gone. A block is freed with its last message. */
void page_block_remove(struct page *p, unsigned offset);
void page_free_blocks(struct page *p);

#endif
