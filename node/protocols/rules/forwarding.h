/* Topic permissions for messages that the broker forwards because a user has arranged it: with a dead-letter exchange,
 * an alternate exchange or a binding between exchanges.
 *
 * Thread: the principal's. */
#ifndef WARREN_NODE_RULES_FORWARDING_H
#define WARREN_NODE_RULES_FORWARDING_H

#include "node/protocols/rules/access.h"

/* With strict_permissions, checks that the user could publish such messages to `exchange` itself. `routing_key` is the
 * key that they all get; its data is NULL if they keep their own keys. Waits and refuses as access_check() does. */
enum rule_result forwarding_check_topics(struct principal *p, struct slice exchange, struct slice routing_key,
                                         struct refusal *refusal);

#endif
