/* What a replica's owner needs to know about a rebuild (rebuild.c). Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_REBUILD_H
#define WARREN_REPLICATION_GROUP_REBUILD_H

#include "replication/group/group.h"

/* After group_io.reopen, returns true if the replica is intact. The owner then opens it from its own files. */
bool group_wants_replay(const struct group *g);
/* After group_io.reopen, returns the other servers of a replica that has stopped because a snapshot fits only in place of its
 * files, with a bit for each node. Returns 0 if it has stopped for another reason. */
uint64_t group_other_copies(const struct group *g);
/* Passes that result to the stand-in. Until it has deleted the old files, it gives up if the group loses those copies. */
void group_rely_on_copies(struct group *g, uint64_t servers);

#endif
