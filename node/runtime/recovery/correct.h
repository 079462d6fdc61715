/* The repairs before a start that lose nothing and need no peer (docs/internals/decisions/0052-salvage.md).
 *
 * Thread: any, while the node is closed. All functions block, and log each repair if `s` has a logger. */
#ifndef WARREN_NODE_RECOVERY_CORRECT_H
#define WARREN_NODE_RECOVERY_CORRECT_H

#include "node/runtime/shard/shard.h"

/* Restores damaged or missing manifests from their copies. */
void correct_manifests(const struct node_settings *s);

/* Corrects flipped bits in the write-ahead logs of a node without peers, and returns whether it found any. The newest
 * file needs this before every start, because damage at its end would pass for an interrupted write. */
bool correct_logs(const struct node_settings *s, bool newest_file_only);

/* Returns whether the node knows of no other member. */
bool node_data_is_alone(const struct node_settings *s);

#endif
