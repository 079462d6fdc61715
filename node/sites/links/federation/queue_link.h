/* Queue federation: while consumers here want messages and this queue has none, they are taken from the upstream's
 * queue.
 *
 * The consumer there has priority -1, so the upstream's own consumers go first. Sans I/O, over node/sites/links/bridge.
 * Thread: its host's. Lifetime: queue_link_create() .. queue_link_destroy(). */
#ifndef WARREN_NODE_LINKS_FEDERATION_QUEUE_LINK_H
#define WARREN_NODE_LINKS_FEDERATION_QUEUE_LINK_H

#include "node/sites/links/bridge/bridge.h"
#include "node/sites/links/federation/demand.h"
#include "node/sites/links/federation/federated.h"

struct queue_link;

/* `federated` moves into the link. */
struct queue_link *queue_link_create(struct federated *federated, const struct bridge_host *host, void *host_self,
                                     uint64_t now_ms);
void queue_link_destroy(struct queue_link *l);
struct bridge *queue_link_bridge(struct queue_link *l);
const struct federated *queue_link_federated(const struct queue_link *l);
/* Takes the state of this queue. Returns true if it has changed: the link then needs a turn. */
bool queue_link_report(struct queue_link *l, struct demand_report report);
void queue_link_turn(struct queue_link *l, uint64_t now_ms); /* in place of bridge_turn() */
bool queue_link_is_consuming(const struct queue_link *l);

#endif
