/* No piece of a password is shown, however it was written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/uri_secrets.h"

static void passwords_are_hidden(void **state)
{
    static const char *const cases[][2] = {
        {"", ""},
        {"no:uri@all", "no:uri@all"},
        {"amqp://", "amqp://"},
        {"amqp://host:5672/v", "amqp://host:5672/v"},
        {"amqp://ann@host:5672/v", "amqp://ann@host:5672/v"},
        {"amqp://ann:secret@host:5672/v", "amqp://ann:***@host:5672/v"},
        {"amqp://ann:se@cret@host", "amqp://ann:***@host"},
        {"amqp://ann:se/cret@host/v", "amqp://ann:***@host/v"},
        {"amqp://ann:s@e/c?r#e:t@host", "amqp://ann:***@host"},
        {"amqps://host:1?keyfile=k&password=se@cret&depth=1", "amqps://host:***@***&depth=1"},
        {"amqps://host:1?keyfile=k&password=secret&depth=1", "amqps://host:1?keyfile=k&password=***&depth=1"},
        {"amqps://host?password=s:e@cret&depth=1", "amqps://host?password=***@***&depth=1"},
        {"amqps://host?PassWord=secret", "amqps://host?PassWord=***"},
        {"amqp://ann:12?password=34@host", "amqp://ann:***@***"},
        {"amqp://ann:s@e?password=c&r@host", "amqp://ann:***@host"},
        {"https://host/user?api_key=secret&keyfile=k&X-Amz-Signature=secret", "https://host/user?api_key=***&keyfile=k&X-Amz-Signature=***"},
        {"amqp://[ann]:secret@host", "amqp://[ann]:***@host"},
        {"amqp://ann:secret@[::1]:5672", "amqp://ann:***@[::1]:5672"},
        {"amqp://[::1]:5672/a@b", "amqp://[::1]:5672/a@b"},
        {"amqp://[ann]:se/cret@host", "amqp://[ann]:***@host"},
        {"amqps://ann:secret@host?password=secret", "amqps://ann:***@host?password=***"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf shown = {0};
        uri_hide_secrets(&shown, slice_str(cases[i][0]));
        buf_put_u8(&shown, 0);
        assert_string_equal((const char *)shown.data, cases[i][1]);
        buf_close(&shown);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(passwords_are_hidden)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
