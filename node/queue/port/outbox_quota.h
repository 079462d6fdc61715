/* The quota of a migration's outbox (router/migration.h).
 *
 * Warren takes messages faster than RabbitMQ does, and also while RabbitMQ is down. A publisher without confirms would not
 * hear of a rejection, and a disk alarm would stop all other publishers too. So quota.c measures each outbox like a vhost,
 * and blocks the connections that publish to a full one.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_OUTBOX_QUOTA_H
#define WARREN_NODE_QUEUE_PORT_OUTBOX_QUOTA_H

#include "node/queue/port/quota.h"
#include "router/topology.h"

/* A vhost's name can have any bytes, so only the length can tell an outbox's name from it. */
enum { OUTBOX_QUOTA_PADDING = TOPOLOGY_NAME_MAX + 1, OUTBOX_QUOTA_NAME_MAX = TOPOLOGY_NAME_MAX + OUTBOX_QUOTA_PADDING };

/* Returns the name under which the vhost's outbox is measured and reported. The result borrows `name`. */
struct slice outbox_quota_name(struct slice vhost, uint8_t name[static OUTBOX_QUOTA_NAME_MAX]);
/* Returns the vhost of such a name. Its data is NULL if `name` is the name of a vhost. */
struct slice outbox_quota_vhost(struct slice name);

/* Returns true if `queue`, which may be NULL, is an outbox. */
bool outbox_quota_applies(const struct queue_record *queue);
/* Returns the present quota of each outbox. It shrinks with the free space of the fullest disk. */
uint64_t outbox_quota_bytes(const struct broker *b);
/* Logs that an outbox has become full, or has room again. */
void outbox_quota_log(struct broker *b, struct slice vhost, const struct quota_usage *usage, bool is_full);

#endif
