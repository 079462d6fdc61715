/* Effects: what a machine asks the outside to do after an apply. Plain data in one growing array per group and turn;
 * carried out by the leader only. Each is safe to repeat, and whoever waits for one asks again (HELLO).
 *
 * Ownership: parts in effects borrow from the machine's messages; the list holds one reference per distinct blob
 * (effects_add_* takes it), dropped by effects_clear(). Thread: the group's shard. */
#ifndef WARREN_NODE_QUEUE_EFFECT_H
#define WARREN_NODE_QUEUE_EFFECT_H

#include "base/blob.h"
#include "base/slice.h"
#include "node/queue/machine/reply.h"
#include "replication/store/store.h"

enum effect_type {
    EFFECT_APPLIED = 1, /* port: every command up to `number` was applied; `code`: APPLIED_CLOSE if it is the end */
    EFFECT_REFUSED,     /* port: the publish `number` was refused (overflow, queue gone); comes before its APPLIED */
    EFFECT_DELIVER,     /* port: a message for a consumer (or a get: consumer 0) */
    EFFECT_REPLY,       /* port: the reply to command `number`; `queue`: a declare met this one, which is about to go */
    EFFECT_CANCELLED,   /* port: this consumer is gone because its queue is, or held a message for too long */
    EFFECT_RESYNC,      /* port: a chunk did not follow; send again from `number` + 1 */
    EFFECT_GONE,        /* port: the group does not know this port (any more) */
    EFFECT_SETTLED,     /* port: of its deliveries up to `number` those up to `dseq` that are not settled follow */
    EFFECT_DEAD_LETTER, /* broker: publish this to the queue's dead-letter exchange, then COMMAND_DEAD_LETTERED */
    EFFECT_QUEUE_UNUSED, /* broker: an auto-delete queue lost its last consumer, or x-expires ran out:
                            delete it */
    EFFECT_TOPOLOGY,     /* Nothing emits it. It keeps its number, because mail carries the numbers that follow. */
    EFFECT_ACTIVATE, /* port: reader `consumer` of a team (team.h) is active from here on (code 1), or is to stop (0) */
    /* The forwarding protocol (forward_command.h), from level 5 on */
    EFFECT_FORWARDED, /* source group: target `queue` has its messages up to `number` */
    EFFECT_LANE,      /* broker: the lane to target `queue` has messages */
    EFFECT_UNROUTED,  /* broker: a message was routed, and more are unrouted */
    /* From level 11 on. To a port: the state of a consumer with credit (credit.h) after the port's delivery `dseq`.
     * `number`: its last complete request, `code`: CREDIT_ flags. */
    EFFECT_CREDIT,
    /* From level 13 on. To a port, before its EFFECT_APPLIED: the result of the COMMAND_PARTITION `number`. */
    EFFECT_APPENDED,
    /* From level 14 on. To a port: its next message needs a window of `number` bytes (window.h). */
    EFFECT_WINDOW,
    /* From level 15 on. To a port, first in the reply to its HELLO: queues have departed (handover.h). Without a port, it
     * tells the leader that a queue has been frozen or has arrived. */
    EFFECT_HANDOVER,
};

/* The `code` of EFFECT_DELIVER: the ack frees a deduplication key that a publish may need, so do not defer it. */
enum { DELIVER_ACK_AT_ONCE = 1 };
/* In place of the timeout of EFFECT_CANCELLED: the consumer's annotations were refused. As after a timeout, the queue has
 * taken its deliveries back. */
#define CANCELLED_FOR_ANNOTATIONS UINT64_MAX
/* Also in that `code`, with ATTACH_CREDIT or ATTACH_TIME_LEFT only: the message expires. */
enum { DELIVER_EXPIRES = 2 };

enum { CREDIT_SINGLE_ACTIVE = 1, CREDIT_ACTIVE = 2 };

enum { APPLIED_CLOSE = 1 };

enum reply_code {
    REPLY_OK = 0,
    REPLY_EMPTY,     /* get: nothing ready */
    REPLY_NOT_FOUND, /* no such queue in the group */
    REPLY_EXCLUSIVE, /* attach: an exclusive consumer holds the queue, or others are there */
    REPLY_IN_USE,    /* delete if-unused */
    REPLY_NOT_EMPTY, /* delete if-empty */
    REPLY_INVALID,   /* bytes that are no command: only a peer's fault */
    REPLY_REFUSED,   /* topology: `text` says why */
};

/* These are also the first kinds of pending messages. The others are in pending_kind.h. */
enum dead_letter_reason {
    DEAD_REJECTED = 0,
    DEAD_EXPIRED = 1,
    DEAD_MAXLEN = 2,
    DEAD_DELIVERY_LIMIT = 3,
};

/* The hash of the filter that a copy is for, and the seconds until it expires; 0: never. */
static inline uint64_t mqtt_copy_value(uint32_t filter, uint32_t left_s)
{
    return (uint64_t)filter << 32 | left_s;
}

static inline uint32_t mqtt_copy_filter(uint64_t value)
{
    return (uint32_t)(value >> 32);
}

static inline uint32_t mqtt_copy_left_s(uint64_t value)
{
    return (uint32_t)value;
}

/* Which question it is, and when the next one comes. */
enum { HALF_QUESTION_BITS = 16 };
static inline uint64_t half_question(uint32_t asked, uint64_t after_ms)
{
    return after_ms << HALF_QUESTION_BITS | asked;
}

/* Set in the place of a delivery if its queue is older than feature level 6, and its message is not. Such a message gets a
 * deduplication key with the cluster's ID, while older ones keep the keys that they may have been sent with. */
#define DELIVER_PLACE_AFTER_UPGRADE ((uint64_t)1 << 55)

struct effect {
    uint8_t type; /* enum effect_type */
    uint8_t code; /* enum reply_code, or a kind of pending_kind.h */
    bool redelivered; /* dead letter: pending_message.was_queued */
    bool with_acks;   /* dead letter: pending_message.with_acks */
    uint32_t consumer;
    uint64_t port;
    uint64_t number; /* command number, dead-letter number, topology index; deliver: the message's place in its queue */
    // clang-format off
    union { uint64_t dseq, append_ms /* EFFECT_APPENDED: as in struct partition_result */; };
    uint64_t queue;
    union { /* by `type` */
        uint64_t encoded[2];       /* Mail carries the members below as these two numbers. */
        union reply_result result; /* EFFECT_REPLY */
        struct { union { uint64_t ready_left, expires_in_ms /* DELIVER_EXPIRES */; }; uint64_t delivery_count; } deliver;
        struct { uint64_t timeout_ms; } cancelled;  /* 0 unless it held a message for too long */
        struct { uint64_t details, owner; } pending; /* EFFECT_DEAD_LETTER: as in struct pending_message */
        struct { uint64_t last_port; } unused;      /* that had a consumer; 0 after x-expires */
        struct { uint64_t batch_end, target /* after an empty batch: target_state.h */; } forwarded;
        struct { uint64_t group; } lane;
        struct { uint64_t ready, delivered; } credit;
        struct { uint64_t offset, first; } appended; /* as in struct partition_result */
        struct { uint64_t bytes, ms; } query_item;   /* These two have no type (node/queue/mail/stream_mail.h). */
        struct { uint64_t first, next; } query_result;
    };
    // clang-format on
    struct part content;      /* deliver, dead letter: encoded content; .blob NULL: it lies in a segment ... */
    struct location location; /* ... here. topology: content is the command's bytes */
    uint32_t annotations;     /* dead letter: so many bytes at the end of `text` are its annotations (annotations.h) */
    struct slice text;        /* reply, dead letter; deliver: its annotations. Borrowed until effects_clear() */
};

struct effects {
    struct effect *items;
    size_t count;
    size_t capacity;
    struct blob **blobs; /* one reference each */
    size_t blob_count;
    size_t blob_capacity;
};

void effects_init(struct effects *e);
void effects_clear(struct effects *e); /* keeps the arrays, unless they are large */
void effects_close(struct effects *e);
struct effect *effects_add(struct effects *e, uint8_t type, uint64_t port); /* zeroed; valid until the next add */
void effects_hold(struct effects *e, struct blob *blob);                    /* keeps the blob alive until clear */
struct slice effects_text(struct effects *e, struct slice text);            /* copies; alive until clear */

#endif
