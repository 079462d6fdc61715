/* Downloads the next objects of a numbered sequence in parallel, while its reader takes them in turn.
 *
 * It is only a shortcut: the reader repeats a request that has failed here, and reports the errors. The objects are
 * held as the store sends them, so they are still encrypted.
 *
 * Thread: that of the client. Transfers make progress only during these calls. */
#ifndef WARREN_NODE_OBJECTS_READ_AHEAD_H
#define WARREN_NODE_OBJECTS_READ_AHEAD_H

#include "node/sites/archive/objects/web_client.h"

enum {
    READ_AHEAD_REQUESTS_MAX = 256,
    READ_AHEAD_BYTES_MAX = 128 << 20, /* of all replies together */
    READ_AHEAD_NAME_SIZE = 128,
};

/* The caller sets the first three members, and zeroes the others. */
struct read_ahead {
    struct web_client *client;
    /* Calls web_transfer_start() for an object, or returns false. */
    bool (*start)(void *arg, const char *name, struct web_transfer *transfer, size_t reply_max);
    void *arg;

    char stem[READ_AHEAD_NAME_SIZE]; /* the names without their number */
    int digits;
    uint64_t next, started, end; /* The objects from `next` to before `started` have transfers. */
    unsigned window;             /* how many may have one */
    size_t reply_max;            /* of the next transfer */
    size_t reserved_bytes;       /* the sum of the transfers' limits */
    struct web_transfer transfers[READ_AHEAD_REQUESTS_MAX];
};

/* Replaces the sequence. The arguments are those of `prefetch` in struct archive_store. */
void read_ahead_open(struct read_ahead *a, const char *first, uint64_t count);
/* Abandons the sequence and its transfers. */
void read_ahead_close(struct read_ahead *a);

/* Returns whether `name` is the next object of the sequence. Only then may the following functions be called. */
bool read_ahead_is_next(const struct read_ahead *a, const char *name);
/* Waits for the next object, and appends it to `content`. Returns false if the caller has to request it. */
bool read_ahead_take(struct read_ahead *a, struct buf *content);
/* Notes that the caller has the next object, and starts further transfers. */
void read_ahead_advance(struct read_ahead *a, size_t object_size);

#endif
