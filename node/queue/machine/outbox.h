/* The source's side of the forwarding protocol (docs/internals/forwarding.md): messages whose targets are decided, in one FIFO
 * lane for each target. A message stays here until every target has taken it or is deleted.
 *
 * Thread: the machine's.  */
#ifndef WARREN_NODE_QUEUE_OUTBOX_H
#define WARREN_NODE_QUEUE_OUTBOX_H

#include "node/queue/machine/effect.h"
#include "node/queue/machine/forward_command.h"

struct queue_machine;

/* Adds an EFFECT_LANE for every lane. A new leader asks. */
void queue_machine_lanes(const struct queue_machine *m, struct effects *effects);

/* Returns the number of the first message in the target's lane that is above `after`, or 0 if there is none. */
uint64_t queue_machine_lane_after(const struct queue_machine *m, uint64_t target, uint64_t after);

/* Returns true if two lanes have the same messages, with the same details, above `after` and up to `last`. */
bool queue_machine_lanes_agree(const struct queue_machine *m, uint64_t target, uint64_t other, uint64_t after,
                               uint64_t last);

/* Returns the number of messages whose targets are not decided yet. */
uint64_t queue_machine_unrouted_count(const struct queue_machine *m);
/* Counts the messages that are on their way to `target` or may yet be routed there. With `copies`, only replayed ones.
 * Returns `enough` while that many messages are unrouted. */
uint64_t queue_machine_backlog_to(const struct queue_machine *m, uint64_t target, bool copies, uint64_t enough);
/* Returns `last` if a message up to that number may still be on its way to `target`, and otherwise 0. A `last` of 0 stands
 * for the newest number. */
uint64_t queue_machine_awaited_by(const struct queue_machine *m, uint64_t target, uint64_t last);

/* Adds an EFFECT_DEAD_LETTER for the first message in the target's lane whose number is above `after`, and sets
 * `details`, which is valid until the next apply. Returns false if there is no such message. */
bool queue_machine_lane_next(const struct queue_machine *m, uint64_t target, uint64_t after, struct effects *effects,
                             struct slice *details);

/* Returns whether other lanes also hold that message and the newest ones behind it, so that forwarding frees nothing.
 * The messages of a retry queue can wait behind a fan-out of the same Raft group. */
bool queue_machine_lane_fans_out(const struct queue_machine *m, uint64_t target, uint64_t after);

/* Returns the group's source for its FORWARD commands (forward_command.h). */
uint32_t queue_machine_forward_source(const struct queue_machine *m);

#endif
