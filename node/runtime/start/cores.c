/* How many cores this process may use: what the scheduler lets it run on, and less where a control group has a quota. */
#include <limits.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "node/runtime/start/resources.h"

enum {
    SHARDS_BY_CORES_MAX = 8, /* beyond, the groups of a usual cluster leave some idle; who has measured sets `shards` */
    CPUS_MAX = 8192
};

static unsigned affinity(void)
{
    cpu_set_t *set = CPU_ALLOC(CPUS_MAX);
    size_t size = CPU_ALLOC_SIZE(CPUS_MAX);
    int count = set && !sched_getaffinity(0, size, set) ? CPU_COUNT_S(size, set) : 1;
    if (set) CPU_FREE(set);
    return count > 0 ? (unsigned)count : 1;
}

/* Whole cores; none is less than one. UINT_MAX: no quota. */
static unsigned cores_of(double quota, double period)
{
    if (quota <= 0 || period <= 0) return UINT_MAX;
    return quota < period ? 1 : (unsigned)(quota / period);
}

/* "max 100000", or "150000 100000". */
static unsigned quota_in(const char *root, const char *group)
{
    char path[PATH_MAX + 64];
    double quota = 0, period = 0;
    snprintf(path, sizeof path, "%s%s/cpu.max", root, group);
    FILE *f = fopen(path, "re");
    if (!f) return UINT_MAX;
    if (fscanf(f, "%lf %lf", &quota, &period) != 2) quota = 0;
    fclose(f);
    return cores_of(quota, period);
}

static double number_in(const char *root, const char *name)
{
    char path[PATH_MAX + 64];
    double number = 0;
    snprintf(path, sizeof path, "%s/cpu/%s", root, name);
    FILE *f = fopen(path, "re");
    if (f && fscanf(f, "%lf", &number) != 1) number = 0;
    if (f) fclose(f);
    return number;
}

/* Any group above may have a quota, too. Version 1 is seen from inside of a container only. */
unsigned resources_quota(const char *root, const char *group)
{
    char at[PATH_MAX];
    unsigned least = cores_of(number_in(root, "cpu.cfs_quota_us"), number_in(root, "cpu.cfs_period_us"));
    snprintf(at, sizeof at, "%s", strcmp(group, "/") ? group : "");
    for (;;) {
        unsigned cores = quota_in(root, at);
        if (cores < least) least = cores;
        char *end = strrchr(at, '/');
        if (!end) return least;
        *end = 0;
    }
}

uint16_t resources_shards(void)
{
    char group[PATH_MAX] = "", line[PATH_MAX];
    FILE *f = fopen("/proc/self/cgroup", "re");
    while (f && fgets(line, sizeof line, f)) {
        line[strcspn(line, "\n")] = 0;
        if (!strncmp(line, "0::/", 4)) snprintf(group, sizeof group, "%s", line + 3);
    }
    if (f) fclose(f);
    unsigned cores = affinity(), quota = resources_quota("/sys/fs/cgroup", group);
    if (quota < cores) cores = quota;
    return (uint16_t)(cores < SHARDS_BY_CORES_MAX ? cores : SHARDS_BY_CORES_MAX);
}
