/* Bounds the unacknowledged messages and delayed retries in a shard's replicas, whichever nodes their consumers use.
 *
 * While they exceed the budget, the shard keeps a port open in each group that has many. The port limits the group's
 * deliveries to those that hold many (node/queue/machine/window.h). A follower can thus protect itself, and the limit ends
 * with the port if its node fails.
 *
 * Prefetch counts, gets and half messages are limited only when the node is really short of memory, because applications
 * may depend on them (node/queue/machine/strict_limit.h).
 *
 * The same ports limit Kafka's producers, the sources of pending messages that cannot be spilled to disk, and the
 * annotations that consumers add. Annotations are omitted, because only deliveries could free their memory.
 * They also limit how far queues look into their backlogs (node/queue/machine/lookahead_limit.h).
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_UNACKED_BUDGET_H
#define WARREN_NODE_QUEUE_PORT_UNACKED_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct broker_connection;
struct queue_machine;

enum {
    UNACKED_BYTES = 300,   /* of one message, by estimate */
    UNACKED_ASSURED = 256, /* messages that each channel may always hold in each group */
};

/* Beyond its share, such state is limited if memory is short, or if it takes several times as much. */
struct state_share {
    uint64_t bytes_max; /* 0: there is no limit */
    bool is_exceeded, is_far_exceeded;
};

struct unacked_budget {
    uint64_t messages_max;
    uint32_t assured;
    struct state_share producers, pending, lookahead;
    struct state_share annotations;     /* of queued messages */
    struct state_share all_annotations; /* with those of pending messages; somewhat larger */
    uint64_t check_at_ms;
    bool (*is_memory_short)(void *arg, uint64_t more_bytes); /* may be NULL */
    void *arg;
    uint64_t short_until_ms, log_at_ms;
    struct limiting_port *ports; /* by group; NULL until it is needed */
};

/* Returns the shard's budget, which the delivery budget owns. */
struct unacked_budget *unacked_budget_of(const struct broker *b);
/* Derives the shares of producers, pending messages, annotations and look-ahead. */
void unacked_budget_set_watermark(struct broker *b, uint64_t watermark);
/* Returns false, and logs that, if the connection's next outcome must go without annotations. One frame can settle
 * thousands of deliveries, each with its own copy, so flow control cannot bound them. */
bool unacked_budget_admits_annotations(const struct broker_connection *c, uint32_t group);
/* Frees its memory. The ports are freed with all others. */
void unacked_budget_close(struct unacked_budget *budget);
/* Call it in each turn. `machine_of` returns NULL for a group that has no replica on this shard. */
void unacked_budget_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group));

#endif
