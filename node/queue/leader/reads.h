/* The one way in which a replica serves the readers of stored messages (node/queue/port/readers.h).
 *
 * It keeps a reader's latest request until it can reply. A replica that is behind or has damaged files passes the
 * requests of its own node to the leader. Any request may be dropped, because its reader repeats it.
 *
 * A kind of read embeds struct served_read as its first member. Thread: the group's shard. */
#ifndef WARREN_NODE_QUEUE_LEADER_READS_H
#define WARREN_NODE_QUEUE_LEADER_READS_H

#include "node/queue/leader/leader_internal.h"

enum { READ_PASSING_BYTES = 64 << 10 }; /* A reply up to this size does not wait for the turns of other reads. */

struct served_read {
    struct list link;  /* in one of the host's lists, or one of its kind */
    struct host *host; /* NULL: It has been dropped, and its last disk job frees it. */
    struct mail *request;
    unsigned kind;
    unsigned running; /* disk jobs that refer to it */
    uint64_t until_ms;
    uint64_t reading_bytes;
    bool is_passing, is_too_large_to_pass; /* See read_may_try(). */
};

struct read_kind {
    uint8_t request_type;
    size_t size;
    uint32_t kept_ms;                               /* A reader that still waits has repeated its request by then. */
    bool (*open)(struct served_read *r);            /* Returns false if the request is malformed. May be NULL. */
    bool (*can_serve)(const struct served_read *r); /* from this replica, now. NULL: always. */
    void (*serve)(struct served_read *r);
    void (*close)(struct served_read *r); /* May be NULL. */
};
extern const struct read_kind range_reads, query_reads, browse_reads, retained_reads;

/* Serves the read here, passes it to the leader, or lets it wait. */
void read_serve(struct served_read *r);
/* Serves and empties a list of reads. */
void read_serve_all(struct list *reads);
/* Tries again at the next write or tick. */
void read_wait(struct served_read *r);
/* Returns true if this replica may still have values of a compacted stream whose tombstones others have removed. A reader that
 * got such a value would never learn of its deletion. A leader may have been replaced, so it then proposes an entry to find out. */
bool read_may_be_outdated(const struct served_read *r, uint64_t stream);
/* The disk has failed the read. It goes to the leader if that is another replica, and waits otherwise. */
void read_failed(struct served_read *r);
/* Returns whether the connection to the reader's node has room for a reply. */
bool read_has_room(const struct served_read *r, bool is_large);
/* Asks to read about `bytes` from the disk, or an unknown amount if that is 0. After false, the read waits. */
bool read_may_start(struct served_read *r, uint64_t bytes);
/* Is like read_may_start() for an unknown amount. A read that would have to wait may instead try to pass the others, and
 * then has `is_passing` set. It must call read_stop_passing() rather than read more than READ_PASSING_BYTES. */
bool read_may_try(struct served_read *r);
/* Serves the read again, in its turn. No disk job may refer to it. */
void read_stop_passing(struct served_read *r);
/* Starts the reads that have waited for others. Call it when a disk job has ended. */
void reads_start_queued(struct host *h);
/* Sends `reply`, which it takes over, and frees the read. */
void read_reply(struct served_read *r, struct mail *reply);
/* Frees the read, or leaves that to another call after its last disk job. */
void read_drop(struct served_read *r);

/* range_reads.c: the cache of ranges */
void range_reads_tick(struct host *h);
void range_reads_close(struct host *h);

#endif
