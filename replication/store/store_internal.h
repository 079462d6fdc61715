/* Inside the store: what its files share. */
#ifndef WARREN_REPLICATION_STORE_INTERNAL_H
#define WARREN_REPLICATION_STORE_INTERNAL_H

#include <stdatomic.h>

#include "base/check.h"
#include "base/list.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/pile.h"
#include "replication/store/damage.h"
#include "replication/store/manifest.h"
#include "replication/store/read_completion.h"
#include "replication/store/run_internal.h"
#include "replication/store/stamp.h"
#include "replication/store/store.h"

enum {
    SEGMENT_HEADER_SIZE = 16,
    RECORD_HEADER_SIZE = 12, /* le32 size | le64 checksum, right before the content */
    STORE_PATH_MAX = 512,
    STORE_DIRECTORY_MAX = STORE_PATH_MAX - 64,
    STORE_EVACUATE_PERCENT = 30,         /* a segment with fewer live bytes than that is rewritten */
    STORE_EVACUATE_EAGER_PERCENT = 55,   /* the same for a shared one, and while the disk is short */
    STORE_EVACUATE_IDLE_PERCENT = 80,    /* the same for a shared one that nobody consumes from */
    STORE_EVACUATE_BYTES_MAX = 64 << 20, /* by one checkpoint: it needs as much room before it gives some back */
};

/* See sharing.h. */
struct segment_sharing {
    uint32_t references_max; /* No record has more references. */
    uint32_t idle_checks;    /* calls of store_find_idle_waste() since a reference was last released */
    uint64_t last_holder;
    uint64_t surveyed_bytes, surveyed_live; /* the result of the last survey, and `live` at that time; 0: none */
};

/* A segment file that exists. */
struct segment {
    uint64_t key; /* lineage << 32 | id */
    uint32_t id;
    uint32_t size;          /* bytes of the file */
    uint32_t payload_bytes; /* of all its records; 0 unless a checkpoint of this process wrote it */
    uint64_t identity;
    uint64_t live;  /* bytes of all references that the machine has, record headers not counted */
    uint64_t moved; /* of those, the bytes that the running checkpoint copies to another segment */
    uint32_t users; /* reads under way and transfers: it may not be unlinked */
    unsigned spare; /* an interrupted transfer brought it: it stays for so many calls of store_shrink() */
    bool current;   /* the durable manifest names it, or one that may be durable */
    bool writing;   /* by the running checkpoint */
    bool evacuating;
    bool stays_cached; /* See checkpoint_new_cached_segment(). */
    struct segment_sharing sharing;
    enum file_damage damaged;
    struct file *file; /* open for reading, or NULL */
    atomic_bool is_checked; /* The open file has the right stamp. */
    bool read;         /* since the last store_shrink() */
};

/* Bytes of a segment in memory, from a record's header on; `whole` bytes of them are records that passed their
 * checksums. */
struct block {
    struct list link; /* store.blocks, last used first */
    struct list shard_link; /* store_read_cache.blocks */
    struct store *store;
    struct job job;
    struct segment *segment;
    uint32_t offset;
    uint32_t wanted; /* bytes to read */
    uint32_t whole;  /* bytes of sound records; 0: not read yet, or damaged at once */
    bool ready;
    bool telling;   /* its waiters are being called: it stays */
    bool used;      /* since the last store_shrink() */
    bool is_awaited; /* See store_prefetch(). */
    bool entered;   /* somebody reads here, and so will soon be behind its end */
    unsigned ahead; /* so many blocks after it are wanted */
    struct blob *bytes;
    struct err err;
    struct list waiters; /* struct fetch */
};

struct fetch {
    struct list link;
    struct location where;
    store_fetch_cb ready;
    void *arg;
};

/* damage.c */
struct damage {
    uint32_t files; /* that are marked */
    bool verifying; /* store_verify_file() is running */
    void (*found)(void *arg, const struct store_damage *damage);
    bool (*is_only_replica)(void *arg);
    void *arg;
};

struct store {
    struct store_params params;
    bool has_old_layout; /* Tests set this to get the segments that version 1.0 wrote, without shared records. */
    char directory[STORE_DIRECTORY_MAX];
    const char *prefix;      /* of the names of its files */
    struct map_u64 segments; /* key -> struct segment */
    uint32_t lineage;        /* which family of segments locations speak of; an installed snapshot begins a new one */
    uint32_t newest_lineage; /* that any segment has had */
    uint32_t next_segment;
    uint32_t manifest_version; /* of the next manifest */
    uint64_t identities;       /* given out since the store was opened */
    uint64_t disk, live_run_bytes;
    uint64_t holder, holders;  /* sharing.h: the one that is being restored or 0, and how many there have been */
    bool stamps_segments;      /* See stamp.h. */
    bool cramped;              /* the last checkpoint found no room on the disk */
    bool in_doubt;             /* a failed checkpoint has left a manifest that a restart may find */
    bool counts_closed;        /* the machine goes, its messages stay */
    struct buf manifest_bytes; /* the durable manifest, whole */
    struct manifest manifest;  /* what it says; borrows from manifest_bytes */
    struct checkpoint *running;
    struct list blocks;
    size_t block_count;
    struct store_read_cache own_cache; /* for a store that belongs to no shard */
    /* read_scattered.c: the requests that wait for one of its jobs to end, or NULL, and the number of those jobs */
    struct scattered_batch *scattered;
    size_t scattered_jobs;
    struct read_completion completion;
    struct tiles *tiles;          /* read_tiles.c; may be NULL */
    size_t reads;                 /* jobs under way */
    struct store_figures figures; /* what is counted; the rest is looked up */
    struct runs runs;
    struct mapped_fs mapped; /* is `params.fs` */
    struct loans loans;
    struct damage damage;
    struct buf installing; /* a manifest that is durable already and waits for store_install() */
};

static inline struct manifest_segment segment_named(const struct segment *s)
{
    return (struct manifest_segment){s->id, s->size, s->identity};
}

/* store.c */
void segment_path(const struct store *store, const struct segment *s, char path[static STORE_PATH_MAX]);
struct segment *segment_find(const struct store *store, uint32_t id); /* of the current lineage */
/* identity 0: it gets a new one. */
struct segment *segment_add(struct store *store, uint32_t lineage, uint32_t id, uint32_t size, uint64_t identity);
/* Returns the size at which a new segment ends. It is small enough to be compacted in the last space of a full disk. */
uint64_t segment_size_max(const struct store *store);
uint64_t segment_new_identity(struct store *store);
/* Returns an intact segment, of any lineage, with the same bytes as one of another manifest, or NULL. */
struct segment *segment_find_identical(const struct store *store, struct manifest_segment wanted);
/* Opens a store that knows the files of `m`, but neither reads nor deletes any. */
struct store *store_open_without_files(const struct manifest *m);
void segment_drop_if_unused(struct store *store, struct segment *s);
void segments_drop_unused(struct store *store);
void segments_drop_spare(struct store *store);
/* checkpoint.c: returns whether the disk has the space for a copy of what is still needed of `s`. */
bool segment_can_be_copied(const struct store *store, const struct segment *s);
/* Opens the file for reading, and checks its stamp, which can block. */
int segment_open(struct store *store, struct segment *s, struct err *err);
/* Opens it without reading anything, for a job that uses segment_pread(). */
int segment_open_for_job(struct store *store, struct segment *s, struct err *err);
/* Reads from the open file, after checking its stamp if that is still due. Thread: any, while `s` has a user. */
int segment_pread(const struct store *store, struct segment *s, void *data, size_t size, uint64_t offset, size_t *got,
                  struct err *err);
/* Makes this the durable manifest of the object; the bytes are taken over. False: it cannot be read (they are kept). */
bool manifest_adopt(struct store *store, struct buf *bytes, struct err *err);
/* Any thread. Writes the manifest's file. *in_doubt: it failed after the new one got its name, so either may be there
 * after a crash, and the files of both must stay. */
int manifest_write(const struct store *store, struct slice manifest, bool *in_doubt, struct err *err);
void segment_remove_file(struct store *store, const struct segment *s); /* on the executor; it must not be open */

/* sharing.c: an upper bound of the bytes that the machine needs, with each record counted once. */
uint64_t segment_needed_bytes(const struct segment *s);
/* Returns whether only slow subscribers still use a shared segment, and need much less than it holds. */
bool segment_has_idle_waste(const struct segment *s);

/* checkpoint.c: what the checkpoint names of runs is written, or will not be. */
void store_checkpoint_go(struct checkpoint *c);
void store_checkpoint_fail(struct checkpoint *c, const struct err *err);
/* May sleep unless `foreground` is NULL, as record_checksum_throttled() does. */
void segment_put_record_header(struct buf *b, struct location where, struct slice content,
                               const struct foreground *foreground);

/* damage.c: `mark` is the `damaged` field of a segment or a run. */
void damage_mark(struct store *store, enum file_damage *mark, const struct err *err, bool blocks_reader);
void damage_clear(struct store *store, enum file_damage *mark);
void damage_end_checkpoint(struct store *store); /* It is durable. */

/* verify.c. Returns ERR_CORRUPT if a record fails its checksum. Uses only the key and segment_named() of `s`. */
int segment_verify(const struct store *store, const struct segment *s, struct err *err);

/* read.c */
static inline struct store_read_cache *read_cache_of(struct store *store)
{
    return store->params.disk ? &store->params.disk->read_cache : &store->own_cache;
}
/* Frees the shard's oldest blocks beyond its budget. Call it only when a read ends, because nobody borrows a block then. */
void blocks_evict(struct store_read_cache *cache);
void blocks_close(struct store *store);
void blocks_forget(struct store *store, const struct segment *s);
void blocks_forget_unused(struct store *store);
/* Verifies a content that follows its record's header in a blob, of which `size` bytes have been read. */
bool content_is_intact(struct location where, struct part content, size_t size);

/* read_tiles.c */
void tiles_forget(struct store *store, const struct segment *s); /* NULL frees the whole cache. */
void tiles_shrink(struct store *store);
uint64_t record_checksum(uint32_t segment, uint32_t offset, struct slice content);
/* Gives the same result, but sleeps between the steps of a large content while small messages arrive. */
uint64_t record_checksum_throttled(uint32_t segment, uint32_t offset, struct slice content,
                                   const struct foreground *foreground);

#endif
