/* A trace is replicated state, so it must be the same on a replica that has paged its messages out. */
#include "node/queue/machine/queues/page.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 1, PAGES = 8, MESSAGES = PAGES * PAGE_SLOTS + 10, TRACE_AGE_MS = 1000000, TRACE_BYTES = 64 << 20 };

static struct queue_settings traced_settings(void)
{
    struct queue_settings settings = plain_settings();
    settings.trace = (struct trace_settings){.key = slice_str("routing_key"),
                                             .vhost = slice_str("/"),
                                             .queue = slice_str("orders"),
                                             .age_ms = TRACE_AGE_MS,
                                             .bytes = TRACE_BYTES};
    return settings;
}

static struct bench *create_replica(void)
{
    struct bench *b = bench_create();
    const uint64_t queue = QUEUE;
    configure(b, QUEUE, traced_settings());
    struct chunk_writer *writer = begin(b, 0);
    for (unsigned i = 0; i < MESSAGES; i++) put_message(writer, &queue, 1, (struct message){.body = "ab"});
    end(b, 0);
    return b;
}

/* Only the second replica takes a checkpoint before the removal, which pages most of its messages out. */
static void compare_replicas(void (*remove_messages)(struct bench *b), uint64_t ready)
{
    struct bench *in_memory = create_replica(), *paged = create_replica();
    restart(paged);
    assert_int_equal(digest(in_memory), digest(paged));
    remove_messages(in_memory);
    remove_messages(paged);
    counts(in_memory, QUEUE, ready, 0);
    counts(paged, QUEUE, ready, 0);
    assert_int_equal(digest(in_memory), digest(paged));
    bench_destroy(in_memory);
    bench_destroy(paged);
}

static void purge(struct bench *b)
{
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
}

static void limit_bytes(struct bench *b)
{
    struct queue_settings settings = traced_settings();
    settings.max_length_bytes = 3000;
    configure(b, QUEUE, settings);
}

static void a_purge_is_traced_alike_on_all_replicas(void **state)
{
    (void)state;
    compare_replicas(purge, 0);
}

static void a_new_length_limit_is_traced_alike_on_all_replicas(void **state)
{
    (void)state;
    compare_replicas(limit_bytes, 1500);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_purge_is_traced_alike_on_all_replicas),
        cmocka_unit_test(a_new_length_limit_is_traced_alike_on_all_replicas),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
