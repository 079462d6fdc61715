/* Keeps pending messages on disk while their targets are stuck (docs/internals/decisions/0056-spilled-messages.md).
 *
 * When a group has many routed messages or many retries, those of one class are spilled: they become a run
 * (delayed_run.h). They keep their numbers, and still count as pending. A lane loads its spilled messages again when it
 * reaches them, and a retry leaves its run when it is due. Entries do both, so all replicas have the same runs.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_SPILL_H
#define WARREN_NODE_QUEUE_FORWARDING_SPILL_H

#include "node/queue/machine/forwarding/delayed_run.h"
#include "node/queue/machine/forwarding/progress.h"

struct lane;

/* These numbers of messages are replicated behaviour. The simulator scales them with queue_bounds.due_per_entry. */
enum {
    SPILL_STEP = 8192,          /* A group spills when it has gained so many routed messages, or retries. */
    SPILL_RUN_MIN = 32,         /* A smaller class stays in memory. */
    SPILL_HEADS = 4096,         /* The lanes of a group divide these among their heads, which stay in memory. */
    SPILL_LOAD_MIN = 128,       /* A lane loads so many more than its share of those. */
    SPILL_UNROUTED_MAX = 16384, /* Spilled retries wait while the group has so many unrouted messages. */
};

/* What the messages of a spilled run have in common. */
struct spill_class {
    struct buf encoded;
    struct slice destinations;      /* within `encoded`: the lanes that lack them; empty for retries */
    struct buf target_ids;          /* le64 for each of those lanes */
    struct pending_message *sample; /* It has no content. */
};

struct spill_state {
    uint64_t routed, retries;             /* messages in runs */
    uint64_t routed_floor, retries_floor; /* the fewest that were in memory since the last spill */
    struct delayed_run **retry_runs;      /* a heap */
    size_t retry_run_count, retry_run_capacity;
    struct progress_table targets, sources; /* empty unless the group has a backlog */
    uint64_t charged_bytes;                 /* of annotations and classes; local to the replica */
};

/* Returns one of the numbers above for this machine. It is never 0. */
static inline uint32_t spill_scaled(const struct queue_machine *m, uint32_t messages)
{
    return (uint32_t)(((uint64_t)bound_or(m->bounds.due_per_entry, SPILL_STEP) * messages + SPILL_STEP - 1) /
                      SPILL_STEP);
}

/* The key of a routed message holds its trace position and its number, and only the number orders the run. */
static inline bool run_is_routed(const struct delayed_run *run)
{
    return run->spilled && run->spilled->destinations.size;
}

/* --- spill_run.c --- */

/* Returns whether runs can hold the message. */
bool spill_accepts(const struct pending_message *d);
/* Appends the class of a message, up to its destinations. */
void spill_class_encode(const struct pending_message *d, struct buf *b);
/* Gives a run its class and its names. Returns false if the bytes are damaged, or name a lane that does not exist. */
bool spill_class_decode(const struct queue_machine *m, struct delayed_run *run, struct slice encoded);
/* Frees a class, which may be NULL. */
void spill_class_destroy(struct queue_machine *m, struct spill_class *c);
/* Charges a restored class to the owner of its messages (core/owners.h). */
void spill_class_charge(struct queue_machine *m, const struct spill_class *c);
/* Returns a new message of the class, without content. */
struct pending_message *spill_class_instantiate(const struct spill_class *c);

/* Takes over a run whose messages are counted as pending already. */
void spill_add_run(struct queue_machine *m, struct delayed_run *run);
/* Returns the key of the next spilled retry. Its time is UINT64_MAX if there is none. */
struct due_key spill_next_retry(const struct queue_machine *m);
/* Removes that retry, and hands it to the caller. `*run` is the number of its run. */
struct pending_message *spill_release_retry(struct queue_machine *m, uint64_t *run);
/* Loads the oldest spilled messages of a lane, which must have some, into all lanes that lack them. */
void spill_load(struct queue_machine *m, struct lane *lane, struct effects *effects);
/* Removes the spilled messages in `range` as damaged, and returns their number. */
uint64_t spill_discard(struct queue_machine *m, const struct content_range *range);
/* Frees all spilled runs. */
void spill_close(struct queue_machine *m);

/* --- spill.c --- */

/* Returns whether the group has too many routed messages or retries in memory. */
bool spill_is_due(const struct queue_machine *m);
/* Spills them if so. */
void spill_if_due(struct queue_machine *m);
/* Call it when routed messages or retries have left the memory. */
void spill_lower_floors(struct queue_machine *m);
/* Call it when the target has taken the message, and the message has left that lane. */
void spill_note_taken(struct queue_machine *m, uint64_t target, const struct pending_message *d);
/* Returns the lane's part of SPILL_HEADS if they are divided into `parts`. A lane that moves gets more. */
uint64_t spill_share_of(const struct queue_machine *m, const struct lane *lane, uint64_t parts);
/* Counts `bytes` of memory, and their copies in manifests, until the message is destroyed. */
void spill_charge(struct queue_machine *m, struct pending_message *d, size_t bytes);
/* These implement a block of core/part.h. */
bool spill_floors_exist(const struct queue_machine *m);
void spill_floors_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
void spill_floors_restore(struct queue_machine *m, struct reader *r);

#endif
