/* A client's connection and its channels, whatever protocol it speaks, sans I/O: bytes and events in; bytes and requests
 * (backend.h) out.
 *
 * Thread:   the shard that accepted the connection.
 * Lifetime: the protocol's own function (session_create() in node/protocols/amqp/session) .. session_destroy(); the caller destroys it when session_state() is SESSION_CLOSED and
 *           the output was written, or when the socket broke (session_abandon() first: closes the channels at the
 *           backend).
 * Sources:  AMQP 0-9-1; RabbitMQ 3.13 where it says more. */
#ifndef WARREN_NODE_PROTOCOL_SESSION_H
#define WARREN_NODE_PROTOCOL_SESSION_H

#include "base/blob.h"
#include "base/buf.h"
#include "config/backends.h"
#include "node/queue/client/backend.h"

struct session;
struct stream_reader;
struct token_verifier;

struct session_settings {
    uint16_t channel_max;                           /* 2047 */
    uint32_t frame_max;                             /* 131072 */
    uint16_t heartbeat_s;                           /* 60 */
    uint32_t handshake_timeout_ms;                  /* 10000 */
    uint64_t message_size_max;                      /* 134217728 */
    uint64_t node_connection_max, node_channel_max; /* of all clients of this node; 0: no limit */
    bool leaders_local;         /* a new queue is led by this node if neither argument nor policy says otherwise */
    uint32_t consumer_max;      /* of a channel; 0: SESSION_CONSUMERS_MAX */
    uint32_t initial_frame_max; /* bytes of a frame before tune-ok; 0: SESSION_INITIAL_FRAME_MAX */
    uint64_t cluster_queue_max, cluster_exchange_max; /* from so many on, none is declared; 0: no limit */
    /* A publish without an answer for so long is nacked (confirm mode) or the connection closed with 541. */
    uint64_t publish_timeout_ms;
    /* A consumer that holds a message unacked for so long is cancelled, if neither it nor its queue says otherwise; 0:
     * never. */
    uint64_t consumer_timeout_ms;
    const struct auth_chain_entry *auth_chain; /* tried in their order; none: the registry alone */
    size_t auth_chain_count;
    uint64_t auth_cache_ms;              /* between two checks of an LDAP user's open connection */
    const struct token_verifier *tokens; /* node/access/auth/token.h; NULL unless the chain has OAuth 2 */
    bool topics_outside;                 /* the HTTP server is asked about routing keys, too */
    const char *mechanisms;              /* "PLAIN AMQPLAIN EXTERNAL"; NULL: the first two */
    struct slice salt_secret;                       /* For scram_invent(). All nodes should have the same. */
    bool strict_permissions;             /* Topic permissions also apply to forwarded messages. */
    bool stamps_messages;                /* They get their time of arrival, */
    bool overwrites_timestamps;          /* even if the publisher has set one. */
    bool serves_kafka;                   /* The node has a Kafka listener. */
    bool compares_labels;           /* a queue declared again with another x-queue-type, mode or version is refused */
    const char *default_queue_type; /* of a queue that names none, in a vhost that names none; NULL or "": none */
    const char *queue_defaults;     /* of new quorum queues, until the cluster has a value; NULL: those of 3.13 */
    const char *text_bodies;        /* amqp10.text_bodies; NULL: "jms" */
    const char *product;            /* "RabbitMQ" */
    const char *version;            /* 3.13 form */
    const char *cluster_name;
    const char *node_name;
    size_t output_high_water;        /* bytes; above it session_wants_deliveries() is false */
    uint64_t (*work_clock_ms)(void); /* A cheap monotonic clock for the work budget. NULL: there is no budget. */
    uint64_t (*wall_clock_ms)(void); /* For delivery times and expiry times. NULL: it is always 0. */
};

static inline uint64_t session_wall_ms(const struct session_settings *settings)
{
    return settings->wall_clock_ms ? settings->wall_clock_ms() : 0;
}

/* A client that came by TLS. */
struct session_tls {
    const char *protocol, *key_exchange, *cipher, *hash; /* RabbitMQ's words */
    struct slice subject, issuer, validity;              /* of its certificate; empty: it has none */
    struct slice user;      /* who it is by its certificate, for EXTERNAL; size 0: nobody */
    const char *no_user;    /* why, for the log */
    struct slice server_name; /* The name that it asked for (SNI), if this node's certificate is valid for it. */
    struct slice client_id; /* what mqtt.ssl_cert_client_id_from selects; only in the call of session_set_tls() */
};

enum session_state {
    SESSION_OPEN,    /* handshake or normal service */
    SESSION_CLOSING, /* write what is in the output, then wait for close-ok or the deadline */
    SESSION_CLOSED,  /* write what is in the output, then close the socket */
};

/* Before the first input; copied. */
void session_set_tls(struct session *s, const struct session_tls *tls);
void session_destroy(struct session *s);
void session_abandon(struct session *s);
/* The client has closed its socket, but not all of its bytes may have been passed on. If an alarm blocks them, the session
 * discards them from now on, and only looks for the client's goodbye. */
void session_hang_up(struct session *s);

/* Before the first byte: the peer is this process itself, the local end of a shovel or federation link. It needs no
 * password and counts towards no limit. It has the permissions of the user `owner`, or all of them if that is empty. */
void session_trust(struct session *s, struct slice owner);

/* --- bytes --- */
/* Takes what it can use of the bytes (whole frames); returns how many were taken. Fewer than given: keep the rest and
 * come back with more, or, if session_stalled(), after an event. */
size_t session_input(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms);
bool session_stalled(const struct session *s);
/* Returns true if buffered frames wait, for an event or for the next turn. The caller then stops reading, and
 * calls session_resume() after each event. */
bool session_has_backlog(const struct session *s);
/* Continues with buffered input, and tells the session that the caller has not been reading. Returns true if the session
 * has made progress. */
bool session_resume(struct session *s, uint64_t now_ms);
/* The caller writes from its front and buf_consume()s; then calls session_written(). */
struct buf *session_output(struct session *s);
void session_written(struct session *s, uint64_t now_ms);
/* Ends a turn: coalesced confirms and settles are made. Call after inputs and events, before writing. */
void session_turn_end(struct session *s, uint64_t now_ms);

/* --- time --- */
uint64_t session_deadline_ms(const struct session *s); /* when session_tick() is wanted next; UINT64_MAX: never */
void session_tick(struct session *s, uint64_t now_ms);

enum session_state session_state(const struct session *s);
/* These two also accept a session without a socket. */
bool session_is_closing(const struct session *s);
size_t session_output_bytes(struct session *s);
bool session_reads_large(const struct session *s); /* its last input had a part of a large body, and more follows */
bool session_wants_deliveries(const struct session *s);   /* the output is below its high water mark */
void session_drained(struct session *s, uint64_t now_ms); /* it is so again */

/* --- events from the broker; `channel` is the number given to channel_open(); events for a channel that is gone
 * are ignored --- */
void session_reply(struct session *s, uint16_t channel, const struct backend_reply *reply);
/* What a channel that was closed left behind is in order everywhere; 0: what the connection owned is gone. */
void session_parted(struct session *s, uint16_t channel);
/* Before that: the closed channel's messages are still taking their turns, so the timeout of the close starts again. */
void session_close_progressed(struct session *s, uint16_t channel, uint64_t now_ms);
/* One group has (ok) or refuses (not ok) the publishes with this tag. */
void session_confirm(struct session *s, uint16_t channel, uint64_t tag, bool ok);
struct session_delivery {
    uint32_t group;
    uint32_t consumer; /* 0: for the get that is asked */
    uint64_t dseq;
    bool redelivered;
    bool expires; /* Only with ATTACH_CREDIT or ATTACH_TIME_LEFT: `ready_left` is the message's remaining time in ms. */
    uint64_t delivery_count; /* how often it came back from a client; above 0 it goes out as x-delivery-count */
    uint64_t ready_left;     /* get-ok's message-count */
    uint64_t place;          /* of the message in its queue: the same whenever it comes, no other's */
    struct content content;
    struct blob *blob; /* that it lies in, and may be kept by; NULL: it is to be copied */
};
void session_deliver(struct session *s, uint16_t channel, const struct session_delivery *delivery);
/* The state of a consumer with ATTACH_CREDIT. */
struct session_credit {
    uint32_t group, consumer;
    /* The last backend.credit() that is complete, including its drain; 0: none. Earlier ones may go unanswered. */
    uint32_t request;
    uint64_t delivered; /* Since the attach. More than the session has seen if an operator discarded one on its way. */
    uint64_t available; /* Ready messages in the queue. */
    bool single_active; /* The queue has a single active consumer ... */
    bool active;        /* ... and this is it. True on other queues. */
};
/* Comes after all the deliveries that it counts: in answer to backend.credit(), after the attach to a queue with a single
 * active consumer, when `active` changes, and again after a change of leader, whether it is news or not. */
void session_credit(struct session *s, uint16_t channel, const struct session_credit *state);
/* The next piece for a reader: neighbouring lines of its log (replication/store/run.h). Borrowed; who keeps it takes a
 * reference to the blob, which readers share. `next`: the log's next offset, or the offset of its newest batch for a
 * reader with `wants_newest`. */
void session_piece(struct session *s, uint16_t channel, uint32_t reader, struct part piece, uint64_t next);
/* Frees the range of a consumer that cannot use it now, and moves `offset` back to where it has to continue. Returns false
 * if the range is in use, or if the session has not had a turn since its last range arrived. */
bool session_drop_range(struct session *s, uint16_t channel, uint32_t reader, uint64_t *offset);
/* A reader that joined a team (backend.h) is the active one from here on, or is to stop: backend.part() says when it has.
 * Told again after a change of leader, whether it is news or not. */
void session_activate(struct session *s, uint16_t channel, uint32_t reader, bool active);
/* Brings the result of backend.partition(). */
struct partition_result;
void session_appended(struct session *s, uint64_t tag, const struct partition_result *result);
/* Deliveries wait for acks of others, by basic.qos with global: no receipts are told until they are gone. */
bool session_is_holding(const struct session *s, uint16_t channel);
/* `timeout_ms`: it held a message for so long; 0: its queue is gone. */
void session_consumer_cancelled(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                                uint64_t timeout_ms);
/* Cancels what consumes from queues that are gone, as session_consumer_cancelled() does: `gone` says which are. */
void session_cancel_consumers(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg);
/* Returns true if the session wants session_queues_deleted() whenever queues may have left the topology. */
bool session_watches_deletions(const struct session *s);
void session_queues_deleted(struct session *s);
/* An alarm: publishes of this connection wait from here on, and a client that can hear it is told when it publishes.
 * NULL: they go on. `reason` must stay until the next call. If it contains "memory", large frames are not read either. */
void session_block(struct session *s, const char *reason);
/* Keeps the frames after the current one as a backlog until that time, without telling the client. */
void session_pause_input(struct session *s, uint64_t until_ms);
/* The registry changed: a connection whose user or vhost is gone is closed with 320. */
void session_registry_changed(struct session *s, uint64_t now_ms);
/* Closes the connection from our side (320 on shutdown or when ports are gone; 541 when the broker cannot go on). */
void session_close(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms);

/* --- listings (listing.c) --- */
/* What a channel did, in RabbitMQ's words: `deliver` and `get` are to be acked, the others not. */
enum { SESSION_SIZES = 9 /* of messages: up to 100 bytes, 1000, 10^4, 10^5, 10^6, 10^7, 5*10^7, 10^8, and above */ };
struct session_stats { /* nothing but uint64_t: they are added up as one array */
    uint64_t publish, confirm, return_unroutable, drop_unroutable;
    uint64_t deliver, deliver_no_ack, get, get_no_ack, get_empty, redeliver, ack;
    uint64_t channels_opened, channels_closed;
    uint64_t publish_to_confirm, routed; /* of `publish`, those in confirm mode; how many queues got them */
    uint64_t queues_declared, queues_created, queues_deleted;
    uint64_t body_bytes, sizes[SESSION_SIZES];               /* of published bodies */
    uint64_t stream_publish, stream_confirm, stream_deliver; /* of the above, by the stream protocol */
};
void session_stats_add(struct session_stats *to, const struct session_stats *from);
struct session_info {
    const char *protocol; /* as listings name it; NULL: AMQP 0-9-1 */
    const char *peer;
    uint64_t token;    /* of queue_record.owner */
    const char *realm; /* of the user: access_realm_name() */
    struct slice user, vhost, client_properties, connection_name, mechanism;
    uint32_t channels;
    uint16_t channel_max;
    uint16_t heartbeat_s;
    uint32_t frame_max;
    bool open; /* handshake is over */
    uint64_t received_frames, sent_frames;
    struct session_stats stats;    /* of all channels that it had */
    bool blocked;                  /* publishes wait because of an alarm */
    const struct session_tls *tls; /* NULL: plain */
    const char *ended; /* why it ended, for a log line; "" while it is open or when the client closed it in order */
};
void session_info(const struct session *s, struct session_info *info);

struct session_channel_info {
    uint16_t number;
    uint16_t prefetch, global_prefetch; /* of new consumers; of all together. 0: no limit */
    bool confirm, transactional;
    size_t consumers, unacked, unconfirmed, uncommitted, acks_uncommitted;
    struct session_stats stats;
};
/* Walks the open channels by number; false at the end. Start with *cursor = 0. */
bool session_next_channel(const struct session *s, uint64_t *cursor, struct session_channel_info *info);
/* What was done with one exchange, and with one queue (node/protocols/rules/counts.h has the bounds). */
struct session_exchange_counts { /* nothing but uint64_t */
    uint64_t in, out;            /* messages published to it; messages that queues got from it */
    uint64_t confirmed, returned, dropped;
};
struct session_routed {
    uint64_t queue, count; /* messages that it got from the exchange */
};
struct session_exchange_info {
    struct slice name;
    struct session_exchange_counts counts;
    const struct session_routed *routed;
    size_t routed_count;
};
struct session_queue_counts {
    uint64_t queue;
    uint64_t get, get_no_ack, get_empty, deliver, deliver_no_ack, redeliver, ack;
};
/* Walks the exchanges that were published to, in no order, one perhaps several times: add up. False at the end. Start
 * with *cursor = 0. */
bool session_next_exchange(const struct session *s, uint64_t *cursor, struct session_exchange_info *info);
/* The same for what one channel did. */
bool session_next_channel_exchange(const struct session *s, uint16_t channel, size_t *cursor,
                                   struct session_exchange_info *info);
bool session_next_channel_queue(const struct session *s, uint16_t channel, size_t *cursor,
                                struct session_queue_counts *counts);
struct session_consumer_info {
    struct slice tag, arguments; /* borrowed until the session's next call */
    uint32_t group, id;
    uint64_t queue;
    uint16_t prefetch;
    bool no_ack, exclusive;
    bool reads;    /* a log */
    uint64_t next; /* then: offset of the message that it gets next */
};
/* Walks a channel's consumers, in no order; false at the end. Start with *cursor = 0. */
bool session_next_consumer(const struct session *s, uint16_t channel, size_t *cursor,
                           struct session_consumer_info *info);

#endif
