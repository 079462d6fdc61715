/* Online backups, restores and the standby cluster, as seen from one shard (docs/internals/standby.md).
 *
 * It has no socket and no clock, so the simulator runs it as it is. Its owner is the engine; engine_standby() returns
 * it. The functions in this header are for shard 0 of any node, and work whichever node leads.
 *
 * Thread: the shard's. Callbacks run there in a later turn, exactly once, and borrow their arguments. After a call from
 * outside a turn, the caller must schedule a turn. When the engine closes, open requests fail with ERR_CLOSED. */
#ifndef WARREN_NODE_STANDBY_STANDBY_H
#define WARREN_NODE_STANDBY_STANDBY_H

#include "base/blob.h"
#include "router/site.h"

struct standby;

/* --- messages between the sites ---
 *
 * While site.pair is set, each node keeps one connection to any node in site.peers, and accepts such connections. Both
 * carry whole messages, in order and in both directions. Messages may be lost at any time; requests are repeated. The
 * engine sends them with engine_io.send_to_site. */

enum {
    STANDBY_MESSAGE_MAX = 16 << 20,    /* bytes */
    STANDBY_CONNECTION_DIALLED = 1,    /* the connection that this node has opened */
    STANDBY_CONNECTION_ACCEPTED = 16,  /* Accepted connections have numbers from here on, which are not reused. */
};

/* Takes a message from an authenticated connection. Adds its own reference. Malformed messages are dropped. */
void standby_receive(struct standby *s, uint32_t connection, struct part message);

/* What a site says about itself. */
struct standby_peer {
    uint8_t role; /* enum site_role */
    uint8_t side;
    uint64_t pair;
    uint64_t id, partner; /* its site.home_id and site.partner */
    uint32_t timeline, continues_timeline;
    uint16_t level;         /* of the cluster */
    uint16_t members_level; /* that all its nodes support */
    uint32_t group_count;   /* as in struct site_base */
    uint64_t spares;        /* as in struct site_base: those that exist */
    uint64_t cut, cut_age_ms; /* of a primary: its newest cut, and how long ago that was its current state */
    uint64_t rpo_ms;          /* of a standby; UINT64_MAX while it has no state */
    uint8_t problem;          /* of a standby: enum standby_problem */
};

/* Appends a message that any site answers with its description, without changing anything. Pure. */
void standby_probe_encode(struct buf *message);
/* Reads the answer. Returns ERR_VERSION or ERR_FORMAT if it is not one that this version understands. Pure. */
int standby_probe_decode(struct slice message, struct standby_peer *peer, struct err *err);

/* --- the operator's commands --- */

enum standby_action {
    STANDBY_ENABLE,     /* ALONE becomes PRIMARY. Uses `peers` and `secret`. A paired site only updates both. */
    STANDBY_FOLLOW,     /* An empty ALONE becomes STANDBY. Uses `peers`, `secret` and `peer`. FENCED, and a STANDBY that
                           cannot follow, need `discards`. */
    STANDBY_SWITCHOVER, /* PRIMARY closes its clients, and becomes DEMOTED. It is done then; the rest follows by itself. On
                           a STANDBY it is done. */
    STANDBY_FAILOVER,   /* STANDBY becomes PRIMARY. DEMOTED and FENCED need `discards`. Done when the site serves. */
    STANDBY_CONFIRM,    /* Ends site.awaits_confirmation. */
    STANDBY_DISABLE,    /* PRIMARY, a STANDBY that never had data, and RESTORING become ALONE. */
    STANDBY_RESTORE,    /* An empty ALONE becomes RESTORING, and reads the backup through this node. Uses `base` (without
                           `nodes`) and `level`. Repeat it to continue an interrupted restore. */
    STANDBY_RESUME,     /* RESTORED becomes ALONE. Uses `counts_downtime`. Done when the cluster serves. */
    STANDBY_ACTIONS
};

struct standby_request {
    uint8_t action;
    bool discards;        /* The operator accepts that data is given up. */
    bool counts_downtime; /* The time since the backup counts towards TTLs, delays and retention. */
    uint16_t level;       /* the feature level of the backup */
    uint8_t secret[SITE_SECRET_SIZE];
    char peers[SITE_PEERS_MAX + 1];
    struct standby_peer peer; /* from a probe */
    struct site_base base;
};

/* `failure` is NULL on success. ERR_REFUSED: nothing has changed, and the text tells the operator why and what to do.
 * ERR_BUSY: there was no answer within 20 s, and the command may still take effect. Every command can be repeated. */
typedef void (*standby_done_cb)(void *arg, const struct err *failure);
void standby_request(struct standby *s, const struct standby_request *request, standby_done_cb done, void *arg);

/* Says whether a disk alarm blocks a queue group (node/queue/port/alarms.h). A standby fetches nothing meanwhile, so that
 * it can still be promoted. Call it on every shard. */
void standby_note_disk_alarm(struct standby *s, bool has_alarm);

/* Says that this shard has closed its clients, because site.closes_clients is set. Call it in each turn from then on, on
 * every shard. The site is demoted when all have. */
void standby_note_closed_clients(struct standby *s);

/* --- status; the replicated part is in topology_site() --- */

enum standby_problem {
    STANDBY_FINE,
    STANDBY_OTHER_PAIR,   /* The other site belongs to another pair of sites. */
    STANDBY_NO_PRIMARY,   /* The other site is not a primary. */
    STANDBY_DIVERGED,     /* The primary lacks data that the standby has. */
    STANDBY_INCOMPATIBLE, /* The feature levels or the numbers of Raft groups do not match. */
    STANDBY_NOT_CHOSEN,   /* The primary has another standby, or cannot connect to this one. */
    STANDBY_LEADERLESS,   /* A Raft group of the standby has no leader. */
    STANDBY_DISK_ALARM,   /* A node of the standby is low on disk space. */
    STANDBY_PROBLEMS
};

struct standby_status {
    /* The age of the standby's state, on both sites. It grows while the other site is silent. UINT64_MAX: the standby
     * has no state, or there is no standby, or the primary has not heard from it since all its nodes restarted. */
    uint64_t rpo_ms;
    uint64_t silent_ms; /* since the other site was last heard; UINT64_MAX: not since the meta group's last election */
    uint8_t peer_role;  /* valid unless silent_ms is UINT64_MAX */
    uint8_t problem;    /* enum standby_problem, on both sites */
    uint64_t copied_bytes, copy_bytes; /* the progress of a base copy or a restore; the total grows at first */
};
void standby_status(const struct standby *s, struct standby_status *status);
/* Returns a constant sentence without a full stop, which names the remedy. */
const char *standby_problem_text(uint8_t problem);

/* --- backups ---
 *
 * A backup is a base copy. Each included group has a manifest (docs/internals/formats/manifest.md), which is file 0 and
 * names the others. A segment's file number is its ID. The n-th stream segment of the manifest, counted from 0, has its
 * index in file STANDBY_STREAM_FILE + 2n, and its data in the next one. A manifest has no Raft configuration, and its
 * state is that of a plain queue group or meta group. */

enum {
    STANDBY_READ_MAX = 256 << 10, /* bytes of one read; many reads can be open at once */
    STANDBY_PIN_MS = 60000,       /* A base copy is released when nobody has asked for it for so long. */
};
#define STANDBY_STREAM_FILE UINT32_C(0x80000000)

struct backup_options {
    /* A fenced site leaves out the groups that stay without a leader. They have no node in the base copy, which is then
     * not a backup. */
    bool skips_lost_groups;
    uint32_t previous_timeline; /* with `previous_cut`: the backup that the new one is to replace; 0 for none */
    uint64_t previous_cut;
    uint8_t sources[SITE_GROUPS_MAX]; /* by group: the node whose replica is preferred; 0 for the leader */
};

/* Takes a cut, and keeps a checkpoint of every group at it. Works in the roles ALONE, PRIMARY, DEMOTED and FENCED. `base`
 * is NULL if it fails, which it does after 2 minutes at the latest. `lacks_previous` says that the previous backup may
 * have data that this cluster never had or has lost. */
typedef void (*standby_base_cb)(void *arg, const struct site_base *base, bool lacks_previous,
                                const struct err *failure);
void standby_backup_begin(struct standby *s, struct backup_options options, standby_base_cb done, void *arg);
/* Keeps the checkpoints of all groups for another STANDBY_PIN_MS. */
void standby_backup_keep(struct standby *s, const struct site_base *base);
void standby_backup_end(struct standby *s, const struct site_base *base);

struct standby_range {
    uint32_t group, file;
    uint64_t offset;
    uint32_t size; /* at most STANDBY_READ_MAX; fewer bytes are returned at the end of the file */
};
/* `bytes` may be kept by reference. ERR_NOT_FOUND: the base copy is gone, so begin a new one. ERR_IO: the file cannot be
 * read. ERR_BUSY: there was no answer within 20 s. */
typedef void (*standby_read_cb)(void *arg, struct part bytes, uint64_t file_size, const struct err *failure);
void standby_backup_read(struct standby *s, const struct site_base *base, struct standby_range range,
                         standby_read_cb done, void *arg);

/* --- restores --- */

/* A range of the backup that a replica wants. Unanswered ones are asked for again after some seconds. */
struct standby_wanted {
    struct standby_range range; /* may reach beyond the end of file 0, whose size the replica does not know at first */
    uint64_t cut;               /* of the backup */
    uint8_t node;
    uint64_t token;
};
/* Has `wanted` called for each request that arrives at this node. NULL: requests are dropped. */
void standby_restore_watch(struct standby *s, void (*wanted)(void *arg, const struct standby_wanted *w), void *arg);
/* Answers a request, and copies `bytes`. Answer the requests of one group in their order. */
void standby_restore_supply(struct standby *s, const struct standby_wanted *w, struct slice bytes, uint64_t file_size);

#endif
