/* The temporary file for the large messages that links hold beyond their memory (node/sites/links/client/block_queue.h).
 * It is in the data directory but has no name, so it vanishes with the process. A failed read ends the process.
 *
 * Thread: the links', which waits for each read and write. The file is never synced. */
#ifndef WARREN_NODE_LINKS_RUNNER_BLOCK_FILE_H
#define WARREN_NODE_LINKS_RUNNER_BLOCK_FILE_H

#include "node/sites/links/client/block_queue.h"

struct node;

/* Returns a store that creates its file when it needs one. */
struct block_store *block_file_open(struct node *node);
/* Call it when the links and their clients are gone. */
void block_file_close(struct block_store *store);
/* Frees unused disk space, and allows writes again after a failure. Call it a few times a second. */
void block_file_tick(struct block_store *store);

#endif
