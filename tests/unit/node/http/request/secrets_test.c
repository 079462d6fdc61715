#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/http/request/secrets.h"

static void hides(const char *value, const char *shown)
{
    json_t *json = json_loads(value, JSON_DECODE_ANY, NULL), *hidden = secrets_hide(json);
    char *text = json_dumps(hidden, JSON_COMPACT | JSON_ENCODE_ANY);
    assert_string_equal(text, shown);
    free(text);
    json_decref(hidden);
    json_decref(json);
}

static void passwords_of_addresses_are_hidden(void **state)
{
    (void)state;
    hides("\"amqp://ann:pw@host:5672/%2F?heartbeat=5\"", "\"amqp://ann:***@host:5672/%2F?heartbeat=5\"");
    hides("\"amqp://ann:p@w@host\"", "\"amqp://ann:***@host\"");
    hides("\"amqps://host?verify=verify_none&password=key&depth=1\"",
          "\"amqps://host?verify=verify_none&password=***&depth=1\"");
    hides("{\"uri\":[\"amqp://a:b@c\",\"amqp://\"],\"max-hops\":2}",
          "{\"uri\":[\"amqp://a:***@c\",\"amqp://\"],\"max-hops\":2}");
}

static void the_rest_is_left_alone(void **state)
{
    (void)state;
    static const char *const kept[] = {
        "\"amqp://\"", "\"amqp://ann@host/v\"", "\"amqp://[::1]:5672/a@b\"", "\"a:b@c\"", "\"\"", "null", "7"};
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) hides(kept[i], kept[i]);
}

static bool restores(const char *value, const char *stored, const char *wanted)
{
    json_t *json = json_loads(value, 0, NULL), *old = stored ? json_loads(stored, 0, NULL) : NULL;
    bool whole = secrets_restore(json, old);
    char *text = json_dumps(json, JSON_COMPACT);
    if (whole) assert_string_equal(text, wanted);
    free(text);
    json_decref(json);
    json_decref(old);
    return whole;
}

static void what_was_listed_may_be_written_back(void **state)
{
    (void)state;
    static const char stored[] = "{\"uri\":[\"amqp://a:b@c\",\"amqp://a:d@e\"]}";
    assert_true(
        restores("{\"uri\":[\"amqp://a:***@e\"],\"expires\":1}", stored, "{\"uri\":[\"amqp://a:d@e\"],\"expires\":1}"));
    assert_true(restores("{\"uri\":\"amqp://x:new@e\"}", stored, "{\"uri\":\"amqp://x:new@e\"}"));
    assert_false(restores("{\"uri\":\"amqp://a:***@elsewhere\"}", stored, NULL));
    assert_false(restores("{\"uri\":\"amqp://a:***@c\"}", NULL, NULL));

    static const char alike[] = "{\"src\":\"amqp://a:b@north/v@corp\",\"dest\":\"amqp://a:c@south/v@corp\"}";
    assert_true(restores("{\"src\":\"amqp://a:***@corp\",\"dest\":\"amqp://a:***@corp\"}", alike, alike));
    assert_false(restores("{\"other\":\"amqp://a:***@corp\"}", alike, NULL));

    static const char set[] =
        "[{\"upstream\":\"x\",\"uri\":\"amqp://a:b@c\"},{\"upstream\":\"y\",\"uri\":\"amqp://a:d@c\"}]";
    assert_true(restores(
        "[{\"upstream\":\"x\",\"uri\":\"amqp://a:***@c\"},{\"upstream\":\"y\",\"uri\":\"amqp://a:***@c\"}]", set, set));
    assert_false(
        restores("[{\"upstream\":\"y\",\"uri\":\"amqp://a:***@c\"},{\"upstream\":\"x\",\"uri\":\"amqp://a:***@c\"}]",
                 set, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(passwords_of_addresses_are_hidden),
        cmocka_unit_test(the_rest_is_left_alone),
        cmocka_unit_test(what_was_listed_may_be_written_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
