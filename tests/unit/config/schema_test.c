/* Less usual forms of keys and values that the schemas of RabbitMQ 4.2 allow. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "config/config.h"

static struct config *load(const char *text)
{
    struct config *c = mem_alloc(sizeof *c);
    struct err err;
    config_init(c);
    if (config_parse(c, slice_str(text), "file", &err) || config_check(c, &err)) fail_msg("%s", err.text);
    return c;
}

static void a_listener_is_an_address_or_none(void **state)
{
    struct config *c = load("web_stomp.tcp.listener = none\nweb_stomp.tcp.listener = 127.0.0.1:1\n"
                            "web_mqtt.ssl.listener = ::1:2\nweb_mqtt.ssl.certfile = a\n"
                            "prometheus.tcp.port = 3\nprometheus.tcp.listener = none\n");
    struct err err;
    (void)state;
    assert_string_equal(c->protocols[CONFIG_PROTOCOL_STOMP].web.tcp, "127.0.0.1:1");
    assert_string_equal(c->protocols[CONFIG_PROTOCOL_MQTT].web.ssl, "[::1]:2");
    assert_int_equal(c->prometheus_tcp_port, 0);
    assert_int_not_equal(config_set(c, "web_amqp.tcp.listener = off", &err), 0);
    mem_free(c);
}

static void named_and_numbered_entries_do_not_overwrite_each_other(void **state)
{
    struct config *c = load("ssl_options.ciphers.x = A\nssl_options.ciphers.y = B\nssl_options.ciphers.1 = C\n"
                            "ssl_options.ciphers.y = D\nssl_options.versions.x = tlsv1.3\n");
    static const char *const expected[] = {"", "C", "D", "A", ""};
    (void)state;
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++)
        assert_string_equal(c->ssl_options.ciphers[i], expected[i]);
    assert_string_equal(c->ssl_options.versions[1], "tlsv1.3");
    mem_free(c);
}

static void other_spellings_and_harmless_keys_are_known(void **state)
{
    struct config *c = load("handshake_timeout = infinity\ncluster_formation.discovery_retry_limit = unlimited\n"
                            "default_queue_type = rabbit_quorum_queue\ndefinitions.import_backend = local\n"
                            "credentials_obfuscation.enabled = true\ntracing.username = a\n"
                            "auth_http.ssl_options = none\nranch_connection_max = 1\n");
    (void)state;
    assert_string_equal(c->default_queue_type, "quorum");
    for (size_t i = 0; i < c->warning_count; i++) assert_null(strstr(c->warnings[i], "unknown key"));
    mem_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_listener_is_an_address_or_none),
        cmocka_unit_test(named_and_numbered_entries_do_not_overwrite_each_other),
        cmocka_unit_test(other_spellings_and_harmless_keys_are_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
