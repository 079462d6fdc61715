/* Refuses a commit whose copies would take its vhost far beyond the storage quota. Such a commit must not wait halfway:
 * its acknowledgements, which may be what frees the storage, come after its messages.
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_PROTOCOL_TRANSACTION_QUOTA_H
#define WARREN_NODE_PROTOCOL_TRANSACTION_QUOTA_H

#include "node/protocols/common/transaction.h"

/* The bytes that routing adds to those that the client has sent. It begins zeroed. */
struct transaction_copies {
    uint64_t bytes;
    uint64_t largest_bytes; /* of one message, which is as free as outside a transaction */
};

/* Counts a routed message of the transaction. */
void transaction_copies_add(struct transaction_copies *c, const struct outgoing *message);

/* Fails the transaction if the copies do not fit. Call it before the commit begins. `alarm` is the connection's. */
void transaction_check_quota(struct transaction *t, const struct transaction_copies *c, const char *alarm);

#endif
