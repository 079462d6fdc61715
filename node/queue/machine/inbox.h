/* The target's side of the forwarding protocol (docs/internals/forwarding.md). For each source group a target remembers one
 * number: that of the last message it has taken. It remembers no refusals.
 *
 * Thread: the machine's. A zeroed inbox is empty. */
#ifndef WARREN_NODE_QUEUE_INBOX_H
#define WARREN_NODE_QUEUE_INBOX_H

#include "node/queue/machine/effect.h"
#include "node/queue/machine/forward_command.h"

struct queue_machine;

struct inbox {
    struct inbox_source {
        uint32_t group;
        uint64_t taken;
    } * sources;
    size_t count;
};

void inbox_close(struct inbox *inbox);

/* Applies COMMAND_FORWARD and replies with an EFFECT_FORWARDED for each target.
 * The messages borrow their contents from `chunk`. */
void inbox_receive(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects);

void inbox_encode(const struct inbox *inbox, struct buf *b);
void inbox_decode(struct inbox *inbox, struct reader *r); /* fails `r` if the bytes are damaged */

#endif
