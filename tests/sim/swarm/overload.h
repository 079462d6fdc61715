/* A phase after the model's judgement: a crowd of stuck and greedy consumers shares one shard with small memory budgets.
 *
 * The run fails if the real heap grows by more than the budgets allow, if a consumer that reads has to wait for the
 * stuck ones, or if these do not get their messages once they read again.
 *
 * The crowd then returns as publishers that never finish their large messages, and as an application that leaks. */
#ifndef WARREN_TESTS_SIM_SWARM_OVERLOAD_H
#define WARREN_TESTS_SIM_SWARM_OVERLOAD_H

#include "tests/sim/swarm/swarm.h"

/* What the parts in pressure.h have reached. */
struct overload_counts {
    unsigned filed, closed_for_damage, closed_for_disk; /* connections with temporary files */
    unsigned transactions, prefetches;                  /* clients that were refused or limited */
    unsigned halves;                                    /* at which a Raft group has refused more */
};

/* `tick` advances the cluster by one millisecond. */
struct overload_counts overload_run(struct swarm *s, void (*tick)(struct swarm *s));
/* Ends the phase early, because a node that stops or starts changes the heap. `o` may be NULL. */
void overload_interrupt(struct overload *o);
/* Appends the counts to `text`, if there are any. */
void overload_summarize(struct overload_counts counts, char *text, size_t text_size);

#endif
