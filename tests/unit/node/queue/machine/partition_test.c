/* Kafka batches in the machine: offsets, idempotent producers, the start offset and searches by time. */
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/window.h"
#include "replication/store/run.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { STREAM = 3, PLAIN = -1, SEGMENT_BYTES = 64 << 10, HEADER_BYTES = 61 };
#define REFUSED(outcome) (-(int64_t)(outcome))

struct batch {
    int64_t producer;
    uint16_t epoch;
    uint32_t sequence, records, bytes;
    uint64_t ms, stream, tenant;
    bool is_pipelined; /* The port lacks the earlier results. */
    bool uses_append_time;
    uint64_t to_wall_ms;
};

static void configure_stream(struct bench *b, bool is_paused)
{
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_age_ms = QUEUE_NO_LIMIT;
    s.log_run_bytes = SEGMENT_BYTES;
    s.publishes_paused = is_paused;
    configure(b, STREAM, s);
}

static int set_up(void **state)
{
    struct bench *b = *state = bench_create();
    reach_version_1(b);
    configure_stream(b, false);
    return 0;
}

static void flush(struct bench *b)
{
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
}

/* Returns the batch's offset, the new start offset, or REFUSED(). */
static int64_t apply(struct bench *b, struct command_partition c)
{
    if (!c.queue) c.queue = STREAM;
    command_partition_encode(begin(b, 1), &c);
    end(b, 1);
    struct effect e = b->effects.items[0];
    assert_int_equal(e.type, EFFECT_APPENDED);
    if (!b->unchecked) flush(b);
    return e.code ? REFUSED(e.code) : (int64_t)(c.op == PARTITION_TRIM ? e.appended.first : e.appended.offset);
}

static void put_zeros(struct buf *out, size_t count)
{
    while (count--) buf_put_u8(out, 0);
}

/* The machine does not look at the records. */
static int64_t produce(struct bench *b, struct batch batch)
{
    struct buf out = {0};
    buf_put_be64(&out, 0);
    buf_put_be32(&out, HEADER_BYTES - 12 + batch.bytes);
    buf_put_be32(&out, 0);
    buf_put_u8(&out, 2);
    put_zeros(&out, 26);
    buf_put_be64(&out, (uint64_t)batch.producer);
    buf_put_be16(&out, batch.epoch);
    buf_put_be32(&out, batch.sequence);
    buf_put_be32(&out, batch.records);
    put_zeros(&out, batch.bytes);
    int64_t result = apply(b, (struct command_partition){.op = PARTITION_APPEND,
                                                         .queue = batch.stream,
                                                         .acknowledged = batch.is_pipelined ? 0 : b->sent[1],
                                                         .value = batch.ms,
                                                         .tenant = batch.tenant,
                                                         .uses_append_time = batch.uses_append_time,
                                                         .to_wall_ms = batch.to_wall_ms,
                                                         .batch = buf_slice(&out)});
    buf_close(&out);
    return result;
}

static int64_t send_as(struct bench *b, int64_t producer, uint16_t epoch, uint32_t sequence, uint32_t records)
{
    return produce(b, (struct batch){producer, epoch, sequence, .records = records});
}

static int64_t trim(struct bench *b, uint64_t offset)
{
    return apply(b, (struct command_partition){.op = PARTITION_TRIM, .value = offset});
}

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

/* Returns the offset of the first batch that is late enough, or -1. */
static int64_t find_time(struct bench *b, uint64_t ms)
{
    struct run_want want = {.ms = ms, .bytes = 1};
    for (struct run *run; (run = queue_machine_run_at_time(b->queues, STREAM, &want)); want.offset = run_next(run)) {
        struct part bytes = {0};
        struct run_piece piece;
        run_fetch(run, &want, on_piece, &bytes);
        bench_run_reads(b);
        if (!bytes.blob) continue;
        assert_true(run_piece_open(bytes, &piece));
        struct run_line line = run_piece_line(&piece, 0);
        struct reader stored = reader_of(run_piece_entries(&piece, &line));
        if (line.flags & RUN_KAFKA) assert_int_equal(reader_be64(&stored), line.first);
        blob_unref(bytes.blob);
        return (int64_t)line.first;
    }
    return -1;
}

static void retries_get_their_original_offset(void **state)
{
    struct bench *b = *state;
    assert_int_equal(send_as(b, PLAIN, 0, 0, 100000), 0);
    for (uint32_t i = 0; i < 12; i += 2) assert_int_equal(send_as(b, 0, 0, i, 2), 100000 + i);
    restart(b);
    for (uint32_t i = 2; i < 12; i += 2) assert_int_equal(send_as(b, 0, 0, i, 2), 100000 + i);
    assert_int_equal(send_as(b, 0, 0, 0, 2), REFUSED(PARTITION_OUT_OF_SEQUENCE));
    assert_int_equal(send_as(b, 0, 0, 10, 3), REFUSED(PARTITION_OUT_OF_SEQUENCE));
    assert_int_equal(stat_of(b, STREAM).log_messages, 100012);
    assert_int_equal(removed(b, STREAM, REMOVED_DUPLICATE), 10);
}

static void gaps_and_old_epochs_are_refused(void **state)
{
    struct bench *b = *state;
    assert_int_equal(send_as(b, 7, 3, 1, 1), REFUSED(PARTITION_UNKNOWN_PRODUCER));
    assert_int_equal(send_as(b, 7, 3, 0, 1), 0);
    assert_int_equal(send_as(b, 7, 3, 2, 1), REFUSED(PARTITION_OUT_OF_SEQUENCE));
    assert_int_equal(send_as(b, 7, 4, 1, 1), REFUSED(PARTITION_OUT_OF_SEQUENCE));
    assert_int_equal(send_as(b, 7, 4, 0, 1), 1);
    assert_int_equal(send_as(b, 7, 3, 1, 1), REFUSED(PARTITION_OLD_EPOCH));
    assert_int_equal(send_as(b, 7, 4, UINT32_MAX, 1), REFUSED(PARTITION_INVALID));
    assert_int_equal(send_as(b, 7, 4, 1, 0), REFUSED(PARTITION_INVALID));
    remove_queue(b, STREAM, 0);
    assert_int_equal(send_as(b, 7, 4, 1, 1), REFUSED(PARTITION_NOT_FOUND));
    restart(b);
}

static void a_paused_stream_confirms_only_duplicates(void **state)
{
    struct bench *b = *state;
    send_as(b, 7, 0, 0, 1);
    configure_stream(b, true);
    assert_int_equal(send_as(b, 7, 0, 0, 1), 0);
    assert_int_equal(send_as(b, 7, 0, 1, 1), REFUSED(PARTITION_PAUSED));
    assert_int_equal(send_as(b, 7, 0, 2, 1), REFUSED(PARTITION_PAUSED));
    assert_int_equal(send_as(b, 8, 0, 0, 1), REFUSED(PARTITION_PAUSED));
    assert_int_equal(send_as(b, PLAIN, 0, 0, 1), REFUSED(PARTITION_PAUSED));
    configure_stream(b, false);
    assert_int_equal(send_as(b, 7, 0, 1, 1), 1);
}

static void sequences_wrap(void **state)
{
    struct bench *b = *state;
    assert_int_equal(send_as(b, INT64_MAX, 0, 0, INT32_MAX), 0);
    assert_int_equal(send_as(b, INT64_MAX, 0, INT32_MAX, 3), INT32_MAX);
    assert_int_equal(send_as(b, INT64_MAX, 0, 2, 1), (int64_t)INT32_MAX + 3);
}

static void a_new_leader_repeats_the_missed_results(void **state)
{
    struct bench *b = *state;
    for (int i = 0; i < 10; i++) produce(b, (struct batch){PLAIN, .records = 5, .is_pipelined = i > 3});
    restart(b);
    queue_machine_hello(b->queues, bench_port(1), true, 0, &b->effects);
    assert_int_equal(b->effects.count, 8);
    for (uint64_t i = 0; i < 7; i++) {
        assert_int_equal(b->effects.items[i].number, i + 4);
        assert_int_equal(b->effects.items[i].appended.offset, (i + 3) * 5);
    }
    assert_int_equal(b->effects.items[7].type, EFFECT_APPLIED);
    close_port(b, 1);
}

static void producers_survive_a_promotion(void **state)
{
    struct bench *b = *state;
    send_as(b, 7, 0, 0, 4);
    queue_machine_promote(b->queues, &(struct promotion){.is_fork = true, .fork_id = 1});
    b->sent[1] = 0;
    assert_int_equal(send_as(b, 7, 0, 0, 4), 0);
    assert_int_equal(send_as(b, 7, 0, 4, 1), 4);
}

static void a_full_table_forgets_only_idle_producers(void **state)
{
    enum { MAX = PARTITION_PRODUCERS_MAX };
    struct bench *b = *state;
    b->unchecked = true;
    for (int i = 0; i < MAX; i++) assert_int_equal(send_as(b, i, 0, 0, 1), i);
    assert_int_equal(send_as(b, MAX, 0, 0, 1), REFUSED(PARTITION_TOO_MANY_PRODUCERS));
    pass(b, PARTITION_PRODUCER_PROTECTED_MS);
    assert_int_equal(send_as(b, 0, 0, 0, 1), 0);
    assert_int_equal(send_as(b, MAX, 0, 0, 1), MAX);
    assert_int_equal(send_as(b, 0, 0, 1, 1), MAX + 1);
    assert_int_equal(send_as(b, 1, 0, 1, 1), REFUSED(PARTITION_UNKNOWN_PRODUCER));
    assert_int_equal(send_as(b, 1, 1, 0, 1), MAX + 2);
    for (int i = 4; i < MAX; i++) send_as(b, i, 0, 0, 1); /* Only producer 3 stays idle. */
    struct queue_settings other = plain_settings();
    other.is_log = true;
    other.log_age_ms = other.log_run_bytes = QUEUE_NO_LIMIT;
    configure(b, STREAM + 1, other);
    for (int i = 0; i <= PARTITION_FEW_PRODUCERS; i++)
        assert_int_equal(produce(b, (struct batch){i, .records = 1, .stream = STREAM + 1}),
                         i < PARTITION_FEW_PRODUCERS ? i : REFUSED(PARTITION_TOO_MANY_PRODUCERS));
    restart(b);
    bench_check(b);
}

static void a_tenant_that_fills_the_table_leaves_space_for_others(void **state)
{
    enum { MAX = PARTITION_PRODUCERS_MAX };
    struct bench *b = *state;
    b->unchecked = true;
    for (int i = 0; i < MAX; i++) assert_int_equal(produce(b, (struct batch){i, .records = 1, .tenant = 1}), i);
    restart(b);
    assert_int_equal(produce(b, (struct batch){MAX, .records = 1, .tenant = 1}), REFUSED(PARTITION_TOO_MANY_PRODUCERS));
    for (int i = MAX; i < MAX + 1000; i++)
        assert_int_equal(produce(b, (struct batch){i, .records = 1, .tenant = 2}), i);
    flush(b);
}

static void the_start_offset_can_lie_inside_a_batch(void **state)
{
    struct bench *b = *state;
    uint64_t offset, ms;
    for (uint32_t i = 0; i < 60; i += 10) produce(b, (struct batch){7, 0, i, 10, .bytes = SEGMENT_BYTES / 3});
    assert_int_equal(trim(b, 61), REFUSED(PARTITION_OUT_OF_RANGE));
    assert_int_equal(trim(b, 35), 35);
    assert_int_equal(trim(b, 2), 35);
    restart(b);
    assert_int_equal(stat_of(b, STREAM).log_runs, 2);
    assert_int_equal(stat_of(b, STREAM).log_messages, 25);
    static const uint8_t starts[] = {LOG_FIRST, LOG_OFFSET, LOG_TIME};
    for (size_t i = 0; i < sizeof starts; i++) {
        assert_true(queue_machine_seek(b->queues, STREAM, starts[i], 1, &offset, &ms));
        assert_int_equal(offset, 35);
    }
    assert_int_equal(trim(b, PARTITION_END), 60);
    assert_int_equal(stat_of(b, STREAM).log_bytes, 0);
    assert_int_equal(removed(b, STREAM, REMOVED_PURGED), 60);
    assert_int_equal(send_as(b, 7, 0, 50, 10), 50);
    assert_int_equal(send_as(b, 7, 0, 60, 1), 60);
}

static void a_search_by_time_agrees_with_a_scan(void **state)
{
    enum { COUNT = 400 };
    struct bench *b = *state;
    uint64_t times[COUNT];
    for (uint64_t i = 0; i < COUNT; i++) {
        b->now_ms += 10;
        bool is_kafka = i % 50 > 4;
        times[i] = is_kafka ? b->now_ms - 500 + i * 7919 % 600 : b->now_ms;
        if (is_kafka) {
            produce(b, (struct batch){PLAIN, .records = 1, .bytes = 400, .ms = times[i]});
            continue;
        }
        command_append_encode(begin(b, 2), &(struct command_append){STREAM, .entries = slice_of("\0\0\0\1x", 5)});
        end(b, 2);
    }
    restart(b);
    for (int64_t start = 0; start < COUNT; start += 130) {
        trim(b, (uint64_t)start);
        for (uint64_t ms = 0; ms < b->now_ms + 200; ms += 13) {
            int64_t expected = start;
            while (expected < COUNT && times[expected] < ms) expected++;
            assert_int_equal(find_time(b, ms), expected < COUNT ? expected : -1);
        }
    }
}

/* --- Offsets after a fork --- */

static void reach_version_1_1(struct bench *b)
{
    command_sync_encode(begin_system(b),
                        &(struct command_sync){.topology_index = 1, .resume = true, .version_1_1 = true});
    end_system(b);
}

static void force(struct bench *b)
{
    queue_machine_promote(b->queues,
                          &(struct promotion){.is_fork = true, .is_recovery = true, .fork_id = b->index + 1});
}

static uint64_t append(struct bench *b, uint32_t records)
{
    int64_t offset = send_as(b, PLAIN, 0, 0, records);
    assert_true(offset >= 0);
    return (uint64_t)offset;
}

static uint64_t length(const struct bench *b)
{
    struct queue_stat stat;
    queue_machine_stat(b->queues, STREAM, &stat);
    return stat.ready;
}

static uint64_t seek(const struct bench *b, uint8_t from, uint64_t value)
{
    uint64_t offset, ms;
    assert_true(queue_machine_seek(b->queues, STREAM, from, value, &offset, &ms));
    return offset;
}

static void offsets_jump_at_the_first_message_after_a_fork(void **state)
{
    struct bench *b = *state;
    reach_version_1_1(b);
    send_as(b, 7, 0, 0, 4);
    force(b);
    assert_int_equal(send_as(b, 7, 0, 0, 4), 0);
    restart(b);
    assert_int_equal(seek(b, LOG_NEXT, 0), 4);
    uint64_t first_new = (uint64_t)send_as(b, 7, 0, 4, 2);
    assert_in_range(first_new, UINT32_MAX, UINT64_C(1) << 53);
    restart(b);
    assert_int_equal(send_as(b, 7, 0, 4, 2), first_new);
    assert_int_equal(append(b, 1), first_new + 2);
    assert_int_equal(length(b), 7);
    assert_int_equal(seek(b, LOG_OFFSET, 3), 3);
    assert_int_equal(seek(b, LOG_OFFSET, 4), first_new);
    assert_ptr_equal(queue_machine_run(b->queues, STREAM, 50), queue_machine_run(b->queues, STREAM, first_new));
}

static void deletions_do_not_count_gaps(void **state)
{
    struct bench *b = *state;
    reach_version_1_1(b);
    append(b, 2);
    for (int forks = 0; forks < 20; forks++) {
        uint64_t old_end = seek(b, LOG_NEXT, 0);
        force(b);
        uint64_t first_new = append(b, 3);
        assert_int_equal(length(b), 5);
        assert_int_equal(trim(b, old_end), old_end); /* A reader in the gap has still missed nothing. */
        assert_int_equal(trim(b, old_end + 9), old_end + 9);
        assert_int_equal(length(b), 3);
        assert_int_equal(trim(b, first_new + 1), first_new + 1);
    }
    restart(b);
    assert_in_range(queue_machine_offset_gaps(b->queues, STREAM)->count, 1, 17);
}

static void a_fork_before_the_upgrade_counts_until_the_next_message(void **state)
{
    struct bench *b = *state;
    append(b, 2);
    force(b);
    assert_int_equal(append(b, 1), 2);
    force(b);
    reach_version_1_1(b);
    assert_true(append(b, 1) > UINT32_MAX);
}

static void only_streams_that_may_have_existed_jump(void **state)
{
    struct bench *b = *state;
    struct queue_settings settings = plain_settings();
    settings.is_log = true;
    settings.log_age_ms = settings.log_run_bytes = QUEUE_NO_LIMIT;
    reach_version_1_1(b);
    force(b);
    restart(b);
    configure_at(b, 1, STREAM + 1, settings);
    reach_version_1_1(b);
    configure_at(b, 1, STREAM + 2, settings);
    assert_true(produce(b, (struct batch){PLAIN, .records = 1, .stream = STREAM + 1}) > UINT32_MAX);
    assert_int_equal(queue_machine_start_offset(b->queues, STREAM + 1), 0);
    assert_int_equal(produce(b, (struct batch){PLAIN, .records = 1, .stream = STREAM + 2}), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, bench_tear_down)

static void a_replica_without_memory_limits_new_producers(void **state)
{
    enum { ASSURED = VHOST_PRODUCERS_ASSURED };
    struct bench *b = *state;
    const struct batch next = {ASSURED, .records = 1, .tenant = 1};
    command_state_limit_encode(begin(b, 3), LIMIT_IDLE_PRODUCERS | state_flag(STATE_PRODUCERS), (struct slice){0});
    end(b, 3);
    for (int i = 0; i < ASSURED; i++) assert_int_equal(produce(b, (struct batch){i, .records = 1, .tenant = 1}), i);
    restart(b);
    uint64_t bytes = queue_machine_state_bytes(b->queues, STATE_PRODUCERS);
    assert_int_equal(produce(b, next), REFUSED(PARTITION_TOO_MANY_PRODUCERS));
    assert_int_equal(send_as(b, 0, 0, 1, 1), ASSURED);
    assert_int_equal(produce(b, (struct batch){ASSURED + 1, .records = 1, .tenant = 2}), ASSURED + 1);
    pass(b, PARTITION_PRODUCER_PROTECTED_MS);
    assert_int_equal(produce(b, next), ASSURED + 2);
    assert_true(queue_machine_state_bytes(b->queues, STATE_PRODUCERS) < bytes);
    flush(b);
}

static void a_retry_gets_its_first_append_time(void **state)
{
    struct bench *b = *state;
    const struct batch batch = {7, .records = 2, .ms = 1, .uses_append_time = true};
    pass(b, 1000);
    assert_int_equal(produce(b, batch), 0);
    uint64_t append_ms = b->effects.items[0].append_ms;
    assert_true(append_ms > batch.ms);
    assert_int_equal(find_time(b, append_ms), 0);
    assert_int_equal(find_time(b, append_ms + 1), -1);
    restart(b);
    pass(b, 1000);
    assert_int_equal(produce(b, batch), 0);
    assert_int_equal(b->effects.items[0].append_ms, append_ms);
}

static void a_late_batch_is_refused_unless_it_is_stored(void **state)
{
    struct bench *b = *state;
    pass(b, 1000);
    assert_int_equal(produce(b, (struct batch){7, .records = 1, .to_wall_ms = INT64_MAX}), 0);
    assert_int_equal(produce(b, (struct batch){7, .records = 1, .to_wall_ms = 1}), 0);
    assert_int_equal(produce(b, (struct batch){7, .sequence = 1, .records = 1, .to_wall_ms = 1}),
                     REFUSED(PARTITION_INVALID_TIMESTAMP));
    assert_int_equal(send_as(b, 7, 0, 1, 1), 1);
}

static void place(struct bench *b, uint64_t offset)
{
    struct command_append c = {STREAM, APPEND_PLACED, .entries = slice_of("\0\0\0\1x", 5), .offset = offset};
    command_append_encode(begin(b, 1), &c);
    end(b, 1);
    flush(b);
}

static void only_a_compacted_stream_keeps_imported_offsets(void **state)
{
    struct bench *b = *state;
    const uint64_t far = UINT64_C(1) << 50;
    reach_version_1_1(b);
    place(b, 7);
    assert_int_equal(send_as(b, PLAIN, 0, 0, 1), 1);
    struct queue_settings settings = *queue_machine_settings(b->queues, STREAM);
    settings.compaction.mode = COMPACTION_ONLY;
    configure_at(b, 2, STREAM, settings);
    place(b, 7);
    place(b, 3);
    assert_int_equal(send_as(b, PLAIN, 0, 0, 1), 9);
    place(b, far);
    place(b, UINT64_MAX);
    restart(b);
    assert_int_equal(send_as(b, PLAIN, 0, 0, 1), far + 2);
    assert_int_equal(stat_of(b, STREAM).log_messages, 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(retries_get_their_original_offset),
        TEST(gaps_and_old_epochs_are_refused),
        TEST(a_paused_stream_confirms_only_duplicates),
        TEST(sequences_wrap),
        TEST(only_a_compacted_stream_keeps_imported_offsets),
        TEST(a_retry_gets_its_first_append_time),
        TEST(a_late_batch_is_refused_unless_it_is_stored),
        TEST(a_new_leader_repeats_the_missed_results),
        TEST(producers_survive_a_promotion),
        TEST(a_full_table_forgets_only_idle_producers),
        TEST(the_start_offset_can_lie_inside_a_batch),
        TEST(a_tenant_that_fills_the_table_leaves_space_for_others),
        TEST(a_search_by_time_agrees_with_a_scan),
        TEST(offsets_jump_at_the_first_message_after_a_fork),
        TEST(deletions_do_not_count_gaps),
        TEST(a_fork_before_the_upgrade_counts_until_the_next_message),
        TEST(only_streams_that_may_have_existed_jump),
        TEST(a_replica_without_memory_limits_new_producers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
