/* Refuses new connections, channels, consumers, queues, exchanges and bindings before they raise the memory alarm.
 *
 * Their owner is a user, who holds an estimate of their memory: one sum for its clients, and one for its definitions. The
 * memory account (base/memory_account.h) decides how much a user may hold. What exists is never taken away.
 *
 * Thread: the shard's. Only struct object_totals is shared. */
#ifndef WARREN_NODE_RULES_OBJECT_BUDGET_H
#define WARREN_NODE_RULES_OBJECT_BUDGET_H

#include <stdatomic.h>

#include "base/map.h"
#include "base/memory_account.h"
#include "node/protocols/rules/access.h"
#include "router/footprint.h"

enum object_kind {
    OBJECT_CONNECTION,
    OBJECT_CHANNEL,
    OBJECT_CONSUMER,
    OBJECT_PUBLISHER, /* Of AMQP 1.0 and the stream protocol. */
    OBJECT_TRANSACTION,
    OBJECT_QUEUE,
    OBJECT_EXCHANGE,
    OBJECT_BINDING,
    OBJECT_KINDS
};

/* Estimates, which include their replicated state. */
enum {
    OBJECT_CONNECTION_BYTES = 3000,
    OBJECT_TLS_BYTES = 18000,
    OBJECT_CHANNEL_BYTES = 2400,
    OBJECT_PORT_BYTES = 3200,    /* A channel takes this much more once it publishes or consumes. */
    OBJECT_ROUTING_BYTES = 2400, /* And this much more once it publishes. */
    OBJECT_CONSUMER_BYTES = 700,
    OBJECT_LINK_BYTES = 1200,
    OBJECT_REPLICA_BYTES = 2100,
};

/* One for the node. Its owner sets the first five members. */
struct object_totals {
    unsigned shard_count;
    uint64_t (*resident_bytes)(void);
    uint64_t message_bytes_max; /* The node's total memory. */
    atomic_ullong watermark;    /* 0: nothing is refused. */
    atomic_uint queue_bytes;    /* This node's average part of the replicas of one queue. */
    atomic_ullong client_bytes;
    atomic_ullong refusals[OBJECT_KINDS];
};

/* One for each shard. It owns no memory once all of its accounts are closed. */
struct object_budget {
    struct object_totals *totals;
    uint64_t (*measure)(const struct session *session); /* Returns the bytes of its channels, consumers and links. */
    struct memory_account *memory;                      /* NULL: nothing is refused, and the next four are not used. */
    const uint64_t *now_ms;
    bool (*is_vhost_full)(void *arg, struct slice vhost); /* whether it is blocked for its memory; may be NULL */
    void (*log_refusal)(void *arg, const struct principal *p, enum object_kind kind, struct slice owner, uint64_t bytes);
    void *log_arg;
    uint64_t log_at_ms;
    struct map_str holders;
};

/* One for each client. Set the first two members, and point the principal's `account` at it. A principal without an
 * account is never refused. */
struct object_account {
    struct object_budget *budget;
    const struct session *session;            /* NULL: an HTTP request, which needs no object_account_close(). */
    struct object_holder *user, *application; /* NULL until the connection is admitted. */
    uint64_t connection_bytes, channel_bytes;
    uint64_t unmeasured_bytes; /* The part of `channel_bytes` that was admitted since the last measurement. */
    uint64_t declared_bytes;
    uint64_t transaction_bytes;
};

/* Admits and counts a connection, channel, consumer or publisher, or refuses it. Never waits. */
enum rule_result object_admit(const struct principal *p, enum object_kind kind, struct refusal *refusal);
/* The same for a queue or an exchange that does not exist yet. May wait for the topology before it refuses. */
enum rule_result object_admit_declaration(struct principal *p, const struct topology_command *declare,
                                          struct refusal *refusal);
/* The same for new arguments of a queue. They are admitted in a vhost that is full, because they may set a limit. */
enum rule_result object_admit_arguments(struct principal *p, const struct queue_record *queue, struct slice arguments,
                                        struct refusal *refusal);
/* The same for a binding in the principal's vhost. One that exists is always admitted. */
enum rule_result object_admit_binding(struct principal *p, const struct binding *binding, struct refusal *refusal);
/* Returns whether the principal's vhost is blocked for its memory, and nothing is free. Its clients may then add nothing that
 * outlives them: no definition, persistent session or consumer name. */
bool object_vhost_is_full(const struct principal *p);
/* Returns the size of the largest message, which is usually the watermark. */
uint64_t object_message_bytes_max(const struct object_totals *totals);
/* Refuses a message that could never fit in the node's memory. Never waits. */
enum rule_result object_check_message(const struct principal *p, uint64_t bytes, struct refusal *refusal);

/* Counts bytes that a client's open transactions hold. Returns false instead if memory is short, and they have
 * reached the allowance. They cannot wait, because their commits would be stuck behind them. */
bool object_reserve_transaction(const struct principal *p, uint64_t bytes);
/* Gives such bytes back. It may follow object_account_close(). */
void object_account_release_transaction(struct object_account *a, uint64_t bytes);
/* Returns whether the node's resident memory is near its watermark. That takes a few system calls. Any thread. */
bool object_memory_is_short(const struct object_totals *totals);

/* Gives back what the client has closed. Call it regularly while the client is active. */
void object_account_measure(struct object_account *a);
/* Gives back everything but its transactions. */
void object_account_close(struct object_account *a);

/* Returns the memory that queues, exchanges and bindings with this footprint take on the node. */
uint64_t object_definition_bytes(const struct object_totals *totals, struct footprint footprint);
/* Returns the kind's name in the singular. */
const char *object_kind_name(enum object_kind kind);

#endif
