/* The source's side of the forwarding protocol (docs/internals/forwarding.md): messages whose targets are decided, in one FIFO
 * lane for each target. A message stays here until every target has taken it or is deleted.
 *
 * Thread: the machine's. Lifetime: outbox_init(), then outbox_clear() any number of times. */
#ifndef WARREN_NODE_QUEUE_OUTBOX_H
#define WARREN_NODE_QUEUE_OUTBOX_H

#include "base/list.h"
#include "base/map.h"
#include "node/queue/machine/effect.h"
#include "node/queue/machine/forward_command.h"

struct checkpoint;
struct dead_letter_record;
struct queue_machine;

struct lane_item {
    struct dead_letter_record *record;
    struct slice details; /* owned: forward_destination.details */
};

/* A lane exists only while it has items. Their numbers rise. */
struct lane {
    uint64_t target;
    uint32_t group;
    struct lane_item *items; /* circular */
    size_t capacity;
    uint64_t head, end;
    uint64_t copies;  /* items that a replay has made */
    struct list link; /* outbox.lane_order */
};

struct outbox {
    struct list routed;     /* struct dead_letter_record, with rising numbers */
    struct map_u64 lanes;   /* by target */
    struct list lane_order; /* as they were created, which is the same on every replica */
};

void outbox_init(struct outbox *o);
void outbox_clear(struct queue_machine *m);

/* Apply COMMAND_ROUTE and COMMAND_FORWARDED. `effects` is NULL on followers. */
void outbox_route(struct queue_machine *m, const struct command *command, struct effects *effects);
void outbox_forwarded(struct queue_machine *m, const struct command *command, struct effects *effects);

void outbox_encode(struct queue_machine *m, struct checkpoint *c);
void outbox_restore(struct queue_machine *m, struct reader *r); /* fails `r` if the bytes are damaged */
void outbox_digest(const struct outbox *o, struct buf *b, struct fiber *f);
bool outbox_check(const struct outbox *o, struct err *err);

/* --- what the leader reads --- */

/* Adds an EFFECT_LANE for every lane. A new leader asks. */
void queue_machine_lanes(const struct queue_machine *m, struct effects *effects);

/* Returns the number of the first message in the target's lane that is above `after`, or 0 if there is none. */
uint64_t queue_machine_lane_after(const struct queue_machine *m, uint64_t target, uint64_t after);

/* Returns true if two lanes have the same messages, with the same details, above `after` and up to `last`. */
bool queue_machine_lanes_agree(const struct queue_machine *m, uint64_t target, uint64_t other, uint64_t after,
                               uint64_t last);

/* Counts the messages that are on their way to `target` or may yet be routed there. With `copies`, only replayed ones.
 * Returns `enough` while that many messages are unrouted. */
uint64_t queue_machine_backlog_to(const struct queue_machine *m, uint64_t target, bool copies, uint64_t enough);

/* Adds an EFFECT_DEAD_LETTER for the first message in the target's lane whose number is above `after`, and sets
 * `details`, which is valid until the next apply. Returns false if there is no such message. */
bool queue_machine_lane_next(const struct queue_machine *m, uint64_t target, uint64_t after, struct effects *effects,
                             struct slice *details);

/* Returns the message at a position from the lane's `head` up to its `end`. */
const struct dead_letter_record *lane_record(const struct lane *lane, uint64_t position);

#endif
