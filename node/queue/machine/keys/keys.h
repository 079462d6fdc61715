/* What the other parts use of the keys part. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KEYS_KEYS_H
#define WARREN_NODE_QUEUE_KEYS_KEYS_H

#include "node/queue/machine/core/core.h"

/* Returns the bytes that checkpoints have yet to write for paged keys, at most, without merges. */
uint64_t keys_unsaved_bytes(const struct queue_machine *m);
/* Returns whether a key has been paged out since the last checkpoint began. */
bool keys_have_unsaved(const struct queue_machine *m);
/* The share of the keys in machine_ops.replay_work. It starts a checkpoint before unsaved keys take much memory. */
uint64_t keys_replay_work(const struct queue_machine *m);
/* Verifies some more key records of a damaged segment, and advances `offset`, which starts at 0. */
enum machine_listing keys_verify_segment(struct queue_machine *m, uint32_t segment, uint64_t *offset);

#endif
