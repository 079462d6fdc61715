/* Rates, factors and lists of delays, as policies give them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "router/policy.h"
#include "router/setting_syntax.h"

static struct parsed_setting parse(const char *key, const char *json, const char *error)
{
    struct parsed_setting parsed;
    json_t *value = json_of(slice_str(json), NULL);
    assert_int_equal(setting_parse_json(setting_of_key(key), value, &parsed), !*error);
    assert_string_equal(parsed.error, error);
    json_decref(value);
    return parsed;
}

static void valid_values_are_exact(void **state)
{
    (void)state;
    assert_int_equal(parse("delivery-rate", "100000", "").number, INT64_C(8640000000));
    assert_int_equal(parse("delivery-rate", "0.083333", "").number, 7200);
    assert_int_equal(parse("delivery-rate", "\" 5 / m \"", "").number, 7200);
    assert_int_equal(parse("delayed-retry-multiplier", "1.1", "").number, 1100);
    struct retry_delays expected = {3, {250, 1500, 300000}};
    struct retry_delays text = parse("delayed-retry-delays", "\"250ms, 1.5s,5m\"", "").delays;
    struct retry_delays array = parse("delayed-retry-delays", "[250, 1500, \"5m\"]", "").delays;
    assert_memory_equal(&text, &expected, sizeof expected);
    assert_memory_equal(&array, &expected, sizeof expected);
}

static void errors_have_a_position(void **state)
{
    (void)state;
    parse("delivery-rate", "0", "expected a rate from 1/d to 1000000/s at position 1");
    parse("delivery-rate", "1e300", "expected a rate from 1/d to 1000000/s at position 1");
    parse("delivery-rate", "\"5/w\"", "expected s, m, h or d at position 3");
    parse("delivery-rate", "\"5/month\"", "expected the end of the value at position 4");
    parse("delayed-retry-multiplier", "0.5", "expected a number from 1 to 1000 at position 1");
    parse("delayed-retry-delays", "[]", "expected a positive number at position 1");
    parse("delayed-retry-delays", "[1, -2]", "expected a positive number in item 2");
    parse("delayed-retry-delays", "\"1s, 31d\"", "expected a delay of at most 30 days at position 5");
    parse("delayed-retry-delays", "[1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1,1]",
          "expected at most 20 delays, but found another in item 21");
}

static void the_lower_rate_of_two_policies_applies(void **state)
{
    (void)state;
    const char *key = "delivery-rate";
    json_t *low = json_pack("{s:s}", key, "100/m"), *high = json_pack("{s:i}", key, 2);
    struct policy_match matches[] = {{NULL, NULL, low, high}, {NULL, NULL, high, low}};
    for (size_t i = 0; i < 2; i++) assert_ptr_equal(policy_key_value(&matches[i], key), json_object_get(low, key));
    json_decref(low);
    json_decref(high);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(valid_values_are_exact),
        cmocka_unit_test(errors_have_a_position),
        cmocka_unit_test(the_lower_rate_of_two_policies_applies),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
