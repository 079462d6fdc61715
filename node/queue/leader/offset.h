/* Sets the offset that a log keeps for the readers of a name, without being one of them.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_OFFSET_H
#define WARREN_NODE_LEADER_OFFSET_H

#include "base/slice.h"

struct broker;

/* False: this node does not lead the group, or the log is gone. True: it is proposed; a change of leader may lose it, so
 * look whether it came true (queue_machine_log_names()). */
bool broker_set_offset(struct broker *b, uint32_t group, uint64_t queue, struct slice name, uint64_t offset);
/* The same, but deletes the stored offset of that name, or else the publisher reference. It has no effect before feature
 * level 16. */
bool broker_delete_log_name(struct broker *b, uint32_t group, uint64_t queue, struct slice name, bool is_offset);

#endif
