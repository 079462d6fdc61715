/* A regular expression as RabbitMQ's re:run takes them: Perl's, over bytes, found anywhere in the text.
 *
 * Thread: its owner's. Lifetime: pattern_create() .. pattern_destroy(). */
#ifndef WARREN_ROUTER_PATTERN_H
#define WARREN_ROUTER_PATTERN_H

#include "base/err.h"
#include "base/slice.h"

enum {
    PATTERN_STEPS_MAX = 100000, /* of one match: a bad expression costs a millisecond and then does not match */
    PATTERN_MEMORY_MAX_KIB = 8192, /* of one match, with the same result */
    PATTERN_NAMED_GROUPS_MAX = 64, /* for pattern_create_whole() */
};

struct pattern;

/* NULL: it does not compile; `err` (may be NULL) has the library's words and the place. */
struct pattern *pattern_create(struct slice expression, struct err *err);
/* Like pattern_create(), but the expression must match the whole text, as in Kafka's requests. As there, it
 * cannot refer to a group by its number. */
struct pattern *pattern_create_whole(struct slice expression);
void pattern_destroy(struct pattern *p); /* NULL is fine */
bool pattern_matches(const struct pattern *p, struct slice text);
/* Gives up after a few steps, and then returns true. It is false only if pattern_matches() is. */
bool pattern_may_match(const struct pattern *p, struct slice text);
/* For an expression that is used once, and so not worth compiling to machine code. False if it does not compile. */
bool pattern_matches_once(struct slice expression, struct slice text);

#endif
