/* What the other parts may do with Kafka's consumer groups and transactions.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KAFKA_KAFKA_H
#define WARREN_NODE_QUEUE_KAFKA_KAFKA_H

#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/machine/usage.h"

/* Postpones the expiry of idle groups, because their clients could not use them during the downtime. */
void kafka_groups_skip_downtime(struct queue_machine *m, uint64_t downtime_ms);
/* Keeps the offsets of all groups for ever. Call it when the Raft group reaches SINCE_LASTING_OFFSETS. */
void kafka_groups_lift_former_retention(struct queue_machine *m);
/* These estimate the memory of the committed offsets with their groups, and of the transactions, including all copies. */
uint64_t kafka_offsets_bytes(const struct queue_machine *m);
void kafka_offsets_list_owners(const struct queue_machine *m, usage_cb *each, void *arg);

/* Postpones the timeouts of transactions, and the expiry of their IDs. */
void kafka_transactions_skip_downtime(struct queue_machine *m, uint64_t downtime_ms);
/* Fences all producers that this group coordinates, because it may have lost entries. */
void kafka_transactions_fork(struct queue_machine *m);
/* Applies an outcome or a check from the control lane of the Raft group `source`. */
void kafka_transaction_apply_control(struct queue_machine *m, uint32_t source, const struct command_transaction *c,
                                     struct effects *effects);
/* Commits the records of all open shares, and drops their offsets. */
void kafka_shares_salvage(struct queue_machine *m);
bool kafka_share_is_open(const struct queue_machine *m, uint64_t producer);
/* Returns PARTITION_DONE if the producer has an open share here, with this transactional ID and epoch. */
enum partition_outcome kafka_share_admit(const struct queue_machine *m, struct slice name, uint64_t producer,
                                         uint16_t epoch);

#endif
