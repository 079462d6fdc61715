/* The batches that a source's leader sends, with the test in the place of the target's group. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/port_internal.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { TARGET = 1, OTHER_TARGET = 2, SOURCE = 3, TARGET_GROUP = 1, GROUPS = 2 };
enum { READER = 1, WINDOW = 4, LETTERS = 3 * WINDOW };

struct source {
    struct broker broker; /* first, so that take_batch() finds the rest */
    struct broker_io io;
    struct leader leaders[GROUPS];
    struct host host;
    struct bench *bench;
    uint64_t numbers[LETTERS];
    uint64_t first; /* of the last batch */
    unsigned count; /* its messages */
};

static void take_batch(struct broker *b, struct mail *m)
{
    struct source *s = (struct source *)b;
    struct chunk chunk;
    struct chunk_cursor cursor;
    struct command command;
    struct command_forward forward;
    assert_true(chunk_decode(part_slice(m->part), &chunk));
    chunk_cursor_init(&cursor, &chunk);
    assert_true(chunk_cursor_next(&cursor, &command));
    assert_true(command_forward_decode(command.payload, &forward));
    for (struct reader r = reader_of(forward.batch); forward_batch_next(&r, &command);)
        if (!s->count++) s->first = command.number;
    mail_destroy(m);
}

static uint64_t clock_ms(void *self)
{
    (void)self;
    return 1;
}

static void fill_lanes(struct source *s, uint64_t last_target)
{
    struct bench *b = s->bench;
    struct buf destinations = {0};
    for (uint64_t target = TARGET; target <= last_target; target++)
        forward_destination_put(&destinations, &(struct forward_destination){.target = target, .group = TARGET_GROUP});
    configure_at(b, 1, SOURCE, with_dead_letter_exchange());
    for (unsigned i = 0; i < LETTERS; i++) {
        publish(b, SOURCE, "letter");
        get(b, READER, SOURCE);
        reject(b, READER, i + 1);
        s->numbers[i] = b->effects.items[0].number;
        command_route_encode(begin_system(b),
                             &(struct command_route){1, s->numbers[i], VERDICT_SEND, 0, buf_slice(&destinations)});
        end_system(b);
    }
    buf_close(&destinations);
}

static int set_up_targets(void **state, uint64_t last_target)
{
    struct source *s = mem_zalloc(sizeof *s);
    struct topology *t = topology_create(GROUPS - 1);
    struct topology_command target = {
        .type = TOPOLOGY_QUEUE_DECLARE, .vhost = slice_str("/"), .name = slice_str("target"), .durable = true};
    struct topology_result declared;
    topology_apply(t, 1, &target, &declared);
    assert_int_equal(declared.queue_id, TARGET);
    target.name = slice_str("other");
    topology_apply(t, 2, &target, &declared);
    assert_int_equal(declared.queue_id, OTHER_TARGET);
    s->bench = bench_create();
    queue_machine_set_bounds(s->bench->queues, &(struct queue_bounds){.forward_window = WINDOW});
    fill_lanes(s, last_target);
    s->io.clock_ms = clock_ms;
    s->leaders[TARGET_GROUP] = (struct leader){.node = BENCH_NODE, .term = 1};
    s->broker.params =
        (struct broker_params){.node = BENCH_NODE, .shard_count = 1, .group_count = GROUPS, .topology = t};
    s->broker.io = &s->io;
    s->broker.leaders = s->leaders;
    s->broker.take_for_group = take_batch;
    s->host = (struct host){.broker = &s->broker, .id = TARGET_GROUP, .queues = s->bench->queues, .leads = true};
    list_init(&s->broker.awake);
    list_init(&s->host.awake_link);
    ports_open(&s->broker);
    forward_start(&s->host);
    *state = s;
    return 0;
}

static int set_up(void **state)
{
    return set_up_targets(state, TARGET);
}

static int set_up_two_lanes(void **state)
{
    return set_up_targets(state, OTHER_TARGET);
}

static int tear_down(void **state)
{
    struct source *s = *state;
    forward_stop(&s->host);
    ports_close(&s->broker);
    chunk_writer_close(&s->host.system);
    effects_close(&s->host.answers);
    topology_destroy(s->broker.params.topology);
    bench_destroy(s->bench);
    mem_free(s);
    return 0;
}

/* Lets `ms` pass, and expects a batch of `count` messages that begins with the lane's message at `first`. */
static void expect_batch_after(struct source *s, uint64_t ms, unsigned first, unsigned count)
{
    s->count = 0;
    s->broker.now_ms += ms;
    forward_send_tick(&s->host);
    forward_send_turn(&s->host);
    assert_int_equal(s->count, count);
    if (count) assert_int_equal(s->first, s->numbers[first]);
}

/* The target has `taken` messages, and replies to the batch that ended with the lane's message at `last`. */
static void reply_from(struct source *s, uint64_t target, unsigned taken, unsigned last)
{
    struct effect e = {.type = EFFECT_FORWARDED, .code = FORWARD_TAKEN, .queue = target};
    e.number = s->numbers[taken - 1];
    e.forwarded.batch_end = s->numbers[last];
    forward_send_replied(&s->host, &e);
}

static void reply(struct source *s, unsigned taken, unsigned last)
{
    reply_from(s, TARGET, taken, last);
}

static void only_the_first_message_of_a_lost_batch_is_repeated(void **state)
{
    struct source *s = *state;
    expect_batch_after(s, 0, 0, WINDOW);
    expect_batch_after(s, FORWARD_REPEAT_MS - 1, 0, 0);
    expect_batch_after(s, 2, 0, 1);
    expect_batch_after(s, FORWARD_REPEAT_MS + 1, 0, 0);
    expect_batch_after(s, FORWARD_REPEAT_MS + 1, 0, 1);
    reply(s, 1, 0);
    expect_batch_after(s, 0, 1, WINDOW);
}

static void a_target_that_always_replies_late_gets_full_batches(void **state)
{
    struct source *s = *state;
    for (unsigned first = 0; first < LETTERS; first += WINDOW) {
        expect_batch_after(s, 0, first, WINDOW);
        if (first) reply(s, first, first - WINDOW); /* to the previous repetition */
        expect_batch_after(s, 0, 0, 0);
        expect_batch_after(s, FORWARD_REPEAT_MS + 1, first, 1);
        reply(s, first + WINDOW, first + WINDOW - 1);
    }
    expect_batch_after(s, 2 * (uint64_t)FORWARD_REPEAT_MS, 0, 0);
}

static void a_lost_batch_is_repeated_while_another_lane_gets_replies(void **state)
{
    struct source *s = *state;
    expect_batch_after(s, 0, 0, WINDOW);
    expect_batch_after(s, FORWARD_REPEAT_MS / 2, 0, 0);
    reply_from(s, OTHER_TARGET, WINDOW, WINDOW - 1);
    expect_batch_after(s, 0, WINDOW, WINDOW);
    expect_batch_after(s, FORWARD_REPEAT_MS / 2 + 1, 0, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(only_the_first_message_of_a_lost_batch_is_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_target_that_always_replies_late_gets_full_batches, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_lost_batch_is_repeated_while_another_lane_gets_replies, set_up_two_lanes,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
