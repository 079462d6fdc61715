/* Lets a node measure an outage by its own wall clock (docs/internals/decisions/0024-two-clocks.md).
 *
 * A queue group's downtime is the new leader's wall time minus that of the last entry, which another node may have
 * written. Each replica therefore stores how far its clock is ahead of the entries, and subtracts that until the group has
 * counted the downtime. The same file has the readings of a paired site's node (node/sites/standby/clock_readings.h).
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_RUNTIME_ENGINE_CLOCK_SKEW_H
#define WARREN_NODE_RUNTIME_ENGINE_CLOCK_SKEW_H

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum { CLOCK_SKEW_FRAME = 0x1c }; /* The type of a report to shard 0 of a peer: le32 0, le64 wall time in ms. */

struct engine;
struct clock_skew;

/* Blocks while it reads the shard's file. A missing or damaged file counts as no skew. */
struct clock_skew *clock_skew_open(struct engine *e);
/* Both accept NULL. Close it only when it is idle. */
bool clock_skew_idle(const struct clock_skew *s);
void clock_skew_close(struct clock_skew *s);

/* Measures the skews, and stores them if they have changed. Call it once per second. */
void clock_skew_measure(struct clock_skew *s);
/* Takes the payload of a CLOCK_SKEW_FRAME. */
void clock_skew_take_report(struct clock_skew *s, uint8_t node, struct slice report);
/* Returns the wall time for the entries of an open replica, given the node's. */
uint64_t clock_skew_correct(const struct clock_skew *s, uint32_t group, uint64_t wall_ms);

#endif
