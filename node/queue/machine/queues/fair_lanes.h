/* The state behind fair.h, which only the `fair` files use. */
#ifndef WARREN_NODE_QUEUE_QUEUES_FAIR_LANES_H
#define WARREN_NODE_QUEUE_QUEUES_FAIR_LANES_H

#include "node/queue/machine/fair_keys.h"
#include "node/queue/machine/queues/fair_ranges.h"
#include "node/queue/machine/queues/private.h"

/* The tags from TAG_FIRST_OWN on come from the hash of a key. No slot has TAG_EARLIER: see `tagged_from`. */
enum { TAG_EARLIER = 1, TAG_NO_KEY = 2, TAG_FIRST_SHARED = 3, TAG_FIRST_OWN = TAG_FIRST_SHARED + FAIR_SHARED_LANES };

enum fair_order { ORDER_TURN, ORDER_MESSAGES, ORDER_BYTES, ORDER_COUNT };

/* A lane exists while it has a message in any state. */
struct fair_lane {
    uint64_t waits_since; /* its priority's `deliveries` when it was last served, or got a ready message */
    uint64_t ticket;      /* drawn at the same time; it breaks ties */
    uint64_t unacked;
    uint64_t away; /* unacknowledged messages, and those that wait for a retry */
    uint64_t ready, ready_bytes;
    size_t at[ORDER_COUNT];    /* its indexes in the heaps, plus 1; 0 if it is not there */
    struct fair_ranges ranges; /* They contain all its ready messages. Replicas need not have the same. */
    struct list link;
    uint64_t hash;           /* of the whole key */
    struct fair_wait *waits; /* NULL unless it is parked (fair_parking.h) */
    unsigned wait_count;
    uint32_t tag;
    uint8_t level, name_size;
    uint8_t name[FAIR_NAME_MAX];
};

/* Lanes that have ready messages. */
struct fair_heap {
    struct fair_lane **items;
    size_t count, capacity;
};

__extension__ typedef unsigned __int128 fair_rank __attribute__((aligned(8))); /* See base/mem_owner.h. */

/* The lanes that have ready messages and are not parked, as a heap. */
struct fair_turns {
    struct fair_turn {
        fair_rank rank;
        struct fair_lane *lane;
    } * items;
    size_t count, capacity;
};

struct fair_level {
    uint64_t tagged_from; /* Messages with lower numbers belong to TAG_EARLIER, whatever their tags are. */
    uint64_t deliveries;
    struct fair_turns turns;
};

struct fair {
    struct buf header;
    struct map_u64 by_tag;
    struct fair_lane *recent; /* It saves most lookups, because events come in pairs. It may be NULL. */
    struct list lanes;        /* in the order of their creation */
    struct fair_level *levels;
    size_t level_count;
    uint64_t tickets;
    uint64_t drops_entry, drops; /* how many messages drop-head has removed in that entry, less the arrivals */
    struct fair_heap by_messages, by_bytes; /* the largest first */
    bool ranks_sizes;                       /* Those two heaps are kept only once drop-head has needed them. */
    /* A salvaged index had wrong tags (page_salvage.h). Nothing is counted until the next search calls fair_reset(). */
    bool is_damaged;
};

/* Creates `q->fair` without lanes. */
void fair_open(struct queue *q);
/* Starts again, with all queued messages in TAG_EARLIER. */
void fair_reset(struct queue *q);
/* Returns the state of a priority, which is created if necessary. */
struct fair_level *fair_level(struct fair *f, uint8_t level);
/* Returns NULL if there is no such lane. */
struct fair_lane *fair_lane_find(const struct fair *f, uint8_t level, uint32_t tag);
/* Creates an empty lane. Give it a message, and call fair_lane_update(). */
struct fair_lane *fair_lane_create(struct fair *f, uint8_t level, uint32_t tag);
/* Moves a lane within the heaps after a change. Frees it if it has no messages. */
void fair_lane_update(struct fair *f, struct fair_lane *lane);

/* Adds, moves or removes the lane, as its state requires. */
void fair_turns_update(struct fair_turns *turns, struct fair_lane *lane);

/* The lowest rank has the next turn. A lane's rank does not grow while it waits, and a lane that is served gets at least
 * the current number of deliveries as its rank. That bounds the wait. */
static inline fair_rank fair_lane_rank(const struct fair_lane *lane)
{
    return (fair_rank)(lane->waits_since + lane->unacked * FAIR_TURNS_PER_UNACKED) << 64 | lane->ticket;
}

#endif
