/* Charges a commit to its vhost's storage quota before it begins. It must not wait halfway: its acknowledgements, which
 * may be what frees the storage, come after its messages.
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_PROTOCOL_TRANSACTION_QUOTA_H
#define WARREN_NODE_PROTOCOL_TRANSACTION_QUOTA_H

#include "node/protocols/common/transaction.h"

/* Counts a routed message of the transaction, and fails the transaction beyond TRANSACTION_ATOMIC_ENTRIES. */
void transaction_count_message(struct transaction *t, const struct outgoing *message);
/* Fails the transaction if the messages that have been counted exceed the whole quota. */
void transaction_check_quota(struct transaction *t);

/* Returns true if the commit can begin. It has then reserved its bytes, unless it has failed. Otherwise, call it again
 * when the connection's input continues. `alarm` is the connection's. If that says that
 * the vhost is far above its quota, the caller must block the connection. */
bool transaction_admit_commit(struct transaction *t, const char *alarm);

#endif
