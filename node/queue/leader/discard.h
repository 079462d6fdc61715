/* Lists the messages of a Raft group that have no good copy, and discards them for an operator
 * (docs/internals/decisions/0030-discarding-damaged-messages.md).
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_DISCARD_H
#define WARREN_NODE_LEADER_DISCARD_H

#include "node/queue/machine/discard.h"
#include "replication/group/group.h"

struct broker;

struct lost_messages {
    struct content_range damaged;
    struct content_range removed; /* what a discard removes: the same, unless `is_prefix` */
    uint64_t unused_offsets;      /* of `removed`, which the stream has left out after forks */
    bool is_prefix;               /* The stream cannot have a gap there, and loses all that comes before it too. */
    uint64_t queue;               /* 0: none */
    struct slice vhost, exchange; /* of messages without a queue, if known; borrowed until the next apply */
};

/* Fills `items` with what this node's replica of `group` has found, and returns their number. That is 0 if the shard has
 * no such replica. */
size_t broker_lost_messages(struct broker *b, uint32_t group, struct lost_messages items[static GROUP_LOST_LISTED_MAX]);

/* One replica's part in an operator's request. */
struct discard_request {
    uint32_t group;
    uint64_t id; /* random, and not 0 */
    struct content_range range;
    uint64_t first_pass; /* Only repair passes from this one on count. 0 at first; broker_discard() sets it. */
    uint64_t discarded;  /* set with DISCARD_DONE and DISCARD_CLEANING */
    uint8_t node;        /* set with DISCARD_REPLICA_DOWN */
};

/* The values are sent between nodes. */
enum discard_state {
    DISCARD_WAITS,    /* The replica is verifying, or does not lead. */
    DISCARD_PROPOSED, /* A change of leader may lose the command. */
    DISCARD_CLEANING, /* The messages are removed, but the replica still lists them. */
    DISCARD_DONE,
    DISCARD_REPLICA_DOWN, /* This and the following states are the leader's refusals. */
    DISCARD_REPLICAS_CHANGE,
    DISCARD_NOT_LOST,
};

/* Takes the next step. The caller repeats it on every replica, because leadership rotates among damaged replicas. */
enum discard_state broker_discard(struct broker *b, struct discard_request *request);

/* Withholds the queued messages that have no good copy from consumers, for as long as repair passes keep finding them.
 * The leader calls it regularly. */
struct host;
void host_set_aside(struct host *h);

/* The leader cannot read a forwarded message. If no replica can, this proposes to try it again much later, so that the
 * messages behind it continue, and returns true. In `noted`, the caller keeps the number of its last such message. */
struct effect;
bool host_set_aside_forwarded(struct host *h, const struct effect *record, uint64_t *noted);

#endif
