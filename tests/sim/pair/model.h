/* What the swarm's model needs in addition when clients move to another cluster. It includes nothing of the broker. */
#ifndef WARREN_TESTS_SIM_PAIR_MODEL_H
#define WARREN_TESTS_SIM_PAIR_MODEL_H

#include "tests/sim/swarm/model.h"

/* When a cut was taken. It includes what clients had seen before `from_ms`, and nothing that they sent after `until_ms`. */
struct cut_time {
    uint64_t from_ms, until_ms;
};

/* The clients have left their cluster, and continue with one that has all its state. */
void model_note_switchover(struct history *h);
/* The clients have left their cluster, and continue with one that has its state at the cut. Takes back everything in the
 * history that came later, so the swarm's model expects again the messages that were acked since. */
void model_note_fork(struct history *h, struct cut_time cut);

/* A message that both clusters deliver from the same queue must be flagged as redelivered by the second. */
bool model_check_flags(const struct history *h, struct finding *finding);

#endif
