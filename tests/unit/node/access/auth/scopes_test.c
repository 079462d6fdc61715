#include "node/access/auth/scopes.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void patterns_are_wildcards_with_percent_encoding(void **state)
{
    static const struct {
        const char *grant, *vhost, *name;
        bool allowed;
    } cases[] = {
        {"read:*/*", "/", "q", true},
        {"write:*/* configure:*/*", "/", "q", false},
        {"read:%2f/q", "/", "q", true},
        {"read:*/q", "/", "q2", false},
        {"read:*/q.", "/", "q2", false},
        {"read:*/*ab", "/", "abab", true},
        {"read:*/a*b*c", "/", "acb", false},
        {"read:*/a**", "/", "a", true},
        {"read:*/a%2A", "/", "ab", false},
        {"read:*/a%2A", "/", "a*", true},
        {"read:*/a+b", "/", "a b", true},
        {"read:*/a%2", "/", "a%2", false},
        {"read:*/{vhost}-*", "v", "v-1", true},
        {"read:*/{vhost}-*", "*", "v-1", false},
        {"read:*/amq.default", "/", "", true},
        {"read:*/", "/", "", false},
        {"read:* read:*/*/*/*", "/", "q", false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        if (scopes_allow(slice_str(cases[i].grant), AUTH_READ, slice_str(cases[i].vhost), slice_str(cases[i].name)) !=
            cases[i].allowed)
            fail_msg("%s on '%s'", cases[i].grant, cases[i].name);
}

static void claims_become_a_grant(void **state)
{
    static const struct {
        const char *claims, *grant;
        size_t ignored;
    } cases[] = {
        {"{\"scope\": \"openid w.write:a/b  w.read:a/b w.read:a/b\"}", "read:a/b write:a/b", 1},
        {"{\"scope\": [\"w.read:a/b tag:administrator\", 5]}", "read:a/b%20tag:administrator", 0},
        {"{\"scope\": [\"w.tag:x administrator\", \"w.tag:x,administrator\", \"w.tag:\"]}", "", 3},
        {"{\"scope\": \"w.read:{vhost}/{sub}\", \"sub\": \"*/ {vhost}\"}", "read:{vhost}/%2A%2F%20%7Bvhost%7D", 0},
        {"{\"scope\": \"w.read:a/{none}* w.read:a/{ w.read:a/%\"}", "", 3},
        {"{\"a\": [{\"b\": \"boss\"}, {\"b\": {\"w\": [\"read:a/b\"]}}]}", "read:a/b tag:monitoring", 0},
        {"{\"https://example.com/roles\": [\"boss\"]}", "tag:monitoring", 0},
    };
    static const struct oauth2_settings settings = {.resource_server_id = "w",
                                                    .additional_scopes_key = "a.b https://example.com/roles",
                                                    .aliases = {{{"boss", "w.tag:monitoring"}}, 1}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf grant = {0};
        json_t *claims = json_loads(cases[i].claims, 0, NULL), *ignored = json_object();
        assert_true(scopes_of_claims(&settings, claims, &grant, ignored));
        buf_put_u8(&grant, 0);
        assert_string_equal(grant.data, cases[i].grant);
        assert_int_equal(json_object_size(ignored), cases[i].ignored);
        buf_close(&grant);
        json_decref(claims);
        json_decref(ignored);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(patterns_are_wildcards_with_percent_encoding),
        cmocka_unit_test(claims_become_a_grant),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
