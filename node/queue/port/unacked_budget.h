/* Applies the memory account (base/memory_account.h) to a shard's replicas, whichever nodes their clients use.
 *
 * State machines must not depend on one node's memory. So the shard measures its replicas, and commits its verdict through a
 * port of its own (node/queue/machine/strict_limit.h). A follower can thus protect itself, and the verdict ends with the
 * port if its node fails.
 *
 * A Raft group with more unacknowledged messages than the allowance gets that allowance as the limit for each of its
 * channels. vhost_state.h decides about all other replicated state.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_UNACKED_BUDGET_H
#define WARREN_NODE_QUEUE_PORT_UNACKED_BUDGET_H

#include "base/memory_account.h"
#include "base/deadlines.h"
#include "node/queue/port/vhost_state.h"

struct broker;
struct broker_connection;
struct queue_machine;

enum { UNACKED_BYTES = 150 }; /* of one message, by estimate */

/* What a replica held when it was last measured, or all of them together. */
struct replica_measure {
    uint64_t unacked_bytes, kafka_member_bytes;
    struct state_measure state;
};

/* It starts zeroed. */
struct unacked_budget {
    struct memory_account account;
    uint32_t messages_max; /* of a channel in a Raft group; 0: there is no limit */
    struct vhost_states vhosts;
    uint64_t check_at_ms, raise_at_ms, report_at_ms;
    uint64_t refused_consumer_groups; /* for kafka_group_requests.c */
    uint64_t waiting_channels;   /* as of the last second */
    struct limiting_port *ports; /* by group; NULL until it is needed */
    uint32_t open_ports;         /* among those */
    struct replica_measure total, *measures; /* by group; NULL before the first turn */
    struct deadlines unmeasured;             /* The groups that have had a turn since then are due. */
    bool runs_queues;                        /* at the last check */
    bool had_many_producers;
};

/* These return the shard's budget and its account, which the delivery budget owns. */
struct unacked_budget *unacked_budget_of(const struct broker *b);
struct memory_account *memory_account_of(const struct broker *b);
/* Returns false if the connection has too many unanswered commands for a copy of annotations. One frame can settle
 * thousands of deliveries, each with its own copy, so flow control cannot bound them. */
bool unacked_budget_admits_annotations(const struct broker_connection *c);
/* Frees its memory. The ports are freed with all others. */
void unacked_budget_close(struct broker *b);
/* Call it when the group's replica may change, or is added or removed. No other group is measured again. */
void unacked_budget_note_group(struct broker *b, uint32_t group);
/* Call it in each turn. It visits idle groups only while a limit is in force, or changes. */
void unacked_budget_turn(struct broker *b, machine_finder *machine_of);

/* Compares memory with its bound. A limit that has begun ends only when a quarter of the bound is free again. */
static inline bool memory_exceeds(uint64_t bytes, uint64_t bound, bool has_exceeded)
{
    return bytes > (has_exceeded ? bound - (bound / 4) : bound);
}

#endif
