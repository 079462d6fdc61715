/* Inside node/protocols/amqp/session only: the connection.
 *
 * It is a chain of phases (handshake.c), then a set of channels (channel_internal.h). */
#ifndef WARREN_NODE_SESSION_INTERNAL_H
#define WARREN_NODE_SESSION_INTERNAL_H

#include <stdio.h>

#include "base/list.h"
#include "base/mem.h"
#include "node/formats/amqp/frame.h"
#include "node/formats/amqp/link_extension.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp/session/session.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/rules/counts.h"
#include "node/protocols/rules/declare.h"

struct channel;

enum {
    SESSION_INITIAL_FRAME_MAX = 4096, /* bytes, before tune-ok; if the settings do not say */
    SESSION_CLOSE_TIMEOUT_MS = 30000, /* for the client's close-ok */
    SESSION_IDLE_MS = 5000,           /* for which a connection keeps empty buffers */
    SESSION_TEXT_SIZE = 1024,         /* of a reply text before it is cut to a short string */
    SESSION_LARGE_MIN = 1 << 20,      /* bytes of a body that is not copied from where it is gathered */
};

/* What the client is to send next. */
enum handshake { PHASE_HEADER, PHASE_START, PHASE_TUNE, PHASE_OPEN, PHASE_OPENED };

/* The sums of a connection's closed channels. Most connections have none, so they are allocated on demand. */
struct closed_channels {
    struct session_stats stats;
    struct counts counts; /* only of exchanges */
};

struct amqp_session {
    struct conn conn; /* first: how others know it */
    const struct session_settings *settings;
    const struct backend *backend;
    struct principal principal;
    uint8_t handshake;  /* enum handshake */
    bool out_of_step;   /* the client's bytes are no frames any more; only a close-ok is listened for */
    bool cancel_notify; /* the client's capabilities */
    bool hears_blocked;
    bool offers_links;           /* connection.open-ok had AMQP_LINK_EXTENSION */
    bool is_foreign_shovel;      /* It runs on RabbitMQ or older Warren, and has no `link_id`. */
    uint64_t link_id;            /* the client's AMQP_LINK_ID; 0: it is no shovel or federation link */
    struct buf link_seek_reply; /* of the stream whose end that link last asked for, which is its source */
    bool blocked_told;           /* connection.blocked was sent */
    bool failure_close;
    bool challenged; /* START: connection.secure was sent, for `claimed_user` */
    uint16_t channel_max;
    uint16_t heartbeat_s;
    uint32_t frame_max;
    uint16_t stalled_channel;
    uint16_t class_id, method_id; /* of the method in hand, for replies */
    const char *site_refusal;     /* TUNE and OPEN: nobody has logged in, and connection.open fails for this reason */
    uint64_t publish_check_ms;    /* when the oldest publishes are looked at next */
    struct channel ***channels;   /* channels.c: pages of them, by number */
    size_t channel_pages;
    uint32_t channel_count;      /* also those that wait for the client's close-ok ... */
    uint32_t open_channel_count; /* ... and without them */
    uint32_t declares_ahead;     /* of all its open channels */
    uint64_t parting_until_ms;   /* when channels are told of their end in any case; 0: none waits */
    struct list dirty;           /* channels with news for the end of the turn */
    bool reads_large;            /* see session_reads_large() */
    struct channel *borrower;    /* its content points into the input of this call */
    struct buf claimed_user, mechanism, client_properties, connection_name;
    struct closed_channels *closed; /* NULL until a channel has closed */
};

extern const struct conn_protocol amqp_protocol; /* protocol.c */

static inline struct amqp_session *amqp_of(const struct session *session)
{
    return (struct amqp_session *)session;
}

/* These implement struct conn_protocol. */
enum conn_step amqp_session_step(struct conn *conn, struct fifo *input);
bool amqp_session_skim(struct conn *conn, struct fifo *input);
bool amqp_session_holds_message(const struct conn *conn);
void amqp_session_turn_end(struct conn *conn);
void amqp_session_drained(struct conn *conn);
void amqp_session_alarm_changed(struct conn *conn);

/* --- what the door leads to; node/queue/client/session.h has a word on each --- */
bool amqp_session_wants_deliveries(const struct session *session);
void amqp_session_reply(struct session *session, uint16_t channel, const struct backend_reply *reply);
void amqp_session_parted(struct session *session, uint16_t channel);
void amqp_session_close_progressed(struct session *session, uint16_t number, uint64_t now_ms);
void amqp_session_confirm(struct session *session, uint16_t channel, uint64_t tag, bool ok);
void amqp_session_deliver(struct session *session, uint16_t channel, const struct session_delivery *delivery);
void amqp_session_piece(struct session *session, uint16_t channel, uint32_t reader, struct part piece, uint64_t next);
struct stream_reader *amqp_session_reader(struct session *session, uint16_t channel, uint32_t reader); /* or NULL */
bool amqp_session_is_holding(const struct session *session, uint16_t channel);
void amqp_session_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t consumer,
                                     uint64_t timeout_ms);
void amqp_session_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue),
                                   void *arg);
void amqp_session_close(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms);
void amqp_session_info(const struct session *session, struct session_info *info);
bool amqp_session_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info);
bool amqp_session_next_exchange(const struct session *session, uint64_t *cursor, struct session_exchange_info *info);
const struct counts *amqp_session_channel_counts(const struct session *session, uint16_t channel);
bool amqp_session_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                                struct session_consumer_info *info);

/* --- connection.c --- */
/* A publish comes: true if an alarm makes it wait; the client is told once. */
bool session_blocked(struct amqp_session *s);
/* --- channels.c --- */
struct channel *session_channel(const struct amqp_session *s, uint16_t number); /* NULL: not open */
/* The next one from *number on, which goes behind it; NULL: there is none. They may be freed meanwhile. */
struct channel *session_walk_channels(const struct amqp_session *s, uint64_t *number);
void session_place_channel(struct amqp_session *s, uint16_t number, struct channel *ch);
void session_forget_channels(struct amqp_session *s); /* frees all */

/* --- failure.c --- */
/* Ends the connection with an error; class and method are those in hand. In the handshake RabbitMQ's rules say whether
 * the client is told at all. */
void session_fail(struct amqp_session *s, uint16_t code, const char *format, ...) __attribute__((format(printf, 3, 4)));
void session_fail_frame(struct amqp_session *s, const struct amqp_frame *f, uint16_t code, const char *why);
/* A method frame that cannot be decoded, with the code that amqp_method_decode() gave. */
void session_fail_method(struct amqp_session *s, const struct amqp_frame *f, uint16_t code);
void session_fail_text(struct amqp_session *s, const struct amqp_frame *f); /* a short string that is not UTF-8 */
/* Bytes as RabbitMQ prints them: <<"text">> or <<1,2,3>>. */
void session_print_bytes(struct buf *b, struct slice bytes);

/* --- handshake.c --- */
/* Handles a method on channel 0. Returns false if the frame must wait. */
bool session_handshake_method(struct amqp_session *s, const struct amqp_method *m);
void session_handshake_send_start(struct amqp_session *s);
void session_handshake_send(struct amqp_session *s, const struct amqp_method *m);

/* --- login.c. These have already told the client when they return RULE_REFUSED. --- */
enum rule_result session_login_start(struct amqp_session *s, const struct amqp_connection_start_ok *ok);
enum rule_result session_login_secure(struct amqp_session *s, struct slice response);
/* Handles update-secret: checks the vhost and all consumers against the user's current permissions. */
enum rule_result session_login_again(struct amqp_session *s, struct slice secret);
access_list_consumers session_list_consumers;

/* --- parting.c --- */
/* Ends the connection with connection.close or (`m` is close-ok) at the client's wish; said when all that it leads to has
 * happened, or after `patience_ms`. */
void session_leave(struct amqp_session *s, const struct amqp_method *m, uint32_t patience_ms);
void session_look_at_partings(struct amqp_session *s); /* at parting_until_ms */

/* --- channel_confirms.c --- */
/* Applies publish_timeout_ms to all channels. Called at `publish_check_ms`. */
void session_check_publishes(struct amqp_session *s);

#endif
