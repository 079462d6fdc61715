/* Closes the largest connections that are stuck, when others need their memory
 * (docs/internals/decisions/0063-memory-account.md).
 *
 * Each shard adds what its stuck connections hold to the node's sums by size class. It can then decide about each of them
 * without waiting for the other shards.
 *
 * Thread: the shard's. Only struct shed is shared. No function fails. */
#ifndef WARREN_NODE_SHARD_SHED_H
#define WARREN_NODE_SHARD_SHED_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

enum { SHED_CLASSES = 64 }; /* Class n has the connections that hold from 2^n to below 2^(n+1) bytes. */

struct client_memory;
struct shard;

/* One for the node. It starts zeroed. */
struct shed {
    atomic_ullong held_bytes[SHED_CLASSES];
    atomic_ullong closed_bytes; /* They count as free until the measurements show it. */
    uint64_t seen_closed_bytes; /* by shard 0, a second ago */
    atomic_ullong closed_count;
};

/* One for each shard. Set the first two members, and zero the rest. */
struct shed_watch {
    struct shed *shed;
    struct list clients; /* by the `link` of struct client_memory */
    bool is_active;
    uint64_t peak_excess_bytes, fallen_ms;
};

/* Call it once a second on every shard. */
void shed_second(struct shed_watch *watch, struct shard *s);
/* Call it when a connection closes. */
void shed_forget(struct shed_watch *watch, struct client_memory *m);

#endif
