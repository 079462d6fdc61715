#include "node/shard/descriptors.h"

#include <stdatomic.h>
#include <stdint.h>
#include <sys/resource.h>

#include <uv.h>

#include "node/logger/logger.h"

static const uint64_t WARNING_INTERVAL_NS = UINT64_C(10000000000);

static bool is_warning_due(void)
{
    static _Atomic uint64_t next_ns; /* Shared by all listeners, as the limit is. */
    uint64_t now_ns = uv_hrtime(), due_ns = atomic_load(&next_ns);
    return now_ns >= due_ns && atomic_compare_exchange_strong(&next_ns, &due_ns, now_ns + WARNING_INTERVAL_NS);
}

bool descriptors_admit(struct logger *logger, int fd, enum descriptors_use use)
{
    struct rlimit files; /* Read each time, because prlimit can raise it while the node runs. */
    if (getrlimit(RLIMIT_NOFILE, &files)) return true;
    rlim_t reserve = files.rlim_cur / DESCRIPTORS_RESERVE_DIVISOR;
    if (reserve > DESCRIPTORS_RESERVE_MAX) reserve = DESCRIPTORS_RESERVE_MAX;
    if ((rlim_t)fd < files.rlim_cur - (use == DESCRIPTORS_HTTP ? reserve / 2 : reserve)) return true;
    if (is_warning_due())
        logger_printf(logger, LOG_WARN, -1,
                      "node out_of_descriptors limit=%llu reserve=%llu "
                      "action=\"new connections are refused; raise the limit of open files\"",
                      (unsigned long long)files.rlim_cur, (unsigned long long)reserve);
    return false;
}
