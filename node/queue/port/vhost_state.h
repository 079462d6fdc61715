/* Limits the replicated state of the vhosts that fill the node's memory (docs/internals/decisions/0063-memory-account.md).
 *
 * Each kind of state (node/queue/machine/strict_limit.h) may take as much as is free. Beyond that, the shard finds out which
 * vhosts hold it, and limits those that hold more than the shard's part of the free memory. Other vhosts, and the other
 * kinds of the same vhost, are not affected. Nothing is walked while all kinds fit.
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

/* It starts zeroed. */
struct vhost_states {
    bool is_exceeded[STATE_KINDS];
    struct map_str by_name;
    struct list holders;            /* It is valid only while there are `verdicts`. */
    struct state_verdict *verdicts; /* by group; NULL while no kind is exceeded */
    uint64_t survey_at_ms;
};

/* Charges the `bytes` of the shard's replicas to its account, and renews the verdicts when that is due. */
void vhost_states_check(struct vhost_states *s, struct broker *b, machine_finder *machine_of, const uint64_t bytes[STATE_KINDS]);
/* Ends all limits, and frees their memory. `s` may be used again. */
void vhost_states_close(struct vhost_states *s, struct broker *b);
/* Logs the vhosts that a group's verdict limits, unless the `earlier` one did so too. */
void vhost_states_log(const struct vhost_states *s, struct broker *b, uint32_t group, const struct state_verdict *earlier);
/* Calls back each limit with the memory that the vhost holds on this shard. `kind` is a constant name. */
typedef void vhost_limit_cb(void *arg, struct slice vhost, const char *kind, uint64_t bytes);
void vhost_states_list(const struct vhost_states *s, vhost_limit_cb *each, void *arg);

#endif
