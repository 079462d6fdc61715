/* The scenario `full-rebuild`: a replica fills most of a small disk and breaks, and its Raft group has no majority without it.
 * The group must serve again without an operator, and no disk may fall below its bound. */
#ifndef WARREN_TESTS_SIM_SWARM_FULL_REBUILD_H
#define WARREN_TESTS_SIM_SWARM_FULL_REBUILD_H

#include "tests/sim/swarm/swarm.h"

/* Gives the plan two servers with small disks and a witness, and forbids degraded mode. */
void full_rebuild_adjust_plan(struct plan *plan);
/* Runs the script. It calls `tick` to let one millisecond pass. */
void full_rebuild_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
