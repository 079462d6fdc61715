/* Inside the room: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_CONTROL_CONTROL_INTERNAL_H
#define WARREN_NODE_CONTROL_CONTROL_INTERNAL_H

#include "base/mem.h"
#include "base/u64.h"
#include "node/cluster/control/control.h"
#include "node/cluster/control/usage.h"
#include "node/queue/leader/leader.h"
#include "node/queue/port/port.h"
#include "replication/cluster/plan.h"
#include "replication/group/quorum_proof.h"
#include "router/members.h"

enum { MEMBERSHIP_REPORT_OLD_MS = 5000 };
enum { LOST_GROUP_AFTER_MS = 30000 /* far longer than an election */ };

/* What a group's leader last told the meta group's leader. */
struct report {
    uint64_t heard_ms; /* 0: never */
    uint64_t term, configuration;
    uint64_t connected; /* bits of the nodes that the leader reaches, with itself */
    uint8_t leader;
    bool changing;
    uint32_t count;
    struct {
        uint8_t node, role;
        bool near;
    } members[GROUP_MEMBERS_MAX];
};

static inline bool report_is_fresh(const struct broker *b, const struct report *r)
{
    return r->heard_ms && b->now_ms - r->heard_ms <= MEMBERSHIP_REPORT_OLD_MS;
}

static inline bool report_has_member(const struct report *r, uint8_t node)
{
    for (uint32_t i = 0; i < r->count; i++)
        if (r->members[i].node == node) return true;
    return false;
}

/* membership.c */
/* Returns the bits of this node and of the nodes that this shard is connected to. */
uint64_t control_connected_nodes(const struct broker *b);
/* Returns the latest report of each group, as far as this node has received them. */
const struct report *control_reports(const struct broker *b);
/* Puts a command straight into this leader's log. Unlike a port, it does not repeat the command to the next leader, by
 * when the reasons for it may be gone. */
void control_propose(struct broker *b, const struct topology_command *c);
/* Proposes to remove a node that holds no replica of a queue group, unless that changes before the command is applied. */
void control_propose_removal(struct broker *b, uint8_t node);
/* Sends mail of the membership to a node, which may be this one; moves. */
void control_send(struct broker *b, uint8_t node, struct mail *m);
/* Returns true for an empty spare group that will never have a leader again. */
bool control_group_is_abandoned(struct broker *b, uint32_t group);

/* usage.c */
struct usage {
    struct usage_history *groups;
    uint64_t informed_nodes, inform_ms; /* who has got the history, and when all get it again */
    struct node_usage nodes[MEMBERS_MAX];
};
struct usage *control_usage(const struct broker *b);
void usage_open(struct usage *u, uint32_t group_count);
void usage_close(struct usage *u);
void usage_send(struct broker *b, const struct membership_params *params); /* on each shard, with its reports */
void usage_take(struct broker *b, const struct mail *m);
void usage_forget(struct broker *b); /* Call it while this node does not lead the meta group. */

/* moves.c */
struct moves {
    struct move *groups;
    const struct placement_plan *plan; /* the latest one of this leadership, or NULL */
    uint64_t proposed_ms;
    bool has_deferred_move; /* A move is planned, and waits for the sizes, for steady rates or for leaders to move. */
    uint32_t new_group; /* that was proposed then, or 0 */
    uint64_t rate;      /* of the latest copies, in bytes per second; 0: none was measured */
};
struct moves *control_moves(const struct broker *b);
void moves_open(struct moves *m, uint32_t group_count);
void moves_close(struct moves *m);
void moves_forget(struct broker *b); /* Call it while this node does not lead the meta group. */
void moves_take_progress(struct broker *b, const struct mail *mail);
/* Says whether a queue group has replicas to move. Call it for each one before moves_plan(). */
void moves_note(struct broker *b, uint32_t group, bool is_open);
/* Adds the figures to `plan`, which it keeps, and proposes the next change if it is due. Returns true if there is none. */
bool moves_plan(struct broker *b, struct placement_plan *plan);

/* removal_check.c. The state starts as all zeros. */
struct removal_checks {
    uint32_t begun;
    struct removal_check *of[MEMBERS_MAX]; /* by the node that is to be removed; NULL if there is no check */
};
struct removal_checks *control_removal_checks(struct broker *b);
void removal_check_answer(struct broker *b, const struct mail *request);   /* on the group's shard */
void removal_check_take_reply(struct broker *b, const struct mail *reply); /* on shard 0 */
/* Repeats the open requests, and ends the checks that are outdated. */
void removal_checks_tick(struct broker *b);

/* voter_change.c. The state starts as all zeros. */
struct voter_change {
    uint8_t node;
    uint64_t configuration, until_ms;
    uint64_t checked_nodes; /* bits of the nodes whose removal from the cluster was checked during this attempt */
    bool is_sent;           /* the announcement */
    struct quorum_proof proof;
};
/* Promotes or removes `node` in a group that this shard leads, once that is safe. Call it each time the order is repeated. */
void voter_change_order(struct broker *b, uint32_t group, enum group_change what, uint8_t node,
                        struct voter_change *change);
struct voter_change *control_voter_change(struct broker *b, uint32_t group);

/* custody_report.c. The state starts as all zeros. */
struct custody_report {
    uint64_t version; /* of the topology's record when the proof began */
    struct quorum_proof proof;
    uint64_t announce_ms; /* for broker_announce_forwarding() */
    bool is_sent;
};
/* Call it regularly for each group that this shard leads. */
void custody_report_tick(struct broker *b, uint32_t group, struct custody_report *report);

/* own_settings.c. The state starts as all zeros. */
struct own_settings {
    uint64_t checked_index;      /* of the topology */
    uint64_t logged_differences; /* their hash */
    bool is_sent;
};
/* Call it regularly on shard 0. */
void own_settings_tick(struct broker *b, struct own_settings *state);

/* failed_nodes.c. The state belongs to one leadership of the meta group, and starts as all zeros. */
struct failed_nodes {
    uint64_t checked_ms;
    uint64_t down_ms[MEMBERS_MAX]; /* for how long this leader has seen each node down without a break */
    uint8_t obstacle[MEMBERS_MAX]; /* why each node is not being replaced, as last logged */
    uint64_t announced;            /* bits of the nodes whose replacement has been logged */
    uint64_t vacated;              /* bits of the nodes whose replicas should move now */
    uint64_t removing;             /* bits of the nodes whose removal is proposed; they must get no new replicas */
};
/* Returns true if every group's leader has recently reported a connected majority that does not include `node`. */
bool reports_have_majority_without(struct broker *b, const struct report *reports, uint8_t node);
/* Updates `f`, and removes a failed node that holds no replicas. `reports` is indexed by group. Call it before each plan. */
void failed_nodes_check(struct broker *b, struct failed_nodes *f, const struct report *reports);
/* Resets the state when this node does not lead the meta group. */
void failed_nodes_forget(struct broker *b, struct failed_nodes *f);
/* Returns the bit of the node whose replica of `group` should move to another node now, or 0. */
uint64_t failed_nodes_to_vacate(const struct broker *b, const struct failed_nodes *f, uint32_t group);

/* founding.c: true: something was proposed; by the leader of the meta group, now and then. */
bool founding_write_down(struct broker *b, const struct membership_params *p);

/* witness.c; for the meta group's leader */
/* Proposes to mark the connected witnesses in the topology. */
void witness_record(struct broker *b);
/* Undoes the reductions that operators ordered before the witness joined. `usual` is cluster.replicas. */
void witness_lift_orders(struct broker *b, uint32_t usual);
/* Returns the group's placement, followed by the witness if it should vote in the group. */
struct placed witness_wanted_voters(const struct broker *b, uint32_t group, const struct report *r);
/* Returns a witness that the group has and does not want, or else `server`. */
uint8_t witness_first_to_remove(const struct broker *b, const struct report *r, const struct placed *wanted,
                                uint8_t server);
/* Takes the witness out of a filled plan. Replica counts may be raised, and new groups postponed. */
void witness_adjust_plan(const struct broker *b, struct placement_plan *plan);
/* Adds servers that are down to `founders`, the first placement of a spare group. */
void witness_complete_founders(const struct broker *b, const struct placement_plan *plan, uint32_t group,
                               struct group_placement *founders);

/* wanted.c */
struct wanted *wanted_open(uint32_t group_count);
void wanted_close(struct wanted *w);
void wanted_forget(struct wanted *w);                   /* what was found may be old when it counts again */
void wanted_look(struct wanted *w, struct topology *t); /* often; takes a slice of the queues */
/* Returns what the group's queues wanted together in the last complete round, or NULL if it had none. `has_usual` is set to
 * whether one of them wanted the usual number of replicas. */
const struct replica_wish *wanted_wish(const struct wanted *w, uint32_t group, bool *has_usual);
/* Returns the planner's input without figures, which `w` owns, or NULL until all queues have been looked at. `usual` is
 * cluster.replicas. */
struct placement_plan *wanted_plan(struct broker *b, struct wanted *w, const struct failed_nodes *failed, uint32_t usual);
/* Adds the nodes that are down but must be among the founders of a new group. */
void wanted_complete_founders(const struct broker *b, const struct placement_plan *plan, struct placement_change *change);
bool wanted_is_current(const struct wanted *w, const struct topology *t); /* every queue was looked at as it is now */
uint32_t wanted_replicas(const struct wanted *w, uint32_t group);         /* 0: not known yet */

/* The simulator shortens the planner's times along with its sizes, but not below the interval of the reports. */
static inline uint64_t control_scaled_ms(const struct broker *b, uint64_t ms)
{
    enum { DIVISOR_MAX = 8 };
    return ms / u64_min(u64_max(b->params.membership->scale_down, 1), DIVISOR_MAX);
}

/* This shard has the meta group's leader. */
static inline bool control_is_here(const struct broker *b)
{
    return b->hosts[0] && host_leads(b->hosts[0]);
}

#endif
