/* Finds the number of a paged key. The layout is local to the replica, and never influences a result.
 *
 * New keys wait in memory for a checkpoint, which adds one record to each partition of the hash values. It merges a
 * partition's newest records once they outweigh an older one, and splits a large partition, so every merge is small.
 *
 * A key can be stored several times, but at most one of its numbers is live.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KEYS_KEY_TABLE_H
#define WARREN_NODE_QUEUE_KEYS_KEY_TABLE_H

#include "node/queue/machine/keys/key_record.h"

struct key_partition {
    uint32_t first_hash;             /* the lowest upper half of a hash that belongs to it */
    size_t first_record, end_record; /* in key_layout.records, oldest first */
};

struct key_layout {
    struct key_partition *partitions; /* in the order of their hashes */
    struct key_record *records;
    size_t partition_count, partition_capacity, record_count, record_capacity;
};

/* What the running checkpoint changes once it is durable. */
struct key_plan {
    struct key_layout layout;
    struct buf added, replaced; /* encoded locations */
    size_t saved_bytes;         /* of key_table.unsaved */
};

struct key_table {
    struct key_scope scope;
    struct key_layout layout;
    struct key_plan *plan; /* may be NULL */
    struct key_list unsaved;
    size_t *slots; /* a hash table of offsets in `unsaved`, plus 1 */
    size_t slot_count;
    bool is_searched;  /* since the last checkpoint ended */
    struct buf absent; /* The last key that was not found. One message asks for its key several times. */
};

/* --- key_table.c --- */

void key_table_init(struct key_table *t, struct key_scope scope);
/* Releases its records, also while a checkpoint is being written. */
void key_table_close(struct key_table *t);
void key_table_add(struct key_table *t, struct paged_key key);
/* See paged_keys_find(). */
bool key_table_find(struct key_table *t, struct slice key, struct paged_key *found);
/* Ends the plan, if there is one. */
void key_table_checkpoint_done(struct key_table *t, bool durable, struct fiber *f);

/* Appends a partition, or a record of the last partition. */
void key_layout_add_partition(struct key_layout *l, uint32_t first_hash);
void key_layout_add_record(struct key_layout *l, struct key_record record);
/* Returns the index of the partition for this hash. */
size_t key_layout_find(const struct key_layout *l, uint64_t hash);

/* --- key_checkpoint.c --- */

/* Adds the unsaved keys and the merges that are due to the checkpoint, and appends the new layout to its manifest. */
void key_table_encode(struct key_table *t, const struct queue_machine *m, struct checkpoint *c);
/* Reads the layout into a new table. Fails `r` if the bytes are damaged. */
void key_table_restore(struct key_table *t, struct queue_machine *m, struct reader *r);

#endif
