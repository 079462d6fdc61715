/* Schedules that run beside the clients of --scenario cancellations, and share their exchange.
 *
 * Each occurrence arrives exactly once: the times that a consumer sees are an interval apart, and as many as the definition's count.
 * A deleted definition leaves no message behind. */
#ifndef WARREN_TESTS_SIM_SWARM_SCHEDULES_H
#define WARREN_TESTS_SIM_SWARM_SCHEDULES_H

#include <stdbool.h>

struct swarm;
struct schedule_load;

struct schedule_load *schedule_load_create(struct swarm *s);
/* Defines the schedules and consumes their messages. Without `is_loading`, it deletes those whose count is reached, or that have none. */
void schedule_load_tick(struct schedule_load *l, bool is_loading);
/* Returns whether all are deleted. */
bool schedule_load_is_over(const struct schedule_load *l);
/* Fails the run if the model does not hold. */
void schedule_load_destroy(struct schedule_load *l);

#endif
