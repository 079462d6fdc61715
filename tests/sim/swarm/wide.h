/* A fan-out to many queues without consumers, on disks that hold only one copy of it for each Raft group.
 *
 * After the load, another program takes every free byte of all disks, and the cluster may be restarted. The disks stay full
 * until the client has checked, purged and deleted all its queues. All functions but wide_create() accept NULL. */
#ifndef WARREN_TESTS_SIM_SWARM_WIDE_H
#define WARREN_TESTS_SIM_SWARM_WIDE_H

#include <stdbool.h>

enum { WIDE_MESSAGES = 8, WIDE_BODY_BYTES = 4000, WIDE_QUEUE_BYTES = 1000 /* for a queue's definition and index */ };

struct swarm;

struct wide *wide_create(struct swarm *s);
void wide_destroy(struct wide *w);
void wide_tick(struct wide *w);
/* Returns whether the client has finished the work of the current phase. */
bool wide_is_done(const struct wide *w);

#endif
