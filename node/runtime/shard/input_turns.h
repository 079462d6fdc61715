/* Bounds the memory of the messages that a shard's clients send without a reservation (client_memory.h), from their first
 * byte until they are committed. See docs/internals/decisions/0057-large-messages.md.
 *
 * While they hold little, every connection is read at once. Beyond that, bytes stay in the kernel until the rest of their
 * message is there too and it is their connection's turn. A turn is a single read, so a slow client cannot keep one. Acks,
 * heartbeats and other short input need no turn.
 *
 * Bytes that stay for long are stuck, for example behind an alarm. They delay further turns, and end them only when memory
 * is short. Consumers, and clients whose messages are committed meanwhile, have a lane of their own. So have the
 * clients that an alarm or a quota applies to.
 *
 * Thread: the shard's. No function fails. */
#ifndef WARREN_NODE_SHARD_INPUT_TURNS_H
#define WARREN_NODE_SHARD_INPUT_TURNS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

enum {
    INPUT_ASSURED_BYTES = 2 << 10, /* A connection may hold this much more than its last turn has left. */
    INPUT_FIRST_BYTES = 32 << 10,  /* of a turn at the start of a message */
    INPUT_TURN_BYTES = 256 << 10,  /* of any turn */
    INPUT_STUCK_MS = 500,
};

enum input_lane_id { INPUT_LANE_COMMON, INPUT_LANE_WORKING, INPUT_LANE_BLOCKED, INPUT_LANES };

/* What a connection holds. */
struct input_holding {
    size_t input_bytes;   /* of messages that are incomplete or wait */
    size_t missing_bytes; /* At least so many must arrive before the session can continue. */
    uint64_t uncommitted_bytes;
    bool has_alarm; /* of the cluster or of its vhost */
};

struct input_client;

/* How the turns see a connection. No function may call back into this module. */
struct input_client_ops {
    struct input_holding (*holding)(struct input_client *c);
    /* Returns true if the client may be about to acknowledge a message. */
    bool (*is_consuming)(struct input_client *c);
    /* Returns true if the client may wait for a reply before it sends the missing bytes. */
    bool (*may_interleave)(struct input_client *c);
    /* Returns the bytes that the kernel has. */
    size_t (*unread_bytes)(struct input_client *c);
    /* Reads the socket only once the kernel has so many bytes: 1 is normal, and SIZE_MAX is never. */
    void (*await)(struct input_client *c, size_t bytes);
    /* Frees the buffers that earlier messages have left. */
    void (*trim)(struct input_client *c);
};

struct input_turns {
    const struct input_client_ops *ops;
    uint64_t share_bytes; /* of each lane. The owner sets it. */
    struct input_lane {
        uint64_t held_bytes, fresh_bytes; /* The first includes the second, and the rest is stuck. */
        struct list waiters;
    } lanes[INPUT_LANES];
    struct list fresh, stuck; /* the clients that hold something or wait */
    uint64_t stuck_check_ms;
    unsigned client_count, waiter_count;
    uint32_t jam; /* It is odd while the common lane is jammed, and counts the changes. */
    uint64_t hurried_bytes; /* in this second; see input_client_hurry() */
    /* The owner sets these two. */
    bool is_memory_short;
    bool is_closed; /* Memory is short, and what is stuck cannot leave. */
};

/* A connection's part. */
struct input_client {
    struct input_turns *turns; /* NULL: it is exempt. */
    struct list link, waiter_link;
    uint64_t fresh_since_ms;
    uint32_t held_bytes, fresh_bytes;
    uint32_t granted_bytes;  /* The rest of its turn. */
    uint32_t assured_from;   /* The input that its last turn has left. */
    uint32_t buffered_bytes; /* The most input that it has held since its buffers were trimmed. */
    uint32_t unread_bytes;   /* What it waits to read, or what the kernel had at the last check. */
    uint32_t worked_in_jam;
    uint32_t readable_at_ms; /* the low bits of the time at which its socket was last readable */
    uint8_t lane;  /* enum input_lane_id */
    uint8_t state; /* enum input_state */
    bool has_begun, has_had_turn;
    /* In a jam, it has been slow to send a message that the kernel cannot hold, or of unknown size. Turns would collect
     * the parts of all such messages, so the owner reserves this one's memory instead, and then clears the flag. */
    bool needs_reservation;
};

enum input_state { INPUT_READS, INPUT_AWAITS_BYTES, INPUT_AWAITS_TURN };

/* `t` must be zeroed. It needs no closing. */
void input_turns_init(struct input_turns *t, const struct input_client_ops *ops);
/* Measures what the clients hold, and grants turns. Call it after the ports have sent their chunks, and at least every
 * INPUT_STUCK_MS while `waiter_count` is not 0. */
void input_turns_serve(struct input_turns *t, uint64_t now_ms);

/* Returns what all clients hold. */
static inline uint64_t input_turns_held_bytes(const struct input_turns *t)
{
    const struct input_lane *lanes = t->lanes;
    return lanes[INPUT_LANE_COMMON].held_bytes + lanes[INPUT_LANE_WORKING].held_bytes + lanes[INPUT_LANE_BLOCKED].held_bytes;
}

/* Returns true if clients hold so much that they take turns. */
static inline bool input_turns_apply(const struct input_turns *t)
{
    return input_turns_held_bytes(t) >= t->share_bytes / 4;
}

/* `c` must be zeroed, and stay in place until it is closed. The other functions also accept a zeroed one. */
void input_client_open(struct input_client *c, struct input_turns *t);
void input_client_close(struct input_client *c);
/* Returns how many bytes, up to `max`, may be read from a readable socket. With 0, it has called `await`.
 * `must_see_frames` asks for a short read at once, as a consumer gets it. */
size_t input_client_read_size(struct input_client *c, size_t max, bool must_see_frames, uint64_t now_ms);
/* Notes that the session has been given so many bytes. */
void input_client_note(struct input_client *c, size_t bytes, uint64_t now_ms);
/* Exempts a connection that has broken, whose last bytes must be read now or never. Does nothing if too many have broken. */
void input_client_hurry(struct input_client *c);
/* Lets the socket be read again. */
void input_client_end_wait(struct input_client *c);
/* Returns true if the client is not read although it may be sending, so that its silence means nothing. Call it when a
 * heartbeat may be due. */
bool input_client_is_unheard(struct input_client *c);

#endif
