/* Decides whom the disk and memory alarms of the nodes block (docs/internals/decisions/0071-stepping-aside.md).
 *
 * An alarm blocks the publishers of a Raft group only if that group has no healthy majority, or a backlog has filled one of
 * its disks. Otherwise the node steps aside there. Every shard decides for itself, from the voters and the nodes' reports.
 * Sets of nodes have one bit for each ID.
 *
 * Thread: the shard's. All functions borrow their arguments, and none fails. Reasons are constant strings. */
#ifndef WARREN_NODE_QUEUE_PORT_ALARMS_H
#define WARREN_NODE_QUEUE_PORT_ALARMS_H

#include "node/queue/mail/post.h"

struct broker_connection;

/* A further bit of a report, which blocks nobody: the node is stopping in order. It stays until the node reports again. */
enum { ALARM_STOPPING = 32 };

/* Records the bits of enum alarm that a node has reported. They are 0 for a node that is disconnected. */
void alarms_report(struct broker *b, uint8_t node, uint8_t bits, uint64_t now_ms);

/* Decides again, and calls the function of quota_watch() for each connection whose alarms_block_connection() may have changed.
 * Call it at the start of each turn, because placements and peer connections change too. */
void alarms_update(struct broker *b);

/* Returns the nodes with an alarm that the group continues without. */
uint64_t alarms_spared_nodes(const struct broker *b, uint32_t group);

/* Returns whether the node has an alarm, and blocks no queue group with it. */
bool alarms_node_is_aside(const struct broker *b, uint8_t node);

/* Returns whether a disk alarm may keep this node's replica behind the group's leader, which readers should then ask. */
bool alarms_replica_may_lag(const struct broker *b, uint32_t group);

/* Returns for how long the node has had an alarm without a break, or 0. */
uint64_t alarms_duration_ms(const struct broker *b, uint8_t node);

/* Returns the reason if all queue groups are blocked, and otherwise NULL. */
const char *alarms_block_all(const struct broker *b);

/* Returns whether any queue group is blocked. */
bool alarms_block_any(const struct broker *b);

/* Notes that the connection has published to the group. If that group is blocked, so is the connection from the next turn on. */
void alarms_note_publish(struct broker_connection *c, uint32_t group);

/* Returns the reason for which the connection's publishes wait, or NULL. */
const char *alarms_block_connection(const struct broker_connection *c);

#endif
