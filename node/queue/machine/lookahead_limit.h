/* The memory that queues take when they look past the head of their backlog (queues/lookahead.h).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_LOOKAHEAD_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_LOOKAHEAD_LIMIT_H

#include <stdint.h>

struct queue_machine;

/* Under a limit of STATE_LOOKAHEAD (strict_limit.h), a queue with message groups looks no further once it has skipped
 * LOOKAHEAD_ASSURED ready messages of a priority. A queue with so many ready messages and LOOKAHEAD_UNACKED_ASSURED
 * unacknowledged ones delivers from no further page in the middle. */
enum { LOOKAHEAD_ASSURED = 4096, LOOKAHEAD_UNACKED_ASSURED = 32 }; /* These are replicated behaviour. */

/* Estimates the memory of the pages that a checkpoint could free: those that queues have read since the last one began, and
 * under that limit also those whose messages have been settled since. */
uint64_t queue_machine_paged_in_bytes(const struct queue_machine *m);

#endif
