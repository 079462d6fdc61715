/* What a group remembers of deleted queues, from feature level 5 on.
 *
 * A queue is deleted in two Raft groups: its own and the meta group. Between the two steps a declare could create the
 * same queue again, and messages that it confirmed would vanish with the second step. The tombstone prevents that until
 * the leader has seen the deletion in the topology; after that, queue_machine.topology_index prevents it.
 *
 * A tombstone also keeps the queue's inbox for a while, so that sources learn which of their messages it had taken.
 *
 * Thread: the machine's. Lifetime: tombstones_init(), then tombstones_clear() any number of times. */
#ifndef WARREN_NODE_QUEUE_TOMBSTONE_H
#define WARREN_NODE_QUEUE_TOMBSTONE_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/machine/forwarding/forwarding.h"

enum { TOMBSTONE_INBOXES_MAX = 16384 /* kept after the topology has dropped their queues; the oldest go first */ };

struct tombstones {
    struct map_u64 by_queue;
    struct list open;      /* the topology may still have the queue */
    struct list confirmed; /* kept only for their inboxes, oldest first */
    size_t confirmed_count;
};

void tombstones_init(struct tombstones *all);
void tombstones_clear(struct tombstones *all);

struct inbox *tombstone_inbox(const struct queue_machine *m, uint64_t queue); /* NULL if there is no tombstone */

void tombstones_encode(const struct tombstones *all, struct buf *b);
void tombstones_decode(struct tombstones *all, struct reader *r); /* fails `r` if the bytes are damaged */

#endif
