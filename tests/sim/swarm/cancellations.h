/* --scenario cancellations: clients schedule messages with keys, and replace, cancel or send them, while nodes fail. Some
 * cancellations are part of a transaction with a second Raft group, and many come just as their message is due.
 *
 * A confirmed message arrives exactly once, and not early, unless a later request may have removed it. It never arrives after a
 * confirmed cancellation, or if it was replaced in time. A cancellation is refused only if it is too late. */
#ifndef WARREN_TESTS_SIM_SWARM_CANCELLATIONS_H
#define WARREN_TESTS_SIM_SWARM_CANCELLATIONS_H

struct swarm;

/* Runs these clients by calling `tick`, and fails the run if the model does not hold. */
void cancellations_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
