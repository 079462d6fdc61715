/* A phase after the model's judgement: a crowd of stuck and greedy consumers shares one shard with small memory budgets.
 *
 * The run fails if the real heap grows by more than the budgets allow, if a consumer that reads has to wait for the
 * stuck ones, or if these do not get their messages once they read again.
 *
 * The crowd then returns as publishers that never finish their large messages, and as an application that leaks. */
#ifndef WARREN_TESTS_SIM_SWARM_OVERLOAD_H
#define WARREN_TESTS_SIM_SWARM_OVERLOAD_H

#include "tests/sim/swarm/swarm.h"

/* `tick` advances the cluster by one millisecond. */
void overload_run(struct swarm *s, void (*tick)(struct swarm *s));
/* Ends the phase early, because a node that stops or starts changes the heap. `o` may be NULL. */
void overload_interrupt(struct overload *o);

#endif
