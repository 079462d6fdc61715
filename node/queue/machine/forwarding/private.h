/* The state of the forwarding part. Functions without a comment implement core/part.h. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_PRIVATE_H
#define WARREN_NODE_QUEUE_FORWARDING_PRIVATE_H

#include "node/queue/machine/forwarding/delayed.h"
#include "node/queue/machine/forwarding/spill.h"
#include "node/queue/machine/forwarding/tombstone.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/producers.h"

enum { POSTPONED_DUE_MAX = 4096 /* scheduled messages that one run of the timers releases */ };

struct inbox_source {
    uint32_t group;
    uint64_t taken;
};

struct lane_item {
    struct pending_message *record;
    struct slice details; /* owned: forward_destination.details */
};

/* A lane exists only while it has items. Their numbers rise, and the first is below those of its spilled messages. */
struct lane {
    struct outbox *outbox;
    uint64_t target;
    uint32_t group;
    struct lane_item *items; /* circular */
    size_t capacity;
    uint64_t head, end;
    uint64_t copies;  /* items that a replay has made */
    struct list link; /* outbox.lane_order */
    struct delayed_run **runs; /* those with its spilled messages, in any order */
    size_t run_count, run_capacity;
    uint64_t spilled, first_spilled; /* their count, and their lowest number or UINT64_MAX */
    uint64_t unmerged;               /* See lane_merge(). */
    uint64_t announced_entry;        /* the `entry_number` of its last EFFECT_LANE; not part of the state */
};

struct outbox {
    struct list routed; /* struct pending_message, unless it is spilled */
    uint64_t routed_count;
    uint64_t half_count;    /* those of them that were half messages */
    uint64_t item_count;    /* of all lanes */
    struct map_u64 lanes;   /* by target */
    struct list lane_order; /* as they were created, which is the same on every replica */
};

/* The last dead-letter settings of a queue that has lost them while messages were pending (former_route.c). */
struct former_route {
    uint64_t queue;
    uint64_t pending;
    uint64_t holds;                 /* See former_route_hold(). */
    struct queue_settings settings; /* owned */
};

struct forwarding_state {
    uint64_t last_number, last_serial;
    uint64_t from_queues;               /* pending messages that have a source */
    uint16_t tag;                       /* forward_command.h; 0 unless the group was recreated */
    struct pending_message **scheduled; /* a heap of those that are not in `delayed` */
    size_t scheduled_count, scheduled_capacity;
    struct list unrouted; /* with rising numbers */
    uint64_t unrouted_count;
    struct outbox outbox;
    struct map_u64 former_routes;     /* by queue */
    struct producers delay_producers; /* the sequences of delayed messages */
    struct inbox exchange_inbox;      /* for the exchanges that store messages in this group */
    struct tombstones tombstones;
    struct delayed_state delayed;
    struct spill_state spill;
    struct recall awaited, awaited_counts; /* awaited.h */
};

/* Returns whether a replay has made the message. */
static inline bool pending_is_replayed(const struct pending_message *d)
{
    return d->kind == PENDING_MOVED && !d->source;
}

/* --- pending.c --- */

/* Adds a new or restored message to the counts that its source queue and the other parts keep. */
void pending_count(struct queue_machine *m, struct pending_message *d);
/* Charges the message, and what is allocated next, to its vhost, its target or its source (core/owners.h). */
void pending_charge(struct queue_machine *m, const struct pending_message *d);
/* Gives the message the next number, and appends it to the unrouted ones. */
void pending_append_unrouted(struct queue_machine *m, struct pending_message *d, struct effects *effects);
/* Adds the message's EFFECT_DEAD_LETTER. */
void pending_emit(const struct pending_message *d, struct effects *effects);
/* Shows one message to a visitor. */
void pending_visit(const struct pending_message *d, message_visitor *visit, void *arg);
void forwarding_visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg);

/* --- postponed.c --- */

/* Takes over a message that has its due time and its serial number. */
void postponed_insert(struct queue_machine *m, struct pending_message *d);
uint64_t postponed_time(const struct queue_machine *m);
void postponed_due(struct queue_machine *m, struct effects *effects);
uint64_t postponed_discard(struct queue_machine *m, const struct content_range *range);
/* The same for one heap of `*count` messages. */
uint64_t postponed_discard_from(struct queue_machine *m, struct pending_message **heap, size_t *count,
                                const struct content_range *range);
/* Calls `each` for every scheduled message that is in no run. */
void postponed_each(const struct queue_machine *m, scheduled_cb *each, void *arg);
void postponed_forget(struct queue_machine *m, const struct command_forget *c);
void postponed_clear(struct queue_machine *m);

/* --- outbox.c and inbox.c --- */

void outbox_init(struct outbox *o);
void outbox_clear(struct queue_machine *m);
/* These apply COMMAND_ROUTE, COMMAND_FORWARDED and COMMAND_FORWARD. */
void outbox_route(struct queue_machine *m, const struct command *command, struct effects *effects);
void outbox_forwarded(struct queue_machine *m, const struct command *command, struct effects *effects);
void inbox_receive(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects);
/* These add a message to outbox.routed, and remove it. */
void outbox_link(struct queue_machine *m, struct pending_message *d);
void outbox_unlink(struct queue_machine *m, struct pending_message *d);
/* Returns the item at a position from the lane's `head` up to its `end`. */
struct lane_item *lane_item_at(const struct lane *lane, uint64_t position);
/* Appends an item, whatever its number. Copies `details`. */
void lane_push(struct lane *lane, struct pending_message *d, struct slice details);
/* Sorts the last `unmerged` items, whose numbers rise, into the others. */
void lane_merge(struct lane *lane);
/* Removes the items whose messages match. The caller deals with a lane that has lost its first item. */
void lane_remove_if(struct lane *lane, bool (*matches)(const void *arg, const struct pending_message *d),
                    const void *arg);
/* Returns whether the message is routed to `target`, which has not accepted it yet. */
bool pending_is_in_lane(const struct queue_machine *m, const struct pending_message *d, uint64_t target);
uint64_t outbox_discard(struct queue_machine *m, const struct content_range *range, struct effects *effects);
void outbox_encode(struct queue_machine *m, struct checkpoint *c);
void outbox_restore(struct queue_machine *m, struct reader *r);
void outbox_digest(const struct outbox *o, struct buf *b, struct fiber *f);
bool outbox_check(const struct outbox *o, struct err *err);

/* --- former_route.c --- */

/* These count pending messages of a queue, which may have been deleted. */
void forwarding_begins(struct queue_machine *m, uint64_t queue, uint8_t kind, uint64_t messages);
void forwarding_ends(struct queue_machine *m, uint64_t queue, uint8_t kind);
void former_routes_encode(const struct queue_machine *m, struct buf *b);
void former_routes_restore(struct queue_machine *m, struct reader *r);
uint64_t former_routes_digest(const struct queue_machine *m);
void former_routes_clear(struct queue_machine *m);

/* --- manifest.c --- */

/* Write and read the unrouted or the routed messages. */
void pending_list_encode(struct queue_machine *m, struct checkpoint *c, struct list *records);
void pending_list_restore(struct queue_machine *m, struct reader *r, struct list *records);
void forwarding_encode_pending(struct queue_machine *m, struct checkpoint *c);
void forwarding_restore_pending(struct queue_machine *m, struct reader *r);
void forwarding_digest_pending(const struct queue_machine *m, struct buf *b, struct fiber *f);

/* An occurrence that is scheduled waits among the retries in memory, because the entry of a run has no space for its time. */
static inline bool pending_is_occurrence(const struct pending_message *d)
{
    return d->kind == PENDING_DELAYED && d->details.occurrence_ms;
}

#endif
