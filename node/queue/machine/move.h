/* Messages on their way from one queue into another, in one step: they leave the first as dead letters do, and are sent
 * to the other until it has them, once. The leader's shell says which (node/queue/leader/move.c): only it reads contents.
 *
 * A place is a message's position in the order of deliveries: the highest priority first, then as they came. */
#ifndef WARREN_NODE_QUEUE_MOVE_H
#define WARREN_NODE_QUEUE_MOVE_H

#include "node/queue/machine/command.h"
#include "replication/store/store.h"

struct queue_machine;

enum { MOVE_PLACES_MAX = 256 /* of a command */ };
#define MOVE_PLACE_END UINT64_MAX

static inline uint64_t move_place(unsigned priority, uint64_t number)
{
    return (uint64_t)(UINT8_MAX - priority) << 56 | number;
}

static inline uint8_t move_place_priority(uint64_t place)
{
    return (uint8_t)(UINT8_MAX - (place >> 56));
}

static inline uint64_t move_place_number(uint64_t place)
{
    return place & ((UINT64_C(1) << 56) - 1);
}

/* COMMAND_MOVE, from the system and from level 3 on. Those that are not ready any more stay. */
struct command_move {
    uint64_t queue, target;
    uint32_t count;
    uint64_t places[MOVE_PLACES_MAX];
    /* From level 16 on, a `target` of 0 sends parked messages on. They need these names after their queue is deleted. */
    struct slice vhost, name;
    uint64_t vhost_id;
};
void command_move_encode(struct chunk_writer *w, const struct command_move *c);

struct waiting_message {
    uint64_t place;
    struct part content;      /* .blob NULL: it lies in a segment ... */
    struct location location; /* ... here */
};
/* Up to `count_max` messages that are ready, from *place on, which moves behind the last of them; MOVE_PLACE_END: there
 * are no more. Contents are borrowed until the next apply. Pages that are out stay out. If the index of such a page is
 * damaged, *place stops in front of it. */
size_t queue_machine_waiting(struct queue_machine *m, uint64_t queue, uint64_t *place, struct waiting_message *messages,
                             size_t count_max);
/* The place that the next message of the same priority as the waiting message at `place` will get. */
uint64_t queue_machine_tail_place(const struct queue_machine *m, uint64_t queue, uint64_t place);
/* The first place of the next lower priority, or MOVE_PLACE_END. It is the same for all places of one priority. */
uint64_t move_place_after_priority(uint64_t place);
bool queue_machine_is_waiting(const struct queue_machine *m, uint64_t queue, uint64_t place);

#endif
