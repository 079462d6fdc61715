/* The vhost in which `warrenctl migrate` keeps its parameters, and the queues that the two-way bridge of Warren 1.2 has left
 * in stored data. Nothing empties those queues any more, so their messages stay until an operator deletes the queues or
 * that vhost (docs/operate/upgrade.md). Pure; any thread. */
#ifndef WARREN_ROUTER_MIGRATION_VHOST_H
#define WARREN_ROUTER_MIGRATION_VHOST_H

#include "router/registry.h"

struct queue_settings;

/* Its parameters hold passwords, so only administrators can use it. */
#define MIGRATION_VHOST "warren-migration"

/* Returns true if a queue of this name belongs to a bridge. No policy applies to it. Only administrators may use it, because
 * it can have the messages of all topics, and of other clients' exclusive queues. */
bool migration_holds_queue(const struct topology *t, struct slice name);

/* Removes from `settings` whatever would delete messages that a bridge has left in `queue`. */
void migration_keep_messages(const struct topology *t, const struct queue_record *queue, struct queue_settings *settings);

/* Returns whether the queue's replicas are chosen without policies. That is replicated, so an older rule holds before level 16. */
bool migration_places_queue(const struct topology *t, struct slice name);

struct registry_item;
/* Returns whether the functions above may decide otherwise when this item is created or removed. */
bool migration_depends_on(const struct registry_item *item);

#endif
