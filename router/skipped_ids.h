/* IDs of queues and exchanges that the meta group has skipped, because a history that it has lost may have given them out
 * (docs/internals/decisions/0041-histories.md).
 *
 * A queue group can outlive such a history, and still hold its queues. Their IDs must not be used again, and nobody has deleted
 * these queues. Needs feature level 15. From level 16 on, the same holds for exchanges and vhosts, which own delayed and half
 * messages.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_SKIPPED_IDS_H
#define WARREN_ROUTER_SKIPPED_IDS_H

#include "router/topology.h"

/* Beyond this number, two ranges are joined. Before feature level 16, the oldest was forgotten. A restart adds at most one. */
enum { SKIPPED_RANGES_MAX = 1024 };

/* Returns the command that continues the IDs far beyond both the last one and `in_use`. The `history` of the proposer decides
 * how far, so that two histories with one parent differ. */
struct topology_command skipped_ids_command(uint64_t history, uint64_t in_use);
/* Carries that command out. */
void skipped_ids_apply(struct topology *t, const struct topology_command *c);
/* Remembers IDs that a forced recovery has skipped, when the site no longer does. Does nothing before feature level 16. */
void skipped_ids_keep(struct topology *t, uint64_t first, uint64_t last);
/* Returns true if this topology has skipped the ID, with that command or in a forced recovery. */
bool skipped_ids_include(const struct topology *t, uint64_t queue);
/* Continues the IDs of exchanges at a distance that derives from `seed`. Does nothing before feature level 16. */
void skipped_ids_skip_exchanges(struct topology *t, uint64_t seed);
/* Returns true if this topology has never given the ID to an exchange or a vhost, so that nobody has deleted its owner. */
bool skipped_ids_include_exchange(const struct topology *t, uint64_t id);

#endif
