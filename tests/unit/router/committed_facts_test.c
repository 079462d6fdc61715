/* The cluster's settings, and the topology's record of which groups and nodes may hold messages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "router/cluster_settings.h"
#include "router/creator.h"
#include "router/custody.h"
#include "router/members.h"
#include "router/registry.h"
#include "router/restores.h"

enum { GROUPS = 1, SPARE = 2 /* the only spare group */ };

static struct topology *t;

/* Every command is followed by a restore, so the tests cover the snapshot too. */
static uint16_t apply(struct topology_command command)
{
    struct topology_result result;
    struct buf snapshot = {0};
    topology_apply(t, topology_index(t) + 1, &command, &result);
    topology_encode(t, &snapshot);
    uint64_t restores = topology_restores(t);
    assert_int_equal(topology_restore(t, buf_slice(&snapshot), NULL), 0);
    assert_int_equal(topology_restores(t), restores + 1);
    buf_close(&snapshot);
    return result.reply_code;
}

static void must_apply(struct topology_command command)
{
    assert_int_equal(apply(command), 0);
}

static int found_at_previous_level(void **state)
{
    (void)state;
    struct slice none = {0};
    t = topology_create_with_spare(GROUPS, 1);
    for (uint8_t node = 1; node <= 3; node++) {
        struct topology_command command = member_tell_command(node, none, none, none, none);
        command.group = LEVEL_OF_VERSION_1;
        must_apply(command);
    }
    must_apply(members_seeded_command(3));
    return apply(members_level_command(LEVEL_OF_VERSION_1 - 1));
}

static int found(void **state)
{
    return found_at_previous_level(state) || apply(members_level_command(LEVEL_OF_VERSION_1));
}

static int destroy(void **state)
{
    (void)state;
    topology_destroy(t);
    return 0;
}

static uint16_t record(uint8_t node, const char *replicas, const char *tag)
{
    struct buf list = {0};
    cluster_settings_put(&list, SETTING_REPLICAS, replicas);
    cluster_settings_put(&list, SETTING_PLACEMENT_TAG, tag);
    uint16_t code = apply(cluster_settings_command(node, 0, buf_slice(&list)));
    buf_close(&list);
    return code;
}

static void check_values(uint32_t replicas, const char *tag)
{
    assert_int_equal(topology_usual_replicas(t), replicas);
    assert_string_equal(cluster_setting_text(t, SETTING_PLACEMENT_TAG, "none"), tag);
}

static void a_key_changes_when_all_servers_agree_on_it(void **state)
{
    (void)state;
    struct setting_difference difference;
    for (uint8_t node = 1; node <= 3; node++) record(node, "3", "");
    record(1, "1", "rack");
    record(2, "1", "hall");
    must_apply(members_seeded_command(1));
    check_values(3, "");
    record(3, "1", "rack");
    check_values(1, "");
    struct slice list = cluster_settings_of_member(t, 2);
    assert_true(cluster_settings_next_difference(t, &list, &difference));
    assert_string_equal(difference.own_value, "hall");
    assert_false(cluster_settings_next_difference(t, &list, &difference));
    must_apply(member_state_command(2, MEMBER_GONE));
    check_values(1, "rack");
}

static void the_first_values_are_the_majoritys_but_remove_no_replica(void **state)
{
    (void)state;
    record(3, "1", "rack");
    check_values(3, "none");
    record(2, "1", "rack");
    check_values(3, "rack");
}

static void a_sole_survivor_does_not_impose_its_values(void **state)
{
    (void)state;
    for (uint8_t node = 1; node <= 3; node++) record(node, node == 1 ? "1" : "3", "");
    must_apply(member_state_command(2, MEMBER_GONE));
    must_apply(member_state_command(3, MEMBER_GONE));
    check_values(3, "");
}

static void the_witness_has_no_say(void **state)
{
    (void)state;
    must_apply(member_witness_command(t, 3));
    assert_int_equal(record(3, "3", ""), 404);
    record(1, "2", "");
    record(2, "2", "");
    check_values(2, "");
}

static void invalid_lists_are_refused(void **state)
{
    (void)state;
    assert_int_equal(record(1, "0", ""), 406);
    assert_int_equal(record(1, "10", ""), 406);
    assert_int_equal(record(200, "3", ""), 404);
    assert_int_equal(apply(cluster_settings_command(1, 0, slice_of("a\0b", 3))), 406);
    assert_int_equal(apply(cluster_settings_command(1, 0, slice_of("a", 2))), 406);
    assert_int_equal(apply(cluster_settings_command(1, 1, slice_of("a\0b", 4))), 404);
}

static void place(uint32_t group, uint8_t node)
{
    must_apply(members_place_command(group, &(struct placed){1, {node}}));
}

/* Returns the command that deletes the queue. */
static struct topology_command declare_in_spare_group(void)
{
    static const char one_replica[] = "\x1bx-quorum-initial-group-sizeb\1";
    struct topology_command command = {.type = TOPOLOGY_QUEUE_DECLARE,
                                       .vhost = slice_str("/"),
                                       .name = slice_str("q"),
                                       .durable = true,
                                       .arguments = slice_str(one_replica)};
    must_apply(command);
    assert_int_equal(topology_group_queues(t, SPARE), 1);
    command.type = TOPOLOGY_QUEUE_DELETE;
    return command;
}

static uint64_t declare_and_delete_in_spare_group(void)
{
    must_apply(declare_in_spare_group());
    return topology_last_queue_id(t);
}

static void a_group_holds_messages_until_it_reports_otherwise(void **state)
{
    (void)state;
    place(SPARE, 1);
    assert_false(custody_holds_messages(t, SPARE));
    declare_and_delete_in_spare_group();
    struct topology_command outdated = custody_confirm_command(SPARE, custody_of(t, SPARE).version, 1 << 1, true);
    must_apply(custody_release_command(SPARE, declare_and_delete_in_spare_group()));
    assert_int_equal(apply(outdated), 406);
    assert_true(custody_holds_messages(t, SPARE));
    must_apply(custody_confirm_command(SPARE, custody_of(t, SPARE).version, 1 << 1, true));
    assert_false(custody_holds_messages(t, SPARE));
    uint64_t queue = declare_and_delete_in_spare_group();
    must_apply(custody_forwarding_command(SPARE));
    must_apply(custody_give_up_command(SPARE, queue));
    assert_true(custody_holds_messages(t, SPARE));
    must_apply(custody_release_command(SPARE, queue));
    must_apply(custody_give_up_command(SPARE, declare_and_delete_in_spare_group()));
    assert_false(custody_holds_messages(t, SPARE));
    must_apply(custody_confirm_command(SPARE, custody_of(t, SPARE).version, 1 << 1, false));
    assert_true(custody_holds_messages(t, SPARE));
}

static void a_group_is_lost_only_with_a_node_of_its_own(void **state)
{
    (void)state;
    place(SPARE, 1);
    declare_and_delete_in_spare_group();
    must_apply(member_state_command(3, MEMBER_GONE));
    assert_true(custody_is_recoverable(t, SPARE));
    must_apply(member_state_command(1, MEMBER_GONE));
    place(SPARE, 2);
    assert_false(custody_is_recoverable(t, SPARE));
}

static void a_node_holds_a_replica_until_its_group_reports_the_move(void **state)
{
    (void)state;
    for (uint8_t node = 1; node <= 3; node++) place(1, node);
    assert_int_equal(custody_nodes(t, 1), 1 << 1 | 1 << 2 | 1 << 3);
    must_apply(custody_confirm_command(1, custody_of(t, 1).version, 1 << 2, false));
    assert_int_equal(custody_nodes(t, 1), 1 << 2 | 1 << 3);
}

static void any_node_may_hold_a_replica_until_its_group_reports_after_an_upgrade(void **state)
{
    (void)state;
    place(1, 1);
    assert_false(custody_knows_all_nodes(t, 1));
    must_apply(members_level_command(LEVEL_OF_VERSION_1));
    place(1, 2);
    assert_false(custody_knows_all_nodes(t, 1));
    assert_int_equal(custody_nodes(t, 1), 1 << 1 | 1 << 2);
    must_apply(custody_confirm_command(1, custody_of(t, 1).version, 1 << 3, false));
    must_apply(members_level_command(LEVEL_OF_VERSION_1));
    assert_true(custody_knows_all_nodes(t, 1));
    assert_int_equal(custody_nodes(t, 1), 1 << 2 | 1 << 3);
}

static void declare_as(const char *user, const char *name)
{
    struct topology_command command = {.vhost = slice_str("/"), .name = slice_str(name), .source = slice_str(user)};
    command.type = TOPOLOGY_QUEUE_DECLARE;
    must_apply(command);
    command.type = TOPOLOGY_EXCHANGE_DECLARE;
    command.kind = slice_str("direct");
    must_apply(command);
}

static void assert_creator(const char *name, const char *user)
{
    assert_true(slice_is(creator_of_queue(topology_queue(t, slice_str("/"), slice_str(name))), user));
    assert_true(slice_is(creator_of_exchange(topology_exchange(t, slice_str("/"), slice_str(name))), user));
}

static void the_first_declaring_user_is_recorded_after_an_upgrade(void **state)
{
    (void)state;
    struct buf bytes = {0};
    declare_as("alice", "old");
    must_apply(members_level_command(LEVEL_OF_VERSION_1));
    declare_as("alice", "new");
    declare_as("bob", "new");
    topology_encode(t, &bytes);
    assert_int_equal(topology_restore(t, buf_slice(&bytes), NULL), 0);
    assert_creator("old", "");
    assert_creator("new", "alice");
    buf_close(&bytes);
}

static bool is_protected_after(struct topology_command policy, struct topology_command change)
{
    must_apply(custody_confirm_command(SPARE, custody_of(t, SPARE).version, 1 << 1, true));
    must_apply(policy);
    struct topology_command deletion = declare_in_spare_group();
    must_apply(change);
    must_apply(deletion);
    must_apply(custody_give_up_command(SPARE, topology_last_queue_id(t)));
    return custody_holds_messages(t, SPARE);
}

static void dead_letters_stay_protected_without_their_policy(void **state)
{
    (void)state;
    struct topology_command clear =
        registry_clear_command(REGISTRY_POLICY, slice_str("/"), slice_str("p"), slice_str(""));
    struct topology_command limit = registry_set_command(
        REGISTRY_POLICY, clear.vhost, clear.name, slice_str(""),
        slice_str("{\"apply-to\":\"all\",\"definition\":{\"max-length\":1},\"pattern\":\"q\",\"priority\":0}"));
    struct topology_command dead_letters = limit;
    dead_letters.arguments = slice_str(
        "{\"apply-to\":\"all\",\"definition\":{\"dead-letter-exchange\":\"x\"},\"pattern\":\"q\",\"priority\":0}");
    place(SPARE, 1);
    assert_true(is_protected_after(dead_letters, clear));
    assert_true(is_protected_after(dead_letters, limit));
    assert_false(is_protected_after(limit, clear));

    declare_in_spare_group();
    uint64_t one_entry = topology_index(t) + 1;
    topology_apply(t, one_entry, &limit, &(struct topology_result){0});
    topology_apply(t, one_entry, &dead_letters, &(struct topology_result){0});
    assert_true(custody_overlooks_forwarding(t, SPARE));
    topology_apply(t, one_entry, &limit, &(struct topology_result){0});
    assert_false(custody_overlooks_forwarding(t, SPARE));
}

static uint16_t remove_guarded(uint8_t node, struct removal_guard guard)
{
    struct topology_command command = member_state_command(node, MEMBER_GONE);
    removal_guard_attach(&guard, &command);
    return apply(command);
}

static void a_removal_is_refused_if_its_check_is_outdated(void **state)
{
    (void)state;
    struct removal_guard before_other_removal = removal_guard_of(t, 2);
    assert_int_equal(remove_guarded(1, removal_guard_of(t, 1)), 0);
    assert_int_equal(remove_guarded(2, before_other_removal), REMOVAL_GUARD_REFUSAL);
    struct removal_guard before_placement = removal_guard_of(t, 2);
    place(1, 2);
    assert_int_equal(remove_guarded(2, before_placement), REMOVAL_GUARD_REFUSAL);
    struct topology_command first_change = custody_voter_change_command(t, 1, 7);
    must_apply(first_change);
    struct removal_guard before_second_change = removal_guard_of(t, 2);
    must_apply(custody_voter_change_command(t, 1, 9));
    must_apply(first_change);
    assert_int_equal(remove_guarded(2, before_second_change), REMOVAL_GUARD_REFUSAL);
}

static void a_mixed_cluster_applies_commands_as_the_older_version_does(void **state)
{
    (void)state;
    assert_int_not_equal(record(1, "3", ""), 0);
    must_apply(members_seeded_command(5));
    check_values(5, "none");
    assert_int_equal(remove_guarded(3, (struct removal_guard){{3}}), 0);
    place(SPARE, 1);
    must_apply(members_level_command(LEVEL_OF_VERSION_1));
    assert_true(custody_holds_messages(t, SPARE));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_key_changes_when_all_servers_agree_on_it, found, destroy),
        cmocka_unit_test_setup_teardown(the_first_values_are_the_majoritys_but_remove_no_replica, found, destroy),
        cmocka_unit_test_setup_teardown(a_sole_survivor_does_not_impose_its_values, found, destroy),
        cmocka_unit_test_setup_teardown(the_witness_has_no_say, found, destroy),
        cmocka_unit_test_setup_teardown(invalid_lists_are_refused, found, destroy),
        cmocka_unit_test_setup_teardown(a_group_holds_messages_until_it_reports_otherwise, found, destroy),
        cmocka_unit_test_setup_teardown(a_group_is_lost_only_with_a_node_of_its_own, found, destroy),
        cmocka_unit_test_setup_teardown(a_node_holds_a_replica_until_its_group_reports_the_move, found, destroy),
        cmocka_unit_test_setup_teardown(any_node_may_hold_a_replica_until_its_group_reports_after_an_upgrade,
                                        found_at_previous_level, destroy),
        cmocka_unit_test_setup_teardown(the_first_declaring_user_is_recorded_after_an_upgrade, found_at_previous_level,
                                        destroy),
        cmocka_unit_test_setup_teardown(dead_letters_stay_protected_without_their_policy, found, destroy),
        cmocka_unit_test_setup_teardown(a_removal_is_refused_if_its_check_is_outdated, found, destroy),
        cmocka_unit_test_setup_teardown(a_mixed_cluster_applies_commands_as_the_older_version_does,
                                        found_at_previous_level, destroy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
