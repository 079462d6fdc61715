/* Reads the clocks of the operating system. Any thread. */
#ifndef WARREN_REPLICATION_SYS_CLOCK_H
#define WARREN_REPLICATION_SYS_CLOCK_H

#include <stdint.h>
#include <time.h>

/* Returns the time of a clock such as CLOCK_MONOTONIC. */
static inline uint64_t clock_read_ns(clockid_t clock)
{
    struct timespec t;
    clock_gettime(clock, &t);
    return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* The same in milliseconds. */
static inline uint64_t clock_read_ms(clockid_t clock)
{
    return clock_read_ns(clock) / 1000000;
}

/* Returns the milliseconds since 1970. */
static inline uint64_t clock_wall_ms(void)
{
    return clock_read_ms(CLOCK_REALTIME);
}

#endif
