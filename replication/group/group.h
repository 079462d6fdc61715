/* A Raft group's replica on this node: the raft core, its machine, and the batch that this turn fills.
 *
 * Thread:   the group's shard.
 * Lifetime: group_open() (blocking: restores the machine from the store's manifest) .. group_close().
 * Inside:   raft_*.c are the only files that include <raft.h>: they check every precondition and hold the repairs R1
 * to R11; batch.c seals the turn's chunks into one entry; apply.c feeds committed entries to the machine; checkpoint.c
 * makes checkpoints, snapshot.c brings them to replicas far behind; message.c is the wire form; election.c the fast
 * path for a leader that is known dead. Sources:  Ongaro's thesis (pre-vote, transfer, membership); libraft 0.22's
 * events and updates. */
#ifndef WARREN_REPLICATION_GROUP_GROUP_H
#define WARREN_REPLICATION_GROUP_GROUP_H

#include "replication/log/log.h"
#include "replication/machine.h"
#include "replication/store/store.h"

struct bulk_memory;
struct compare_counts;
struct group;

enum {
    GROUP_MEMBERS_MAX = 9,
    GROUP_ENTRIES_IN_FLIGHT_MAX = 64,     /* uncommitted entries of a leader (R6) */
    GROUP_BYTES_IN_FLIGHT_MAX = 64 << 20, /* and their bytes; one entry may always go */
    GROUP_BATCH_BYTES_MAX = 4 << 20,      /* bytes of one entry; a chunk that is larger goes alone */
    GROUP_COMMIT_RIDES_MS = 25,        /* a commit waits so long for an entry that takes it along (commits_ride) ... */
    GROUP_COMMIT_READ_MS = 5,          /* ... and so long if its machine has readers */
    GROUP_IDLE_MS = 1000,              /* between two heartbeats, when the shards of all members are idle */
    GROUP_MESSAGE_BYTES_MAX = 1 << 20, /* bytes of entries in one AppendEntries, one entry may always go */
};

enum group_role { GROUP_VOTER = 1, GROUP_STANDBY = 0 };
struct group_member {
    uint8_t node; /* the raft id */
    uint8_t role;
};

/* What kind of bytes group_io.send carries; the receiving side hands them to group_receive() unchanged. */
enum group_message_kind {
    GROUP_MESSAGE_RAFT = 1,
    GROUP_MESSAGE_TRANSFER = 2,
    GROUP_MESSAGE_MEMBERSHIP = 3,
    GROUP_MESSAGE_STALLED = 4,
    GROUP_MESSAGE_COMPARE = 6,
};

/* What the owner knows about the node's disk. It calls group_wake() when `stalled` changes. */
struct group_disk {
    bool stalled; /* The disk does not answer. A leader hands over, and a follower does not stand for election. */
    bool suspect; /* The disk is stalled, or was a moment ago. */
};

/* What the owner knows for the sake of a witness (witness.c, degraded.c). The sets have a bit for each node. */
struct group_witness {
    uint64_t nodes;  /* the witnesses, this node included; a peer is listed before its first message is received */
    uint64_t exited; /* the nodes whose process is known to have exited */
    bool forbids_degraded;
    bool is_outdated; /* The node has not caught up with the topology since its start, so `nodes` may lack a witness. */
};

/* A replica that was dropped and is opened again has forgotten what it had acknowledged. Until it is past the entry
 * that dropped it (a committed one), it neither votes nor stands for election: with its help, and without its memory, a
 * member that missed that entry could be elected. */
struct group_floor {
    uint64_t term, index; /* 0: none */
};

/* Messages that are damaged on every replica. Neighbours share an item. */
enum { GROUP_LOST_LISTED_MAX = 64 };
struct group_lost {
    uint64_t pass;                /* the repair pass that has found them; the first is 1 */
    uint64_t configuration_index; /* of the members when that pass began */
    uint64_t total;               /* messages, also those that are not listed */
    uint32_t count;
    struct group_lost_item {
        uint8_t kind;      /* as in struct content_name */
        uint64_t queue;    /* 0: none */
        uint64_t position; /* of the first: the number of its name, or its offset in a stream */
        uint64_t messages;
        uint64_t owner, label; /* as in struct content_item */
        struct location where; /* of the first */
    } items[GROUP_LOST_LISTED_MAX];
};

/* The owner keeps these, because a rebuild closes the replica. Nothing but uint64_t. */
struct repair_counts {
    uint64_t files;    /* that were patched */
    uint64_t records;  /* messages and stream batches that were overwritten with a good copy */
    uint64_t rebuilds; /* that were completed */
    uint64_t failures; /* attempts that the disk refused, and rebuilds that found no source */
};

enum group_tail {
    GROUP_TAIL_KEPT,          /* The entries may be discarded. */
    GROUP_TAIL_WAITS,         /* The disk cannot be written now, so the leader's message is ignored. */
    GROUP_TAIL_NEEDS_REPLICA, /* Their messages can be kept only with the whole replica, which then yields. */
};

struct group_io {
    void *self;
    /* Sends head + parts as one message to the same group on another node; drops it when that node is not connected.
     * `head` is borrowed, parts' blobs are referenced by the carrier as long as it needs them. Per peer first in, first
     * out; but what group_message_is_urgent() may pass the rest. */
    void (*send)(void *self, uint32_t group, uint8_t node, uint8_t kind, struct slice head, const struct part *parts,
                 uint32_t part_count);
    bool (*connected)(void *self, uint8_t node);
    bool (*drains)(void *self, uint8_t node);         /* That node gives up its leaderships. May be NULL. */
    uint64_t (*congestion)(void *self, uint8_t node); /* bytes of all kinds that wait on the link to that node */
    /* Where the link to that node is: grows with what is sent there. */
    uint64_t (*position)(void *self, uint32_t group, uint8_t node);
    /* Bytes that an entry of this group would have to wait for, as far as they were sent before `position`. 0: all
     * entries of the group from then have left, and nothing can pass them any more. */
    uint64_t (*waiting)(void *self, uint32_t group, uint8_t node, uint64_t position);
    /* Returns true while ranges of this group's checkpoint wait on the link to that node. May be NULL. */
    bool (*sends_checkpoint)(void *self, uint32_t group, uint8_t node);
    /* Returns how many replicas the group's placement has, without a witness. May be NULL. */
    uint32_t (*placed_replicas)(void *self, uint32_t group);
    /* Returns the bytes that the node's disk has for entries that have reserved none (space.h). NULL: any number. */
    uint64_t (*catch_up_space)(void *self, bool is_needed);
    /* Returns whether messages reserve no space on that node, because it has stopped replying. May be NULL. */
    bool (*is_silent)(void *self, uint8_t node);
    /* Returns a bit for each node that has an alarm, and that the group should continue without. May be NULL. */
    uint64_t (*aside_nodes)(void *self, uint32_t group);
    /* This replica became a usable leader of `term` (everything before is applied), or ceased to be one. */
    void (*leading)(void *self, uint32_t group, uint64_t term, bool leads);
    /* Effects were appended to params.effects by an apply; carry them out (and clear) before the next apply. Leader
     * only. */
    void (*effects)(void *self, uint32_t group);
    /* The leader says that the committed configuration has no place for this replica: nobody will miss it. The owner
     * closes the group (later, not from inside of this call) and removes its log and files; it keeps the floor. Called
     * once. */
    void (*dropped)(void *self, uint32_t group, struct group_floor floor);
    /* The leader lacks the entries from `first_index` to the end of the log, which are not known to be committed. The owner keeps
     * their messages durably. May be NULL. */
    enum group_tail (*keep_tail)(void *self, uint32_t group, uint64_t first_index);
    /* The committed entry has `what`, which this program does not know. The replica does nothing more; the owner ends the
     * process, for a replica that went on without it would drift away from the others. */
    void (*unknown)(void *self, uint32_t group, uint64_t index, const char *what);
    /* The machine has lost a part of its state. reopen() follows soon. */
    void (*broken)(void *self, uint32_t group, const struct err *err);
    /* The replica does nothing more. The owner closes it (later, not from inside of this call) and opens a stand-in with
     * group_params.rebuilds. If this is the stand-in, the owner calls staged_adopt() and opens the replica again. */
    void (*reopen)(void *self, uint32_t group);
    void (*no_good_copy)(void *self, uint32_t group); /* group_lost() has changed. May be NULL. */
    /* The next three are called only in a cluster with a witness. degraded() reports a change of group_status.degraded,
     * before any entry is committed with the witness's help. */
    void (*degraded)(void *self, uint32_t group, bool degraded);
    /* Returns true if a group with so many voting servers must be reported although it does not use the witness. */
    bool (*lacks_copies)(void *self, uint32_t group, uint32_t servers);
    /* Returns group_leader_contact_ms() of this node's replica of the meta group. */
    uint64_t (*meta_contact_ms)(void *self);
    /* WARN/INFO lines: one event per line, "room event key=value". */
    void (*note)(void *self, int level, const char *line);
};

/* For tests, which show what the Raft library does without each of our repairs. All false in the product. */
struct group_faults {
    bool repair_off[16]; /* [n]: repair Rn of README.md is off */
};

struct group_params {
    uint32_t id;
    uint8_t node;
    struct group_member members[GROUP_MEMBERS_MAX]; /* initial configuration, the same on all of them; used when log and
                                                       store are empty. None: a replica that the leader fills */
    uint32_t member_count;
    bool began;         /* this replica has been a voter before: when log and store are empty now, it is refused */
    bool has_restarted; /* It is opened because its node starts (term_leap.h). */
    bool rebuilds;      /* It is a stand-in on a staged store, which only fetches a checkpoint (rebuild.c). */
    bool awaits_source; /* No peer could rebuild it, so it first offers them its copies (rebuild.c). */
    struct repair_counts *repair_counts; /* NULL: damage is only reported */
    const bool *frozen;   /* The machine ignores ordinary entries, so none is written for the time. NULL: never */
    const bool *stopping; /* Repairs pause. NULL: never */
    const bool *names_histories; /* The cluster is at feature level 15 (ancestry.h). NULL: never */
    const bool *marks_unreserved; /* A queue group's cluster is at feature level 16 (space.h). NULL: never */
    struct group_floor floor;
    struct log *log;
    struct store *store;
    struct machine machine;
    struct effects *effects; /* the machine's kind; passed to apply while this replica is a usable leader */
    const struct group_io *io;
    uint32_t election_timeout_ms; /* 500 */
    uint32_t heartbeat_ms;        /* 100 */
    bool
        commits_ride; /* nobody waits for what a follower applies: it hears of a commit with an entry that comes soon */
    uint64_t checkpoint_log_bytes;   /* log share that triggers a checkpoint */
    uint64_t checkpoint_defer_bytes; /* Consumed messages do not count while all groups' shares together are smaller. */
    uint64_t *
        work_left; /* ns by estimate: what the groups of a shard may do in this turn for checkpoints; NULL: 4 ms each */
    const bool
        *saves_room; /* the disk is short: a checkpoint is worth it as soon as files can go with it; NULL: never */
    const struct group_disk *disk;       /* NULL: it never stalls */
    const struct group_witness *witness; /* NULL: the cluster never has one */
    const bool *idle; /* nothing has happened on this shard for a while; group_wake() when it changes. NULL: never */
    /* Under its ID, the group says until when a turn would do nothing that cannot wait, unless one of its functions is called
     * meanwhile; 0: it does not rest. The owner gives turns only to the groups that are due (base/deadlines.h). */
    struct deadlines *rests;
    uint64_t trailing_bytes;         /* log kept behind a checkpoint, so that a brief absence needs no transfer; 0:
                                      GROUP_TRAILING_BYTES */
    uint32_t trailing_entries;       /* 0: GROUP_TRAILING_ENTRIES */
    uint64_t unsynced_bytes;         /* of entries that a member is sent beyond what it has synced; 0: the product's */
    uint64_t transfer_rate;          /* bytes per second to a lagging replica; 0: no limit */
    uint32_t piece_bytes;            /* of a large chunk in one entry; 0: the product's */
    struct foreground *foreground;   /* hears of small messages, and large chunks make way for them; may be NULL */
    struct bulk_memory *bulk_memory; /* in which pieces are joined; may be NULL */
    uint64_t compare_interval_ms;    /* compare.h; 0: only on request */
    struct compare_counts *compare_counts; /* may be NULL */
    uint64_t seed;
    struct group_faults faults;
};

/* Once per process, before any group is opened: gives the Raft library its heap. */
void group_library_init(void);

/* True: what is here of a replica is below its floor. It must be opened empty: remove log and files first. */
bool group_below_floor(struct log *log, struct store *store, uint32_t id, struct group_floor floor);
/* True if the newest configuration in the log, or else in `store` (may be NULL), has `node` as a member and is not below
 * `floor`: the replica was added again after it was dropped there. */
bool group_rejoined(struct log *log, struct store *store, uint32_t id, uint8_t node, struct group_floor floor);
/* Opens the replica. The log must have been opened (its state is taken from it). ERR_CORRUPT and its kin say what and
 * where. */
int group_open(struct group **group, const struct group_params *params, uint64_t now_ms, struct err *err);
void group_close(struct group *g);      /* group_idle() must be true */
bool group_idle(const struct group *g); /* no checkpoint or transfer runs */

/* Adds a chunk to the open batch; takes over the reference when it returns 0.
 *   ERR_NOT_LEADER   this replica is not a usable leader; nothing was kept
 *   ERR_BUSY         the batch is full or too much is in flight; come back next turn */
int group_propose(struct group *g, struct part chunk);
/* A large chunk goes in pieces. Others pass it
 * meanwhile; but not those of its own port, which the caller holds back as long as group_sends_pieces(). */
bool group_sends_pieces(const struct group *g);

/* A message of this group from another node (bytes borrowed from `blob`, which may be kept by reference). Malformed
 * bytes are noted and dropped. */
void group_receive(struct group *g, uint8_t from, uint8_t kind, struct blob *blob, uint32_t offset, uint32_t size,
                   uint64_t now_ms);

/* Heartbeats, votes, answers: they pass entries on a link that can let them. */
bool group_message_is_urgent(uint8_t kind, struct slice head, uint32_t part_count);
/* The link to a node broke: what was on its way is lost. */
void group_link_lost(struct group *g, uint8_t node);
/* More of a large message of this group has come from a node, and it is not whole yet: who sends it is alive. */
void group_coming(struct group *g, uint8_t from, uint64_t now_ms);

/* One turn: timers that are due, seal and submit the batch (`clock_ms`: wall clock, for timestamps and to measure
 * outages), send, apply what is committed, checkpoints. Call when anything may have changed; it is cheap when nothing
 * has. */
void group_turn(struct group *g, uint64_t now_ms, uint64_t clock_ms);
/* Entries of other groups go to these nodes (a bit for each) now, so they will sync in any case: copies that could wait go along. */
void group_send_along(struct group *g, uint64_t nodes);
void group_wake(struct group *g); /* what it asks its io about has changed: a link is there */
/* The log's durable position grew (call for each group of the shard; cheap if nothing of this group was waiting). */
void group_durable(struct group *g, uint64_t now_ms);
uint64_t group_machine_ms(const struct group *g); /* the time that its machine counts by, at the last turn */
/* The same for a turn at `now_ms`, which is not before the last one. It holds for a replica that has seen an entry. */
uint64_t group_machine_ms_at(const struct group *g, uint64_t now_ms);
/* Marks the next entry as following a freeze, so that the machine knows it before it runs any timer or command. */
void group_note_freeze(struct group *g);
uint64_t group_deadline_ms(const struct group *g); /* when group_turn() is wanted next at the latest; monotonic */

/* A node's process is known dead (link closed and connect refused): if it led this group, elect without waiting. */
void group_node_dead(struct group *g, uint8_t node, uint64_t now_ms);
/* Hands leadership over (0: to the best follower, and to one with damaged files only if there is no other). If `node` has
 * damaged files, the best follower without any takes its place. ERR_NOT_LEADER; ERR_BUSY when no such follower is connected,
 * responsive, caught up and has a working disk. */
int group_transfer(struct group *g, uint8_t node, uint64_t now_ms);
/* Returns whether that follower has told this leader of damaged files a moment ago. */
bool group_peer_is_damaged(const struct group *g, uint8_t node);
/* Has the replica rebuilt from a peer's checkpoint, as soon as its leader can spare it. For queue groups only. */
void group_request_repair(struct group *g, const char *reason);
/* Returns whether the replica needs a rebuild that has not begun. */
bool group_awaits_rebuild(const struct group *g);
/* Returns the messages of which the last attempt to repair this replica has found no good copy. */
const struct group_lost *group_lost(const struct group *g);
/* Has the next repair pass begin without delay, if a file is damaged. Returns the number that this pass will have. */
uint64_t group_verify_damage(struct group *g);
/* Returns whether a snapshot transfer to `node` began before a damaged file was found here, and can still succeed. The node
 * may then have received a good copy that it cannot serve yet. */
bool group_transfer_predates_damage(struct group *g, uint8_t node);
/* Returns whether this replica cannot catch up, because a recent snapshot transfer has lacked disk space. */
bool group_lacks_space(const struct group *g);
/* Returns whether the replica is receiving a snapshot, or lacks the space for one. It gets no entries meanwhile. */
bool group_awaits_copy(const struct group *g);
/* Of the checkpoint that this replica is fetching. Both are 0 until it knows what it lacks. */
struct group_transfer_progress {
    uint64_t received_bytes, total_bytes;
};
struct group_transfer_progress group_transfer_progress(const struct group *g);
/* Membership, one server and one step at a time; the change is made when group_status() shows it as committed.
 *   ERR_NOT_LEADER
 *   ERR_BUSY      not now: another change or a handover is under way, the new configuration has no majority in touch, a
 *                 standby has not caught up, the member to be removed has the only copy without known damage
 *   ERR_INVALID   there is no such member, or it is one already; the leader itself (hand over first); too many
 * A demotion makes a voter a standby, and is valid only if the leader is the only other voter. */
enum group_change {
    GROUP_CHANGE_ADD /* as a standby */,
    GROUP_CHANGE_PROMOTE,
    GROUP_CHANGE_REMOVE,
    GROUP_CHANGE_DEMOTE
};
int group_change(struct group *g, enum group_change change, uint8_t node, uint64_t now_ms);
/* Asks the node that is known to lead whether this replica is still wanted, if no leader was heard for a while. Cheap;
 * call every second or so. */
void group_ask_place(struct group *g, uint8_t leader, uint64_t now_ms);
/* Returns whether a node without a replica, whose last one has left this floor, opens one for the message. */
bool group_message_opens(uint8_t kind, struct blob *blob, uint32_t offset, uint32_t size, struct group_floor floor);
/* Offline, when most members are lost for good: the next entry in the log makes `node` the only member. Returns the
 * position that must become durable, and the entry's index (0: there is nothing of the group here). */
uint64_t group_force_alone(struct log *log, struct store *store, uint32_t id, uint8_t node, uint64_t *index);
/* The log is long because of this group's old entries: releases them, with a checkpoint that leaves none behind if
 * they need one. Returns whether it has released some or begun that checkpoint. */
bool group_relieve(struct group *g, bool urgent);
/* Ends at once what is done piece by piece: before a group is closed that has no turns any more. */
bool group_hurry(struct group *g); /* false: there was nothing */
/* A replica that is here is far behind. This leader gives it a checkpoint, or keeps the log that follows on one; the next
 * leader would have to begin again. */
bool group_brings_up_replica(const struct group *g);
/* Works towards a new manifest, even if nothing has been applied since the last one. That needs a leader. Call it again
 * from time to time until the store has the manifest. */
void group_request_checkpoint(struct group *g);
int group_checkpoint(struct group *g); /* ERR_BUSY when one runs; 0 also when there is nothing new */

struct group_status {
    bool leads;     /* usable leader of `term` */
    uint8_t leader; /* node, 0 unknown */
    uint64_t term, commit_index, applied_index, last_index, durable_index, snapshot_index;
    uint32_t member_count;
    struct group_member members[GROUP_MEMBERS_MAX];
    uint64_t match_index[GROUP_MEMBERS_MAX]; /* leader only; 0 for a replica that is being rebuilt */
    uint64_t configuration_index;            /* of `members`, the committed one; 0: none */
    bool changing;                           /* a newer one is on its way */
    bool dropped;                            /* see group_io.dropped */
    bool online[GROUP_MEMBERS_MAX];
    bool stalled[GROUP_MEMBERS_MAX]; /* leader only: that follower has reported a stalled disk */
    bool witness[GROUP_MEMBERS_MAX]; /* It has no messages. While it keeps up, its match index is the commit index. */
    bool degraded;                   /* Committed entries may be on fewer servers than a majority of the voters. */
};
void group_status(const struct group *g, struct group_status *status);

/* What the replica counted since it was opened, for metrics. Nothing but uint64_t: figures are added up as arrays. */
enum { GROUP_PAUSES = 11 /* up to 10 ms, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000, and above */ };
struct group_figures {
    uint64_t commits, commit_ms; /* entries of its own that it applied; from proposed to applied, all together */
    uint64_t commit_bytes;       /* of these entries */
    uint64_t commit_latency_us;  /* the average of the latest */
    uint64_t leaderships;        /* how often it became the usable leader */
    /* Of these, those after another leader: how long nobody led, from the last that was heard of the old one on. */
    uint64_t pauses[GROUP_PAUSES], pause_ms;
};
void group_figures(const struct group *g, struct group_figures *figures);
/* Estimates what the next checkpoint adds to the store's files. */
uint64_t group_unsaved_bytes(const struct group *g);
/* Returns the latest time at which the leader's next heartbeat is expected, or 0 if this replica leads or has never heard
 * a leader. */
uint64_t group_heartbeat_due_ms(const struct group *g);
/* Returns when this replica last heard a leader: 0 if never, and UINT64_MAX while it is the usable leader itself. */
uint64_t group_leader_contact_ms(const struct group *g);
/* Returns the state machine for a witness's replica of a queue group. It has no state, and needs no cleanup. */
struct machine group_witness_machine(void);
bool group_has_voter(const struct group *g, uint8_t node); /* in the committed configuration */
/* The same for a voter or a standby. */
bool group_has_member(const struct group *g, uint8_t node);
/* For tests: majorities are those of the newest configuration in the log. */
bool group_counts_as_logged(const struct group *g);
uint32_t group_id(const struct group *g);
/* The machine's digest at `applied_index` (for comparing replicas). */
uint64_t group_digest(const struct group *g);

#endif
