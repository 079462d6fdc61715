/* Reserves disk space on every node before messages are sent to a Raft group
 * (docs/internals/decisions/0047-disk-credit.md).
 *
 * Each shard holds a grant from each node, and renews it before it runs out. A cost is charged against all grants, and
 * settled when the group has applied the messages, because the nodes then see it on their own disks. A node that has stepped
 * aside in the group is left out (alarms.h).
 *
 * Thread: the shard's. Shard 0 grants for its node. */
#ifndef WARREN_NODE_QUEUE_PORT_DISK_CREDIT_H
#define WARREN_NODE_QUEUE_PORT_DISK_CREDIT_H

#include "node/queue/machine/usage.h"
#include "node/queue/mail/post.h"

enum { DISK_COST_WRITES = 2 }; /* A message is written to the log, and then to a segment. */

void disk_credit_open(struct broker *b);
void disk_credit_close(struct broker *b);

/* Charges `bytes` for messages to `group` and returns true, or returns false and asks the nodes for them. */
bool disk_credit_charge(struct broker *b, uint32_t group, uint64_t bytes);
void disk_credit_settle(struct broker *b, uint64_t bytes);
/* The same for a file on this node's disk only. */
bool disk_credit_charge_local(struct broker *b, uint64_t bytes);
void disk_credit_settle_local(struct broker *b, uint64_t bytes);
/* Returns whether this node's disk is within about a GiB of its limit. */
bool disk_credit_is_short(const struct broker *b);
/* Returns whether the node has stopped replying, so that charges leave it out. */
bool disk_credit_is_silent(const struct broker *b, uint8_t node);
/* Messages that keep a disk full until they are forwarded may exceed the grants. Returns this shard's part of the smallest
 * offers, as a guide to the size of a batch. */
struct disk_offer disk_credit_offer(const struct broker *b, uint32_t group);
/* Is like disk_credit_charge(), but uses the space that the nodes can lend. */
bool disk_credit_overdraw(struct broker *b, uint32_t group, uint64_t bytes);
/* Changes whenever a refused charge is worth another attempt. */
uint64_t disk_credit_version(const struct broker *b);
/* Returns the node with the smallest grant. */
uint8_t disk_credit_shortest_node(const struct broker *b);

/* Returns whether a large publish of this connection has been waiting for a long time. */
struct broker_connection;
bool admission_holds_long(const struct broker_connection *c);
/* Logs now and then that messages for the group wait for so many bytes. */
void admission_warn(struct broker *b, uint32_t group, uint64_t bytes);
/* Returns the node whose disk has recently kept a publish of this shard waiting, or 0. */
uint8_t admission_blocking_node(const struct broker *b);

/* Returns what a queue adds to the cost of messages that its Raft group stores anyway. */
uint64_t disk_cost_in_queue(const struct broker *b, uint64_t queue, uint64_t messages, uint64_t bytes);

/* These ask a node that has connected for a grant, and renew those that run low or are old. */
void disk_credit_node_up(struct broker *b, uint8_t node);
void disk_credit_flush(struct broker *b);
void disk_credit_tick(struct broker *b);
/* Call it when the verdict of alarms.h has changed. A disk alarm renews all grants, because another program may have taken
 * the space that they promise. */
void disk_credit_follow_alarms(struct broker *b);
/* Returns whether a disk alarm blocks any queue group. */
bool disk_credit_has_alarm(const struct broker *b);

/* Takes over a MAIL_DISK_REQUEST or a MAIL_DISK_GRANT. */
void disk_credit_mail(struct broker *b, struct mail *m);

#endif
