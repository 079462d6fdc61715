/* COMMAND_SCHEDULED asks whether delayed messages wait for a queue or in an exchange. Feature level 16.
 *
 * Such messages are in the home group of their exchange, so the group of a queue cannot tell whether the queue is empty. A
 * conditional deletion asks here first. The reply is REPLY_NOT_EMPTY or REPLY_OK.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_SCHEDULED_H
#define WARREN_NODE_QUEUE_SCHEDULED_H

#include "node/queue/machine/command.h"

/* All names have at most 255 bytes. */
struct command_scheduled {
    struct slice vhost;
    struct slice exchange;
    struct slice queue; /* It counts only for the default exchange, whose name is empty. */
};

/* Appends the command. */
void command_scheduled_encode(struct chunk_writer *w, const struct command_scheduled *c);
/* Returns false if the payload is malformed. `c` borrows from it. */
bool command_scheduled_decode(struct slice payload, struct command_scheduled *c);

#endif
