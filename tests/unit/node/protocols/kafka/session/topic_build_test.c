/* Topic administration that is interrupted after each of its changes, and logins that depend on time or the level. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "router/kafka_config.h"
#include "router/kafka_topic.h"
#include "tests/unit/node/protocols/kafka/session/client.h"

enum { PARTITIONS = 4, CHANGES = 1 + 2 * PARTITIONS };

static void create(struct fixture *f)
{
    struct kafka_new_topic topic = {.name = slice_str("t"), .partition_count = PARTITIONS, .replication_factor = 1};
    client_send(f, KAFKA_API_CREATE_TOPICS, &(struct kafka_create_topics_request){.topics = {&topic, 1}});
}

static void extend(struct fixture *f)
{
    struct kafka_create_partitions_topic topic = {.name = slice_str("t"), .partition_count = PARTITIONS};
    client_send(f, KAFKA_API_CREATE_PARTITIONS, &(struct kafka_create_partitions_request){.topics = {&topic, 1}});
}

static void delete_topic(struct fixture *f)
{
    struct slice name = slice_str("t");
    client_send(f, KAFKA_API_DELETE_TOPICS, &(struct kafka_delete_topics_request){.topics = {&name, 1}});
}

static void interrupt(struct fixture *f, void (*request)(struct fixture *f), int replies)
{
    client_connect(f);
    f->h.slow = true;
    request(f);
    for (int i = 0; i < replies && !f->output.size; i++) {
        harness_reply(&f->h, &(struct backend_reply){.created = true});
        fixture_turn(f, 0);
    }
    f->h.slow = false;
    client_connect(f);
}

static uint32_t visible_partitions(const struct fixture *f)
{
    struct kafka_topic topic;
    bool exists = kafka_topic_find(f->h.topology, slice_str("/"), slice_str("t"), &topic);
    return exists && !topic.is_being_created ? topic.partitions : 0;
}

static void assert_complete(const struct fixture *f)
{
    assert_int_equal(visible_partitions(f), PARTITIONS);
    for (int i = 0; i < PARTITIONS; i++)
        assert_non_null(kafka_topic_partition(f->h.topology, slice_str("/"), slice_str("t"), i));
}

static void interrupted_changes_are_completed(void **state)
{
    (void)state;
    for (int replies = 0; replies < CHANGES; replies++) {
        struct fixture f;
        client_init(&f, LEVEL_NOW);
        interrupt(&f, create, replies);
        assert_int_equal(visible_partitions(&f), replies == CHANGES - 1 ? PARTITIONS : 0);
        client_find_topic(&f);
        assert_complete(&f);

        interrupt(&f, delete_topic, replies);
        assert_int_equal(visible_partitions(&f) % PARTITIONS, 0);
        delete_topic(&f);
        interrupt(&f, create, replies);
        delete_topic(&f);
        assert_int_equal(topology_queue_count(f.h.topology), 0);

        client_find_topic(&f);
        interrupt(&f, extend, replies);
        if (visible_partitions(&f) == 1) extend(&f);
        else client_find_topic(&f);
        assert_complete(&f);
        fixture_close(&f);
    }
}

static void an_idle_client_stays_if_it_can_log_in(void **state)
{
    (void)state;
    struct fixture f;
    client_init(&f, LEVEL_NOW);
    client_send(&f, KAFKA_API_API_VERSIONS, &(struct kafka_api_versions_request){0});
    fixture_turn(&f, f.h.settings.handshake_timeout_ms);
    fixture_turn(&f, f.h.settings.handshake_timeout_ms);
    assert_int_equal(session_state(f.h.session), SESSION_OPEN);
    fixture_close(&f);
}

/* Another client alters the topic just before the session's first change is applied. */
static void change_after_rival(void *self, struct backend_channel *c, const struct topology_command *command,
                               uint8_t flags)
{
    struct harness *h = self;
    struct topology_result result;
    struct slice vhost = slice_str("/"), topic = slice_str("t");
    struct topology_command rival = kafka_config_command(vhost, topic, slice_str("{\"retention.ms\":\"5\"}"),
                                                         kafka_config_digest(h->topology, vhost, topic));
    harness_apply(h, &rival, &result);
    assert_int_equal(result.reply_code, 0);
    h->backend.change = fake_change;
    fake_change(self, c, command, flags);
}

static void assert_config(const struct fixture *f, const char *config)
{
    assert_complete(f);
    for (int i = 0; i < PARTITIONS; i++) {
        const struct queue_record *stream = kafka_topic_partition(f->h.topology, slice_str("/"), slice_str("t"), i);
        assert_true(slice_is(kafka_topic_config(f->h.topology, stream), config));
    }
}

static void concurrent_alterations_both_take_effect(void **state)
{
    (void)state;
    struct fixture f;
    struct kafka_config_change change = {.name = slice_str("retention.bytes"), .value = slice_str("7")};
    struct kafka_alter_configs_resource topic = {.type = 2, .name = slice_str("t"), .configs = {&change, 1}};
    client_init(&f, LEVEL_NOW);
    create(&f);
    f.h.backend.change = change_after_rival;
    kafka_request_encode(&f.h.input, &(struct kafka_request_header){.key = KAFKA_API_INCREMENTAL_ALTER_CONFIGS},
                         &(struct kafka_alter_configs_request){.resources = {&topic, 1}});
    fixture_turn(&f, 0);
    assert_config(&f, "{\"retention.bytes\":\"7\",\"retention.ms\":\"5\"}");
    fixture_close(&f);
}

static void new_partitions_get_a_concurrent_alteration(void **state)
{
    (void)state;
    struct fixture f;
    client_init(&f, LEVEL_NOW);
    client_find_topic(&f);
    f.h.backend.change = change_after_rival;
    extend(&f);
    assert_config(&f, "{\"retention.ms\":\"5\"}");
    fixture_close(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(new_partitions_get_a_concurrent_alteration),
                                       cmocka_unit_test(concurrent_alterations_both_take_effect),
                                       cmocka_unit_test(interrupted_changes_are_completed),
                                       cmocka_unit_test(an_idle_client_stays_if_it_can_log_in)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
