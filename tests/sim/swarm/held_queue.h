/* After an outage, a consumer waits behind a message that has expired meanwhile, and messages with a short TTL arrive. */
#ifndef WARREN_TESTS_SIM_SWARM_HELD_QUEUE_H
#define WARREN_TESTS_SIM_SWARM_HELD_QUEUE_H

struct swarm;

/* Plays this on a healthy cluster. Fails the run unless the consumer gets all new messages and not the old one. */
void held_queue_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
