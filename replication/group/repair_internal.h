/* What repair.c, repair_serve.c and rebuild.c share (docs/internals/decisions/0029-repair-from-peers.md). */
#ifndef WARREN_REPLICATION_GROUP_REPAIR_INTERNAL_H
#define WARREN_REPLICATION_GROUP_REPAIR_INTERNAL_H

#include "replication/group/snapshot_internal.h"
#include "replication/store/patch.h"

enum {
    REPAIR_ITEMS_MAX = 256,     /* in one request */
    REPAIR_BYTES_MAX = 1 << 20, /* of the items in one request; one item may be larger */
};

/* What a peer says about an item. */
enum copy_state {
    COPY_ABSENT,
    COPY_DAMAGED,
    COPY_INTACT,
    COPY_DISCARDED,  /* a gap; from feature level 13 */
    COPY_UNREADABLE, /* a stream batch with an I/O error; older versions take it for absent */
    COPY_NOWHERE,    /* A replica that needs a snapshot does not have it under any name. */
};

/* repair.c */
void repair_receive_copies(struct group *g, uint8_t from, uint64_t id, struct reader *r);

/* repair_serve.c */
void repair_serve(struct group *g, uint8_t from, uint64_t id, struct reader *r);

/* repair_search.c */
/* Returns whether the replica needs a snapshot, and has its messages in segments. The other two functions require that. */
bool repair_is_left_behind(const struct group *g);
/* Returns whether the search for a peer's record has ended. `found` then has segment 0 unless there is a copy. */
bool repair_search_result(struct group *g, struct location remote, uint64_t checksum, struct location *found);
/* Begins to search for the records that have had no result. */
void repair_search_start(struct group *g);

/* rebuild.c */
void rebuild_serve(struct group *g, uint8_t from, struct reader *r);
void rebuild_consider_permit(struct group *g, uint8_t from);
void rebuild_receive_permit(struct group *g, uint8_t from);
bool rebuild_accepts_offer(const struct group *g, uint64_t index);
void rebuild_end(struct group *g); /* The staged checkpoint is durable. */

#endif
