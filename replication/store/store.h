/* Segments and checkpoints of one group replica: messages that outlived the log, and the machine's state without
 * bodies.
 *
 * A checkpoint writes the live messages that have no segment yet to new segment files, syncs them, writes a manifest
 * (which names index, term, configuration, segments and holds the machine's part), syncs, and makes it current by
 * rename. A segment's file is unlinked when the machine needs nothing of it any more AND the current manifest does not
 * either. Segments with few live bytes are rewritten by the next checkpoint. docs/internals/formats/segment.md,
 * docs/internals/formats/manifest.md
 *
 * Thread:   the group's shard; files are written and read on the executor given, except page indexes (cheap, said
 * below). Lifetime: store_open() (blocking) .. store_close(). */
#ifndef WARREN_REPLICATION_STORE_STORE_H
#define WARREN_REPLICATION_STORE_STORE_H

#include "base/blob.h"
#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "replication/sys/executor.h"
#include "replication/sys/fs.h"

struct store;
struct checkpoint;
struct fiber;

enum {
    STORE_SEGMENT_SIZE_MAX = 64 << 20, /* bytes; a checkpoint begins another file beyond */
    STORE_READ_SIZE = 256 << 10,       /* bytes of one read-ahead block */
    STORE_SPARE_SHRINKS = 30,          /* see transfer_sink_close(); about five minutes */
    STORE_CACHE_BLOCKS = 16,           /* read-ahead blocks kept per group, at most */
};

/* Where a message's content lies: 12 bytes. segment 0: nowhere yet. */
struct location {
    uint32_t segment;
    uint32_t offset; /* of the content within the file */
    uint32_t size;   /* bytes of the content */
};

/* The blocks and tiles that the stores of a shard have read from segments. It starts zeroed. */
struct store_read_cache {
    uint64_t bytes_max; /* The owner sets it. 0: only each store's own bounds apply. */
    uint64_t block_bytes, tile_bytes;
    struct list blocks; /* last used first; valid while there are any */
};

/* The disk space that the compactions of all shards have reserved. A compaction that has ended still counts until the owner has
 * measured the disk again, or the next one would be given the same space. Any thread. */
struct store_compactions {
    _Atomic uint64_t reserved_bytes;
    _Atomic uint64_t ended_bytes; /* The owner takes these before a measurement, and subtracts them from the former after it. */
};

/* What the stores of a shard and their owner tell each other about the disk. Only the shard's thread uses it. */
struct store_disk {
    uint64_t free_limit;     /* Below so many free bytes, the node blocks all publishers. */
    uint64_t spare_bytes;    /* While the disk is short, what the node's compactions may use; otherwise 0. */
    uint64_t loan_bytes; /* During an alarm, what one segment may use that needs more, while no other is compacted. */
    struct store_compactions *compactions; /* may be NULL */
    bool has_taken_loan;                /* A store sets this, and the owner may clear it. */
    uint64_t merging_bytes;  /* See checkpoint_reserve_merge(). */
    uint64_t cached_bytes, cached_max; /* See store_reserve_cache(). */
    struct store_read_cache read_cache;
    const struct store *bursting; /* See runs_note_burst(). */
    bool transfer_was_short; /* A store sets this when a transfer lacks space, and the owner clears it. */
};

struct store_params {
    struct fs *fs;
    struct executor *executor;      /* checkpoints */
    struct executor *read_executor; /* reads: they must not stand behind a long checkpoint; may be the same in tests */
    struct executor
        *run_executor;     /* writes runs and removes them, which reads must not wait for either; NULL: read_executor */
    const char *directory; /* of this group replica */
    uint64_t random;       /* another one at each opening: segments get their identities from it */
    bool staged;           /* It only receives a checkpoint, beside the replica's own files (staged.h). */
    /* Returns whether a manifest with this machine part was written from feature level 5 on. Every deletion flag of its
     * stream segments then has a checksum. NULL: it may be older. */
    bool (*is_from_level_5)(struct slice machine);
    bool
        has_no_source; /* No peer can send the replica, so it opens even if the index of a stream segment is damaged. */
    struct store_disk *disk; /* may be NULL */
    /* A write has failed: this replica cannot go on, the node must stop. May be NULL. Unreadable data is reported through
     * damage.h instead. */
    void (*failed)(void *arg, const struct err *err);
    void *arg;
    const struct foreground *foreground; /* A checkpoint pauses for it within a large message. May be NULL. */
};

/* What the current manifest says; manifest.size == 0: there is none. Slices borrow from the store until the next
 * checkpoint. */
struct store_manifest {
    uint64_t index;
    uint64_t term;
    uint64_t configuration_index;
    struct slice configuration; /* as the group encoded it */
    struct slice machine;       /* the machine's part */
};

int store_open(struct store **store, const struct store_params *params, struct err *err);
/* Deletes the files that the manifest does not name: what a checkpoint or a transfer left behind when the process died. Call
 * it before anything is written, and only once the log has confirmed that the manifest is neither missing nor outdated. */
int store_remove_orphans(struct store *store, struct err *err);
void store_close(struct store *store); /* no checkpoint, read or transfer may run */
bool store_idle(const struct store *store);
void store_fail(struct store *store, const struct err *err); /* tells the owner */
void store_manifest(const struct store *store, struct store_manifest *manifest);
/* From now on manifests name the identities of segments: every node of the cluster reads that (decision 0011). */
void store_name_identities(struct store *store);

/* --- the life of a message in segments (called by the machine) --- */
/* The machine needs the message at `where` no more (acked, purged). Counts only; files go with a later checkpoint. */
void store_release(struct store *store, struct location where);
/* After a restore, for each message the manifest's machine part refers to (paged-out pages count through
 * store_retain_bytes). */
void store_retain(struct store *store, struct location where);
void store_retain_bytes(struct store *store, uint32_t segment, uint64_t bytes);
void store_release_bytes(struct store *store, uint32_t segment, uint64_t bytes);
/* True if there is a segment that can hold this content: a manifest's locations are checked so. */
bool store_has(const struct store *store, struct location where);
/* Group and machine are about to go: what they release from here on stays where it is. */
void store_close_counts(struct store *store);
/* Drops all counts (before a restore fills them anew). */
void store_forget_counts(struct store *store);
/* True if the checkpoint being made should move what lives in this segment to a new one. */
bool store_evacuating(const struct store *store, uint32_t segment);

/* --- reading contents --- */
/* The content if it is in the cache: a part that borrows the blob (take a reference to keep it); else .blob == NULL. */
struct part store_cached(struct store *store, struct location where);
/* Reads it (and its neighbours, ahead) into the cache; `ready` runs on this shard, once, with the content or .blob ==
 * NULL and err. Several fetches of one block share one read. A checksum failure is ERR_CORRUPT and names segment and
 * offset. */
typedef void (*store_fetch_cb)(void *arg, struct part content, const struct err *err);
void store_fetch(struct store *store, struct location where, store_fetch_cb ready, void *arg);
/* The same for a caller that polls store_cached(). The shard's budget does not evict the block before it has been found. */
void store_prefetch(struct store *store, struct location where);
/* Reads contents without using the cache, so that a scan does not evict the blocks of consumers. `done` runs on this shard,
 * once. Each of `reads`, which must stay valid until then, has a reference to its content, or no blob if it is unreadable. */
struct store_read {
    struct location where;
    struct part content;
};
void store_read_uncached(struct store *store, struct store_read *reads, size_t count, void (*done)(void *arg),
                         void *arg);
/* Reads bytes of a segment at once (index pages of deep queues: some 16 KiB each, read ahead by hint, so cheap). */
int store_read_now(struct store *store, uint32_t segment, uint32_t offset, void *data, uint32_t size, struct err *err);
void store_read_hint(struct store *store, uint32_t segment, uint32_t offset, uint32_t size);
/* Now and then: blocks and open files that nobody has asked for since the last call go. */
void store_shrink(struct store *store);

/* --- checkpoints (begun by the group, filled by the machine) --- */
bool store_checkpoint_running(const struct store *store);
struct checkpoint *store_checkpoint_begin(struct store *store, uint64_t index, uint64_t term,
                                          uint64_t configuration_index, struct slice configuration);
/* Adds a content and returns where it will lie. Nothing may be read from there, or refer to it outside the manifest,
 * before the checkpoint is durable. The new place counts as live; if the checkpoint fails, the store drops it.
 *
 * checkpoint_add takes a reference to the part's blob. checkpoint_move has the writer copy the content from an older
 * segment, which the new manifest does not need for it; the caller releases `from` once the checkpoint is durable. */
struct location checkpoint_add(struct checkpoint *c, struct part content);
struct location checkpoint_move(struct checkpoint *c, struct location from);
/* Like checkpoint_add(), but all calls with the same bytes of the same blob get one record, in the common files.
 * checkpoint_move() keeps such a record shared. */
struct location checkpoint_add_shared(struct checkpoint *c, struct part content);
/* Adds raw bytes (a page index) to the same files; they are read by store_read_now. Not counted. The bytes are copied.
 */
struct location checkpoint_add_raw(struct checkpoint *c, struct slice bytes);
/* From here on, contents that are not shared go to new files of their own, as for a deep queue. */
void checkpoint_new_segment(struct checkpoint *c);
/* From here on, they go to the common files again. */
void checkpoint_use_common_segment(struct checkpoint *c);
void checkpoint_set_cold(struct checkpoint *c);        /* nobody will read its contents soon (FS_COLD) */
struct buf *checkpoint_manifest(struct checkpoint *c); /* the machine appends its part here */
/* Who fills it does so piece by piece (base/fiber.h); NULL: in one go. */
void checkpoint_set_fiber(struct checkpoint *c, struct fiber *f);
struct fiber *checkpoint_fiber(const struct checkpoint *c);
/* Writes it all; `done` runs on this shard when the manifest is durable and current, or with the reason why not (then
 * nothing changed, and the new segments are gone). Takes over `c`. */
typedef void (*store_checkpoint_cb)(void *arg, const struct err *err); /* err NULL: durable */
void store_checkpoint_run(struct store *store, struct checkpoint *c, store_checkpoint_cb done, void *arg);

/* --- figures --- */
uint64_t store_disk_bytes(const struct store *store);      /* of segment files */
uint64_t store_unwritten_bytes(const struct store *store); /* of streams */
uint64_t store_live_bytes(const struct store *store);
/* The next checkpoint makes more room than its manifest takes: most of some segments is dead. */
bool store_gives_back(const struct store *store);
struct store_figures { /* nothing but uint64_t */
    uint64_t segments; /* files */
    uint64_t disk_bytes, live_bytes;
    uint64_t damaged_files;
    /* Since it was opened: contents asked of segments and given to them; indexes of pages; checkpoints that became
     * durable. */
    uint64_t reads, writes, index_reads, index_writes, checkpoints;
};
void store_figures(const struct store *store, struct store_figures *figures);

/* --- streaming to a lagging replica (replication/store/transfer.h has both ends) --- */

#endif
