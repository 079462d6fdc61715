/* Which of a topic's configuration, a stream's arguments and the policies decide about compaction and retention. */
#include "router/kafka_topic.h"
#include "router/members.h"
#include "router/policy.h"
#include "tests/unit/router/harness.h"

enum { DAY_MS = 24 * 3600 * 1000 };

static struct topology *topology_at(uint16_t level)
{
    struct topology *t = topology_create(1);
    struct topology_command tell = member_tell_command(1, S("w@1"), S(""), S(""), S(""));
    tell.group = level;
    accepted(t, tell);
    accepted(t, members_level_command(level));
    return t;
}

static void set_named(struct topology *t, enum registry_kind kind, const char *name, int priority, const char *definition)
{
    struct buf value = {0};
    buf_printf(&value, "{\"apply-to\":\"queues\",\"definition\":%s,\"pattern\":\"\",\"priority\":%d}", definition, priority);
    accepted(t, registry_set_command(kind, S("/"), slice_str(name), S(""), buf_slice(&value)));
    buf_close(&value);
}

static void set_policy(struct topology *t, enum registry_kind kind, const char *definition)
{
    set_named(t, kind, "p", 0, definition);
}

/* Of the header, only the size of the result can be used. */
static struct queue_settings settings_of(struct topology *t, const char *argument, const char *value)
{
    struct buf arguments = {0};
    struct queue_settings settings;
    put_text(&arguments, "x-queue-type", "stream");
    put_text(&arguments, argument, value);
    struct queue_record stream = {.vhost = S("/"), .name = S("s"), .arguments = buf_slice(&arguments), .is_log = true};
    assert_true(policy_queue_arguments(t, &stream, &settings));
    buf_close(&arguments);
    return settings;
}

static void assert_keeps_last_values(struct queue_settings s, size_t header_size)
{
    assert_int_equal(s.compaction.mode, COMPACTION_ONLY);
    assert_int_equal(s.compaction.header.size, header_size);
    assert_true(s.log_age_ms < 0 && s.max_length_bytes < 0);
}

static void no_policy_deletes_a_last_value(void **state)
{
    (void)state;
    struct topology *t = topology_at(LEVEL_OF_VERSION_1_1);
    set_policy(t, REGISTRY_POLICY, "{\"compaction-key\":\"another\",\"max-age\":\"1D\"}");
    set_policy(t, REGISTRY_OPERATOR_POLICY, "{\"max-length-bytes\":5}");
    assert_keeps_last_values(
        settings_of(t, KAFKA_CONFIG_ARGUMENT, "{\"cleanup.policy\":\"compact\",\"retention.ms\":\"1\"}"), 0);
    assert_keeps_last_values(settings_of(t, "x-compaction-key", "id"), 2);
    assert_keeps_last_values(settings_of(t, "x-compaction-key", KAFKA_HEADER_KEY), 0);
    set_policy(t, REGISTRY_POLICY, "{\"compaction-key\":\"id\"}");
    assert_keeps_last_values(settings_of(t, "x-max-age", "1s"), 2);
    topology_destroy(t);
}

static void a_limit_beside_the_key_applies(void **state)
{
    (void)state;
    struct topology *t = topology_at(LEVEL_OF_VERSION_1_1);
    set_policy(t, REGISTRY_POLICY, "{\"compaction-key\":\"id\",\"compaction-min-lag\":\"1D\",\"max-age\":\"2D\"}");
    struct queue_settings s = settings_of(t, "x-compaction-tombstone-age", "3D");
    assert_int_equal(s.compaction.mode, COMPACTION_AND_RETENTION);
    assert_true(s.compaction.min_lag_ms == DAY_MS && s.log_age_ms == 2L * DAY_MS);
    assert_int_equal(s.compaction.tombstone_ms, 3 * DAY_MS);
    s = settings_of(t, KAFKA_CONFIG_ARGUMENT,
                    "{\"cleanup.policy\":\"delete, compact\",\"delete.retention.ms\":\"0\","
                    "\"min.cleanable.dirty.ratio\":\"0.25\",\"segment.ms\":\"1\"}");
    assert_int_equal(s.compaction.mode, COMPACTION_AND_RETENTION);
    assert_true(!s.compaction.header.size && !s.compaction.tombstone_ms && s.compaction.dirty_ratio == 250);
    assert_true(s.log_run_ms == 1000 && s.log_age_ms == 2L * DAY_MS);
    assert_false(settings_of(t, KAFKA_CONFIG_ARGUMENT, "{\"cleanup.policy\":\"delete\"}").compaction.mode);
    topology_destroy(t);
}

static void priorities_do_not_matter(void **state)
{
    (void)state;
    static const char *const compacting[] = {"{\"compaction-key\":\"id\"}",
                                             "{\"compaction-key\":\"id\",\"federation-upstream\":\"u\"}"};
    static const char *const others[] = {"{\"max-age\":\"1D\"}", "{\"max-length-bytes\":1}", "{\"message-ttl\":1}",
                                         "{\"queue-leader-locator\":\"balanced\"}"};
    struct topology *t = topology_at(LEVEL_OF_VERSION_1_1);
    set_policy(t, REGISTRY_OPERATOR_POLICY, "{\"max-length-bytes\":5}");
    for (size_t own = 0; own < sizeof compacting / sizeof *compacting; own++) {
        set_policy(t, REGISTRY_POLICY, compacting[own]);
        for (size_t other = 0; other < sizeof others / sizeof *others; other++) {
            for (int priority = -1; priority <= 1; priority++) {
                set_named(t, REGISTRY_POLICY, "a", priority, others[other]);
                assert_keeps_last_values(settings_of(t, "x-max-age", "1s"), 2);
            }
        }
    }
    topology_destroy(t);
}

static void a_policy_decides_only_where_it_compacts(void **state)
{
    (void)state;
    struct topology *t = topology_at(LEVEL_OF_VERSION_1_1);
    set_policy(t, REGISTRY_POLICY, "{\"compaction-key\":\"id\",\"max-age\":\"2D\"}");
    set_named(t, REGISTRY_POLICY, "higher", 1, "{\"max-age\":\"1D\",\"max-length-bytes\":5}");
    struct queue_settings s = settings_of(t, "x-max-age", "1s");
    assert_true(s.compaction.mode == COMPACTION_AND_RETENTION && s.log_age_ms == 2L * DAY_MS && s.max_length_bytes < 0);
    s = settings_of(t, KAFKA_CONFIG_ARGUMENT, "{\"cleanup.policy\":\"delete\"}");
    assert_true(!s.compaction.mode && s.log_age_ms == DAY_MS && s.max_length_bytes == 5);
    assert_keeps_last_values(settings_of(t, KAFKA_CONFIG_ARGUMENT, "{\"cleanup.policy\":\"compact\"}"), 0);
    set_named(t, REGISTRY_POLICY, "higher", 1, "{\"compaction-key\":\"other\"}");
    assert_keeps_last_values(settings_of(t, "x-max-age", "1s"), 5);
    topology_destroy(t);
}

static void version_1_keeps_everything_instead(void **state)
{
    (void)state;
    struct topology *t = topology_at(LEVEL_OF_VERSION_1);
    set_policy(t, REGISTRY_POLICY, "{\"max-age\":\"1D\"}");
    struct queue_settings s =
        settings_of(t, KAFKA_CONFIG_ARGUMENT, "{\"cleanup.policy\":\"compact\",\"segment.ms\":\"5000\"}");
    assert_true(!s.compaction.mode && s.log_run_ms <= 0 && s.log_age_ms < 0);
    topology_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_policy_deletes_a_last_value),
        cmocka_unit_test(a_limit_beside_the_key_applies),
        cmocka_unit_test(priorities_do_not_matter),
        cmocka_unit_test(a_policy_decides_only_where_it_compacts),
        cmocka_unit_test(version_1_keeps_everything_instead),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
