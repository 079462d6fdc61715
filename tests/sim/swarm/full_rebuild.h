/* The scenario `full-rebuild`: a replica fills most of a small disk and breaks, and its Raft group has no majority without it.
 * In `outdated-copy`, such a replica misses a purge and a new backlog instead, which fits only in place of the old one. The
 * replica must be current again without an operator, and no disk may fall below its bound. */
#ifndef WARREN_TESTS_SIM_SWARM_FULL_REBUILD_H
#define WARREN_TESTS_SIM_SWARM_FULL_REBUILD_H

#include "tests/sim/swarm/swarm.h"

/* Gives the plan small disks, and three servers or else two and a witness without degraded mode. */
void full_rebuild_adjust_plan(struct plan *plan, bool has_witness);
/* Runs `full-rebuild` if the plan has a witness, and otherwise `outdated-copy`. It calls `tick` to let one millisecond pass. */
void full_rebuild_run(struct swarm *s, void (*tick)(struct swarm *s));

#endif
