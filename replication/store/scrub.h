/* The files of a store, for the scrubber: which of them exist, and how each is verified.
 *
 * Files are identified by kind and key, and are visited in ascending order of their keys. A newer file has a higher key.
 * Files that are being written as a whole, that wait for their deletion, or that are marked as damaged are left out.
 * Of a stream segment, the part that has been written is verified.
 *
 * Thread: the group's shard. The checks that this module creates do not refer to the store (file_check.h). */
#ifndef WARREN_REPLICATION_STORE_SCRUB_H
#define WARREN_REPLICATION_STORE_SCRUB_H

#include "replication/sys/file_check.h"

struct store;

enum store_file_kind { STORE_FILE_MANIFEST, STORE_FILE_SEGMENT, STORE_FILE_STREAM, STORE_FILE_KINDS };

/* Returns a key above those of all present files of this kind. */
uint64_t store_scrub_end(const struct store *store, enum store_file_kind kind);

/* Finds the file with the lowest key from *key up to but excluding `end`, stores that key, and returns a check for the
 * file. Returns NULL if there is none. The manifest's key is 0. */
struct file_check *store_scrub_next(const struct store *store, enum store_file_kind kind, uint64_t *key, uint64_t end);

/* Returns whether the store still relies on the file that `check` has read. `check` may come from an earlier store of
 * the same directory. */
bool store_scrub_is_in_use(const struct store *store, enum store_file_kind kind, const struct file_check *check);

/* Sets the damage mark (damage.h) of a segment or stream segment for which store_scrub_is_in_use() is true. */
void store_scrub_mark(struct store *store, enum store_file_kind kind, const struct file_check *check);

/* Returns a value that changes whenever the store gets another manifest, or 0 if it has none. */
uint64_t store_scrub_manifest_id(const struct store *store);

/* Returns approximately how many bytes the checks of all files read. */
uint64_t store_scrub_bytes(const struct store *store);

#endif
