/* Lists the Kafka consumer groups of a Raft group, for operators and for the leader.
 *
 * Thread: the machine's. Everything is borrowed until the next entry is applied. */
#ifndef WARREN_NODE_QUEUE_KAFKA_GROUPS_H
#define WARREN_NODE_QUEUE_KAFKA_GROUPS_H

#include "base/sorted_set.h"
#include "node/queue/machine/kafka_group_command.h"

struct queue_machine;
struct kafka_group;

struct kafka_group_stat {
    struct slice vhost;
    uint64_t vhost_id;
    struct kafka_group_summary summary;
    int32_t generation;
    uint32_t member_count;
};

typedef void kafka_group_visitor(void *arg, const struct kafka_group *group, const struct kafka_group_stat *stat);

/* Calls `visit` for each group, including those of deleted vhosts that have not been removed yet. */
void queue_machine_visit_kafka_groups(const struct queue_machine *m, kafka_group_visitor *visit, void *arg);

/* These read the item at `cursor`, which starts zeroed, and return false at the end. Offsets are ordered by topic and
 * partition, and include those of deleted streams that have not been removed yet. */
bool kafka_group_next_member(const struct kafka_group *g, struct sorted_cursor *cursor,
                             struct kafka_group_member *member);
bool kafka_group_next_offset(const struct kafka_group *g, struct sorted_cursor *cursor,
                             struct kafka_group_offset *offset);

/* Returns the bytes that the members of all groups take, including their assignments. It is 0 without members. */
uint64_t queue_machine_kafka_member_bytes(const struct queue_machine *m);

/* Returns the ID of the next stream for which a group has an offset, in any order, or 0. `cursor` starts at 0. */
uint64_t queue_machine_next_kafka_stream(const struct queue_machine *m, size_t *cursor);
/* Returns the ID of the Raft group's last fork (fork_point.h), or 0. */
uint64_t queue_machine_fork_id(const struct queue_machine *m);

#endif
