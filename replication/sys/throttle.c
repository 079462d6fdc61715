#include "replication/sys/throttle.h"

#include <time.h>

enum { MS = 1000000 /* ns */ };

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

/* All shards call this in most turns, so the word that they share is seldom written. */
void foreground_note(struct foreground *f, uint64_t now_ms)
{
    if (atomic_load_explicit(&f->until_ms, memory_order_relaxed) < now_ms + FOREGROUND_MS * 9 / 10)
        atomic_store_explicit(&f->until_ms, now_ms + FOREGROUND_MS, memory_order_relaxed);
}

bool foreground_is_active(const struct foreground *f)
{
    return f && f->now_ns(f->self) / MS < atomic_load_explicit(&f->until_ms, memory_order_relaxed);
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
