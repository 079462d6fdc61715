/* The planner: where the replicas and leaders of the Raft groups belong (docs/internals/decisions/0065-placement.md).
 *
 * It returns one change at a time, for the most important reason that applies. No change undoes a more important one, so
 * repeating it with its own result ends. Sets of nodes have one bit for each node ID.
 *
 * Pure. Any thread. */
#ifndef WARREN_REPLICATION_CLUSTER_PLAN_H
#define WARREN_REPLICATION_CLUSTER_PLAN_H

#include "replication/cluster/placement.h"

enum {
    PLAN_NODES = 64,
    PLAN_LARGE_BYTES = 1 << 20,  /* A group that is smaller than this ... */
    PLAN_BUSY_RATE = 16 << 10,   /* ... and has fewer bytes of traffic per second is only counted. */
    PLAN_TOLERANCE_PERCENT = 10, /* of the fair share; a smaller difference between two nodes is not worth a move */
    PLAN_ROOMY_PERCENT = 70,     /* of a node's capacity; balancing fills no node beyond it */
    PLAN_FULL_PERCENT = 85,      /* A node that is fuller sheds replicas. */
};

/* In the order of their priority. */
enum plan_reason {
    PLAN_NO_CHANGE,
    PLAN_MEMBERS,   /* The meta group follows the members. */
    PLAN_NEW_GROUP, /* A spare group begins, with all its replicas at once. */
    PLAN_STALLED,   /* A move has made no progress, and is cancelled. */
    PLAN_LOST,      /* A replica was on a node that has failed. */
    PLAN_MISSING,   /* The group has too few replicas. */
    PLAN_LEAVING,
    PLAN_REQUESTED, /* by an operator or a queue */
    PLAN_ZONE,
    PLAN_PREFERRED, /* A preferred leader gets a replica. */
    PLAN_DISK,
    PLAN_LOAD, /* bytes and traffic */
    PLAN_COUNT,
    PLAN_REASONS,
};

struct group_placement {
    uint8_t count;                    /* 0: a spare group that has not begun */
    uint8_t nodes[GROUP_MEMBERS_MAX]; /* The first one of the highest weight should lead. */
};

/* What queues and operators request. All zeros mean the defaults. */
struct group_want {
    uint8_t count;
    uint8_t leader;         /* chosen by an operator */
    bool born;              /* It is a spare group that is needed. */
    bool has_zones;         /* `zone` applies instead of the plan's. */
    uint64_t with, without; /* the nodes that must hold a replica, and must not */
    uint8_t zone[PLAN_NODES];
};

/* What is known of a group. All zeros mean that it is empty, idle and where it belongs. */
struct group_facts {
    uint64_t bytes, rate; /* of one replica; the rate is in bytes per second */
    uint64_t read_rate;   /* of all replicas. It counts for the leader, from which Kafka's consumers fetch. */
    uint64_t least_bytes; /* that a new replica is certain to need */
    uint64_t incoming;    /* the nodes of the placement whose replicas are not complete */
    uint64_t outgoing;    /* the other nodes that still have a complete one */
    bool is_stalled;      /* The incoming replicas make no progress. */
    uint64_t failed;      /* Moves to these nodes were cancelled lately. */
    uint64_t left;        /* The group has left these nodes lately, and does not return to even out the load. */
};

/* The arrays are indexed by node ID, and the pointers by group. */
struct placement_plan {
    uint32_t group_count;          /* the meta group included */
    uint32_t replicas;             /* of a group that requests no other number */
    uint32_t scale_down;           /* divides PLAN_LARGE_BYTES and PLAN_BUSY_RATE; 0: as usual */
    bool keeps_load;               /* No change is made for PLAN_LOAD. */
    bool keeps_busy_leaders;       /* None is made for it that only moves a leader. */
    bool eligible[PLAN_NODES];     /* Replicas belong there. */
    bool meta[PLAN_NODES];         /* One of the meta group does. */
    bool here[PLAN_NODES];         /* It is connected, so new replicas may go there. */
    bool lost[PLAN_NODES];         /* It has failed, and its replicas are given up. */
    bool is_short[PLAN_NODES];     /* Its disk or memory alarm has lasted, so it has room for no replica. */
    uint8_t zone[PLAN_NODES];      /* 0: it shares a zone with no other node */
    uint8_t weight[PLAN_NODES];    /* how much it is preferred as a leader, below 32; 0: not at all */
    uint32_t cores[PLAN_NODES];    /* 0: it has not reported, and is taken to have room for everything */
    uint64_t capacity[PLAN_NODES]; /* the bytes that its replicas may take */
    struct group_placement *groups;
    struct group_want *wants;
    struct group_facts *facts;
};

struct placement_change {
    enum plan_reason reason;
    uint32_t group;
    struct group_placement to; /* It differs in one replica or in the leader, unless the group is the meta group or new. */
};

/* Gives `p` arrays of zeros for `group_count` groups, and clears its other fields. */
void placement_plan_init(struct placement_plan *p, uint32_t group_count);
/* Initialises `copy`, which shares no memory with `p`. */
void placement_plan_copy(struct placement_plan *copy, const struct placement_plan *p);
void placement_plan_close(struct placement_plan *p);

/* Returns the constant name that the log and the HTTP API use. */
const char *placement_reason_name(enum plan_reason reason);
/* Returns how many replicas a group should have, whether or not there are nodes for them. */
uint32_t placement_wanted(const struct placement_plan *p, uint32_t group);
/* Returns the nodes of a placement as a set. */
uint64_t placement_nodes(const struct group_placement *placement);
/* Returns the node that should lead unless an operator has chosen one, or 0 if the placement is empty. */
uint8_t placement_leader(const struct placement_plan *p, const struct group_placement *placement);

/* Fills `change` with the next change. Returns false if everything is where it belongs, or cannot move now. */
bool placement_next_change(const struct placement_plan *p, struct placement_change *change);

/* Returns how many bytes the other nodes lack, at least, to take the replicas of an eligible node. It is 0 unless no placement
 * at all has room for them. */
uint64_t placement_removal_shortage(const struct placement_plan *p, uint8_t node);

#endif
