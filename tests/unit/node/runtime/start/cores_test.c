/* A control group's quota, as Linux tells it, in whole cores. */
#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "node/runtime/start/resources.h"

static char root[] = "/tmp/warren-cores-XXXXXX";

static void put(const char *name, const char *text)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", root, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

static void folder(const char *name)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", root, name);
    assert_int_equal(mkdir(path, 0700), 0);
}

static int create(void **state)
{
    (void)state;
    if (!mkdtemp(root)) return -1;
    folder("cpu");
    folder("slice");
    folder("slice/service");
    return 0;
}

static int remove_all(void **state)
{
    (void)state;
    static const char *const names[] = {"cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us", "cpu", "cpu.max",
                                        "slice/service/cpu.max", "slice/service", "slice/cpu.max", "slice"};
    char path[128];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        snprintf(path, sizeof path, "%s/%s", root, names[i]);
        remove(path);
    }
    return rmdir(root);
}

static void a_quota_counts_in_whole_cores_and_one_at_least(void **state)
{
    (void)state;
    assert_int_equal(resources_quota(root, "/"), UINT_MAX);
    put("cpu.max", "max 100000\n");
    assert_int_equal(resources_quota(root, "/"), UINT_MAX);
    put("cpu.max", "50000 100000\n");
    assert_int_equal(resources_quota(root, "/"), 1);
    put("cpu.max", "350000 100000\n");
    assert_int_equal(resources_quota(root, "/"), 3);
}

static void the_tightest_group_on_the_way_up_counts(void **state)
{
    (void)state;
    put("cpu.max", "800000 100000\n");
    put("slice/cpu.max", "200000 100000\n");
    put("slice/service/cpu.max", "400000 100000\n");
    assert_int_equal(resources_quota(root, "/slice/service"), 2);
    assert_int_equal(resources_quota(root, "/slice"), 2);
    assert_int_equal(resources_quota(root, "/elsewhere"), 8);
    put("cpu/cpu.cfs_period_us", "100000\n");
    put("cpu/cpu.cfs_quota_us", "-1\n");
    assert_int_equal(resources_quota(root, "/"), 8);
    put("cpu/cpu.cfs_quota_us", "150000\n"); /* version 1 */
    assert_int_equal(resources_quota(root, "/"), 1);
}

static void there_are_shards_for_the_cores_of_this_process(void **state)
{
    (void)state;
    uint16_t shards = resources_shards();
    assert_true(shards >= 1 && shards <= 8 && shards <= sysconf(_SC_NPROCESSORS_CONF));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quota_counts_in_whole_cores_and_one_at_least),
        cmocka_unit_test(the_tightest_group_on_the_way_up_counts),
        cmocka_unit_test(there_are_shards_for_the_cores_of_this_process),
    };
    return cmocka_run_group_tests(tests, create, remove_all);
}
