/* Blocks the publishers of a vhost that has reached its storage quota or whose backlogs fill a node's memory.
 *
 * The leader of each queue group measures what the group stores for each such vhost, and reports that to all shards.
 * Each shard adds up the latest reports. Nothing here is replicated, and nothing removes a message.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_PORT_QUOTA_H
#define WARREN_NODE_PORT_QUOTA_H

#include "base/slice.h"

struct broker;
struct broker_connection;
struct mail;
struct queue_machine;

struct quota_usage {
    int64_t limit_bytes; /* -1: the vhost has no quota, and is not measured */
    uint64_t used_bytes;
    bool is_reached;
    uint64_t reached_ms; /* the last time at which it was, or 0 */
};

struct quota_usage quota_usage_of(const struct broker *b, struct slice vhost);

/* Return the reason to give to blocked publishers, or NULL if they may publish. */
const char *quota_blocks_vhost(const struct broker *b, struct slice vhost);
const char *quota_blocks_connection(const struct broker_connection *c);
/* Returns whether any shard of the cluster blocks the vhost for its memory. */
bool quota_holds_for_memory(const struct broker *b, struct slice vhost);

/* Blocks the vhost's publishers on all nodes until quota_end_hold(), and logs the `bytes` of its indexes. The other shards
 * learn of it with the counts of connections (census.c), so it also ends when this node goes down. */
void quota_hold_for_memory(struct broker *b, struct slice vhost, uint64_t bytes);
void quota_end_hold(struct broker *b, struct slice vhost);
/* Blocks the vhost on this shard for as long as any shard holds it. */
void quota_note_hold(struct broker *b, struct slice vhost);

/* Returns true if a message that passes through the queue leaves a copy for replay there. */
bool quota_queue_keeps_copies(const struct broker *b, uint64_t queue);

/* Has `changed` called, with the argument of broker_connection_attach(), when quota_blocks_connection() changes. */
void quota_watch(struct broker_connection *c, void (*changed)(void *arg));
/* Charges a publish to its vhost before any measurement shows it. If that exceeds the shard's share of the quota, the
 * connection's next frame waits until the next measurements have arrived. */
void quota_charge(struct broker_connection *c, uint32_t queues, uint64_t bytes);
/* All publishes of the connection have been applied, so the next measurements include them. */
void quota_note_applied(struct broker_connection *c);
/* Applies the quota to a connection that has entered its vhost. */
void quota_apply(struct broker_connection *c);

/* Returns the bytes of forwarded copies that this shard may send to the vhost's queues before it would be far above its
 * quota, or UINT64_MAX if it has no quota. */
uint64_t quota_room_for_copies(const struct broker *b, struct slice vhost);
/* Takes bytes from that room, which they may exceed. They stay reserved until quota_settle_copies(). */
void quota_reserve_copies(struct broker *b, struct slice vhost, uint64_t bytes);
/* The copies may have arrived. They still count until the next measurements must include them. */
void quota_settle_copies(struct broker *b, struct slice vhost, uint64_t bytes);
/* Returns false if the vhost is far above its quota, or if this shard has reserved a burst beyond that room. */
bool quota_admits_burst(const struct broker *b, struct slice vhost);

/* These implement backend.reserve_commit() and backend.settle_commit(). */
bool quota_reserve_commit(void *connection, uint64_t bytes);
void quota_settle_commit(void *connection, uint64_t bytes);

/* Measures and reports when that is due. `machine_of` returns NULL for a group that is not on this shard. */
void quota_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group));
/* Takes a report, which is a MAIL_CENSUS that names a group. Borrows `m`. */
void quota_heard(struct broker *b, const struct mail *m, bool from_sibling);
/* Repeats the reports soon, for a node that has just connected. */
void quota_node_up(struct broker *b);
void quota_close(struct broker *b);

#endif
