/* Parses the settings that have a syntax of their own: rates such as "5/m", factors such as 1.5, and lists of delays
 * such as "1s, 30s, 5m". Arguments and policies accept the same values.
 *
 * Pure; any thread. */
#ifndef WARREN_ROUTER_SETTING_SYNTAX_H
#define WARREN_ROUTER_SETTING_SYNTAX_H

#include "base/field_table.h"
#include "router/json.h"
#include "router/setting_table.h"

enum { SETTING_ERROR_SIZE = 128 };

struct parsed_setting {
    int64_t number; /* a rate or a factor, in the unit of its field */
    struct retry_delays delays;
    char error[SETTING_ERROR_SIZE]; /* what is wrong, and where; it has no part of the value */
};

/* Parse the value of a row for which setting_has_syntax() is true. They return false if it is invalid. */
bool setting_parse_argument(const struct setting_row *row, const struct table_value *value, struct parsed_setting *out);
bool setting_parse_json(const struct setting_row *row, const json_t *value, struct parsed_setting *out);

/* Sets the row's field to a valid value. */
void setting_set_parsed(const struct setting_row *row, struct queue_settings *settings,
                        const struct parsed_setting *parsed);

#endif
