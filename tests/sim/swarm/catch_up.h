/* Follows the replicas that are receiving a snapshot, for the check in catch_up.c. */
#ifndef WARREN_TESTS_SIM_SWARM_CATCH_UP_H
#define WARREN_TESTS_SIM_SWARM_CATCH_UP_H

struct swarm;

/* Notes the queues that have left such a replica through its own log. Call it after each tick of the nodes. */
void catch_up_tick(struct swarm *s);

#endif
