/* How a queue passes from one Raft group to another (docs/internals/decisions/0066-moving-queues.md), from feature level
 * 15 on.
 *
 *     source:  serving -- DEPART --> frozen ------------------- RELEASE --> departed -- FORGET -->
 *     target:                           '-- ARRIVE --> serving ------------------------ FORGET -->
 *
 * From DEPART to FORGET, the source applies no chunk that names the queue, so the commands stay with their ports, which
 * redirect them (node/queue/port/redirect.h). Consumers and their deliveries arrive in a *stand-in*, a port that gets no
 * new deliveries, until the channel takes them over.
 *
 * Thread: the machine's. Decoded slices borrow from their input. */
#ifndef WARREN_NODE_QUEUE_HANDOVER_H
#define WARREN_NODE_QUEUE_HANDOVER_H

#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"
#include "router/handover.h"

struct queue_machine;

/* --- COMMAND_HANDOVER --- */

enum handover_op {
    /* From the system. Each is safe to repeat. */
    HANDOVER_OP_DEPART = 1, /* Freezes the queue, unless there is an obstacle. `value` is the target group. */
    /* Creates the queue from `data`, which queue_machine_encode_departure() has written. `value` is the record's `successor`. */
    HANDOVER_OP_ARRIVE,
    HANDOVER_OP_RELEASE,    /* Drops the frozen queue. */
    HANDOVER_OP_FORGET,     /* Drops the record of the handover. Consumers that have not followed are cancelled. */
    HANDOVER_OP_UNBLOCK,    /* The port `value` has redirected its commands, so its chunks may be applied again. */
    /* From a port. It takes over from the stand-in of its channel's port `value`. `data` is a struct takeover. */
    HANDOVER_OP_TAKE_OVER,
};

struct command_handover {
    uint8_t op;
    uint64_t queue, serial, value;
    struct slice data;
};

/* The messages at `places` get consecutive delivery numbers from `first_dseq` on, even if they are no longer there. The
 * stand-in's other messages have not reached the client, and are ready again. */
struct takeover {
    uint64_t first_dseq;
    struct slice consumers; /* le32 IDs */
    struct slice places;    /* le64 each, as in dedup_place() */
};

/* Appends the command. */
void command_handover_encode(struct chunk_writer *w, const struct command_handover *c);
/* The decoders return false if the bytes are malformed. */
bool command_handover_decode(struct slice payload, struct command_handover *c);
void takeover_encode(struct buf *b, const struct takeover *t);
bool takeover_decode(struct slice data, struct takeover *t);

/* Returns the le64 IDs of the queues that a port's command names. They are empty for most types, and for malformed ones. */
struct slice command_named_queues(const struct command *command);

/* --- EFFECT_HANDOVER: its `text` lists the group's departures --- */

/* Its `code`: the state of the port after its command `number`. */
enum { NOTICE_IS_HOLDING = 1, NOTICE_IS_REFUSING = 2 };

struct departure_notice {
    uint64_t queue, serial;
    uint32_t target;
    /* What this port had of the queue. Unless both are empty, the port is blocked until HANDOVER_OP_UNBLOCK. */
    struct slice consumers;  /* le32 IDs */
    struct slice deliveries; /* le64 dseq and le64 place of each, by rising dseq */
};

void departure_notice_put(struct buf *b, const struct departure_notice *notice);
/* Returns false at the end, or if the bytes are malformed. */
bool departure_notice_next(struct reader *r, struct departure_notice *notice);

/* --- For the leader --- */

struct handover_status {
    uint64_t queue, serial;
    uint32_t target; /* 0: The queue has arrived in this group. */
    bool has_queue;
    uint64_t at_ms; /* the elapsed time of the departure or arrival */
    uint64_t successor; /* of an arrival: the generation that the source gets if it is recreated; 0 below level 16 */
};

/* These return false if the group has no such record. Positions count from 0, and are valid until the next entry. */
bool queue_machine_handover(const struct queue_machine *m, uint64_t queue, struct handover_status *status);
bool queue_machine_handover_at(const struct queue_machine *m, size_t position, struct handover_status *status);

/* Returns true if the queue has an obstacle that does not pass by itself. It takes little time. */
bool queue_machine_has_lasting_obstacle(struct queue_machine *m, uint64_t queue);
/* Returns why the queue cannot depart now. If it can, or is frozen, sets the size of its messages from their index. */
enum handover_obstacle queue_machine_departure_obstacle(struct queue_machine *m, uint64_t queue, uint64_t *bytes);

/* Supplies the content that `message` names in `content` or `location`, with its place plus 1 in `number`. Returns false
 * if it is not in memory yet. */
typedef bool departure_content_cb(void *arg, const struct effect *message, struct slice *content);
/* Appends the state of a frozen queue, as of the elapsed time `now_ms`. Asks for every content, and returns false if one
 * was missing or the index is unreadable. The bytes are then of no use. */
bool queue_machine_encode_departure(struct queue_machine *m, uint64_t queue, uint64_t now_ms, departure_content_cb *get,
                                    void *arg, struct buf *b);

#endif
