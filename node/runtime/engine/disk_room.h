/* Room on a node's disk: when publishers have to wait, how much may be under way, what is put by for the day when
 * nothing is left. Sums only: node/runtime/shard looks at the disk and does what they say, and so does the simulator.
 *
 *      free bytes = unsaved + limit + beyond
 *
 * `unsaved` is what logs hold and segments do not yet: the next checkpoints write as much. The disk alarm
 * begins as soon as nothing is beyond the limit. What their clients have under way then comes all the same, through
 * every node, into the log and into a segment: so each node bounds it by a part of the room that the shortest disk of the
 * cluster has. Pure. Any thread. */
#ifndef WARREN_NODE_ENGINE_DISK_ROOM_H
#define WARREN_NODE_ENGINE_DISK_ROOM_H

#include <stdbool.h>
#include <stdint.h>

#include "node/queue/mail/disk_offer.h"

enum {
    DISK_ROOM_LOOK_MS = 1000,
    DISK_ROOM_LOOK_MS_MIN = 10,
    DISK_ROOM_UNANSWERED_MIN = 512 << 10, /* bytes that may always be under way: acks and deletes make room */
    DISK_ROOM_OVERDRAFT_MAX = 32 << 20,   /* bytes that are granted below the limit, or a quarter of the limit */
    DISK_ROOM_LOANS_MAX = 1 << 30,        /* bytes that a node adds below the limit, with all loans */
    DISK_ROOM_KEPT_MAX = 16 << 20,        /* bytes that no message takes, or an eighth of the limit */
    DISK_ROOM_RESERVE_MIN = 64 << 10,     /* bytes; less is not worth a file */
    DISK_ROOM_RESERVE_CHECKPOINTS =
        2, /* the reserve is for so many on each shard, each of as much log as begins one and of a log file */
};

/* A disk as it was when it was last not nearly full. All zeros: it has not been measured. */
struct disk_baseline {
    uint64_t usage_bytes; /* stored and unsaved */
    uint64_t beyond_bytes;
    bool is_known;
    uint64_t short_ms; /* the last time since then at which nothing was beyond the limit */
};

struct disk_room {
    uint64_t free_bytes;           /* as the file system says */
    uint64_t unsaved_bytes;        /* that the node has accepted and has yet to write */
    uint64_t stored_bytes;         /* of its checkpoints and streams; logs reuse their files */
    uint64_t compacting_bytes;     /* that running compactions may still write */
    uint64_t reserve_bytes;        /* that the reserve has for messages when a write fails */
    uint64_t largest_message;      /* bytes; the node keeps the space to forward it */
    uint64_t limit;                /* 0: no alarm */
    uint64_t log_file_size;        /* of each shard's log */
    uint64_t checkpoint_log_bytes; /* that begin a checkpoint */
    unsigned shard_count;
    uint64_t now_ms;
    bool was_low, was_nearly_full;
    struct disk_baseline baseline; /* of the last answer */
    bool transfer_waits; /* A replica lacks the space to catch up, so the node gives up its spare files. */
};

struct disk_room_answer {
    bool low;                  /* the disk alarm */
    bool nearly_full;          /* The backlog that raises another node's alarm would soon raise this one's. */
    bool is_backlog;           /* The node's own data has raised the alarm, and not another program or a higher limit. */
    bool near;                 /* logs are kept short */
    unsigned look_ms;          /* until the next look */
    uint64_t unanswered_bytes; /* that clients may have under way through each node, for this disk's sake */
    uint64_t spare_bytes;      /* that compactions may use; 0: the disk is not near its limit */
    uint64_t loan_bytes;       /* that a single one may use to end an alarm */
    struct disk_baseline baseline;
};

struct disk_room_answer disk_room_judge(const struct disk_room *r);

/* Returns what the node can promise (node/queue/port/disk_credit.h). `ceiling` carries the node's own usage at the limit
 * from call to call, and begins as UINT64_MAX. */
struct disk_offer disk_room_offer(const struct disk_room *r, uint64_t *ceiling);

/* Returns the bytes that replicas may write for entries that they have missed (replication/group/space.h). */
uint64_t disk_room_catch_up_space(const struct disk_room *r, bool is_needed);

/* Returns the size that the reserve should get, which has `held` bytes. */
uint64_t disk_room_reserve(const struct disk_room *r, uint64_t held);

/* Between nodes the bound is an exponent of two: it changes seldom, and fits into a byte. */
uint8_t disk_room_exponent(uint64_t bytes); /* of the largest power that is not above; 0 of 0: no bound */

#endif
