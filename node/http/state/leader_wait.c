#include "node/http/state/leader_wait.h"

#include <time.h>

#include "replication/sys/clock.h"

enum { PAUSE_MS = 50 };

struct leader_wait leader_wait_start(void)
{
    return (struct leader_wait){clock_read_ms(CLOCK_MONOTONIC) + LEADER_WAIT_MS};
}

bool leader_wait_pause(const struct leader_wait *wait)
{
    if (clock_read_ms(CLOCK_MONOTONIC) >= wait->until_ms) return false;
    nanosleep(&(struct timespec){.tv_nsec = PAUSE_MS * 1000000L}, NULL);
    return true;
}
