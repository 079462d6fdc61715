/* Whose memory the machine's state is (node/queue/machine/core/owners.h). */
#include "tests/sim/heap.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { COUNT = 5000, QUIET = 1, GROWING = 2, ALSO_GROWING = 3, SMALL_BYTES = 4096 };

struct sums {
    uint64_t of_queue[ALSO_GROWING + 1];
};

static void add(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    assert_int_equal(vhost.size, 0);
    assert_in_range(queue, 0, ALSO_GROWING);
    ((struct sums *)arg)->of_queue[queue] += bytes;
}

static struct sums sums_of(struct bench *b)
{
    struct sums sums = {0};
    queue_machine_counted_owners(b->queues, add, &sums);
    return sums;
}

static void expect_owners(struct bench *b, uint64_t least_bytes)
{
    struct sums sums = sums_of(b);
    assert_in_range(sums.of_queue[0], 0, SMALL_BYTES);
    assert_in_range(sums.of_queue[QUIET], 0, SMALL_BYTES);
    assert_in_range(sums.of_queue[GROWING], least_bytes, 4 * least_bytes);
    assert_in_range(sums.of_queue[ALSO_GROWING], least_bytes, 4 * least_bytes);
    assert_true(stat_of(b, GROWING).held_bytes >= sums.of_queue[GROWING]);
}

/* Each message has a new producer ID and a new value in the header "g". */
static void grow(struct bench *b, struct queue_settings settings, bool has_producers)
{
    declare(b, QUIET);
    configure(b, GROWING, settings);
    configure(b, ALSO_GROWING, settings);
    b->unchecked = true;
    for (unsigned i = 0; i < COUNT; i++) {
        char name[40];
        struct buf properties = {0};
        (void)snprintf(name, sizeof name, "%036u", i);
        bench_put_properties(&properties, name);
        struct content content = {.properties = buf_slice(&properties), .body = slice_str("m")};
        struct enqueue_marks marks = {.producer = has_producers ? slice_str(name) : (struct slice){0}, .sequence = 1};
        command_enqueue_marked_encode(begin(b, 0), 0, 0, 0, UINT64_MAX, (uint64_t[]){GROWING, ALSO_GROWING}, 2, &marks, &content);
        end(b, 0);
        buf_close(&properties);
    }
    publish(b, QUIET, "m");
}

/* The allocator itself must get back about as much as the machine has counted. */
static void expect_owners_until_deleted(struct bench *b, uint64_t least_bytes)
{
    expect_owners(b, least_bytes);
    checkpoint(b);
    expect_owners(b, least_bytes);
    restart(b);
    expect_owners(b, least_bytes);
    uint64_t counted = sums_of(b).of_queue[GROWING] + sums_of(b).of_queue[ALSO_GROWING];
    size_t before = heap_used_bytes();
    remove_queue(b, GROWING, 0);
    remove_queue(b, ALSO_GROWING, 0);
    assert_in_range(before - heap_used_bytes(), counted / 10 * 8, counted / 10 * 11);
    assert_in_range(queue_machine_counted_bytes(b->queues), 0, 2 * SMALL_BYTES);
}

static void producer_ids(void **state)
{
    struct queue_settings s = plain_settings();
    s.max_length = 0;
    grow(*state, s, true);
    expect_owners_until_deleted(*state, COUNT * 100L);
}

static void fair_keys(void **state)
{
    struct queue_settings s = plain_settings();
    s.fair_key = slice_str("g");
    grow(*state, s, false);
    expect_owners_until_deleted(*state, COUNT * 200L);
}

static void deliveries_belong_to_their_channel(void **state)
{
    struct bench *b = *state;
    declare(b, QUIET);
    attach(b, 1, QUIET, 1, 0);
    b->unchecked = true;
    for (unsigned i = 1; i <= COUNT; i++) {
        publish(b, QUIET, "m");
        receipt(b, 1, i);
    }
    counts(b, QUIET, 0, COUNT);
    assert_in_range(queue_machine_counted_bytes(b->queues), 0, 3 * SMALL_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(producer_ids, bench_set_up, bench_tear_down),
        cmocka_unit_test_setup_teardown(fair_keys, bench_set_up, bench_tear_down),
        cmocka_unit_test_setup_teardown(deliveries_belong_to_their_channel, bench_set_up, bench_tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
