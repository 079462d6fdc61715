/* The memory that queues take when they look past the head of their backlog (queues/lookahead.h).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MACHINE_LOOKAHEAD_LIMIT_H
#define WARREN_NODE_QUEUE_MACHINE_LOOKAHEAD_LIMIT_H

#include <stdint.h>

struct queue_machine;

/* The last bit of the argument of command_unacked_limit_encode(), too large for the enum in strict_limit.h. A queue with
 * message groups looks no further once it has skipped LOOKAHEAD_ASSURED ready messages of a priority. A queue with so many
 * ready messages and LOOKAHEAD_UNACKED_ASSURED unacknowledged ones delivers from no further page in the middle. */
#define LIMIT_LOOKAHEAD (UINT32_C(1) << 31)

enum { LOOKAHEAD_ASSURED = 4096, LOOKAHEAD_UNACKED_ASSURED = 32 }; /* These are replicated behaviour. */

/* Estimates the memory of the queues that LIMIT_LOOKAHEAD would stop. Replicas may differ in it. */
uint64_t queue_machine_lookahead_bytes(const struct queue_machine *m);
/* Estimates the memory of the pages that a checkpoint could free: those that queues have read since the last one began, and
 * under LIMIT_LOOKAHEAD also those whose messages have been settled since. */
uint64_t queue_machine_paged_in_bytes(const struct queue_machine *m);

#endif
