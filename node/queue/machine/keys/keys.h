/* What the other parts use of the keys part. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KEYS_KEYS_H
#define WARREN_NODE_QUEUE_KEYS_KEYS_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/paged_keys.h"

/* Appends a set, which may be empty, to a manifest. Without a checkpoint, this leaves out what is local to the replica. */
void paged_keys_encode(struct paged_keys *set, const struct queue_machine *m, struct checkpoint *c, struct buf *b, struct fiber *f);
/* Returns the set, which the caller owns even if `r` has failed. */
struct paged_keys *paged_keys_restore(struct queue_machine *m, struct reader *r);

/* Returns the bytes that checkpoints have yet to write for paged keys, at most, without merges. */
uint64_t keys_unsaved_bytes(const struct queue_machine *m);
/* Returns whether a key has been paged out since the last checkpoint began. */
bool keys_have_unsaved(const struct queue_machine *m);
/* The share of the keys in machine_ops.replay_work. It starts a checkpoint before unsaved keys take much memory. */
uint64_t keys_replay_work(const struct queue_machine *m);
/* Verifies some more key records of a damaged segment, and advances `offset`, which starts at 0. */
enum machine_listing keys_verify_segment(struct queue_machine *m, uint32_t segment, uint64_t *offset);

#endif
