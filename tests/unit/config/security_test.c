/* Keys about security: what RabbitMQ would lock, is locked here, or the start is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/mem.h"
#include "config/config_internal.h"

static int fresh(void **state)
{
    struct config *c = mem_zalloc(sizeof *c);
    config_init(c);
    *state = c;
    return 0;
}

static int drop(void **state)
{
    mem_free(*state);
    return 0;
}

/* Of a fresh configuration with this text; "": none. */
static const char *error_of(struct config *c, const char *text)
{
    static struct err err;
    config_init(c);
    err.text[0] = '\0';
    if (!config_parse(c, slice_str(text), "file", &err)) config_check(c, &err);
    return err.text;
}

static void refused(struct config *c, const char *text, const char *words)
{
    const char *error = error_of(c, text);
    if (!strstr(error, words)) fail_msg("%s gives \"%s\"", text, error);
}

static void accepted(struct config *c, const char *text)
{
    const char *error = error_of(c, text);
    if (*error) fail_msg("%s gives \"%s\"", text, error);
}

static void who_is_not_there_lets_nobody_in(void **state)
{
    struct config *c = *state;
    static const char *const alone[] = {"rabbit_auth_backend_uaa", "rabbit_auth_backend_ip_range"};
    for (size_t i = 0; i < sizeof alone / sizeof alone[0]; i++) {
        char line[100];
        snprintf(line, sizeof line, "\nauth_backends.1 = %s\n", alone[i]);
        refused(c, line, "file:2: auth_backends.1: ");
        refused(c, line, alone[i]);
    }
    refused(c, "auth_backends.1.authn = internal\nauth_backends.1.authz = uaa\n", "uaa is not supported");
    accepted(c, "auth_backends.1 = uaa\nauth_backends.2 = internal\nauth_ldap.servers.1 = dc.example\n");
    assert_int_equal(c->warning_count, 1);
    assert_non_null(
        strstr(c->warnings[0], "uaa is not supported; users that exist only in that backend cannot log in"));
    accepted(c, "auth_backends.1 = rabbit_auth_backend_internal\n");
    assert_int_equal(c->warning_count, 0);
    refused(c, "auth_cache.cached_backend = uaa\n", "auth_cache.cached_backend = uaa: expected internal");
    refused(c, "auth_cache.cached_backend.authz = cache\n", "auth_cache.cached_backend.authz = cache");
}

static void the_older_listener_speaks_tls_when_it_should(void **state)
{
    struct config *c = *state;
    accepted(c, "management.listener.port = 15699\nmanagement.listener.ip = 10.0.0.1\nmanagement.listener.ssl = true\n"
                "management.listener.ssl_opts.certfile = a.pem\nmanagement.listener.ssl_opts.versions.1 = tlsv1.3\n"
                "management.listener.ssl_opts.verify = verify_peer\n");
    assert_string_equal(c->management_tcp, "");
    assert_int_equal(c->management_ssl_port, 15699);
    assert_string_equal(c->management_ssl_ip, "10.0.0.1");
    assert_string_equal(c->management_ssl.certfile, "a.pem");
    assert_string_equal(c->management_rules.versions[1], "tlsv1.3");
    assert_string_equal(c->management_rules.verify, "verify_peer");
    assert_int_equal(config_check(c, NULL), 0); /* twice is once */
    assert_int_equal(c->management_ssl_port, 15699);
    refused(c, "management.listener.port = 15699\nmanagement.listener.ssl = true\n",
            "management.ssl.certfile is required");
    accepted(c, "management.listener.port = 15699\nmanagement.listener.ssl = false\n");
    assert_string_equal(c->management_tcp, "15699");
    assert_int_equal(c->management_ssl_port, 0);
}

static void a_certificate_without_a_port_opens_no_plain_one(void **state)
{
    struct config *c = *state;
    config_init(c);
    c->plugin_management = c->plugin_prometheus = true;
    assert_int_equal(
        config_parse(c, slice_str("management.ssl.certfile = a\nprometheus.ssl.certfile = b\n"), "f", NULL), 0);
    assert_int_equal(config_check(c, NULL), 0);
    assert_string_equal(c->management_tcp, "");
    assert_int_equal(c->management_ssl_port, 15672);
    assert_int_equal(c->prometheus_ssl_port, 15691);
    assert_int_equal(c->prometheus_tcp_port, 0);
    accepted(c, "management.tcp.port = 15672\nmanagement.ssl.certfile = a\n");
    assert_int_equal(c->management_ssl_port, 15671);
    accepted(c, "management.ssl.port = 0\nmanagement.ssl.certfile = a\n");
    assert_int_equal(c->management_ssl_port, 0);
}

static void old_versions_are_skipped_unless_none_is_left(void **state)
{
    struct config *c = *state;
    accepted(c, "ssl_options.versions.1 = tlsv1.3\nssl_options.versions.2 = tlsv1.1\n");
    assert_string_equal(c->ssl_options.versions[2], "");
    assert_int_equal(c->warning_count, 1);
    assert_non_null(strstr(c->warnings[0], "ssl_options.versions.2 = tlsv1.1: ignored"));
    refused(c, "management.ssl.versions.1 = tlsv1\n",
            "file:1: management.ssl.versions: no supported TLS version is listed");
    refused(c, "ssl_options.versions.1 = tls1.2\n", "ssl_options.versions.1 = tls1.2: expected one of");
}

/* Of RabbitMQ's schemas: all that are about who may come, and what is read on the way. */
static const char *const asked[] = {
    "ssl_options.verify = verify_peer",
    "ssl_options.fail_if_no_peer_cert = true",
    "ssl_options.crl_check = true",
    "ssl_options.psk_identity = x",
    "ssl_options.user_lookup_fun = x",
    "ssl_options.dhfile = x",
    "ssl_options.dh = x",
    "ssl_options.cert = x",
    "ssl_options.key.RSAPrivateKey = x",
    "ssl_options.cacerts.1 = x",
    "ssl_options.secure_renegotiate = true",
    "ssl_options.client_renegotiation = true",
    "ssl_options.reuse_sessions = false",
    "ssl_options.honor_cipher_order = true",
    "ssl_allow_poodle_attack = true",
    "management.ssl.verify = verify_peer",
    "management.ssl.fail_if_no_peer_cert = true",
    "management.ssl.depth = 1",
    "management.ssl.ciphers.1 = x",
    "management.ssl.versions.1 = tlsv1.3",
    "management.listener.ssl = true",
    "management.listener.ssl_opts.crl_check = peer",
    "management.listener.ssl_opts.fail_if_no_peer_cert = true",
    "management.listener.ssl_opts.psk_identity = x",
    "management.listener.ssl_opts.key.DSAPrivateKey = x",
    "management.disable_basic_auth = true",
    "management.oauth_enabled = true",
    "http_dispatch.auth_backends.1 = http",
    "management.restrictions.operator_policy_changes.disabled = true",
    "prometheus.ssl.port = 15691",
    "prometheus.ssl.verify = verify_peer",
    "auth_http.ssl_options.depth = 1",
    "auth_http.ssl_options.versions.1 = tlsv1.3",
    "auth_http.ssl_options.crl_check = true",
    "auth_http.ssl_options.fail_if_no_peer_cert = true",
    "auth_http.ssl_options.sni = other",
    "auth_cache.cached_backend.authn = http",
    "auth_ldap.use_ssl = true",
    "auth_oauth2.resource_server_id = x",
    "definitions.tls.depth = 1",
    "definitions.tls.crl_check = true",
    "log.syslog.ssl_options.verify = verify_peer",
    "log.syslog.transport = tls",
    "trust_store.directory = x",
    "anonymous_login_user = guest",
    "anonymous_login_user = none",
    "distribution.listener.interface = 127.0.0.1",
    "auth_mechanisms.1 = ANONYMOUS",
    "loopback_users.bob = true",
    "management.cors.allow_origins.1 = x",
};

static void no_key_about_security_is_without_effect(void **state)
{
    struct config *c = *state;
    for (size_t i = 0; i < sizeof asked / sizeof asked[0]; i++) {
        error_of(c, asked[i]);
        for (size_t w = 0; w < c->warning_count; w++) fail_msg("%s", c->warnings[w]);
    }
    refused(c, "management.oauth_enabled = true\n", "requires auth_backends.N = oauth2");
    refused(c, "trust_store.directory = /x\n", "ssl_options.cacertfile");
    accepted(c,
             "management.oauth_enabled = false\nanonymous_login_user = none\nssl_options.secure_renegotiate = true\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(who_is_not_there_lets_nobody_in, fresh, drop),
        cmocka_unit_test_setup_teardown(the_older_listener_speaks_tls_when_it_should, fresh, drop),
        cmocka_unit_test_setup_teardown(a_certificate_without_a_port_opens_no_plain_one, fresh, drop),
        cmocka_unit_test_setup_teardown(old_versions_are_skipped_unless_none_is_left, fresh, drop),
        cmocka_unit_test_setup_teardown(no_key_about_security_is_without_effect, fresh, drop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
