#include "replication/sys/throttle.h"

#include <time.h>

enum { MS = 1000000 /* ns */, COUNT_MS = 50 /* over which bytes are counted */ };

static uint64_t system_now_ns(void *self)
{
    struct timespec now;
    (void)self;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 * MS + (uint64_t)now.tv_nsec;
}

void foreground_init(struct foreground *f)
{
    *f = (struct foreground){.now_ns = system_now_ns};
}

/* Of shards that find a count due at the same moment, one ends it. */
void foreground_note(struct foreground *f, uint64_t now_ms, uint64_t bytes)
{
    uint64_t since_ms = atomic_load(&f->counted_ms);
    atomic_fetch_add(&f->bytes, bytes);
    if ((since_ms && now_ms < since_ms + COUNT_MS) ||
        !atomic_compare_exchange_strong(&f->counted_ms, &since_ms, now_ms))
        return;
    bool full = atomic_exchange(&f->bytes, 0) / FOREGROUND_FULL_BYTES_A_MS > now_ms - since_ms;
    atomic_store(full ? &f->full_until_ms : &f->until_ms, now_ms + FOREGROUND_MS);
}

bool foreground_is_active(const struct foreground *f)
{
    if (!f) return false;
    uint64_t now_ms = f->now_ns(f->self) / MS;
    return now_ms < atomic_load(&f->until_ms) && now_ms >= atomic_load(&f->full_until_ms);
}

static uint64_t now_ns(const struct throttle *t)
{
    return t->foreground->now_ns(t->foreground->self);
}

void throttle_begin(struct throttle *t)
{
    t->began_ns = foreground_is_active(t->foreground) ? now_ns(t) : 0;
}

uint64_t throttle_end(struct throttle *t)
{
    if (!t->began_ns) return 0;
    uint64_t now = now_ns(t), took = now - t->began_ns, most = (uint64_t)THROTTLE_PAUSE_MAX_MS * MS;
    uint64_t pause = THROTTLE_PAUSE_FACTOR * took + (t->next_ns > t->began_ns ? t->next_ns - t->began_ns : 0);
    t->next_ns = now + (pause < most ? pause : most);
    t->began_ns = 0;
    return took;
}

static uint64_t pause_ns(const struct throttle *t)
{
    uint64_t now = t->next_ns ? now_ns(t) : 0;
    return t->next_ns > now ? t->next_ns - now : 0;
}

uint64_t throttle_pause_ms(const struct throttle *t)
{
    return pause_ns(t) / MS;
}

void throttle_sleep(struct throttle *t)
{
    throttle_end(t);
    struct timespec left = {0, (long)pause_ns(t)};
    if (left.tv_nsec) nanosleep(&left, NULL); /* what a signal cuts off is owed */
    throttle_begin(t);
}

bool throttle_applies(const struct foreground *f, size_t size)
{
    return size >= THROTTLE_LARGE_BYTES && foreground_is_active(f);
}

void throttle_in_steps(const struct foreground *f, struct slice bytes, void (*work)(void *arg, struct slice step),
                       void *arg)
{
    if (!throttle_applies(f, bytes.size)) {
        work(arg, bytes);
        return;
    }
    struct throttle throttle = {f};
    for (size_t done = 0; done < bytes.size; done += THROTTLE_STEP_BYTES) {
        size_t left = bytes.size - done;
        throttle_sleep(&throttle);
        work(arg, slice_of(bytes.data + done, left < THROTTLE_STEP_BYTES ? left : THROTTLE_STEP_BYTES));
    }
}
