/* From a client's message to its queues: permissions, routing, delays, deduplication, half messages and counters.
 *
 *     publish_prepare() -> publish_send() -> confirms_reply() for each session_confirm() -> publish_next_confirm()
 *
 * Thread: the session's. Lifetime: publisher_init() .. publisher_close(). */
#ifndef WARREN_NODE_RULES_PUBLISH_H
#define WARREN_NODE_RULES_PUBLISH_H

#include "node/formats/calendar/recurrence.h"
#include "node/formats/message/half.h"
#include "node/formats/message/properties.h"
#include "node/protocols/rules/access.h"
#include "node/protocols/rules/confirms.h"
#include "node/protocols/rules/counts.h"

/* The reply-to address that stands for the client's own direct reply-to queue. */
#define PUBLISH_DIRECT_REPLY_TO "amq.rabbitmq.reply-to"

struct publish_cache;

/* The publishing side of one backend channel. The pointers are borrowed. */
struct publisher {
    struct principal *principal;
    struct backend_channel *channel;
    uint16_t number; /* The channel's. */
    struct session_stats *stats;
    struct counts *counts; /* May be NULL if only publish_append() is used. */
    struct confirms confirms;
    /* The next message is one that a link would send again and again. It is refused if it can never fit into a queue. */
    bool retries;
    bool has_timed_out;          /* See publish_confirm_timeout(). */
    bool holds;                  /* Its messages join an atomic transaction in the backend, and get no tags. */
    int64_t jms_client;          /* Its no-local subscriptions get none of its messages (router/jms.h); 0: none. */
    struct publish_cache *cache; /* The last permission and route. Allocated with the first message. */
    struct buf copies;           /* Space for `more_keys` and `more_queues` of the last request. */
};

/* A message as the client sent it. Exchange and routing key are at most 255 bytes long. */
struct publish_request {
    struct slice exchange, routing_key, properties, body;
    const struct amqp_properties_brief *brief; /* Of `properties`. */
    struct slice reply_queue;                  /* The client's direct reply-to queue; empty: it has none. */
    struct blob *space;                        /* See struct publish. */
    bool mandatory;
    bool transactional;      /* The message will be held until a transaction commits. */
    struct slice envelope;   /* See struct content. Empty unless the client speaks AMQP 1.0. */
    struct slice mqtt_topic; /* See struct route_query. At most 255 bytes long. */
    /* The items of two arrays, whose permissions the caller has checked: routing keys that act as BCC, and the names
     * of queues that get the message besides those of its exchange. */
    struct slice more_keys, more_queues;
    /* What the protocol itself says about a delay; 0: nothing. The time is since 1970, and goes before its header. */
    uint64_t delay_ms, delivery_time_ms;
    bool is_topic;   /* A delayed message waits even without a route, because the topic may have subscribers by then. */
    bool is_relayed; /* It comes from a shovel or a federation link, so it has had its delay. */
    const struct recurrence *recurrence;   /* NULL unless the message recurs. Its key, or else its ID, can cancel it. */
    const struct amqp_mark *cancelled_key; /* Unless it is NULL, it acts as x-schedule-cancel. */
};

/* A checked message and its route. */
struct outgoing {
    const struct route *route;
    struct publish publish;
    bool mandatory;
};

/* The result of publish_prepare(). `message` borrows from the other members, from the request and from the publisher,
 * until the publisher's next message or the next change of the topology. Do not copy a plan. */
struct publish_plan {
    struct outgoing message;
    struct buf properties, stamped, recurrence;
    struct amqp_marks marks;
    struct amqp_half half;
    struct enqueue_half half_command;
    struct route_store store; /* Of a message that is redirected, with its route. */
    struct route store_route;
    bool has_more_queues; /* It cannot be routed again later. */
    bool is_scheduled;    /* It is redirected to wait at its exchange, or concerns a message that does. */
};

/* Sets up a publisher on `channel`, which has the number `number` and stays the caller's to close. */
void publisher_init(struct publisher *publisher, struct principal *principal, struct backend_channel *channel,
                    uint16_t number, struct session_stats *stats, struct counts *counts);

/* Forgets outstanding publishes and frees the publisher's memory. It may be called twice. */
void publisher_close(struct publisher *publisher);

/* Checks a body's size against max_message_size, so that a protocol can refuse it before reading it. Never waits. */
enum rule_result publish_check_size(const struct principal *principal, uint64_t body_size, struct refusal *refusal);

/* Checks ahead of any message that the client may publish to `exchange` with `*key`, and that the exchange exists. `key`
 * is NULL if it is not known yet. If `queue` is not NULL, the key has to name a queue, which is returned there and is
 * valid until the topology changes. Each message is still checked by publish_prepare(). */
enum rule_result publish_check_target(struct principal *p, struct slice exchange, const struct slice *key,
                                      const struct queue_record **queue, struct refusal *refusal);

/* Checks permissions and properties, and routes the message. Sends nothing. After RULE_DONE, and only then, the caller
 * owns `plan` and must call publish_plan_close(). */
enum rule_result publish_prepare(struct publisher *publisher, const struct publish_request *request, uint64_t now_ms,
                                 struct publish_plan *plan, struct refusal *refusal);

/* Sends the planned message to one store instead of its queues. The store's group routes it when it forwards it. */
void publish_redirect(struct publish_plan *plan, struct route_store store);

/* Turns the planned message into a request to cancel or send the delayed message with this serial number at its exchange. The
 * caller must know that this message has the planned routing key, and closes the plan whatever the result. */
enum rule_result publish_act_on_delayed(struct publisher *publisher, enum schedule_action action, uint64_t serial,
                                        struct publish_plan *plan, struct refusal *refusal);

/* Frees what the plan owns. */
void publish_plan_close(struct publish_plan *plan);

/* Sends a prepared message, counts it and gives it the next tag. Returns true if the publish is already complete. If
 * publish_is_returned(), the protocol gives the message back to the client before it reports the confirm. */
bool publish_send(struct publisher *publisher, const struct outgoing *message, uint64_t now_ms);

/* Call it after publish_prepare() has refused `plan`. If the message only timed out before it could be routed, and confirms are
 * enabled, gives it a negative confirm and returns true. The refusal is void then. */
bool publish_confirm_timeout(struct publisher *publisher, const struct publish_plan *plan, uint64_t now_ms);

/* The head of a block that has everything that the message borrowed, except for the name of its vhost. */
struct outgoing_copy {
    struct outgoing message;
    struct route route;
};

/* Copies a message that is no half message, and returns the size of the block. Call it with NULL first to learn the size. */
size_t publish_copy(const struct outgoing *message, struct outgoing_copy *copy);

/* Removes the queues that no longer exist from the route of a copy. */
void publish_forget_deleted_queues(const struct publisher *publisher, struct route *route);

/* Keeps confirms_outstanding() above 0 until the settlements that the backend has been given are committed. May take a tag. */
void publish_await_settlements(struct publisher *publisher, uint64_t now_ms);

/* Returns true for a mandatory message that has no route. */
static inline bool publish_is_returned(const struct outgoing *message)
{
    return message->mandatory && route_goes_nowhere(message->route);
}

/* Like confirms_next(), and counts the confirms of messages that publish_send() sent. */
bool publish_next_confirm(struct publisher *publisher, struct confirm *confirm);

/* Applies publish_timeout_ms. Call it CONFIRMS_CHECKS times per timeout while publishes are outstanding, and then
 * publish_next_confirm(). Publishes do not time out while their groups make progress. Refuses with
 * REFUSED_OUTCOME_UNKNOWN if the connection has to be closed. Never waits. */
enum rule_result publish_check_timeouts(struct publisher *publisher, uint64_t now_ms, struct refusal *refusal);

/* Checks the write permission on a stream, unless `permit` still holds from an earlier call for the same stream. */
enum rule_result publish_check_stream(struct publisher *publisher, struct slice stream, struct permit *permit,
                                      uint64_t now_ms, struct refusal *refusal);

/* Appends a batch of `messages` messages directly to a stream in `group`, and counts them. The batch has one tag: the
 * value of `publisher->confirms.next` before the call. Its session_confirm() may arrive during the call. */
void publish_append(struct publisher *publisher, uint32_t group, const struct command_append *batch, uint64_t messages,
                    uint64_t now_ms);

/* In a vhost with tracing, publishes a copy of a delivery from `queue` to amq.rabbitmq.trace. */
void publish_trace_delivery(struct publisher *publisher, uint64_t queue, const struct session_delivery *delivery);

#endif
