/* What every protocol's connection does: input and output, WebSocket, the work budget, alarms, heartbeats and closing.
 *
 * A protocol's session begins with a struct conn, and provides a struct conn_protocol. The backend may reply, and so end
 * the connection, during any request. Nothing is therefore freed before session_destroy().
 *
 * Thread: the shard that accepted the connection. No function does I/O or fails. */
#ifndef WARREN_NODE_PROTOCOL_CONN_H
#define WARREN_NODE_PROTOCOL_CONN_H

#include <stdatomic.h>

#include "base/fifo.h"
#include "base/list.h"
#include "node/protocols/rules/access.h"
#include "node/protocols/websocket/websocket.h"
#include "node/queue/client/protocol.h"

enum {
    CONN_BUDGET_MS = 5,               /* of work on the input, after which the other connections come first */
    CONN_ALARM_BYTES_MAX = 256 << 10, /* of input, beyond which a memory alarm stops the reading */
    CONN_LOGIN_OUTPUT_MAX = 64 << 10, /* bytes of unread output before the login, beyond which the input waits */
    CONN_OUTPUT_MAX = 4 << 20,        /* the same after the login */
    CONN_DELIVERED_MAX = 64 << 20,    /* bytes of unread deliveries that do not count towards that */
    CONN_LEAVE_TIMEOUT_MS = 5000,     /* for the broker to clean up, before the client gets the last frame */
    CONN_FORCED_TIMEOUT_MS = 500,     /* the same when the node may be about to stop */
    CONN_REFUSED_LINGER_MS = 3000,    /* before a client that was refused loses its socket */
    CONN_AUTO_ACKS_MAX = 2048,        /* that wait for the socket, from which on deliveries pause */
};

enum conn_phase {
    CONN_LOGIN, /* The protocol ends this phase. The functions below begin the last three. */
    CONN_RUNNING,
    CONN_LEAVING,   /* `last_frame` waits until the broker has cleaned up, or for the delay after a failed login. */
    CONN_LINGERING, /* It has been sent, and the socket stays open for `linger_ms`. */
    CONN_CLOSED,
};

enum conn_step {
    CONN_ADVANCED,    /* The next step can follow at once. */
    CONN_WAITS,       /* A frame waits for an event. */
    CONN_NEEDS_INPUT, /* Nothing can be done before more bytes arrive. */
};

struct conn;
struct deliveries;

/* The functions of struct session_protocol that are the same for all sessions with a socket. */
#define CONN_SESSION_FUNCTIONS                                                        \
    .session.is_closing = conn_is_closing, .session.output_bytes = conn_output_bytes, \
    .session.pause_input = conn_pause_input, .session.drop_range = conn_drop_range
bool conn_is_closing(const struct session *s);
size_t conn_output_bytes(struct session *s);
void conn_pause_input(struct session *s, uint64_t until_ms);
bool conn_drop_range(struct session *s, uint16_t channel, uint32_t reader, uint64_t *offset);

struct conn_protocol {
    struct session_protocol session; /* The broker's events, and listings. */

    /* Does a small part of the work, usually one frame, and takes what is finished from `input`. The budget is checked
     * between steps. No pointer into the input stays valid after a step. */
    enum conn_step (*step)(struct conn *c, struct fifo *input);
    /* Closes the backend's channels. It is called once, when the connection ends. */
    void (*release)(struct conn *c);
    /* Frees what the protocol's part of the session owns. */
    void (*destroy)(struct conn *c);
    /* Does session_drop_range() for a protocol without stream readers. May be NULL. */
    bool (*drop_page)(struct session *s);
    /* Sends what has been collected during the turn. */
    void (*turn_end)(struct conn *c);
    /* The protocol's own timers in CONN_RUNNING. `tick` is also called when they are not due. */
    uint64_t (*deadline_ms)(const struct conn *c);
    void (*tick)(struct conn *c);
    /* Ends a connection whose login took too long or, if `is_silent`, whose client has missed its heartbeats. */
    void (*time_out)(struct conn *c, bool is_silent);

    /* Returns true if a request has been taken from the input, and its outcome has not been sent yet. That does not include
     * requests that wait for other clients, such as a long poll. It is only called in CONN_RUNNING. */
    bool (*owes_replies)(const struct conn *c);

    /* The remaining functions may be NULL. */

    /* Returns true if a whole message has been taken from the input, and waits to be routed. */
    bool (*holds_message)(const struct conn *c);
    /* Takes whole frames of a client that is gone without carrying them out. Returns true at the client's goodbye. */
    bool (*skim)(struct conn *c, struct fifo *input);
    /* Frames at most `size_max` bytes of a body from conn_put_body(), and returns how many. NULL: it needs no frames. */
    size_t (*put_body)(const struct conn *c, struct buf *out, uint16_t channel, struct slice body, size_t size_max);
    /* Returns the bytes that were taken from the input for partial messages and, while blocked, for transactions. */
    size_t (*unfinished_bytes)(const struct conn *c);
    void (*drained)(struct conn *c); /* The output has room for deliveries again. `turn_end` follows. */
    void (*written)(struct conn *c);
    /* Sends the automatic acknowledgements that have become due, now or soon. NULL: deliveries_flush() does it now. */
    void (*flush_auto_acks)(struct conn *c);
    void (*alarm_changed)(struct conn *c);
    void (*memory_wait_changed)(struct conn *c);
    void (*trim)(struct conn *c); /* Frees scratch space. */
    void (*set_tls)(struct conn *c, const struct session_tls *tls);

    struct slice heartbeat;
    uint32_t trim_ms;    /* How long an active connection keeps empty buffers. */
    bool reads_in_place; /* The input is not copied, and what has to wait normally stays with the caller. */
    bool never_repeats;  /* A message without acknowledgement is rather lost than sent twice. */
    bool ignores_pings;  /* A WebSocket's ping is no heartbeat. */
};

struct conn {
    struct session session;
    struct principal *principal;
    struct websocket *websocket; /* NULL: plain TCP. */
    atomic_uint *counted_in;     /* See conn_count(). */
    uint8_t phase;               /* enum conn_phase */

    struct fifo input;
    size_t left_with_caller; /* Bytes that session_input() will be given again. */
    bool has_work;           /* The last step did not ask for input, so the client's silence means nothing. */
    bool stalled;            /* The same, but the protocol may clear it when the awaited event has come. */
    bool gathers;            /* Set with `reads_in_place` while a frame is too large to stay with the caller. */
    bool deaf;               /* The input is discarded. */
    bool hung_up, skims;     /* See session_hang_up(). */
    bool memory_is_low;
    bool waits_for_memory; /* See conn_note_memory_wait(). */
    bool blocked;      /* The input waits for the end of the alarm. */
    bool has_met_alarm; /* The alarm blocks only some queues, and a message to one of them has been read already. */
    const char *alarm; /* Its reason; NULL: there is none. */

    size_t expected_bytes;     /* See conn_expect(). */
    bool has_finished_message; /* They have fallen since the shard cleared this. */

    struct buf output; /* The protocol appends its frames here. */
    struct buf front;  /* What the socket has been given. */
    struct list large; /* What comes between the two. */
    size_t large_bytes;
    size_t output_allowance; /* Bytes of deliveries that do not count towards CONN_OUTPUT_MAX. */
    size_t late_reply_bytes; /* Of replies that were not written at once. The shard takes them for its memory account. */
    /* A position counts the bytes of output since the connection began. It counts a large body without its frames. */
    uint64_t front_end;    /* The position that follows `front`. */
    uint64_t reframed_end; /* Before this position, `front` may have more bytes than the positions say. */
    uint64_t cut_at;       /* See conn_output_cut(); 0: there is no cut. */

    struct fifo auto_acks;
    uint32_t auto_ack_count;
    uint32_t socket_bytes; /* At most so many have left `front`, but have not reached the kernel. The shard sets it. */
    bool sends_from_pool;  /* The shard sets it if it uses conn_output_sequel(). */

    uint64_t now_ms, received_ms, sent_ms;
    uint64_t beat_ms, silence_ms; /* The longest silence of the server, and of the client; 0: no limit. */
    uint64_t phase_ends_ms;       /* The deadline of every phase but CONN_RUNNING. */
    uint64_t paused_until_ms;     /* See session_pause_input(). */
    uint64_t trim_at_ms;          /* 0: never. */

    struct conn_planned_close { /* Optional; the shard sets it. See conn_defers_close(). */
        void (*begin)(void *arg, const char *reason);
        void *arg;
    } planned_close;

    struct buf last_frame;
    uint32_t linger_ms;
    unsigned partings;    /* Outstanding calls of session_parted(). */
    bool awaits_partings; /* The last of them ends CONN_LEAVING. */
    char *ended;          /* See conn_note_end(). */
    uint64_t received_frames, sent_frames;
};

static inline struct conn *conn_of(const struct session *session)
{
    return (struct conn *)session;
}

static inline const struct conn_protocol *conn_protocol_of(const struct conn *c)
{
    return (const struct conn_protocol *)c->session.protocol;
}

/* --- Lifecycle and timers --- */

/* `c` must be the start of a zeroed allocation, which also holds the initialised `principal`. session_destroy() frees
 * both. `websocket` may be NULL. */
void conn_init(struct conn *c, const struct conn_protocol *protocol, struct principal *principal,
               const struct websocket_settings *websocket, uint32_t login_timeout_ms, uint64_t now_ms);
/* Counts the connection until it ends. Returns false if that exceeds `max`; 0 is no limit. It may be repeated. */
bool conn_count(struct conn *c, atomic_uint *connections, uint32_t max);
/* Fills in the members of `info` that do not depend on the protocol, and leaves the others. */
void conn_describe(const struct conn *c, struct session_info *info);
/* For struct session_protocol: calls session_close() if the user has lost access. */
void conn_registry_changed(struct session *session, uint64_t now_ms);
/* Call it before closing a session that has lost its access. Returns true if the shard first lets the outstanding replies
 * through. It reads nothing more meanwhile, and then calls session_registry_changed() again. */
bool conn_defers_close(struct conn *c, const char *reason);

/* Returns the earlier of a deadline and a timer, which is 0 if it is not running. */
static inline uint64_t conn_earlier(uint64_t deadline_ms, uint64_t timer_ms)
{
    return timer_ms && timer_ms < deadline_ms ? timer_ms : deadline_ms;
}

static inline bool conn_is_due(const struct conn *c, uint64_t timer_ms)
{
    return timer_ms && c->now_ms >= timer_ms;
}

/* --- Input --- */

/* Asks for a step although no input has arrived. Not for `reads_in_place`. */
static inline void conn_wake(struct conn *c)
{
    c->has_work = c->stalled = true;
}

/* Returns true if the message in hand has to wait for the end of an alarm. */
static inline bool conn_blocks_publish(struct conn *c)
{
    if (c->alarm) c->blocked = true;
    return c->alarm != NULL;
}

/* Notes the full size of the messages or the frame that have begun to arrive, as far as it is known. The shard claims
 * their memory before it reads on. */
static inline void conn_expect(struct conn *c, size_t bytes)
{
    c->has_finished_message |= bytes < c->expected_bytes;
    c->expected_bytes = bytes;
}

/* Frees the memory of the input that holds no data. Do not call it during a step. */
void conn_trim_input(struct conn *c);

/* Returns the size of what has been received but cannot be published during an alarm. Closing frees it. */
size_t conn_unfinished_bytes(const struct conn *c);
/* Shorter waits are part of flow control, and some client libraries refuse to publish after connection.blocked. */
enum { CONN_MEMORY_NOTICE_MS = 1000 };
/* Notes that the connection is not read for lack of memory, or with false that it is read again. The client is told, if its
 * protocol can say that. */
void conn_note_memory_wait(struct conn *c, bool waits);

/* --- Output --- */

/* Returns the number of bytes that the client has not been sent yet. */
static inline size_t conn_output_size(const struct conn *c)
{
    return c->front.size + c->large_bytes + c->output.size;
}

/* Returns the position of the next byte that is appended to the output. */
static inline uint64_t conn_output_end(const struct conn *c)
{
    return c->front_end + c->large_bytes + c->output.size;
}

/* Returns true if the next frame has to wait, because the client does not read its replies. */
static inline bool conn_output_is_full(const struct conn *c)
{
    size_t size = conn_output_size(c);
    return size >= CONN_LOGIN_OUTPUT_MAX && (c->phase == CONN_LOGIN || size >= CONN_OUTPUT_MAX + c->output_allowance);
}

/* Returns the size of the output at which deliveries pause. */
static inline size_t conn_high_water(const struct conn *c)
{
    size_t configured = c->principal->settings->output_high_water, own = c->session.account.high_water;
    return own && own < configured ? own : configured;
}

/* Returns true if a body belongs in the shard's pool, instead of being copied to the output. */
static inline bool conn_is_large(struct slice body)
{
    return body.size > OUTPUT_COPIED_MAX;
}

/* Returns a hold on the large body of a delivery from a queue, a stream or a browser. */
struct output_hold conn_hold_body(struct conn *c, const struct session_delivery *d, struct slice body);
/* Returns true while the output is below its high water mark and CONN_AUTO_ACKS_MAX. It also serves struct session_protocol. */
bool conn_wants_deliveries(const struct session *session);
/* Completes the frame that was appended to `output` from `start` on. */
void conn_emit(struct conn *c, size_t start);
/* Follows conn_emit() for a frame that holds a whole delivery of any size. */
void conn_delivered(struct conn *c);
/* Sends a body after the present output, without copying it at once. Takes over the hold. */
void conn_put_body(struct conn *c, uint16_t channel, struct output_hold body);
/* Like conn_emit(), for a frame that continues with `body` and `trailer`, which is ASCII. Takes over the hold. */
void conn_emit_with_body(struct conn *c, size_t start, struct output_hold body, struct slice trailer);
/* Returns bytes of a large body that follow those of session_output(), and that can be sent with them without a copy. There
 * may be none. They are valid until the session is next called. */
struct slice conn_output_sequel(struct conn *c);
/* Notes that all of session_output() and then `size` bytes of the sequel have been sent. */
void conn_output_sequel_sent(struct conn *c, size_t size);
/* Discards the output and frees its memory. */
void conn_output_close(struct conn *c);
/* Returns the first position that conn_output_cut() accepts. */
uint64_t conn_output_earliest_cut(const struct conn *c);
/* Discards the output from the start of a frame on, and all that is added later, until `cut_at` is cleared. */
void conn_output_cut(struct conn *c, uint64_t position);

/* --- Automatic acknowledgements --- */

/* Acknowledges the delivery that was appended since the position `start`, once the kernel has all of it. */
void conn_auto_ack(struct conn *c, struct deliveries *deliveries, uint32_t group, uint64_t dseq, uint64_t start);
/* Sends the acknowledgements that are due. session_written() calls it, and so must whoever writes without that. */
void conn_acknowledge_sent(struct conn *c);
/* Ends the waiting for a channel that closes while the client goes on reading. Call it before the channel's last
 * deliveries_flush(). */
void conn_finish_auto_acks(struct conn *c, const struct deliveries *deliveries);
/* Ends the output for a client that has asked for the close and reads on. Returns true until the kernel has the messages that
 * cannot be withdrawn, which the client would otherwise get twice. Only the last frame can follow. */
bool conn_sends_last_messages(struct conn *c);
/* Takes the messages that wait for their acknowledgement out of the output, and returns them to their queues with the
 * next deliveries_flush(). The connection must end. The replies behind them are discarded too, unless the client has
 * asked for the close: it would take the last frame to mean that none of its requests has failed. */
void conn_withdraw_unsent(struct conn *c, bool is_orderly);

/* --- Closing. Set `last_frame` and `linger_ms` first, if the protocol needs them. --- */

/* Returns true if closing the connection now would leave a request unanswered that has arrived whole. Requests that an
 * alarm blocks do not count, because they have had no effect. */
bool conn_owes_replies(const struct conn *c);
/* Keeps the first line of the first reason for the log. An orderly end has none. */
void conn_note_end(struct conn *c, const char *reason);
/* Ends an open connection. The last frame waits up to `timeout_ms` until unacknowledged messages are back in their
 * queues and exclusive queues are deleted, because clients reconnect at once and rely on both. */
void conn_leave(struct conn *c, uint32_t timeout_ms);
/* Ends an open connection, and sends the last frame after exactly `delay_ms`, which may be 0. */
void conn_leave_after(struct conn *c, uint32_t delay_ms);
/* The same for a client that is refused. Its socket stays open and unheard for a while, to slow it down. */
void conn_refuse(struct conn *c, const char *reason, uint32_t delay_ms);
/* Closes at once, in any phase. An open connection counts as lost. `reason` may be empty. */
void conn_drop(struct conn *c, const char *reason);
/* Ends CONN_LEAVING. */
void conn_send_last_frame(struct conn *c);
/* For struct session_protocol. */
void conn_parted(struct session *session, uint16_t channel);
void conn_close_progressed(struct session *session, uint16_t channel, uint64_t now_ms);

#endif
