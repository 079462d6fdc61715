/* The most recent audited events of one node, in memory. The log has all of them.
 *
 * Events of the HTTP API and events of messaging clients are kept apart, so that an application that deletes queues all
 * day cannot push out the change of a user.
 *
 * Any thread: the trail has a lock. Lifetime: audit_trail_create() .. audit_trail_destroy(). */
#ifndef WARREN_NODE_AUDIT_TRAIL_H
#define WARREN_NODE_AUDIT_TRAIL_H

#include "node/access/audit/event.h"

enum { AUDIT_TRAIL_MAX = 1000 /* events of each of the two kinds; the oldest is dropped first */ };

struct audit_trail;

/* Returns an empty trail. */
struct audit_trail *audit_trail_create(void);

/* Frees the trail and its events. */
void audit_trail_destroy(struct audit_trail *t);

/* Keeps a copy of the event. `at_ms` is the time since 1970. */
void audit_trail_add(struct audit_trail *t, const struct audit_event *e, uint64_t at_ms);

/* Calls `each` for every event, oldest first. The events are borrowed for the call. The lock is not held meanwhile. */
void audit_trail_walk(struct audit_trail *t, void (*each)(void *arg, const struct audit_event *e, uint64_t at_ms),
                      void *arg);

#endif
