/* The JMS selector that a client gives for a browser or a subscription. Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_PROTOCOL_CLIENT_SELECTOR_H
#define WARREN_NODE_PROTOCOL_CLIENT_SELECTOR_H

#include "node/protocols/rules/access.h"
#include "router/selector.h"

/* The queue of a topic subscription records the selector of its binding in this argument. */
#define SUBSCRIPTION_SELECTOR_ARGUMENT "x-subscription-selector"

/* Returns `text` without surrounding blanks. An empty selector selects everything. */
struct slice client_selector_of(struct slice text);
/* Returns the selector in the `arguments` of a subscription's queue. */
struct slice client_selector_of_subscription(struct slice arguments);
/* Appends the selector to a field table, unless it is empty. */
void client_selector_put(struct buf *table, const char *key, struct slice text);

/* Refuses a selector that is invalid. Otherwise gives it to the caller in `*parsed`,
 * unless it is empty or `parsed` is NULL. Never waits. */
enum rule_result client_selector_parse(struct slice text, struct selector **parsed, struct refusal *refusal);

#endif
