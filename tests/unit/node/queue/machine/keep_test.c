/* An ordinary queue that keeps what came, for who wants to read it again (decision 0018). */
#include "node/queue/machine/log_command.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 3 };

static struct queue_settings keeping(int64_t bytes, int64_t age_ms)
{
    struct queue_settings s = plain_settings();
    s.keeps = true;
    s.log_bytes = bytes;
    s.log_age_ms = age_ms;
    return s;
}

static int set_up_keeping(void **state)
{
    struct bench *b = *state = bench_create();
    configure(b, QUEUE, keeping(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT));
    return 0;
}

#define KEEP_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_keeping, bench_tear_down)

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

/* The bodies that are kept from this offset on, as far as one run and the next 64 KiB go: "a b c". */
static const char *kept(struct bench *b, uint64_t offset)
{
    static char bodies[256];
    struct part bytes = {0};
    struct run_piece p;
    struct run *run = queue_machine_run(b->queues, QUEUE, offset);
    bodies[0] = 0;
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
    if (!run) return bodies;
    run_fetch(run, &(struct run_want){.offset = offset, .bytes = 64 << 10}, on_piece, &bytes);
    bench_run_reads(b);
    assert_true(run_piece_open(bytes, &p));
    for (uint32_t i = 0; i < p.lines; i++) {
        struct run_line line = run_piece_line(&p, i);
        struct reader r = reader_of(run_piece_entries(&p, &line));
        struct run_entry e;
        struct content c;
        assert_int_equal(line.flags, RUN_CONTENTS);
        while (run_entry_next(&r, &e)) {
            assert_true(content_decode(e.bytes, &c));
            size_t at = strlen(bodies);
            snprintf(bodies + at, sizeof bodies - at, "%s%.*s", at ? " " : "", (int)c.body.size, (char *)c.body.data);
        }
        assert_false(r.failed);
    }
    blob_unref(bytes.blob);
    return bodies;
}

static void holds(struct bench *b, uint64_t first, uint64_t next)
{
    uint64_t is_first, is_next;
    assert_true(queue_machine_log(b->queues, QUEUE, &is_first, &is_next));
    assert_int_equal(is_first, first);
    assert_int_equal(is_next, next);
}

static void seek(struct bench *b, uint64_t queue)
{
    command_seek_encode(begin(b, 2), &(struct command_seek){queue, LOG_FIRST, 0});
    end(b, 2);
}

static void what_is_acked_is_there_to_be_read_again(void **state)
{
    struct bench *b = *state;
    attach(b, 1, QUEUE, 1, 0);
    for (const char *body = "abc"; *body; body++) publish(b, QUEUE, (char[2]){*body});
    settle(b, 1, SETTLE_ACK, 1, 3);
    struct queue_stat s = stat_of(b, QUEUE);
    assert_int_equal(s.ready + s.unacked, 0);
    assert_int_equal(s.log_messages, 3);
    assert_string_equal(kept(b, 0), "a b c");
    assert_string_equal(kept(b, 1), "b c");
    ask_queue(b, 2, COMMAND_STAT, QUEUE);
    assert_int_equal(stat_of(b, QUEUE).ready, 0);
}

static void messages_of_one_entry_lie_together(void **state)
{
    struct bench *b = *state;
    uint64_t queue = QUEUE;
    begin(b, 1);
    put_message(&b->writer, &queue, 1, (struct message){.body = "a"});
    put_message(&b->writer, &queue, 1, (struct message){.body = "b"});
    end(b, 1);
    assert_string_equal(kept(b, 0), "a b");
    assert_int_equal(run_lines(queue_machine_run(b->queues, QUEUE, 0)), 1);
}

static void what_the_queue_refuses_is_not_kept(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = keeping(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT);
    s.max_length = 1;
    s.overflow = OVERFLOW_REJECT_PUBLISH;
    configure(b, QUEUE, s);
    publish(b, QUEUE, "a");
    publish(b, QUEUE, "b");
    assert_string_equal(kept(b, 0), "a");
    s.overflow = OVERFLOW_DROP_HEAD; /* that came, and went again */
    configure(b, QUEUE, s);
    publish(b, QUEUE, "c");
    assert_string_equal(kept(b, 0), "a c");
}

static void a_queue_without_the_policy_has_no_log(void **state)
{
    struct bench *b = *state;
    uint64_t first, next;
    declare(b, QUEUE + 1);
    publish(b, QUEUE + 1, "a");
    assert_false(queue_machine_log(b->queues, QUEUE + 1, &first, &next));
    seek(b, QUEUE + 1);
    hears(b, "2:not-found");
    seek(b, QUEUE);
    hears(b, "2:ok 0 0");
}

static void offsets_go_on_when_the_policy_comes_back(void **state)
{
    struct bench *b = *state;
    uint64_t first, next;
    publish(b, QUEUE, "a");
    publish(b, QUEUE, "b");
    configure(b, QUEUE, plain_settings());
    assert_false(queue_machine_log(b->queues, QUEUE, &first, &next));
    assert_true(queue_machine_log_ended(b->queues, QUEUE));
    assert_int_equal(stat_of(b, QUEUE).log_bytes, 0);
    publish(b, QUEUE, "c");
    restart(b);
    assert_true(queue_machine_log_ended(b->queues, QUEUE));
    configure(b, QUEUE, keeping(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT));
    publish(b, QUEUE, "d");
    holds(b, 2, 3);
    assert_string_equal(kept(b, 2), "d");
    assert_int_equal(stat_of(b, QUEUE).ready, 4);
}

static void too_much_and_too_old_go(void **state)
{
    struct bench *b = *state;
    char body[1001];
    memset(body, 'x', 1000);
    body[1000] = 0;
    configure(b, QUEUE, keeping(1 << 20, QUEUE_NO_LIMIT));
    for (int i = 0; i < 2000; i++) publish(b, QUEUE, body);
    struct queue_stat s = stat_of(b, QUEUE);
    assert_in_range(s.log_bytes, (1 << 20) - (1 << 17), 1 << 20);
    assert_int_equal(s.ready, 2000);
    holds(b, 2000 - s.log_messages, 2000);
    configure(b, QUEUE, keeping(QUEUE_NO_LIMIT, 8000));
    pass(b, 8000);
    holds(b, 2000, 2000);
    assert_int_equal(stat_of(b, QUEUE).ready, 2000);
}

static void what_is_kept_outlives_a_restart(void **state)
{
    struct bench *b = *state;
    publish(b, QUEUE, "a");
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
    restart(b);
    publish(b, QUEUE, "b");
    assert_string_equal(kept(b, 0), "a b");
    holds(b, 0, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        KEEP_TEST(what_is_acked_is_there_to_be_read_again),
        KEEP_TEST(messages_of_one_entry_lie_together),
        KEEP_TEST(what_the_queue_refuses_is_not_kept),
        KEEP_TEST(a_queue_without_the_policy_has_no_log),
        KEEP_TEST(offsets_go_on_when_the_policy_comes_back),
        KEEP_TEST(too_much_and_too_old_go),
        KEEP_TEST(what_is_kept_outlives_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
