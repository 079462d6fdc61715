#include "router/queue_arguments.h"

#include <stdio.h>

#include "base/field_table.h"
#include "router/setting_syntax.h"

const char *const queue_pause_names[] = {"", "deliveries", "publishes", "both", NULL};

static bool refuse(struct topology_result *result, const char *key, const char *why)
{
    if (!result) return false;
    result->reply_code = 406;
    snprintf(result->text, sizeof result->text, "PRECONDITION_FAILED - invalid arg '%s': %s", key, why);
    return false;
}

bool queue_arguments_of_log(struct slice t)
{
    struct table_value v;
    return table_find(t, slice_str("x-queue-type"), &v) && v.type == 'S' && slice_is(v.bytes, "stream");
}

bool queue_age_parse(struct slice text, int64_t *ms)
{
    static const struct {
        char unit;
        int64_t ms;
    } units[] = {{'s', 1000},     {'m', 60000},          {'h', 3600000},
                 {'D', 86400000}, {'M', 30 * 86400000L}, {'Y', 365 * 86400000L}};
    int64_t number = 0;
    size_t unit = 0;
    for (size_t i = 0; i + 1 < text.size; i++) {
        if (text.data[i] < '0' || text.data[i] > '9') return false;
        if (number < QUEUE_TIME_MS_MAX) number = number * 10 + text.data[i] - '0';
    }
    while (text.size && unit < 6 && units[unit].unit != text.data[text.size - 1]) unit++;
    if (!number || unit == 6) return false;
    *ms = number > QUEUE_TIME_MS_MAX / units[unit].ms ? QUEUE_TIME_MS_MAX : number * units[unit].ms;
    return true;
}

/* This function and the next two return NULL, or the reason why the value cannot be used. */
static const char *read_number(const struct setting_row *row, const struct table_value *v, int64_t *number)
{
    bool checks_range = row->recheck != RECHECK_TYPE;
    if (!table_value_is_integer(v)) return "not an integer";
    *number = v->integer < 0 ? QUEUE_NO_LIMIT : v->integer;
    if (*number < 0 && row->min >= 0) return "negative";
    if (*number < row->min && checks_range) return "zero";
    return *number > row->max && (checks_range || row->type == VALUE_DURATION) ? "too large" : NULL;
}

static const char *read_text(const struct setting_row *row, const struct table_value *v, int64_t *number)
{
    if (v->type != 'S') return "not a string";
    if (row->type == VALUE_AGE) return queue_age_parse(v->bytes, number) ? NULL : "invalid_max_age";
    if (row->type != VALUE_CHOICE) return (int64_t)v->bytes.size < row->min ? "too short" : NULL;
    *number = setting_find_choice(row, v->bytes);
    return *number < 0 ? "invalid value" : NULL;
}

static const char *read_value(const struct setting_row *row, const struct table_value *v, int64_t *number)
{
    if (setting_is_number(row)) return read_number(row, v, number);
    if (row->type != VALUE_BOOLEAN) return read_text(row, v, number);
    if (v->type != 't') return "not a boolean";
    *number = v->integer != 0;
    return NULL;
}

static bool find_argument(struct slice arguments, const struct setting_row *row, bool is_stream, struct table_value *v)
{
    if (!row->argument || (setting_is_for_streams_only(row) && !is_stream)) return false;
    if (row->switch_name && !table_find(arguments, slice_str(row->switch_name), v)) return false;
    return table_find(arguments, slice_str(row->argument), v);
}

bool queue_arguments_decode(struct slice arguments, struct queue_settings *out, struct topology_result *result)
{
    *out = (struct queue_settings){.is_log = queue_arguments_of_log(arguments)};
    FOR_SETTINGS(row) setting_set(row, out, QUEUE_NO_LIMIT, (struct slice){0});
    out->trace = (struct trace_settings){0};
    if (!arguments.size) return true;
    FOR_SETTINGS(row) {
        struct table_value v = {0};
        int64_t number = 0;
        if (!find_argument(arguments, row, out->is_log, &v)) continue;
        if (setting_has_syntax(row)) {
            struct parsed_setting parsed;
            if (setting_parse_argument(row, &v, &parsed)) setting_set_parsed(row, out, &parsed);
            continue;
        }
        const char *why = read_value(row, &v, &number);
        if (!why) setting_set(row, out, number, v.bytes.data ? v.bytes : slice_str(""));
        else if (row->recheck != RECHECK_NOTHING) return refuse(result, row->argument, why);
    }
    out->has_dead_letter_exchange = out->dead_letter_exchange.data != NULL;
    if (out->dead_letter_routing_key.data && !out->has_dead_letter_exchange)
        return refuse(result, "x-dead-letter-routing-key", "x-dead-letter-exchange is not set");
    return true;
}
