/* What a replica knows about its group's elapsed time (clock.c). Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_CLOCK_H
#define WARREN_REPLICATION_GROUP_CLOCK_H

#include "replication/group/group.h"

/* Returns false if the replica has received no time since it was opened, so that it would lead as after an outage. */
bool group_clock_runs(const struct group *g);
/* If the replica leads, its next entry gets the flag of replication/entry_rollback.h. That happens once in a term. */
void group_note_rollback(struct group *g);

#endif
