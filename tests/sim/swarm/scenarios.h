/* Scripts for sequences of events that seeds hardly ever draw (warren-sim --swarm --scenario NAME). A script runs in the healthy
 * cluster before the load begins, and fails the run if one of its steps does not occur. */
#ifndef WARREN_TESTS_SIM_SWARM_SCENARIOS_H
#define WARREN_TESTS_SIM_SWARM_SCENARIOS_H

struct plan;
struct scenario;
struct swarm;

/* Returns NULL if no scenario has this name. */
const struct scenario *scenario_find(const char *name);
/* Changes a drawn plan to the cluster that the script needs. */
void scenario_adjust_plan(const struct scenario *scenario, struct plan *plan);
/* Runs the script. It calls `tick` to let one millisecond pass. */
void scenario_run(const struct scenario *scenario, struct swarm *s, void (*tick)(struct swarm *s));

#endif
