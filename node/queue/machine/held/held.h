/* What the other parts may use of the held part. It stores the messages that wait for a client's decision: half messages,
 * and the histories of x-recent-history exchanges.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_HELD_HELD_H
#define WARREN_NODE_QUEUE_HELD_HELD_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/usage.h"

/* Stores a half message, or applies the outcome of its transaction. Returns false if the publish has to be nacked. */
bool half_take(struct queue_machine *m, const struct command_enqueue *c, const struct stored *content,
               const struct content *parsed, struct effects *effects);
/* Returns whether half_take() would accept the message after the earlier ones of its commit. `earlier` begins empty, and
 * collects their effects. The caller frees its values. */
bool half_would_take(struct queue_machine *m, const struct command_enqueue *c, const struct content *parsed,
                     struct map_u64 *earlier);
/* Like half_take(), for a message that half_would_take() has accepted. It ignores the limits on open half messages. */
void half_take_committed(struct queue_machine *m, const struct command_enqueue *c, const struct stored *content,
                         const struct content *parsed, struct effects *effects);
/* These estimate the memory of the open half messages, in all and for each vhost. Without `each`, the second only
 * asserts that the counts of the vhosts are right. */
uint64_t halves_bytes(const struct queue_machine *m);
void halves_list_owners(const struct queue_machine *m, usage_cb *each, void *arg);
/* Counts a status check that becomes pending, or ceases to be. Ignores other kinds. */
void held_count_pending(struct queue_machine *m, const struct pending_message *d, bool is_pending);
/* Pages out up to `count_max` outcomes of half messages that should not be resident. */
void outcomes_page_out(struct queue_machine *m, size_t count_max);
/* Returns their set, whose paged keys the keys part writes and restores. */
struct key_set *outcomes_key_set(const struct queue_machine *m);

/* Appends a message to an exchange's history, and takes a reference to its content. */
void history_keep(struct queue_machine *m, struct slice vhost, const struct enqueue_store *store,
                  const struct stored *content);
/* Removes an exchange's history, if it has one. */
void history_forget(struct queue_machine *m, const struct command_history *c);

#endif
