/* The temporary files for the large messages that links hold beyond their memory
 * (node/sites/links/client/block_queue.h). Each block is a file of node/queue/port/temporary_file.h.
 *
 * Thread: the links', which waits for each read and write. No file is synced, because the source still has the message. */
#ifndef WARREN_NODE_LINKS_RUNNER_BLOCK_FILE_H
#define WARREN_NODE_LINKS_RUNNER_BLOCK_FILE_H

#include "node/sites/links/client/block_queue.h"

struct node;

/* Returns a store that uses the node's data directory. Call block_file_tick() before its first use. */
struct block_store *block_file_open(struct node *node);
/* Call it when the links and their clients are gone. */
void block_file_close(struct block_store *store);
/* Follows the memory watermark and the disk alarm, and allows writes again after a failure.
 * Call it a few times a second. */
void block_file_tick(struct block_store *store);

#endif
