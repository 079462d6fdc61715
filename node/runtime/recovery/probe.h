/* Finds out what runs at the addresses of unreachable members, so that `warrenctl recover` can tell a stopped node from one
 * that cannot join.
 *
 * Thread: any but a shard's. Blocks for up to INQUIRY_TIMEOUT_MS. */
#ifndef WARREN_NODE_RECOVERY_PROBE_H
#define WARREN_NODE_RECOVERY_PROBE_H

#include <jansson.h>

struct node;

/* Adds the field `found` (README.md) to each unreachable item of a plan's `members` whose address replies. */
void probe_unreachable_members(struct node *n, json_t *members);

#endif
