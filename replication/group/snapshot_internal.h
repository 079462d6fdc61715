/* Inside the transfer of checkpoints: what snapshot.c, snapshot_out.c and snapshot_in.c share. */
#ifndef WARREN_REPLICATION_GROUP_SNAPSHOT_INTERNAL_H
#define WARREN_REPLICATION_GROUP_SNAPSHOT_INTERNAL_H

#include "replication/group/group_internal.h"
#include "replication/store/delta.h"

enum {
    TRANSFER_VERSION = 1,
    TRANSFER_WINDOW = 4,                            /* ranges asked for at once */
    TRANSFER_LOOK_MS = 100,                         /* between two looks at one on its way in */
    TRANSFER_PAUSE_MAX_MS = 16000,                  /* between two transfers that the disk has no space for */
    TRANSFER_STALL_MS = 3000,                       /* the follower asks again after so long without an answer */
    TRANSFER_FORGET_MS = 60 * 1000,                 /* the leader lets the files go when nobody asks for so long ... */
    TRANSFER_FORGET_SOON_MS = 3 * TRANSFER_STALL_MS /* ... or so long, if it leads no more or a disk is short */
};
enum transfer_type {
    TRANSFER_OFFER = 1,
    TRANSFER_READ,
    TRANSFER_DATA,
    TRANSFER_GONE,
    TRANSFER_DONE,
    TRANSFER_BARRIER,
    TRANSFER_FETCH,
    TRANSFER_COPIES,
    TRANSFER_MAY_I_REBUILD,
    TRANSFER_REBUILD_PERMIT,
    TRANSFER_REBUILD,
};

/* One on its way out. */
struct outgoing {
    uint8_t node;
    uint64_t id;
    struct transfer_source *source;
    uint64_t index, term;
    uint64_t used_ms;
    uint64_t may_send_ms; /* rate limit */
    uint64_t sent_ms;     /* of the last range */
    struct transfer_range waiting[TRANSFER_WINDOW];
    uint32_t waiting_count;
    struct transfer_range sent[TRANSFER_WINDOW]; /* the last ones, newest first */
    uint64_t counted, log_bytes; /* of entries behind `index`, up to this one */
    bool closing;

    uint32_t damaged_files; /* of this replica, when the transfer began */
    bool read_failed;
};

struct received {
    struct transfer_range range;
    struct buf bytes;
};

enum incoming_stage { FETCHING_MANIFEST, SAVING_OWN_LOG, PLANNING, FETCHING_SEGMENTS, MAKING_DURABLE, TELLING_CORE };

/* The one on its way in. */
struct incoming {
    uint8_t node;
    uint64_t id, index, term;
    enum incoming_stage stage;
    uint64_t manifest_size, asked; /* of the manifest */
    struct buf manifest;
    struct delta *delta;           /* NULL: whole files are copied */
    struct relocation *relocation; /* which fills the delta; NULL after its end */
    bool has_work;                 /* Its next step waits for nothing. */
    struct transfer_sink *sink;
    uint32_t outstanding;
    uint64_t heard_ms;
    uint64_t data_ms; /* when the transfer last made progress */
    struct received queue[TRANSFER_WINDOW];
    uint32_t queue_count;
    bool abandoned; /* closes when the sink is idle */
    uint64_t lsn;   /* of the log's record, once written */
    bool told;
    bool is_unproven;    /* See transfer_plan_shares_history(). */
    bool is_dispensable; /* The leader has a majority without this replica. */
};

enum { DONE_NODES = 64 };

struct installs {
    struct outgoing out[GROUP_MEMBERS_MAX];
    uint64_t last_id;
    uint64_t done_index[DONE_NODES]; /* by node ID: of the last checkpoint whose transfer that replica has ended */
    uint64_t allowed_lag_bytes[DONE_NODES]; /* by node ID: further log that a short disk keeps, until that replica has caught up */
    struct incoming in;
    bool receiving;
    uint64_t again_ms; /* after one that could not be written: no other one before */
    uint64_t pause_ms; /* after the last one that lacked space; 0: none has since the last install */
    bool was_dispensable; /* That one had to leave space, because the group had a majority without this replica. */

    bool has_rejected_file; /* since the last install */
    /* A transfer has made the replica apply and store what it could of its own log, up to these indexes. */
    bool has_saved_own_log;
    uint64_t saved_applied, saved_last_index;
    struct repair_search *search; /* repair_search.c; may be NULL */
};

/* snapshot.c */
struct installs *installs(struct group *g);
void transfer_send(struct group *g, uint8_t node, struct buf *b, const struct part *bytes); /* closes b */
struct buf transfer_head(uint8_t type, uint64_t id);
struct buf transfer_range_head(uint8_t type, uint64_t id, struct transfer_range range);

/* snapshot_out.c: the leader's side */
void outgoing_turn(struct group *g, struct outgoing *o);
/* Offers the current checkpoint, unless an earlier one that reaches `least_index` is on its way. */
void outgoing_offer_at_least(struct group *g, uint8_t node, uint64_t least_index);
/* Returns whether `o` is open, and its receiver will need the entries that follow it. */
bool outgoing_is_awaited(const struct group *g, const struct outgoing *o);
void outgoing_close(struct outgoing *o);
void outgoing_read(struct group *g, uint8_t from, uint64_t id, struct reader *r);
void outgoing_done(struct group *g, uint8_t from, uint64_t id, uint32_t rejected_file); /* 0: none */

/* snapshot_in.c: the follower's side */
void incoming_offer(struct group *g, uint8_t from, uint64_t id, struct reader *r);
void incoming_data(struct group *g, uint64_t id, struct reader *r);
void incoming_turn(struct group *g);
bool incoming_idle(const struct incoming *in);
void incoming_close(struct group *g);

enum { OFFER_IS_DISPENSABLE = 1, OFFER_HAS_ANCESTRY = 2 }; /* the flags of an offer */

/* snapshot_plan.c */
/* Appends some committed entries to an offer. The follower reads them, and commits as much of its log as they prove. */
void transfer_plan_put_committed(const struct group *g, struct buf *offer);
void transfer_plan_commit_own_log(struct group *g, struct reader *offer);
/* For histories without names. Returns false if this replica may have applied entries that the sender has replaced (term_leap.h),
 * so that a transfer must reuse only what it has compared. `offer` begins with those committed entries. */
bool transfer_plan_shares_history(const struct group *g, uint64_t checkpoint_term, struct reader offer);
/* Returns true while the follower stores the messages of these entries. */
bool transfer_plan_awaits_own_log(struct group *g);
/* Returns false if whole files are to be copied. */
bool transfer_plan_open(struct group *g);
/* Does one step. Returns true after the last, and appends the manifest for the sink. */
bool transfer_plan_continue(struct group *g, struct buf *manifest);
void transfer_plan_close(struct incoming *in); /* The delta must be idle. */

#endif
