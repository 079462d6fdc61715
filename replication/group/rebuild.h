/* What a replica's owner needs to know about a rebuild (rebuild.c). Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_REBUILD_H
#define WARREN_REPLICATION_GROUP_REBUILD_H

#include "replication/group/group.h"

/* After group_io.reopen, returns true if the replica is intact. The owner then opens it from its own files. */
bool group_wants_replay(const struct group *g);

#endif
