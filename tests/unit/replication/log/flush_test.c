/* When the log starts its next write. */
#include "tests/unit/replication/log/log_bench.h"

static void groups_share_the_sync_after_a_write(void **state)
{
    struct bench b;
    (void)state;
    bench_start(&b);
    b.params.owner_flushes = true;
    bench_open(&b);
    bench_flush(&b);
    b.durable_calls = 0;
    bench_append(&b, 1, 1, 1, 100);
    log_flush(b.log);
    uint64_t waiting = bench_append(&b, 2, 1, 1, 100);
    bench_flush(&b);
    assert_true(log_durable(b.log) < waiting);
    assert_false(log_idle(b.log));
    uint64_t last = bench_append(&b, 1, 2, 1, 100);
    bench_flush(&b);
    assert_true(log_durable(b.log) >= last);
    assert_int_equal(b.durable_calls, 2);
    bench_end(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(groups_share_the_sync_after_a_write)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
