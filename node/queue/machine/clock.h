/* The wall clock of a queue group, and the downtime that it proves (docs/internals/decisions/0024-two-clocks.md).
 *
 * A group counts durations in elapsed time, `now_ms`, which stands still while all its replicas are down. Each entry
 * also carries the leader's wall time. After an outage, the wall clock is therefore further ahead of the elapsed time
 * than before, and the difference is the downtime. A clock that is wrong looks the same, so the downtime stays pending
 * until the wall clock has run without a step for a while. Only then is it added to the elapsed time.
 *
 * This is replicated state: it changes only with entries. A zeroed struct is a clock that agrees with the elapsed
 * time, which is what a group has below feature level 5.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CLOCK_H
#define WARREN_NODE_QUEUE_CLOCK_H

#include "base/buf.h"
#include "base/reader.h"
#include "replication/entry.h"

/* All replicas must use the same values, so they change only with the feature level. */
enum {
    CLOCK_CONFIRM_SHORT_MS = 5000, /* A clock that has moved little is trusted after this time without a step. */
    CLOCK_CONFIRM_LONG_MS = 20000, /* A clock that has moved further is trusted after this time. */
    CLOCK_SHORT_MOVE_MS = 60000,   /* The limit between the two. */
};

struct machine_clock {
    int64_t offset_ms;         /* wall time minus elapsed time, at the last entry */
    int64_t trusted_offset_ms; /* the same, when the clock was last trusted */
    uint64_t confirm_at_ms;    /* the elapsed time from which the clock is trusted again; 0: it is trusted */
    bool after_outage;         /* the clock has not been trusted since an outage */
    uint64_t pending_ms;       /* downtime that is added at confirm_at_ms */
    bool pending_is_used;      /* timers have been started with it, so it must not grow */
    uint64_t short_timers_ms;  /* the end of the last timer that was started without it */
};

/* Takes the wall time of an entry that is applied at the elapsed time `now_ms`. Returns the downtime that the caller
 * must now add to the elapsed time, which is usually 0. */
uint64_t machine_clock_take(struct machine_clock *clock, uint64_t now_ms, struct entry_wall wall);

/* Returns the wall time from which an outage that began at the elapsed time `now_ms` would be measured. */
uint64_t machine_clock_reference_ms(const struct machine_clock *clock, uint64_t now_ms);

/* Continues with the clock of another site, of which `skipped_ms` does not count as downtime. Unless `wall_ms` is 0, the
 * downtime ends there, so that a later leader whose clock is ahead cannot add to it. */
void machine_clock_change_site(struct machine_clock *clock, uint64_t now_ms, int64_t skipped_ms, uint64_t wall_ms);

/* Returns the wall time that corresponds to the elapsed time `now_ms`. Use it for timestamps only. */
uint64_t machine_clock_wall_ms(const struct machine_clock *clock, uint64_t now_ms);

/* Returns the elapsed time from which a duration that starts now must be counted. While downtime is pending, that is
 * later than `now_ms`, so that the downtime does not age what came after it. Pass UINT64_MAX if the duration is not
 * known yet. */
uint64_t machine_clock_start_ms(struct machine_clock *clock, uint64_t now_ms, uint64_t duration_ms);

/* Returns the elapsed time at which the clock needs an entry, or UINT64_MAX. */
uint64_t machine_clock_deadline_ms(const struct machine_clock *clock);

/* The clock in a manifest. Decoding fails `reader` if the bytes are damaged. */
void machine_clock_encode(const struct machine_clock *clock, struct buf *out);
void machine_clock_decode(struct machine_clock *clock, struct reader *reader);

#endif
