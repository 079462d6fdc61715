/* Resumes a cluster whose disks were put back from copies of different moments
 * (docs/internals/decisions/0050-resuming-from-snapshots.md).
 *
 * Outdated nodes do not vote, so a Raft group can be left without a majority although all members are present. Each member
 * then publishes a *statement*: how far its replicas go, and which process should continue each such group. A process that
 * all members have chosen forces its groups. Among diverged logs, the history that began last counts as the newest.
 * node/runtime/shard/member_poll.h carries the statements.
 *
 * Thread: any. Only the last two functions do I/O; they block, and need a stopped node. */
#ifndef WARREN_NODE_ENGINE_RESUMPTION_H
#define WARREN_NODE_ENGINE_RESUMPTION_H

#include "base/reader.h"
#include "replication/cluster/layout.h"
#include "replication/group/group.h"
#include "replication/group/position.h"
#include "router/site.h"

enum {
    RESUMPTION_EPOCH_LEAP = 4096, /* An outdated node cannot know how often it was started after the copy. */
    STATEMENT_ANY_DATA = 1,       /* stands for a data ID that is not known */
};

enum statement_state {
    STATEMENT_RUNNING = 1,
    STATEMENT_OUTDATED,
    STATEMENT_EMPTY,    /* It has no data, and waits to join. */
    STATEMENT_UNUSABLE, /* It has damaged data, or that of a removed node, and waits to join. */
};

struct statement_group {
    struct group_position position; /* all zero without a replica */
    bool is_damaged;
    bool is_led;     /* The node knows a leader. */
    bool is_redundant; /* of a witness; see tokens_set_redundant() */
    uint64_t choice; /* the process that should continue the group, or 0 */
};

/* Large: allocate it on the heap. */
struct statement {
    uint8_t state, node;
    bool is_witness;
    bool has_kept_running;         /* It is no snapshot; see tokens_cluster_has_started(). */
    bool has_resumed;              /* It was chosen, and the members may still be choosing for other groups. */
    uint64_t cluster;              /* as in the roster; 0 if it is not known */
    uint64_t process;              /* random, and not 0 */
    uint64_t data;                 /* the hash of its data ID */
    uint64_t connected;            /* node bitmap */
    uint64_t removed;              /* node bitmap of the former members */
    uint64_t members[MEMBERS_MAX]; /* by node ID: `data` of each member, and 0 for the other IDs */
    uint32_t group_count;          /* 0 if the node has not described its replicas */
    struct statement_group groups[SITE_GROUPS_MAX];
};

/* Appends the statement's bytes. */
void statement_encode(const struct statement *s, struct buf *bytes);
/* Fails `r` if the bytes are malformed. */
void statement_decode(struct statement *s, struct reader *r);

/* What a chosen node does with one Raft group. */
struct resumption_step {
    bool forces;
    struct group_floor floor; /* If it has a term, the node retires its replica, and does not vote below this entry. */
};

/* Updates the choices in the statement of node `self`. `all` has the statements by node ID, or NULL. Those of the others must
 * have been requested after its own was last published.
 *
 * Returns true if `self` is chosen, and then fills `steps`, which has an item for each group. From then on the node must not
 * change its choices until it has carried out the steps. */
bool resumption_decide(struct statement *const all[static MEMBERS_MAX], uint8_t self, struct resumption_step *steps);

/* Returns true if the members have gone back to copies from before node `self` replaced one of them, and it has no newer meta
 * group to offer. It must then become outdated, which lets them continue without the member that it has replaced. */
bool resumption_is_forgotten(struct statement *const all[static MEMBERS_MAX], uint8_t self);

/* Returns true if an outdated replica has continued its group without the replica of `current_node`, which is no copy. */
bool resumption_copy_has_served(struct group_position copy, struct group_position current, uint8_t current_node);

/* Fills the groups of `s` from the files. Fails if a WAL or a list of replicas cannot be read. */
int resumption_read_replicas(const struct layout_change *data, const struct layout *layout, struct statement *s,
                             struct err *err);
/* Marks the replicas that `steps` retire. The next start moves them aside. Call it before the other groups are forced. */
int resumption_retire_replicas(const struct layout_change *data, const struct layout *layout,
                               const struct resumption_step *steps, struct err *err);

#endif
