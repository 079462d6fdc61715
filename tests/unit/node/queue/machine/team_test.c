/* Teams: readers of a log with one name, of whom one is active. */
#include "node/queue/machine/team.h"

#include "tests/unit/node/queue/machine/bench.h"

enum { LOG = 3, OTHER = 4 };

static int set_up_log(void **state)
{
    struct bench *b = *state = bench_create();
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_age_ms = s.log_run_bytes = QUEUE_NO_LIMIT;
    configure(b, LOG, s);
    declare(b, OTHER);
    return 0;
}

/* Of the place-th partition of a super stream. */
static void join_at(struct bench *b, unsigned port, uint32_t reader, uint32_t place, const char *name)
{
    command_join_encode(begin(b, port), &(struct command_join){LOG, reader, place, slice_str(name)});
    end(b, port);
}

static void join(struct bench *b, unsigned port, uint32_t reader)
{
    join_at(b, port, reader, 0, "team");
}

static void leave(struct bench *b, unsigned port, uint32_t reader, bool stays)
{
    command_leave_encode(begin(b, port), &(struct command_leave){reader, stays});
    end(b, port);
}

static void the_first_is_active_until_it_leaves(void **state)
{
    struct bench *b = *state;
    join(b, 1, 1);
    hears(b, "1:ok 0 0; 1:start r1");
    join(b, 2, 7);
    hears(b, "2:ok 0 0");
    join(b, 1, 2);
    hears(b, "1:ok 0 0");
    leave(b, 1, 1, false);
    hears(b, "2:start r7");
    leave(b, 1, 2, false); /* it was waiting */
    hears(b, "");
    leave(b, 2, 7, true); /* nobody told it to stop */
    hears(b, "");
}

static void names_are_teams_of_their_own(void **state)
{
    struct bench *b = *state;
    join_at(b, 1, 1, 0, "one");
    hears(b, "1:ok 0 0; 1:start r1");
    join_at(b, 2, 1, 0, "two");
    hears(b, "2:ok 0 0; 2:start r1");
}

static void the_next_one_follows_a_lost_client_and_a_dead_node(void **state)
{
    struct bench *b = *state;
    join(b, 1, 1);
    join(b, 2, 1);
    join(b, 3, 1);
    lose_port(b, 1);
    hears(b, "2:start r1");
    close_port(b, 2);
    hears(b, "3:start r1");
    node_down(b);
    hears(b, "");
}

/* As RabbitMQ does it: of the n-th partition the n-th member is active, counted in circles. */
static void partitions_are_shared_out(void **state)
{
    struct bench *b = *state;
    join_at(b, 1, 1, 2, "team");
    hears(b, "1:ok 0 0; 1:start r1");
    join_at(b, 2, 1, 2, "team");
    hears(b, "2:ok 0 0; 1:stop r1");
    join_at(b, 3, 1, 2, "team"); /* the turn is the second one's, as before */
    hears(b, "3:ok 0 0");
    leave(b, 1, 1, true);
    hears(b, "2:start r1");
    leave(b, 3, 1, false);
    hears(b, "");
    leave(b, 1, 1, false); /* one is left: of one, the second is the first */
    hears(b, "");
    join_at(b, 1, 1, 2, "team");
    hears(b, "1:ok 0 0; 2:stop r1");
    close_port(b, 2); /* it went without an answer */
    hears(b, "1:start r1");
}

static void who_stops_may_go_on_if_the_other_has_left(void **state)
{
    struct bench *b = *state;
    join_at(b, 1, 1, 2, "team");
    join_at(b, 2, 1, 2, "team");
    hears(b, "2:ok 0 0; 1:stop r1");
    leave(b, 2, 1, false);
    hears(b, "");
    leave(b, 1, 1, true);
    hears(b, "1:start r1");
}

static void a_restart_changes_nothing(void **state)
{
    struct bench *b = *state;
    join(b, 1, 1);
    join(b, 2, 1);
    join_at(b, 1, 2, 2, "shared");
    join_at(b, 2, 2, 2, "shared");
    uint64_t before = digest(b);
    restart(b);
    assert_true(digest(b) == before);
    leave(b, 1, 2, true);
    hears(b, "2:start r2");
    leave(b, 1, 1, false);
    hears(b, "2:start r1");
}

/* What a new leader says to a port that asks. */
static void whose_turn_it_is_is_told_again(void **state)
{
    struct bench *b = *state;
    join(b, 1, 1);
    join(b, 1, 2);
    join_at(b, 1, 3, 2, "shared");
    join_at(b, 1, 4, 2, "shared");
    effects_clear(&b->effects);
    queue_machine_hello(b->queues, bench_port(1), true, 0, &b->effects);
    hears(b, "1:ok 0 0; 1:start r1; 1:stop r3");
}

static void a_team_goes_with_its_log(void **state)
{
    struct bench *b = *state;
    join(b, 1, 1);
    join(b, 2, 1);
    remove_queue(b, LOG, 0);
    leave(b, 1, 1, false);
    close_port(b, 2);
    hears(b, "");
}

static void only_logs_have_teams(void **state)
{
    struct bench *b = *state;
    command_join_encode(begin(b, 1), &(struct command_join){OTHER, 1, 0, slice_str("team")});
    end(b, 1);
    hears(b, "1:not-found");
    join(b, 1, 1);
    join(b, 1, 1); /* the number is taken */
    hears(b, "1:invalid");
}

static void damaged_commands_are_refused(void **state)
{
    struct command_join j;
    struct command_leave l;
    (void)state;
    assert_false(command_join_decode(slice_of("\3\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\2a", 18), &j));
    assert_false(command_join_decode(slice_of("\3\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\1a", 18), &j));
    assert_false(command_leave_decode(slice_of("\1\0\0\0\2", 5), &l));
    assert_false(command_leave_decode(slice_of("\1\0\0\0", 4), &l));
}

#define TEAM_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_log, bench_tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEAM_TEST(the_first_is_active_until_it_leaves),
        TEAM_TEST(names_are_teams_of_their_own),
        TEAM_TEST(the_next_one_follows_a_lost_client_and_a_dead_node),
        TEAM_TEST(partitions_are_shared_out),
        TEAM_TEST(who_stops_may_go_on_if_the_other_has_left),
        TEAM_TEST(a_restart_changes_nothing),
        TEAM_TEST(whose_turn_it_is_is_told_again),
        TEAM_TEST(a_team_goes_with_its_log),
        TEAM_TEST(only_logs_have_teams),
        cmocka_unit_test(damaged_commands_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
