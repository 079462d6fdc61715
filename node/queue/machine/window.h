/* A port's delivery window: the bytes that its consumers may have been sent, but not have received yet.
 *
 * It is PORT_WINDOW_BYTES until the port sets another size, for which its node has reserved memory
 * (node/queue/port/delivery_budget.h). A message far above that size then waits until the port has answered an
 * EFFECT_WINDOW with a new window. A queue that is about to lose a message to its length limit or to a TTL can still use
 * the default size, unless the port is paused.
 *
 * Thread: any. */
#ifndef WARREN_NODE_QUEUE_MACHINE_WINDOW_H
#define WARREN_NODE_QUEUE_MACHINE_WINDOW_H

#include "node/queue/machine/command.h"

struct command_window {
    uint32_t bytes;
    bool is_paused;
};

/* Appends COMMAND_WINDOW. `bytes` must not be 0. */
void command_window_encode(struct chunk_writer *w, struct command_window window);

/* COMMAND_WINDOW can also carry a limit (strict_limit.h). Consumers without a prefetch count then wait on every port of the
 * group that holds so many unacknowledged messages. A queue with 16 times as many delayed retries only redelivers. */

struct queue_machine;
/* Returns the number of unacknowledged messages in the group. Call it on the machine's thread. */
uint64_t queue_machine_unacked(const struct queue_machine *m);
/* The same for the messages that wait for a delayed retry. */
uint64_t queue_machine_retries(const struct queue_machine *m);
/* Returns the memory of the index pages in which only a few messages of either kind are left, as of the last checkpoint. */
uint64_t queue_machine_sparse_page_bytes(const struct queue_machine *m);

#endif
