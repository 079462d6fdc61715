/* A client that fills one exclusive or non-durable queue after another. It checks that each queue keeps its messages for
 * as long as docs/use/queues.md promises, and that it is deleted afterwards. */
#ifndef WARREN_TESTS_SIM_SWARM_TEMPORARY_H
#define WARREN_TESTS_SIM_SWARM_TEMPORARY_H

#include "tests/sim/swarm/swarm.h"

struct temporary *temporary_create(struct swarm *s, bool is_exclusive);
/* These accept NULL. */
void temporary_destroy(struct temporary *t);
void temporary_tick(struct temporary *t);
/* Returns true if the client has seen that its last queue is gone. */
bool temporary_is_done(const struct temporary *t);

#endif
