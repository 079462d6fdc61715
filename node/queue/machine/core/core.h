/* What all parts of the queue machine share: the time, the ledger, and the tables of ports and queues. The state of every
 * other part is behind a pointer whose type only that part defines.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CORE_CORE_H
#define WARREN_NODE_QUEUE_CORE_CORE_H

#include "base/check.h"
#include "base/fiber.h"
#include "base/mem.h"
#include "base/pile.h"
#include "node/queue/machine/arrivals.h"
#include "node/queue/machine/browse.h"
#include "node/queue/machine/clock.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/core/former_histories.h"
#include "node/queue/machine/core/owners.h"
#include "node/queue/machine/core/part.h"
#include "node/queue/machine/port_table.h"

/* The last failover or restore (promotion.h). */
struct fork {
    struct fork_marks marks;
    uint64_t id, previous_id;     /* See fork_point.h. */
    uint64_t forwarding_until_ms; /* Forwarded messages count as redelivered until then. 0: there was no fork. */
};

/* The last time that all replicas were down (outage.h). */
struct outage_marks {
    uint64_t retained_serial;       /* the last MQTT serial number before it; 0 once its length is confirmed */
    uint64_t declarations_until_ms; /* 0: no message was waiting to be routed. */
};

struct queue_machine {
    uint32_t group;
    struct store *store;
    struct queue_bounds bounds;

    /* Replicated state */
    uint8_t version; /* enum machine_version */
    uint64_t now_ms; /* elapsed time */
    struct machine_clock clock;
    struct outage_marks outage;
    uint64_t term;           /* of the last entry */
    uint64_t topology_index; /* the newest that the group has acted on */
    uint64_t legacy_number;  /* of the last pending message before MACHINE_VERSION_ACCOUNTING */
    uint64_t run_number;     /* of the newest stream segment */
    struct ledger_counts ledger;
    struct fork fork;
    struct former_histories former_histories;

    /* Only the queues part adds and removes ports and queues, and only it can look into them. */
    struct port_table ports;
    struct map_u64 queues;
    struct queue **order; /* by ID */
    size_t queue_count, order_capacity;
    struct queue *last; /* the result of the last lookup, while that queue is charged (owners.h) */

    struct queues_state *queueing;
    struct streams_state *streams;
    struct forwarding_state *forwarding;
    struct held_state *held;
    struct mqtt_state *mqtt;
    struct kafka_state *kafka;
    struct traces *traces;
    struct keys_state *keys;

    /* The rest is local to this replica, and never influences the result of a later entry. */
    uint64_t entry_index;                   /* of the entry that is being applied */
    uint64_t entry_selector_work;           /* what that entry has used of SELECTION_ENTRY_WORK */
    uint32_t entry_removals;                /* what it has used of REMOVAL_STEP */
    uint64_t entry_number;                  /* It differs between entries, and is local to the replica. */
    uint32_t entry_urgent;                  /* what it has used of URGENT_PER_ENTRY */
    uint32_t entry_skips;                   /* and of SKIPS_PER_ENTRY */
    uint64_t entry_unacked;                 /* the group's unacknowledged messages when that entry began */
    struct map_u64 lookaheads;              /* by ID: the queues that have looked into a long backlog */
    uint64_t publish_series;                     /* Counts the runs of consecutive publishes in one chunk, from 1. */
    bool is_publishing;                          /* One of them is being applied. */
    uint64_t paged_in_bytes, checkpoint_unacked; /* See queue_machine_paged_in_bytes(). */
    struct pile pinned;                     /* the kept messages that the running checkpoint stores */
    uint64_t saving_weight, unsaved_weight; /* memory of what that checkpoint stores, and of what came since */
    uint64_t saving_count, unsaved_count;   /* queued messages before that checkpoint, and all that none has stored */
    uint64_t saving_displaced, displaced;   /* See queue_machine_displaced_bytes(). */
    uint32_t largest_message;               /* largest.h */
    uint64_t deliveries, small_bytes, consumed_bytes; /* See struct machine_ops. */
    uint64_t awaited, delivered_weight;               /* See queue_machine_traffic(). */
    uint64_t paged_key_bytes; /* the memory of all deduplication keys that were ever paged out */
    uint64_t lowest_new_queue;                        /* See queue_machine_take_lowest_new(). */
    uint64_t discard_request, discarded;              /* See queue_machine_discarded(). */
    struct state_owners owners;
    struct queue_machine_figures figures;
    struct pile *located_pieces; /* See core/relocation.h; NULL in an ordinary machine. */
    arrival_cb *arrival_watcher; /* NULL in an ordinary machine */
    void *arrival_arg;
    bool writes_spans;
    bool fans_out; /* The message that is being enqueued has several targets in this group. */
};

/* Returns whether the group's state is new enough for a change of behaviour or format. */
static inline bool machine_has(const struct queue_machine *m, enum machine_change change)
{
    return m->version >= change;
}

/* The time from which a duration that starts now is counted; see machine_clock_start_ms(). */
static inline uint64_t timer_start_ms(struct queue_machine *m, uint64_t duration_ms)
{
    return m->clock.after_outage ? machine_clock_start_ms(&m->clock, m->now_ms, duration_ms) : m->now_ms;
}

static inline uint64_t timer_end_ms(struct queue_machine *m, uint64_t duration_ms)
{
    return timer_start_ms(m, duration_ms) + duration_ms;
}

/* Hands a command to its part. This is port_table_ops.apply. */
void machine_command(void *machine, struct port_base *base, const struct command *command, struct part chunk,
                     struct effects *effects);
/* Reads the name of a vhost, an exchange or a queue from a manifest. Fails `r` if the name is too long. */
struct slice manifest_read_name(struct reader *r);
/* Marks an item as found, and gives it a reference to the content if that is in memory. */
void content_item_fill(struct content_item *item, const struct stored *content);
/* Sets `prefix` to the oldest segments of a stream or a trace if `range` covers them, and ends where a segment ends. If the
 * last segment has grown, the operator has not agreed to lose its new messages, and the result is false. */
bool discard_finds_prefix(const struct queue_machine *m, const struct content_range *range,
                          struct content_range *prefix);
/* Appends a message, which borrows `content`. */
void browsed_list_add(struct browsed_list *list, struct browsed_message message, const struct stored *content);

/* Counts messages that are confirmed to their sender but never stored. `q` may be NULL. */
void ledger_discard_arrival(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count);
/* These count a message of a kind from CONTENT_HISTORY on, or a copy for replay. */
void ledger_accept_kept(struct queue_machine *m);
void ledger_remove_kept(struct queue_machine *m, enum removal_reason reason);
/* Write and read the removals of a ledger. Damaged bytes fail `r`. */
void ledger_encode(const struct ledger_counts *ledger, struct buf *b);
void ledger_decode(struct ledger_counts *ledger, struct reader *r);
/* Return the counts of one queue, and the sum of its removals. */
struct ledger_counts ledger_of_queue(const struct queue *q);
uint64_t ledger_removed_from(const struct queue *q);
/* Adds the removals of `more` to the queue's counts, but not to the group's. */
void ledger_add_removals(struct queue *q, const struct ledger_counts *more);

#endif
