/* A message for several queues of a Raft group takes one record. */
#include "replication/store/patch.h"
#include "replication/store/sharing.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUES = 50, BODY_BYTES = 4000, RECORD_BYTES = BODY_BYTES + 50 };

static const char *body_of(unsigned number)
{
    static char body[BODY_BYTES + 1];
    snprintf(body, sizeof body, "%0*u", BODY_BYTES, number);
    return body;
}

static struct bench *with_queues(void **state)
{
    struct bench *b = *state;
    b->unchecked = true;
    for (uint64_t queue = 1; queue <= QUEUES; queue++) declare(b, queue);
    return b;
}

static void fan_out(struct bench *b, uint64_t first_queue, uint64_t last_queue, unsigned messages)
{
    uint64_t queues[QUEUES];
    uint32_t count = 0;
    for (uint64_t queue = first_queue; queue <= last_queue; queue++) queues[count++] = queue;
    for (unsigned i = 0; i < messages; i++) {
        put_message(begin(b, 0), queues, count, (struct message){.body = body_of(i)});
        end(b, 0);
    }
}

static void expect_messages(struct bench *b, uint64_t queue, unsigned messages)
{
    counts(b, queue, messages, 0);
    for (unsigned i = 0; i < messages; i++) {
        get(b, 1, queue);
        assert_non_null(strstr(bench_line(b), body_of(i)));
    }
}

/* Returns how many were due. */
static unsigned run_surveys(struct bench *b)
{
    struct survey *survey;
    uint32_t segment;
    unsigned count = 0;
    for (; (survey = survey_open(b->store, &segment)); count++) {
        struct content_name cursor = {0};
        for (bool ended = false; !ended;) {
            struct buf items = {0};
            ended = b->machine.ops->list_contents(b->machine.self, segment, &cursor, &items) == LISTING_ENDS;
            const struct content_item *item = (const struct content_item *)items.data;
            for (size_t i = 0; i < items.size / sizeof *item; i++) survey_add(survey, item[i].where);
            buf_close(&items);
        }
        survey_close(survey, true);
    }
    return count;
}

static void the_last_queue_keeps_the_only_copy(void **state)
{
    struct bench *b = with_queues(state);
    fan_out(b, 1, QUEUES, 100);
    restart(b);
    assert_in_range(store_disk_bytes(b->store), 100 * BODY_BYTES, 100 * RECORD_BYTES);
    assert_int_equal(run_surveys(b), 0);
    for (uint64_t queue = 1; queue < QUEUES; queue++) remove_queue(b, queue, 0);
    assert_int_equal(run_surveys(b), 1);
    restart(b);
    expect_messages(b, QUEUES, 100);
    remove_queue(b, QUEUES, 0);
    checkpoint(b);
    assert_int_equal(store_disk_bytes(b->store), 0);
}

static void deep_queues_share_one_file(void **state)
{
    struct bench *b = with_queues(state);
    struct store_figures figures;
    fan_out(b, 1, 3, 7000);
    checkpoint(b);
    store_figures(b->store, &figures);
    assert_int_equal(figures.segments, 1);
    assert_int_equal(figures.writes, 7000);
    assert_int_equal(figures.index_writes, 3);
    restart(b);
    expect_messages(b, 2, 7000);
}

/* The references of the quiet queues add up to more than the size of the file. */
static void quiet_queues_do_not_pin_the_space_of_busy_ones(void **state)
{
    struct bench *b = with_queues(state);
    fan_out(b, 3, QUEUES, 5);
    for (unsigned restarts = 0; restarts < 2; restarts++) {
        fan_out(b, 1, 2, 200);
        fan_out(b, 3, QUEUES, 5);
        checkpoint(b);
        ask_queue(b, 0, COMMAND_PURGE, 1);
        ask_queue(b, 0, COMMAND_PURGE, 2);
        if (restarts) restart(b);
        assert_int_equal(run_surveys(b), 1);
        assert_true(store_gives_back(b->store));
        checkpoint(b);
        assert_in_range(store_disk_bytes(b->store), 10 * BODY_BYTES, 15 * RECORD_BYTES);
    }
    get(b, 1, QUEUES);
    assert_non_null(strstr(bench_line(b), body_of(0)));
}

static void sharing_survives_a_failed_checkpoint(void **state)
{
    struct bench *b = with_queues(state);
    fan_out(b, 1, QUEUES, 10);
    checkpoint_begin(b);
    disk_fill(b->disk, true);
    checkpoint_end(b);
    disk_fill(b->disk, false);
    assert_true(b->checkpoint_failed);
    checkpoint_begin(b);
    remove_queue(b, 1, 0);
    checkpoint_end(b);
    assert_in_range(store_disk_bytes(b->store), 10 * BODY_BYTES, 10 * RECORD_BYTES);
    expect_messages(b, 2, 10);
}

static void slow_subscribers_keep_only_their_own_messages(void **state)
{
    struct bench *b = with_queues(state);
    fan_out(b, 1, 2, 30);
    fan_out(b, 1, 3, 70);
    checkpoint(b);
    ask_queue(b, 0, COMMAND_PURGE, 1);
    ask_queue(b, 0, COMMAND_PURGE, 2);
    assert_int_equal(store_find_idle_waste(b->store), 0); /* The last subscriber may be about to catch up. */
    for (unsigned i = 0; i < 10; i++) store_find_idle_waste(b->store);
    run_surveys(b);
    assert_in_range(store_find_idle_waste(b->store), 30 * BODY_BYTES, 31 * RECORD_BYTES);
    checkpoint(b);
    assert_in_range(store_disk_bytes(b->store), 70 * BODY_BYTES, 70 * RECORD_BYTES);
    expect_messages(b, 3, 70);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(the_last_queue_keeps_the_only_copy),
        BENCH_TEST(deep_queues_share_one_file),
        BENCH_TEST(quiet_queues_do_not_pin_the_space_of_busy_ones),
        BENCH_TEST(slow_subscribers_keep_only_their_own_messages),
        BENCH_TEST(sharing_survives_a_failed_checkpoint),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
