/* The verbs of half messages that only a salvage writes, from feature level 14 on. They continue enum half_verb.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_HALF_SALVAGE_H
#define WARREN_NODE_QUEUE_HALF_SALVAGE_H

#include "node/queue/machine/command.h"

enum {
    /* Replaces a commit that cannot be proven. It works like HALF_WAIT, but the message must not be discarded for want of
     * an answer. The transaction gets the most status checks that there can be. Without a check queue or a dead-letter
     * exchange, it stays open until somebody decides it. */
    HALF_DOUBT = HALF_WAIT + 1,
    /* Works like HALF_KEEP, but ignores the limits, because transactions that had ended may be open now. */
    HALF_REOPEN,
};

/* Returns whether a command with this verb carries the message and its settings. */
static inline bool half_verb_opens(uint8_t verb)
{
    return verb == HALF_KEEP || verb == HALF_REOPEN;
}

#endif
