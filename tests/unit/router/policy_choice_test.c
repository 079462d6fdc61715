/* Which policy a queue gets when several match, where a wrong choice would cost messages. */
#include "router/members.h"
#include "router/policy.h"
#include "tests/unit/router/harness.h"

#define FOR_QUORUM "{\"delivery-limit\":5,\"message-ttl\":100}"
#define FOR_CLASSIC "{\"dead-letter-exchange\":\"dead\",\"ha-mode\":\"all\",\"max-length\":7}"

static void raise_level(struct topology *t, uint16_t level)
{
    struct topology_command tell = member_tell_command(1, S("w@1"), S(""), S(""), S(""));
    tell.group = level;
    accepted(t, tell);
    accepted(t, members_level_command(level));
}

static struct topology *create_at(uint16_t level)
{
    struct topology *t = topology_create(1);
    raise_level(t, level);
    return t;
}

static void set_policy(struct topology *t, const char *name, int priority, const char *pattern, const char *definition)
{
    struct buf value = {0};
    buf_printf(&value, "{\"apply-to\":\"queues\",\"definition\":%s,\"pattern\":\"%s\",\"priority\":%d}", definition, pattern, priority);
    accepted(t, registry_set_command(REGISTRY_POLICY, S("/"), slice_str(name), S(""), buf_slice(&value)));
    buf_close(&value);
}

/* Declares the queue if it is missing. */
static struct queue_settings settings_of(struct topology *t, const char *name, const char *type)
{
    struct queue_settings settings;
    struct buf arguments = {0};
    struct topology_command declare = queue_of(name);
    put_text(&arguments, "x-queue-type", type);
    declare.durable = true;
    declare.arguments = buf_slice(&arguments);
    accepted(t, declare);
    buf_close(&arguments);
    assert_true(policy_queue_arguments(t, topology_queue(t, S("/"), slice_str(name)), &settings));
    return settings;
}

static void each_type_gets_its_own_of_two_policies_with_one_pattern(void **state)
{
    (void)state;
    for (int classic_priority = 1; classic_priority <= 3; classic_priority += 2) {
        struct topology *t = create_at(LEVEL_NOW);
        set_policy(t, "quorum", 2, "^app", FOR_QUORUM);
        set_policy(t, "classic", classic_priority, "^app", FOR_CLASSIC);
        struct queue_settings classic = settings_of(t, "app.c", "classic");
        assert_true(slice_is(classic.dead_letter_exchange, "dead"));
        assert_int_equal(classic.max_length, 7);
        assert_int_equal(classic.message_ttl_ms, QUEUE_NO_LIMIT);
        struct queue_settings quorum = settings_of(t, "app.q", "quorum");
        assert_int_equal(quorum.delivery_limit, 5);
        assert_int_equal(quorum.max_length, QUEUE_NO_LIMIT);
        topology_destroy(t);
    }
}

static void assert_only_dead_letters_are_taken_over(struct queue_settings settings)
{
    assert_int_equal(settings.delivery_limit, 5);
    assert_int_equal(settings.max_length, QUEUE_NO_LIMIT);
    assert_true(slice_is(settings.dead_letter_exchange, "dead"));
}

static void a_broader_policy_for_the_type_gives_only_its_dead_letter_exchange(void **state)
{
    (void)state;
    struct topology *t = create_at(LEVEL_NOW);
    set_policy(t, "narrow", 2, "^app", FOR_QUORUM);
    assert_int_equal(settings_of(t, "app.c", "classic").delivery_limit, 5);
    set_policy(t, "broad", 1, "", FOR_CLASSIC);
    assert_only_dead_letters_are_taken_over(settings_of(t, "app.c", "classic"));
    assert_false(settings_of(t, "app.q", "quorum").has_dead_letter_exchange);
    set_policy(t, "exempt", 3, "^app", "{\"max-length\":9}");
    assert_false(settings_of(t, "app.c", "classic").has_dead_letter_exchange);
    topology_destroy(t);
}

static void the_upgrade_gives_no_queue_a_new_limit(void **state)
{
    (void)state;
    struct topology *t = create_at(LEVEL_OF_VERSION_1_2);
    set_policy(t, "quorum", 2, "^app", FOR_QUORUM);
    set_policy(t, "classic", 1, "^app", FOR_CLASSIC);
    assert_false(settings_of(t, "app.old", "classic").has_dead_letter_exchange);
    raise_level(t, LEVEL_OF_VERSION_1_3);
    assert_only_dead_letters_are_taken_over(settings_of(t, "app.old", "classic"));
    assert_int_equal(settings_of(t, "app.new", "classic").max_length, 7);
    set_policy(t, "classic", 1, "^app", FOR_CLASSIC);
    assert_int_equal(settings_of(t, "app.old", "classic").max_length, 7);
    topology_destroy(t);
}

static void only_a_policy_about_replay_changes_the_copies(void **state)
{
    (void)state;
    struct topology *t = create_at(LEVEL_NOW);
    struct policy_match match;
    set_policy(t, "replayable", 0, "^bills$", "{\"max-length\":7,\"replay-age\":\"2h\"}");
    set_policy(t, "slow", 10, "", "{\"delivery-rate\":50}");
    struct queue_settings settings = settings_of(t, "bills", "classic");
    assert_true(settings.keeps);
    assert_int_equal(settings.log_age_ms, 7200000);
    assert_int_equal(settings.max_length, QUEUE_NO_LIMIT);
    assert_false(settings_of(t, "other", "classic").keeps);

    policy_of_queue(t, topology_queue(t, S("/"), S("bills")), &match);
    json_t *listed = policy_in_force(topology_queue(t, S("/"), S("bills")), &match);
    assert_int_equal(json_object_size(listed), 2);
    assert_non_null(json_object_get(listed, "replay-age"));
    json_decref(listed);

    set_policy(t, "small", 5, "^bills$", "{\"replay-bytes\":1000}");
    assert_int_equal(settings_of(t, "bills", "classic").log_age_ms, QUEUE_NO_LIMIT);
    assert_int_equal(settings_of(t, "bills", "classic").log_bytes, 1000);
    topology_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_type_gets_its_own_of_two_policies_with_one_pattern),
        cmocka_unit_test(a_broader_policy_for_the_type_gives_only_its_dead_letter_exchange),
        cmocka_unit_test(the_upgrade_gives_no_queue_a_new_limit),
        cmocka_unit_test(only_a_policy_about_replay_changes_the_copies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
