/* The places (move.h) of the messages that a message group has had to skip, lowest first.
 *
 * Places that are added in rising order share a window of 16 bytes with up to 64 neighbours. The backlog of a busy key
 * therefore takes 2 bits for each message.
 *
 * Thread: the machine's. A set begins as zeros. */
#ifndef WARREN_NODE_QUEUE_MACHINE_QUEUES_PLACE_SET_H
#define WARREN_NODE_QUEUE_MACHINE_QUEUES_PLACE_SET_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct place_window {
    uint64_t first;
    uint64_t rest; /* Bit i stands for the place `first + 1 + i`. */
};

struct place_set {
    struct place_window *windows; /* a heap by `first`; windows can overlap */
    size_t count, capacity;
};

/* The sums of all sets of a queue. */
struct place_totals {
    uint64_t places, windows;
};

/* Adds a place. If the set has it already, it may then have it twice. */
void place_set_add(struct place_set *set, struct place_totals *totals, uint64_t place);
/* Removes the lowest place, which must exist. A set that has shrunk gives memory back. */
void place_set_pop(struct place_set *set, struct place_totals *totals);
/* Removes the places for which `keeps` returns false. */
void place_set_filter(struct place_set *set, struct place_totals *totals, bool (*keeps)(void *arg, uint64_t place),
                      void *arg);
/* Frees the set, and leaves its totals as they are. */
void place_set_close(struct place_set *set);

/* Returns the lowest place, which must exist. */
static inline uint64_t place_set_first(const struct place_set *set)
{
    return set->windows[0].first;
}

#endif
