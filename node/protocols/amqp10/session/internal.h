/* The functions that the files of this folder share. Those that take a `struct session` implement the member of struct
 * session_protocol with the same name. */
#ifndef WARREN_NODE_AMQP10_SESSION_INTERNAL_H
#define WARREN_NODE_AMQP10_SESSION_INTERNAL_H

#include "base/mem.h"
#include "node/protocols/amqp10/session/state.h"
#include "node/protocols/rules/activemq_schedule.h"
#include "node/protocols/rules/declare.h"

#define CONDITION_DECODE_ERROR "amqp:decode-error"
#define CONDITION_FRAMING_ERROR "amqp:connection:framing-error"
#define CONDITION_ILLEGAL_STATE "amqp:illegal-state"
#define CONDITION_INTERNAL_ERROR "amqp:internal-error"
#define CONDITION_INVALID_FIELD "amqp:invalid-field"
#define CONDITION_LIMIT_EXCEEDED "amqp:resource-limit-exceeded"
#define CONDITION_NOT_ALLOWED "amqp:not-allowed"
#define CONDITION_NOT_FOUND "amqp:not-found"
#define CONDITION_NOT_IMPLEMENTED "amqp:not-implemented"
#define CONDITION_PRECONDITION_FAILED "amqp:precondition-failed"
#define CONDITION_RESOURCE_DELETED "amqp:resource-deleted"
#define CONDITION_SIZE_EXCEEDED "amqp:link:message-size-exceeded"
#define CONDITION_UNAUTHORIZED "amqp:unauthorized-access"

enum amqp10_progress {
    AMQP10_DONE,    /* The request has succeeded or failed. */
    AMQP10_AGAIN,   /* Call the handler again, as soon as no reply of the backend is outstanding. */
    AMQP10_BLOCKED, /* Call the handler again after the next event. */
};

/* An error for the client. It borrows both texts. */
struct amqp10_fault {
    const char *condition, *text;
};

/* A fault whose text is formatted into space that lasts until the end of the enclosing block. */
#define FAULT(condition, ...) amqp10_fault_format((char[TOPOLOGY_TEXT_MAX]){0}, condition, __VA_ARGS__)
#define NO_FAULT ((struct amqp10_fault){0})

static inline struct amqp10_connection *amqp10_connection_of(const struct session *session)
{
    return (struct amqp10_connection *)session;
}

/* Returns the session that has the backend's channel `channel`, or NULL if it has ended. */
static inline struct amqp10_session *amqp10_session_of(const struct session *session, uint16_t channel)
{
    struct amqp10_session *s = channel ? map_u64_get(&amqp10_connection_of(session)->sessions, channel - 1U) : NULL;
    return s && s->channel ? s : NULL;
}

static inline bool amqp10_link_is_incoming(const struct amqp10_link *link)
{
    return link->kind < AMQP10_CONSUMER;
}

static inline bool amqp10_link_reads_stream(const struct amqp10_link *link)
{
    return link->reader && !link->reader->stream.browser;
}

static inline bool amqp10_link_is_subscription(const struct amqp10_link *link)
{
    return link->subscription.is_durable || link->subscription.is_shared;
}

/* Returns true if messages may pass over the link. */
static inline bool amqp10_link_is_open(const struct amqp10_link *link)
{
    return link->state == AMQP10_ATTACHED && link->session->channel && !link->session->is_ending;
}

static inline struct amqp10_session *amqp10_session_at(struct list *turn)
{
    return LIST_ITEM(turn, struct amqp10_session, turn);
}

/* --- connection.c --- */

extern const struct conn_protocol amqp10_protocol;

/* --- input.c --- */

/* These implement struct conn_protocol. */
enum conn_step amqp10_step(struct conn *conn, struct fifo *input);
bool amqp10_skim(struct conn *conn, struct fifo *input);
void amqp10_reply(struct session *session, uint16_t channel, const struct backend_reply *reply);
/* Continues the request at `step`. */
enum amqp10_progress amqp10_go_to(struct amqp10_connection *c, uint8_t step);
/* Repeats the current step once the rule that returned RULE_WAIT has its information. */
enum amqp10_progress amqp10_wait(struct amqp10_connection *c);
/* Call this before asking the backend about the object `name`. The request continues after the reply. */
void amqp10_expect_reply(struct amqp10_session *s, struct slice name);
/* Submits the plan if `result` is RULE_DONE, closes it, and returns `result`. */
enum rule_result amqp10_submit(struct amqp10_session *s, enum rule_result result, struct declare_plan *plan);
/* Interprets the reply to the last question or plan, as declare_read_reply() does. */
enum rule_result amqp10_read_reply(struct amqp10_connection *c, bool deleting, struct refusal *refusal);

/* --- output.c --- */

bool amqp10_wants_deliveries(const struct session *session);
/* Sends a frame. Closes the connection if it exceeds the client's max-frame-size. */
void amqp10_send(struct amqp10_connection *c, uint16_t channel, const struct amqp10_performative *performative);
/* Sends the session's flow state, and that of `link` unless it is NULL. */
void amqp10_send_flow(struct amqp10_session *s, const struct amqp10_link *link);
/* Our part in a delivery. A second receiver leaves the settling to the client. */
enum amqp10_role { AMQP10_AS_SENDER, AMQP10_AS_RECEIVER, AMQP10_AS_SECOND_RECEIVER };
static inline enum amqp10_role amqp10_role_for(const struct amqp10_arrival *arrival)
{
    return arrival->settles_second ? AMQP10_AS_SECOND_RECEIVER : AMQP10_AS_RECEIVER;
}
/* Sends the state of the deliveries from `first` to `last`. */
void amqp10_send_disposition(struct amqp10_session *s, enum amqp10_role role, uint32_t first, uint32_t last,
                             const struct amqp10_state *state);
struct amqp10_fault amqp10_fault_format(char space[TOPOLOGY_TEXT_MAX], const char *condition, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The result borrows from `refusal`. */
struct amqp10_fault amqp10_fault_of(const struct refusal *refusal);
/* Appends the encoded error, or nothing for NO_FAULT. `info` is an encoded map, or absent. */
void amqp10_fault_put(const struct amqp10_connection *c, struct buf *out, struct amqp10_fault fault, struct slice info);
/* Appends `text` as a string, with question marks for the bytes above 127 if it is not valid UTF-8. */
void amqp10_text_put(struct buf *out, struct slice text);

/* --- login.c --- */

/* Takes the protocol header that the phase asks for. */
void amqp10_on_header(struct amqp10_connection *c, struct slice header);
enum amqp10_progress amqp10_on_sasl(struct amqp10_connection *c, const struct amqp10_performative *performative);
enum amqp10_progress amqp10_on_open(struct amqp10_connection *c, const struct amqp10_open *open);
/* `fails` tells the client that a close follows. */
void amqp10_send_open(struct amqp10_connection *c, bool fails);

/* --- client_id.c --- */

#define CAPABILITY_SOLE_CONNECTION "sole-connection-for-container"

/* Claims the container ID in the whole cluster if `open` asks for that. The request continues after the reply. */
void amqp10_client_id_claim(struct amqp10_connection *c, const struct amqp10_open *open);
/* Reads that reply. Returns false if it has closed the connection. */
bool amqp10_client_id_is_granted(struct amqp10_connection *c);
/* Closes the channel of the claim, if it is open. The claim itself lasts as long as the connection. */
void amqp10_client_id_close_channel(struct amqp10_connection *c);

/* --- close.c --- */

void amqp10_release(struct conn *conn);
void amqp10_force_close(struct session *session, uint16_t code, const char *text, uint64_t now_ms);
/* Records the client's close frame. */
void amqp10_note_close(struct amqp10_connection *c, const struct amqp10_performative *close);
enum amqp10_progress amqp10_on_close(struct amqp10_connection *c, const struct amqp10_performative *close);
/* Closes the connection with an error. Returns AMQP10_DONE. */
enum amqp10_progress amqp10_fail(struct amqp10_connection *c, struct amqp10_fault fault);
/* The same with the encoded map `info` in the error. */
void amqp10_fail_with_info(struct amqp10_connection *c, struct amqp10_fault fault, struct slice info);
/* The same, but the client is not told before `delay_ms` have passed. */
enum amqp10_progress amqp10_fail_after(struct amqp10_connection *c, struct amqp10_fault fault, uint32_t delay_ms);
/* Closes the connection and returns true if the refusal cannot be reported as the failure of one request. */
bool amqp10_fail_if_fatal(struct amqp10_connection *c, const struct refusal *refusal);

/* --- session.c --- */

enum amqp10_progress amqp10_on_begin(struct amqp10_connection *c, const struct amqp10_frame *f);
/* Returns the ID of the Warren shovel that has opened the connection, or 0 for any other client. */
uint64_t amqp10_shovel_id(const struct amqp10_connection *c);
/* Handles any frame on the channel of a session. */
enum amqp10_progress amqp10_on_session_frame(struct amqp10_session *s, const struct amqp10_frame *f);
/* Closes the incoming window during an alarm, and otherwise opens it again when half of it is used. */
void amqp10_session_adjust_window(struct amqp10_session *s);
/* Schedules the end of the session. Returns AMQP10_DONE. */
enum amqp10_progress amqp10_session_end(struct amqp10_session *s, struct amqp10_fault fault);
/* A step of that end. The last one frees the session if the client has ended it too. */
enum amqp10_progress amqp10_session_continue_ending(struct amqp10_session *s);
/* Closes the backend's channel, if it is open. */
void amqp10_session_close_channel(struct amqp10_session *s);
void amqp10_session_destroy(struct amqp10_session *s);

/* --- link.c --- */

/* Schedules the detaching of the link, unless that has begun. Returns AMQP10_DONE. */
enum amqp10_progress amqp10_link_detach(struct amqp10_link *link, struct amqp10_fault fault);
/* A step of that. The last one frees the link if the client has detached it too. */
enum amqp10_progress amqp10_link_continue_detaching(struct amqp10_link *link);
void amqp10_on_detach(struct amqp10_link *link, const struct amqp10_detach *detach);
void amqp10_link_destroy(struct amqp10_link *link);
/* Schedules the detaching of a link whose queue is gone. */
void amqp10_link_lose_queue(struct amqp10_link *link);
void amqp10_queues_deleted(struct session *session);

/* --- attach.c --- */

enum amqp10_progress amqp10_on_attach(struct amqp10_session *s, const struct amqp10_attach *attach);
/* Reports that the client has used `address`, which has the format of RabbitMQ 3, unless it has reported one before. */
void amqp10_report_old_address(struct amqp10_connection *c, struct slice address);

/* --- terminus.c --- */

/* Appends the terminus that `link` really has, where the client has asked for `wanted`. */
void amqp10_terminus_put_answer(struct buf *out, const struct amqp10_link *link, const struct amqp10_terminus *wanted);

/* --- transfer.c --- */

enum amqp10_progress amqp10_on_transfer(struct amqp10_link *link, const struct amqp10_frame *f);
/* Gives an incoming link more credit if it has used half, and few enough of its messages are unconfirmed. */
void amqp10_link_grant_credit(struct amqp10_link *link);
/* Drops the message that is arriving. */
void amqp10_arrival_clear(struct amqp10_link *link);
/* Settles the message that has arrived, unless the client has done so. */
void amqp10_arrival_settle(struct amqp10_link *link, const struct amqp10_state *outcome);
/* Rejects the message that has arrived. Detaches the link if the client has settled it. Returns AMQP10_DONE. */
enum amqp10_progress amqp10_arrival_reject(struct amqp10_link *link, struct amqp10_fault fault);

/* --- publish.c --- */

enum amqp10_progress amqp10_on_message(struct amqp10_link *link, struct slice payload);
/* Calls publish_prepare() for the message in the connection's `received`. With `is_list`, the key is a composite
 * destination. With `is_jms`, an exchange stands for a JMS topic. `schedule` may be NULL. */
enum rule_result amqp10_prepare(struct amqp10_session *s, struct slice exchange, struct slice key, bool is_list,
                                bool is_jms, bool transactional, const struct activemq_schedule *schedule, struct publish_plan *plan,
                                struct refusal *refusal);

/* --- confirm.c --- */

struct amqp10_transaction;

/* Publishes a prepared message for the arrival on `link`, or for `transaction`. The other one is NULL. */
void amqp10_publish(struct amqp10_session *s, const struct outgoing *message, struct amqp10_link *link,
                    struct amqp10_transaction *transaction);
/* Settles deliveries to the client with the outcome `code`, once their queues have committed all outcomes so far. */
void amqp10_settle_when_committed(struct amqp10_session *s, uint32_t first, uint32_t last, uint64_t code);
/* Sends the outcomes of the publishes that are complete. */
void amqp10_flush_confirms(struct amqp10_session *s);
/* Applies the publish timeout. Call it at `check_at_ms`. */
void amqp10_check_publishes(struct amqp10_connection *c);

/* --- consumer.c --- */

/* Asks the backend to attach a consumer to `queue`. Never waits. */
enum rule_result amqp10_consumer_open(struct amqp10_link *link, const struct queue_record *queue,
                                      struct slice properties, struct refusal *refusal);
/* Returns the link's name, if that can be a consumer tag. */
struct slice amqp10_consumer_tag(const struct amqp10_link *link);
/* Gives the link a consumer ID, for a queue or a stream. */
void amqp10_consumer_register(struct amqp10_link *link);
/* Handles the link's part of a flow for a link on which the client receives. */
enum amqp10_progress amqp10_consumer_on_flow(struct amqp10_link *link, const struct amqp10_flow *flow);
/* Sends the flow that the link owes, once its source has answered and its messages have left. */
void amqp10_consumer_flush_flow(struct amqp10_link *link);
/* Tells the queues about the credit that has changed. */
void amqp10_flush_credit(struct amqp10_session *s);
void amqp10_credit(struct session *session, uint16_t channel, const struct session_credit *state);
void amqp10_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                               uint64_t timeout_ms);
void amqp10_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue),
                             void *arg);

/* --- deliver.c --- */

void amqp10_deliver(struct session *session, uint16_t channel, const struct session_delivery *d);
/* Uses one credit to send `payload`, which is copied if it has to wait. `d` is NULL for a management response, and
 * `d->group` is 0 for a stream. Returns false, and detaches the link, if the message is too large for the client. */
bool amqp10_link_send(struct amqp10_link *link, struct slice payload, const struct session_delivery *d);
/* Returns true if a message would begin to leave at once. */
bool amqp10_session_can_send(const struct amqp10_session *s);
/* Sends waiting messages as far as the window and the output allow. */
void amqp10_flush_waiting(struct amqp10_session *s);
/* Removes the link's waiting messages, and gives them back to their queue. */
void amqp10_link_drop_waiting(struct amqp10_link *link);

/* --- settle.c --- */

/* A delivery that has got its outcome in a transaction that is still open. */
struct amqp10_unsettled {
    struct list held;         /* In a transaction's `settlements`. */
    struct amqp10_link *link; /* NULL: it has detached. */
    uint64_t transaction;     /* The number of the one that holds it. */
    uint64_t tag;             /* In the session's `deliveries`. */
    bool client_settled;
    struct buf outcome; /* Encoded, while a transaction holds the delivery. */
    bool is_offered;    /* The backend has that outcome, and applies it if the transaction commits. */
};

/* Returns the ID for the next delivery, and tracks the delivery unless the link is settled. */
uint32_t amqp10_begin_delivery(struct amqp10_link *link, uint32_t group, uint64_t dseq);
/* The client ends the session or the connection without an error, which releases the unsettled deliveries. */
void amqp10_session_leave(struct amqp10_session *s);
enum amqp10_progress amqp10_on_disposition(struct amqp10_session *s, const struct amqp10_disposition *disposition);
/* Passes the held outcome to the backend ahead of an atomic commit, and changes nothing else. */
void amqp10_unsettled_offer(struct amqp10_session *s, struct amqp10_unsettled *u);
/* Applies the outcome that a transaction has held, or takes it back. */
void amqp10_unsettled_discharge(struct amqp10_session *s, struct amqp10_unsettled *u, bool commit);
/* Gives the link's deliveries back to their queue, except those in transactions. */
void amqp10_link_release_unsettled(struct amqp10_link *link);
/* Collects a settlement for the backend. `outcome` is an enum settle_outcome. */
void amqp10_settle(struct amqp10_session *s, uint32_t group, uint64_t dseq, uint8_t outcome);

/* --- reader.c --- */

/* Creates `link->reader` from the source's `filters`, and asks the backend for the position. Returns false and fills
 * `err` if a filter is invalid. */
bool amqp10_reader_open(struct amqp10_link *link, struct slice filters, struct err *err);
/* Returns NULL if a source of this kind applies all of `filters` other than those of JMS, or else a constant text that says why not. */
const char *amqp10_check_filters(struct slice filters, bool is_stream);
/* Returns the selector and no-local among `filters`. */
struct amqp10_jms_filters amqp10_read_jms_filters(struct slice filters);
/* Creates `link->reader` as a browser of `queue`, and asks the backend for the queue. Never waits. */
enum rule_result amqp10_browser_open(struct amqp10_link *link, const struct queue_record *queue, struct slice selector,
                                     struct refusal *refusal);
/* Appends the link properties that tell a shovel which stream it reads, from the backend's `reply` to stream_end. */
void amqp10_reader_put_identity(struct buf *out, const struct amqp10_reader *r, const struct backend_reply *reply);
/* Frees `link->reader`, if there is one. */
void amqp10_reader_close(struct amqp10_link *link);
/* Delivers from the session's streams as far as credit, window and output allow. */
void amqp10_readers_deliver(struct amqp10_session *s);
void amqp10_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next);
struct stream_reader *amqp10_idle_reader(struct session *session, uint16_t channel, uint32_t id);

/* --- transaction.c --- */

/* Handles a message to the coordinator. */
enum amqp10_progress amqp10_on_control(struct amqp10_link *link, struct slice payload);
/* Returns the number in a transaction's ID, or 0, which no transaction has. */
uint64_t amqp10_transaction_number(struct slice id);
/* Returns true if a transaction may commit although its message to this address has no queue. */
bool amqp10_transaction_may_drop(const struct amqp10_address *to);
/* Holds a message until the commit. Returns false if the transactions would exceed their bound. */
bool amqp10_transaction_hold_message(struct amqp10_transaction *t, const struct amqp10_address *to,
                                     struct slice payload);
/* Returns whether that has failed because of the node's memory. */
bool amqp10_transaction_lacks_memory(const struct amqp10_transaction *t);
/* Holds the encoded `outcome` of a delivery until the commit. */
void amqp10_transaction_hold_outcome(struct amqp10_transaction *t, struct amqp10_unsettled *u, struct slice outcome,
                                     bool removes);
/* Makes the commit of the transaction with this number fail, if any session of the connection has one. */
void amqp10_transaction_doom(struct amqp10_session *s, uint64_t number, const char *reason);
/* Fails the transactions that have accepted a delivery of this consumer. */
void amqp10_transactions_time_out(struct amqp10_session *s, uint32_t consumer);
/* Rolls back the transactions that `controller` has declared. */
void amqp10_transactions_roll_back(struct amqp10_link *controller);
/* Adds the numbers of held messages and outcomes to `info`. */
void amqp10_transactions_count(const struct amqp10_session *s, struct session_channel_info *info);

/* --- management.c --- */

enum amqp10_progress amqp10_on_request(struct amqp10_link *link, struct slice payload);
/* Sends the responses that have waited for credit. */
void amqp10_flush_responses(struct amqp10_link *link);

/* --- listing.c --- */

/* Adds what the session has done to `sum`. */
void amqp10_session_add_stats(const struct amqp10_session *s, struct session_stats *sum);
void amqp10_info(const struct session *session, struct session_info *info);
bool amqp10_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info);
bool amqp10_next_exchange(const struct session *session, uint64_t *cursor, struct session_exchange_info *info);
const struct counts *amqp10_channel_counts(const struct session *session, uint16_t channel);
bool amqp10_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                          struct session_consumer_info *info);

#endif
