/* A log queue in the machine: what comes stays at its offset, until it is too old or too much. */
#include "node/queue/machine/log_command.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { LOG = 3, ENTRY_SIZE = 1000 };

static struct queue_settings log_settings(int64_t bytes, int64_t age_ms)
{
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.max_length_bytes = bytes;
    s.log_age_ms = age_ms;
    s.log_run_bytes = QUEUE_NO_LIMIT;
    return s;
}

static int set_up_log(void **state)
{
    struct bench *b = *state = bench_create();
    configure(b, LOG, log_settings(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT));
    return 0;
}

#define LOG_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_log, bench_tear_down)

static void put_entry(struct buf *b, uint8_t fill, uint32_t size)
{
    buf_put_be32(b, size);
    memset(buf_reserve(b, size), fill, size);
    b->size += size;
}

static void put_packed(struct buf *b, uint16_t messages)
{
    buf_put_u8(b, 0x80 | 1 << 4); /* gzip, which nobody looks into */
    buf_put_be16(b, messages);
    buf_put_be32(b, 1000);
    buf_put_be32(b, 3);
    buf_put(b, "zip", 3);
}

static void append_as(struct bench *b, struct command_append *c, struct buf *entries)
{
    c->queue = c->queue ? c->queue : LOG;
    c->entries = buf_slice(entries);
    command_append_encode(begin(b, 1), c);
    end(b, 1);
    buf_close(entries);
}

/* In a log entry of its own. */
static void append(struct bench *b, unsigned count)
{
    struct buf entries = {0};
    for (unsigned i = 0; i < count; i++) put_entry(&entries, 'x', ENTRY_SIZE - 4);
    append_as(b, &(struct command_append){0}, &entries);
}

static void holds(struct bench *b, uint64_t first, uint64_t next)
{
    uint64_t is_first, is_next;
    assert_true(queue_machine_log(b->queues, LOG, &is_first, &is_next));
    assert_int_equal(is_first, first);
    assert_int_equal(is_next, next);
    assert_int_equal(stat_of(b, LOG).log_messages, next - first);
}

static void written(struct bench *b)
{
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
}

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

static struct run_line line_at(struct bench *b, uint64_t offset)
{
    struct part bytes;
    struct run_piece p;
    struct run *run = queue_machine_run(b->queues, LOG, offset);
    assert_non_null(run);
    run_fetch(run, &(struct run_want){.offset = offset, .bytes = 1}, on_piece, &bytes);
    bench_run_reads(b);
    assert_true(run_piece_open(bytes, &p));
    struct run_line line = run_piece_line(&p, 0);
    blob_unref(bytes.blob);
    return line;
}

static void seek(struct bench *b, uint8_t from, uint64_t value)
{
    command_seek_encode(begin(b, 2), &(struct command_seek){LOG, from, value});
    end(b, 2);
}

/* --- what comes --- */

static void messages_get_offsets_in_the_order_in_which_they_come(void **state)
{
    struct bench *b = *state;
    append(b, 3);
    hears(b, "");
    append(b, 2);
    holds(b, 0, 5);
    written(b);
    assert_int_equal(line_at(b, 0).messages, 3);
    assert_int_equal(line_at(b, 4).first, 3);
    assert_int_equal(line_at(b, 4).ms, b->now_ms);
    ask_queue(b, 1, COMMAND_STAT, LOG);
    hears(b, "1:ok 5 0");
}

static void a_packed_entry_counts_its_messages(void **state)
{
    struct bench *b = *state;
    struct buf entries = {0};
    put_entry(&entries, 'x', 10);
    put_packed(&entries, 500);
    put_entry(&entries, 'x', 10);
    append_as(b, &(struct command_append){0}, &entries);
    holds(b, 0, 502);
    written(b);
    assert_int_equal(line_at(b, 1).flags, RUN_PACKED);
    assert_int_equal(line_at(b, 1).messages, 500);
    assert_int_equal(line_at(b, 501).first, 501);
}

static void a_producer_that_repeats_itself_makes_no_double(void **state)
{
    struct bench *b = *state;
    static const uint64_t first[] = {1, 2, 3}, again[] = {2, 3, 4, 4, 5};
    struct buf entries = {0};
    for (int i = 0; i < 3; i++) put_entry(&entries, 'a', 10);
    struct command_append c = {
        .flags = APPEND_PRODUCER, .producer = slice_str("me"), .ids = slice_of(first, sizeof first)};
    append_as(b, &c, &entries);
    for (int i = 0; i < 5; i++) put_entry(&entries, 'b', 10);
    c.ids = slice_of(again, sizeof again);
    append_as(b, &c, &entries);
    hears(b, "");
    holds(b, 0, 5); /* 4 and 5 are new */
    written(b);
    restart(b);
    for (int i = 0; i < 5; i++) put_entry(&entries, 'b', 10);
    append_as(b, &c, &entries);
    holds(b, 0, 5);
}

static void what_is_damaged_or_goes_nowhere_is_refused(void **state)
{
    struct bench *b = *state;
    struct buf entries = {0};
    put_entry(&entries, 'x', 10);
    entries.size--;
    append_as(b, &(struct command_append){0}, &entries);
    hears(b, "1:refused 1");
    put_entry(&entries, 'x', 10);
    append_as(b, &(struct command_append){.queue = LOG + 1}, &entries);
    hears(b, "1:refused 2");
    declare(b, LOG + 1);
    put_entry(&entries, 'x', 10);
    append_as(b, &(struct command_append){.queue = LOG + 1}, &entries);
    hears(b, "1:refused 3");
    put_packed(&entries, 5);
    append_as(b, &(struct command_append){.originals = slice_str("o")}, &entries);
    hears(b, "1:refused 4");
    publish_message(b, 1, LOG, (struct message){.body = "as to an ordinary queue"});
    hears(b, "1:refused 5");
    holds(b, 0, 0);
}

/* --- what goes --- */

static void what_is_too_much_goes_but_not_the_newest(void **state)
{
    struct bench *b = *state;
    configure(b, LOG, log_settings(1 << 20, QUEUE_NO_LIMIT)); /* runs of 128 KiB */
    for (int i = 0; i < 2000; i++) append(b, 1);
    struct queue_stat s = stat_of(b, LOG);
    assert_in_range(s.log_bytes, (1 << 20) - (1 << 17), 1 << 20);
    holds(b, 2000 - s.log_messages, 2000);
    configure(b, LOG, log_settings(0, QUEUE_NO_LIMIT)); /* a policy changed */
    s = stat_of(b, LOG);
    assert_int_equal(s.log_runs, 1);
    assert_int_not_equal(s.log_messages, 0);
    written(b);
    assert_int_equal(line_at(b, 0).first, 2000 - s.log_messages); /* what is gone: the oldest there is */
}

static void what_is_too_old_goes_by_time_alone(void **state)
{
    struct bench *b = *state;
    configure(b, LOG, log_settings(QUEUE_NO_LIMIT, 8000));
    for (int i = 0; i < 16; i++) {
        append(b, 1);
        pass(b, 1000);
    }
    struct queue_stat s = stat_of(b, LOG);
    assert_in_range(s.log_messages, 7, 9);
    uint64_t at = b->machine.ops->deadline_ms(b->machine.self);
    assert_in_range(at, b->now_ms, b->now_ms + 2000);
    pass(b, 9000);
    holds(b, 16, 16); /* all of it; the next offset stays */
    append(b, 1);
    holds(b, 16, 17);
}

static void a_log_is_deleted_with_its_files(void **state)
{
    struct bench *b = *state;
    append(b, 5);
    written(b);
    assert_non_null(disk_name(b->disk, "/group-1/run-", 0));
    remove_queue(b, LOG, DELETE_IF_EMPTY);
    hears(b, "0:ok 0 0");
    bench_run_reads(b);
    assert_null(disk_name(b->disk, "/group-1/run-", 0));
}

/* --- readers --- */

static void a_reader_begins_where_it_wants(void **state)
{
    struct bench *b = *state;
    seek(b, LOG_LAST, 0);
    hears(b, "2:ok 0 0");
    uint64_t begin_ms = b->now_ms;
    configure(b, LOG, log_settings(1 << 20, QUEUE_NO_LIMIT));
    for (int i = 0; i < 100; i++) {
        append(b, 10);
        pass(b, 10);
    }
    seek(b, LOG_FIRST, 0);
    hears(b, "2:ok 0 0");
    seek(b, LOG_LAST, 0);
    hears(b, "2:ok 990 0");
    seek(b, LOG_NEXT, 0);
    hears(b, "2:ok 1000 0");
    seek(b, LOG_OFFSET, 77);
    hears(b, "2:ok 77 0");
    seek(b, LOG_OFFSET, 5000);
    hears(b, "2:ok 1000 0");
    seek(b, LOG_TIME, 0);
    hears(b, "2:ok 0 0");
    seek(b, LOG_TIME, begin_ms + 500); /* 13 batches a run */
    hears(b, "2:ok 390 1500");
    seek(b, LOG_AGE, 500);
    hears(b, "2:ok 390 1500");
    seek(b, LOG_TIME, b->now_ms + 1);
    hears(b, "2:ok 1000 0");
    command_seek_encode(begin(b, 2), &(struct command_seek){LOG + 1, LOG_FIRST, 0});
    end(b, 2);
    hears(b, "2:not-found");
}

/* --- checkpoints --- */

static void a_log_outlives_a_restart(void **state)
{
    struct bench *b = *state;
    configure(b, LOG, log_settings(1 << 20, 100000));
    declare(b, LOG + 1);
    for (int i = 0; i < 300; i++) append(b, 1);
    written(b);
    restart(b);
    holds(b, 0, 300);
    assert_int_equal(line_at(b, 299).first, 299);
    append(b, 1);
    holds(b, 0, 301);
    written(b);
    restart(b);
    pass(b, 100000);
    holds(b, 301, 301);
    restart(b);
    holds(b, 301, 301);
}

/* Entries behind the checkpoint come again from the log, and lead to the same. */
static void what_came_after_the_checkpoint_comes_again(void **state)
{
    struct bench *b = *state;
    append(b, 3);
    written(b);
    checkpoint(b);
    uint64_t sent = b->sent[1], index = b->index, now_ms = b->now_ms, after[2];
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 200; i++) append(b, 2);
        written(b);
        after[round] = digest(b);
        assert_int_equal(line_at(b, 402).first, 401);
        if (round) break;
        bench_close(b);
        bench_open(b);
        bench_restore(b);
        holds(b, 0, 3);
        b->sent[1] = sent;
        b->index = index;
        b->now_ms = now_ms;
    }
    assert_int_equal(after[0], after[1]);
}

/* Its followers hear of commits sooner then. */
static void a_machine_has_readers_as_long_as_it_has_a_log(void **state)
{
    struct bench *b = *state;
    declare(b, LOG + 1);
    checkpoint(b);
    restart(b);
    assert_true(b->machine.ops->stream_count(b->machine.self));
    remove_queue(b, LOG, 0);
    assert_false(b->machine.ops->stream_count(b->machine.self));
}

static void a_new_size_limit_keeps_the_newest_messages(void **state)
{
    enum { BEFORE = 3000, LIMIT = 1000, BATCH = 10 };
    struct bench *b = *state;
    reach_version_1(b);
    for (unsigned i = 0; i < BEFORE; i += BATCH) append(b, BATCH);
    configure(b, LOG, log_settings((int64_t)LIMIT * ENTRY_SIZE, QUEUE_NO_LIMIT));
    for (unsigned added = BATCH; added <= 2 * LIMIT; added += BATCH) {
        append(b, BATCH);
        assert_in_range(stat_of(b, LOG).log_messages, LIMIT - LIMIT / 8, added < LIMIT ? BEFORE + added : LIMIT);
    }
}

static void append_by_reference(struct bench *b, const char *reference, uint8_t sequence)
{
    struct buf entries = {0};
    const uint8_t id[8] = {sequence};
    struct command_append c = {.flags = APPEND_PRODUCER, .producer = slice_str(reference), .ids = {id, sizeof id}};
    put_entry(&entries, 'x', 1);
    append_as(b, &c, &entries);
}

static void publish_by_id(struct bench *b, const char *id, uint64_t sequence)
{
    struct enqueue_marks marks = {.producer = slice_str(id), .sequence = sequence, .entry = slice_of("\0\0\0\1x", 5)};
    struct content content = {.properties = slice_of("\0\0", 2)};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, &(uint64_t){LOG}, 1, &marks, &content);
    end(b, 0);
}

static void a_reference_and_a_producer_id_share_only_their_past(void **state)
{
    struct bench *b = *state;
    append_by_reference(b, "Sorders", 1);
    reach_version_1(b);
    publish_by_id(b, "Sorders", 9);
    restart(b);
    append_by_reference(b, "Sorders", 1);
    holds(b, 0, 2);
    append_by_reference(b, "Sorders", 2);
    append_by_reference(b, "Sorders", 20);
    publish_by_id(b, "Sorders", 10);
    publish_by_id(b, "Sorders", 10);
    holds(b, 0, 5);
}

static void what_a_paused_stream_has_refused_is_no_duplicate(void **state)
{
    struct bench *b = *state;
    struct queue_settings paused = log_settings(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT);
    paused.publishes_paused = true;
    reach_version_1(b);
    configure(b, LOG, paused);
    append_by_reference(b, "orders", 1);
    configure(b, LOG, log_settings(QUEUE_NO_LIMIT, QUEUE_NO_LIMIT));
    append_by_reference(b, "orders", 2);
    restart(b);
    append_by_reference(b, "orders", 1);
    append_by_reference(b, "orders", 1);
    holds(b, 0, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        LOG_TEST(a_new_size_limit_keeps_the_newest_messages),
        LOG_TEST(a_reference_and_a_producer_id_share_only_their_past),
        LOG_TEST(what_a_paused_stream_has_refused_is_no_duplicate),
        LOG_TEST(messages_get_offsets_in_the_order_in_which_they_come),
        LOG_TEST(a_packed_entry_counts_its_messages),
        LOG_TEST(a_producer_that_repeats_itself_makes_no_double),
        LOG_TEST(what_is_damaged_or_goes_nowhere_is_refused),
        LOG_TEST(what_is_too_much_goes_but_not_the_newest),
        LOG_TEST(what_is_too_old_goes_by_time_alone),
        LOG_TEST(a_log_is_deleted_with_its_files),
        LOG_TEST(a_reader_begins_where_it_wants),
        LOG_TEST(a_log_outlives_a_restart),
        LOG_TEST(what_came_after_the_checkpoint_comes_again),
        LOG_TEST(a_machine_has_readers_as_long_as_it_has_a_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
