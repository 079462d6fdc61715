/* Below feature level 15, histories have no names (ancestry.h), and the first election after a restart skips terms instead.
 * Nodes that run on snapshots of their disks then reuse no term that they have forgotten.
 *
 * Pure; any thread. */
#ifndef WARREN_REPLICATION_GROUP_TERM_LEAP_H
#define WARREN_REPLICATION_GROUP_TERM_LEAP_H

#include <stdbool.h>
#include <stdint.h>

enum { TERM_LEAP = 256 /* far more elections than fit between snapshots, and far less than a forced recovery adds */ };

/* Returns whether a log that ends in `term` has gone through such an election since one that ends in `other`. */
static inline bool term_has_leapt(uint64_t term, uint64_t other)
{
    return term >= other + (TERM_LEAP / 2);
}

#endif
