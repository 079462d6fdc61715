/* enabled_plugins: where it is found, what it opens, and what it warns of. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "config/config_internal.h"

#define STOMP protocols[CONFIG_PROTOCOL_STOMP]
#define MQTT protocols[CONFIG_PROTOCOL_MQTT]

static const char *const files[] = {"enabled_plugins", "rabbitmq.conf", "rabbitmq.config", "advanced.config",
                                    "conf.d/10.conf",  "identity",      CONFIG_STOMP_FILE, CONFIG_MQTT_FILE};

struct fixture {
    struct config config;
    char folder[64];
};

static void put(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);
}

static int set_up(void **state)
{
    struct fixture *f = mem_zalloc(sizeof *f);
    *state = f;
    snprintf(f->folder, sizeof f->folder, "/tmp/warren-plugins-XXXXXX");
    if (!mkdtemp(f->folder) || chdir(f->folder) || mkdir("conf.d", 0700)) return -1;
    put("rabbitmq.conf", "");
    put("rabbitmq.config", "[].\n");
    put("conf.d/10.conf", "");
    put("enabled_plugins", "[rabbitmq_stream].\n");
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) unlink(files[i]);
    int code = rmdir("conf.d") || chdir("/") || rmdir(f->folder);
    mem_free(f);
    return code;
}

static struct config *load(void **state, const char *path)
{
    struct config *c = &((struct fixture *)*state)->config;
    config_init(c);
    assert_int_equal(config_load_path(c, path, NULL), 0);
    assert_int_equal(config_check(c, NULL), 0);
    return c;
}

static void it_is_read_beside_every_form_of_configuration(void **state)
{
    static const char *const paths[] = {"rabbitmq.conf", "rabbitmq.config", ".", "conf.d", "conf.d/", "conf.d/10.conf"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        assert_string_equal(load(state, paths[i])->stream_tcp[0], "5552");
}

static void it_is_read_beside_what_the_environment_names(void **state)
{
    static const char *const variables[][2] = {{"RABBITMQ_CONFIG_FILE", "rabbitmq.config"},
                                               {"RABBITMQ_CONFIG_FILES", "conf.d"},
                                               {"RABBITMQ_CONFIG_FILES", "conf.d/*.conf"}};
    struct config *c = &((struct fixture *)*state)->config;
    for (size_t i = 0; i < sizeof variables / sizeof variables[0]; i++) {
        bool found;
        config_init(c);
        setenv(variables[i][0], variables[i][1], 1);
        int code = config_load_environment_files(c, &found, NULL);
        unsetenv(variables[i][0]);
        assert_int_equal(code, 0);
        assert_true(c->plugin_stream);
    }
}

static void without_a_configuration_file_it_is_in_data_dir(void **state)
{
    struct config *c = &((struct fixture *)*state)->config;
    config_init(c);
    assert_int_equal(config_set(c, "data_dir=.", NULL), 0);
    assert_int_equal(config_check(c, NULL), 0);
    assert_string_equal(c->stream_tcp[0], "5552");
}

static void unknown_plugins_are_named_and_comments_are_skipped(void **state)
{
    put("enabled_plugins", "[rabbitmq_aws, % rabbitmq_stream,\n# rabbitmq_stream,\n"
                           " 'rabbitmq_shovel_management', rabbitmq_top].\n");
    const struct config *c = load(state, "rabbitmq.conf");
    assert_int_equal(c->warning_count, 2);
    assert_non_null(strstr(c->warnings[0], "rabbitmq_aws"));
    assert_non_null(strstr(c->warnings[1], "rabbitmq_top"));
    assert_string_equal(c->stream_tcp[0], "");
    assert_string_equal(c->management_tcp, "15672");
}

static void configured_stream_listeners_replace_the_default(void **state)
{
    put("rabbitmq.conf", "stream.listeners.tcp = none\n");
    assert_string_equal(load(state, "rabbitmq.conf")->stream_tcp[0], "");
    put("rabbitmq.conf", "stream.listeners.tcp.1 = 127.0.0.1:5553\n");
    assert_string_equal(load(state, "rabbitmq.conf")->stream_tcp[0], "");
    put("advanced.config", "[{rabbitmq_stream, [{tcp_listeners, []}]}].\n");
    const struct config *c = load(state, "rabbitmq.conf");
    assert_string_equal(c->stream_tcp[0], "");
    assert_string_equal(c->stream_tcp[1], "");
    put("advanced.config", "[{rabbitmq_stream, [{tcp_listeners, [{\"127.0.0.1\", 5554}]}]}].\n");
    assert_string_equal(load(state, "rabbitmq.conf")->stream_tcp[1], "127.0.0.1:5554");
}

static void stomp_listeners_follow_plugins_and_both_forms_of_keys(void **state)
{
    assert_string_equal(load(state, "rabbitmq.conf")->STOMP.tcp[0], "");
    put("enabled_plugins", "[rabbitmq_web_stomp].\n");
    struct config *c = load(state, "rabbitmq.conf");
    assert_string_equal(c->STOMP.tcp[0], "61613");
    assert_string_equal(c->STOMP.web.tcp, "15674");
    put("advanced.config", "[{rabbitmq_stomp, [{tcp_listeners, []}, {default_user, [{login, \"ann\"}]}]},\n"
                           " {rabbitmq_web_stomp, [{tcp_config, [{ip, \"::1\"}, {port, 80}]}]}].\n");
    c = load(state, "rabbitmq.conf");
    assert_string_equal(c->STOMP.tcp[0], "");
    assert_string_equal(c->stomp.default_user, "ann");
    assert_string_equal(c->STOMP.web.tcp, "[::1]:80");
    assert_int_equal(config_set(c, "stomp.login_timeout=soon", NULL), 0);
    assert_int_equal(config_check(c, NULL), ERR_INVALID);
}

static void mqtt_listeners_follow_plugins_and_both_forms_of_keys(void **state)
{
    assert_string_equal(load(state, "rabbitmq.conf")->MQTT.tcp[0], "");
    put("enabled_plugins", "[rabbitmq_web_mqtt].\n");
    const struct config *c = load(state, "rabbitmq.conf");
    assert_string_equal(c->MQTT.tcp[0], "1883");
    assert_string_equal(c->MQTT.web.tcp, "15675");
    assert_string_equal(c->STOMP.tcp[0], "");
    put("rabbitmq.conf", "mqtt.listeners.tcp.default = 1884\nweb_mqtt.tcp.listener = none\n");
    c = load(state, "rabbitmq.conf");
    assert_string_equal(c->MQTT.tcp[0], "1884");
    assert_string_equal(c->MQTT.web.tcp, "");
    put("rabbitmq.conf", "");
    put("advanced.config",
        "[{rabbitmq_mqtt, [{tcp_listeners, [{\"::1\", 1885}]}, {vhost, <<\"iot\">>},\n"
        "  {max_session_expiry_interval_seconds, infinity}, {tcp_listen_options, [{backlog, 9}]}]},\n"
        " {rabbitmq_web_mqtt, [{tcp_config, [{port, 80}]}]}].\n");
    c = load(state, "rabbitmq.conf");
    assert_int_equal(c->warning_count, 0);
    assert_string_equal(c->MQTT.tcp[0], "");
    assert_string_equal(c->MQTT.tcp[1], "[::1]:1885");
    assert_string_equal(c->MQTT.web.tcp, "80");
    assert_string_equal(c->mqtt.vhost, "iot");
    assert_int_equal(c->mqtt.session_expiry_max_s, UINT32_MAX);
    assert_int_equal(c->MQTT.backlog, 9);
}

static void mqtt_keys_without_effect_say_why(void **state)
{
    put("rabbitmq.conf", "mqtt.num_acceptors.ssl = 4\nmqtt.retained_message_store = dets\n"
                         "mqtt.durable_queue_type = quorum\nweb_mqtt.ssl.backlog = 5\n"
                         "mqtt.max_session_expiry_interval_seconds = 0\n");
    const struct config *c = load(state, "rabbitmq.conf");
    assert_int_equal(c->warning_count, 4);
    for (size_t i = 0; i < c->warning_count; i++) assert_non_null(strstr(c->warnings[i], "has no effect"));
    assert_int_equal(c->mqtt.session_expiry_max_s, 0);
}

static void an_upgrade_opens_no_port_unasked(void **state)
{
    struct config *c = &((struct fixture *)*state)->config;
    struct err err;
    put("enabled_plugins", "[rabbitmq_mqtt, rabbitmq_stomp].\n");
    put("identity", "");
    put(CONFIG_STOMP_FILE, "");
    config_init(c);
    assert_int_equal(config_set(c, "data_dir=.", NULL), 0);
    assert_int_equal(config_check(c, &err), ERR_INVALID);
    assert_non_null(strstr(err.text, "mqtt.enabled = true"));
    put("rabbitmq.conf", "data_dir = .\nmqtt.enabled = false\nmqtt.prefetch = many\n");
    assert_string_equal(load(state, "rabbitmq.conf")->MQTT.tcp[0], "");
    assert_string_equal(c->STOMP.tcp[0], "61613");
    put("rabbitmq.conf", "data_dir = .\nmqtt.enabled = true\n");
    assert_string_equal(load(state, "rabbitmq.conf")->MQTT.tcp[0], "1883");
    put(CONFIG_MQTT_FILE, "");
    put("rabbitmq.conf", "data_dir = .\n");
    assert_string_equal(load(state, "rabbitmq.conf")->MQTT.tcp[0], "1883");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(it_is_read_beside_every_form_of_configuration),
        TEST(it_is_read_beside_what_the_environment_names),
        TEST(without_a_configuration_file_it_is_in_data_dir),
        TEST(unknown_plugins_are_named_and_comments_are_skipped),
        TEST(configured_stream_listeners_replace_the_default),
        TEST(stomp_listeners_follow_plugins_and_both_forms_of_keys),
        TEST(mqtt_listeners_follow_plugins_and_both_forms_of_keys),
        TEST(mqtt_keys_without_effect_say_why),
        TEST(an_upgrade_opens_no_port_unasked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
