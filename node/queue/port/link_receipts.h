/* Keeps a link's retries from duplicating messages in the neighbours of a full queue.
 *
 * Each Raft group takes or refuses its share of a link's publish as a whole (node/queue/machine/link_port.h). If one group
 * refuses, the link sends the message again. The connection therefore keeps a receipt for each share that was stored, and
 * spends it on the next share with the same content and queues. Equal messages may use each other's receipts, which leaves
 * every queue with the same messages.
 *
 * Pure. Thread: the connection's. Lifetime: link_receipts_create() .. link_receipts_destroy(). */
#ifndef WARREN_NODE_PORT_LINK_RECEIPTS_H
#define WARREN_NODE_PORT_LINK_RECEIPTS_H

#include "node/queue/port/publish.h"

enum { LINK_RECEIPTS_MAX = 1 << 17 /* of a connection; beyond them a retry is stored again */ };

struct link_receipts;

/* `seed` keeps publishers from constructing messages with equal hashes. */
struct link_receipts *link_receipts_create(uint64_t seed);
void link_receipts_destroy(struct link_receipts *r); /* Accepts NULL. */

/* Like publish_shares() for the publish `tag`, but leaves out the shares that have a receipt, and does not count them. */
unsigned link_receipts_publish(struct link_receipts *r, uint16_t channel, uint64_t tag, const struct route *route,
                               const struct publish *m, publish_share_cb each, void *arg);
/* Records a group's reply to the publish `tag`. Ignores unknown tags. */
void link_receipts_confirm(struct link_receipts *r, uint16_t channel, uint64_t tag, uint32_t group, bool is_stored);
/* Forgets the unanswered publishes of a channel that closes. The receipts stay, because the link retries on a new one. */
void link_receipts_close_channel(struct link_receipts *r, uint16_t channel);

#endif
