/* The replicated records of the queues that shovels from an exchange declare at their sources.
 *
 * A shovel's queue outlives the shovel's worker, so the node that runs the shovel when it is deleted, if there is one,
 * cannot be relied on to delete the queue. Each source address and binding of a shovel is therefore recorded as internal
 * state before it is used. A record that no definition accounts for any more becomes a cleanup task
 * (node/sites/links/bridge/cleanup.h), and is removed when that has finished.
 *
 * Pure. Read on a shard's thread, and used on the runner's. Lifetime: a zeroed struct .. sources_close(). */
#ifndef WARREN_NODE_LINKS_RUNNER_SOURCES_H
#define WARREN_NODE_LINKS_RUNNER_SOURCES_H

#include <jansson.h>

#include "node/runtime/link_runner/plan.h"
#include "node/runtime/link_runner/uri_seal.h"

struct sources {
    json_t *
        records; /* by item name: {"static","vhost","name","queue","uri"}, and a member of `src_bindings` while bound */
    struct uri_seal seal;
    bool seals; /* The URIs of static shovels are stored encrypted. */
};

void sources_read(struct sources *s, const struct topology *t);
void sources_close(struct sources *s);

/* Sets `queue` of each shovel from an exchange, unless `cluster_id` is empty. A static shovel that has ended by itself
 * stays in the configuration, so it gets `has_ended` instead, and counts as deleted. The progress must be loaded. */
void sources_name_queues(struct plan *p, const char *cluster_id);

/* Returns a new object with the records that `shovel` needs and that are not stored, by item name. Each is the text to
 * store. */
json_t *sources_missing(const struct sources *s, const struct plan_item *shovel);

/* The same for the records of static shovels that are not encrypted with the first key. The items must be stored in order.
 * Those that are null are to be cleared. */
json_t *sources_reseal(const struct sources *s);

/* Adds a task to `tasks` for each record of one kind of shovel that is outdated. `shovels` has all shovels of that kind.
 * A task has the kind and the names of its shovel, and the record's item name as its `entry`. */
void sources_plan_cleanups(const struct sources *s, enum plan_kind kind, const struct plan *shovels,
                           struct plan *tasks);

/* Says whether a task deletes the queue. If not, it removes a binding. */
bool sources_task_deletes(const struct plan_item *task);

/* Says whether a task deletes a queue that the cluster had declared before a restore or a promotion changed its ID. */
bool sources_task_is_abandoned(const struct plan_item *task);

/* Returns the new value of the record whose task has finished, as a text to free(), or NULL if it is to be cleared. */
char *sources_after_cleanup(const struct sources *s, const struct plan_item *task);

#endif
