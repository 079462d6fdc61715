/* Keeps the node's catalogue (node/runtime/recovery/aside_catalogue.h) up to date.
 *
 * A thread looks for new folders, examines each in a child process, and regularly compares the entries with the cluster,
 * because a later recovery can make one of them the last copy.
 *
 * Thread: any but a shard's. Lifetime: open, start once the peers can be asked, stop before they close, and close. */
#ifndef WARREN_NODE_HTTP_API_SET_ASIDE_WATCH_H
#define WARREN_NODE_HTTP_API_SET_ASIDE_WATCH_H

#include <jansson.h>

#include "node/http/request/service.h"

struct set_aside_watch;

struct set_aside_counts {
    uint64_t bytes;
    uint64_t last_copies; /* entries that may hold the last copy of a message */
};

/* Returns a new watch, which borrows `h`. */
struct set_aside_watch *set_aside_watch_open(struct http *h);
/* Starts the thread. */
void set_aside_watch_start(struct set_aside_watch *w);
/* Ends the thread, and the examination that is running. */
void set_aside_watch_stop(struct set_aside_watch *w);
/* Frees a watch that has been stopped. */
void set_aside_watch_close(struct set_aside_watch *w);

/* Returns a new list of the entries that exist now, with their `node`, but without a verdict. It waits briefly for the
 * examination of new ones, which lack `replicas` until then. It asks no other node. */
json_t *set_aside_watch_entries(struct set_aside_watch *w);

/* Returns the counts of the last comparison. */
struct set_aside_counts set_aside_watch_counts(struct set_aside_watch *w);

/* Has the counts renewed at once. */
void set_aside_watch_wake(struct set_aside_watch *w);

#endif
