/* Tells the operator what a client has asked for and Warren ignores, because refusing it would stop a program that works
 * with an earlier release. Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_RULES_IGNORED_H
#define WARREN_NODE_RULES_IGNORED_H

#include "node/protocols/rules/access.h"

enum ignored_kind {
    IGNORED_SCHEDULE,
};

/* Logs `what` and the reason, once for each connection and kind. */
void ignored_report(struct principal *p, enum ignored_kind kind, struct slice what, const char *reason);

#endif
