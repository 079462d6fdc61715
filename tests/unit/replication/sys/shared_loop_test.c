/* Another thread runs a loop only while its own sleeps, and that one misses nothing of what was begun meanwhile. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <unistd.h>

#include "replication/sys/shared_loop.h"

enum { ROUNDS = 2000, PATIENCE_MS = 10000, HOUR_MS = 3600000 };

struct owner {
    uv_loop_t loop;
    struct wake wake;
    struct shared_loop shared;
    uv_timer_t timer;
    uv_poll_t reader;
    int pipe[2];
    pthread_t thread;
    unsigned counted; /* by whoever runs the loop */
    atomic_uint wakes, events;
    atomic_bool stops;
};

static void on_wake(void *self)
{
    struct owner *o = self;
    o->counted++;
    o->wakes++;
    if (!o->stops) return;
    wake_end(&o->wake, NULL);
    uv_close((uv_handle_t *)&o->timer, NULL);
    uv_close((uv_handle_t *)&o->reader, NULL);
}

static void on_timer(uv_timer_t *timer)
{
    ((struct owner *)timer->data)->events++;
}

static void on_readable(uv_poll_t *reader, int status, int events)
{
    (void)status, (void)events;
    uv_poll_stop(reader);
    ((struct owner *)reader->data)->events++;
}

static void *run(void *self)
{
    struct owner *o = self;
    shared_loop_enter(&o->shared);
    while (uv_run(&o->loop, UV_RUN_NOWAIT)) shared_loop_sleep(&o->shared);
    shared_loop_leave(&o->shared);
    return NULL;
}

static void start(struct owner *o)
{
    assert_int_equal(pipe(o->pipe), 0);
    assert_int_equal(uv_loop_init(&o->loop), 0);
    wake_open(&o->wake, &o->loop, on_wake, o);
    uv_timer_init(&o->loop, &o->timer);
    uv_poll_init(&o->loop, &o->reader, o->pipe[0]);
    o->timer.data = o->reader.data = o;
    uv_timer_start(&o->timer, on_timer, HOUR_MS, 0);
    shared_loop_init(&o->shared, &o->loop, &o->wake);
    assert_false(shared_loop_borrow(&o->shared)); /* its thread has not begun */
    assert_int_equal(pthread_create(&o->thread, NULL, run, o), 0);
}

static void stop(struct owner *o)
{
    o->stops = true;
    wake_any(&o->wake);
    pthread_join(o->thread, NULL);
    assert_false(shared_loop_borrow(&o->shared));
    shared_loop_close(&o->shared);
    wake_close(&o->wake);
    assert_int_equal(uv_loop_close(&o->loop), 0);
    close(o->pipe[0]);
    close(o->pipe[1]);
}

static void borrow(struct owner *o)
{
    for (int waited = 0; !shared_loop_borrow(&o->shared); waited++) {
        assert_true(waited < PATIENCE_MS * 10);
        usleep(100);
    }
}

static void wait_for_event(struct owner *o)
{
    for (int waited = 0; !o->events && waited < PATIENCE_MS; waited++) usleep(1000);
    assert_int_equal(o->events, 1);
}

static void its_thread_sleeps_on_when_nothing_comes_sooner(void **state)
{
    (void)state;
    struct owner o = {0};
    start(&o);
    borrow(&o);
    assert_true(shared_loop_is_idle(&o.shared));
    uv_run(&o.loop, UV_RUN_NOWAIT);
    uv_timer_start(&o.timer, on_timer, UINT64_C(2) * HOUR_MS, 0);
    shared_loop_give_back(&o.shared);
    usleep(50000);
    assert_int_equal(o.wakes, 0);
    stop(&o);
}

static void a_timer_that_the_borrower_brings_forward_fires(void **state)
{
    (void)state;
    struct owner o = {0};
    start(&o);
    borrow(&o);
    uv_timer_start(&o.timer, on_timer, 5, 0);
    shared_loop_give_back(&o.shared);
    wait_for_event(&o);
    stop(&o);
}

static void a_descriptor_that_the_borrower_adds_is_watched(void **state)
{
    (void)state;
    struct owner o = {0};
    start(&o);
    borrow(&o);
    uv_poll_start(&o.reader, UV_READABLE, on_readable);
    assert_false(shared_loop_is_idle(&o.shared));
    shared_loop_give_back(&o.shared);
    assert_int_equal(write(o.pipe[1], "x", 1), 1);
    wait_for_event(&o);
    stop(&o);
}

static void one_thread_at_a_time_runs_it(void **state)
{
    (void)state;
    struct owner o = {0};
    start(&o);
    for (unsigned i = 0; i < ROUNDS; i++) {
        borrow(&o);
        unsigned before = o.counted;
        wake_any(&o.wake);
        assert_false(shared_loop_is_idle(&o.shared));
        sched_yield();
        assert_int_equal(o.counted, before);
        if (i % 2) uv_run(&o.loop, UV_RUN_NOWAIT);
        assert_int_equal(o.counted, before + i % 2);
        shared_loop_give_back(&o.shared);
    }
    stop(&o);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(its_thread_sleeps_on_when_nothing_comes_sooner),
        cmocka_unit_test(a_timer_that_the_borrower_brings_forward_fires),
        cmocka_unit_test(a_descriptor_that_the_borrower_adds_is_watched),
        cmocka_unit_test(one_thread_at_a_time_runs_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
