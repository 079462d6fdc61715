/* For each Raft group, its queues in the order in which they were last created or changed. A reader that keeps a cursor
 * thus meets only the queues whose settings may differ from those that it has seen. A queue is listed once, so nothing
 * grows while nobody reads.
 *
 * This is not replicated state: copies of the topology may list more queues than have changed, and in different orders.
 * Pure. Thread: the topology's. */
#ifndef WARREN_ROUTER_QUEUE_CHANGES_H
#define WARREN_ROUTER_QUEUE_CHANGES_H

#include "router/registry.h"

/* Returns the group's next queue and advances the cursor, or returns NULL if there is none for now. The cursor 0 yields all
 * queues of the group. The record is borrowed until the next topology_apply(). */
const struct queue_record *queue_changes_next(struct topology *t, uint32_t group, uint64_t *cursor);

/* Returns a number that grows whenever a queue leaves the group, and whenever all queues count as changed. */
uint64_t queue_changes_departures(const struct topology *t, uint32_t group);

/* --- For the router. The caller of the notes also calls policy_changed_for_noted(). --- */

struct queue_entry;

void queue_changes_open(struct topology *t);
void queue_changes_close(struct topology *t);
/* Keeps the cursors of readers valid when `t` has replaced the contents of `old`. */
void queue_changes_continue(struct topology *t, const struct topology *old);

/* Call these when a queue enters or leaves the group in its record. */
void queue_changes_add(struct topology *t, struct queue_entry *q);
void queue_changes_remove(struct topology *t, struct queue_entry *q);

/* Notes a queue of this topology, or nothing for NULL. */
void queue_changes_note(struct topology *t, const struct queue_record *queue);
/* Notes the queues that this policy of the registry may match. */
void queue_changes_note_policy(struct topology *t, const struct registry_item *policy);
/* Notes all queues, without visiting them. */
void queue_changes_note_all(struct topology *t);

#endif
