/* Removes what a shovel from an exchange has left at its source: the queue of a deleted shovel, or the binding of an
 * earlier definition. It tries until it succeeds, because the queue would otherwise grow without limit.
 *
 * Sans I/O, over node/sites/links/bridge. Thread: its host's. Lifetime: shovel_cleanup_create() .. shovel_cleanup_destroy(). */
#ifndef WARREN_NODE_LINKS_SHOVEL_CLEANUP_H
#define WARREN_NODE_LINKS_SHOVEL_CLEANUP_H

#include <jansson.h>

#include "node/sites/links/bridge/bridge.h"

struct shovel_cleanup;

enum {
    SHOVEL_CLEANUP_RETRY_MAX_MS = 10000,
    SHOVEL_CLEANUP_TIMEOUT_MS = 24 * 3600 * 1000, /* The address may be wrong, or the broker gone. */
};

/* `task` has the strings "uri" and "queue". With "exchange", "key" and perhaps "arguments", that binding is removed; without
 * them the queue is deleted. Returns NULL and fills `err` if the URI is invalid. Copies what it needs. */
struct shovel_cleanup *shovel_cleanup_create(const json_t *task, const struct bridge_host *host, void *host_self,
                                             uint64_t now_ms, struct err *err);
void shovel_cleanup_destroy(struct shovel_cleanup *c);
/* Names the source from which the shovel now consumes (bridge_source_identity()). A task with "moved" is for a binding that
 * the shovel still needs there, and does nothing if its own address leads to that source too. */
void shovel_cleanup_spare(struct shovel_cleanup *c, uint64_t source);
/* The bridge is BRIDGE_FINISHED when the task is done or was given up. */
struct bridge *shovel_cleanup_bridge(struct shovel_cleanup *c);
bool shovel_cleanup_succeeded(const struct shovel_cleanup *c);
void shovel_cleanup_turn(struct shovel_cleanup *c, uint64_t now_ms); /* in place of bridge_turn() */

#endif
