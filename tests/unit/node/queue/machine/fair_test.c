/* fair-key: the values of a header take turns. FAIR_TEST_SCALE=100 runs the deep cases with ten million messages. */
#include <stdlib.h>
#include <time.h>

#include "base/hash.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/fair_keys.h"
#include "node/queue/machine/move.h"
#include "replication/store/damage.h"
#include "replication/store/read_scattered.h"
#include "tests/unit/node/queue/machine/bench.h"

enum { QUEUE = 1, BATCH = 1000 };

static unsigned scale(void)
{
    const char *text = getenv("FAIR_TEST_SCALE");
    return text ? (unsigned)strtoul(text, NULL, 10) : 1;
}

static struct queue_settings fair(void)
{
    struct queue_settings s = plain_settings();
    s.fair_key = slice_str("g");
    return s;
}

static struct bench *start(struct bench *b, struct queue_settings settings)
{
    machine_upgrade(b->queues, MACHINE_VERSION_1_0);
    configure(b, QUEUE, settings);
    return b;
}

/* "a1" is the first message of the key a, and "-1" has no header. */
static void publish_all(struct bench *b, const char *names)
{
    for (; *names; names += names[2] ? 3 : 2) {
        char body[] = {names[0], names[1], 0}, key[] = {names[0], 0};
        publish_message(b, 0, QUEUE, (struct message){.body = body, .group = *key == '-' ? NULL : key});
    }
}

/* Gets and acks a message, and returns its body. */
static const char *take_one(struct bench *b)
{
    get(b, 7, QUEUE);
    struct effect e = b->effects.items[0];
    assert_int_equal(e.type, EFFECT_DELIVER);
    if (e.content.blob) blob_ref(e.content.blob);
    else store_fetch_scattered(b->store, e.location, bench_on_content, &e.content);
    bench_run_reads(b);
    buf_clear(&b->line);
    bench_put_body(b, &e);
    blob_unref(e.content.blob);
    buf_put_u8(&b->line, 0);
    ack(b, 7, e.dseq);
    return (const char *)b->line.data + 1;
}

static void drains_as(struct bench *b, const char *expected)
{
    struct buf bodies = {0};
    while (stat_of(b, QUEUE).ready) buf_printf(&bodies, "%s%s", bodies.size ? " " : "", take_one(b));
    buf_put_u8(&bodies, 0);
    assert_string_equal((const char *)bodies.data, expected);
    buf_close(&bodies);
}

static struct fair_backlogs backlogs_of(struct bench *b)
{
    struct fair_backlogs backlogs;
    assert_true(queue_machine_fair_backlogs(b->queues, QUEUE, &backlogs));
    return backlogs;
}

/* Publishes the messages from `first` up to `end_at`, with their numbers as bodies. */
static void publish_many(struct bench *b, unsigned first, unsigned end_at, unsigned (*key_of)(unsigned))
{
    b->unchecked = true;
    for (unsigned i = first; i < end_at;) {
        struct chunk_writer *w = begin(b, 0);
        do {
            char body[16], key[16];
            snprintf(body, sizeof body, "%u", i);
            snprintf(key, sizeof key, "%u", key_of(i));
            put_message(w, &(uint64_t){QUEUE}, 1, (struct message){.body = body, .group = key});
        } while (++i % BATCH && i < end_at);
        end(b, 0);
        if (i % (500 * BATCH) == 0) checkpoint(b);
    }
}

static unsigned take_number(struct bench *b)
{
    return (unsigned)strtoul(take_one(b), NULL, 10);
}

static void keys_take_turns_after_priorities(void **state)
{
    struct queue_settings s = fair();
    s.max_priority = 3;
    struct bench *b = start(*state, s);
    publish_all(b, "a1 a2 a3 a4 -1 -2 b1 b2 b3");
    assert_string_equal(take_one(b), "a1");
    publish_message(b, 0, QUEUE, (struct message){"a8", "a", 2});
    publish_message(b, 0, QUEUE, (struct message){"a9", "a", 2});
    restart(b);
    drains_as(b, "a8 a9 -1 b1 a2 -2 b2 a3 b3 a4");
    assert_int_equal(backlogs_of(b).lanes, 0);
}

static void a_key_with_slow_jobs_yields_but_does_not_starve(void **state)
{
    struct bench *b = start(*state, fair());
    publish_all(b, "a1 a2");
    attach(b, 1, QUEUE, 1, 1);
    for (unsigned i = 0; i < 2 * FAIR_TURNS_PER_UNACKED; i++) publish_all(b, "b1");
    for (unsigned i = 0; i < FAIR_TURNS_PER_UNACKED; i++) assert_string_equal(take_one(b), "b1");
    assert_string_equal(take_one(b), "a2");
}

static void a_requeued_message_stays_first_of_its_key(void **state)
{
    struct bench *b = start(*state, fair());
    publish_all(b, "a1 a2 b1 b2");
    get(b, 1, QUEUE);
    restart(b);
    requeue(b, 1, 1);
    drains_as(b, "b1 a1 b2 a2");
}

static void drop_head_takes_from_the_largest_backlog(void **state)
{
    struct queue_settings s = fair();
    s.max_length = 4;
    s.max_length_bytes = 20;
    struct bench *b = start(*state, s);
    publish_all(b, "q1 a1 a2 a3 a4 a5 r1 a6");
    drains_as(b, "q1 a5 r1 a6");
    publish_all(b, "q1 q2");
    publish_message(b, 0, QUEUE, (struct message){"sixteen bytes ..", "a"});
    publish_all(b, "q3");
    drains_as(b, "q1 q2 q3");
}

static void a_policy_can_be_set_changed_and_removed(void **state)
{
    struct bench *b = start(*state, plain_settings());
    struct queue_settings other = fair();
    other.fair_key = slice_str("other");
    publish_all(b, "a1 a2 b1");
    configure(b, QUEUE, fair());
    publish_all(b, "c1 c2");
    assert_int_equal(backlogs_of(b).largest[0].kind, FAIR_KIND_EARLIER);
    drains_as(b, "a1 c1 a2 c2 b1");
    publish_all(b, "a1 a2 b1");
    configure(b, QUEUE, other);
    publish_all(b, "c1 c2 d1");
    drains_as(b, "a1 c1 a2 c2 b1 d1");
    configure(b, QUEUE, fair());
    publish_all(b, "a1 a2 b1");
    configure(b, QUEUE, plain_settings());
    restart(b);
    drains_as(b, "a1 a2 b1");
}

static void message_groups_keep_their_order_and_their_consumer(void **state)
{
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    struct bench *b = start(*state, s);
    publish_all(b, "a1 a2");
    s.fair_key = slice_str("g");
    configure(b, QUEUE, s);
    publish_all(b, "a3 a4 b1");
    drains_as(b, "a1 a2 a3 b1 a4");
    s.fair_key = slice_str("routing_key"); /* All messages have the same. */
    configure(b, QUEUE, s);
    attach(b, 1, QUEUE, 1, 1);
    publish_all(b, "a1 a2");
    attach(b, 2, QUEUE, 1, 0);
    publish_all(b, "b1");
    hears(b, "2:deliver c1 #1 b1");
}

static unsigned key_for_each_page(unsigned i)
{
    return i / 1024;
}

static void keys_with_busy_groups_are_not_searched_again(void **state)
{
    enum { KEYS = 40 };
    struct queue_settings s = fair();
    s.message_group = slice_str("g");
    struct bench *b = start(*state, s);
    for (unsigned key = 0; key < KEYS; key++) publish_many(b, key * 1024, key * 1024 + 1, key_for_each_page);
    attach(b, 1, QUEUE, 1, KEYS);
    publish_many(b, 0, KEYS * 1024, key_for_each_page);
    attach(b, 2, QUEUE, 1, 1);
    checkpoint(b);
    uint64_t held_bytes = stat_of(b, QUEUE).held_bytes;
    publish_all(b, "a1");
    hears(b, "2:deliver c1 #1 a1");
    ack(b, 2, 1);
    assert_in_range(stat_of(b, QUEUE).held_bytes, 0, held_bytes + 10000);
    ack(b, 1, KEYS);
    assert_true(stat_of(b, QUEUE).unacked >= KEYS);
}

/* Publishes b1 just beyond the lookahead, behind a group that port 1 holds. Port 2 waits for it. */
static struct bench *hide_behind_busy_group(void **state, int64_t max_length)
{
    struct queue_settings s = plain_settings();
    s.max_length = max_length;
    s.fair_key = slice_str("routing_key");
    s.message_group = slice_str("g");
    struct bench *b = start(*state, s);
    for (unsigned i = 0; i <= FAIR_LOOKAHEAD; i++)
        publish_message(b, 0, QUEUE, (struct message){"a", "a", .ttl_ms = 5000});
    get(b, 1, QUEUE);
    attach(b, 2, QUEUE, 1, 1);
    publish_all(b, "b1");
    counts(b, QUEUE, FAIR_LOOKAHEAD + 1, 1);
    return b;
}

static void drop_head_uncovers_a_message(void **state)
{
    struct bench *b = hide_behind_busy_group(state, FAIR_LOOKAHEAD + 1);
    publish_all(b, "a2");
    hears(b, "2:deliver c1 #1 b1");
}

static void a_move_uncovers_a_message(void **state)
{
    struct bench *b = hide_behind_busy_group(state, QUEUE_NO_LIMIT);
    struct command_move c = {.queue = QUEUE, .target = 2, .count = 1, .places = {move_place(0, 1)}};
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_move_encode(&b->writer, &c);
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    counts(b, QUEUE, FAIR_LOOKAHEAD - 1, 2);
}

static void a_get_uncovers_a_message(void **state)
{
    struct bench *b = hide_behind_busy_group(state, QUEUE_NO_LIMIT);
    restart(b);
    get(b, 1, QUEUE);
    counts(b, QUEUE, FAIR_LOOKAHEAD - 1, 3);
}

static void a_waiting_key_notices_that_its_messages_have_expired(void **state)
{
    struct bench *b = hide_behind_busy_group(state, QUEUE_NO_LIMIT);
    pass(b, 10000);
    hears(b, "2:deliver c1 #1 b1");
}

static unsigned mostly_zero(unsigned i)
{
    return i % 1500 == 1499;
}

static void a_flood_delays_nobody_and_stays_on_disk(void **state)
{
    struct bench *b = start(*state, fair());
    unsigned count = 100000 * scale();
    publish_many(b, 0, count, mostly_zero);
    restart(b);
    for (unsigned i = 0; i < count / 1500; i++) { /* This leaves holes in most pages. */
        assert_int_equal(mostly_zero(take_number(b)), 0);
        assert_int_equal(take_number(b), i * 1500 + 1499);
    }
    publish_all(b, "q1");
    restart(b);
    assert_in_range(stat_of(b, QUEUE).held_bytes, 0, 400000 + count / 5);
    assert_int_equal(backlogs_of(b).largest[0].ready, count - count / 1500 * 2);
    take_one(b);
    assert_string_equal(take_one(b), "q1");

    struct waiting_message waiting[2];
    uint64_t hole = move_place(0, 29999), place = hole - 1;
    assert_false(queue_machine_is_waiting(b->queues, QUEUE, hole));
    assert_int_equal(queue_machine_waiting(b->queues, QUEUE, &place, waiting, 2), 2);
    assert_int_equal(waiting[1].place, hole + 1);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    restart(b);
    assert_int_equal(backlogs_of(b).lanes, 0);
}

static void scattered_reads_share_a_job_and_outlast_their_messages(void **state)
{
    enum { COUNT = 200, WANTED = 40, STRIDE = 37 };
    struct bench *b = start(*state, fair());
    struct waiting_message waiting[COUNT];
    struct part contents[WANTED];
    publish_many(b, 0, COUNT, mostly_zero);
    restart(b);
    queue_machine_waiting(b->queues, QUEUE, &(uint64_t){0}, waiting, COUNT);
    for (unsigned i = 0; i < WANTED; i++)
        store_fetch_scattered(b->store, waiting[i * STRIDE % COUNT].location, bench_on_content, &contents[i]);
    assert_int_equal(jobs_pending(b->reads), 1);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    checkpoint(b);
    bench_run_reads(b);
    for (unsigned i = 0; i < WANTED; i++) {
        struct content content;
        char body[16];
        snprintf(body, sizeof body, "%u", i * STRIDE % COUNT);
        assert_true(content_decode(part_slice(contents[i]), &content) && slice_is(content.body, body));
        blob_unref(contents[i].blob);
    }
}

static void scattered_reads_are_cached_unless_damaged_or_idle(void **state)
{
    enum { COUNT = 200, DAMAGED = 77 };
    struct bench *b = start(*state, fair());
    struct waiting_message waiting[COUNT];
    publish_many(b, 0, COUNT, mostly_zero);
    restart(b);
    queue_machine_waiting(b->queues, QUEUE, &(uint64_t){0}, waiting, COUNT);
    assert_true(disk_flip(b->disk, disk_name(b->disk, "/group-1/seg", 0), waiting[DAMAGED].location.offset));
    for (unsigned i = 0; i < COUNT; i++) assert_null(store_cached_scattered(b->store, waiting[i].location).blob);
    bench_run_reads(b);
    for (unsigned i = 0; i < COUNT; i++)
        assert_int_equal(store_cached_scattered(b->store, waiting[i].location).size,
                         i == DAMAGED ? 0 : waiting[i].location.size);
    for (unsigned i = 0; i < 2; i++) store_shrink(b->store);
    assert_null(store_cached_scattered(b->store, waiting[0].location).blob);
}

static bool is_only_replica(void *arg)
{
    (void)arg;
    return true;
}

static void ignore_damage(void *arg, const struct store_damage *damage)
{
    (void)arg;
    assert_false(damage->loses_state);
}

static void damaged_tags_lose_no_message(void **state)
{
    enum { COUNT = 8000, LAST_OF_PAGE = 6 * 1024 - 1, RECORD_HEADER = 12, ITEM = 20 };
    struct bench *b = start(*state, fair());
    struct waiting_message last;
    publish_many(b, 0, COUNT, mostly_zero);
    uint64_t sum = 0;
    for (unsigned i = 0; i < 10; i++) sum += take_number(b); /* The page gets a hole. */
    restart(b);
    store_watch_damage(b->store, ignore_damage, NULL);
    store_watch_replicas(b->store, is_only_replica);
    queue_machine_waiting(b->queues, QUEUE, &(uint64_t){move_place(0, LAST_OF_PAGE)}, &last, 1);
    uint64_t index = last.location.offset + last.location.size + RECORD_HEADER;
    for (uint64_t i = 1; i < 4; i++)
        assert_true(disk_flip(b->disk, disk_name(b->disk, "/group-1/seg", 0), index + i * ITEM - 1));
    while (stat_of(b, QUEUE).ready > 1) sum += take_number(b);
    assert_int_equal(backlogs_of(b).largest[0].kind, FAIR_KIND_EARLIER);
    assert_int_equal(sum + take_number(b), COUNT * (COUNT - 1) / 2);
    bench_check(b);
}

static unsigned distinct_keys(void)
{
    return 10000 * (scale() + 1);
}

static unsigned cyclic(unsigned i)
{
    return i % distinct_keys();
}

static void keys_beyond_the_bound_share_lanes_and_keep_their_order(void **state)
{
    struct bench *b = start(*state, fair());
    unsigned keys = distinct_keys();
    uint8_t *taken = mem_zalloc(keys);
    publish_many(b, 0, keys, cyclic);
    restart(b);
    assert_in_range(backlogs_of(b).lanes, FAIR_KEYS_MAX + 1, FAIR_KEYS_MAX + FAIR_SHARED_LANES);
    for (unsigned i = 0; i < 2 * keys; i++) {
        if (i == FAIR_KEYS_MAX) publish_many(b, keys, 2 * keys, cyclic);
        unsigned number = take_number(b);
        assert_int_equal(number / keys, taken[number % keys]++);
    }
    assert_int_equal(backlogs_of(b).lanes, 0);
    mem_free(taken);
}

/* Returns the CPU time. */
static clock_t pass_through(struct bench *b, unsigned count)
{
    clock_t began = clock();
    for (unsigned i = 0; i < count; i++) {
        publish_all(b, "a1");
        assert_string_equal(take_one(b), "a1");
    }
    return clock() - began;
}

/* Visiting all waiting keys for each delivery would take 320 million steps. */
static void thousands_of_waiting_keys_cost_other_deliveries_nothing(void **state)
{
    enum { KEYS = 16000, OTHERS = 20000, SLOWDOWN_MAX = 10 };
    struct queue_settings s = fair();
    s.message_group = slice_str("g");
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 60000;
    struct bench *b = start(*state, s);
    clock_t without_keys = pass_through(b, OTHERS);
    for (unsigned round = 0; round < 2; round++) publish_many(b, 0, KEYS, cyclic);
    for (unsigned i = 1; i <= KEYS; i++) {
        get(b, 1, QUEUE);
        requeue(b, 1, i);
    }
    assert_in_range(pass_through(b, OTHERS), 0, SLOWDOWN_MAX * without_keys);
    pass(b, 60000);
    for (unsigned i = 0; i < 2 * KEYS; i++) assert_int_equal(take_number(b), i % KEYS);
}

static void a_lower_limit_is_reached_in_steps(void **state)
{
    enum { COUNT = 3 * FAIR_DROPS_PER_ENTRY };
    struct queue_settings s = fair();
    struct bench *b = start(*state, s);
    publish_many(b, 0, COUNT, mostly_zero);
    s.max_length = 100;
    configure(b, QUEUE, s);
    counts(b, QUEUE, COUNT - FAIR_DROPS_PER_ENTRY, 0);
    restart(b);
    for (unsigned i = 0; i < 2; i++) pass(b, 1);
    counts(b, QUEUE, 100, 0);
    assert_int_equal(backlogs_of(b).largest[1].ready, COUNT / 1500);
}

static unsigned skewed(unsigned i)
{
    return (unsigned)__builtin_ctzll(hash_u64(i));
}

static struct queue_settings draw_settings(uint64_t bits)
{
    struct queue_settings s = bits % 8 ? fair() : plain_settings();
    if (bits >> 3 & 1) s.max_length = 12000;
    if (bits >> 4 & 1) s.message_ttl_ms = 150;
    if ((bits >> 5 & 3) == 0) s.message_group = slice_str("g");
    if (bits >> 7 & 1) s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 5;
    return s;
}

static void random_step(struct bench *b, unsigned step)
{
    uint64_t bits = hash_u64(step), choice = bits % 200;
    bits >>= 16;
    b->now_ms++;
    if (choice < 1) ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    else if (choice < 6) configure(b, QUEUE, draw_settings(bits));
    else if (choice < 24) publish_many(b, step % 400 * BATCH, (step % 400 + 2) * BATCH, skewed);
    else if (choice < 50) get(b, 1, QUEUE);
    else settle(b, 1, bits % 4 ? SETTLE_ACK : SETTLE_REQUEUE, 1, UINT32_MAX);
}

static void paging_and_restarts_change_no_delivery(void **state)
{
    struct bench *b = start(*state, fair()), *twin = start(bench_create(), fair());
    attach(b, 1, QUEUE, 1, 20);
    attach(twin, 1, QUEUE, 1, 20);
    for (unsigned step = 1; step < 1500; step++) {
        if (step % 20 == 5) checkpoint_begin(b);
        random_step(b, step);
        random_step(twin, step);
        hears(b, bench_line(twin));
        if (step % 20 == 7) checkpoint_end(b);
        if (step % 40 == 0) restart(b);
        if (step % 10 == 0) assert_int_equal(digest(b), digest(twin));
    }
    bench_destroy(twin);
}

static void crossed_step(struct bench *b, unsigned step)
{
    uint64_t bits = hash_u64(step), choice = bits % 10;
    unsigned port = 1 + (bits >> 8) % 3;
    char group[] = {(char)('a' + (bits >> 16) % 7), 0}, key[] = {(char)('a' + (bits >> 24) % 13), 0};
    b->now_ms++;
    if (choice < 4) publish_message(b, 0, QUEUE, (struct message){key, group, (bits >> 32) % 2, .routing_key = key});
    else if (choice < 5) get(b, 3, QUEUE);
    else settle(b, port, choice < 8 ? SETTLE_ACK : SETTLE_REQUEUE, 1, UINT32_MAX);
}

/* A restart forgets which lanes are parked. Here each key has many groups, and each group has many keys. */
static void parking_changes_no_delivery(void **state)
{
    struct queue_settings s = plain_settings();
    s.fair_key = slice_str("routing_key");
    s.message_group = slice_str("g");
    s.max_priority = 1;
    s.max_length = 40;
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 15;
    struct bench *b = start(*state, s), *twin = start(bench_create(), s);
    for (unsigned port = 1; port <= 2; port++) {
        attach(b, port, QUEUE, 1, 3);
        attach(twin, port, QUEUE, 1, 3);
    }
    for (unsigned step = 1; step < 1500; step++) {
        crossed_step(b, step);
        crossed_step(twin, step);
        hears(b, bench_line(twin));
        restart(b);
    }
    assert_int_equal(digest(b), digest(twin));
    bench_destroy(twin);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(keys_take_turns_after_priorities),
        BENCH_TEST(a_key_with_slow_jobs_yields_but_does_not_starve),
        BENCH_TEST(a_requeued_message_stays_first_of_its_key),
        BENCH_TEST(drop_head_takes_from_the_largest_backlog),
        BENCH_TEST(a_policy_can_be_set_changed_and_removed),
        BENCH_TEST(message_groups_keep_their_order_and_their_consumer),
        BENCH_TEST(keys_with_busy_groups_are_not_searched_again),
        BENCH_TEST(drop_head_uncovers_a_message),
        BENCH_TEST(a_move_uncovers_a_message),
        BENCH_TEST(a_get_uncovers_a_message),
        BENCH_TEST(a_waiting_key_notices_that_its_messages_have_expired),
        BENCH_TEST(a_flood_delays_nobody_and_stays_on_disk),
        BENCH_TEST(scattered_reads_share_a_job_and_outlast_their_messages),
        BENCH_TEST(scattered_reads_are_cached_unless_damaged_or_idle),
        BENCH_TEST(damaged_tags_lose_no_message),
        BENCH_TEST(keys_beyond_the_bound_share_lanes_and_keep_their_order),
        BENCH_TEST(thousands_of_waiting_keys_cost_other_deliveries_nothing),
        BENCH_TEST(a_lower_limit_is_reached_in_steps),
        BENCH_TEST(parking_changes_no_delivery),
        BENCH_TEST(paging_and_restarts_change_no_delivery),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
