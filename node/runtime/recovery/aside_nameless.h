/* The entries of the catalogue (aside_catalogue.h) for queues whose declarations the cluster has lost.
 *
 * Their messages stay in a Raft group that is in use. Its leader lists them as the entry `groups/G` with the reason `nameless`.
 * The folder of such an entry must never be deleted.
 *
 * Thread: any but a shard's. The functions that take a node block. */
#ifndef WARREN_NODE_RUNTIME_RECOVERY_ASIDE_NAMELESS_H
#define WARREN_NODE_RUNTIME_RECOVERY_ASIDE_NAMELESS_H

#include <jansson.h>

#include "node/runtime/shard/node.h"

/* Appends an entry with its `replicas` for each group that this node leads and that has such messages. */
void aside_nameless_append(struct node *n, json_t *entries);

/* Returns whether an entry of any node is of this kind. */
bool aside_is_nameless(const json_t *entry);

/* Proposes to delete the nameless queues of one of this node's entries. Returns false if the node cannot do that now. */
bool aside_nameless_delete(struct node *n, const json_t *entry);

#endif
