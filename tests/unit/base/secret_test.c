/* Log lines and errors hide secrets without their authors' help. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/log_format.h"
#include "base/secret.h"

enum { LINE_SIZE = 256 };

static void errors_hide_the_passwords_of_all_uris(void **state)
{
    static const char *const cases[][2] = {
        {"http://ann:secret@host/a and amqp://bob:se/cr@et@host", "http://ann:***@host/a and amqp://bob:***@host"},
        {"amqp://ann:two \"words@host: refused", "amqp://ann:***@host: refused"},
        {"https://host/user?username=ann&password=secret failed", "https://host/user?username=ann&password=*** failed"},
        {"http://host:80/ refused rabbit@host", "http://host:80/ refused rabbit@host"},
        {"use the form http://HOST:PORT", "use the form http://HOST:PORT"},
        {"://", "://"},
    };
    struct err err;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        err_set(&err, ERR_IO, "%s", cases[i][0]);
        assert_string_equal(err.text, cases[i][1]);
    }
    err_wrap(&err, "%s", "http://ann:secret@host");
    assert_string_equal(err.text, "http://ann:***@host: ://");
}

static void a_password_is_hidden_before_the_text_is_cut(void **state)
{
    struct err err;
    char line[24];
    (void)state;
    err_set(&err, ERR_IO, "amqp://ann:%0*d@host", 2 * ERR_TEXT_SIZE, 0);
    assert_string_equal(err.text, "amqp://ann:***@host");
    log_format(line, sizeof line, "u=%s", "amqp://ann:a-very-long-password@h");
    assert_string_equal(line, "u=amqp://ann:***@h");
}

static void a_chosen_name_cannot_hide_other_fields(void **state)
{
    char fields[LINE_SIZE];
    char line[LINE_SIZE];
    (void)state;
    log_format(fields, sizeof fields, "queue=%s name=\"%s\" user=%s", "a://b:c", "a://b?password=\" x=", "ann@shop");
    log_format(line, sizeof line, "audit %s", fields);
    assert_string_equal(line, "audit queue=a://b:c name=\"a://b?password=*** x=\" user=ann@shop");
}

static void settings_are_recognised_by_name_or_value(void **state)
{
    (void)state;
    assert_string_equal(secret_shown("default_pass", "secret"), SECRET_HIDDEN);
    assert_string_equal(secret_shown("ssl_options.key.RSAPrivateKey", "secret"), SECRET_HIDDEN);
    assert_string_equal(secret_shown("auth_http.user_path", "https://host/?key=secret"), SECRET_HIDDEN);
    assert_string_equal(secret_shown("auth_http.user_path", "https://host/"), "https://host/");
    assert_string_equal(secret_shown("cluster.secret_file", "/etc/secret"), "/etc/secret");
    assert_string_equal(secret_shown("default_pass", ""), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(errors_hide_the_passwords_of_all_uris),
        cmocka_unit_test(a_password_is_hidden_before_the_text_is_cut),
        cmocka_unit_test(a_chosen_name_cannot_hide_other_fields),
        cmocka_unit_test(settings_are_recognised_by_name_or_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
