/* Reads single records of damaged files, and overwrites them with good copies
 * (docs/internals/decisions/0029-repair-from-peers.md).
 *
 * Thread: the group's shard. The callbacks run there too, never before the call has returned. */
#ifndef WARREN_REPLICATION_STORE_PATCH_H
#define WARREN_REPLICATION_STORE_PATCH_H

#include "replication/store/run.h"
#include "replication/store/store.h"

/* Identifies stored bytes in the same way on every replica. The state machine defines all kinds but the first. */
enum { CONTENT_STREAM_BATCH = 0 /* `owner` is the stream segment, and `number` the batch within it. */ };
struct content_name {
    uint8_t kind;
    uint64_t owner, number;
};

/* A message in a segment, or a batch in a stream segment. */
struct content_item {
    struct content_name name;
    struct location where; /* of a message; segment 0: it is not in a segment */
    struct part bytes;     /* a reference to a good copy, or nothing. A batch begins with its index record. */
    bool exists;           /* This replica has the item. */
    bool is_intact;        /* It has passed its checksum, or is in memory. */
    uint64_t queue;        /* that it belongs to; 0: none */
    uint64_t label;        /* Reports join neighbouring items only if the state machine gives them the same label. */
    uint64_t checksum;     /* of a damaged message, as its record has it */
    uint64_t first, count; /* of a damaged batch: the stream offsets that cannot be read */
    struct batch_extent {
        uint64_t first, ms;
        uint32_t messages;
        uint32_t at, size; /* in the data file */
        bool is_known;
    } extent; /* of a damaged batch */
};

/* A segment or a stream segment. Its key sorts segments first, and is never 0. */
struct damaged_file {
    uint64_t key;
    uint32_t segment; /* 0: it is a stream segment */
    uint64_t run;
    uint32_t batches; /* that the stream segment has on disk */
};

/* Finds the damaged file with the lowest key from `key` on that still needs patching. Returns false if there is none. */
bool store_next_damaged(const struct store *store, uint64_t key, struct damaged_file *file);

/* `err` is set if a file could not be opened or written. The items must stay valid until then. */
typedef void (*store_items_cb)(void *arg, const struct err *err);

/* Verifies those items that exist and have no bytes, and sets `is_intact`. Marks the files in which it finds damage.
 * With `for_peer`, intact items get their bytes. Clears `exists` of batches that this replica does not have. */
void store_read_items(struct store *store, struct content_item *items, size_t count, bool for_peer, store_items_cb done,
                      void *arg);

/* Returns whether `bytes` can be the good copy of `item`. */
bool store_item_accepts(const struct store *store, const struct content_item *item, struct slice bytes);

/* Returns whether `bytes` are certainly the content of `item`, whatever the state of the replica that sent them. A
 * message proves it by the checksum in its damaged record, and the name of a batch is never reused. */
bool store_item_proves(const struct content_item *item, struct slice bytes);

/* Writes those items that exist and have bytes to their places. The writes are not synced. */
void store_write_items(struct store *store, struct content_item *items, size_t count, store_items_cb done, void *arg);

/* Returns the bytes that replace a damaged batch with a gap, for store_write_items(). Its extent must be known. */
struct part store_item_gap(const struct content_item *item);
/* Returns whether `item` is a batch whose `bytes` are such a gap. */
bool store_item_is_gap(const struct content_item *item);

/* Records that everything that is still needed of the file is intact. The next checkpoint then rewrites a segment or
 * syncs a stream segment, which ends its mark. On a short disk, a segment waits for space like any other compaction. */
void store_note_patched(struct store *store, const struct damaged_file *file);

#endif
