/* What transactions add to COMMAND_ENQUEUE and COMMAND_SETTLE, from level 13 on. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_TRANSACTION_COMMAND_H
#define WARREN_NODE_QUEUE_TRANSACTION_COMMAND_H

#include "node/queue/machine/command.h"

/* A port sets this together with ENQUEUE_WITH_ACKS, so that a delayed message keeps that flag until it is due. */
enum { ENQUEUE_DELAYED_WITH_ACKS = 16 };

/* Added to an enum settle_outcome: the settlement is skipped if a publish of its port that is still unconfirmed is refused. */
enum { SETTLE_IF_STORED = 128 };

struct command_conditional_settle {
    struct command_settle settle; /* Its outcome is without SETTLE_IF_STORED. */
    uint64_t confirmed;           /* The refusal of any command with a higher number cancels the settlement. */
};

/* Appends the command. */
void command_conditional_settle_encode(struct chunk_writer *w, const struct command_conditional_settle *c);
/* Returns false if the payload is malformed, or is that of an ordinary settlement. */
bool command_conditional_settle_decode(struct slice payload, struct command_conditional_settle *c);

#endif
