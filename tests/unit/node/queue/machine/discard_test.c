/* COMMAND_DISCARD removes the messages that it names, in any state, and no others. */
#include "base/hash.h"
#include "base/random.h"
#include "node/queue/machine/discard.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/streams/private.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum {
    QUEUE = 1,
    STREAM = 2,
    REQUEST = 77,
    PORTS = 3,
    SEEDS = 30,
    STEPS = 250,
    NAMES = STEPS + 1, /* per kind: no step creates more than one */
    HISTORY_LENGTH = 6,
};

static void put_discard(struct chunk_writer *w, const struct bench *b, struct content_range range)
{
    command_discard_encode(w, &(struct command_discard){b->index + REQUEST, b->index, range});
}

static uint64_t discard(struct bench *b, struct content_range range)
{
    uint64_t request = b->index + REQUEST;
    put_discard(begin_system(b), b, range);
    end_system(b);
    return queue_machine_discarded(b->queues, request);
}

static void put_stored(struct chunk_writer *w, uint8_t kind, const char *id, const char *body)
{
    struct buf stores = {0};
    uint64_t value = kind == ENQUEUE_STORE_HISTORY ? HISTORY_LENGTH : kind == ENQUEUE_STORE_DELAY ? 1000 : 0;
    enqueue_store_put(&stores, &(struct enqueue_store){kind, value, slice_str(id ? "" : "x"), 1});
    struct enqueue_marks marks = {.vhost = slice_str("/"), .store_count = 1, .stores = buf_slice(&stores)};
    if (id) marks.half = half_wish(HALF_KEEP);
    if (id) marks.half.id = slice_str(id);
    struct content content = {.properties = slice_of("\0\0", 2), .body = slice_str(body)};
    command_enqueue_marked_encode(w, 0, 0, 0, UINT64_MAX, &(uint64_t){0}, 0, &marks, &content);
    buf_close(&stores);
}

static uint64_t history_owner(void)
{
    return hash_bytes("x", 1, hash_slice(slice_str("/")));
}

static uint64_t history_length(struct bench *b)
{
    struct content_item item = {.name = {CONTENT_HISTORY, history_owner(), 0}};
    for (;; item = (struct content_item){.name = {CONTENT_HISTORY, history_owner(), item.name.number + 1}}) {
        machine_find_contents(b->queues, &item, 1);
        blob_unref(item.bytes.blob);
        if (!item.exists) return item.name.number;
    }
}

static void a_consumer_gets_the_next_message_in_place_of_a_discarded_one(void **state)
{
    struct bench *b = *state;
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    publish(b, QUEUE, "lost");
    publish(b, QUEUE, "next");
    attach(b, 1, QUEUE, 1, 1);
    assert_int_equal(discard(b, (struct content_range){CONTENT_QUEUED, QUEUE, 0, 1}), 1);
    hears(b, "1:deliver c1 #2 next");
    assert_int_equal(discard(b, (struct content_range){CONTENT_QUEUED, QUEUE, 0, 1}), 0);
    ack(b, 1, 1);
    counts(b, QUEUE, 0, 1);
    restart(b);
    assert_int_equal(removed(b, QUEUE, REMOVED_DAMAGED), 1);
}

static void set_aside(struct bench *b, struct content_range range, uint32_t for_ms)
{
    command_discard_encode(begin_system(b), &(struct command_discard){REQUEST, b->index, range, for_ms});
    end_system(b);
}

static void a_message_that_is_set_aside_returns_unless_that_is_renewed(void **state)
{
    struct bench *b = *state;
    struct content_range first = {CONTENT_QUEUED, QUEUE, 0, 1};
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    publish(b, QUEUE, "lost");
    publish(b, QUEUE, "next");
    attach(b, 1, QUEUE, 1, 1);
    set_aside(b, first, 1000);
    hears(b, "1:deliver c1 #2 next");
    ack(b, 1, 1);
    pass(b, 600);
    set_aside(b, first, 1000);
    restart(b);
    pass(b, 600);
    assert_int_equal(stat_of(b, QUEUE).delayed, 1);
    pass(b, 600);
    counts(b, QUEUE, 1, 1);
    assert_int_equal(removed(b, QUEUE, REMOVED_DAMAGED), 0);
    ack(b, 1, 2);
    hears(b, "1:deliver c1 #3 lost again");
}

static void a_message_is_discarded_from_a_page_on_disk(void **state)
{
    enum { PAGE_SLOTS = 1024, MESSAGES = 8 * PAGE_SLOTS, FIRST = 7 * PAGE_SLOTS - 2 };
    struct bench *b = *state;
    configure_at(b, 1, QUEUE, plain_settings());
    struct chunk_writer *w = begin(b, 0);
    for (unsigned i = 0; i < MESSAGES; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){.body = "m"});
    end(b, 0);
    restart(b);
    assert_int_equal(discard(b, (struct content_range){CONTENT_QUEUED, QUEUE, FIRST, 3}), 3);
    restart(b);
    counts(b, QUEUE, MESSAGES - 3, 0);
}

static void a_history_that_may_have_shifted_loses_nothing(void **state)
{
    struct bench *b = *state;
    struct content_range oldest = {CONTENT_HISTORY, history_owner(), 0, 1};
    for (unsigned i = 0; i < HISTORY_LENGTH; i++) {
        put_stored(begin(b, 0), ENQUEUE_STORE_HISTORY, NULL, "old");
        end(b, 0);
    }
    put_discard(begin_system(b), b, oldest);
    struct blob *late = chunk_writer_finish(&b->writer, 0);
    put_stored(begin(b, 0), ENQUEUE_STORE_HISTORY, NULL, "in an entry between");
    end(b, 0);
    bench_apply(b, late);
    assert_int_equal(history_length(b), HISTORY_LENGTH);

    put_discard(begin_system(b), b, oldest);
    put_discard(&b->writer, b, oldest); /* The first has shifted the positions within the entry. */
    end_system(b);
    assert_int_equal(history_length(b), HISTORY_LENGTH - 1);
}

static void append(struct bench *b)
{
    enum { SIZE = LOG_RUN_BYTES_MIN / 2 - 100 }; /* Two fill a run. */
    struct buf entry = {0};
    buf_put_be32(&entry, SIZE);
    memset(buf_reserve(&entry, SIZE), 'x', SIZE);
    entry.size += SIZE;
    command_append_encode(begin(b, 1), &(struct command_append){.queue = STREAM, .entries = buf_slice(&entry)});
    end(b, 1);
    buf_close(&entry);
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
    checkpoint_end(b);
}

static void a_stream_loses_only_whole_segments_that_have_not_grown(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    struct content_range prefix;
    s.is_log = true;
    s.log_age_ms = QUEUE_NO_LIMIT;
    s.log_run_bytes = LOG_RUN_BYTES_MIN;
    configure_at(b, 1, STREAM, s);
    for (unsigned i = 0; i < 3; i++) append(b);
    assert_true(queue_machine_stream_prefix(b->queues, STREAM, 2, &prefix));
    assert_int_equal(prefix.count, 3);
    append(b);
    append(b);
    assert_int_equal(discard(b, prefix), 0);
    assert_int_equal(discard(b, (struct content_range){CONTENT_STREAM_BATCH, STREAM, 2, 2}), 0);
    assert_int_equal(discard(b, (struct content_range){CONTENT_STREAM_BATCH, STREAM, 0, 4}), 4);
    assert_int_equal(discard(b, (struct content_range){CONTENT_STREAM_BATCH, STREAM, 0, 4}), 0);
    restart(b);
    assert_int_equal(removed(b, STREAM, REMOVED_DAMAGED), 4);
    assert_int_equal(stat_of(b, STREAM).log_messages, 1);
}

/* --- random commands. The time stands still, so only commands change the names of messages. --- */

enum { SERIES = 5 };

/* Returns the first name of a series: the queue's two priorities, and the forwarded, delayed and half messages. */
static struct content_name series_start(const struct bench *b, unsigned series)
{
    if (series < 2) return (struct content_name){CONTENT_QUEUED, QUEUE, (uint64_t)series << CONTENT_PRIORITY_SHIFT};
    if (series == 2) return (struct content_name){CONTENT_FORWARDED, 0, b->now_ms << 16};
    return (struct content_name){series == 3 ? CONTENT_POSTPONED : CONTENT_HALF, 0, 0};
}

static void find_all(struct bench *b, bool exists[SERIES][NAMES])
{
    for (unsigned series = 0; series < SERIES; series++) {
        struct content_item items[NAMES] = {0};
        for (unsigned i = 0; i < NAMES; i++) {
            items[i].name = series_start(b, series);
            items[i].name.number += i;
        }
        machine_find_contents(b->queues, items, NAMES);
        for (unsigned i = 0; i < NAMES; i++) {
            exists[series][i] = items[i].exists;
            blob_unref(items[i].bytes.blob);
        }
    }
}

static void discard_at_random(struct bench *b, struct random *r, uint64_t removed_by_series[SERIES])
{
    bool before[SERIES][NAMES], after[SERIES][NAMES];
    unsigned series = (unsigned)random_below(r, SERIES), first = (unsigned)random_below(r, NAMES);
    uint64_t counted = removed_in_group(b, REMOVED_DAMAGED), expected = 0;
    find_all(b, before);
    for (unsigned i = 0; i < NAMES && !before[series][first]; i++) first = (first + 1) % NAMES;
    unsigned last = first;
    while (last + 1 < NAMES && before[series][last + 1] && random_below(r, 2)) last++;
    struct content_name name = series_start(b, series);
    struct content_range range = {name.kind, name.owner, name.number + first, last - first + 1};
    if (first % 2) {
        set_aside(b, range, 1000);
        find_all(b, after);
        assert_memory_equal(before, after, sizeof before);
    }
    uint64_t count = discard(b, range);
    for (unsigned i = first; i <= last; i++) {
        expected += before[series][i];
        before[series][i] = false;
    }
    find_all(b, after);
    assert_memory_equal(before, after, sizeof before);
    assert_int_equal(count, expected);
    assert_int_equal(removed_in_group(b, REMOVED_DAMAGED), counted + expected);
    removed_by_series[series] += count;
}

static void route_oldest(struct bench *b, struct random *r)
{
    struct buf destinations = {0};
    for (uint64_t target = 5, last = 5 + random_below(r, 2); target <= last; target++)
        forward_destination_put(&destinations, &(struct forward_destination){target, 1, slice_str("details")});
    struct command_route c = {1, queue_machine_first_unrouted(b->queues), VERDICT_SEND, 0, buf_slice(&destinations)};
    if (!random_below(r, 4)) c = (struct command_route){1, c.number, VERDICT_RETRY, 1000};
    command_route_encode(begin_system(b), &c);
    end_system(b);
    buf_close(&destinations);
}

/* Returns 0 if the port has no unacknowledged delivery. */
static uint64_t oldest_delivery(struct bench *b, unsigned port)
{
    effects_clear(&b->effects);
    queue_machine_hello(b->queues, bench_port(port), true, 0, &b->effects);
    for (size_t i = 0; i < b->effects.count; i++)
        if (b->effects.items[i].type == EFFECT_DELIVER) return b->effects.items[i].dseq;
    return 0;
}

static void act_at_random(struct bench *b, struct random *r)
{
    static const char *const groups[] = {NULL, "a", "b"};
    static const uint8_t outcomes[] = {SETTLE_REJECT, SETTLE_REJECT, SETTLE_FAIL, SETTLE_REQUEUE, SETTLE_ACK};
    uint64_t dice = random_below(r, 100);
    unsigned port = 1 + (unsigned)random_below(r, PORTS);
    char id[24];
    snprintf(id, sizeof id, "t%llu", (unsigned long long)b->index);
    if (dice < 40) {
        publish_message(b, 0, QUEUE, (struct message){id, groups[random_below(r, 3)], (uint8_t)random_below(r, 2)});
    } else if (dice < 72) {
        uint64_t dseq = oldest_delivery(b, port);
        if (dseq) settle(b, port, outcomes[random_below(r, sizeof outcomes)], dseq, dseq);
    } else if (dice < 78) {
        get(b, port, QUEUE);
    } else if (dice < 86) {
        route_oldest(b, r);
    } else if (dice < 98) {
        put_stored(begin(b, 0), dice < 92 ? ENQUEUE_STORE_DELAY : ENQUEUE_STORE_HALF, dice < 92 ? NULL : id, id);
        end(b, 0);
    } else {
        restart(b);
    }
}

static void run_seed(uint64_t seed, uint64_t removed_by_series[SERIES])
{
    struct random r = {.state = seed};
    struct bench *b = bench_create();
    struct queue_settings s = with_dead_letter_exchange();
    s.max_priority = 1;
    s.delayed_retry = DELAYED_RETRY_FAILED;
    s.delayed_retry_min_ms = 1000;
    s.single_active_consumer = seed % 5 == 0;
    if (seed % 2) s.message_group = slice_str("g");
    print_message("seed %llu\n", (unsigned long long)seed);
    configure_at(b, 1, QUEUE, s);
    for (unsigned port = 1; port <= PORTS; port++) attach(b, port, QUEUE, 1, port);
    for (unsigned step = 0; step < STEPS; step++) {
        bool is_in_checkpoint = !random_below(&r, 40);
        act_at_random(b, &r);
        if (is_in_checkpoint) checkpoint_begin(b);
        if (is_in_checkpoint || !random_below(&r, 8)) discard_at_random(b, &r, removed_by_series);
        if (is_in_checkpoint) checkpoint_end(b);
    }
    restart(b);
    bench_destroy(b);
}

static void random_discards_remove_what_they_name_and_nothing_else(void **state)
{
    uint64_t removed_by_series[SERIES] = {0};
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) run_seed(seed, removed_by_series);
    for (unsigned series = 0; series < SERIES; series++) assert_true(removed_by_series[series] >= SEEDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_consumer_gets_the_next_message_in_place_of_a_discarded_one),
        BENCH_TEST(a_message_that_is_set_aside_returns_unless_that_is_renewed),
        BENCH_TEST(a_message_is_discarded_from_a_page_on_disk),
        BENCH_TEST(a_history_that_may_have_shifted_loses_nothing),
        BENCH_TEST(a_stream_loses_only_whole_segments_that_have_not_grown),
        cmocka_unit_test(random_discards_remove_what_they_name_and_nothing_else),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
