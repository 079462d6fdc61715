/* No upgrade begins to delete the messages of streams that have had the retention rules of version 1.0. */
#include "router/retention_upgrade.h"

#include "router/cluster_settings.h"
#include "router/kafka_topic.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/site.h"
#include "tests/unit/router/harness.h"

#define TOPIC "{\"retention.ms\":\"9000\",\"segment.ms\":\"5000\"}"
#define COMPACTED_TOPIC "{\"cleanup.policy\":\"compact\",\"segment.ms\":\"5000\"}"

enum { SEGMENT_MS = 5000, RETENTION_MS = 9000, LIMIT_BYTES = 100 };

static void upgrade(struct topology *t, uint16_t level)
{
    struct topology_command tell = member_tell_command(1, S("w@1"), S(""), S(""), S(""));
    struct buf snapshot = {0};
    tell.group = level;
    accepted(t, tell);
    accepted(t, members_level_command(level));
    topology_encode(t, &snapshot);
    assert_int_equal(topology_restore(t, buf_slice(&snapshot), NULL), 0);
    buf_close(&snapshot);
}

static void record_setting(struct topology *t, const char *key, const char *value)
{
    struct buf list = {0};
    cluster_settings_put(&list, key, value);
    accepted(t, cluster_settings_command(1, 0, buf_slice(&list)));
    buf_close(&list);
}

static void set_policy(struct topology *t, const char *name, int priority, const char *definition)
{
    struct buf value = {0};
    buf_printf(&value, "{\"apply-to\":\"queues\",\"definition\":%s,\"pattern\":\"\",\"priority\":%d}", definition, priority);
    accepted(t, registry_set_command(REGISTRY_POLICY, S("/"), slice_str(name), S(""), buf_slice(&value)));
    buf_close(&value);
}

static void declare_stream(struct topology *t, const char *name, const char *config)
{
    struct buf arguments = {0};
    struct topology_command declare = queue_of(name);
    put_text(&arguments, "x-queue-type", "stream");
    put_text(&arguments, KAFKA_CONFIG_ARGUMENT, config);
    declare.durable = true;
    declare.arguments = buf_slice(&arguments);
    accepted(t, declare);
    buf_close(&arguments);
}

static struct queue_settings settings_of(const struct topology *t, const char *name)
{
    struct queue_settings settings;
    assert_true(policy_queue_arguments(t, topology_queue(t, S("/"), slice_str(name)), &settings));
    return settings;
}

static void assert_retention(const struct topology *t, const char *name, bool is_old)
{
    struct queue_settings settings = settings_of(t, name);
    assert_int_equal(settings.log_run_ms == SEGMENT_MS, !is_old);
    assert_int_equal(settings.max_length_bytes == LIMIT_BYTES, !is_old);
    assert_int_equal(settings.log_age_ms, RETENTION_MS);
}

/* `chosen` is the operator's setting in version 1.2, or NULL if the data has never been opened by that version. */
static const struct history {
    const char *chosen;
    uint16_t first_level;
    bool is_old;
} histories[] = {
    {NULL, LEVEL_OF_VERSION_1, true},     {"auto", LEVEL_OF_VERSION_1, true},    {"1.1", LEVEL_OF_VERSION_1, false},
    {NULL, LEVEL_OF_VERSION_1_1, false},  {"auto", LEVEL_OF_VERSION_1_1, false}, {"1.0", LEVEL_OF_VERSION_1_2, true},
    {"auto", LEVEL_OF_VERSION_1_2, false},
};

static struct topology *create_with_history(const struct history *h)
{
    struct topology *t = topology_create(1);
    upgrade(t, h->first_level);
    if (h->chosen) {
        upgrade(t, LEVEL_OF_VERSION_1_2);
        record_setting(t, "compatibility_version", h->chosen);
    }
    set_policy(t, "queues", 1, "{\"message-ttl\":1000}");
    set_policy(t, "streams", 0, "{\"max-length-bytes\":100}");
    declare_stream(t, "topic", TOPIC);
    declare_stream(t, "compacted", COMPACTED_TOPIC);
    record_setting(t, "vhost_max", "9"); /* A node of this version no longer records the key. */
    assert_retention(t, "topic", h->is_old);
    return t;
}

static void assert_upgraded(struct topology *t, bool was_old)
{
    assert_false(retention_has_old_rules(t));
    assert_retention(t, "topic", was_old);
    assert_int_equal(settings_of(t, "compacted").log_run_ms, SEGMENT_MS);
    declare_stream(t, "new", TOPIC);
    assert_retention(t, "new", false);
}

static void an_upgrade_keeps_the_retention_of_existing_streams(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof histories / sizeof *histories; i++) {
        struct topology *t = create_with_history(&histories[i]);
        upgrade(t, LEVEL_OF_VERSION_1_3);
        assert_upgraded(t, histories[i].is_old);
        upgrade(t, LEVEL_NOW); /* The definitions are rewritten only once. */
        assert_retention(t, "new", false);
        topology_destroy(t);
    }
}

static void a_restore_or_a_failover_keeps_it_too(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof histories / sizeof *histories; i++) {
        for (int level = LEVEL_OF_VERSION_1_2; level <= LEVEL_OF_VERSION_1_3; level++) {
            struct topology *t = create_with_history(&histories[i]), *local = topology_create(1);
            upgrade(local, (uint16_t)level);
            topology_take_over(t, local, topology_index(t) + 1);
            assert_retention(t, "topic", histories[i].is_old);
            upgrade(t, LEVEL_NOW);
            assert_upgraded(t, histories[i].is_old);
            topology_destroy(local);
            topology_destroy(t);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_upgrade_keeps_the_retention_of_existing_streams),
        cmocka_unit_test(a_restore_or_a_failover_keeps_it_too),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
