/* The watch measures how long the oldest job has waited for the disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/runtime/engine/disk_watch.h"
#include "tests/sim/disk.h"

struct bench {
    struct disk_watch watch;
    struct executor *inner, *watched;
    uint64_t now_ms;
};

struct counted_job {
    struct job job;
    unsigned runs, reports;
};

static void run(struct job *job)
{
    ((struct counted_job *)job)->runs++;
}

static void done(struct job *job)
{
    ((struct counted_job *)job)->reports++;
}

static void submit(struct bench *b, struct counted_job *job, uint64_t bytes)
{
    *job = (struct counted_job){.job = {.run = run, .done = done, .bytes = bytes}};
    executor_submit(b->watched, &job->job);
    disk_watch_turn(&b->watch, b->now_ms);
}

/* Takes a turn at each deadline for `ms`, and returns the last result. */
static uint64_t wait_ms(struct bench *b, uint64_t ms)
{
    uint64_t waited_ms = 0;
    for (uint64_t end_ms = b->now_ms + ms; b->now_ms < end_ms;) {
        b->now_ms = disk_watch_deadline_ms(&b->watch);
        waited_ms = disk_watch_turn(&b->watch, b->now_ms);
    }
    return waited_ms;
}

static int set_up(void **state)
{
    static struct bench b;
    b = (struct bench){.inner = jobs_create(), .now_ms = 5000};
    b.watched = disk_watch_wrap(&b.watch, b.inner);
    *state = &b;
    return 0;
}

static int tear_down(void **state)
{
    jobs_destroy(((struct bench *)*state)->inner);
    return 0;
}

static void a_job_that_hangs_is_measured_until_it_ends(void **state)
{
    struct bench *b = *state;
    struct counted_job job;
    submit(b, &job, 0);
    assert_int_equal(wait_ms(b, 3000), 3000);
    jobs_step(b->inner);
    assert_int_equal(job.runs, 1);
    assert_int_equal(job.reports, 1);
    assert_int_equal(disk_watch_turn(&b->watch, b->now_ms), 0);
    assert_int_equal(disk_watch_deadline_ms(&b->watch), UINT64_MAX);
}

static void a_busy_disk_that_makes_progress_is_not_stalled(void **state)
{
    struct bench *b = *state;
    struct counted_job jobs[10];
    for (int i = 0; i < 10; i++) submit(b, &jobs[i], 0);
    for (int i = 0; i < 10; i++) {
        assert_in_range(wait_ms(b, 400), 300, 400);
        jobs_step(b->inner);
    }
}

static void a_large_job_is_allowed_more_time(void **state)
{
    struct bench *b = *state;
    struct counted_job job;
    submit(b, &job, UINT64_C(2000) * DISK_WATCH_BYTES_PER_MS);
    assert_int_equal(wait_ms(b, 2000), 0);
    assert_int_equal(wait_ms(b, 1000), 1000);
    jobs_step(b->inner);
}

static void a_paused_process_does_not_blame_the_disk(void **state)
{
    struct bench *b = *state;
    struct counted_job job;
    submit(b, &job, 0);
    assert_int_equal(disk_watch_turn(&b->watch, b->now_ms + 60000), DISK_WATCH_GAP_MAX_MS);
    jobs_step(b->inner);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_job_that_hangs_is_measured_until_it_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_busy_disk_that_makes_progress_is_not_stalled, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_large_job_is_allowed_more_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_paused_process_does_not_blame_the_disk, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
