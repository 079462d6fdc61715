/* Inside the engine: what its files share. Not for other rooms. */
#ifndef WARREN_NODE_ENGINE_ENGINE_INTERNAL_H
#define WARREN_NODE_ENGINE_ENGINE_INTERNAL_H

#include "base/deadlines.h"
#include "base/mem.h"
#include "base/ring.h"
#include "node/runtime/engine/clock_skew.h"
#include "node/runtime/engine/disk_watch.h"
#include "node/runtime/engine/engine.h"
#include "node/sites/standby/standby_shard.h"
#include "node/system/logger/logger.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"
#include "replication/group/compare.h"
#include "replication/sys/bulk_memory.h"

/* A group replica of this shard and what belongs to it. */
struct engine_group {
    struct group *group;
    struct store *store;
    struct queue_machine *queues;
    struct meta_machine *meta;
    struct effects effects;
    bool leaving;  /* the leader has dropped it: closed when nothing is under way */
    bool degraded; /* It is counted in engine_witness.degraded_groups. */
    struct group_floor floor;
    uint64_t forget_lsn;     /* not opened again before this is durable ... */
    bool removing;           /* ... or while its files go */
    uint8_t expected_leader; /* the last one that leaders.c has seen or handed over to */
    uint8_t first_in_line;   /* the node that should have led at that time */
    uint64_t followed_ms;    /* when leaders.c last saw that this replica does not lead */
    uint64_t resigned_term;  /* of the last leaders_resign() */
};

/* rebuild.c */
enum rebuild_stage {
    REBUILD_NONE,
    REBUILD_STOPPED, /* The replica is closed as soon as it is idle. */
    REBUILD_FETCHING,
    REBUILD_STAND_IN_STOPPED,
    REBUILD_SWAPPING, /* a job runs */
    REBUILD_CLOSED,   /* The replica is opened next. */
    /* adopt.c has the same steps without a stand-in. */
    ADOPTION_STOPPED,
    ADOPTION_SWAPPING,
    ADOPTION_CLOSED,
};
struct engine_rebuild {
    bool replays; /* The replica is intact, and is closed only to return to its checkpoint. */
    enum rebuild_stage stage;
    bool has_new_files;
    bool was_leader;                      /* when adopt.c stopped the replica */
    bool awaits_source;                   /* as in group_params, while the replica is being opened */
    uint64_t lacks_source_until_ms;       /* An attempt has found no source, and the next one ends before this time. */
    uint64_t durable_at;                  /* The replica is not opened before the log is durable up to here ... */
    uint64_t again_ms;                    /* ... or before this time. */
    uint64_t adopted_index, adopted_term; /* of the manifest that adopt.c has written; 0: none */
    struct repair_counts counts;
};

/* retire.c */
struct engine_retirement {
    struct group_floor floor; /* that the replica leaves; term 0: it is not being retired */
    bool is_aside;
    uint64_t again_ms;
};

/* leaders.c: a preferred node is offered no leaderships for a while. */
struct leader_backoff {
    uint64_t until_ms;
    uint8_t doublings;
};

/* stall.c */
struct engine_stall {
    uint64_t alarms_version; /* for which the groups were last woken */
    struct disk_watch watch;
    _Atomic uint64_t stalled_ms; /* how long this shard has waited for the disk; 0 below the stall timeout */
    _Atomic uint64_t count;      /* of the node's stalls */
    struct group_disk disk;
    uint64_t suspect_until_ms;
    struct job probe;
    bool probing;
    uint64_t responds_until_ms; /* the last probe's result is valid until then */
};

/* witness.c */
struct engine_witness {
    struct group_witness known;
    uint64_t introduced;     /* a bit for each node whose role is known from the node itself */
    uint64_t topology_index; /* from which the roles of the others were taken */
    /* All shards use those of shard 0. */
    _Atomic uint64_t meta_contact_ms;
    _Atomic uint32_t degraded_groups;
};

/* tokens.c */
struct engine_tokens {
    uint64_t peers, uninformed; /* node bitmaps: those that have connected, and those that lack the last report */
    uint64_t position, report_at_ms;
    uint32_t events; /* as of the last turn */
    struct buf report;
    /* Only shard 0 saves. */
    struct job job;
    struct buf file;
    int code;
    bool save_is_due, is_saving;
};

struct engine {
    struct engine_params params;
    const struct engine_io *io;
    uint64_t now_ms; /* monotonic */
    bool resigns, stopping; /* See engine_resign() and engine_stop(). */

    struct topology *topology;
    struct broker *broker;
    struct standby *standby; /* NULL until the log is open */
    struct broker_io broker_io;
    struct group_io group_io;
    struct log *log;
    struct engine_stall stall;
    struct engine_witness witness;
    struct engine_tokens tokens;
    uint32_t awaited_replica; /* 1 + the last group that was not opened because the disk had to be probed, or 0 */
    bool names_histories, marks_unreserved; /* See struct group_params. */
    bool is_starting; /* The replicas are being opened for the first time. */
    struct compare_counts compare_counts;
    atomic_bool scrubbing; /* A pass is running. The other shards read this. */
    struct scrub *scrub;   /* NULL: the shard does not scrub */
    struct sweep *sweep;   /* NULL except on shard 0 */
    struct clock_skew *clock_skew;
    _Atomic int64_t clock_limit_ms; /* peer_clocks_limit(); the other shards read that of shard 0 */
    struct bulk_memory bulk_memory;
    struct reached reached;          /* how far the log had come before this start */
    struct replica *replicas;        /* by group id, as on the disk */
    struct engine_group *groups;     /* by group id; .group NULL when not here */
    struct deadlines rests;          /* by group id: struct group_params; UINT64_MAX when not here */
    struct engine_rebuild *rebuilds; /* by group id */
    unsigned rebuilding;             /* of the groups */
    unsigned leaving;                /* of the groups */
    uint64_t founded_index;          /* topology_index() when spare groups were last looked at */
    uint64_t replicas_again_ms;      /* no replica is opened or removed before: the disk was full */
    unsigned removals;               /* under way */

    struct engine_retirement *retirements; /* by group id */
    unsigned retiring;                     /* of the groups */
    uint64_t move_again_ms;                /* No entries are moved before then, because an attempt has failed. */

    struct ring **rings_in; /* from each sibling */
    struct list *overflow;  /* towards each sibling: mail that did not fit */
    bool *posted;           /* for each sibling: it got mail since it was last woken */
    size_t overflow_count;
    uint64_t entries_to;   /* bit per node: the next write to its link has entries */
    uint32_t epoch_wanted; /* 0: none */

    uint64_t second_at_ms, log_shrink_at_ms, log_retry_at_ms, trim_at_ms, lead_check_at_ms;
    uint64_t saved_topology_index, save_topology_at_ms; /* of a single node */
    uint64_t work_left; /* struct group_params */
    bool is_short_of_space, saves_room; /* See engine_save_room(): this disk; this one or another. */
    uint64_t memory_watermark, unsaved_max; /* memory.c; 0: no bound */
    uint64_t slots_check_at_ms; /* memory.c */
    struct store_disk disk;
    uint64_t transfer_waits_until_ms;
    bool idle;                                   /* idle.c */
    uint64_t stirred_ms;                         /* when something happened last ... */
    uint64_t log_position;                       /* ... and where the log was then */
    uint64_t peer_up_since_ms[BROKER_NODES_MAX]; /* 0: down */
    struct leader_backoff leader_backoffs[BROKER_NODES_MAX];
};

void engine_note(const struct engine *e, int level, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* turn.c */
bool engine_node_drains(const struct engine *e, uint8_t node);

/* leaders.c */
void leaders_second(struct engine *e); /* Moves leaderships to where they belong. */
void leaders_resign(struct engine *e,
                    uint32_t group); /* Tries to hand over a group that this node cannot go on leading. */

/* tokens.c */
void engine_tokens_begin_turn(struct engine *e);
void engine_tokens_second(struct engine *e);
void engine_tokens_turn(struct engine *e); /* just before the links are written */
void engine_tokens_close(struct engine *e);

/* carrier.c */
void carrier_open(struct engine *e);
void carrier_close(struct engine *e);
void carrier_take(struct engine *e); /* mail from siblings */
void carrier_wake(struct engine *e); /* siblings that got some */

/* stall.c */
void stall_open(struct engine *e); /* Puts the watch in front of the executors in e->params. */
void stall_turn(struct engine *e);
/* Returns whether the disk has completed a sync just now. Ask before work that blocks the shard's thread on the disk. If
 * not, a probe is under way; ask again in a later turn. */
bool stall_disk_responds(struct engine *e);

/* witness.c */
void engine_witness_open(struct engine *e); /* Call it before the replicas are opened. */
void engine_witness_turn(struct engine *e); /* Call it after the groups' turns. */
void engine_witness_second(struct engine *e);
void engine_witness_node_exited(struct engine *e, uint8_t node);
uint64_t engine_witness_meta_contact_ms(void *engine);                            /* group_io.meta_contact_ms */
bool engine_witness_lacks_copies(void *engine, uint32_t group, uint32_t servers); /* group_io.lacks_copies */
void engine_witness_degraded(void *engine, uint32_t group, bool degraded);        /* group_io.degraded */

/* scrub.c */
void scrub_open(struct engine *e); /* blocks; call it when the replicas are open */
void scrub_close(struct engine *e);
void scrub_second(struct engine *e);
void scrub_turn(struct engine *e);
uint64_t scrub_deadline_ms(const struct engine *e);
bool scrub_idle(const struct engine *e);

/* idle.c */
void idle_turn(struct engine *e);
void idle_end(struct engine *e); /* something has happened */

/* replica.c */
int replicas_open(struct engine *e, struct err *err);
void replica_open(struct engine *e, uint32_t group); /* empty; the leader fills it */
void replica_close(struct engine *e, uint32_t group);
void replica_dropped(struct engine *e, uint32_t group, struct group_floor floor);
void replica_unknown(struct engine *e, uint32_t group, uint64_t index, const char *what);
void replica_open_awaited(struct engine *e);
void replica_forget_entries(struct engine *e, uint32_t group); /* Sets `forget_lsn`. */
int replicas_save(struct engine *e, struct err *err);          /* Writes the file `replicas`; blocks. */
void replicas_found(struct engine *e);                         /* spare and recreated groups that begin here */
void replicas_turn(struct engine *e);
/* The meta machine changed the topology (`engine`: this one). Ends the process when the cluster works at a level that
 * this program does not know. */
void replicas_topology_applied(void *engine, uint64_t index, struct slice command);
void replicas_ask(struct engine *e); /* once a second: those that hear no leader */

void replica_directory(const struct engine *e, uint32_t group, char *path, size_t size);
/* Both leave the replica closed if they fail. */
int replica_open_stored(struct engine *e, uint32_t group, struct err *err);
int replica_open_stand_in(struct engine *e, uint32_t group, struct err *err);
void replica_fail(struct engine *e, const struct err *err); /* The node exits. */

/* rebuild.c */
bool rebuild_can_repair(const struct engine *e, uint32_t group, int code);     /* what replica_open_stored() returned */
void rebuild_begin(struct engine *e, uint32_t group, const struct err *cause); /* of a closed replica */
void rebuild_broken(struct engine *e, uint32_t group, const struct err *err);  /* group_io.broken */
void rebuild_reopen(struct engine *e, uint32_t group);                         /* group_io.reopen */
void rebuild_cancel(struct engine *e, uint32_t group);                         /* The replica was dropped. */
void rebuild_log_lost(struct engine *e, uint32_t group);                       /* group_io.no_good_copy */
void rebuild_set_stage(struct engine *e, uint32_t group, enum rebuild_stage stage);
void rebuilds_turn(struct engine *e);

/* retire.c */
/* Has the replica's data kept aside when it is closed. `floor` is the one that it leaves. */
void retire_begin(struct engine *e, uint32_t group, struct group_floor floor);
/* Takes note that the group has this generation, and retires a replica of an earlier one. Returns whether this shard can take
 * part in that generation now. */
bool retire_meets_generation(struct engine *e, uint32_t group, uint32_t generation);
void retire_retry_later(struct engine *e, uint32_t group, const struct err *err); /* Logs why data could not be set aside. */
void retirements_turn(struct engine *e);

/* truncated.c */
enum group_tail truncated_keep(void *self, uint32_t group, uint64_t first_index); /* group_io.keep_tail */

/* adopt.c */
void adopt_begin(struct engine *e, uint32_t group); /* standby_io.adopts */
void adoptions_turn(struct engine *e);

/* removal.c */
void removal_begin(struct engine *e, uint32_t group,
                   const char *directory); /* of a closed replica that is listed as dropped */

/* trimming.c: keeps the write-ahead log short. The first is for a short disk, which cannot wait for the second. */
void trimming_turn(struct engine *e);
void trimming_second(struct engine *e);

/* memory.c: starts a checkpoint if the unsaved messages exceed their budget */
void engine_bound_unsaved(struct engine *e);

#endif
