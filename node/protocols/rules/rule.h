/* What every rule returns.
 *
 * A rule decides one request of a client, whichever protocol it arrived by. The protocol translates the result for its
 * wire. Rules are pure: they reach the broker only through struct backend, and time is passed in. */
#ifndef WARREN_NODE_RULES_RULE_H
#define WARREN_NODE_RULES_RULE_H

#include "router/topology.h"

enum rule_result {
    RULE_DONE,    /* The request is allowed, or has been carried out. */
    RULE_WAIT,    /* The rule needs more information. Call access_wait(), and call the rule again after the reply. */
    RULE_REFUSED, /* The request is refused, and the struct refusal says why. Nothing has changed. */
};

/* The numbers are RabbitMQ's reply codes, which the topology also uses for the commands that it refuses. */
enum refusal_code {
    REFUSED_BY_SITE = 320, /* The cluster serves no clients in its present role, such as that of a standby. */
    REFUSED_ACCESS = 403,
    REFUSED_NOT_FOUND = 404,
    REFUSED_LOCKED = 405,
    REFUSED_PRECONDITION = 406,
    REFUSED_EXISTS = 409, /* Only for super streams, which cannot be declared twice. */
    REFUSED_INVALID = 503,
    REFUSED_NOT_ALLOWED = 530,
    REFUSED_NOT_IMPLEMENTED = 540,
    /* No majority answered in time. Unlike every other refusal, the request may still take effect, so a protocol must
     * not report it as a definite failure. */
    REFUSED_OUTCOME_UNKNOWN = 541,
};

struct refusal {
    uint16_t code;                /* enum refusal_code */
    char text[TOPOLOGY_TEXT_MAX]; /* RabbitMQ's reply text, such as "NOT_FOUND - no queue 'q' in vhost '/'" */
};

/* The arguments of "%.*s" for a slice or a buf. */
#define SLICE_ARG(s) (int)(s).size, (s).data ? (const char *)(s).data : ""

/* Fills `refusal` with the code's name and the formatted reason. Returns RULE_REFUSED. */
enum rule_result rule_refuse(struct refusal *refusal, uint16_t code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The same for a `text` that already begins with the code's name, as those of the topology do. */
enum rule_result rule_refuse_text(struct refusal *refusal, uint16_t code, struct slice text);

/* Marks a refusal as caused by an auth backend that could not decide. Returns RULE_REFUSED. */
enum rule_result refusal_mark_undecided(struct refusal *refusal);

/* Returns true for such a refusal. It denies the request in hand, but is no reason to delete or end anything else. */
bool refusal_is_undecided(const struct refusal *refusal);

/* Returns true if a rule has refused, and not merely because an auth backend could not decide. */
static inline bool rule_is_denied(enum rule_result result, const struct refusal *refusal)
{
    return result == RULE_REFUSED && !refusal_is_undecided(refusal);
}

/* Returns true for the other refusals. Checks of what is already running should stop at the first of them, because each
 * further one may take a whole timeout. */
static inline bool rule_is_undecided(enum rule_result result, const struct refusal *refusal)
{
    return result == RULE_REFUSED && refusal_is_undecided(refusal);
}

/* Returns the reason without the code's name in front. It borrows from `refusal`. */
const char *refusal_reason(const struct refusal *refusal);

#endif
