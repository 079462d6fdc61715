/* A transaction of any protocol: what it holds, and the order of its commit.
 *
 *     pass the messages to the backend -> pass the settlements -> wait until it has committed all or nothing
 *
 * Each protocol holds messages and settlements in a form of its own, because they route and report at different times.
 *
 * Thread: the session's. Lifetime: transaction_init() .. transaction_close(). */
#ifndef WARREN_NODE_PROTOCOL_TRANSACTION_H
#define WARREN_NODE_PROTOCOL_TRANSACTION_H

#include "base/list.h"
#include "node/protocols/common/deliveries.h"

enum {
    TRANSACTIONS_MAX = 1024,          /* open on one channel */
    TRANSACTION_BYTES_MAX = 64 << 20, /* of all transactions that share a total */
};

/* What the protocol has to do next. After the first three, it calls transaction_commit() again. */
enum transaction_step {
    TRANSACTION_PUBLISH, /* Publish the first message, and drop it. */
    TRANSACTION_SETTLE,  /* Pass all settlements to the backend, within transaction_hold_settlements(). */
    TRANSACTION_WAIT,    /* Wait for a confirm, and apply the publish timeout meanwhile. */
    TRANSACTION_COMMITTED,
    TRANSACTION_FAILED, /* Nothing has taken effect. See `failure`. */
};

struct transaction_message {
    struct list link;
    size_t size;
    uint8_t bytes[]; /* Aligned for pointers and 64-bit numbers. */
};

struct transaction {
    struct publisher *publisher;
    struct object_account *account; /* that is charged with `bytes`, or NULL */
    size_t *total_bytes, bytes;
    struct list messages;
    struct buf settlements;
    size_t message_count, settlement_count;
    struct map_u64 consumers; /* The set of those whose messages it removes from their queues. */
    char *failure;            /* Why it cannot commit, or NULL. */
    uint64_t first_tag;       /* Of its publishes; 0 before the commit. */
    uint64_t routed_bytes, largest_bytes; /* of all its messages and of one, in all their queues (transaction_quota.h) */
    uint64_t quota_bytes;                 /* that its commit has reserved */
    uint64_t entries;                     /* See TRANSACTION_ATOMIC_ENTRIES. */
    bool is_submitted;                    /* From then on, only the backend decides the outcome. */
    bool removes, has_settled, is_refused;
    bool lacks_memory; /* transaction_reserve() has failed for the sake of the node. */
};

#define TRANSACTION_NO_MEMORY \
    "no memory for a larger transaction: open transactions fill the node's memory; commit more often"

/* Borrows both pointers. The bytes that the transaction holds count towards `*total_bytes`. */
void transaction_init(struct transaction *t, struct publisher *publisher, size_t *total_bytes);
/* Drops all that is held. The struct is then ready for another transaction. */
void transaction_close(struct transaction *t);

/* Counts bytes that the protocol holds elsewhere. Beyond TRANSACTION_BYTES_MAX or the node's budget,
 * fails the transaction and returns false. */
bool transaction_reserve(struct transaction *t, size_t size);
/* Adds a message, and returns `size` bytes for the caller to fill. Returns NULL if transaction_reserve() fails. */
void *transaction_add_message(struct transaction *t, size_t size);
/* Appends `record` to `settlements`, even if transaction_reserve() fails, and returns that result. `removes` is false for a
 * requeue. `consumer` received the delivery, and may be 0. */
bool transaction_add_settlement(struct transaction *t, struct slice record, bool removes, uint32_t consumer);
/* Makes the commit fail. Copies `reason` if it is the first. */
void transaction_fail(struct transaction *t, const char *reason);
/* The queue has taken back the consumer's deliveries, and will ignore their acks. Fails the transaction if it has one. */
void transaction_consumer_timed_out(struct transaction *t, uint32_t consumer);
/* Adds the transaction to its channel's listing. */
void transaction_describe(const struct transaction *t, struct session_channel_info *info);

/* Begins or continues the commit. Until it ends, the publisher must send no other messages. */
enum transaction_step transaction_commit(struct transaction *t, uint64_t now_ms);
/* Returns the message after `previous`, or the first one if that is NULL. Returns NULL at the end. */
struct transaction_message *transaction_next_message(struct transaction *t, struct transaction_message *previous);
/* Lets a message that is about to be published reuse the deduplication key of one that the transaction removes.
 * Returns false if the commit has failed. The message must not be published then. */
bool transaction_admit_message(struct transaction *t, struct outgoing *message);
/* Call it with true before settlements are passed to the backend, and with false before anything else happens. */
void transaction_hold_settlements(const struct transaction *t, struct deliveries *deliveries, bool holds);
/* Frees the first message. */
void transaction_drop_message(struct transaction *t);

#endif
