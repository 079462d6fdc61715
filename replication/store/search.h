/* Finds the content of another replica's damaged record by its checksum, whatever this replica calls the message.
 *
 * Thread: the group's shard. The files are read on the store's executor. */
#ifndef WARREN_REPLICATION_STORE_SEARCH_H
#define WARREN_REPLICATION_STORE_SEARCH_H

#include "replication/store/patch.h"

struct sought_record {
    struct location remote; /* The checksum covers this location. */
    uint64_t checksum;
    struct location found; /* segment 0: not yet */
};

/* Searches the segment with the lowest ID above `*segment`, and sets `*segment` to that. `records` belong to the search
 * until `done` is called, which gets an error if the file is unreadable. Returns false if there is no such segment. */
bool store_search_next(struct store *store, uint32_t *segment, struct sought_record *records, size_t count,
                       store_items_cb done, void *arg);

#endif
