/* ActiveMQ's conventions as bindings and routing keys. The protocols decide which clients get them.
 * What Warren does not support is refused.
 *
 * Thread: the session's. All arguments are borrowed. `exchange` is the exchange of the protocol's topics. */
#ifndef WARREN_NODE_RULES_ACTIVEMQ_H
#define WARREN_NODE_RULES_ACTIVEMQ_H

#include "node/protocols/rules/activemq_name.h"
#include "node/protocols/rules/activemq_options.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/publish.h"

/* Returns true if a queue or a subscription has this very name, which ActiveMQ's syntax therefore does not apply to. */
bool activemq_name_is_taken(const struct principal *p, struct slice exchange, struct activemq_name name);

/* Decides what a JMS client means by `name`, and refuses it if Warren does not support that. The name loses its options,
 * and a list with one part becomes that part. `options` is NULL for a producer. May wait. The results are only valid with
 * RULE_DONE. */
enum rule_result activemq_resolve(struct principal *p, struct slice exchange, struct activemq_name *name,
                                  enum activemq_syntax *syntax, struct activemq_options *options,
                                  struct refusal *refusal);

/* Checks that `queue` can have an exclusive consumer, if the options ask for one. Never waits. */
enum rule_result activemq_check_exclusive(const struct principal *p, const struct queue_record *queue,
                                          const struct activemq_options *options, struct refusal *refusal);

/* Checks that the client may publish to every part of `list`, whose queues need not exist yet. */
enum rule_result activemq_check_targets(struct principal *p, struct slice exchange, struct activemq_name list,
                                        struct refusal *refusal);

/* Does the work of publish_prepare() for one message to all parts of `list`, which replace the exchange and the routing
 * key of `request`. Refuses it if one of the queues is missing. */
enum rule_result activemq_prepare(struct publisher *publisher, struct slice exchange, struct activemq_name list,
                                  struct publish_request request, uint64_t now_ms, struct publish_plan *plan,
                                  struct refusal *refusal);

/* Checks that a consumer could bind `queue`, if that is the queue of a virtual topic and is missing. Call it before the
 * declaration, so that a refusal leaves no queue behind. */
enum rule_result activemq_check_virtual(struct principal *p, struct slice exchange, struct slice queue,
                                        struct refusal *refusal);

/* Plans the binding of a virtual topic's queue. Plans nothing for another queue, for one that has any binding, or if the
 * client may not bind it. The plan borrows `space`, and the caller always closes it. */
enum rule_result activemq_plan_virtual(struct principal *p, struct slice exchange, struct slice queue,
                                       uint8_t space[TOPOLOGY_NAME_MAX], struct declare_plan *plan,
                                       struct refusal *refusal);

#endif
