/* The fences of MQTT clients, and the backlog of their forwarded messages. Each restart() also compares the digests. */
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/pending_kind.h"
#include "tests/unit/node/queue/machine/accounting.h"
#include "tests/unit/node/queue/machine/mqtt_commands.h"

enum { FULL = 7, OTHER = 8 };

static bool is_taken(struct bench *b, struct test_message m)
{
    put_mqtt_publish(begin(b, 1), m);
    end(b, 1);
    return !strstr(bench_line(b), "refused");
}

static bool passes(struct bench *b, uint64_t client, uint64_t generation)
{
    return is_taken(b, (struct test_message){"t", "m", .retain = true, .stamp = {client, generation}});
}

static void ask(struct bench *b, unsigned port, struct command_mqtt c, const struct test_message *will)
{
    c.name = slice_str("a");
    put_mqtt(begin(b, port), c, will);
    end(b, port);
}

static const struct effect *last_effect(const struct bench *b, uint8_t type)
{
    size_t at = b->effects.count;
    while (at && b->effects.items[at - 1].type != type) at--;
    assert_true(at);
    return &b->effects.items[at - 1];
}

static void a_fence_refuses_only_older_connections_of_its_client(void **state)
{
    struct bench *b = *state;
    assert_true(passes(b, 1, 5));
    assert_true(is_taken(b, (struct test_message){"t", "", .retain = true, .stamp = {1, 6}}));
    restart(b);
    assert_false(passes(b, 1, 5));
    assert_true(passes(b, 1, 6));
    assert_true(passes(b, 2, 5));
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_PENDING, .queue = 1, .generation = 7}, NULL);
    assert_false(passes(b, 1, 6));
}

static void a_fork_lowers_the_fences(void **state)
{
    struct bench *b = *state;
    reach_version_1(b);
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_PENDING, .queue = 1, .generation = 9}, NULL);
    queue_machine_promote(b->queues, &(struct promotion){.is_fork = true});
    restart(b);
    assert_true(passes(b, 1, 5));
    assert_false(passes(b, 1, 4));
}

/* Returns a generation of a session's group that was forced, or never was if `fork_id` is 0. */
static uint64_t generation_at(uint64_t after_ms, uint64_t fork_id)
{
    void *group = bench_create();
    struct bench *b = group;
    command_sync_encode(begin_system(b), &(struct command_sync){.version_1_1 = true});
    end_system(b);
    pass(b, after_ms);
    mqtt_generation_next(b->queues);
    if (fork_id) queue_machine_promote(b->queues, &(struct promotion){true, fork_id, .is_recovery = true});
    uint64_t generation = mqtt_generation_next(b->queues);
    bench_tear_down(&group);
    return generation;
}

static void a_forced_group_whose_clock_is_behind_passes_the_fences(void **state)
{
    struct bench *b = *state;
    assert_true(passes(b, 1, generation_at(9000, 0)));
    assert_false(passes(b, 1, generation_at(5000, 0)));
    assert_true(passes(b, 1, generation_at(5000, 7)));
    assert_true(passes(b, 1, generation_at(2000, 3)));
    restart(b);
    assert_false(passes(b, 1, generation_at(1000, 3)));
    assert_false(passes(b, 1, generation_at(9000, 0)));
}

static void a_confirmed_message_remembers_its_queues(void **state)
{
    struct bench *b = *state;
    assert_true(is_taken(b, (struct test_message){"t", "m", .keeps_targets = true, .stamp = {1, 1}, .target = OTHER}));
    restart(b);
    const struct pending_message *d = forwarding_find_unrouted(b->queues, 0);
    assert_int_equal(d->kind, PENDING_MQTT_TARGETED);
    assert_true(pending_is_arriving(b->queues, d, OTHER));
}

static void a_client_does_not_wait_for_a_message_that_is_set_aside(void **state)
{
    struct bench *b = *state;
    struct buf to = {0};
    command_sync_encode(begin_system(b), &(struct command_sync){.version_1_1 = true});
    end_system(b);
    assert_true(passes(b, 1, 1));
    struct pending_message was = *forwarding_find_unrouted(b->queues, 0);
    assert_int_equal(mqtt_backlog_of(b->queues, was.owner, was.details.publisher).all, 1);
    forward_destination_put(&to, &(struct forward_destination){.target = OTHER, .group = 1});
    command_route_encode(begin_system(b), &(struct command_route){1, was.number, VERDICT_SEND, 0, buf_slice(&to)});
    end_system(b);
    buf_close(&to);
    for (unsigned attempt = 0; attempt < 2; attempt++) { /* from its lane, and then before it is routed */
        command_route_encode(begin_system(b), &(struct command_route){1, was.number, VERDICT_SET_ASIDE, 1000});
        end_system(b);
        restart(b);
        assert_int_equal(queue_machine_postponed(b->queues), 1);
        assert_int_equal(queue_machine_lane_after(b->queues, OTHER, 0), 0);
        assert_int_equal(mqtt_backlog_of(b->queues, was.owner, was.details.publisher).all, 0);
        pass(b, 2000);
        restart(b);
        const struct pending_message *d = forwarding_find_unrouted(b->queues, 0);
        assert_int_equal(d->details.publisher, was.details.publisher);
        assert_true(pending_is_arriving(b->queues, d, OTHER));
        was.number = d->number;
    }
}

static void old_fences_make_room_for_new_ones(void **state)
{
    struct bench *b = *state;
    const struct map_u64 *fences = &b->queues->mqtt->fences.by_client;
    for (uint64_t client = 0; client <= MQTT_FENCES_MAX; client++)
        assert_true(mqtt_fence_pass(b->queues, (struct mqtt_stamp){client, 2}));
    assert_int_equal(fences->count, MQTT_FENCES_MAX);
    assert_false(passes(b, 1, 1));
    b->now_ms += 2 * (uint64_t)MQTT_FENCE_KEPT_MS;
    assert_true(passes(b, 0, 1));
    assert_true(fences->count < MQTT_FENCES_MAX);
}

static void a_will_takes_the_path_of_the_last_messages(void **state)
{
    struct bench *b = *state;
    const struct command_mqtt connect = {.op = MQTT_OP_CONNECT};
    reach_version_1(b);
    ask(b, 1, connect, &(struct test_message){"w", "gone", .retain = true});
    assert_true(is_taken(b, (struct test_message){"t", "m", .once = 1}));
    ask(b, 2, connect, &(struct test_message){"w", "gone"});
    assert_int_equal(last_effect(b, EFFECT_DEAD_LETTER)->code, PENDING_MQTT_PUBLISHED);
    restart(b);
    dead_lettered(b, 1, UINT64_MAX);
    close_port(b, 2);
    assert_int_equal(last_effect(b, EFFECT_DEAD_LETTER)->code, PENDING_MQTT_RETAINING);
}

static void only_a_drained_connection_spares_the_next_one_a_wait(void **state)
{
    struct bench *b = *state;
    const struct command_mqtt connect = {.op = MQTT_OP_CONNECT};
    reach_version_1(b);
    ask(b, 1, connect, NULL);
    close_port(b, 1);
    restart(b);
    ask(b, 2, connect, NULL);
    assert_int_equal(last_effect(b, EFFECT_REPLY)->result.mqtt_connect.flags, MQTT_CONNECTED_UNDRAINED);
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_UPDATE, .flags = MQTT_LEAVES | MQTT_IS_DRAINED}, NULL);
    ask(b, 3, connect, NULL);
    assert_int_equal(last_effect(b, EFFECT_REPLY)->result.mqtt_connect.flags, 0);
}

/* Routes all messages to the queues from FULL to `last_target`. */
static void route_all(struct bench *b, uint64_t last_target)
{
    struct buf destinations = {0};
    uint64_t last = last_effect(b, EFFECT_DEAD_LETTER)->number;
    struct chunk_writer *w = begin_system(b);
    for (uint64_t target = FULL; target <= last_target; target++)
        forward_destination_put(&destinations, &(struct forward_destination){target, 1, slice_str("")});
    for (uint64_t number = queue_machine_first_unrouted(b->queues); number <= last; number++)
        command_route_encode(w, &(struct command_route){1, number, VERDICT_SEND, 0, buf_slice(&destinations)});
    end_system(b);
    buf_close(&destinations);
}

static void a_message_for_a_deleted_queue_is_not_routed_again(void **state)
{
    struct bench *b = *state;
    reach_version_1(b);
    assert_true(passes(b, 1, 1));
    route_all(b, FULL);
    command_forwarded_encode(begin_system(b), &(struct command_forwarded){FULL, 0, true});
    end_system(b);
    restart(b);
    assert_int_equal(forwarding_count(b->queues, 0, UINT32_MAX), 0);
}

static void a_full_queue_refuses_only_its_own_messages(void **state)
{
    struct bench *b = *state;
    const struct test_message for_full = {"t", "m", .retain = true, .target = FULL};
    reach_version_1(b);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_CONNECT}, NULL);
    struct chunk_writer *w = begin(b, 2);
    for (unsigned i = 0; i < MQTT_PENDING_MAX; i++) put_mqtt_publish(w, for_full);
    end(b, 2);
    route_all(b, FULL);
    assert_false(is_taken(b, (struct test_message){"t", "m", .once = 1, .target = FULL}));
    assert_false(is_taken(b, for_full));
    route_all(b, OTHER);
    assert_false(is_taken(b, for_full));
    route_all(b, FULL);
    restart(b);
    assert_int_equal(queue_machine_backlog_to(b->queues, FULL, false, UINT64_MAX), MQTT_PENDING_MAX);
    assert_int_equal(queue_machine_backlog_to(b->queues, OTHER, false, UINT64_MAX), 1);
    assert_true(is_taken(b, (struct test_message){"t", "m", .once = 1, .target = OTHER}));
    assert_true(is_taken(b, (struct test_message){"t", "m", .retain = true, .target = OTHER}));
}

static bool is_stored_except(struct bench *b, uint64_t later)
{
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_STORED, .number = later}, NULL);
    return !strstr(bench_line(b), "refused");
}

static void a_connection_can_check_that_its_retained_messages_are_stored(void **state)
{
    struct bench *b = *state;
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_CONNECT}, NULL);
    assert_true(is_taken(b, (struct test_message){"t", "m", .retain = true, .once = 1}));
    assert_true(is_taken(b, (struct test_message){"t", "m", .once = 2}));
    restart(b);
    assert_false(is_stored_except(b, 0));
    assert_true(is_stored_except(b, 1));
    dead_lettered(b, 1, UINT64_MAX);
    assert_true(is_stored_except(b, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_connection_can_check_that_its_retained_messages_are_stored),
        BENCH_TEST(a_fence_refuses_only_older_connections_of_its_client),
        BENCH_TEST(a_fork_lowers_the_fences),
        BENCH_TEST(a_forced_group_whose_clock_is_behind_passes_the_fences),
        BENCH_TEST(a_confirmed_message_remembers_its_queues),
        BENCH_TEST(a_client_does_not_wait_for_a_message_that_is_set_aside),
        BENCH_TEST(old_fences_make_room_for_new_ones),
        BENCH_TEST(a_will_takes_the_path_of_the_last_messages),
        BENCH_TEST(only_a_drained_connection_spares_the_next_one_a_wait),
        BENCH_TEST(a_message_for_a_deleted_queue_is_not_routed_again),
        BENCH_TEST(a_full_queue_refuses_only_its_own_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
