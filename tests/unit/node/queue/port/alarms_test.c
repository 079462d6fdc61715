/* An alarm blocks a Raft group only if that group has no healthy majority. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/port/alarms.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"

enum { NODES = 4, WIDE = 1, OTHER = 2 };

/* This is node 1. The group WIDE is on the nodes 1 to 3, and OTHER on 2 to 4. */
struct cluster {
    struct broker broker;
    struct broker_io io;
    struct leader leaders[OTHER + 1];
    uint8_t down;
};

static bool is_connected(void *self, uint8_t node)
{
    return node <= NODES && node != ((struct cluster *)self)->down;
}

static void apply(struct broker *b, struct topology_command command)
{
    struct topology_result result;
    topology_apply(b->params.topology, topology_index(b->params.topology) + 1, &command, &result);
    assert_int_equal(result.reply_code, 0);
}

static void place(struct broker *b, uint32_t group, struct placed placed)
{
    apply(b, members_place_command(group, &placed));
}

static int setup_older_level(void **state)
{
    struct cluster *c = *state = mem_zalloc(sizeof *c);
    struct broker *b = &c->broker;
    struct slice none = {0};
    c->io = (struct broker_io){.self = c, .connected = is_connected};
    b->params = (struct broker_params){.node = 1, .shard_count = 1, .group_count = 3, .topology = topology_create_with_spare(2, 0)};
    b->io = &c->io;
    b->leaders = c->leaders;
    ports_open(b);
    for (unsigned node = 1; node <= NODES; node++) {
        struct topology_command command = member_tell_command(node, none, none, none, none);
        command.group = LEVEL_OF_VERSION_1_3;
        apply(b, command);
    }
    apply(b, members_level_command(LEVEL_OF_VERSION_1_2));
    place(b, WIDE, (struct placed){3, {1, 2, 3}});
    place(b, OTHER, (struct placed){3, {2, 3, 4}});
    return 0;
}

static int setup(void **state)
{
    setup_older_level(state);
    apply(*state, members_level_command(LEVEL_OF_VERSION_1_3));
    return 0;
}

static int teardown(void **state)
{
    struct broker *b = *state;
    ports_close(b);
    topology_destroy(b->params.topology);
    mem_free(b);
    return 0;
}

/* Returns the number of blocked groups. */
static uint32_t report(struct broker *b, uint8_t node, uint8_t bits)
{
    alarms_report(b, node, bits, b->now_ms);
    alarms_update(b);
    return b->alarms.blocked_groups;
}

static void a_minority_steps_aside(void **state)
{
    struct broker *b = *state;
    assert_int_equal(report(b, 2, ALARM_DISK), 0);
    assert_true(alarms_node_is_aside(b, 2));
    assert_int_equal(alarms_spared_nodes(b, WIDE), 1 << 2);
    assert_int_equal(report(b, 3, ALARM_MEMORY), 2);
    assert_string_equal(alarms_block_all(b), "low on memory & disk");
    assert_false(alarms_node_is_aside(b, 2));
    report(b, 4, ALARM_DISK);
    assert_int_equal(alarms_spared_nodes(b, WIDE), 0); /* Its replica may be on its way out. */
    report(b, 4, 0);
    assert_int_equal(report(b, 2, 0), 0);
    assert_null(alarms_block_all(b));
}

static void a_backlog_blocks_the_groups_of_its_node(void **state)
{
    assert_int_equal(report(*state, 4, ALARM_DISK | ALARM_BACKLOG), 1);
    assert_int_equal(alarms_spared_nodes(*state, OTHER), 0);
    assert_int_equal(report(*state, 4, ALARM_DISK), 0);
}

static void a_move_unblocks_a_group_only_when_its_voters_have_changed(void **state)
{
    struct broker *b = *state;
    place(b, WIDE, (struct placed){1, {1}});
    b->leaders[WIDE].voters = 1 << 1 | 1 << 2;
    assert_int_equal(report(b, 2, ALARM_DISK), 1);
    assert_int_equal(alarms_spared_nodes(b, WIDE), 0);
    b->leaders[WIDE].voters = 0;
    assert_int_equal(report(b, 2, ALARM_DISK), 0);
}

static void a_mixed_cluster_blocks_everybody(void **state)
{
    assert_int_equal(report(*state, 4, ALARM_DISK), 2);
    assert_string_equal(alarms_block_all(*state), "low on disk");
}

static void a_failed_or_stalled_node_is_not_healthy(void **state)
{
    struct cluster *c = *state;
    report(&c->broker, 2, ALARM_MEMORY);
    assert_int_equal(report(&c->broker, 3, ALARM_STALLED), 2);
    c->down = 4;
    assert_int_equal(report(&c->broker, 3, 0), 1);
}

static void a_backlog_blocks_at_the_first_disk_alarm(void **state)
{
    struct broker *b = *state;
    assert_int_equal(report(b, 3, ALARM_NEARLY_FULL), 0);
    assert_int_equal(report(b, 2, ALARM_MEMORY), 0);
    assert_int_equal(report(b, 2, ALARM_DISK), 2);
}

static void only_the_publishers_of_a_blocked_group_wait(void **state)
{
    struct broker *b = *state;
    struct broker_connection *c = broker_connection_open(b);
    place(b, OTHER, (struct placed){1, {2}});
    assert_int_equal(report(b, 2, ALARM_DISK), 1);
    alarms_note_publish(c, WIDE);
    assert_null(alarms_block_connection(c));
    alarms_note_publish(c, OTHER);
    assert_string_equal(alarms_block_connection(c), "low on disk");
    report(b, 2, 0);
    report(b, 2, ALARM_DISK);
    assert_null(alarms_block_connection(c));
    broker_connection_close(c);
}

static void a_witness_counts_if_degraded_mode_is_allowed(void **state)
{
    struct broker *b = *state;
    b->witnesses = 1 << 4;
    place(b, WIDE, (struct placed){2, {1, 2}});
    place(b, OTHER, (struct placed){2, {1, 3}});
    assert_int_equal(report(b, 4, ALARM_DISK), 0);
    assert_int_equal(report(b, 2, ALARM_DISK), 1);
    assert_int_equal(report(b, 4, 0), 0);
    b->alarms.forbids_degraded = true;
    assert_int_equal(report(b, 4, 0), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_minority_steps_aside, setup, teardown),
        cmocka_unit_test_setup_teardown(a_backlog_blocks_the_groups_of_its_node, setup, teardown),
        cmocka_unit_test_setup_teardown(a_move_unblocks_a_group_only_when_its_voters_have_changed, setup, teardown),
        cmocka_unit_test_setup_teardown(a_mixed_cluster_blocks_everybody, setup_older_level, teardown),
        cmocka_unit_test_setup_teardown(a_failed_or_stalled_node_is_not_healthy, setup, teardown),
        cmocka_unit_test_setup_teardown(a_backlog_blocks_at_the_first_disk_alarm, setup, teardown),
        cmocka_unit_test_setup_teardown(only_the_publishers_of_a_blocked_group_wait, setup, teardown),
        cmocka_unit_test_setup_teardown(a_witness_counts_if_degraded_mode_is_allowed, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
