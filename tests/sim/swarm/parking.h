/* An operator who looks after the parking queues (router/parking.h) of the plan's queues and exchanges.
 *
 * It sends their messages on now and then, and once more when the drain has repaired every route. It then deletes those
 * that are still parked, and records in the history where it found each one. The model accepts no other end of a message
 * that only a default would have discarded. If sending them on does not end a disk alarm, it deletes them earlier. */
#ifndef WARREN_TESTS_SIM_SWARM_PARKING_H
#define WARREN_TESTS_SIM_SWARM_PARKING_H

#include "tests/sim/swarm/swarm.h"

struct parking_client *parking_client_create(struct swarm *s);
void parking_client_destroy(struct parking_client *p);
void parking_client_tick(struct parking_client *p);
/* Appends the numbers of messages that were sent on and that stayed, unless both are 0. */
void parking_client_summarize(const struct parking_client *p, char *text, size_t text_size);

#endif
