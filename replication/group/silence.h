/* How long a member that is cut off can go without noticing. Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_SILENCE_H
#define WARREN_REPLICATION_GROUP_SILENCE_H

#include <stdint.h>

struct group;

/* For the leader: returns the latest group_heartbeat_due_ms() of a member that has been cut off since `cut_ms` or
 * earlier. It assumes that the member has the same timer settings. */
uint64_t group_silence_noticed_ms(const struct group *g, uint64_t cut_ms);

#endif
