/* Teams: readers of a log that share a name (single active consumer of the stream protocol). One of them is active, the
 * others wait; who is it is part of the group's state, so no two are at once, whatever node they came by.
 *
 *     JOIN --> waiting --> EFFECT_ACTIVATE 1 --> active --> EFFECT_ACTIVATE 0 --> stopping --> LEAVE, stays --> waiting
 *
 * The active one is told to stop only when the turn is another's by place: readers of a partition of a super stream share
 * its partitions, the n-th of them having every n-th. The next one's turn comes when it has said that it has stopped, or is
 * gone.
 *
 * Pure. Thread: the machine's. Lifetime: a member leaves with its port; a team goes with its last member, or its log. */
#ifndef WARREN_NODE_QUEUE_TEAM_H
#define WARREN_NODE_QUEUE_TEAM_H

#include "base/err.h"
#include "base/fiber.h"
#include "base/list.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"

/* COMMAND_TEAM_JOIN: replied. */
struct command_join {
    uint64_t queue;
    uint32_t reader;   /* the port's number for it, above 0 */
    uint32_t place;    /* of the log among those of its super stream, from 1 on; 0: it is in none */
    struct slice name; /* of the team, in this log */
};
void command_join_encode(struct chunk_writer *w, const struct command_join *c);
bool command_join_decode(struct slice payload, struct command_join *c);

/* COMMAND_TEAM_LEAVE: not replied. */
struct command_leave {
    uint32_t reader;
    bool stays; /* it was told to stop, and has: it waits for its turn again */
};
void command_leave_encode(struct chunk_writer *w, const struct command_leave *c);
bool command_leave_decode(struct slice payload, struct command_leave *c);

#endif
