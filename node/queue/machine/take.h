/* Deletes, moves or replaces single messages that an operator has chosen. From feature level 10 on.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_TAKE_H
#define WARREN_NODE_QUEUE_TAKE_H

#include "node/queue/machine/effect.h"
#include "node/queue/machine/move.h"

enum { TAKE_MESSAGES_MAX = 100, TAKE_OUTCOMES_KEPT = 32 };

/* The target with which a salvage deletes a message whose dead letter has arrived. From feature level 14 on. */
#define TAKE_DEAD_LETTERED UINT64_MAX

/* COMMAND_TAKE, from the system. */
struct command_take {
    uint64_t request; /* a random number other than 0, by which the leader finds the outcome */
    uint64_t queue;
    uint32_t count;
    struct taken_message {
        uint64_t place;  /* as in move.h */
        uint64_t target; /* 0: delete it */
    } messages[TAKE_MESSAGES_MAX];
    /* From level 16 on, and only for one message that is moved: the encoded content that its target gets in its place. */
    struct slice replacement;
};

enum take_result { TAKE_DONE, TAKE_GONE, TAKE_UNACKED };

struct take_outcome {
    uint64_t request;
    uint8_t results[TAKE_MESSAGES_MAX]; /* enum take_result */
};

void command_take_encode(struct chunk_writer *w, const struct command_take *c);
void take_apply(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects);
/* Returns NULL unless the request is among the last ones that this replica has applied. Borrowed until the next entry. */
const struct take_outcome *queue_machine_take_outcome(const struct queue_machine *m, uint64_t request);

#endif
