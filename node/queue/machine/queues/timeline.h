/* When the messages of a priority level or a stream arrived. Their numbers rise with time, so a few marks stand for any backlog:
 * the older the messages, the more of them share a mark. A day of steady arrivals needs fewer than 1,000.
 *
 * Manifests have the marks, but they influence no entry. Replicas need not have the same, so the digest omits them.
 *
 * Thread: the machine's. A zeroed timeline is empty. */
#ifndef WARREN_NODE_QUEUE_QUEUES_TIMELINE_H
#define WARREN_NODE_QUEUE_QUEUES_TIMELINE_H

#include "base/buf.h"
#include "base/reader.h"
#include "node/queue/machine/ages.h"

/* The message `number` arrived at the elapsed time `ms`, and those up to the next mark soon afterwards. */
struct time_mark {
    uint64_t number;
    uint64_t ms; /* It wraps below 0 if the message has come from an older group, so only use time_mark_age_ms(). */
};

static inline uint64_t time_mark_age_ms(const struct time_mark *mark, uint64_t now_ms)
{
    return now_ms - mark->ms <= INT64_MAX ? now_ms - mark->ms : 0;
}

struct timeline {
    struct time_mark *marks; /* Both fields rise. */
    uint32_t count, capacity;
    uint32_t found; /* the mark of the last lookup */
};

/* Returns true if a message that arrives now needs no mark of its own. */
static inline bool timeline_has_reached(const struct timeline *t, uint64_t now_ms)
{
    return t->count && !time_mark_age_ms(&t->marks[t->count - 1], now_ms);
}

/* Adds a mark behind the others. `oldest` is a number below which there is no message any more. */
void timeline_add(struct timeline *t, struct time_mark mark, uint64_t oldest);
/* Drops the marks that the messages from `oldest` on do not need at `now_ms`. */
void timeline_thin(struct timeline *t, uint64_t oldest, uint64_t now_ms);
/* Frees the marks. The timeline is then empty. */
void timeline_clear(struct timeline *t);
/* Returns the age of a message at `now_ms`, or AGE_UNKNOWN if it is older than the first mark. */
uint64_t timeline_age_ms(struct timeline *t, uint64_t number, uint64_t now_ms);

void timeline_encode(const struct timeline *t, struct buf *b);
/* Fills an empty timeline, and adds `shift_ms` to its times. Fails `r` unless the numbers rise and are below `end`. */
void timeline_decode(struct timeline *t, struct reader *r, uint64_t end, int64_t shift_ms);

#endif
