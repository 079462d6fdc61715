/* Obtains the topology leases of a node's shards, and replies to the requests of other nodes
 * (docs/internals/decisions/0072-lagging-nodes.md).
 *
 * Shard 0 sends each request to all nodes. The meta group's leader makes the promise, and the other replies prove that
 * no later leader had been elected when the request was sent. No disk is involved. Thread: the shard's. */
#ifndef WARREN_NODE_CLUSTER_BROKER_LEASE_RENEWAL_H
#define WARREN_NODE_CLUSTER_BROKER_LEASE_RENEWAL_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct mail;

void lease_renewal_open(struct broker *b);
void lease_renewal_close(struct broker *b);

/* Takes MAIL_LEASE_REQUEST, MAIL_LEASE_REPLY and MAIL_LEASE. Borrows `m`. */
void lease_renewal_mail(struct broker *b, const struct mail *m, bool from_sibling);

/* Makes the next request due now, because the meta group has another leader. */
void lease_renewal_hurry(struct broker *b);

/* Sends the requests and replies that are due, and passes a new lease to all shards. Call it in every turn. */
void lease_renewal_turn(struct broker *b);

/* Returns when the next request is due, or UINT64_MAX. */
uint64_t lease_renewal_deadline_ms(const struct broker *b);

#endif
