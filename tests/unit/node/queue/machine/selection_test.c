/* TTLs and length limits while selectors are behind the arrivals. */
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/selector_scan.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 1, GRACE_MS = 10000 };

/* Publishes a match and another message, which are too costly to test on arrival. */
static struct bench *fall_behind(struct bench *b, int64_t max_length, int64_t ttl_ms)
{
    struct queue_settings s = plain_settings();
    struct buf selector = {0};
    char header[60000] = {0};
    s.max_length = max_length;
    s.message_ttl_ms = ttl_ms;
    machine_upgrade(b->queues, MACHINE_VERSION_1_0);
    configure(b, QUEUE, s);
    for (unsigned i = 0; i < 200; i++) buf_printf(&selector, "%sg LIKE 'y%%'", i ? " OR " : "");
    attach_as(b, 1, &(struct command_attach){.queue = QUEUE, .consumer = 1, .selector = buf_slice(&selector)});
    buf_close(&selector);
    memset(header, 'y', sizeof header - 1);
    publish_message(b, 0, QUEUE, (struct message){"match", header});
    header[0] = 'n';
    publish_message(b, 0, QUEUE, (struct message){"other", header});
    pass(b, GRACE_MS / 2);
    counts(b, QUEUE, 2, 0);
    return b;
}

static void catch_up(struct bench *b)
{
    while (queue_machine_wants_scan(b->queues)) {
        struct selector_scan scan;
        queue_machine_begin_scan(b->queues, &scan);
        for (size_t i = 0; i < scan.list.count; i++) scan.list.items[i].bytes = part_slice(scan.list.items[i].content);
        chunk_writer_begin(&b->writer, 0, 0, 0);
        assert_true(queue_machine_finish_scan(b->queues, &scan, &b->writer));
        mem_free(scan.list.items);
        bench_apply(b, chunk_writer_finish(&b->writer, 0));
    }
}

static void only_the_match_outlasts_its_ttl(void **state)
{
    catch_up(fall_behind(*state, QUEUE_NO_LIMIT, 0));
    counts(*state, QUEUE, 0, 1);
}

static void only_the_match_outlasts_the_length_limit(void **state)
{
    catch_up(fall_behind(*state, 0, QUEUE_NO_LIMIT));
    counts(*state, QUEUE, 0, 1);
}

static void the_grace_survives_a_restart_and_ends(void **state)
{
    struct bench *b = fall_behind(*state, QUEUE_NO_LIMIT, 0);
    restart(b);
    pass(b, 1);
    counts(b, QUEUE, 2, 0);
    pass(b, GRACE_MS / 2);
    counts(b, QUEUE, 0, 0);
}

static void the_limit_returns_when_the_consumer_leaves(void **state)
{
    detach(fall_behind(*state, 1, QUEUE_NO_LIMIT), 1, 1);
    counts(*state, QUEUE, 1, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(only_the_match_outlasts_its_ttl),
        BENCH_TEST(only_the_match_outlasts_the_length_limit),
        BENCH_TEST(the_grace_survives_a_restart_and_ends),
        BENCH_TEST(the_limit_returns_when_the_consumer_leaves),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
