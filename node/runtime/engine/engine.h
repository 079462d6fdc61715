/* A shard without its loop: the broker of one thread, the group replicas that it holds, their log, and the mail between
 * the shards of a node. One turn after the other moves it on; turn.c is the first file to read.
 *
 * It has no socket and no clock. What it needs of the world comes in by `struct engine_io`, so the product (node/runtime/shard)
 * and the simulator (tests/sim) run the same code.
 *
 * Thread:   its shard's. Lifetime: engine_create() .. engine_open() .. engine_close(), when it is idle .. engine_destroy(),
 *           when its siblings are closed, too. */
#ifndef WARREN_NODE_ENGINE_ENGINE_H
#define WARREN_NODE_ENGINE_ENGINE_H

#include "base/err.h"
#include "node/cluster/broker/broker.h"
#include "node/queue/mail/disk_offer.h"
#include "node/runtime/engine/scrub.h"
#include "replication/log/log.h"
#include "replication/store/store.h"
#include "replication/sys/executor.h"
#include "replication/sys/fs.h"

struct engine;
struct standby; /* node/sites/standby/standby.h */
struct tokens;  /* replication/link/tokens.h */

enum {
    ENGINE_RING_CAPACITY = 4096, /* mails on their way between two shards; beyond, the sender stops reading sockets */
    ENGINE_MAIL = MAIL_TYPES,    /* mail between shards from this type on is not the engine's: engine_io.take */
};

/* Frames on a link, as far as they are the engine's. */
enum {
    ENGINE_FRAME_MAIL = MAIL_FRAME,
    ENGINE_FRAME_GROUP = MAIL_FRAME + 1, /* le32 group, u8 kind, bytes */
    ENGINE_FRAME_TOKEN = MAIL_FRAME + 5, /* from tokens_report() */
};

struct engine_io {
    void *self;
    /* --- the world --- */
    uint64_t (*now_ms)(void *self);   /* monotonic */
    uint64_t (*clock_ms)(void *self); /* wall clock */
    void (*random_bytes)(void *self, void *bytes, size_t size);
    void (*note)(void *self, int level, const char *line);
    /* What is in memory is worth no more than what is on disk: the process ends with this code of sysexits.h. In the
     * simulator it returns, and nothing that follows counts. */
    void (*fail)(void *self, int code);
    void (*no_room)(void *self);            /* the disk is full, and the log waits */
    struct disk_offer (*disk_offer)(void *self); /* On shard 0: disk_room_offer(). It may be NULL. */
    uint64_t (*catch_up_space)(void *self, bool is_needed); /* disk_room_catch_up_space(), measured now. It may be NULL. */
    /* --- links to the shards of other nodes that have the same groups: node/runtime/engine/lines.h --- */
    void (*send)(void *self, uint8_t node, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                 uint32_t part_count);                         /* `way`: see replication/link/link.h */
    bool (*connected)(void *self, uint8_t node);               /* by all lines that there are to it */
    bool (*reaches)(void *self, uint8_t node, uint32_t group); /* by the line of this group */
    uint32_t (*peer_epoch)(void *self, uint8_t node);          /* 0: never seen */
    uint64_t (*queued_bytes)(void *self, uint8_t node);
    /* What a frame of this way has to wait for: its large frames, and small ones from before the link came to `position`. */
    uint64_t (*queued_before)(void *self, uint8_t node, uint64_t way, uint64_t position);
    uint64_t (*position)(void *self, uint8_t node, uint32_t group);
    /* --- the other site (node/sites/standby/standby.h); both may be NULL --- */
    void (*send_to_site)(void *self, uint32_t connection, struct part message); /* on shard 0; borrows */
    /* For the simulator: a standby's queue machine has applied this entry of the primary. */
    void (*applied_source)(void *self, uint32_t group, uint32_t timeline, const struct entry *entry);
    /* --- the node --- */
    struct engine *(*sibling)(void *self, uint16_t shard); /* NULL while the node opens its shards */
    void (*wake)(void *self, uint16_t shard);              /* a sibling: it has got mail */
    void (*turn_soon)(void *self);                         /* another turn, even if nothing else happens */
    void (*epoch_gone)(void *self, uint32_t epoch);        /* as in broker_io */
    void (*epoch_taken)(void *self, uint32_t epoch);
    void (*seed)(void *self, struct buf *items); /* as in broker_io */
    void (*ask)(void *self, uint64_t id, struct slice question);
    /* --- what a turn does besides --- */
    void (*take)(void *self, struct mail *m); /* of type ENGINE_MAIL or above; moves */
    void (*begin)(void *self);                /* after mail was taken: answers from outside, deadlines of sessions */
    void (*second)(void *self);               /* once a second */
    void (*sessions)(void *self);             /* sessions make what they held back for the whole turn */
    void (*write)(void *self);                /* one write per link, one per connection */
    void (*opens)(void *self, struct group_params *params); /* a group is about to; NULL: nobody wants to know */
    void (*step_ended)(void *self);                         /* one of the turn's steps; may be NULL */
};

struct engine_params {
    const struct engine_io *io;
    struct fs *fs;
    struct executor *log_executor, *store_executor, *read_executor, *run_executor;
    struct foreground *foreground; /* of the node, with the clock of `io`; may be NULL */
    struct tokens *tokens;         /* of the node; may be NULL */
    const char *data_dir;
    uint8_t node;
    uint32_t epoch;
    uint16_t shard, shard_count;
    uint8_t side; /* enum layout_side: where the shards keep their logs */
    const struct placement *placement;
    const struct session_settings *session;
    const struct membership_params *membership; /* as in broker_params */
    const char *const *local_users;
    bool has_peers;                          /* The node has been part of a cluster, so damage can be repaired. */
    bool witness, forbids_degraded;          /* node.witness, and the opposite of cluster.allow_degraded */
    bool open_to_all;                        /* no users */
    uint64_t pace_bytes, bulk_bytes;         /* as in broker_params */
    const struct queue_bounds *queue_bounds; /* scaled down, for the simulator; NULL: as usual */
    uint32_t election_timeout_ms, heartbeat_ms, node_timeout_ms;
    uint64_t disconnected_timeout_ms;
    uint64_t log_file_size, log_bytes_max, log_cache_size, checkpoint_log_bytes, transfer_rate;
    uint64_t checkpoint_defer_bytes; /* See group_params. */
    struct scrub_params scrub;
    uint64_t standby_wal_bytes, standby_staged_bytes; /* as in standby_params */
    uint32_t idle_after_ms;                           /* without a write to the log (idle.c); 0: as usual */
    uint64_t work_per_turn; /* ns by estimate, that all groups together spend on checkpoints; 0: as usual */
};

struct engine *engine_create(const struct engine_params *params);
int engine_open(struct engine *e, struct err *err); /* blocks: recovers log and groups */
/* With `tokens`, call it for shard 0 when all shards have opened, before any has a turn. Blocks. */
void engine_seal_token(struct engine *e);
void engine_close(struct engine *e);
void engine_destroy(struct engine *e); /* drops mail that came meanwhile */

/* --- the turn --- */
void engine_turn(struct engine *e);
bool engine_has_work(const struct engine *e);
uint64_t engine_deadline_ms(const struct engine *e);
uint64_t engine_now_ms(const struct engine *e);  /* of this turn */
uint64_t engine_look_at_clock(struct engine *e); /* between turns */

/* Sets whether this node's disk is near its limit, so that the log is kept short. Checkpoints are written as soon as files can go
 * with them, then and during the disk alarm of any node. Call it after each update of the alarms. */
void engine_save_room(struct engine *e, bool is_short);
/* Sets the free disk space, in bytes, that filling a new replica must leave. */
void engine_set_disk_free_limit(struct engine *e, uint64_t bytes);
/* Derives the shard's memory budgets from the node's watermark in bytes. 0 means that there is none. */
void engine_set_memory_watermark(struct engine *e, uint64_t bytes);
/* Gives the unsaved messages of all shards at most `free_bytes`, above a minimum. The other caches follow in proportion. */
void engine_fit_caches(struct engine *e, uint64_t free_bytes);
/* Sets the fields of struct store_disk. All shards of a node pass the same `compactions`, which must outlive them. */
struct store_compactions;
void engine_set_disk_spare(struct engine *e, uint64_t spare_bytes, uint64_t loan_bytes, struct store_compactions *compactions);
/* The shard's share of the fields of struct disk_room with these names. */
struct engine_disk_usage {
    uint64_t unsaved_bytes, stored_bytes;
    uint64_t largest_message;
};
struct engine_disk_usage engine_disk_usage(const struct engine *e);
/* Returns whether an existing replica has recently lacked the disk space for a snapshot transfer. Call it regularly. */
bool engine_transfer_waits_for_space(struct engine *e);
/* Starts checkpoints to move messages out of memory. Call it once a second while this node has a memory alarm. */
void engine_release_memory(struct engine *e);

/* Whether this shard has waited for the disk for so long that health checks should fail. From any thread. */
bool engine_disk_hangs_any(const struct engine *e);
/* How often the node's disk has stalled since the start. From any thread. */
uint64_t engine_disk_stalls_any(const struct engine *e);

/* Returns how many of the node's replicas, on all shards, know their group to be degraded. From any thread. */
uint32_t engine_degraded_groups_any(struct engine *e);

/* The damage and the repairs of one Raft group's replica. */
struct repair_status {
    uint32_t damaged_files;      /* segments and stream segments */
    bool awaits_rebuild;         /* It still runs, and waits for its leader's permit. */
    bool is_rebuilding;          /* It is closed, and takes no part in its group. */
    bool lacks_source;           /* It needs a rebuild, and has no peer or has just found none to copy from. */
    struct repair_counts counts; /* since the node started */
    struct group_lost lost;
};
/* Only for the shard's own thread. All is zero for a group that the shard has never held. */
void engine_repair_status(const struct engine *e, uint32_t group, struct repair_status *status);
struct group_testimony; /* node/cluster/control/recreation_check.h */
/* Describes what this node knows of one of the shard's groups. */
void engine_testify(const struct engine *e, uint32_t group, struct group_testimony *testimony);

/* --- stopping --- */
/* Precedes engine_stop() while clients are still served: from now on, only engine_hands_over() moves leaderships. */
void engine_resign(struct engine *e);
void engine_stop(struct engine *e);       /* leaderships go to others; no replica is opened any more */
bool engine_hands_over(struct engine *e); /* still leads something; asks others to take it, now and then; also while the
                                             log waits for room */
bool engine_idle(const struct engine *e);
/* Ends at once what groups do piece by piece, for who closes an engine that has no turns any more. False: nothing was left. */
bool engine_hurry(struct engine *e);

/* --- carriers: mail to siblings; what links tell --- */
void engine_post(struct engine *e, uint16_t to, struct mail *m); /* moves */
bool engine_is_congested(const struct engine *e);         /* a sibling does not keep up with the mail of this one */
void engine_take_epoch(struct engine *e, uint32_t epoch); /* in its next turn */
/* Records what a peer's handshake says. Call it before that peer counts as connected. */
void engine_node_role(struct engine *e, uint8_t node, bool is_witness);
/* A line to the node is up, or broken: the others go on. */
void engine_node_up(struct engine *e, uint8_t node, uint32_t epoch);
void engine_node_down(struct engine *e, uint8_t node, bool dead);
void engine_frame(struct engine *e, uint8_t node, uint8_t type, struct blob *blob, uint32_t offset, uint32_t size);
void engine_coming(struct engine *e, uint8_t node, uint8_t type, struct slice begun); /* more of a large frame */

/* --- small answers --- */
struct broker *engine_broker(const struct engine *e);
struct standby *engine_standby(const struct engine *e);
struct topology *engine_topology(const struct engine *e);
struct group *engine_group(const struct engine *e,
                           uint32_t group); /* NULL: it is not here, leaves or is being rebuilt */
struct store *engine_store(const struct engine *e, uint32_t group); /* NULL: it is not here, or being rebuilt */
struct log *engine_log(const struct engine *e);
struct bulk_memory *engine_bulk_memory(struct engine *e);
bool engine_drains(const struct engine *e); /* this node is draining or leaving: it should lead nothing */

#endif
