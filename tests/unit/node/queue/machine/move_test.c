/* Messages go from one queue into another. */
#include "node/queue/machine/move.h"
#include "tests/unit/node/queue/machine/bench.h"

static void move(struct bench *b, uint64_t target, const uint64_t *places, uint32_t count)
{
    struct command_move c = {.queue = 1, .target = target, .count = count};
    memcpy(c.places, places, count * sizeof *places);
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_move_encode(&b->writer, &c);
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
}

/* The places of what waits, found `step` at a time. */
static size_t places_of(struct bench *b, uint64_t *places, size_t count_max, size_t step)
{
    struct waiting_message messages[MOVE_PLACES_MAX];
    uint64_t place = 0;
    size_t count = 0;
    while (place != MOVE_PLACE_END) {
        size_t found = queue_machine_waiting(b->queues, 1, &place, messages, step);
        assert_true(count + found <= count_max);
        for (size_t i = 0; i < found; i++) places[count++] = messages[i].place;
    }
    return count;
}

static void what_waits_leaves_for_the_target_in_its_order_and_what_is_unacked_stays(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    uint64_t places[4];
    s.max_priority = 5;
    configure(b, 1, s);
    publish(b, 1, "a");
    publish(b, 1, "b");
    publish_message(b, 0, 1, (struct message){.body = "c", .priority = 3});
    assert_int_equal(places_of(b, places, 4, 2), 3);
    get(b, 1, 1); /* c */
    move(b, 2, places, 3);
    hears(b, "dead 1 q1 moved a; dead 2 q1 moved b");
    assert_int_equal(b->effects.items[0].text.size, 10);
    assert_int_equal(b->effects.items[0].text.data[2], 2);
    counts(b, 1, 0, 1);
    assert_int_equal(stat_of(b, 1).dead_letters_pending, 2);
    move(b, 2, places, 3); /* once more: they have left */
    hears(b, "");
    dead_lettered(b, 1, 2);
    assert_int_equal(stat_of(b, 1).dead_letters_pending, 0);
}

static void what_is_on_its_way_is_told_again_after_a_restart(void **state)
{
    struct bench *b = *state;
    uint64_t places[2];
    declare(b, 1);
    publish(b, 1, "a");
    assert_int_equal(places_of(b, places, 2, 1), 1);
    move(b, 7, places, 1);
    restart(b);
    effects_clear(&b->effects);
    queue_machine_dead_letters(b->queues, 0, 10, &b->effects);
    hears(b, "dead 1 q1 moved a");
    assert_int_equal(b->effects.items[0].text.data[2], 7);
}

/* What a target refuses waits, and goes to it alone. */
static void what_is_refused_is_tried_again_and_survives_a_restart_meanwhile(void **state)
{
    struct bench *b = *state;
    uint64_t places[2];
    declare(b, 1);
    publish(b, 1, "a");
    assert_int_equal(places_of(b, places, 2, 1), 1);
    move(b, 7, places, 1);
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_dead_letter_again_encode(&b->writer,
                                     &(struct command_dead_letter_again){1, 100, slice_of("\7\0\0\0\0\0\0\0", 8)});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    restart(b);
    pass(b, 100);
    hears(b, "dead 2 q1 moved a");
}

static void pages_that_are_out_are_looked_at_where_they_are(void **state)
{
    enum { MESSAGES = 12 * 1024 };
    struct bench *b = *state;
    uint64_t queue = 1, *places = mem_alloc(MESSAGES * sizeof *places);
    declare(b, 1);
    begin(b, 0);
    for (unsigned i = 0; i < MESSAGES; i++) put_message(&b->writer, &queue, 1, (struct message){.body = "m"});
    end(b, 0);
    checkpoint(b);
    uint64_t held = stat_of(b, 1).held_bytes;
    assert_int_equal(places_of(b, places, MESSAGES, 100), MESSAGES);
    assert_int_equal(stat_of(b, 1).held_bytes, held);
    for (unsigned i = 1; i < MESSAGES; i++) assert_true(places[i] > places[i - 1]);
    move(b, 2, places + MESSAGES - 1, 1);
    counts(b, 1, MESSAGES - 1, 0);
    mem_free(places);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(what_waits_leaves_for_the_target_in_its_order_and_what_is_unacked_stays),
        BENCH_TEST(what_is_on_its_way_is_told_again_after_a_restart),
        BENCH_TEST(what_is_refused_is_tried_again_and_survives_a_restart_meanwhile),
        BENCH_TEST(pages_that_are_out_are_looked_at_where_they_are),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
