/* Tells a walk that spans several turns whether its cursor is still valid. Thread: the topology's. */
#ifndef WARREN_ROUTER_RESTORES_H
#define WARREN_ROUTER_RESTORES_H

#include <stdint.h>

struct topology;

/* Returns how often topology_restore() has replaced this copy. Each time, the exchanges and bindings get new cursors. */
uint64_t topology_restores(const struct topology *t);

#endif
