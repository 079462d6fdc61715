/* The commands of the forwarding protocol (docs/internals/forwarding.md), from feature level 5 on. All are system commands, and
 * each is safe to repeat. Decoded slices borrow from the payload. Pure; any thread. */
#ifndef WARREN_NODE_QUEUE_FORWARD_COMMAND_H
#define WARREN_NODE_QUEUE_FORWARD_COMMAND_H

#include "node/queue/machine/command.h"

/* A lane's target is a queue ID, or this bit and a Raft group for the exchanges that store messages in that group. */
#define FORWARD_TO_EXCHANGES (UINT64_C(1) << 63)
/* These bits and a Raft group are the target of a control lane, from level 14 on. Its messages have no content. Their
 * details are the payload of a COMMAND_TRANSACTION, and the batch has that command instead of COMMAND_ENQUEUE. */
#define FORWARD_TO_CONTROL (UINT64_C(3) << 62)

static inline bool forward_target_is_control(uint64_t target)
{
    return target >= FORWARD_TO_CONTROL;
}

/* --- COMMAND_ROUTE: the source's leader decides what happens to the oldest unrouted message --- */

/* VERDICT_SET_ASIDE (from feature level 13 on) is VERDICT_RETRY for a damaged message that has already been routed. */
enum route_verdict { VERDICT_SEND, VERDICT_RETRY, VERDICT_DISCARD, VERDICT_SET_ASIDE };

struct command_route {
    uint64_t topology_index; /* of the topology that was asked */
    uint64_t number;         /* of the message */
    uint8_t verdict;
    uint64_t value;            /* VERDICT_RETRY: the delay in ms. VERDICT_DISCARD: enum removal_reason */
    struct slice destinations; /* VERDICT_SEND: at least one */
};

/* The last byte of the details of a queue. The last three need feature level 16, and are the only byte. */
enum forward_detail {
    FORWARD_DETAIL_NONE,
    FORWARD_DETAIL_WAITS,      /* The message was routed as an at-least-once dead letter. */
    FORWARD_DETAIL_RETURNED,   /* It could not be sent on, and returns to its parking queue unchanged. */
    FORWARD_DETAIL_PARKED = 16, /* Plus an enum parked_reason. The target is the parking queue of its source. */
    FORWARD_DETAIL_REFUSED = 128 /* The machine adds this to the previous one if that queue was full. */
};

struct forward_destination {
    uint64_t target;
    uint32_t group;
    struct slice details; /* what the sender needs besides the target; the machine reads only FORWARD_DETAIL_PARKED */
};

void command_route_encode(struct chunk_writer *w, const struct command_route *c);
/* Returns false if the payload or any destination is malformed. */
bool command_route_decode(struct slice payload, struct command_route *c);
void forward_destination_put(struct buf *destinations, const struct forward_destination *d);
/* Returns false at the end, and if `r` fails. */
bool forward_destination_next(struct reader *r, struct forward_destination *d);

/* --- COMMAND_FORWARD: consecutive messages of one lane, or of several equal ones, arrive in the target's group --- */

/* A source is a group's number, and above it a tag that differs for each recreation of the group. A target keeps the numbers
 * of different sources apart. */
enum { FORWARD_TAG_SHIFT = 16, FORWARD_GROUP_MASK = (1 << FORWARD_TAG_SHIFT) - 1 };

/* With both flags, a message also waits while a drop-head queue is full. Older versions see only ENQUEUE_WHOLE. */
enum { ENQUEUE_WAITS_ALWAYS = ENQUEUE_WHOLE | ENQUEUE_WAITS };

struct command_forward {
    uint32_t source;      /* Raft group */
    struct slice targets; /* le64 each; at least one */
    /* ENQUEUE commands as in a sparse chunk, with rising numbers. An empty batch only asks for the target's state. */
    struct slice batch;
};

/* The `code` of EFFECT_FORWARDED. FORWARD_DELIVERED is no reply: a consumer has received the message `number`. */
enum forward_status { FORWARD_TAKEN, FORWARD_REFUSED, FORWARD_MISSING, FORWARD_DELIVERED };

void command_forward_encode(struct chunk_writer *w, const struct command_forward *c);
bool command_forward_decode(struct slice payload, struct command_forward *c);
/* Reads the next command of a batch. Returns false at the end, and if `r` fails. */
bool forward_batch_next(struct reader *r, struct command *command);
/* The same for the batch of a control lane. */
bool forward_control_next(struct reader *r, struct command *command);

/* --- COMMAND_FORWARDED: the source records what a target has --- */

struct command_forwarded {
    uint64_t target;
    uint64_t number; /* the target has taken every message of the lane up to this one */
    bool deleted;    /* the target queue is deleted and will take no more */
    bool refused;    /* the target is a parking queue, and had no space for the next message; from level 16 on */
};

void command_forwarded_encode(struct chunk_writer *w, const struct command_forwarded *c);
bool command_forwarded_decode(struct slice payload, struct command_forwarded *c);

/* --- COMMAND_DELIVERED: the source records a FORWARD_DELIVERED --- */

void command_delivered_encode(struct chunk_writer *w, uint64_t number);
bool command_delivered_decode(struct slice payload, uint64_t *number);

#endif
