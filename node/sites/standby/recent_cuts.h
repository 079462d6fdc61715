/* Fingerprints of the cuts from which a primary's standby may take over.
 *
 * A primary that is resumed from a snapshot of its running machines notices nothing, and gives out the same cut IDs and
 * message numbers again. Its cuts then have other times. If it lacks the cut from which its standby took over, the marks of
 * that fork do not apply to it.
 *
 * This is replicated state of the meta group, which stays within the site. A zeroed list is empty. Thread: shard 0. */
#ifndef WARREN_NODE_STANDBY_RECENT_CUTS_H
#define WARREN_NODE_STANDBY_RECENT_CUTS_H

#include "base/buf.h"
#include "base/reader.h"

/* All replicas must agree on these. A forgotten cut only makes an export larger. */
enum {
    RECENT_CUTS_FETCHED = 2048, /* The standby has fetched their markers, but its other groups may be behind. */
    RECENT_CUTS_MAX = 3072,
};

struct recent_cuts {
    struct recent_cut {
        uint64_t index; /* of its marker */
        uint32_t fingerprint;
    } * items; /* oldest first */
    size_t count, capacity;
};

struct standby;

/* Returns the fingerprint of the cut that has this ID and time. */
uint32_t cut_fingerprint(uint64_t cut, uint64_t wall_ms);

/* Adds a cut. The standby has fetched the meta group's log up to `fetched_index`. In a full list, the cut replaces the newest. */
void recent_cuts_add(struct recent_cuts *cuts, struct recent_cut cut, uint64_t fetched_index);
/* Returns whether a cut in the list has the fingerprint. */
bool recent_cuts_contain(const struct recent_cuts *cuts, uint32_t fingerprint);
/* Frees the list, and leaves it empty. */
void recent_cuts_close(struct recent_cuts *cuts);
/* Write and read the list in a manifest. Decoding needs an empty list, and fails `r` if the bytes are damaged. */
void recent_cuts_encode(const struct recent_cuts *cuts, struct buf *out);
void recent_cuts_decode(struct recent_cuts *cuts, struct reader *r);

/* Returns the list of this node's replica, which is borrowed until the next entry. */
const struct recent_cuts *standby_recent_cuts(const struct standby *s);

#endif
