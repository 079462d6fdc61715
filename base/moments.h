/* Timers of one thread that end at common moments wake it once instead of one by one. */
#ifndef WARREN_BASE_MOMENTS_H
#define WARREN_BASE_MOMENTS_H

#include <stdint.h>

/* The first multiple of `every_ms` that is not before `ms`. */
static inline uint64_t moment_from(uint64_t ms, uint64_t every_ms)
{
    return (ms + every_ms - 1) / every_ms * every_ms;
}

/* The first one that is later than `ms`. */
static inline uint64_t moment_after(uint64_t ms, uint64_t every_ms)
{
    return moment_from(ms + 1, every_ms);
}

#endif
