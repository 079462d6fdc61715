/* Records that hold a lookup table of the state machine. They are read in small ranges, for which the machine has its own
 * checksums, and checkpoints merge them.
 *
 * Thread: the store's. */
#ifndef WARREN_REPLICATION_STORE_TABLE_RECORDS_H
#define WARREN_REPLICATION_STORE_TABLE_RECORDS_H

#include "replication/store/store.h"

/* Reads a range of a record without verifying it. It blocks. Returns false, fills `err` and marks the segment as damaged
 * if the file is missing, short or unreadable. */
bool store_read_range_now(struct store *store, struct location range, uint8_t *data, struct err *err);
/* Marks a segment in which such a range has failed its checksum, and fills `err`. If the machine `can_continue`, a repair
 * that is under way does not start again. */
void store_report_range(struct store *store, struct location range, bool can_continue, struct err *err);
/* Returns whether the segment is marked as damaged or as patched. */
bool store_segment_is_damaged(const struct store *store, uint32_t segment);

/* Reserves memory for keeping a range, from the share of the whole shard. Returns false if there is too little. */
bool store_reserve_cache(struct store *store, uint32_t bytes);
void store_release_cache(struct store *store, uint32_t bytes);

/* Like checkpoint_new_segment(), but the files stay in the page cache even if the checkpoint is cold. */
void checkpoint_new_cached_segment(struct checkpoint *c);
/* Reserves memory and disk space for rewriting so many bytes, until the checkpoint ends. Returns false if the running
 * checkpoints of the shard have used their share. A merge that `is_overdue` is refused only for disk space. */
bool checkpoint_reserve_merge(struct checkpoint *c, uint64_t bytes, bool is_overdue);

#endif
