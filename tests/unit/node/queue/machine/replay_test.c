/* Copies of what a queue has kept, on their way to another queue. */
#include "node/queue/machine/replay.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 3, TARGET = 4 };

static int set_up_keeping(void **state)
{
    struct bench *b = *state = bench_create();
    struct queue_settings s = plain_settings();
    s.keeps = true;
    s.log_bytes = s.log_age_ms = QUEUE_NO_LIMIT;
    configure(b, QUEUE, s);
    for (const char *body = "abcd"; *body; body++) publish(b, QUEUE, (char[2]){*body});
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
    return 0;
}

/* As the system asks for it: `bodies` are those that are wanted of the offsets. */
static void replay(struct bench *b, const char *name, uint64_t first, uint64_t next, const char *bodies)
{
    struct buf contents = {0}, one = {0};
    for (; *bodies; bodies++) {
        buf_clear(&one);
        content_encode(&one, &(struct content){.properties = slice_of("\0\0", 2), .body = slice_of(bodies, 1)});
        buf_put_counted(&contents, buf_slice(&one));
    }
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_replay_encode(&b->writer, &(struct command_replay){QUEUE, TARGET, slice_str(name), first, next, buf_slice(&contents)});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    buf_close(&contents);
    buf_close(&one);
}

static void a_step_that_is_asked_for_twice_is_done_once(void **state)
{
    struct bench *b = *state;
    replay(b, "r", 0, 2, "ab");
    assert_int_equal(queue_machine_replays(b->queues), 2);
    assert_int_equal(queue_machine_replayed(b->queues, QUEUE, slice_str("r")), 2);
    replay(b, "r", 0, 2, "ab");
    replay(b, "r", 1, 4, "bcd");
    assert_int_equal(queue_machine_replays(b->queues), 2);
    restart(b);
    replay(b, "r", 0, 3, "abc");
    replay(b, "r", 2, 4, "d"); /* c was not wanted */
    assert_int_equal(queue_machine_replays(b->queues), 3);
    assert_int_equal(queue_machine_replayed(b->queues, QUEUE, slice_str("r")), 4);
    replay(b, "another", 0, 4, "abcd");
    assert_int_equal(queue_machine_replays(b->queues), 7);
    assert_int_equal(stat_of(b, QUEUE).ready, 4); /* copies: the queue has what it had */
}

static void damaged_commands_copy_nothing(void **state)
{
    struct bench *b = *state;
    struct command_replay c;
    static const uint8_t bytes[34] = {QUEUE, [8] = TARGET, [24] = 1, [32] = 1, [33] = 'r'};
    assert_true(command_replay_decode(slice_of(bytes, 34), &c));
    assert_false(command_replay_decode(slice_of(bytes, 33), &c));
    assert_false(command_replay_decode(slice_of("", 0), &c));
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_replay_encode(&b->writer, &(struct command_replay){QUEUE, TARGET, slice_str("r"), 0, 1, slice_str("\5ab")});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    assert_int_equal(queue_machine_replays(b->queues), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_step_that_is_asked_for_twice_is_done_once, set_up_keeping, bench_tear_down),
        cmocka_unit_test_setup_teardown(damaged_commands_copy_nothing, set_up_keeping, bench_tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
