/* Finds limits in trees of plain files that look like the kernel's. */
#include <ftw.h>
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/runtime/start/cgroup.h"
#include "node/runtime/start/resources.h"

enum { NAME_SIZE = 64, OPEN_FOLDERS_MAX = 8 };

struct tree {
    char folder[NAME_SIZE], memberships[2 * NAME_SIZE], root[2 * NAME_SIZE];
    struct cgroup_paths paths;
};

static int set_up(void **state)
{
    struct tree *t = *state = calloc(1, sizeof *t);
    snprintf(t->folder, sizeof t->folder, "/tmp/warren-cgroup-XXXXXX");
    if (!mkdtemp(t->folder)) return -1;
    snprintf(t->memberships, sizeof t->memberships, "%s/own", t->folder);
    snprintf(t->root, sizeof t->root, "%s/fs", t->folder);
    t->paths = (struct cgroup_paths){t->memberships, t->root};
    return 0;
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status;
    (void)kind;
    (void)walk;
    return remove(path);
}

static int tear_down(void **state)
{
    struct tree *t = *state;
    int result = nftw(t->folder, remove_entry, OPEN_FOLDERS_MAX, FTW_DEPTH | FTW_PHYS);
    free(t);
    return result;
}

/* Writes a file, and creates its folders. */
static void put(const struct tree *t, const char *name, const char *text)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", t->folder, name);
    for (char *slash = path + strlen(t->folder); (slash = strchr(slash + 1, '/'));) {
        *slash = '\0';
        mkdir(path, S_IRWXU);
        *slash = '/';
    }
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
}

static void expect(const struct tree *t, uint64_t memory_bytes, uint64_t cores)
{
    assert_int_equal(cgroup_memory_bytes(&t->paths), memory_bytes);
    assert_int_equal(cgroup_cores(&t->paths), cores);
}

static void missing_and_malformed_files_set_no_limit(void **state)
{
    const struct tree *t = *state;
    expect(t, CGROUP_UNLIMITED, CGROUP_UNLIMITED);
    put(t, "own", "\nnonsense\n0:\n0::relative\n");
    put(t, "fs/memory.max", "");
    put(t, "fs/cpu.max", "200000\n");
    expect(t, CGROUP_UNLIMITED, CGROUP_UNLIMITED);
}

static void a_container_has_its_limits_at_the_root(void **state)
{
    const struct tree *t = *state;
    put(t, "fs/memory.max", "1000\n");
    put(t, "fs/cpu.max", "350000 100000\n");
    expect(t, 1000, 3);
    put(t, "own", "0::/\n");
    put(t, "fs/cpu.max", "50000 100000\n");
    expect(t, 1000, 1);
}

static void the_lowest_limit_of_version_2_applies(void **state)
{
    const struct tree *t = *state;
    put(t, "own", "1:name=systemd:/other\n0::/slice/a:b.service\n");
    put(t, "fs/other/memory.max", "1\n");
    put(t, "fs/slice/a:b.service/memory.max", "max\n");
    put(t, "fs/slice/a:b.service/cpu.max", "max 100000\n");
    expect(t, CGROUP_UNLIMITED, CGROUP_UNLIMITED);
    put(t, "fs/slice/memory.max", "8589934592\n");
    put(t, "fs/slice/cpu.max", "200000 100000\n");
    expect(t, 8589934592, 2);
    put(t, "fs/slice/a:b.service/memory.max", "1000\n");
    put(t, "fs/slice/a:b.service/cpu.max", "400000 100000\n");
    expect(t, 1000, 2);
}

static void memory_high_is_a_limit_too(void **state)
{
    const struct tree *t = *state;
    put(t, "own", "0::/slice/service\n");
    put(t, "fs/slice/service/memory.max", "3000\n");
    put(t, "fs/slice/service/memory.high", "max\n");
    expect(t, 3000, CGROUP_UNLIMITED);
    put(t, "fs/slice/service/memory.high", "4000\n");
    expect(t, 3000, CGROUP_UNLIMITED);
    put(t, "fs/slice/service/memory.high", "2000\n");
    expect(t, 2000, CGROUP_UNLIMITED);
    put(t, "fs/slice/memory.high", "1000\n");
    expect(t, 1000, CGROUP_UNLIMITED);
}

static void each_controller_of_version_1_has_its_own_path(void **state)
{
    const struct tree *t = *state;
    put(t, "own", "4:memory:/slice/service\n3:cpuacct,cpu:/batch/job\n2:cpuset:/other\n0::/\n");
    put(t, "fs/memory/memory.limit_in_bytes", "9223372036854771712\n");
    put(t, "fs/memory/slice/memory.limit_in_bytes", "2000\n");
    put(t, "fs/memory/slice/service/memory.limit_in_bytes", "3000\n");
    put(t, "fs/cpu/other/cpu.cfs_quota_us", "100000\n");
    put(t, "fs/cpu/other/cpu.cfs_period_us", "100000\n");
    put(t, "fs/cpu/batch/job/cpu.cfs_quota_us", "-1\n");
    put(t, "fs/cpu/batch/job/cpu.cfs_period_us", "100000\n");
    expect(t, 2000, CGROUP_UNLIMITED);
    put(t, "fs/cpu/batch/cpu.cfs_quota_us", "150000\n");
    put(t, "fs/cpu/batch/cpu.cfs_period_us", "50000\n");
    expect(t, 2000, 3);
}

static void a_container_may_see_the_path_on_its_host(void **state)
{
    const struct tree *t = *state;
    put(t, "fs/memory/memory.limit_in_bytes", "2000\n");
    put(t, "fs/memory/service/memory.limit_in_bytes", "1000\n");
    put(t, "own", "4:memory:/docker/1234\n");
    expect(t, 2000, CGROUP_UNLIMITED);
    put(t, "own", "4:memory:/docker/1234/service\n");
    expect(t, 1000, CGROUP_UNLIMITED);
}

static void a_path_outside_the_namespace_is_not_followed(void **state)
{
    const struct tree *t = *state;
    put(t, "own", "0::/../other\n");
    put(t, "other/memory.max", "1\n");
    put(t, "fs/other/memory.max", "2\n");
    expect(t, CGROUP_UNLIMITED, CGROUP_UNLIMITED);
}

static void there_are_shards_for_the_cores_of_this_process(void **state)
{
    (void)state;
    assert_in_range(resources_shards(), 1, 8);
    assert_true(resources_shards() <= sysconf(_SC_NPROCESSORS_CONF));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(missing_and_malformed_files_set_no_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_container_has_its_limits_at_the_root, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_lowest_limit_of_version_2_applies, set_up, tear_down),
        cmocka_unit_test_setup_teardown(memory_high_is_a_limit_too, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_controller_of_version_1_has_its_own_path, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_container_may_see_the_path_on_its_host, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_path_outside_the_namespace_is_not_followed, set_up, tear_down),
        cmocka_unit_test(there_are_shards_for_the_cores_of_this_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
