/* Describes what a node has, as JSON. A node without a majority has not applied its logs, so the description comes from
 * the logs themselves. All results are new references. */
#ifndef WARREN_NODE_RECOVERY_SURVEY_H
#define WARREN_NODE_RECOVERY_SURVEY_H

#include <jansson.h>

#include "node/runtime/shard/node.h"
#include "replication/group/position.h"

/* Returns {group, term, index, voters}. */
json_t *survey_replica(uint32_t group, struct group_position position);

/* Returns {members, groups} as of the end of the meta group's log. Each group that holds or can hold queues has `group`,
 * `queues` and `placement`. Both lists are empty if the checkpoint is unreadable. Thread: the log's. */
json_t *survey_logged_topology(const struct node_settings *settings, struct log *log, const struct store *meta);

/* Returns the names of the directories in `retired` that belong to queue groups. It blocks. */
json_t *survey_retired(const char *data_dir);

/* The next three block, so no shard may call them. */

/* Returns the same for a running node, with the IDs of the `connected` nodes. */
json_t *survey_topology(struct node *n);
/* Returns {node, witness, led, replicas, retired}. `led` lists the groups of which the node knows a leader. The replicas
 * also have `usable`, `damaged` and `differs`. A node that knows no leader of the meta group adds its `topology`. */
json_t *survey_node(struct node *n);
/* Returns whether the committed log of a group has the entry at `position` (aside_catalogue.h). Returns null unless this node leads
 * the group, can tell, and knows of no damage there. */
json_t *survey_history_has(struct node *n, const json_t *position);

#endif
