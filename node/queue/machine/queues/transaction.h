/* One Raft group's share of the transactions that are being committed (docs/internals/transactions.md).
 *
 *     HOLD --> open -- DECIDE ---------------------------------------> committed or aborted
 *                '--- PREPARE --> prepared -- COMMIT or ABORT -------> committed or aborted
 *                                    '--- its port closes --> orphaned --^
 *
 * The held commands (transaction_held.h) are not in the ledger.
 *
 * Thread: the machine's. In all functions, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_QUEUES_TRANSACTION_H
#define WARREN_NODE_QUEUE_QUEUES_TRANSACTION_H

#include "node/queue/machine/queues/transaction_held.h"

#define VETOED_ALL UINT64_MAX

/* --- transaction.c --- */

/* Applies COMMAND_TRANSACTION. `port` is NULL for the system. */
void transaction_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                       struct effects *effects);
/* Call it when a port that closes has lost its consumers. Drops an open transaction. A prepared one moves to a new port,
 * together with its deliveries. */
void transaction_port_leave(struct queue_machine *m, struct machine_port *port, struct effects *effects);
/* Derives `orphan_check_ms`. */
void transactions_update_timer(struct queue_machine *m);
/* Lets the orphans that are due ask again. */
void transactions_run_timer(struct queue_machine *m, struct effects *effects);
/* Takes the transaction away from the port, and returns it or NULL. */
struct port_transaction *transaction_detach(struct queue_machine *m, struct machine_port *port);
/* Sets `is_prepared` in the deliveries that the port's transaction settles. If it has only acks, they stop counting against
 * their consumers' prefetch, so that the next deliveries need not wait for two more rounds. */
void transaction_mark_deliveries(struct machine_port *port, bool is_prepared);

/* --- transaction_vote.c --- */

/* Returns whether all commands of the port's transaction can take effect now. */
bool transaction_can_commit(struct queue_machine *m, struct machine_port *port, struct effects *effects);
/* Keeps the delayed messages that a prepared transaction cancels from becoming due, until delayed_unlock(). */
void transaction_lock_cancelled(struct queue_machine *m, const struct port_transaction *t);
/* Returns whether a transaction holds a message for the queue. */
bool transactions_have_promised(const struct queue_machine *m, uint64_t queue);

/* --- transaction_state.c: these implement core/part.h --- */

bool transactions_exist(const struct queue_machine *m);
void transactions_encode(struct queue_machine *m, struct checkpoint *c);
void transactions_restore(struct queue_machine *m, struct reader *r);
void transactions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
bool transactions_check(struct queue_machine *m, struct err *err);
void transactions_add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures);

#endif
