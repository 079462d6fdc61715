/* COMMAND_CLOSE of a port whose client has asked for the close. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_CLOSE_COMMAND_H
#define WARREN_NODE_QUEUE_CLOSE_COMMAND_H

#include "node/queue/machine/command.h"

/* Which unacknowledged deliveries count as failed. */
enum orderly_close {
    CLOSE_FAILS_ALL = 0, /* The close was not orderly. */
    CLOSE_FAILS_NONE = 1,
    /* Each consumer's oldest, and those from a get. This is for protocols whose libraries also close in an orderly way
     * when a handler throws, so that a delivery limit still stops a poison message. */
    CLOSE_FAILS_OLDEST = 2,
};

struct command_orderly_close {
    uint8_t kind;      /* enum orderly_close */
    uint64_t received; /* The number of the last delivery that reached the session. */
};

/* Appends the command. A machine that does not know it reads an ordinary close. */
void command_orderly_close_encode(struct chunk_writer *w, const struct command_orderly_close *c);
/* Returns false if the payload is that of any other close. */
bool command_orderly_close_decode(struct slice payload, struct command_orderly_close *c);

#endif
