/* A conditional deletion can learn whether delayed messages wait for a queue or in an exchange. */
#include "node/queue/machine/scheduled.h"

#include "node/formats/message/table.h"
#include "tests/unit/node/queue/machine/accounting.h"

static void upgrade(struct bench *b)
{
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .version_1_3 = true});
    end_system(b);
}

static void schedule(struct bench *b, const char *exchange, const char *key, const char *further_key, uint64_t delay_ms)
{
    struct buf stores = {0};
    struct buf bcc = {0};
    if (further_key) amqp_array_put_string(&bcc, slice_str(further_key));
    struct content content = {.routing_key = slice_str(key), .properties = slice_of("\0\0", 2), .bcc = buf_slice(&bcc)};
    enqueue_store_put(&stores, &(struct enqueue_store){ENQUEUE_STORE_DELAY, delay_ms, slice_str(exchange)});
    struct enqueue_marks marks = {.vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores)};
    command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, NULL, 0, &marks, &content);
    end(b, 0);
    buf_close(&stores);
    buf_close(&bcc);
}

static bool waits(struct bench *b, const char *vhost, const char *exchange, const char *queue)
{
    command_scheduled_encode(begin(b, 1), &(struct command_scheduled){slice_str(vhost), slice_str(exchange), slice_str(queue)});
    end(b, 1);
    const struct effect *e = b->effects.items;
    while (e < b->effects.items + b->effects.count && e->type != EFFECT_REPLY) e++;
    assert_true(e < b->effects.items + b->effects.count);
    return e->code == REPLY_NOT_EMPTY;
}

static void a_queue_is_awaited_until_its_last_message_is_due(void **state)
{
    struct bench *b = *state;
    upgrade(b);
    schedule(b, "", "a", NULL, 200);
    schedule(b, "", "a", "b", 100);
    schedule(b, "", "c", NULL, 300);
    restart(b);
    assert_true(waits(b, "/", "", "b"));
    assert_false(waits(b, "/", "", "d"));
    assert_false(waits(b, "other", "", "a"));
    pass(b, 199);
    assert_true(waits(b, "/", "", "a"));
    assert_false(waits(b, "/", "", "b"));
    pass(b, 1);
    assert_false(waits(b, "/", "", "a"));
    assert_true(waits(b, "/", "", "c"));
}

static void an_exchange_is_in_use_while_it_holds_a_message(void **state)
{
    struct bench *b = *state;
    upgrade(b);
    schedule(b, "later", "a", NULL, 100);
    assert_true(waits(b, "/", "later", ""));
    assert_false(waits(b, "/", "", "a"));
    pass(b, 100);
    assert_false(waits(b, "/", "later", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {BENCH_TEST(a_queue_is_awaited_until_its_last_message_is_due),
                                       BENCH_TEST(an_exchange_is_in_use_while_it_holds_a_message)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
