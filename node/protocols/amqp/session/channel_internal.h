/* Inside node/protocols/amqp/session only: what the files of a channel offer each other.
 *
 * A channel does one thing at a time: while it waits for an answer of the broker (struct question) its next frame stays
 * in the input and the connection is stalled. */
#ifndef WARREN_NODE_SESSION_CHANNEL_INTERNAL_H
#define WARREN_NODE_SESSION_CHANNEL_INTERNAL_H

#include "node/protocols/amqp/session/channel_state.h"
#include "node/protocols/amqp/session/session_internal.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/log_offset.h"

/* --- connection.c --- */
void session_mark_dirty(struct channel *ch); /* it has news for the end of the turn */

/* --- failure.c --- */
/* Ends the channel, or the connection when the code is a hard one. */
void channel_fail(struct channel *ch, uint16_t code, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* The same for what a rule has refused. */
void channel_refuse(struct channel *ch, const struct refusal *refusal);

/* --- channel.c --- */
/* False: the frame must wait. */
bool channel_frame(struct amqp_session *s, const struct amqp_frame *f);
void channel_method(struct channel *ch, const struct amqp_method *m);
struct channel *channel_open(struct amqp_session *s, uint16_t number);
void channel_release(struct channel *ch); /* closes it at the backend and empties it; the struct stays */
void channel_free(struct channel *ch);    /* and forgets the number */
void channel_send(struct channel *ch, const struct amqp_method *m);
void channel_send_empty(struct channel *ch, unsigned number); /* an -ok without fields */

/* --- parting.c --- */
/* Releases the channel and tells the client, when what it had under way has happened. `m`: channel.close; NULL: the client
 * closes it, and the number is free with close-ok. */
void channel_part(struct channel *ch, const struct amqp_method *m);

/* --- channel_question.c --- */
/* Opens a question of the method in hand. `name` is copied. */
void channel_question_open(struct channel *ch, enum question_kind kind, struct slice name, bool no_wait);
void channel_question_close(struct question *q);
void channel_answer_detach(struct channel *ch, const struct question *q); /* cancel-ok, and the consumer goes */
/* Translates a rule's result, and returns true for RULE_DONE. On RULE_REFUSED the channel fails. On RULE_WAIT the channel
 * waits and then runs `m` again, or the held publish if `m` is NULL; the caller must not use `m` any more. */
bool channel_proceeds(struct channel *ch, const struct amqp_method *m, enum rule_result result,
                      const struct refusal *refusal);
/* Opens a question for the method in hand and submits the plan. */
void channel_submit(struct channel *ch, enum question_kind kind, const struct declare_plan *plan, bool no_wait);
/* Sends the -ok of an exchange method or a binding. */
void channel_send_change_ok(struct channel *ch, unsigned method);

/* --- channel_exchange.c, channel_queue.c, channel_basic.c --- */
void channel_exchange_declare(struct channel *ch, const struct amqp_method *m);
void channel_exchange_delete(struct channel *ch, const struct amqp_method *m);
void channel_exchange_bind(struct channel *ch, const struct amqp_method *m, bool unbind);
void channel_queue_declare(struct channel *ch, const struct amqp_method *m);
void channel_queue_bind(struct channel *ch, const struct amqp_method *m);
void channel_queue_unbind(struct channel *ch, const struct amqp_method *m);
bool channel_queue_may_follow(const struct channel *ch, const struct amqp_frame *f); /* while declares are ahead */
void channel_queue_purge(struct channel *ch, const struct amqp_method *m);
void channel_queue_delete(struct channel *ch, const struct amqp_method *m);
void channel_queue_declared(struct channel *ch, const struct question *q, const struct backend_reply *reply);
void channel_queue_tell_stream_end(struct channel *ch, const struct question *q, const struct backend_reply *reply);
void channel_basic_qos(struct channel *ch, const struct amqp_method *m);
void channel_basic_consume(struct channel *ch, const struct amqp_method *m);
void channel_basic_attach_reply_consumer(struct channel *ch, const struct question *q,
                                         const struct backend_reply *reply);
void channel_basic_cancel(struct channel *ch, const struct amqp_method *m);
void channel_basic_get(struct channel *ch, const struct amqp_method *m);
void channel_basic_recover(struct channel *ch, const struct amqp_method *m);
/* Finds a queue with declare_find_queue(). Returns NULL if the channel failed or the method waits. */
const struct queue_record *channel_queue_find(struct channel *ch, const struct amqp_method *m, struct slice name,
                                              enum queue_use use);
/* False: the channel failed (404). An empty name becomes the last declared queue's. */
bool channel_queue_expand_name(struct channel *ch, struct slice *name);

/* --- channel_consumers.c --- */
struct consumer *channel_consumer_create(struct channel *ch, struct slice tag);
struct consumer *channel_consumer_by_id(struct channel *ch, uint32_t id);
struct consumer *channel_consumer_by_tag(struct channel *ch, struct slice tag);
void channel_consumer_destroy(struct channel *ch, struct consumer *c);
void channel_consumers_close(struct channel *ch);
void channel_consumer_announce(struct channel *ch, struct consumer *c); /* consume-ok, once */
static inline struct slice channel_consumer_tag(const struct consumer *c)
{
    return slice_of(c->tag, c->tag_size);
}

/* --- channel_publish.c --- */
/* False: too much is under way; the frame must wait. */
bool channel_publish_begin(struct channel *ch, const struct amqp_method *m);
void channel_publish_header(struct channel *ch, const struct amqp_frame *f);
void channel_publish_body(struct channel *ch, struct slice part);
void channel_publish_again(struct channel *ch); /* after a refresh */
void channel_publish_own(struct channel *ch);   /* copies what is borrowed from the input */
void channel_publishing_close(struct channel *ch);
void channel_publish_send(struct channel *ch, const struct outgoing *m); /* to its queues, or back to the client */

/* --- channel_confirms.c --- */
void channel_confirms_flush(struct channel *ch); /* writes acks and nacks */

/* --- channel_acks.c --- */
/* Settles what the client names, at once or at tx.commit; 406 for an unknown tag. */
void channel_acks_settle(struct channel *ch, uint64_t tag, bool multiple, uint8_t outcome);
/* Handles basic.park (node/formats/amqp/link_extension.h). */
void channel_acks_park(struct channel *ch, const struct amqp_basic_park *park);
void channel_acks_requeue_all(struct channel *ch);
/* Drops the unacked deliveries of cancelled log consumers if there are too many. No timeout would free them. */
void channel_acks_forget_abandoned(struct channel *ch);
/* Counts and settles a delivery that has been taken out of the table. */
void channel_acks_apply(struct channel *ch, const struct unacked_entry *e, uint8_t outcome);
/* The client closes the channel or its connection with this reply code. */
void channel_acks_leave(struct channel *ch, uint16_t code);
void session_acks_leave(struct amqp_session *s, uint16_t code);
void channel_settle_add(struct channel *ch, uint32_t group, uint64_t dseq, uint8_t outcome);

/* --- channel_deliver.c --- */
/* Sends the acknowledgements that any channel of the connection holds back. */
void session_settle_flush(struct amqp_session *s);
void channel_deliver(struct channel *ch, struct consumer *c, const struct session_delivery *d); /* to the client, now */

/* --- channel_log.c: consumers that read a log --- */
void channel_log_consume(struct channel *ch, const struct amqp_method *m, const struct queue_record *q,
                         struct slice name);
bool channel_log_is_asked_for(struct slice arguments); /* of basic.consume: by x-replay-from, of an ordinary queue */
void channel_log_begin(struct consumer *c, const struct backend_reply *reply); /* the broker has found its place */
/* The broker has found no log. True: the queue is there, and the channel was told. */
bool channel_log_is_missing(struct channel *ch, const struct consumer *c, struct slice name);
void channel_log_settled(struct channel *ch, uint64_t dseq, uint8_t outcome); /* room for one more */
void channel_log_left(struct consumer *c);                                    /* it goes, and its channel stays */
void channel_log_free(struct consumer *c);
uint64_t channel_log_next(const struct consumer *c); /* offset of the message that it gets next */
void channel_log_show(struct channel *ch);           /* what consumers have room for; at the end of a turn */

/* --- channel_log_place.c: how far readers with a name have got --- */
struct log_place;
struct log_place *log_place_open(struct channel *ch, const struct consumer *c, struct slice name,
                                 uint8_t from /* enum log_from */);
/* The reader is past this message: the client has it, or does not want it. */
void log_place_passed(struct log_place *p, uint64_t offset, bool delivered);
void log_place_left(struct log_place *p); /* its consumer goes; what the client holds may still be settled */
void log_places_settled(struct channel *ch, uint32_t consumer, uint32_t offset /* its lower half */, bool requeued);
void log_places_store(struct channel *ch); /* what was settled since the last time */
void log_places_close(struct channel *ch);

/* --- channel_held.c --- */
bool channel_must_hold(const struct channel *ch);
void channel_hold(struct channel *ch, const struct session_delivery *d);   /* copies */
void channel_held_show(struct channel *ch);                                /* what there is room for */
void channel_held_give_back(struct channel *ch, const struct consumer *c); /* it goes; NULL: all go */

/* --- channel_tx.c --- */
void channel_tx_consumer_timed_out(struct channel *ch, uint32_t consumer);
/* The group has requeued the gets up to `last_dseq`, so no commit can acknowledge them. */
void channel_tx_gets_timed_out(struct channel *ch, uint32_t group, uint64_t last_dseq);
void channel_tx_select(struct channel *ch);
bool channel_tx_may_commit(struct channel *ch); /* false: tx.commit has to wait for the storage quota */
void channel_tx_commit(struct channel *ch);
void channel_tx_rollback(struct channel *ch);
void channel_tx_publish(struct channel *ch, const struct outgoing *m); /* copies; may fail the channel */
void channel_tx_settle(struct channel *ch, const struct unacked_entry *e, uint8_t outcome);
bool channel_tx_fits(struct channel *ch);     /* false: more is held than may be, and the channel failed */
void channel_tx_continue(struct channel *ch); /* at the end of a turn: commit-ok, if nothing is waited for */

#endif
