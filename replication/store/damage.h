/* Damaged files of a store: segments and stream segments in which a read has failed.
 *
 * The store marks such a file and keeps it, because its other records are still good. It does not compact a damaged
 * segment, and does not reuse it for a snapshot. The mark ends with the file, or with its repair (patch.h). Marks are not
 * stored: after a restart, the next read finds the damage again.
 *
 * Thread: the group's shard. */
#ifndef WARREN_REPLICATION_STORE_DAMAGE_H
#define WARREN_REPLICATION_STORE_DAMAGE_H

#include "base/err.h"
#include "replication/store/store.h"

#include <stdbool.h>
#include <stdint.h>

struct manifest;

/* store_read_items() gives a peer's stream batch this `label` if a read has failed. The batch may well be intact. */
enum { STORE_LABEL_READ_ERROR = 1 };
/* The state machine sets this bit in the label of an item whose name may mean another message at another log index. */
#define STORE_LABEL_NAME_SHIFTS (UINT64_C(1) << 63)

struct store_damage {
    const struct err *err; /* names the file and the position */
    bool is_new;           /* the file had no mark yet */
    bool blocks_reader;    /* a client or a forwarded message needs these bytes */
    bool loses_state;      /* see store_lose_state() */
};

/* Sets the one function that is called for each failed read. `found` may be NULL. */
void store_watch_damage(struct store *store, void (*found)(void *arg, const struct store_damage *damage), void *arg);

/* Sets the function behind store_is_only_replica(). It gets the `arg` of store_watch_damage(), and may be NULL. */
void store_watch_replicas(struct store *store, bool (*is_only_replica)(void *arg));
/* Returns true if it is certain that the Raft group has no other replica, which could restore lost state. */
bool store_is_only_replica(const struct store *store);

enum salvage {
    SALVAGE_EXACT,      /* The record is intact, or one flipped bit has been corrected. */
    SALVAGE_DAMAGED,    /* The bytes are those on the disk. */
    SALVAGE_UNREADABLE, /* The file is missing or short, or the read has failed. The record may well be intact. */
};
/* Reads a record into `data` after store_read_now() has failed. It blocks. */
enum salvage store_salvage_now(struct store *store, struct location where, uint8_t *data);

/* Returns a location of `size` bytes in the segment that stands for a record whose position is lost. It keeps the
 * segment from being deleted, and reading it fails like reading a damaged record. */
struct location store_unknown_location(const struct store *store, uint32_t segment, uint32_t size);
/* Nothing may be written to such a location: several messages share it, and it overlaps the segment's first record. */
bool store_location_is_unknown(struct location where);

/* Returns the number of files that are marked as damaged. */
uint32_t store_damaged_files(const struct store *store);

/* Returns whether the last write to a stream segment has found the disk full. */
bool store_streams_lack_space(const struct store *store);

/* Returns a lineage for a replica that begins its segments. It is part of their names, so that a file of another replica
 * cannot be put back in the place of a damaged one: its checksums would be right. */
uint32_t store_random_lineage(uint64_t random);
/* Gives a store that has just been opened such a lineage, unless it has segments. */
void store_choose_lineage(struct store *store);

/* Returns the bytes in damaged segments that no message needs and that a checkpoint cannot free. */
uint64_t store_damaged_dead_bytes(const struct store *store);

/* Returns whether the next checkpoint will end the mark of a file that is patched or no longer needed. */
bool store_damage_wants_checkpoint(const struct store *store);

/* Reports that the state machine could not read a part of its state, and no longer matches the other replicas. From then
 * on, the store deletes nothing that the machine releases. Without a watcher, this is store_fail(). */
void store_lose_state(struct store *store, const struct err *err);

/* Verifies one file of `manifest` in the background, and marks it if it is damaged. `file` is a number as in struct
 * transfer_range. Does nothing if the store lacks that file, or while an earlier verification is running. */
void store_verify_file(struct store *store, const struct manifest *manifest, uint32_t file);

#endif
