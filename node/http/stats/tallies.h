/* Sums counters that are spread over connections and shards, in about 150 bytes for each object.
 *
 * Thread: one at a time. Shards add to the tallies while the thread that owns them waits. */
#ifndef WARREN_NODE_HTTP_STATS_TALLIES_H
#define WARREN_NODE_HTTP_STATS_TALLIES_H

#include "base/map.h"
#include "node/http/request/request.h"
#include "node/http/stats/stats.h"

/* Set the first three or four members, and zero the others. */
struct tallies {
    struct request *request; /* NULL on the node's own threads, which are few and need no permit */
    enum stat_kind first;    /* of the `width` kinds that are summed */
    unsigned width;
    size_t bytes_max; /* Beyond it, further objects are left out, and `is_full` is set. 0: no limit. */
    struct map_str by_identity;
    struct buf identity;
    size_t bytes;
    bool lacks_permit, is_full;
};

struct tally {
    const char *key;     /* for the sampler */
    struct slice detail; /* whatever else its user needs to tell the object */
    struct stats stats;
};

/* Calls `gather`, which adds to the tallies. If they become large, this waits for the request's permit (budget.h) and
 * begins again. They stay empty if the permit is refused. */
void tallies_gather(struct tallies *t, void (*gather)(void *arg), void *arg);
/* Adds to the tally with this key and detail. Borrows all arguments, and never waits. */
void tallies_add(struct tallies *t, const char *key, struct slice detail, const struct stats *stats);
/* Begin with `*cursor` at 0. Returns false at the end. The tally borrows from `t`. */
bool tallies_next(const struct tallies *t, size_t *cursor, struct tally *tally);
/* Frees all tallies. */
void tallies_close(struct tallies *t);

#endif
