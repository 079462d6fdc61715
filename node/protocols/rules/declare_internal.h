/* Shared by the files that implement declare.h. */
#ifndef WARREN_NODE_RULES_DECLARE_INTERNAL_H
#define WARREN_NODE_RULES_DECLARE_INTERNAL_H

#include "node/protocols/rules/declare.h"

/* Refuses a name or routing key that the topology cannot store. */
enum rule_result declare_check_length(struct slice name, struct refusal *refusal);

/* Initialises a plan to commit a command of `type` on the object `name`, which is checked and stripped. */
enum rule_result declare_plan_init(const struct principal *p, uint8_t type, struct slice name,
                                   struct declare_plan *plan, struct refusal *refusal);

/* Refuses, without a commit, what an up-to-date topology would refuse. If the topology may be out of date, the meta group
 * decides: the result is RULE_DONE, and `result->renewed` is set to say that a commit is needed. */
enum rule_result declare_examine(const struct principal *p, const struct topology_command *command,
                                 struct topology_result *result, struct refusal *refusal);

/* An object whose argument `key` names an exchange forwards messages to it. This checks that the user may read from the
 * object and write to that exchange. */
enum rule_result declare_check_forwarding(struct principal *p, enum resource_kind kind, struct slice name,
                                          struct slice arguments, const char *key, struct refusal *refusal);

#endif
