/* What makes the publishers of a group wait. */
#include "node/queue/leader/leader_internal.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 3, OTHER = 4, MIB = 1 << 20 };

static void publish_many(struct bench *b, uint64_t queue, unsigned count, size_t size)
{
    uint8_t *body = mem_zalloc(size);
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_of(body, size)};
    struct chunk_writer *w = begin(b, 0);
    for (unsigned i = 0; i < count; i++)
        command_enqueue_marked_encode(w, 0, 0, 0, UINT64_MAX, &queue, 1, &(struct enqueue_marks){0}, &content);
    end(b, 0);
    mem_free(body);
}

static bool is_on_after(struct host *h, uint64_t ms)
{
    h->broker->now_ms += ms;
    backpressure_look(h);
    return h->backpressure.on;
}

static void publishers_wait_a_while_for_a_checkpoint_that_writes_a_backlog(void **state)
{
    (void)state;
    struct bench *b = bench_create();
    struct broker broker = {0};
    struct host h = {.broker = &broker, .queues = b->queues};
    declare(b, QUEUE);
    checkpoint_begin(b); /* has nothing to write */
    publish_many(b, QUEUE, UNSAVED_WEIGHT_MAX / MIB, MIB);
    assert_false(is_on_after(&h, 1));
    checkpoint_end(b);
    for (int slow = 0; slow < 2; slow++) {
        checkpoint_begin(b);
        publish_many(b, QUEUE, UNSAVED_WEIGHT_MAX / MIB - 1, MIB);
        assert_false(is_on_after(&h, 1));
        publish_many(b, QUEUE, 1, MIB);
        assert_true(is_on_after(&h, 1));
        assert_int_equal(is_on_after(&h, slow ? PORT_SILENCE_MS - 1 : 100), !slow);
        checkpoint_end(b);
        assert_false(is_on_after(&h, 1));
    }
    bench_destroy(b);
}

static void only_queues_with_consumers_count_as_their_lag(void **state)
{
    (void)state;
    struct bench *b = bench_create();
    struct broker broker = {0};
    struct host h = {.broker = &broker, .queues = b->queues};
    declare(b, QUEUE);
    declare(b, OTHER);
    attach(b, 1, QUEUE, 1, LAG_DELIVERED_MIN);
    publish_many(b, QUEUE, LAG_DELIVERED_MIN, 1);
    assert_false(is_on_after(&h, LAG_SPAN_MS));
    publish_many(b, OTHER, LAG_MESSAGES_MAX + 1, 1);
    assert_false(is_on_after(&h, 1));
    publish_many(b, QUEUE, LAG_MESSAGES_MAX + 1, 1);
    assert_true(is_on_after(&h, 1));
    receipt(b, 1, LAG_DELIVERED_MIN);
    settle(b, 1, SETTLE_ACK, 1, LAG_DELIVERED_MIN);
    assert_false(is_on_after(&h, 1));
    bench_destroy(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(publishers_wait_a_while_for_a_checkpoint_that_writes_a_backlog),
        cmocka_unit_test(only_queues_with_consumers_count_as_their_lag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
