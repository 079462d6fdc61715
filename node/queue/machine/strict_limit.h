/* What a replica adds to its limit for unacknowledged messages (window.h) when its node is about to raise the memory alarm.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_STRICT_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_STRICT_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

struct queue_machine;

/* The bits of the argument of command_unacked_limit_encode(). */
enum {
    LIMIT_MESSAGES = (1 << 24) - 1, /* the number of messages; 0: they are not limited */
    LIMIT_ALL_CLIENTS = 1 << 24,    /* The number also applies to consumers with a prefetch count, and to gets. */
    LIMIT_HALVES = 1 << 25,         /* New half messages are refused while the group has HALVES_ASSURED. */
};

enum { HALVES_ASSURED = 256 }; /* replicated behaviour */

/* Returns the number of open half messages. */
uint64_t queue_machine_open_halves(const struct queue_machine *m);
/* Returns whether a port has set LIMIT_HALVES. */
bool queue_machine_limits_halves(const struct queue_machine *m);

#endif
