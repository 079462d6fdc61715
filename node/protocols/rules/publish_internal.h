/* Shared by the files that implement publish.h. */
#ifndef WARREN_NODE_RULES_PUBLISH_INTERNAL_H
#define WARREN_NODE_RULES_PUBLISH_INTERNAL_H

#include "node/protocols/rules/publish.h"

/* --- publish.c --- */

/* Refuses an internal exchange, to which clients cannot publish. */
enum rule_result publish_check_not_internal(const struct principal *p, struct slice name, struct refusal *refusal);

/* Checks the topic permissions on `exchange` for the message's routing key, and for the keys in CC and BCC. */
enum rule_result publish_check_keys(struct principal *p, struct slice exchange, const struct publish_request *request,
                                    struct refusal *refusal);

/* Fills `route`. Refuses a missing exchange, and a message that exceeds the work limit of routing. */
enum rule_result publish_find_route(struct principal *p, const struct route_query *query, struct route *route,
                                    struct refusal *refusal);

/* Returns the number of groups that have got the message. It joins the publisher's transaction, if there is one. */
unsigned publish_send_to_groups(struct publisher *publisher, const struct outgoing *message, uint64_t tag);

/* --- publish_properties.c --- */

/* A message with none of these properties has nothing to be checked or rewritten. */
enum { PUBLISH_INSPECTED_PROPERTIES = AMQP_HAS_HEADERS | AMQP_HAS_REPLY_TO | AMQP_HAS_EXPIRATION | AMQP_HAS_USER_ID };

/* Returns the items of the array in the header CC or BCC; empty if there is no such array. */
struct slice publish_copy_keys(struct slice headers, const char *header);

/* Checks that a client which asks for a direct reply is consuming replies. */
enum rule_result publish_check_reply_to(const struct publish_request *request, struct refusal *refusal);

/* Checks reply-to, user-id, expiration, CC and BCC, in RabbitMQ's order. Sets *ttl_ms if there is an expiration. */
enum rule_result publish_check_properties(const struct principal *p, const struct publish_request *request,
                                          uint64_t *ttl_ms, struct refusal *refusal);

/* Gives the planned message the properties that consumers see: without BCC, and with the real reply-to address. */
void publish_rewrite_properties(const struct publish_request *request, struct publish_plan *plan);

/* --- publish_stamp.c --- */

/* Puts the time of arrival into the planned message, which then borrows from `plan->stamped`. */
void publish_stamp(const struct session_settings *settings, struct publish_plan *plan);

/* --- publish_origin.c --- */

/* Gives a message its original exchange and routing key if a link brings it to the federated queue of an MQTT
 * subscription. They borrow from the request. */
void publish_restore_origin(const struct principal *p, const struct publish_request *request, struct publish *publish);

/* --- publish_delay.c --- */

/* Makes the planned message wait at `exchange`, whatever its type, which routes it again after `delay_ms`. A message
 * without a route stays unroutable, unless `is_topic`. The caller closes the plan whatever the result. */
enum rule_result publish_delay(struct publisher *publisher, struct slice exchange, bool is_topic, uint64_t delay_ms,
                               struct publish_plan *plan, struct refusal *refusal);

/* Sets the action and the key in the plan's marks, if the headers have one. Never waits. */
enum rule_result publish_read_schedule_key(const struct principal *p, struct slice headers, struct publish_plan *plan,
                                           struct refusal *refusal);

/* Applies what the request and its headers say about a delay and a key. The caller closes the plan whatever the result. */
enum rule_result publish_schedule(struct publisher *publisher, const struct publish_request *request, struct publish_plan *plan,
                                  struct refusal *refusal);

/* Tells the group that routes a delayed message later whose no-local subscriptions to leave out. */
void publish_name_client(struct publish_plan *plan, int64_t client);

/* --- publish_half.c --- */

/* Reads the x-half-* headers into `half`, and checks the permissions on the queues and exchanges that they name. */
enum rule_result publish_half_check(struct principal *p, const struct publish_request *request, struct amqp_half *half,
                                    struct refusal *refusal);

/* Redirects the planned message to the Raft group that holds the transaction `plan->half`. A mandatory half
 * message without a route is returned at once, and goes nowhere. */
void publish_half_route(const struct principal *p, const struct publish_request *request, struct publish_plan *plan);

/* --- trace.c --- */

/* Publishes a copy of `message` to amq.rabbitmq.trace. */
void publish_trace(struct publisher *publisher, const struct outgoing *message);

/* Makes the planned message recur by the request's rule. Call it after publish_read_schedule_key(). Refuses below level 16. */
enum rule_result publish_plan_recurrence(const struct principal *p, const struct publish_request *request, struct publish_plan *plan,
                                         struct refusal *refusal);

/* Reads the key of a delayed message. An integer equals its digits, because some protocols have only text. Returns false if the value
 * is no valid key. */
bool publish_read_key(const struct amqp_value *v, struct amqp_mark *key);

#endif
