/* The messages that delayed exchanges hold (docs/internals/decisions/0008-delayed-messages.md).
 *
 * Each exchange has a schedule. Its newest messages are loose, which means that each is a pending message in a heap. The
 * others are in runs (delayed_run.h). machine_part.visit_messages leaves the runs out, because it would have to read them.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_DELAYED_H
#define WARREN_NODE_QUEUE_FORWARDING_DELAYED_H

#include "base/heap.h"
#include "node/queue/machine/forwarding/delayed_run.h"
#include "node/queue/machine/forwarding/recurring.h"
#include "node/queue/machine/recall.h"

/* These numbers of messages are replicated behaviour. The simulator scales them with queue_bounds.due_per_entry. */
enum {
    DELAYED_LOOSE_MAX = 16384,    /* in a group, before its largest schedule begins a run */
    DELAYED_RELEASED_MAX = 32768, /* of a schedule, that are due but not routed yet */
};

/* How many released messages a schedule has. */
enum delayed_load {
    DELAYED_LIGHT,  /* less than a page */
    DELAYED_HEAVY,  /* It pauses while the group has twice DELAYED_RELEASED_MAX. */
    DELAYED_PAUSED, /* DELAYED_RELEASED_MAX, its vhost lacks memory (STATE_PENDING), or its next message is locked */
    DELAYED_LOADS
};

struct schedule_heap {
    struct schedule **items;
    size_t count, capacity;
};

struct delayed_state {
    struct map_str exchanges;
    struct list schedules, runs;                 /* oldest first; the runs include the spilled ones */
    struct schedule_heap by_load[DELAYED_LOADS]; /* the schedules that hold messages, by their next one */
    uint64_t loose, in_runs, released;           /* messages */
    uint64_t sealable;                           /* schedules that have at least a page of loose messages */
    uint64_t last_run_number;
    struct pile saving;  /* See delayed_checkpoint.c. */
    struct recall locks; /* the IDs of prepared transactions, by the le64 serial numbers of the messages that they cancel */
    struct recurring_state recurring;
};

/* Functions without a comment implement core/part.h. */

/* Orders pointers to pending messages by their due_key. */
extern const struct heap_order scheduled_order;

void delayed_open(struct queue_machine *m);
void delayed_close(struct queue_machine *m);
/* Takes over a message that has its due time and its serial number. */
void delayed_insert(struct queue_machine *m, struct pending_message *d);
/* Returns the number of positions on a page of a new run. */
uint32_t delayed_page_size(const struct queue_machine *m);
/* Takes over a restored run, and copies its names. */
void delayed_insert_run(struct queue_machine *m, struct delayed_run *run);
/* Counts a delayed message that its schedule does not hold: an unrouted one, or any before SINCE_DELAYED_RUNS, when they
 * share the heap of the retries. Ignores all other messages. */
void delayed_count_outside(struct queue_machine *m, const struct pending_message *d, bool is_added);
/* Counts a delayed message that is routed and in memory. */
void delayed_count_routed(struct queue_machine *m, const struct pending_message *d, bool is_added);

/* Returns the key of the next message whose schedule is not paused. Its time is UINT64_MAX if there is none. */
struct due_key delayed_next(const struct queue_machine *m);
/* Removes that message, and hands it to the caller. `*run` is the number of its run, or 0. */
struct pending_message *delayed_release(struct queue_machine *m, uint64_t *run);
/* Returns whether the group has too many loose messages. */
bool delayed_must_seal(const struct queue_machine *m);
/* Turns a bounded number of the excess into runs. */
void delayed_seal(struct queue_machine *m);

/* Calls `each` for every loose message. */
typedef void scheduled_cb(void *arg, struct pending_message *d);
void delayed_each_loose(const struct queue_machine *m, scheduled_cb *each, void *arg);
/* Removes the messages whose serial numbers are in `range` as damaged, and returns their number. */
uint64_t delayed_discard(struct queue_machine *m, const struct content_range *range);
void delayed_list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg);
/* Removes the messages of a deleted exchange. Returns true if the heap of the retries has some too. */
bool delayed_forget(struct queue_machine *m, const struct command_forget *c);
static inline bool delayed_owner_is_deleted(uint64_t owner, const struct command_forget *c)
{
    return owner < c->below && owner != c->vhost_id;
}
bool delayed_check(const struct queue_machine *m, struct err *err);

/* --- delayed_keys.c --- */

bool delayed_keys_exist(const struct queue_machine *m);
void delayed_keys_encode(struct queue_machine *m, struct checkpoint *c);
void delayed_keys_restore(struct queue_machine *m, struct reader *r);
void delayed_keys_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);

/* --- delayed_checkpoint.c --- */

bool delayed_runs_exist(const struct queue_machine *m);
void delayed_runs_encode(struct queue_machine *m, struct checkpoint *c);
void delayed_runs_restore(struct queue_machine *m, struct reader *r);
void delayed_runs_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void delayed_checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f);

#endif
