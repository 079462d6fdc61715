#include "node/runtime/shard/descriptors.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/eventfd.h>
#include <sys/resource.h>
#include <unistd.h>

#include <uv.h>

#include "node/system/logger/logger.h"

static const uint64_t WARNING_INTERVAL_NS = UINT64_C(10000000000);

static bool is_warning_due(void)
{
    static _Atomic uint64_t next_ns; /* Shared by all listeners, as the limit is. */
    uint64_t now_ns = uv_hrtime(), due_ns = atomic_load(&next_ns);
    return now_ns >= due_ns && atomic_compare_exchange_strong(&next_ns, &due_ns, now_ns + WARNING_INTERVAL_NS);
}

/* Read each time, because prlimit can raise it while the node runs. */
static rlim_t current_limit(void)
{
    struct rlimit files;
    return getrlimit(RLIMIT_NOFILE, &files) ? RLIM_INFINITY : files.rlim_cur;
}

static rlim_t reserve_of(rlim_t limit)
{
    rlim_t reserve = limit / DESCRIPTORS_RESERVE_DIVISOR;
    return reserve < DESCRIPTORS_RESERVE_MAX ? reserve : DESCRIPTORS_RESERVE_MAX;
}

bool descriptors_may_keep(int fd, enum descriptors_use use)
{
    rlim_t limit = current_limit(), reserve = reserve_of(limit), share = 0;
    if (use == DESCRIPTORS_LINK) share = reserve / 4;
    if (use == DESCRIPTORS_HTTP) share = reserve / 2;
    return (rlim_t)fd < limit - reserve + share;
}

uint64_t descriptors_client_limit(void)
{
    rlim_t limit = current_limit();
    return limit - reserve_of(limit);
}

bool descriptors_are_scarce(void)
{
    rlim_t limit = current_limit(), reserve = reserve_of(limit);
    return (rlim_t)descriptors_next() >= limit - reserve - reserve / DESCRIPTORS_SCARCE_DIVISOR;
}

int descriptors_next(void)
{
    int next = eventfd(0, EFD_CLOEXEC);
    if (next < 0) return INT_MAX;
    close(next);
    return next;
}

bool descriptors_admit(struct logger *logger, int fd, enum descriptors_use use)
{
    if (descriptors_may_keep(fd, use)) return true;
    rlim_t limit = current_limit();
    if (is_warning_due())
        logger_printf(logger, LOG_WARN, -1,
                      "node out_of_descriptors limit=%llu reserve=%llu "
                      "action=\"new connections are refused; raise the limit of open files\"",
                      (unsigned long long)limit, (unsigned long long)reserve_of(limit));
    return false;
}
