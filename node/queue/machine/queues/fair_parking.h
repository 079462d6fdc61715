/* A lane whose next messages all belong to busy message groups leaves the turns, and is parked at each of those groups.
 * groups.c ranks its groups by their first parked lanes, so it finds the one lane that may have the next turn without
 * visiting the others. Parking changes no delivery, and is not replicated.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_FAIR_PARKING_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_FAIR_PARKING_H

#include "node/queue/machine/queues/fair_lanes.h"

/* A lane's place at one message group. */
struct fair_wait {
    struct fair_lane *lane;
    uint64_t group;
    size_t at;
};

/* The lanes that are parked at a message group, as a heap. */
struct fair_waiters {
    struct fair_wait **items;
    size_t count, capacity;
};

/* Parks a lane at `count` different groups, all of which are busy. */
void fair_park(struct queue *q, struct fair_lane *lane, const uint64_t *groups, unsigned count);
/* Returns a parked lane to the turns. Call it before the lane's rank or its next messages change. */
void fair_unpark(struct queue *q, struct fair_lane *lane);
/* Takes any queue. */
void fair_unpark_all(struct queue *q);

/* Orders by priority, and then by turn. */
static inline bool fair_wait_precedes(const struct fair_wait *a, const struct fair_wait *b)
{
    if (a->lane->level != b->lane->level) return a->lane->level > b->lane->level;
    return fair_lane_rank(a->lane) < fair_lane_rank(b->lane);
}

/* groups.c: returns the waiters of a group that is busy or has some. Call groups_refile() after changing them. */
struct fair_waiters *groups_waiters(struct queue *q, uint64_t key);
void groups_refile(struct queue *q, uint64_t key);

#endif
