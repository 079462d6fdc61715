/* The outcomes of the newest transactions of half messages. Like a deduplication window, they are paged out to segments
 * when the group has many keys (paged_keys.h).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_HELD_OUTCOMES_H
#define WARREN_NODE_QUEUE_HELD_OUTCOMES_H

#include "node/queue/machine/paged_keys.h"

struct remembered_outcome {
    uint8_t outcome; /* enum half_outcome */
    uint64_t vhost_id;
};

/* Copies a key that is not remembered, and forgets the oldest one beyond HALF_SETTLED_MAX. */
void outcomes_add(struct queue_machine *m, struct slice key, struct remembered_outcome outcome);
/* Returns HALF_UNKNOWN as the outcome of a key that is not remembered. It may read segments. */
struct remembered_outcome outcomes_find(const struct queue_machine *m, struct slice key);
/* Forgets the key if it is remembered. */
void outcomes_remove(struct queue_machine *m, struct slice key);
/* Reads the resident keys from a manifest. Damaged bytes fail `r`. */
void outcomes_restore(struct queue_machine *m, struct reader *r);
/* Frees all of them. */
void outcomes_close(struct queue_machine *m);

#endif
