/* Gives the first vhost a storage quota while the load runs. The swarm's connections obey it as they obey a disk alarm. */
#ifndef WARREN_TESTS_SIM_SWARM_QUOTA_H
#define WARREN_TESTS_SIM_SWARM_QUOTA_H

#include "tests/sim/swarm/swarm.h"

/* Sets the plan's quota during the load, and clears it afterwards. Fails the run if it blocks another vhost. */
void swarm_quota_tick(struct swarm *s);

#endif
