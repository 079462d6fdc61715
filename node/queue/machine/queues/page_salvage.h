/* Saves what is left of a page whose index is damaged, on a replica that has no peer to rebuild it from.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_PAGE_SALVAGE_H
#define WARREN_NODE_QUEUE_PAGE_SALVAGE_H

#include "node/queue/machine/queues/page.h"

/* Reads the page in, with all messages that it can locate. The others get an unknown location, so that they count as damaged
 * messages and their segments stay. Reads all the messages. Returns false, and leaves the page out, if the Raft group has
 * another replica, if a file cannot be read, or if the result contradicts the page's totals. */
bool page_salvage(struct page *p, struct store *store);

#endif
