/* The write-ahead log on a short disk. Thread: the log's. */
#ifndef WARREN_REPLICATION_LOG_ROOM_H
#define WARREN_REPLICATION_LOG_ROOM_H

#include "replication/log/log.h"

/* Returns whether the log avoids allocation, and the group's entries keep a file other than the newest in use. */
bool log_needs_space_of(const struct log *log, uint32_t group);

/* Returns whether the log avoids allocation, and this entry keeps more than its two newest files in use. */
bool log_needs_space_of_entry(const struct log *log, uint32_t group, uint64_t index);

/* Returns how many Raft groups can share the log. */
uint32_t log_group_count(const struct log *log);

#endif
