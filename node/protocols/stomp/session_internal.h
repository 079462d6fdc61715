/* The state of a STOMP connection, shared by the files of this folder.
 *
 * A connection has one backend channel and processes one frame at a time. A frame that has to wait stays in the input,
 * and its handler is called again with `request.step` showing how far it got. The backend may reply, and so end the
 * session, during any request. Nothing is therefore freed when a session ends, but only when it is destroyed. */
#ifndef WARREN_NODE_STOMP_SESSION_INTERNAL_H
#define WARREN_NODE_STOMP_SESSION_INTERNAL_H

#include "base/list.h"
#include "base/mem.h"
#include "base/split.h"
#include "node/protocols/common/client_selector.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/common/deliveries.h"
#include "node/protocols/common/stream_reader.h"
#include "node/protocols/common/transaction.h"
#include "node/protocols/rules/activemq_options.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/publish.h"
#include "node/protocols/stomp/destination.h"
#include "node/protocols/stomp/frame.h"
#include "node/protocols/stomp/session.h"

enum {
    STOMP_CHANNEL = 1,
    STOMP_LOGIN_BYTES_MAX = 64 << 10,  /* of a frame before the login */
    STOMP_RECEIPT_BYTES_MAX = 4 << 20, /* of outstanding receipt IDs, beyond which a SEND waits */
    STOMP_SUBSCRIPTIONS_MAX = 65536,   /* unless consumer_max_per_channel is set */
};

/* What a frame's handler returns. */
enum stomp_progress {
    STOMP_DONE,    /* The frame has succeeded or failed. */
    STOMP_AGAIN,   /* Call the handler again, as soon as no reply of the backend is outstanding. */
    STOMP_BLOCKED, /* The handler did nothing. Call it again after the next event. */
};

/* The backend's reply that is outstanding on the channel. */
enum stomp_awaited {
    STOMP_AWAITS_NOTHING,
    STOMP_AWAITS_DECLARE,
    STOMP_AWAITS_BIND,
    STOMP_AWAITS_ATTACH,
    STOMP_AWAITS_DETACH,
    STOMP_AWAITS_DELETE,
};

enum stomp_ack_mode { STOMP_ACK_AUTO, STOMP_ACK_CUMULATIVE, STOMP_ACK_INDIVIDUAL };

enum stomp_subscription_state {
    STOMP_ATTACHING,
    STOMP_ATTACHED,
    STOMP_DETACHING,
    STOMP_DETACHED, /* It is in no map, and is freed with its last unacknowledged delivery. */
};

struct stomp_subscription {
    uint32_t id, group;
    uint64_t queue;
    struct buf tag; /* The consumer tag: "T_ID", or "Q_DESTINATION" if the client gave no ID. */
    struct buf queue_name, arguments;
    struct buf exchange, binding_key; /* Empty unless the destination is a topic or an exchange. */
    uint8_t key_syntax;               /* enum activemq_syntax */
    uint8_t state;                    /* enum stomp_subscription_state */
    uint8_t ack_mode;                 /* enum stomp_ack_mode */
    uint8_t kind;                     /* enum stomp_destination_kind */
    bool is_named;                    /* It is one of ActiveMQ's durable subscriptions. */
    uint16_t prefetch, counts;
    uint64_t settled_up_to; /* It has no unacknowledged delivery up to this number. */
    size_t unacked_count;
    struct stream_reader *reader; /* NULL unless the queue is a stream, or is being browsed. */
    bool has_browsed_all;         /* The client has been told so. */
    struct list reading;          /* With a reader, in the session's `readers`. */
};

/* The frame that is being processed. */
struct stomp_request {
    bool begun;
    bool owes_receipt; /* `receipt` has been neither sent, nor answered with ERROR, nor left to a confirm. */
    bool has_created;  /* It has created the queue `queue_name`, and a SEND has not dealt with its binding yet. */
    bool is_named;     /* It is an UNSUBSCRIBE that deletes one of ActiveMQ's durable subscriptions. */
    uint8_t step;      /* The handler's own; begins at 0. */
    uint8_t part;      /* How many parts of a composite destination it has dealt with. */
    uint8_t awaited;   /* enum stomp_awaited */
    struct buf receipt, queue_name;
    struct stomp_subscription *subscription;
};

struct stomp_receipts {
    struct fifo ids;        /* For each outstanding SEND: a varint that is 0 or the ID's size plus 1, and the ID. */
    uint64_t last_tag;      /* Of the last SEND that has left `ids`. */
    struct map_u64 refused; /* The set of tags in `ids` that a queue has refused. */
    uint64_t requested, sent;
    uint64_t check_at_ms; /* When to look for publishes that have timed out; 0: never. */
};

struct stomp_acks {
    uint64_t last_number; /* Of the last delivery. */
    uint64_t forgotten;   /* Deliveries up to this number may have been dropped by stomp_acks_forget(). */
};

struct stomp_transactions {
    struct map_str open;
    size_t bytes;
    /* While a COMMIT runs, the held frames are processed before the input, where the COMMIT itself stays. */
    struct transaction *committing;
    struct buf receipts; /* The counted IDs that its SEND frames have asked for. */
    struct fifo replay;
};

struct stomp_session {
    struct conn conn;
    const struct stomp_settings *settings;
    const struct backend *backend;
    struct principal principal;
    struct backend_channel *channel; /* NULL unless the phase is CONN_RUNNING. */
    uint8_t version;                 /* enum stomp_version */
    bool by_certificate;
    struct buf id, client_id;

    struct stomp_decoder decoder;
    struct stomp_request request;
    struct buf table, properties; /* Scratch space. */

    struct publisher publisher;
    struct stomp_receipts receipts;
    struct map_u64 declared; /* The set of queue IDs that this connection has declared. */
    struct map_u64 subscriptions;
    struct map_str subscription_tags;
    uint32_t last_subscription;
    const struct stomp_subscription *cancelled; /* By the broker; NULL: none is. */
    bool cancelled_by_timeout;
    struct list readers;
    struct stomp_acks acks;
    struct deliveries deliveries; /* The owner of an entry is its subscription. */
    struct stomp_transactions transactions;

    uint32_t send_beat_ms, expect_beat_ms; /* 0: no heart-beats. */
    uint64_t leaves_at_ms;                 /* When a DISCONNECT stops waiting for unsent messages; 0: none waits. */

    struct session_stats stats;
    struct counts counts;
};

static inline struct stomp_session *stomp_of(const struct session *session)
{
    return (struct stomp_session *)session;
}

typedef enum stomp_progress stomp_handler(struct stomp_session *s, const struct stomp_frame *f);
stomp_handler stomp_on_connect, stomp_on_disconnect, stomp_on_send, stomp_on_subscribe, stomp_on_unsubscribe,
    stomp_on_ack, stomp_on_nack, stomp_on_begin, stomp_on_commit, stomp_on_abort;

/* Functions that take a `struct session` implement the member of struct session_protocol with the same name. */

/* --- input.c --- */

/* These implement struct conn_protocol. */
enum conn_step stomp_step(struct conn *conn, struct fifo *input);
bool stomp_skim(struct conn *conn, struct fifo *input);
void stomp_reply(struct session *session, uint16_t channel, const struct backend_reply *reply);
/* Acts on a rule's result: goes to the next step, waits, or closes the connection. */
enum stomp_progress stomp_follow(struct stomp_session *s, enum rule_result result, const struct refusal *refusal);
/* Like stomp_follow(), for a rule that has made a plan. Submits the plan if it is allowed, and closes it. */
enum stomp_progress stomp_submit(struct stomp_session *s, enum rule_result result, struct declare_plan *plan,
                                 enum stomp_awaited awaited, const struct refusal *refusal);
/* Goes to the next step. */
enum stomp_progress stomp_next_step(struct stomp_session *s);
/* Takes the result of a step for one part of a composite destination. After a success, `step` is repeated for the next. */
enum stomp_progress stomp_next_part(struct stomp_session *s, uint8_t step, enum stomp_progress progress);
/* Parses the frame's destination. Sends ERROR and returns false if it is missing or invalid. */
bool stomp_read_destination(struct stomp_session *s, const struct stomp_frame *f, struct stomp_destination *d);

/* --- output.c --- */

/* An ERROR frame without its body. The headers other than `message` are omitted if they are NULL. */
struct stomp_error {
    const char *message, *hint;
    struct slice receipt, subscription;
};

/* Append whole frames to `out`. */
void stomp_put_receipt(struct buf *out, struct slice id);
void stomp_put_error(struct buf *out, const struct stomp_error *error, struct slice body);
/* Returns the receipt ID that the current frame is owed, for the caller to answer. Its data is NULL if there is none. */
struct slice stomp_take_receipt(struct stomp_session *s);
/* Sends the current frame's receipt, if it is owed one. */
void stomp_send_receipt(struct stomp_session *s);
/* Answers the current frame with ERROR, and leaves the connection open. `hint` may be NULL. Returns STOMP_DONE. */
enum stomp_progress stomp_reject(struct stomp_session *s, const char *message, const char *hint, const char *format,
                                 ...) __attribute__((format(printf, 4, 5)));

/* --- close.c --- */

void stomp_release(struct conn *conn);
void stomp_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms);
/* Answers the current frame with ERROR, and closes the connection. Returns STOMP_DONE. */
enum stomp_progress stomp_fail(struct stomp_session *s, const char *message, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a rule's refusal. */
enum stomp_progress stomp_refuse(struct stomp_session *s, const struct refusal *refusal);
/* Closes the connection with this ERROR, but not before `delay_ms` have passed. */
void stomp_fail_with(struct stomp_session *s, const struct stomp_error *error, const char *body, uint32_t delay_ms);

/* --- connect.c --- */

/* Logs in with the defaults, for a first frame that is not CONNECT. */
stomp_handler stomp_connect_implicitly;

/* --- declare.c: steps that declare a queue and leave its name in `request.queue_name` --- */

/* Replaces `table` with the arguments that the headers give to the queue of such a destination. This is no step. */
void stomp_put_queue_arguments(struct buf *table, const struct stomp_frame *f, uint8_t kind);
/* Declares the queue `name` for a destination of this kind, as the frame's headers describe it. */
enum stomp_progress stomp_declare(struct stomp_session *s, const struct stomp_frame *f, uint8_t kind,
                                  struct slice name);
enum stomp_progress stomp_declare_temp_queue(struct stomp_session *s);
/* Binds `queue` to its virtual topic, as activemq_plan_virtual() decides. The name may borrow from the request. */
enum stomp_progress stomp_bind_virtual(struct stomp_session *s, struct slice queue);
/* Takes the backend's reply to a successful declaration. */
void stomp_declared(struct stomp_session *s, bool created);
/* Returns true if this connection has declared the queue, and the same queue still exists. */
bool stomp_has_declared(const struct stomp_session *s, struct slice name);
/* Returns true if a SUBSCRIBE or UNSUBSCRIBE asks for a durable subscription. */
bool stomp_is_durable(const struct stomp_frame *f);

/* --- activemq.c: the functions that read something send ERROR and return false if it is invalid --- */

enum { STOMP_EXPIRATION_SIZE = sizeof "9223372036854775807" };

/* Moves the options from the key of a valid destination to `d->options`, and refuses ActiveMQ's own destinations. */
bool stomp_activemq_resolve(struct stomp_session *s, const struct stomp_frame *f, struct stomp_destination *d);
/* Reads the options of a SUBSCRIBE from its destination and its headers. */
bool stomp_activemq_read_options(struct stomp_session *s, const struct stomp_frame *f,
                                 const struct stomp_destination *d, struct activemq_options *options);
/* Returns the name of the durable subscription that a SUBSCRIBE or UNSUBSCRIBE refers to. It is empty if there is none. */
struct slice stomp_activemq_subscription_name(const struct stomp_session *s, const struct stomp_frame *f);
/* A step that leaves the queue of that subscription in `request.queue_name`. */
enum stomp_progress stomp_activemq_name_queue(struct stomp_session *s, struct slice name);
/* A step that makes the next change of topic_subscription_plan() to that queue. */
enum stomp_progress stomp_activemq_declare(struct stomp_session *s, const struct stomp_frame *f,
                                           const struct stomp_destination *d);
/* All steps of an UNSUBSCRIBE that deletes a durable subscription. */
enum stomp_progress stomp_activemq_unsubscribe(struct stomp_session *s, struct slice name);
/* Turns the time in the header `expires` into the expiration of `p`, which then borrows from `space`. Returns true if
 * that time has passed. */
bool stomp_activemq_apply_expires(const struct stomp_session *s, const struct stomp_frame *f, struct amqp_properties *p,
                                  char space[STOMP_EXPIRATION_SIZE]);

/* --- send.c --- */

/* Notes the receipt ID for a new tag of the publisher. Its data is NULL if there is none. */
void stomp_await_confirm(struct stomp_session *s, struct slice id);
/* Sends the receipts of the SEND frames that are complete. */
void stomp_flush_receipts(struct stomp_session *s);
/* Applies the publish timeout. Call it at `receipts.check_at_ms`. */
void stomp_check_publishes(struct stomp_session *s);

/* --- subscription.c --- */

struct stomp_tag {
    size_t size;
    uint8_t bytes[STOMP_NAME_MAX];
};

/* What a client asks of a subscription. `arguments` is a field table. */
struct stomp_consumer {
    struct slice selector;
    bool browses;
    bool is_named; /* It is one of ActiveMQ's durable subscriptions, which have one consumer at a time. */
    struct activemq_options options;
    struct stomp_tag tag;
    struct slice arguments;
    struct slice exchange, binding_key; /* Empty unless the destination is a topic or an exchange. */
    uint16_t prefetch;
    uint8_t ack_mode, kind, key_syntax;
};

/* Makes the consumer tag from `id`, or from `destination` if the ID's data is NULL. Sends ERROR and returns false if
 * that is impossible. */
bool stomp_make_tag(struct stomp_session *s, struct slice id, struct slice destination, struct stomp_tag *tag);
/* Returns the subscription with this tag, or NULL. */
struct stomp_subscription *stomp_subscription_find(const struct stomp_session *s, const struct stomp_tag *tag);
/* Returns the ID that the client gave. Its data is NULL if there is none. */
struct slice stomp_subscription_id(const struct stomp_subscription *sub);
/* A step that creates `request.subscription` and attaches it to the queue `request.queue_name`. */
enum stomp_progress stomp_attach(struct stomp_session *s, const struct stomp_consumer *consumer);
/* Records that the attach has succeeded, which a reply or the first delivery shows. */
void stomp_attached(struct stomp_session *s, struct stomp_subscription *sub);
/* Takes a subscription out of the maps, and frees it unless it has unacknowledged deliveries. */
void stomp_subscription_remove(struct stomp_session *s, struct stomp_subscription *sub);
/* Frees the subscription if it is detached and has no unacknowledged deliveries. */
void stomp_subscription_release(struct stomp_subscription *sub);
/* Names the subscriptions' queues and bindings for access_check_connection(). */
access_list_consumers stomp_list_consumers;
/* Frees all subscriptions, after stomp_acks_close(). */
void stomp_subscriptions_close(struct stomp_session *s);
/* Closes the connection because of the subscription `s->cancelled`. */
void stomp_report_cancelled(struct stomp_session *s);
void stomp_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                              uint64_t timeout_ms);
void stomp_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue),
                            void *arg);

/* --- deliver.c --- */

void stomp_deliver(struct session *session, uint16_t channel, const struct session_delivery *d);
/* Sends a MESSAGE. For a stream, `d->group` is 0 and `d->place` is the offset. */
void stomp_send_message(struct stomp_session *s, struct stomp_subscription *sub, const struct session_delivery *d);

/* --- acks.c --- */

/* Records the delivery with the number `acks.last_number`, which the client has to acknowledge. */
void stomp_acks_track(struct stomp_session *s, struct stomp_subscription *sub, const struct session_delivery *d);
/* Drops the unacknowledged deliveries of a subscription to a stream. No consumer timeout would ever free them. */
void stomp_acks_forget(struct stomp_session *s, struct stomp_subscription *sub);
/* Returns true if the frame is a NACK that returns its message to the queue. */
bool stomp_requeues(const struct stomp_session *s, const struct stomp_frame *f);
/* Frees the deliveries, and the detached subscriptions that they have kept. */
void stomp_acks_close(struct stomp_session *s);

/* --- reader.c --- */

/* Checks that a stream can serve the consumer, and fills in where `position` begins. Never waits. */
enum rule_result stomp_reader_check(struct stomp_session *s, const struct stomp_consumer *consumer,
                                    struct backend_reader *position, struct refusal *refusal);
/* Creates `sub->reader` and asks the backend for the position. Pass the reply to stream_reader_begin(). */
void stomp_reader_open(struct stomp_session *s, struct stomp_subscription *sub, struct backend_reader *position);
/* Frees `sub->reader`, if there is one. */
void stomp_reader_close(struct stomp_subscription *sub);
/* Delivers from all streams as far as prefetch and output allow. */
void stomp_readers_deliver(struct stomp_session *s);
/* Makes the subscription read through `browser`, which it takes over. The backend replies. */
void stomp_browser_open(struct stomp_session *s, struct stomp_subscription *sub, struct queue_browser *browser);
/* Sends the empty MESSAGE that ends a browse, as ActiveMQ does. */
void stomp_send_browser_end(struct stomp_session *s, const struct stomp_subscription *sub);
void stomp_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next);
struct stream_reader *stomp_idle_reader(struct session *session, uint16_t channel, uint32_t id);

/* --- transaction.c --- */

/* Holds a SEND, ACK or NACK in the transaction that it names. */
stomp_handler stomp_transaction_hold;
/* Keeps the receipt of the current SEND until the commit has ended. */
void stomp_transaction_defer_receipt(struct stomp_session *s);
void stomp_transactions_describe(const struct stomp_session *s, struct session_channel_info *info);
void stomp_transactions_close(struct stomp_session *s);

/* --- listing.c --- */

void stomp_info(const struct session *session, struct session_info *info);
bool stomp_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info);
const struct counts *stomp_channel_counts(const struct session *session, uint16_t channel);
bool stomp_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                         struct session_consumer_info *info);

#endif
