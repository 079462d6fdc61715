/* The primary's entries that a standby's group has committed to its own log, but must not apply yet, because not every
 * group has reached the next cut. This is replicated state. A zeroed struct is empty.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_STANDBY_STAGE_H
#define WARREN_NODE_STANDBY_STAGE_H

#include "node/sites/standby/site_entry.h"

struct entry_list {
    struct entry **items; /* a reference each */
    size_t count, capacity;
    uint64_t bytes;
};

struct stage {
    uint64_t index, term; /* of the last entry of the primary's log that was received; 0: none yet */
    uint64_t fingerprint; /* of that entry, as the primary has sent it; 0: unknown */
    uint64_t last_cut;    /* of the newest marker that was received */
    struct entry_list entries;
    struct entry_list fragments; /* released ones, of a chunk that is not complete yet */
    uint64_t checksum;           /* of `entries`, for digests */
};

void stage_close(struct stage *s); /* It is empty afterwards. */

/* Adds a batch: `varint after | varint last index | varint last term | varint fingerprint | records`. Returns false, and changes nothing, if
 * the batch is malformed or does not follow `index`. */
bool stage_add(struct stage *s, struct part batch);
/* Return the disk space that fan-outs add when a batch or an entry is applied to `m`. */
struct queue_machine;
uint64_t stage_batch_cost(const struct queue_machine *m, struct part batch);
uint64_t stage_entry_cost(const struct queue_machine *m, const struct entry *e);

/* Passes the entries up to the last marker at or below `cut` to `apply`, markers included, and forgets them. Fragments
 * are joined first. */
void stage_release(struct stage *s, uint64_t cut, void (*apply)(void *arg, const struct entry *e), void *arg);

/* The same for the entries before the one with this index. */
void stage_release_before(struct stage *s, uint64_t index, void (*apply)(void *arg, const struct entry *e), void *arg);

/* Walks the staged markers, oldest first. Start with *cursor = 0. Returns false at the end. */
bool stage_next_marker(const struct stage *s, size_t *cursor, struct marker *marker);

void stage_encode(const struct stage *s, struct buf *out);
void stage_decode(struct stage *s, struct reader *r); /* into an empty stage; copies the bytes */
void stage_digest(const struct stage *s, struct buf *out);

#endif
