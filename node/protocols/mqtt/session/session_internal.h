/* The state of an MQTT connection, shared by the files of this folder. What outlives the connection is in the session's
 * replicated record (node/queue/machine/mqtt/private.h).
 *
 * A connection has one backend channel and processes one packet at a time. A packet that has to wait stays in the input,
 * and its handler is called again with `request` showing how far it got. The backend may reply, and so end the
 * connection, during any request. Nothing is therefore freed when a connection ends, but only when it is destroyed. */
#ifndef WARREN_NODE_MQTT_SESSION_SESSION_INTERNAL_H
#define WARREN_NODE_MQTT_SESSION_SESSION_INTERNAL_H

#include "base/list.h"
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/packet.h"
#include "node/formats/mqtt/topic.h"
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/common/deliveries.h"
#include "node/protocols/mqtt/session/order.h"
#include "node/protocols/mqtt/session/session.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/publish.h"
#include "node/queue/machine/effect.h"

enum {
    MQTT_CHANNEL = 1,
    MQTT_SECOND_MS = 1000,
    MQTT_OVERTAKEN_MAX = 64 << 10, /* bytes that acknowledgements can overtake during an alarm */
    MQTT_WAITING_MAX = 256 << 10,  /* bytes of unsent deliveries, beyond which the queues are told to pause */
    MQTT_OUR_RECEIVE_MAXIMUM = 4096,
    MQTT_QOS_0_PREFETCH = 1024, /* of a session that has subscribed only at QoS 0 */
    MQTT_CONSUMERS_MAX = 256,   /* shared subscriptions of a session */
    MQTT_RETRY_MAX_MS = 10000,  /* for messages that are being forwarded to a queue that does not take them */
};

/* The Authentication Method whose data is an OAuth 2 token. */
#define MQTT_TOKEN_METHOD "OAUTH2-JWT"

/* What a packet's handler returns, and the steps of a handler. */
enum mqtt_progress {
    MQTT_DONE,    /* The packet has succeeded or failed. */
    MQTT_AGAIN,   /* Call the handler again, as soon as no reply of the backend is outstanding. */
    MQTT_BLOCKED, /* The handler did nothing. Call it again after the next event. */
};

/* The packet that is being processed. All of it is zero when a packet begins. */
struct mqtt_request {
    uint8_t step;   /* The handler's own. */
    uint8_t stage;  /* Of the subscription in hand. */
    uint8_t tries;  /* Of what the stage or the step repeats. */
    uint8_t result; /* The reason code for the subscription in hand. */
    bool awaits_reply, asked_pending, holds_deliveries, pauses_input;
    uint64_t queue;                   /* The session's, as CONNECT has found it; 0: it has none. */
    uint32_t bindings;                /* Changes of bindings without a reply. */
    bool is_binding;                  /* They add bindings. */
    uint64_t arrived;                 /* `sending.arrived` at the last reply. */
    size_t cursor;                    /* The offset of the subscription in hand. */
    uint64_t retry_at_ms, give_up_ms; /* 0: the request is not waiting for a time. */
    struct backend_reply reply;       /* The last one. Its text borrows from `text`. */
    struct buf text;
    struct buf kept;          /* The handler's own: the reason codes so far, or the IDs to release after CONNACK. */
    struct mqtt_batch *batch; /* NULL unless subscriptions are being changed. */
    struct mqtt_packet packet;
    const uint8_t *decoded_from; /* The packet is decoded again only if the input has moved. */
    uint32_t subscription_id;
    bool node_is_full; /* CONNECT may only replace a connection to this node. */
    char *refusal;     /* Why the connection ends after SUBACK, or unless CONNECT takes over; NULL: it does not. */
};

/* What the client gets when a PUBLISH or PUBREL is complete. */
struct mqtt_answer {
    uint16_t id;
    uint8_t type; /* 0: nothing. */
    uint8_t reason;
    bool needs_delayed; /* It cancels or sends a delayed message, so a refusal means that none waits. */
};

struct mqtt_inbound {
    struct fifo answers; /* A struct mqtt_answer for each tag of the publisher after `last_tag`. */
    uint64_t last_tag;
    uint64_t check_at_ms;          /* When to look for publishes that have timed out; 0: never. */
    uint64_t requested, confirmed; /* Publishes above QoS 0. */
    struct buf received;           /* The IDs of QoS 2 messages that the client has not released. */
    struct mqtt_order order;
    struct mqtt_storing *storing; /* storing.h; usually NULL */
};

/* The topics of the aliases from 1 on. An unused one is empty. */
struct mqtt_aliases {
    struct buf *topics;
    size_t count, capacity;
};

/* The consumer of the session's queue, or of a shared subscription's. */
struct mqtt_consumer {
    uint32_t id, group;
    uint64_t queue;
    uint16_t counts;
    bool attached;
    struct buf share; /* The shared subscription's filter; empty for the session's queue. */
};

enum mqtt_flight_state {
    MQTT_RESERVED, /* An earlier connection has recorded it, and the queue has yet to deliver it again. */
    MQTT_AWAITS_PUBACK,
    MQTT_RECORDING_ID, /* QoS 2, from here on. PUBLISH waits for the commit. */
    MQTT_AWAITS_PUBREC,
    MQTT_RECORDING_PUBREC, /* PUBREL waits for the commit. */
    MQTT_AWAITS_PUBCOMP,
};

/* A packet ID that is in use towards the client. */
struct mqtt_flight {
    uint64_t tag; /* In the session's `deliveries`; 0: it was not delivered on this connection. */
    uint64_t dseq, place;
    struct sent_copy *copy; /* Set for a retained message, until PUBACK or PUBREC. */
    uint16_t id;
    uint8_t state;        /* enum mqtt_flight_state */
    uint8_t recorded_qos; /* With which the record has the ID; 0: it does not have it. */
    bool is_shared;
};

struct mqtt_sending {
    struct map_u64 flights;  /* By packet ID. */
    struct map_u64 reserved; /* Those that are MQTT_RESERVED, by place. */
    struct list waiting;     /* Deliveries that cannot be sent yet. */
    struct list gated;       /* Packets from the first one on that is MQTT_RECORDING_ID. */
    size_t waiting_bytes, gated_bytes;
    size_t inherited; /* Flights that were released before CONNACK. They take no part of the window (section 4.9). */
    uint64_t last_tag;
    uint64_t acks_due_ms;         /* 0: no settlements have been deferred. */
    uint64_t last_sent;           /* The number of a delivery from the session's queue. */
    uint64_t arrived, dispatched; /* Counts of the deliveries from that queue. */
    uint64_t last_place;          /* In that queue, of the last delivery; 0: there was none. */
    uint32_t packet_size_max;
    uint16_t window, alias_max;
    bool has_low_ids; /* See MQTT_CONNECTED_LOW_IDS. */
};

struct mqtt_session {
    struct conn conn;
    const struct mqtt_settings *settings;
    const struct backend *backend;
    struct principal principal;      /* Its client ID borrows from `queue_name`. */
    struct backend_channel *channel; /* NULL until the vhost is open, and after the end. */
    uint8_t version;                 /* enum mqtt_version; 0: not known yet */
    bool is_resumed;                 /* An earlier connection may have completed a packet ID that the client repeats. */
    bool is_bridge;                  /* See struct mqtt_connect. */
    bool by_certificate, by_token;
    uint8_t ending_reason;   /* See mqtt_fail_soon(). */
    const char *ending_text; /* NULL: the connection goes on. */

    uint32_t group, expiry_s; /* Of the session's record. The group is 0 until that has been asked for. */
    uint8_t leaving_flags;    /* For the last MQTT_OP_UPDATE; 0 unless it has news for the record. */
    uint64_t vhost_id, client_hash;
    uint64_t generation;       /* Rises with each CONNECT of the client. */
    uint64_t bindings_checked; /* The version of the topology. */
    struct buf queue_name, client_properties, certified_id;
    struct buf will_key; /* Empty: there is no will. */
    struct buf subscriptions;
    struct mqtt_consumer *consumers;
    size_t consumer_count;
    uint32_t last_consumer;

    size_t overtaken; /* Bytes of the input that have been searched for acknowledgements. */
    struct mqtt_request request;
    struct buf stored, properties; /* Scratch space for a received and a sent message. */

    struct publisher publisher;
    struct mqtt_inbound inbound;
    struct mqtt_sending sending;
    struct deliveries deliveries;
    struct mqtt_copies *copies; /* NULL unless a subscription is owed retained messages. */
    struct mqtt_aliases aliases_in, aliases_out;

    uint16_t keep_alive_s;

    struct session_stats stats;
    struct counts counts;
};

static inline struct mqtt_session *mqtt_of(const struct session *session)
{
    return (struct mqtt_session *)session;
}

static inline struct slice mqtt_exchange(const struct mqtt_session *s)
{
    return slice_str(s->settings->exchange);
}

typedef enum mqtt_progress mqtt_handler(struct mqtt_session *s, const struct mqtt_packet *p);
mqtt_handler mqtt_on_publish, mqtt_on_pubrel, mqtt_on_ack, mqtt_on_filters, mqtt_on_disconnect, mqtt_on_auth;

/* Functions that take a `struct session` implement the member of struct session_protocol with the same name. */

/* --- input.c --- */

/* These implement struct conn_protocol. */
enum conn_step mqtt_step(struct conn *conn, struct fifo *input);
bool mqtt_skim(struct conn *conn, struct fifo *input);

/* --- request.c --- */

void mqtt_reply(struct session *session, uint16_t channel, const struct backend_reply *reply);
/* Frees what the request owns, and prepares it for the next packet. */
void mqtt_request_finish(struct mqtt_session *s);
/* Acts on a rule's result: goes to the next step, waits, or closes the connection. */
enum mqtt_progress mqtt_follow(struct mqtt_session *s, enum rule_result result, const struct refusal *refusal);
/* Sends an operation that is replied to, for the session's vhost. The reply will be in `request.reply`. */
enum mqtt_progress mqtt_ask(struct mqtt_session *s, uint32_t group, struct command_mqtt *command);
/* Sends an operation without a reply to the session's record. */
void mqtt_tell(struct mqtt_session *s, const struct command_mqtt *command, uint64_t tag);
/* Submits a plan. The reply will be in `request.reply`. */
void mqtt_submit(struct mqtt_session *s, const struct declare_plan *plan);
/* Requests BIND or UNBIND, and counts it in `request.bindings` until its reply. A refusal closes the connection. */
void mqtt_change_binding(struct mqtt_session *s, const struct topology_command *command);
/* For a reply that counts the ready messages of the session's queue, returns what `sending.arrived` will be after them. */
uint64_t mqtt_queue_end(const struct mqtt_session *s);
/* Has a SUBSCRIBE or UNSUBSCRIBE continued, behind which the input was being read. */
void mqtt_request_wake(struct mqtt_session *s);
/* Lets the request wait a moment before it asks again. Returns false after MQTT_RETRY_MAX_MS. */
bool mqtt_retry_later(struct mqtt_session *s);
/* Ends such a series of attempts. */
void mqtt_stop_retrying(struct mqtt_session *s);
/* Returns the Raft group with the vhost's retained messages. */
uint32_t mqtt_retained_group(const struct mqtt_session *s);

/* --- output.c --- */

/* Completes the packet that was appended to the output from `start` on. If it is too large for the client, it is
 * removed, and the connection ends. */
void mqtt_emit(struct mqtt_session *s, size_t start);
/* Sends PUBACK, PUBREC, PUBREL or PUBCOMP. */
void mqtt_send_ack(struct mqtt_session *s, uint8_t type, uint16_t id, uint8_t reason);

/* --- close.c --- */

void mqtt_release(struct conn *conn);
void mqtt_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms);
/* Closes the connection with CONNACK or DISCONNECT, if the client's version has one for the reason. Returns MQTT_DONE. */
enum mqtt_progress mqtt_fail(struct mqtt_session *s, uint8_t reason, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same, but the client hears of it only after `delay_ms`. */
enum mqtt_progress mqtt_fail_slowly(struct mqtt_session *s, uint8_t reason, const char *text, uint32_t delay_ms);
/* The same for events during which the channel must stay open. The next step closes it. `text` is a constant. */
void mqtt_fail_soon(struct mqtt_session *s, uint8_t reason, const char *text);
/* Returns the reason code for a rule's refusal. */
uint8_t mqtt_reason_of(const struct refusal *refusal);
/* Closes the connection because of a rule's refusal. Returns MQTT_DONE. */
enum mqtt_progress mqtt_refuse(struct mqtt_session *s, const struct refusal *refusal);

/* --- connect.c --- */

enum mqtt_progress mqtt_on_connect(struct mqtt_session *s, const struct mqtt_frame *frame);
/* Returns the expiry that a session gets if its client asks for `wanted_s`. */
uint32_t mqtt_limit_expiry(const struct mqtt_session *s, uint32_t wanted_s);

/* --- login.c --- */

/* Steps of CONNECT. */
enum mqtt_progress mqtt_log_in(struct mqtt_session *s, const struct mqtt_connect *c);
enum mqtt_progress mqtt_open_vhost(struct mqtt_session *s, const struct mqtt_connect *c);
void mqtt_registry_changed(struct session *session, uint64_t now_ms);
/* Names the session's queues and bindings for access_check_connection(). */
access_list_consumers mqtt_list_consumers;

/* --- publish.c --- */

/* Fills `content` with what is stored of a message or a will, whose topic has the routing key `key`. It borrows from the
 * arguments and from `s->stored`. */
void mqtt_make_content(struct mqtt_session *s, const struct mqtt_message *m, struct slice key, struct content *content);
/* Checks the topics of a message or a will, and converts its own to `key`. Returns false if it closed the connection. */
bool mqtt_check_topics(struct mqtt_session *s, const struct mqtt_message *m, struct mqtt_name *space,
                       struct slice *key);

/* --- answers.c --- */

/* Notes the answer for the publisher's next tag. */
void mqtt_expect_answer(struct mqtt_session *s, struct mqtt_answer answer);
/* Answers a packet as soon as all before it have been answered. */
void mqtt_answer_in_turn(struct mqtt_session *s, struct mqtt_answer answer);
/* Sends the answers that are complete. */
void mqtt_flush_answers(struct mqtt_session *s);
/* Applies the publish timeout. Call it at `inbound.check_at_ms`. */
void mqtt_check_publishes(struct mqtt_session *s);
/* Sets up the publisher, or frees its memory if nothing is outstanding. */
void mqtt_reset_publisher(struct mqtt_session *s);

/* --- order.c. `usual` is the enum mqtt_path that a message needs for its QoS and its retain flag. --- */

/* Continues after the client's previous connection, as the MQTT_CONNECTED_ flags describe it. */
void mqtt_order_begin(struct mqtt_session *s, uint64_t connected_flags);
/* Returns the stamp for the connection's messages. It is empty before CONNECT is committed. */
struct mqtt_stamp mqtt_stamp_of(const struct mqtt_session *s);
/* Returns the best path for a message that is not retained and has a QoS below 2. */
uint8_t mqtt_order_plain_path(const struct mqtt_session *s);
/* A step that returns MQTT_DONE once a message can take `inbound.order.path` and overtake none of the client's earlier
 * ones. That is the `wanted` path, unless those are stuck on another. */
enum mqtt_progress mqtt_await_order(struct mqtt_session *s, uint8_t wanted);
/* Counts a message that has been sent after that step. */
void mqtt_order_note_sent(struct mqtt_session *s, uint8_t usual);
/* Returns whether the client changes between kinds of messages too often to wait at each change. */
bool mqtt_order_is_mixing(const struct mqtt_session *s);
/* Returns whether the connection may leave with MQTT_IS_DRAINED. */
bool mqtt_order_is_drained(const struct mqtt_session *s);

/* --- aliases.c --- */

/* Applies the Topic Alias of a received message. Returns 0 or a reason code. */
uint8_t mqtt_resolve_alias(struct mqtt_session *s, struct mqtt_message *m);
/* Returns the alias for a topic that is about to be sent, or 0. `is_known` says whether the client already has it. */
uint16_t mqtt_assign_alias(struct mqtt_session *s, struct slice topic, bool *is_known);
void mqtt_aliases_close(struct mqtt_aliases *aliases);

/* --- subscription.c: steps for one subscription. At MQTT_DONE, `request.result` has 0 or a reason code. --- */

/* Checks a subscription for the request's batch, and declares its queue. */
enum mqtt_progress mqtt_prepare_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub);
/* Consumes from that queue and requests the binding, once the subscription is recorded. */
enum mqtt_progress mqtt_activate_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub,
                                              bool existed);
/* Puts a recorded subscription into effect. With an empty filter, it only consumes from the session's queue. */
enum mqtt_progress mqtt_restore_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub);
/* Closes the connection if an operator has removed a subscription's binding. */
void mqtt_check_bindings(struct mqtt_session *s);

/* --- consumers.c --- */

/* Returns the name of a valid filter's queue. Its data is NULL if the filter cannot be part of a name. */
struct slice mqtt_queue_of(const struct mqtt_session *s, struct slice filter, struct mqtt_name *space);
/* Returns the binding key of a valid filter. Its data is NULL if it would be too long. */
struct slice mqtt_key_of(const struct mqtt_session *s, struct slice filter, struct mqtt_name *space);
/* These return NULL if there is none. A result is valid until a consumer is added or removed. */
struct mqtt_consumer *mqtt_consumer_of(const struct mqtt_session *s, struct slice filter);
struct mqtt_consumer *mqtt_consumer_by_id(const struct mqtt_session *s, uint32_t id);
/* Adds the filter's consumer and attaches it. The reply will be in `request.reply`. */
void mqtt_consumer_attach(struct mqtt_session *s, struct slice filter, const struct queue_record *queue);
void mqtt_consumer_remove(struct mqtt_session *s, struct mqtt_consumer *c);
/* Asks a shared subscription's queue to outlast its consumers by `expiry_s`; 0 withdraws that. */
void mqtt_keep_share(struct mqtt_session *s, const struct mqtt_consumer *c, uint32_t expiry_s);
/* Withdraws it for a filter that ends, whether or not that has a consumer. Ignores a filter that is not shared. */
void mqtt_leave_share(struct mqtt_session *s, struct slice filter);
/* Tells the queues how many unacknowledged deliveries suit the present subscriptions. */
void mqtt_update_prefetch(struct mqtt_session *s);
void mqtt_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                             uint64_t timeout_ms);
void mqtt_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg);

/* --- compose.c --- */

/* Makes the PUBLISH for a delivery, without an alias. It borrows from `d`, `space` and `s->properties`. Returns
 * RULE_REFUSED if the client is not to get the message, and RULE_WAIT if an auth backend has not decided that. With a
 * `recorded_qos`, it is sent even if its subscription has ended, provided that the user may read its topic. */
enum rule_result mqtt_compose(struct mqtt_session *s, const struct mqtt_consumer *c, const struct session_delivery *d,
                              uint8_t recorded_qos, struct mqtt_name *space, struct mqtt_message *m);
/* The same for a retained message that `sub` has asked for. Returns false if the client is not to get it. */
bool mqtt_compose_copy(struct mqtt_session *s, const struct mqtt_subscription *sub,
                       const struct session_delivery *delivery, bool is_begun, struct mqtt_message *m);

/* --- deliver.c --- */

/* Returns true if the connection's state and its output allow a PUBLISH. */
bool mqtt_may_send(const struct mqtt_session *s);
/* Returns true if the client's window allows it. `reserved` is as for mqtt_flight_begin(). */
bool mqtt_window_takes(const struct mqtt_session *s, uint8_t qos, const struct mqtt_flight *reserved);
/* Sends a composed PUBLISH. Returns its flight, or NULL at QoS 0. */
struct mqtt_flight *mqtt_send_publish(struct mqtt_session *s, const struct mqtt_consumer *c,
                                      const struct session_delivery *d, struct mqtt_message m,
                                      struct mqtt_flight *reserved);
void mqtt_deliver(struct session *session, uint16_t channel, const struct session_delivery *d);
bool mqtt_is_holding(const struct session *session, uint16_t channel);
/* Sends the deliveries that wait, as far as the window and the output allow. */
void mqtt_send_waiting(struct mqtt_session *s);
/* The oldest packet ID that was being recorded is committed. */
void mqtt_open_gate(struct mqtt_session *s);
void mqtt_deliveries_close(struct mqtt_session *s);

/* --- flights.c --- */

/* Takes over the packet IDs of the session's record, and sends PUBREL for those that have been released.
 * `queue` is the one that the record had. */
void mqtt_flights_restore(struct mqtt_session *s, struct slice recorded, uint64_t queue);
/* Returns the number of messages that count against the client's Receive Maximum. */
size_t mqtt_in_flight(const struct mqtt_session *s);
/* Returns the highest packet ID that a delivery at QoS 2 can get after a fork. */
uint16_t mqtt_last_id_at_qos_2(const struct mqtt_session *s);
/* Gives a delivery its packet ID. `reserved` is the one that it had on an earlier connection, or NULL. */
struct mqtt_flight *mqtt_flight_begin(struct mqtt_session *s, const struct mqtt_consumer *c,
                                      const struct session_delivery *d, uint8_t qos, struct mqtt_flight *reserved);
/* Ends a reserved flight whose delivery cannot be sent again. */
void mqtt_flight_drop(struct mqtt_session *s, struct mqtt_flight *f);
/* Records the unacknowledged messages at QoS 1, so that a later connection repeats them whatever its subscriptions are.
 * Call it before the subscriptions change. */
void mqtt_flights_record(struct mqtt_session *s);
/* Releases the IDs that an earlier connection has used for retained messages that will not be sent again. */
void mqtt_flights_release_copies(struct mqtt_session *s);
/* Takes a confirm. Returns false if the tag is the publisher's. */
bool mqtt_flight_confirm(struct mqtt_session *s, uint64_t tag, bool ok);
/* Hands the collected settlements to the backend. */
void mqtt_flush_settlements(struct mqtt_session *s);
/* The same at the end of a turn, unless they can wait until `sending.acks_due_ms`. */
void mqtt_flush_or_defer_settlements(struct mqtt_session *s);
/* Frees the tables that are empty, or everything. */
void mqtt_flights_free(struct mqtt_session *s, bool all);

/* --- listing.c --- */

void mqtt_info(const struct session *session, struct session_info *info);
bool mqtt_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info);
const struct counts *mqtt_channel_counts(const struct session *session, uint16_t channel);
bool mqtt_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                        struct session_consumer_info *info);

#endif
