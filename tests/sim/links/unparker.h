/* An operator who sends on the parked messages of a site, once nothing makes them undeliverable any more. */
#ifndef WARREN_TESTS_SIM_LINKS_UNPARKER_H
#define WARREN_TESTS_SIM_LINKS_UNPARKER_H

#include "node/queue/leader/move.h"
#include "tests/sim/swarm/swarm.h"

/* It starts zeroed, and owns nothing. */
struct unparker {
    struct mover mover; /* Its queue is 0 between two attempts. */
    uint64_t term, deadline_ms;
    uint64_t sent_on;
};

/* Continues the attempt that is under way, or begins one with the first parking queue that has messages. */
void unparker_tick(struct unparker *u, struct swarm *cluster);

#endif
