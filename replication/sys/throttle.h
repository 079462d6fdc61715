/* Bulk work makes way for small messages. A node's `foreground` says whether any have come lately. While they do, whoever moves
 * a large message or removes a large file does so in small steps, and its `throttle` says how long to pause after each:
 * some times as long as the step took, so the share that it takes of a disk or a processor is the same on every machine.
 * Without small messages there are no pauses. docs/internals/decisions/0020-bulk-work-is-throttled.md has the reasons.
 *
 * Thread:   a foreground is shared by all; a throttle belongs to one at a time.
 * Lifetime: both are plain values. A throttle without a foreground never pauses. */
#ifndef WARREN_REPLICATION_SYS_THROTTLE_H
#define WARREN_REPLICATION_SYS_THROTTLE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

enum {
    FOREGROUND_MS = 250, /* for so long after a small message the next one is expected */
    FOREGROUND_FULL_BYTES_A_MS =
        32 << 10,              /* of small messages: they are bulk work themselves, and checkpoints must keep up */
    THROTTLE_PAUSE_FACTOR = 2, /* of what a step took */
    THROTTLE_PAUSE_MAX_MS = 8, /* a disk that has hung for a moment is not left idle for long */
    THROTTLE_LARGE_BYTES = 2 << 20,  /* A part or a read of this size is one message. Small messages come in less. */
    THROTTLE_STEP_BYTES = 256 << 10, /* of throttle_in_steps() */
};

struct foreground {
    uint64_t (*now_ns)(void *self); /* monotonic */
    void *self;
    _Atomic uint64_t until_ms, full_until_ms;
    _Atomic uint64_t counted_ms, bytes; /* what has come since then */
};

struct throttle {
    const struct foreground *foreground;
    uint64_t began_ns; /* of the step under way; 0: none */
    uint64_t next_ns;  /* the end of the pause */
};

/* With the system's clock. */
void foreground_init(struct foreground *f);
/* So many bytes of small messages have come. `now_ms` is of the foreground's clock. */
void foreground_note(struct foreground *f, uint64_t now_ms, uint64_t bytes);
/* Small messages have come lately, and not at full load. False of NULL. */
bool foreground_is_active(const struct foreground *f);

/* Around a step. The end says how many nanoseconds it took; 0 when none was begun, or no small messages came. */
void throttle_begin(struct throttle *t);
uint64_t throttle_end(struct throttle *t);
/* For a loop, whose timers count milliseconds: what is left of the pause. Less than one is owed, and adds to the next. */
uint64_t throttle_pause_ms(const struct throttle *t);
/* For a thread that may block: ends the step, sleeps for the pause, and begins the next. */
void throttle_sleep(struct throttle *t);

/* Returns whether work on a message of this size must pause now. `f` may be NULL. */
bool throttle_applies(const struct foreground *f, size_t size);
/* Passes a message to `work`: at once, or in steps with sleeps between them if the throttle applies. */
void throttle_in_steps(const struct foreground *f, struct slice bytes, void (*work)(void *arg, struct slice step),
                       void *arg);

#endif
