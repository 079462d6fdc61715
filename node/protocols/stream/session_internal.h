/* Inside node/protocols/stream only: a connection, its publishers and its readers. */
#ifndef WARREN_NODE_STREAM_SESSION_INTERNAL_H
#define WARREN_NODE_STREAM_SESSION_INTERNAL_H

#include "base/mem.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/common/stream_reader.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/publish.h"
#include "node/protocols/stream/chunk.h"
#include "node/protocols/stream/frame.h"
#include "node/protocols/stream/session.h"
#include "node/queue/machine/effect.h"
#include "node/queue/machine/log_filter.h"
#include "replication/store/run.h"

enum {
    STREAM_IDS = 256,                 /* of publishers, and of subscriptions: a byte */
    STREAM_NAME_MAX = 255,            /* bytes of a stream's name, and of a reference */
    STREAM_FRAME_MAX = 1 << 20,       /* bytes, offered */
    STREAM_INITIAL_FRAME_MAX = 8192,  /* bytes, before the connection is open */
    STREAM_COLLECT_MIN = 64 << 10,    /* a larger frame is gathered: sockets do not keep as much */
    STREAM_UNCONFIRMED_MAX = 50000,   /* messages; then the client is not read ... */
    STREAM_UNCONFIRMED_AGAIN = 37500, /* ... until so few are left */
    STREAM_BATCH_BYTES = 64 << 10,    /* a command to a log takes no further message beyond */
    STREAM_PIECE_BYTES = STREAM_CHUNK_BYTES,
    STREAM_FILTERS_MAX = 16384,           /* values of a subscription */
    STREAM_PROPERTIES_MAX = 64 << 10,     /* bytes of a subscription's properties in listings, which mark a cut */
    STREAM_RESOLVE_TIMEOUT_MS = 10000,    /* for the read that finds the offset of a timestamp */
    STREAM_PROBE_READER = STREAM_IDS + 1, /* the backend's id of the reader that finds offsets and delivers nothing */
    STREAM_UPDATE_TIMEOUT_MS = 60000,     /* for the client's answer to ConsumerUpdate */
    STREAM_CLOSE_TIMEOUT_MS = 10000,      /* for the client's answer to Close */
    STREAM_TRIM_MS = 30000,               /* for which a connection keeps empty buffers */
    STREAM_ASKER = 0,                     /* the backend's channel for access_wait() ... */
    STREAM_CHANNEL = 1,                   /* ... and for all else */
};

/* What the client is to send next. */
enum stream_handshake { STREAM_LOGIN, STREAM_TUNING, STREAM_OPENING, STREAM_OPENED };

struct stream_target {
    uint64_t queue;
    uint32_t group;
    uint8_t name_size;
    uint8_t name[STREAM_NAME_MAX];
};

struct stream_publisher {
    struct stream_target to;
    struct permit permit; /* to write to the stream */
    uint32_t serial;      /* tells it from an earlier one with the same id */
    uint8_t reference_size;
    uint8_t reference[STREAM_NAME_MAX];
    uint64_t published, confirmed, errored;
};

/* Of a subscription in a team (node/queue/machine/team.h):
 *
 *     JOINING -> WAITING -> STARTING -> ACTIVE -> STOPPING -> WAITING
 *
 * STARTING and STOPPING wait for the client's answer to ConsumerUpdate. */
enum stream_turn { TURN_OWN, TURN_JOINING, TURN_WAITING, TURN_STARTING, TURN_ACTIVE, TURN_STOPPING };

struct stream_subscription {
    struct stream_target from;
    uint8_t turn;               /* enum stream_turn; TURN_OWN: it is in no team */
    bool chosen;                /* the group's latest decision is that it is active */
    uint32_t member;            /* its number in the group, which differs from that of earlier users of its id */
    struct stream_offset place; /* where it said it begins */
    uint32_t update;            /* correlation of the ConsumerUpdate that waits for an answer ... */
    uint64_t update_until_ms;   /* ... until then */
    bool unheard;               /* the answer to Subscribe is not written yet: nothing may come before */
    bool deleted;               /* the stream is deleted, and the client has not been told yet */
    uint64_t credit;            /* chunks */
    struct stream_reader reader;
    uint64_t consumed;
    bool converts_deaths;   /* the piece may have dead-letter histories that the client needs as JSON */
    uint64_t committed;     /* the offset at which the stream's newest chunk began when the piece was read */
    uint64_t (*filters)[2]; /* bits of the wanted values (node/queue/machine/log_filter.h); owned */
    size_t filter_count;    /* 0: everything is wanted */
    bool unfiltered;        /* with filters: also what has no value */
    struct buf properties;  /* that it subscribed with, as a field table, for listings */
};

/* A command with messages of one publisher, which waits for its confirm. */
struct stream_batch {
    uint32_t serial; /* the publisher's */
    uint8_t publisher;
    uint16_t refusal; /* The response code if the batch only records refused IDs, or else 0. */
    struct buf ids;   /* be64 each; kept when the place is used again */
};

/* What the client's last command asked the broker. Its next frame waits. */
struct stream_question {
    uint16_t key; /* 0: none */
    uint32_t correlation;
    uint8_t id;
    struct buf name;
    uint32_t step;     /* of a command that takes several questions ... */
    uint64_t found[3]; /* ... and their answers */
    uint64_t until_ms; /* ResolveOffsetSpec waits for a piece until then; 0: it does not */
};

/* How far CreateSuperStream or DeleteSuperStream has come. */
struct stream_progress {
    uint32_t step;      /* The next one. */
    uint16_t code;      /* The response, once the last step has been submitted or one has failed; 0 until then. */
    uint16_t undo_code; /* While a failed creation is being undone: its response. */
    bool created;       /* This request created the exchange, so it may undo the creation. */
};

/* How far Metadata has come. */
struct stream_lookup {
    size_t cursor; /* The offset of the next name. */
    struct buf streams;
    bool has_found;
};

/* An offset that a reader wants kept, until the end of the turn. */
struct stream_stored {
    struct stream_target to; /* queue 0: there is none */
    uint8_t reference_size;
    uint8_t reference[STREAM_NAME_MAX];
    uint64_t offset;
};

struct stream_session {
    struct conn conn; /* first: how others know it */
    const struct session_settings *settings;
    const struct stream_settings *stream;
    const struct advertised_listener *listener; /* It may be NULL. */
    const struct backend *backend;
    struct principal principal;
    uint8_t handshake;   /* enum stream_handshake */
    bool repeat;         /* the handler that has just returned false is to be called again */
    bool refresh_failed; /* the topology could not be refreshed for the frame in hand */
    uint16_t deliver_version;
    uint32_t frame_max, heartbeat_s;
    uint8_t next_to_deliver; /* the subscription that is served first when the output has room again */
    struct buf mechanism, client_properties, connection_name;
    struct backend_channel *channel;
    struct publisher publisher; /* of `channel` */
    struct stream_question question;
    struct stream_progress super_stream;
    struct stream_lookup lookup;
    struct stream_publisher *publishers[STREAM_IDS];
    struct stream_subscription *subscriptions[STREAM_IDS];
    uint32_t publisher_serial;
    uint16_t teams_left;          /* counts the subscriptions that have left a group, and may wrap */
    uint32_t updates;             /* ConsumerUpdates that were sent */
    uint64_t update_until_ms;     /* no answer to one is overdue before; UINT64_MAX: none is awaited */
    bool has_unheard;             /* a subscription is */
    struct stream_batch *batches; /* a circular buffer, by tag */
    size_t batch_capacity;
    uint64_t unconfirmed; /* messages in them */
    bool full;            /* too many: publishes wait */
    struct stream_stored stored;
    struct buf entries, ids, confirmed; /* reused; `confirmed`: ids of `confirmed_id`, not told yet */
    uint8_t confirmed_id;
    struct session_stats stats;
};

static inline struct stream_session *stream_of(const struct session *session)
{
    return (struct stream_session *)session;
}

static inline struct slice stream_target_name(const struct stream_target *t)
{
    return slice_of(t->name, t->name_size);
}

/* Returns the backend's id of a subscription's reader. */
static inline uint32_t stream_reader_id(unsigned subscription)
{
    return subscription + 1;
}

extern const struct conn_protocol stream_protocol; /* protocol.c */

/* A command of the client. False: it must wait, and is looked at again after an event. */
typedef bool stream_handler(struct stream_session *s, const struct stream_frame *f);

/* --- connection.c --- */
/* These implement struct conn_protocol. */
enum conn_step stream_step(struct conn *conn, struct fifo *input);
void stream_release(struct conn *conn);

void stream_send(struct stream_session *s, const struct stream_frame *f);
void stream_answer(struct stream_session *s, const struct stream_frame *to, uint16_t code);
/* Returns the response code for a refusal. */
uint16_t stream_code_of(const struct refusal *refusal);
/* The same for a rule's refusal of the frame in hand, which may rest on a topology that could not be refreshed. */
uint16_t stream_refusal_code(const struct stream_session *s, const struct refusal *refusal);
/* A handler returns the result of one of the next three functions. This one is for RULE_WAIT. */
bool stream_wait(struct stream_session *s);
/* Has the frame handled again: after the reply to the open question, or in the next step if there is none. */
bool stream_repeat(struct stream_session *s);
/* Waits on RULE_WAIT, and sends the refusal's response code on RULE_REFUSED. */
bool stream_refuse(struct stream_session *s, const struct stream_frame *to, enum rule_result result,
                   const struct refusal *refusal);
/* Ends the connection for a protocol error of the client. An open connection gets a Close frame first. */
void stream_fail(struct stream_session *s, uint16_t code, const char *why);
/* Ends the connection without a Close frame. Use it for every reason other than a protocol error: clients reconnect
 * after a lost socket, but take a Close frame as final. */
void stream_drop(struct stream_session *s, const char *why);
/* Returns true if the broker gave up waiting for a majority. A change may then still take effect, and a query has
 * learned nothing. */
bool stream_reply_is_unknown(const struct backend_reply *reply);
/* Opens the question of the command in hand; answered by stream_question_answered(). */
void stream_ask(struct stream_session *s, const struct stream_frame *f, struct slice name);

/* --- handshake.c --- */
stream_handler stream_peer_properties, stream_tune, stream_open, stream_versions;
struct slice stream_advertised_host(const struct stream_session *s);
uint16_t stream_advertised_port(const struct stream_session *s);

/* --- login.c --- */
stream_handler stream_sasl_handshake, stream_sasl_authenticate;
access_list_consumers stream_list_consumers;

/* --- streams.c --- */
stream_handler stream_create, stream_delete, stream_metadata;
/* NULL: there is none of this name, or it is a queue of another kind. */
const struct queue_record *stream_find(const struct stream_session *s, struct slice name);
/* Finds the frame's stream if the user has `permission` on it. Otherwise it returns NULL, having answered or begun to
 * wait, and the handler returns *handled. */
const struct queue_record *stream_use(struct stream_session *s, const struct stream_frame *f,
                                      enum auth_permission permission, bool *handled);
/* Refuses a request that is invalid whether or not its stream exists. A missing permission is reported first. Returns as
 * a handler does. */
bool stream_refuse_invalid(struct stream_session *s, const struct stream_frame *f, enum auth_permission permission);
void stream_target_set(struct stream_target *t, const struct queue_record *q);
void stream_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply);
/* Appends the client's pairs to `table`, as the arguments of a stream. */
void stream_arguments_put(struct buf *table, const struct stream_list *pairs);
/* Opens the question of the frame in hand and submits the plan. */
void stream_submit(struct stream_session *s, const struct stream_frame *f, const struct declare_plan *plan);

/* --- super.c --- */
stream_handler stream_route, stream_partitions, stream_create_super, stream_delete_super;
/* Of a stream among the partitions of a super stream, from 1 on; 0: it is none of them. */
uint32_t stream_partition_place(const struct stream_session *s, struct slice super, struct slice stream);
void stream_super_changed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply);

/* --- publishers.c --- */
stream_handler stream_declare_publisher, stream_publish, stream_delete_publisher, stream_query_sequence;
void stream_confirm(struct stream_session *s, uint64_t tag, bool ok);
void stream_confirms_flush(struct stream_session *s); /* at the end of a turn */
void stream_publishers_close(struct stream_session *s);

/* --- readers.c --- */
stream_handler stream_subscribe, stream_credit, stream_unsubscribe;
void stream_read(struct stream_session *s, uint8_t id, const struct stream_offset *from); /* answered */
void stream_unread(struct stream_session *s, uint8_t id);                                 /* nothing comes any more */
struct backend_reader stream_reader_from(uint32_t group, uint64_t queue, const struct stream_offset *offset);
void stream_placed(struct stream_subscription *u, const struct backend_reply *reply); /* stream_read() was answered */
void stream_subscribed(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply);
void stream_heard(struct stream_session *s); /* the output was written */
/* Ends a subscription, and takes it out of its single-active-consumer group. */
void stream_end_subscription(struct stream_session *s, uint8_t id);
void stream_readers_close(struct stream_session *s);

/* --- deliver.c --- */
/* Sends the chunks for which a subscription has credit, and requests the next piece when it is needed. */
void stream_deliver(struct stream_session *s, uint8_t id);
void stream_deliver_all(struct stream_session *s);
/* Takes the piece that was requested. `committed` is the offset at which the stream's newest chunk begins. */
void stream_piece(struct stream_session *s, uint8_t id, struct part bytes, uint64_t committed);

/* --- teams.c: of readers with the same name one is active --- */
stream_handler stream_consumer_update;
void stream_join(struct stream_session *s, const struct stream_frame *f, struct slice name);
/* Takes a subscription that ends out of its group. */
void stream_leave(struct stream_session *s, const struct stream_subscription *u);
void stream_activate(struct stream_session *s, uint32_t member, bool active);
void stream_started(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply);
void stream_look_at_updates(struct stream_session *s); /* somebody does not answer */

/* --- offsets.c --- */
stream_handler stream_store_offset, stream_query_offset, stream_resolve_offset, stream_figures;
void stream_offset_flush(struct stream_session *s); /* at the end of a turn */
void stream_looked(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply);
/* Answers a ResolveOffsetSpec that waits for a piece. An empty `piece` answers that the stream is not available. */
void stream_resolved(struct stream_session *s, struct part piece);

/* --- gone.c: streams that are deleted --- */
/* Ends the publishers and subscriptions of deleted streams, with one MetadataUpdate for each stream. */
void stream_report_deletions(struct stream_session *s);
/* The broker has ended this reader, because its stream is deleted. */
void stream_reader_cancelled(struct stream_session *s, uint32_t reader);
/* The user has lost a permission on this stream, or it is unavailable. Ends all its publishers and subscriptions on the
 * connection, because the client takes a MetadataUpdate to mean that. */
void stream_revoke(struct stream_session *s, const struct stream_target *stream);

#endif
