/* An operator who moves queues to other Raft groups during the load: in every fourth seed without a scenario, or in
 * all with --queue-moves.
 *
 * It moves any queue of the topology, also those of the transfers, of JMS and of temporary owners. The models are told
 * nothing, because clients must notice only a pause. */
#ifndef WARREN_TESTS_SIM_SWARM_HANDOVERS_H
#define WARREN_TESTS_SIM_SWARM_HANDOVERS_H

#include "tests/sim/swarm/swarm.h"

/* This is publisher_race_move(), which the simulators without the swarm's clients do not link. */
typedef void move_race_cb(struct publisher *p, unsigned queue);

/* Call it each millisecond. */
void sim_handovers_tick(struct swarm *s, move_race_cb *race);
/* Returns true if a running node knows of a move that has not ended. */
bool sim_handovers_are_running(const struct swarm *s);
/* Returns true if a queue is frozen, or a port waits for its new group. Its clients' requests take effect late then. */
bool sim_handovers_hold_clients(const struct swarm *s);
/* Appends the number of moves to a seed's line of output, if it has any. */
void sim_handovers_summarize(const struct swarm *s, char *text, size_t text_size);
/* Returns the serial number of the queue's last move to or from this group, or 0 if the group remembers none. */
uint64_t sim_handovers_serial(const struct queue_machine *m, uint64_t queue);

#endif
