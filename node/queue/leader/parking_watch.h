/* Sends parked dead letters on once they have a route, so that a dead-letter queue may be bound after its first message.
 * It does the same for half messages whose exchange was missing.
 *
 * Other parked messages wait for an operator: a later subscriber must not get a delayed message, and nobody has decided
 * the transaction of an abandoned one. Nothing here has to survive a change of leader.
 *
 * Thread: the group's shard. A zeroed watch is ready for use. */
#ifndef WARREN_NODE_QUEUE_LEADER_PARKING_WATCH_H
#define WARREN_NODE_QUEUE_LEADER_PARKING_WATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct broker;
struct host;

struct parking_watch {
    uint64_t cursor;               /* The queues with lower IDs are listed. */
    struct watched_queue *queues;  /* the parking queues of all Raft groups, because a queue can move */
    size_t count, capacity;
    size_t next;                   /* They take turns. */
    struct parking_search *search; /* of one queue, or NULL */
    uint64_t blocked_until_ms;     /* A parking queue could not be declared. Its message is tried again before this time. */
};

/* Continues the search that is running. */
void parking_watch_turn(struct host *h);
/* Starts a search if a parking queue or the topology has changed. Call it a few times a second. */
void parking_watch_tick(struct host *h);
/* Returns true if the group has no parked messages, and so needs no ticks. */
bool parking_watch_rests(const struct host *h);
/* Returns the number of parked messages in the Raft group, or 0 unless this shard leads it. */
uint64_t broker_parked_messages(const struct broker *b, uint32_t group);
/* Returns true if this shard leads the Raft group, and a message there waits for a parking queue that cannot be declared. */
bool broker_parking_is_blocked(const struct broker *b, uint32_t group);
/* Frees the watch's memory. */
void parking_watch_close(struct parking_watch *w);

#endif
