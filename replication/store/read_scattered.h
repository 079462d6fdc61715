/* Reads contents that are wanted in another order than they are stored in. store_fetch() would read a whole block for each.
 *
 * Thread: the store's. */
#ifndef WARREN_REPLICATION_STORE_READ_SCATTERED_H
#define WARREN_REPLICATION_STORE_READ_SCATTERED_H

#include "replication/store/store.h"

/* Like store_fetch(), but reads nothing ahead and leaves the cache alone. Requests that arrive during a read are combined
 * into one job, and can complete in any order. */
void store_fetch_scattered(struct store *store, struct location where, store_fetch_cb ready, void *arg);

/* Like store_cached(), with a cache of its own for small contents. A miss may start to read the content's neighbours. */
struct part store_cached_scattered(struct store *store, struct location where);

#endif
