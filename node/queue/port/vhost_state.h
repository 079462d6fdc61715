/* Limits the replicated state of the vhosts that fill the node's memory (docs/internals/decisions/0063-memory-account.md).
 *
 * A vhost has one sum: what the state machines have allocated for it, or their estimates if those are higher. All vhosts
 * together may take as much as is free. Beyond that, the shard finds the vhosts that hold more than its part of the allowance,
 * and stops what makes their state grow: a kind (node/queue/machine/strict_limit.h), or else their publishers. Nothing is
 * walked while the state fits.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_VHOST_STATE_H
#define WARREN_NODE_QUEUE_PORT_VHOST_STATE_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/machine/strict_limit.h"

struct broker;

/* Returns NULL for a group that has no replica on this shard. */
typedef struct queue_machine *machine_finder(struct broker *b, uint32_t group);

/* What a replica asks of its Raft group (command_state_limit_encode()). */
struct state_verdict {
    uint32_t flags;
    struct buf owners;
};

/* The state of a replica, of a vhost or of a shard. */
struct state_measure {
    uint64_t counted_bytes;      /* by the allocator */
    uint64_t bytes[STATE_KINDS]; /* by estimate */
};

/* It starts zeroed. */
struct vhost_states {
    uint64_t ignored_bytes; /* of each count. Only a simulation sets it, because its memory is smaller than an empty queue. */
    uint64_t held_count;    /* the vhosts whose publishers this shard blocks */
    bool is_far_exceeded;
    struct map_str by_name;
    struct list holders;            /* It is valid only while there are `verdicts`. */
    struct state_verdict *verdicts; /* by group; NULL while the state fits */
    uint64_t survey_at_ms;
};

/* Charges the `total` of the shard's replicas to its account, and renews the verdicts when that is due. */
void vhost_states_check(struct vhost_states *s, struct broker *b, machine_finder *machine_of, struct state_measure total);
/* Ends all limits, and frees their memory. `s` may be used again. */
void vhost_states_close(struct vhost_states *s, struct broker *b);
/* Logs the vhosts that a group's verdict limits, unless the `earlier` one did so too. */
void vhost_states_log(const struct vhost_states *s, struct broker *b, uint32_t group, const struct state_verdict *earlier);
/* Calls back each limit with the memory that the vhost holds on this shard. `kind` is a constant name. */
typedef void vhost_limit_cb(void *arg, struct slice vhost, const char *kind, uint64_t bytes);
void vhost_states_list(const struct vhost_states *s, vhost_limit_cb *each, void *arg);

#endif
