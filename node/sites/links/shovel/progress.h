/* What a shovel must remember when it is paused, moves to another node or restarts: how many messages it still has to
 * move, when it ends, and where it stands in a stream. router/shovel_progress.h says where that is kept.
 *
 * A shovel that counts saves its progress before it acknowledges a message. It therefore never removes more messages
 * from its source than it was asked to.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_LINKS_SHOVEL_PROGRESS_H
#define WARREN_NODE_LINKS_SHOVEL_PROGRESS_H

#include "node/sites/links/bridge/stream_source.h"
#include "node/sites/links/shovel/definition.h"

#define PROGRESS_UNLIMITED UINT64_MAX

enum { PROGRESS_FORMER_MAX = 16 /* positions in streams that the shovel no longer reads; the oldest is forgotten */ };

enum {
    PROGRESS_QUEUES_MAX = 4 /* names of server-named queues, which differ at each source; the oldest is forgotten */
};

struct shovel_progress {
    uint64_t serial;    /* of the stored value; 0: there is none */
    uint64_t remaining; /* messages; PROGRESS_UNLIMITED: the shovel does not count, or has not counted its queue yet */
    uint64_t ends_ms;   /* wall time; 0: never */
    uint64_t backup_ms; /* `ends_ms` already allows for the downtime after the backup that has this wall time. */
    uint64_t began_ms;  /* wall time of the first start, while the shovel starts at an age and has no offset; or 0 */
    uint64_t clock_id;  /* of the node whose wall times these are; 0 if an older version has saved them */
    uint64_t wall_ms;   /* its wall time at the save */
    bool has_offset;
    uint64_t offset;    /* of the next message of the stream */
    uint64_t stream_id; /* 0: unknown */
    uint64_t fork_id, restart_id; /* as in struct stream_source */
    struct stream_fingerprint fingerprint;
    /* The names that sources gave the shovel's queue (exchange_queue.h), the one in use first. The rest are "". */
    char queues[PROGRESS_QUEUES_MAX][AMQP_SHORTSTR_MAX + 1];
};

/* Reads a stored value, which may be NULL. Leaves out each part that was saved for other settings than those of `d`,
 * except for an offset without which the shovel would skip messages. */
void shovel_progress_read(struct shovel_progress *p, const char *text, const struct shovel_definition *d);
/* Returns the canonical JSON to store. The caller frees it with free(). `vhost` is "" for a static shovel. The positions
 * in other sources are carried over from `stored`, the value that the shovel started with, which may be NULL. */
char *shovel_progress_text(const struct shovel_progress *p, const char *stored, const struct shovel_definition *d,
                           const char *vhost, const char *name);

#endif
