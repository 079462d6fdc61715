/* The longest step of a turn: for as long nothing else of the shard moved, no client and no group. */
#include "node/runtime/shard/shard_internal.h"

enum { WINDOW_MS = 60000 };

void steps_begin(struct shard *s)
{
    s->step_ns = uv_hrtime();
    if (shard_now_ms(s) < s->steps_until_ms) return;
    s->steps_until_ms = shard_now_ms(s) + WINDOW_MS;
    atomic_store_explicit(&s->step_longest_ns, s->step_max_ns, memory_order_relaxed);
    s->step_max_ns = 0;
}

void step_ended(struct shard *s)
{
    uint64_t now = uv_hrtime(), took = now - s->step_ns;
    s->step_ns = now;
    if (took <= s->step_max_ns) return;
    s->step_max_ns = took;
    if (took > atomic_load_explicit(&s->step_longest_ns, memory_order_relaxed))
        atomic_store_explicit(&s->step_longest_ns, took, memory_order_relaxed);
}

uint64_t shard_longest_step_any(const struct shard *s)
{
    return atomic_load_explicit(&s->step_longest_ns, memory_order_relaxed);
}
