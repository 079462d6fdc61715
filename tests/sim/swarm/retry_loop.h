/* An outage of services whose dead letters fill a small disk.
 *
 * A backlog expires into a fan-out. Each service rejects its messages to a retry queue, which returns them, and the cluster
 * may restart meanwhile. When the services work again, each must receive every message, and the alarm must end,
 * within a minute. */
#ifndef WARREN_TESTS_SIM_SWARM_RETRY_LOOP_H
#define WARREN_TESTS_SIM_SWARM_RETRY_LOOP_H

struct swarm;

/* Plays the outage on a cluster whose other clients have finished, and fails the run if it does not drain. */
void retry_loop_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
