/* Runs the shipped memory budgets of client connections (node/runtime/shard/client_memory.c) on a simulated shard. It
 * takes the place of the few functions of node/runtime/shard that they call. */
#ifndef WARREN_TESTS_SIM_SWARM_CLIENT_HOST_H
#define WARREN_TESTS_SIM_SWARM_CLIENT_HOST_H

#include "tests/sim/swarm/swarm.h"

struct shard;

/* Returns the shard to pass to client_memory_open(). */
struct shard *client_host_create(const struct sim_shard *shard, uint64_t watermark);
/* Its clients must have been closed. */
void client_host_destroy(struct shard *host);

#endif
