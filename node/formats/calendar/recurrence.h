/* The rule by which a message recurs (docs/internals/decisions/0075-schedules.md). All times are milliseconds since 1970.
 *
 * Any thread. Only recurrence_next() can do I/O, so state machines must not call it. A rule borrows its slices. */
#ifndef WARREN_NODE_CALENDAR_RECURRENCE_H
#define WARREN_NODE_CALENDAR_RECURRENCE_H

#include "base/buf.h"
#include "base/err.h"

#define RECURRENCE_NEVER UINT64_MAX
enum { RECURRENCE_INTERVAL_MIN_MS = 100 /* of a schedule without an end; others are bounded by their count */ };

/* What happens to the occurrences that an outage has made late. */
enum recurrence_missed { MISSED_ONE, MISSED_ALL, MISSED_NONE, MISSED_CHOICES };

struct recurrence {
    struct slice name;        /* of its definition; empty if a client has published the message */
    uint64_t version;         /* the hash of that definition */
    struct slice routing_key; /* of the message, whose content may be on disk */
    struct slice cron, time_zone;
    uint64_t interval_ms;
    uint64_t delay_ms, repeats; /* With `cron`: each match yields 1 + `repeats` occurrences, an interval apart, after this delay. */
    uint64_t first_ms;
    uint64_t count, end_ms; /* 0: no limit */
    uint64_t missed;        /* enum recurrence_missed */
};

/* Appends the rule. */
void recurrence_encode(struct buf *out, const struct recurrence *rule);
/* Returns false if the bytes are invalid. */
bool recurrence_decode(struct slice bytes, struct recurrence *rule);

/* Returns true if the bytes are the rule of a definition's message. */
bool recurrence_is_defined(struct slice bytes);

/* Finds the first occurrence after `after_ms`, whatever the count, or RECURRENCE_NEVER. An interval counts from `first_ms`.
 * Returns false and fills `err` if the cron expression is invalid, or this node lacks the time zone. */
bool recurrence_next(const struct recurrence *rule, uint64_t after_ms, uint64_t *next_ms, struct err *err);

#endif
