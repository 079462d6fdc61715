#include "node/runtime/start/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/u64.h"

enum { VALUE_SIZE = 64, DECIMAL = 10 };

/* Returns the limit that the cgroup in `folder` sets itself. */
typedef uint64_t limit_reader(const char *folder);

const struct cgroup_paths cgroup_own_paths = {"/proc/self/cgroup", "/sys/fs/cgroup"};

/* Returns the number in a column of a file, counted from 0. Returns 0 if there is none, as for "max" and "-1". */
static uint64_t read_number(const char *folder, const char *name, unsigned column)
{
    char path[PATH_MAX];
    char text[VALUE_SIZE];
    if (snprintf(path, sizeof path, "%s/%s", folder, name) >= (int)sizeof path) return 0;
    FILE *file = fopen(path, "re");
    if (!file) return 0;
    const char *at = fgets(text, sizeof text, file);
    fclose(file);
    for (; at && column; column--) at = strchr(at, ' ');
    long long number = at ? strtoll(at, NULL, DECIMAL) : 0;
    return number > 0 ? (uint64_t)number : 0;
}

/* Above memory.high, the kernel slows a process down until it all but stops, so that is a limit too. */
static uint64_t read_memory(const char *folder)
{
    static const char *const names[] = {"memory.max", "memory.high", "memory.limit_in_bytes"};
    uint64_t lowest = CGROUP_UNLIMITED;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        uint64_t bytes = read_number(folder, names[i], 0);
        if (bytes) lowest = u64_min(lowest, bytes);
    }
    return lowest;
}

static uint64_t read_cores(const char *folder)
{
    uint64_t quota = read_number(folder, "cpu.max", 0);
    uint64_t period = read_number(folder, "cpu.max", 1);
    if (!quota) {
        quota = read_number(folder, "cpu.cfs_quota_us", 0);
        period = read_number(folder, "cpu.cfs_period_us", 0);
    }
    return quota && period ? u64_max(quota / period, 1) : CGROUP_UNLIMITED;
}

/* The line of version 2 has an empty list, which only the empty name matches. */
static bool lists_controller(char *list, const char *controller)
{
    for (const char *name; (name = strsep(&list, ","));)
        if (!strcmp(name, controller)) return true;
    return false;
}

/* Each line is "ID:CONTROLLERS:PATH". Without a line for the controller, `group` is the root, which is empty. */
static void find_group(const char *memberships, const char *controller, char group[static PATH_MAX])
{
    char line[PATH_MAX];
    group[0] = '\0';
    FILE *file = fopen(memberships, "re");
    if (!file) return;
    while (fgets(line, sizeof line, file)) {
        char *rest = line;
        line[strcspn(line, "\n")] = '\0';
        strsep(&rest, ":");
        char *list = strsep(&rest, ":");
        if (rest && lists_controller(list, controller)) snprintf(group, PATH_MAX, "%s", rest);
    }
    fclose(file);
}

/* A container without a cgroup namespace is told the host's path, but only its own part of the hierarchy is mounted. So
 * the cgroup is the longest end of the path that exists. A path with ".." leads out of the namespace. */
static void find_folder(const char *mount, const char *group, char folder[static PATH_MAX])
{
    for (const char *end = group; end && *end == '/' && !strstr(group, "/.."); end = strchr(end + 1, '/'))
        if (snprintf(folder, PATH_MAX, "%s%s", mount, end) < PATH_MAX && !access(folder, F_OK)) return;
    snprintf(folder, PATH_MAX, "%s", mount);
}

/* `controller` is empty for version 2. */
static uint64_t lowest_in_hierarchy(const struct cgroup_paths *paths, const char *controller, limit_reader *read_limit)
{
    char mount[PATH_MAX];
    char group[PATH_MAX];
    char folder[PATH_MAX];
    if (snprintf(mount, sizeof mount, "%s/%s", paths->root, controller) >= (int)sizeof mount) return CGROUP_UNLIMITED;
    find_group(paths->memberships, controller, group);
    find_folder(mount, group, folder);
    uint64_t lowest = read_limit(folder);
    for (char *slash; (slash = strrchr(folder + strlen(mount), '/'));) {
        *slash = '\0';
        lowest = u64_min(lowest, read_limit(folder));
    }
    return lowest;
}

uint64_t cgroup_memory_bytes(const struct cgroup_paths *paths)
{
    return u64_min(lowest_in_hierarchy(paths, "", read_memory), lowest_in_hierarchy(paths, "memory", read_memory));
}

uint64_t cgroup_cores(const struct cgroup_paths *paths)
{
    return u64_min(lowest_in_hierarchy(paths, "", read_cores), lowest_in_hierarchy(paths, "cpu", read_cores));
}
