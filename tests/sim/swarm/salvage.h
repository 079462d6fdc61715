/* The scenario "salvage": a single node under load loses an entry of its log, and the shipped code salvages the rest. */
#ifndef WARREN_TESTS_SIM_SWARM_SALVAGE_H
#define WARREN_TESTS_SIM_SWARM_SALVAGE_H

#include "tests/sim/swarm/swarm.h"

/* Leaves one node and no other faults, and keeps the features and the load. */
void plan_for_salvage(struct plan *plan);
/* Applies load, and then damages and salvages the log. The run continues as usual. */
void salvage_scenario_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
