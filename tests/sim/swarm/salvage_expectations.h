/* Tells the model what a salvage may change (docs/concepts.md). Only the damaged Raft group's messages are affected. */
#ifndef WARREN_TESTS_SIM_SWARM_SALVAGE_EXPECTATIONS_H
#define WARREN_TESTS_SIM_SWARM_SALVAGE_EXPECTATIONS_H

#include "node/runtime/recovery/salvage_internal.h"
#include "tests/sim/swarm/swarm.h"

/* `intact` has examined the data before `group` lost its entry at `lost` in the remains, and `done` has salvaged it.
 * Writes to the disk that `intact` only reads, which must be a copy. */
void salvage_note_expectations(struct swarm *s, struct salvage *intact, const struct salvage *done, uint32_t group,
                               size_t lost);

#endif
