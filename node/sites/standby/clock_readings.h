/* What a node has measured about the other site with its own wall clock (docs/internals/standby.md#time). The engine
 * stores it, so that a restarted node need not compare its clock with that of another machine.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_SITES_STANDBY_CLOCK_READINGS_H
#define WARREN_NODE_SITES_STANDBY_CLOCK_READINGS_H

#include <stdbool.h>
#include <stdint.h>

struct standby;

/* A zeroed struct has no readings. */
struct clock_readings {
    uint64_t cut, cut_wall_ms; /* a recently released cut, and its time by the primary's clock */
    uint64_t seen_wall_ms;     /* The cut was taken no later than this, by this node's clock. */
    uint64_t peer;             /* the home ID of the other site; only shard 0 measures it */
    int64_t peer_ahead_ms;     /* that site's wall time minus this node's */
};

/* Passes in the stored readings. Call it once, before the first turn. */
void standby_load_readings(struct standby *s, const struct clock_readings *stored);
/* Renews the readings in `stored` that are outdated, and returns whether there were any. */
bool standby_renew_readings(const struct standby *s, struct clock_readings *stored);
/* Returns the other site's wall time minus this node's. A node that has never measured it uses its site's figure. */
int64_t standby_peer_ahead_ms(const struct standby *s);

#endif
