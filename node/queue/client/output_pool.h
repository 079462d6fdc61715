/* The large bodies that a shard's clients have not read yet. Equal bodies are stored and counted once, whichever queue,
 * replica or conversion they come from. The memory account decides whether there is room for another one.
 *
 * Thread: the shard's. Only output_view_open() can fail. */
#ifndef WARREN_NODE_QUEUE_CLIENT_OUTPUT_POOL_H
#define WARREN_NODE_QUEUE_CLIENT_OUTPUT_POOL_H

#include "base/blob.h"
#include "base/list.h"
#include "base/map.h"

enum { OUTPUT_COPIED_MAX = 64 << 10 }; /* Every protocol keeps a body with more bytes in the pool. */

struct output_pool {
    struct map_u64 by_hash;
    uint64_t bytes;             /* in memory */
    uint64_t held_bytes;        /* of all accounts */
    struct output_spill *spill; /* See output_spill.h. It may be NULL. */
    struct pooled_body *writing;
    bool has_spill_failed;
    struct list resident; /* The oldest bodies come first. */
    uint64_t keep_bytes, tick, retry_tick;
    size_t references;
    size_t senders;           /* connections that are in the middle of a body */
    size_t reader_high_water; /* bytes of output for each connection that reads stored messages */
};

/* A session's use of the pool. A zeroed one works without a pool, and shares nothing. */
struct output_account {
    struct output_pool *pool;
    uint64_t bytes;                 /* of its holds */
    uint64_t read_bytes;            /* of all holds that it has ever had */
    size_t high_water;              /* Lowers the configured mark, unless it is 0. */
    const struct output_view *view; /* of a file, while it is open */
    uint32_t file_holds;            /* its holds on bodies in files */
    bool has_lost_body;             /* A file was unreadable, so the connection has to end. */
};

/* One session's reference to some bytes of a body. A zeroed one holds nothing. */
struct output_hold {
    struct pooled_body *body;
    struct body_user *user;
    size_t offset, size;
    bool is_sending;
};

/* Some bytes of a hold, in memory. */
struct output_view {
    struct slice bytes;
    /* The rest is private, and only set for a body in a file. */
    struct output_account *account;
    struct pooled_body *body;
    size_t offset;
    uint8_t *buffer;
};

struct output_pool *output_pool_create(void);
/* The pool is freed when its last body has been released too. */
void output_pool_destroy(struct output_pool *pool);

/* Returns a hold on bytes that equal `bytes`. If they lie in `blob`, which may be NULL, they may not need a copy. */
struct output_hold output_hold_create(struct output_account *account, struct slice bytes, struct blob *blob);
/* Moves the first `size` bytes of a hold to a new one. */
struct output_hold output_hold_split(struct output_hold *hold, size_t size);
/* Releases and zeroes a hold. It may be repeated. */
void output_hold_release(struct output_hold *hold);
/* Provides `size` bytes of a hold from `offset` on, which may wait for the disk. A new hold on these bytes shares their
 * body. Returns false, and sets the account's `has_lost_body`, if they are unreadable. */
bool output_view_open(struct output_view *view, const struct output_hold *hold, size_t offset, size_t size);
/* Closes an open view. Do so at once, because a body can move between two turns. */
void output_view_close(struct output_view *view);
/* Returns the blob with the bytes, or NULL for a zeroed hold and for a body in a file. */
struct blob *output_hold_blob(const struct output_hold *hold);
/* Returns how many bytes to copy for the socket at a time. The more connections are sending, the fewer they are. */
size_t output_hold_piece_bytes(struct output_hold *hold);

#endif
