/* Lets a node take part in resuming a cluster from copies of its disks (node/runtime/engine/resumption.h), either while it
 * runs or while it waits to be replaced.
 *
 * Thread: the main thread. All functions can block. */
#ifndef WARREN_NODE_START_RESUME_H
#define WARREN_NODE_START_RESUME_H

#include "node/runtime/shard/member_poll.h"

struct resume_state {
    uint64_t next_ms;
    unsigned quiet_rounds; /* in a row, with all members connected and nothing to choose */
};

/* Polls the members if one of them refuses this node or needs its choices, or if the node has just resumed. Requests a restart
 * if the node is chosen. Call it regularly, with the same `state`, which is all zero at first. */
void resume_while_running(struct node *node, struct resume_state *state);

/* A node that waits to join. Only an outdated one polls the others; the rest merely say why they wait. */
struct waiting_node {
    struct node_settings settings; /* with the identity of the outdated data */
    struct statement_board *board;
    struct member_poll poll; /* Its `needs_choices` says whether the node polls. */
    bool is_chosen;
    struct resumption_step steps[SITE_GROUPS_MAX];
};

/* Reads the replicas if `state` is STATEMENT_OUTDATED. If that fails, the data counts as unusable. */
struct waiting_node *waiting_node_create(const struct node_settings *settings, enum statement_state state);
void waiting_node_destroy(struct waiting_node *w);
/* Evaluates and clears the complete poll. Returns `is_chosen`. */
bool waiting_node_decide(struct waiting_node *w);
/* Makes the data of a chosen node that of a member again. After a failure or a crash, the node is still outdated. It also is
 * if the forced recovery is refused, which is logged, and returns 0. */
int waiting_node_resume(struct waiting_node *w, struct err *err);

#endif
