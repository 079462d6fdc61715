/* Groups of the consumer protocol (KIP-848), in which the broker assigns the partitions (decision 76).
 *
 * Each partition has an owner, which may read it, and a target, which the assignor has chosen. It passes to the target only
 * after the owner has given it up or left. Members of the classic protocol can belong to such a group too. */
#ifndef WARREN_NODE_QUEUE_KAFKA_OWNERSHIP_H
#define WARREN_NODE_QUEUE_KAFKA_OWNERSHIP_H

#include "node/formats/kafka/assignment.h"
#include "node/queue/machine/kafka/private.h"

enum { KAFKA_TOPIC_OVERHEAD = 128, KAFKA_PARTITION_BYTES = 128 }; /* They count among the bytes of the members. */
enum { KAFKA_SINCE_FORMER_TOPIC = INT32_MAX }; /* The owner got the partition before its topic was deleted. */

struct kafka_partition {
    struct kafka_member *owner, *target; /* may be NULL */
    int32_t since;                       /* the owner's epoch when it got the partition */
    bool is_revoked;                     /* The owner has been told to give it up. */
    bool is_reported;                    /* only while a member is reconciled */
};

struct kafka_assigned_topic {
    struct slice name;
    uint64_t stream;  /* of partition 0. It changes when the topic is created again. */
    uint32_t present; /* The partitions from here on do not exist any more, but may still have an owner. */
    uint32_t count;
    uint64_t last_stream; /* No lookup has seen a stream with a higher ID. */
    struct kafka_partition *partitions;
    struct buf subscribers; /* pointers to members, only while the assignor runs */
};

/* Walks all partitions of a group. `topic` is declared too. */
// NOLINTBEGIN(bugprone-macro-parentheses): The arguments are part of declarations.
#define KAFKA_FOR_PARTITIONS(topic, p, g)                 \
    KAFKA_FOR(kafka_assigned_topic, topic, &(g)->topics) \
        for (struct kafka_partition *p = topic->partitions; p < topic->partitions + topic->count; p++)
// NOLINTEND(bugprone-macro-parentheses)

/* --- ownership.c --- */

/* Returns the bytes that kafka_topic_update() would add. */
int64_t kafka_topic_growth(const struct kafka_group *g, const struct kafka_resolved_topic *resolved);
/* Records what the topology says about a topic. Returns whether anything has changed. */
bool kafka_topic_update(struct kafka_group *g, const struct kafka_resolved_topic *resolved);
/* Returns whether the partition's owner is reading a deleted topic of the same name. Commits name no topic ID, so such a
 * position would make the group skip records of the new topic. */
bool kafka_offset_is_obsolete(const struct kafka_group *g, const struct kafka_group_offset *offset);
/* Returns the position of the next one. */
struct sorted_cursor kafka_topic_destroy(struct kafka_group *g, struct kafka_assigned_topic *topic);
int64_t kafka_topic_bytes(struct slice name, uint32_t partitions);
/* These return NULL if the group does not assign it. */
struct kafka_assigned_topic *kafka_topic_of(const struct kafka_group *g, struct slice name);
struct kafka_partition *kafka_partition_of(const struct kafka_group *g, struct slice topic, uint32_t partition);

/* Raises the group's epoch, and gives it to the member. */
void kafka_member_advance(struct kafka_group *g, struct kafka_member *member);
/* Frees the member's revoked partitions that are not in `owned`, or with `frees_any` all that are not. Returns whether
 * there were any. */
bool kafka_member_give_up(struct kafka_group *g, const struct kafka_member *member, struct kafka_assignment owned,
                          bool frees_any);
/* Revokes what the member has to give up, and gives it the free partitions of its target as of the epoch `since`.
 * Returns whether it has revoked any, and sets `has_gained` if it has given any. */
bool kafka_member_reconcile(struct kafka_group *g, struct kafka_member *member, int32_t since, bool *has_gained);
/* Limits the time in which the member has to give partitions up. Returns whether its assignment has to change. */
bool kafka_member_watch(const struct kafka_call *call, struct kafka_member *member);
/* Derives the group's state, and each member's rank, assignment and target. Call it after every change. */
void kafka_group_derive(struct kafka_group *g);

/* --- assignors.c --- */

/* Chooses the targets of all partitions, and forgets the topics that nobody needs. */
void kafka_group_assign(struct kafka_group *g);

#endif
