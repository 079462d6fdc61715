/* What an administrator does to the servers of a swarm: edits their configuration files, removes and adds nodes, and forces a
 * survivor to continue. */
#ifndef WARREN_TESTS_SIM_SWARM_ADMIN_H
#define WARREN_TESTS_SIM_SWARM_ADMIN_H

#include "router/members.h"
#include "router/recreation.h"
#include "tests/sim/swarm/swarm.h"

/* --- config_files.c. The state starts as all zeros. --- */
struct config_files {
    uint64_t next_ms;
    unsigned replicas;    /* in the files of all nodes but the odd one */
    unsigned ever_agreed; /* a bit for each value that `replicas` has had */
    uint8_t odd_node;     /* Its file has other values; 0: there is none. */
    bool must_apply;      /* No file has become odd since `replicas` was written to all of them. */
};
/* Edits files and restarts their nodes. Fails the run if the cluster follows a value on which the files never agreed. */
void config_files_tick(struct swarm *s, struct config_files *files);
/* Returns whether a change of all files has taken effect. */
bool config_files_are_applied(const struct swarm *s, const struct config_files *files);

/* --- membership.c. The state starts as all zeros. --- */
struct membership_changes {
    uint64_t next_ms;
    struct forgetting {
        uint8_t asked; /* the node that has received the request; 0: there is none */
        uint64_t from_ms, until_ms;
    } forgetting[SIM_NODES_MAX + 1];
};
/* Stops nodes and asks the cluster to forget them, lets nodes leave, and adds removed ones again. */
void membership_changes_tick(struct swarm *s, struct membership_changes *changes);
/* Returns the number of servers that are not leaving. */
unsigned membership_count_servers(const struct topology *t);

/* --- forced_recovery.c --- */
/* Destroys the disks of all nodes but `survivor`, and forces that one to continue. Returns false, and does nothing, unless it
 * has every committed entry, so that the model can demand every confirmed message. In some plans, one lost node
 * returns with its data. */
bool forced_recovery_inject(struct swarm *s, struct sim_node *survivor);
/* Returns whether `survivor` has stored all that the group has committed. */
bool forced_recovery_has_all_commits(const struct world *w, const struct sim_node *survivor, uint32_t group);
/* Forces the `groups` of a stopped node, such as "0,3", or all for NULL. */
void forced_recovery_force(struct world *w, struct sim_node *survivor, const char *groups);

/* --- snapshots.c. The state starts as all zeros. --- */
struct snapshots {
    uint64_t next_ms;
    struct snapshot {
        struct disk *disk; /* NULL: there is none */
        struct layout layout;
        uint8_t data_id[MEMBER_DATA_ID_SIZE];
    } of[SIM_NODES_MAX + 1];
    struct sim_node *latecomer; /* It has a later snapshot than the serving nodes, and has not caught up with them. */
};
/* Replaces `snapshot` with what a power cut would leave of the node's disk. */
void snapshot_take(struct swarm *s, struct snapshot *snapshot, const struct sim_node *n);
/* Moves the snapshot's disk, if it has one of this member, to the stopped node. */
void snapshot_put_back(struct snapshot *snapshot, struct sim_node *n);
/* Tells the checks of agreement and elections that disks have gone back, and can use indexes and terms again. */
void snapshots_note_fork(struct world *w);
/* Takes a snapshot of a node's disk from time to time. */
void snapshots_tick(struct swarm *s, struct snapshots *snapshots);
/* Puts snapshots of all nodes back, and resumes the cluster. Returns false, and does nothing, unless the cluster is healthy. */
bool snapshots_restore(struct swarm *s, struct snapshots *snapshots);
void snapshots_close(struct snapshots *snapshots);

/* --- late_snapshot.c --- */
/* Puts back snapshots of which the latest starts last, and is not recognised. Returns its node, or NULL if the cluster cannot
 * spare one. The cluster must be healthy. */
struct sim_node *late_snapshot_restore(struct swarm *s);
/* Returns true once that node has caught up. */
bool late_snapshot_has_joined(struct swarm *s, struct sim_node *late);

/* --- recreation.c. The state starts as all zeros. --- */
struct group_recreation {
    uint64_t next_ms;
    uint32_t group; /* 0: no recreation is under way */
    uint32_t lost;
    struct recreation next;
    struct event *fault, *period, *losses[PLAN_QUEUES_MAX];
};
/* In some runs, recreates one queue group after another, and records which queues may lose their messages. */
void group_recreation_tick(struct swarm *s, struct group_recreation *recreation);

/* --- faults.c --- */
/* Adds a fault to the history. */
void faults_record(struct faults *f, enum fault fault);
/* Restarts a running node gracefully. */
void faults_restart(struct faults *f, struct sim_node *n);
/* Starts a removed node with an empty disk. */
void faults_join(struct faults *f, struct sim_node *n);
/* Returns what the administrator is still waiting for, or NULL. */
const char *faults_admin_unfinished(const struct faults *f);

/* Returns the meta group's leader, or NULL. */
static inline struct sim_node *swarm_meta_leader(const struct swarm *s)
{
    struct group_status status;
    return s->w->nodes[world_leader_of(s->w, 0, &status)];
}

static inline struct sim_node *swarm_any_node(struct swarm *s)
{
    CHECK(s->w->node_count);
    return s->w->nodes[1 + random_below(s->random, s->w->node_count)];
}

#endif
