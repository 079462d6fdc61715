/* Whose data this is: a node's name on its disk, and the number of its life. Before the shards open. */
#ifndef WARREN_NODE_SHARD_IDENTITY_H
#define WARREN_NODE_SHARD_IDENTITY_H

#include "node/runtime/shard/shard.h"

/* Returns true if the data directory has neither an identity nor data. */
bool identity_is_absent(const struct node_settings *s);
/* Writes the identity of a new member, from `node`, `generation`, `listed_as` and `data_id`. Its first start takes the
 * epoch after `first_epoch`. */
int identity_create(struct node_settings *s, uint32_t first_epoch, struct err *err);
/* Reads the node ID and data_id, or makes them at the first start. shard_count: in, the number of new data; out, that of the data that is
 * there. */
int identity_check(struct node_settings *s, struct err *err);
/* Reads the role and the numbers of Raft groups and shards of the data in `data_dir` into `s`, for a tool without a configuration. */
int identity_read_shape(struct node_settings *s, struct err *err);
/* From now on this node's number of shards is its own matter, and no program of level 2 can have its data. */
int identity_free_shards(const struct node_settings *s, struct err *err);
/* Adds checksums to the files `identity`, `shards` and `formation` if an older version or an operator wrote them. Call it once
 * the shards have opened, which proves the files right. On a full disk it does nothing, and the next start tries again.
 *
 * Every shard has its file `reached` before the identity has a checksum. From then on a shard without that file has lost
 * data, even if its log is gone too. */
void identity_add_checksums(struct node_settings *s);
int identity_retire(const struct node_settings *s, struct err *err);
/* Each life of the node has a number of its own, higher than all before; ports carry it. ERR_CORRUPT: nobody knows the
 * last one any more. After identity_check(). */
int identity_take_epoch(const struct node_settings *s, uint32_t *epoch, struct err *err);
int identity_write_epoch(const struct node_settings *s, uint32_t epoch, struct err *err);

/* For the scrubber. `shards_may_differ`: identity_free_shards() has succeeded, in this process or an earlier one. */
int identity_rewrite(const struct node_settings *s, bool shards_may_differ, struct err *err);
bool identity_epoch_is_intact(struct slice content);

#endif
