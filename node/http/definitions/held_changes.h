/* The queues and bindings of an import that must appear together with its policies. Before the policies, a new dead-letter
 * queue would get messages under its old limits. After them, the first dead letters would find no queue.
 *
 * Each change is checked when it is added, so the import knows whether it can complete the destinations.
 * import_steps.h bounds their number.
 *
 * Thread: the request's. Lifetime: held_changes_open() .. held_changes_close(). */
#ifndef WARREN_NODE_HTTP_DEFINITIONS_HELD_CHANGES_H
#define WARREN_NODE_HTTP_DEFINITIONS_HELD_CHANGES_H

#include "node/http/state/items.h"
#include "node/http/state/lanes.h"

struct held_changes;

/* Returns an empty list that acts as the request's caller, and reports each change to `result`. */
struct held_changes *held_changes_open(struct request *r, lanes_result *result, void *arg);

/* Holds the declaration of a queue, its new arguments or a binding, or reports its refusal. The arguments are those of lanes_submit(). */
void held_changes_add(struct held_changes *h, const char *what, struct slice name, struct slice vhost,
                      const struct change *change, struct buf arguments);

/* Like items_set_together() for policies of one vhost. The held changes of that vhost become part of the same step. */
void held_changes_commit(struct held_changes *h, struct item_update *policies, size_t count);

/* Carries out the changes that are still held, and frees the list. */
void held_changes_close(struct held_changes *h);

#endif
