/* Link credit: a consumer that attaches with ATTACH_CREDIT gets only as many deliveries as it has asked for. Its credit
 * is replicated, so a new leader continues with it. Messages stay in the queue until there is credit for them.
 *
 * From feature level 11 on. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_CREDIT_H
#define WARREN_NODE_QUEUE_CREDIT_H

#include "node/queue/machine/command.h"

/* Replaces the consumer's credit, and any drain that has not finished. It is answered with EFFECT_CREDIT. */
struct command_credit {
    uint32_t consumer;
    uint32_t request; /* Chosen by the session, above 0. The answer repeats it. */
    /* The number of deliveries since the attach at which the consumer gets no more. Being absolute, it counts those
     * that are still on their way. A limit below the deliveries already made means no credit. */
    uint64_t limit;
    bool drain; /* Delivers what is ready, gives up the remaining credit, and only then answers. */
};

void command_credit_encode(struct chunk_writer *w, const struct command_credit *c);

#endif
