/* Files as RabbitMQ's users have them: saved by any editor, with scripts and Erlang terms beside. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/mem.h"
#include "config/config_internal.h"

struct bench {
    struct config config;
    char folder[64];
};

static int fresh(void **state)
{
    struct bench *b = mem_zalloc(sizeof *b);
    strcpy(b->folder, "/tmp/warren-files-XXXXXX");
    if (!mkdtemp(b->folder)) return -1;
    config_init(&b->config);
    *state = b;
    return 0;
}

static int drop(void **state)
{
    struct bench *b = *state;
    char command[128];
    snprintf(command, sizeof command, "rm -r %s", b->folder);
    int code = system(command);
    mem_free(b);
    return code;
}

static const char *put_bytes(const struct bench *b, const char *name, const void *bytes, size_t size)
{
    static char path[160];
    snprintf(path, sizeof path, "%s/%s", b->folder, name);
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    fwrite(bytes, 1, size, f);
    fclose(f);
    return path;
}

static const char *put(const struct bench *b, const char *name, const char *text)
{
    return put_bytes(b, name, text, strlen(text));
}

/* Of all that belongs to the path; "": none. */
static const char *load(struct bench *b, const char *path)
{
    static struct err err;
    err.text[0] = '\0';
    config_init(&b->config);
    int code = config_environment_beside(&b->config, path, &err);
    if (!code) code = config_environment(&b->config, &err);
    if (!code) code = config_load_path(&b->config, path, &err);
    if (!code) config_check(&b->config, &err);
    return err.text;
}

static void loads(struct bench *b, const char *path)
{
    const char *error = load(b, path);
    if (*error) fail_msg("%s", error);
}

static void says(const char *text, const char *words)
{
    if (!strstr(text, words)) fail_msg("\"%s\" does not say \"%s\"", text, words);
}

static void forget_environment(void)
{
    static const char *const names[] = {"NODENAME", "NODE_PORT",   "NODE_IP_ADDRESS",
                                        "LOGS",     "MNESIA_BASE", "SERVER_ADDITIONAL_ERL_ARGS"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char name[64];
        snprintf(name, sizeof name, "RABBITMQ_%s", names[i]);
        unsetenv(name);
    }
}

/* --- how it was saved --- */

static void marks_and_wide_characters_are_read(void **state)
{
    struct bench *b = *state;
    static const char wide[] = "\xff\xfeh\0e\0a\0r\0t\0b\0e\0a\0t\0=\0"
                               "7\0\r\0\n\0c\0h\0a\0n\0n\0e\0l\0_\0m\0a\0x\0=\0"
                               "9";
    loads(b, put(b, "marked.conf", "\xef\xbb\xbfheartbeat = 5\r\nchannel_max = 8\r\n"));
    assert_int_equal(b->config.heartbeat, 5);
    assert_int_equal(b->config.warning_count, 0);
    loads(b, put_bytes(b, "wide.conf", wide, sizeof wide));
    assert_int_equal(b->config.heartbeat, 7);
    assert_int_equal(b->config.channel_max, 9);
    loads(b, put(b, "old.conf", "# one line?\rheartbeat = 11\r"));
    assert_int_equal(b->config.heartbeat, 11);
    loads(b, put(b, "latin.conf", "# Ger\xe4t\ncluster_name = M\xfcnchen\n"));
    assert_int_equal(b->config.warning_count, 1);
    says(b->config.warnings[0], "latin.conf:2: the value of cluster_name is not valid UTF-8");
}

/* --- rabbitmq-env.conf --- */

static void a_shell_reads_the_script_beside(void **state)
{
    struct bench *b = *state;
    put(b, "rabbitmq-env.conf",
        "# a comment\r\nbase=5600\r\nexport NODE_PORT=$((base + 80)) # behind\r\n"
        "if true; then RABBITMQ_NODE_IP_ADDRESS=\"127.0.0.1\"; fi\r\nNODENAME=hare\r\necho hello\r\n"
        "[ -f /nowhere ] && NODE_PORT=1\r\n");
    char path[160];
    snprintf(path, sizeof path, "%s", put(b, "rabbitmq.conf", "heartbeat = 5\n"));
    loads(b, path);
    assert_string_equal(b->config.listeners_tcp[0], "127.0.0.1:5680");
    assert_memory_equal(b->config.node_name, "hare@", 5);
    assert_true(strlen(b->config.node_name) > 5);
    forget_environment();
    setenv("RABBITMQ_NODE_PORT", "5699", 1); /* counts more than the script */
    loads(b, path);
    assert_string_equal(b->config.listeners_tcp[0], "127.0.0.1:5699");
    forget_environment();
    loads(b, b->folder); /* it is none of the folder's *.conf */
    assert_int_equal(b->config.warning_count, 0);
    assert_string_equal(b->config.listeners_tcp[0], "127.0.0.1:5680");
    forget_environment();
    put(b, "rabbitmq-env.conf", "NODE_PORT=5681\nexit\n");
    loads(b, path);
    assert_string_equal(b->config.listeners_tcp[0], "5681");
    forget_environment();
    put(b, "rabbitmq-env.conf", "nonsense\nNODE_IP_ADDRESS = 127.0.0.1\n");
    says(load(b, path), "rabbitmq-env.conf: NODE_IP_ADDRESS: a shell assignment must not have spaces around the =");
    forget_environment();
    put(b, "rabbitmq-env.conf", "NODE_PORT=5680\nif\n");
    says(load(b, path), "rabbitmq-env.conf: /bin/sh failed to run the file: ");
    forget_environment();
}

/* --- Erlang terms --- */

static void settings_of_advanced_config_count_more(void **state)
{
    struct bench *b = *state;
    struct config *c = &b->config;
    put(b, "advanced.config",
        "%% what rabbitmq.conf cannot say\n"
        "[{rabbit, [{tcp_listeners, []}, {ssl_listeners, [{\"::1\", 5671}, 5670]},\n"
        "   {ssl_options, [{certfile, \"/a.pem\"}, {versions, ['tlsv1.3']}, {verify, verify_peer},\n"
        "                  {fail_if_no_peer_cert, true}]},\n"
        "   {auth_backends, [rabbit_auth_backend_internal, {rabbit_auth_backend_http, "
        "[rabbit_auth_backend_internal]}]},\n"
        "   {loopback_users, [<<\"anna\">>]}, {default_permissions, [<<\"^a\">>, <<\"b\">>, <<>>]},\n"
        "   {vm_memory_high_watermark, {absolute, \"2GB\"}}, {disk_free_limit, {mem_relative, 1.5}},\n"
        "   {collect_statistics_interval, 10000}]},\n"
        " {rabbitmq_management, [{listener, [{port, 15699}, {ssl, true}, {ssl_opts, [{certfile, \"/b.pem\"}]}]}]}].\n");
    loads(b, put(b, "rabbitmq.conf",
                 "listeners.tcp.1 = 5672\nssl_options.versions.1 = tlsv1.2\n"
                 "ssl_options.versions.2 = tlsv1.3\nssl_options.cacertfile = /ca.pem\n"));
    assert_string_equal(c->listeners_tcp[0], "");
    assert_string_equal(c->listeners_tcp[1], "");
    assert_string_equal(c->listeners_ssl[1], "[::1]:5671");
    assert_string_equal(c->listeners_ssl[2], "5670");
    assert_string_equal(c->ssl.certfile, "/a.pem");
    assert_string_equal(c->ssl_options.versions[1], "tlsv1.3");
    assert_string_equal(c->ssl_options.versions[2], "");
    assert_true(c->ssl_options.fail_if_no_peer_cert);
    assert_string_equal(c->auth_backends[1], "rabbit_auth_backend_internal");
    assert_string_equal(c->auth_backends_authn[2], "rabbit_auth_backend_http");
    assert_string_equal(c->auth_backends_authz[2], "rabbit_auth_backend_internal");
    assert_false(c->loopback_users_guest);
    assert_string_equal(c->loopback_users_more[0].name, "loopback_users.anna");
    assert_string_equal(c->default_configure, "^a");
    assert_string_equal(c->default_read, "");
    assert_int_equal(c->memory_high_watermark, 2000000000);
    assert_true(c->disk_free_relative > 1.4);
    assert_int_equal(c->management_ssl_port, 15699);
    assert_string_equal(c->management_ssl.certfile, "/b.pem");
    assert_string_equal(c->management_tcp, "");
    assert_int_equal(c->warning_count, 1);
    says(c->warnings[0], "advanced.config:8: collect_statistics_interval has no effect");
}

static void what_no_line_can_say_is_told_by_name(void **state)
{
    struct bench *b = *state;
    const char *path = put(b, "older.config",
                           "[\n {rabbit, [{lazy_thing, {a, b, c}},\n  {heartbeat, 9}]},\n"
                           " {kernel, [{net_ticktime, 60}]}\n].\n");
    loads(b, path);
    assert_int_equal(b->config.heartbeat, 9);
    assert_int_equal(b->config.warning_count, 2);
    says(b->config.warnings[0], "older.config:2: lazy_thing is ignored");
    says(b->config.warnings[1], "older.config:4: net_ticktime has no effect");
    path = put(b, "older.config", "[{rabbit,\n [{ssl_options, [{verify_fun, {f, []}}]}]}].\n");
    says(load(b, path), "older.config:2: ssl_options.verify_fun is not supported in this form");
    path = put(b, "older.config", "[{rabbit, [\n  {heartbeat, 9}\n  {channel_max, 1}]}].\n");
    says(load(b, path), "older.config:3: expected , or ]: is a comma missing?");
    path = put(b, "older.config", "[{rabbit, [{heartbeat, 9}]}]\n");
    says(load(b, path), "expected a full stop at the end");
    path = put(b, "older.config", "[{rabbit, [{heartbeat, soon}]}].\n");
    says(load(b, path), "older.config:1: heartbeat = soon: expected an integer");
}

static void settings_handed_to_erlang_count(void **state)
{
    struct bench *b = *state;
    static const char variable[] = "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS";
    const char *path = put(b, "rabbitmq.conf", "channel_max = 9\n");
    setenv(variable,
           "+S 2:2 -rabbit consumer_timeout 3600000 loopback_users [] heartbeat false -rabbitmq_management "
           "load_definitions \"/d.json\" -rabbit log [{console, [{level, debug}]}] log_levels [{connection,error}] "
           "-kernel inet_dist_listen_min 25999",
           1);
    loads(b, path);
    assert_int_equal(b->config.consumer_timeout_ms, 3600000);
    assert_int_equal(b->config.heartbeat, 0);
    assert_false(b->config.loopback_users_guest);
    assert_string_equal(b->config.load_definitions, "/d.json");
    assert_string_equal(b->config.log.console_level, "debug");
    assert_string_equal(b->config.log.category_levels[1], "error");
    assert_int_equal(b->config.formation_port, 25999);
    assert_int_equal(b->config.warning_count, 1);
    says(b->config.warnings[0], "options for the Erlang runtime have no effect");
    setenv(variable, "-rabbitmq_management load_definitions /plain.json", 1);
    loads(b, path);
    assert_string_equal(b->config.load_definitions, "/plain.json");
    setenv(variable, "-rabbit ssl_options [{verify_fun,{f,[]}}]", 1);
    says(load(b, path), "ssl_options.verify_fun is not supported in this form");
    char long_value[1200] = "-rabbit cluster_name ";
    memset(long_value + strlen(long_value), 'x', 1100);
    setenv(variable, long_value, 1);
    says(load(b, path), "a value is longer than 1023 bytes");
    setenv(variable, "-proto_dist inet_tls", 1);
    loads(b, path); /* alone there is nobody to talk to */
    says(load(b, put(b, "rabbitmq.conf", "cluster.listen = 25672\n")),
         "requests TLS between nodes, but no certificate");
    forget_environment();
}

static void files_of_configuration_managers_are_read(void **state)
{
    struct bench *b = *state;
    loads(b, put(b, "older.config",
                 "[{rabbit, [{tcp_listen_options, [binary, {packet, raw}, {backlog, 99}, {linger, {true, 3}}]},\n"
                 "  {ssl_options, [{ciphers, [\"AES256-SHA\", {ecdhe_rsa,aes_256_gcm,null,sha384},\n"
                 "     {rsa,aes_128_cbc,sha}, {ecdh_ecdsa,aes_128_cbc,sha256}]}]}]},\n"
                 " {rabbitmq_management_agent, [{force_fine_statistics, true}]}]."));
    assert_int_equal(b->config.tcp_backlog, 99);
    assert_true(b->config.tcp_linger);
    assert_int_equal(b->config.tcp_linger_s, 3);
    assert_string_equal(b->config.ssl_options.ciphers[1], "AES256-SHA");
    assert_string_equal(b->config.ssl_options.ciphers[2], "ECDHE-RSA-AES256-GCM-SHA384");
    assert_string_equal(b->config.ssl_options.ciphers[3], "AES128-SHA");
    assert_string_equal(b->config.ssl_options.ciphers[4], "ECDH-ECDSA-AES128-SHA256");
}

static void what_erlang_files_say_of_doors_and_secrets_counts(void **state)
{
    struct bench *b = *state;
    char text[400], conf[160];
    snprintf(conf, sizeof conf, "%s", put(b, "rabbitmq.conf", ""));
    snprintf(text, sizeof text,
             "[{kernel, [{inet_dist_use_interface, {10,210,0,20}}, {inet_dist_listen_min, 25000}, "
             "{inet_dist_listen_max, 25000}]},\n {rabbit, [{config_entry_decoder, [{passphrase, {file, \"%s\"}}]}]}].",
             put(b, "words", "open sesame\r\nmore"));
    put(b, "advanced.config", text);
    loads(b, conf);
    assert_string_equal(b->config.formation_interface, "10.210.0.20");
    assert_int_equal(b->config.formation_port, 25000);
    assert_string_equal(b->config.decoder_passphrase, "open sesame");
    put(b, "advanced.config", "[{rabbit, [{config_entry_decoder, [{passphrase, {file, \"/nowhere\"}}]}]}].");
    says(load(b, conf), "advanced.config:1: config_entry_decoder.passphrase: open /nowhere: No such file");
    put(b, "advanced.config", "[{kernel, [{inet_dist_use_interface, {1,2,3}}]}].");
    says(load(b, conf), "inet_dist_use_interface");
}

static void secrets_of_containers_lie_in_files(void **state)
{
    struct bench *b = *state;
    char conf[160];
    snprintf(conf, sizeof conf, "%s", put(b, "rabbitmq.conf", ""));
    setenv("RABBITMQ_DEFAULT_USER_FILE", put(b, "user", "anna\n"), 1);
    setenv("RABBITMQ_DEFAULT_PASS_FILE", put(b, "pass", "\xef\xbb\xbfopen#sesame\r\n"), 1);
    loads(b, conf);
    assert_string_equal(b->config.default_user, "anna");
    assert_string_equal(b->config.default_pass, "open#sesame");
    setenv("RABBITMQ_DEFAULT_PASS_FILE", "/nowhere", 1);
    says(load(b, conf), "RABBITMQ_DEFAULT_PASS_FILE: open /nowhere: No such file");
    unsetenv("RABBITMQ_DEFAULT_PASS_FILE");
    unsetenv("RABBITMQ_DEFAULT_USER_FILE");
    setenv("RABBITMQ_SSL_SERVICE_PORT", "5671", 1); /* Kubernetes tells of a service called rabbitmq-ssl */
    loads(b, conf);
    unsetenv("RABBITMQ_SSL_SERVICE_PORT");
    setenv("RABBITMQ_SSL_CERTFILE", "/cert.pem", 1);
    says(load(b, conf), "RABBITMQ_SSL_CERTFILE is not supported; set the corresponding ssl_options.* key");
    unsetenv("RABBITMQ_SSL_CERTFILE");
}

/* --- values --- */

static void members_may_be_numbered_from_0_or_called_by_words(void **state)
{
    struct bench *b = *state;
    static const char *const lists[] = {"0 = rabbit@one|1 = rabbit@Two|2 = rabbit@three",
                                        "b = rabbit@two|a = rabbit@one|c = rabbit@three"};
    for (size_t i = 0; i < 2; i++) {
        char text[400], *at = text;
        at += sprintf(at, "node.name = RABBIT@two\ncluster.secret = sixteen bytes or more\n");
        for (const char *line = lists[i]; line; line = strchr(line, '|') ? strchr(line, '|') + 1 : NULL)
            at += sprintf(at, "cluster_formation.classic_config.nodes.%.*s\n", (int)strcspn(line, "|"), line);
        loads(b, put(b, "list.conf", text));
        assert_int_equal(b->config.node_id, 2);
        assert_string_equal(b->config.cluster_peers[1], "one:25672");
        assert_string_equal(b->config.cluster_peers[3], "three:25672");
    }
    says(load(b, put(b, "list.conf", "cluster_formation.classic_config.nodes.64 = rabbit@one\n")),
         "list.conf:1: cluster_formation.classic_config.nodes.64");
}

static void sizes_and_watermarks_are_understood(void **state)
{
    struct bench *b = *state;
    loads(b, put(b, "a.conf",
                 "disk_free_limit.absolute = 75mb\nwal.size = 1gib\nwal.file_size = 2 mIb\n"
                 "vm_memory_high_watermark.relative = 0.3\nvm_memory_high_watermark.absolute = 1GB\n"));
    assert_int_equal(b->config.disk_free_limit, 75000000);
    assert_int_equal(b->config.wal_size, 1 << 30);
    assert_int_equal(b->config.wal_file_size, 2 << 20);
    assert_int_equal(b->config.memory_high_watermark, 0); /* the share counts */
    assert_int_equal(config_set(&b->config, "vm_memory_high_watermark.absolute = 1GB", NULL), 0);
    assert_int_equal(config_check(&b->config, NULL), 0);
    assert_int_equal(b->config.memory_high_watermark, 1000000000); /* said later */
    says(load(b, put(b, "a.conf", "wal.size = 1 mbb\n")), "expected an integer");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(marks_and_wide_characters_are_read, fresh, drop),
        cmocka_unit_test_setup_teardown(a_shell_reads_the_script_beside, fresh, drop),
        cmocka_unit_test_setup_teardown(settings_of_advanced_config_count_more, fresh, drop),
        cmocka_unit_test_setup_teardown(what_no_line_can_say_is_told_by_name, fresh, drop),
        cmocka_unit_test_setup_teardown(settings_handed_to_erlang_count, fresh, drop),
        cmocka_unit_test_setup_teardown(what_erlang_files_say_of_doors_and_secrets_counts, fresh, drop),
        cmocka_unit_test_setup_teardown(secrets_of_containers_lie_in_files, fresh, drop),
        cmocka_unit_test_setup_teardown(files_of_configuration_managers_are_read, fresh, drop),
        cmocka_unit_test_setup_teardown(members_may_be_numbered_from_0_or_called_by_words, fresh, drop),
        cmocka_unit_test_setup_teardown(sizes_and_watermarks_are_understood, fresh, drop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
