// room: router
/* Rates, factors and lists of delays, as strings and as arrays. What is accepted is within its range. */
#include "router/setting_syntax.h"

static void check(const struct setting_row *row, struct table_value value)
{
    struct parsed_setting parsed;
    if (!setting_parse_argument(row, &value, &parsed)) CHECK(parsed.error[0]);
    else if (row->type == VALUE_RATE) CHECK(parsed.number > 0 && parsed.number <= DELIVERY_RATE_MAX);
    else if (row->type == VALUE_FACTOR) CHECK(parsed.number >= FACTOR_ONE && parsed.number <= FACTOR_MAX);
    else CHECK(parsed.delays.count > 0 && parsed.delays.count <= RETRY_DELAYS_MAX);
    for (uint32_t i = 0; i < parsed.delays.count; i++) CHECK(parsed.delays.ms[i] <= RETRY_LISTED_MS_MAX);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    FOR_SETTINGS(row) {
        if (!setting_has_syntax(row)) continue;
        check(row, (struct table_value){.type = 'S', .bytes = slice_of(data, size)});
        check(row, (struct table_value){.type = 'A', .bytes = slice_of(data, size)});
    }
    return 0;
}
