/* The first election after a restart skips terms (docs/internals/decisions/0050-resuming-from-snapshots.md).
 *
 * The voters may run on snapshots of their disks, and an absent one may have a later snapshot, with terms and entries that they
 * have forgotten. After the leap, their history reuses none of those terms, and Raft takes it for the newer one.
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
