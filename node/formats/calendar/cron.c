#include "node/formats/calendar/cron.h"

#include <ctype.h>
#include <time.h>

#include "base/split.h"

/* A 29th of February falls on a given weekday at least every 40 years. */
#define HORIZON_S (INT64_C(41) * 366 * SECONDS_PER_DAY)

static const struct field {
    const char *name;
    int min, max;
    const char *words; /* three letters for each value from `min` on */
} fields[CRON_FIELDS] = {{"second", 0, 59, ""},
                         {"minute", 0, 59, ""},
                         {"hour", 0, 23, ""},
                         {"day of the month", 1, 31, ""},
                         {"month", 1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
                         {"day of the week", 0, 7, "sunmontuewedthufrisat"}};

/* --- searching --- */

static bool has(const struct cron *cron, enum cron_field field, int value)
{
    return cron->values[field] >> value & 1;
}

static bool has_day(const struct cron *cron, const struct tm *date)
{
    bool day = has(cron, CRON_DAY, date->tm_mday), weekday = has(cron, CRON_WEEKDAY, date->tm_wday);
    return cron->is_wildcard[CRON_DAY] || cron->is_wildcard[CRON_WEEKDAY] ? day && weekday : day || weekday;
}

/* Returns the first match at or after `from_s` on a clock that never changes, or 0. */
static int64_t next_local(const struct cron *cron, int64_t from_s)
{
    struct tm t;
    for (time_t at = from_s; at < from_s + HORIZON_S && gmtime_r(&at, &t);) {
        if (!has(cron, CRON_MONTH, t.tm_mon + 1)) at = timegm(&(struct tm){.tm_year = t.tm_year, .tm_mon = t.tm_mon + 1, .tm_mday = 1});
        else if (!has_day(cron, &t)) at += SECONDS_PER_DAY - (t.tm_hour * SECONDS_PER_HOUR) - (t.tm_min * 60) - t.tm_sec;
        else if (!has(cron, CRON_HOUR, t.tm_hour)) at += SECONDS_PER_HOUR - (t.tm_min * 60) - t.tm_sec;
        else if (!has(cron, CRON_MINUTE, t.tm_min)) at += 60 - t.tm_sec;
        else if (!has(cron, CRON_SECOND, t.tm_sec)) at++;
        else return at;
    }
    return 0;
}

int64_t cron_next(const struct cron *cron, const struct time_zone *zone, int64_t after_s)
{
    for (int64_t from_s = after_s + 1; from_s < after_s + HORIZON_S;) {
        struct zone_period period = time_zone_period(zone, from_s);
        int64_t local_s = from_s + period.offset_s;
        if (!cron->is_wildcard[CRON_HOUR] && from_s < period.start_s + SECONDS_PER_DAY) {
            int64_t reached_s = period.start_s + time_zone_period(zone, period.start_s - 1).offset_s; /* by the old clock */
            if (from_s == period.start_s || local_s < reached_s) local_s = reached_s;
        }
        local_s = next_local(cron, local_s);
        if (!local_s) return 0;
        if (local_s - period.offset_s < period.end_s) return local_s - period.offset_s < from_s ? from_s : local_s - period.offset_s;
        from_s = period.end_s;
    }
    return 0;
}

/* --- parsing --- */

/* Returns -1 if the text is no value of the field. */
static int read_value(const struct field *field, struct slice text)
{
    for (size_t i = 0; text.size == 3 && field->words[3 * i]; i++)
        if (!strncasecmp((const char *)text.data, &field->words[3 * i], 3)) return field->min + (int)i;
    int value = (int)split_number(text, field->max);
    return value < field->min ? -1 : value;
}

/* Reads a wildcard, a value or a range, each with an optional step. A value with a step begins a range up to the maximum. */
static bool read_item(const struct field *field, struct slice item, uint64_t *values)
{
    struct slice range = split_next(&item, '/');
    int step = item.data ? (int)split_number(item, field->max + 1) : 1, first = field->min, last = field->max;
    if (!slice_is(range, "*") && !slice_is(range, "?")) {
        first = read_value(field, split_next(&range, '-'));
        if (range.data) last = read_value(field, range);
        else if (!item.data) last = first;
        if (field == &fields[CRON_WEEKDAY] && first > 0 && !last) last = 7; /* as in sat-sun */
    }
    if (step < 1 || first < 0 || last < first) return false;
    for (int value = first; value <= last; value += step) *values |= UINT64_C(1) << value;
    return true;
}

static bool read_field(struct cron *cron, enum cron_field index, struct slice text, struct err *err)
{
    const struct field *field = &fields[index];
    cron->is_wildcard[index] = text.data[0] == '*' || text.data[0] == '?';
    for (struct slice rest = text; rest.data;) {
        if (read_item(field, split_next(&rest, ','), &cron->values[index])) continue;
        err_set(err, ERR_INVALID, "the %s in the cron expression must be *, or values and rising ranges from %d to %d, with optional steps",
                field->name, field->min, field->max);
        return false;
    }
    return true;
}

static struct slice take_word(struct slice *text)
{
    size_t start = 0, end;
    while (start < text->size && isspace(text->data[start])) start++;
    for (end = start; end < text->size && !isspace(text->data[end]);) end++;
    if (!end) return *text;
    struct slice word = slice_of(text->data + start, end - start);
    *text = slice_of(text->data + end, text->size - end);
    return word;
}

static struct slice expand_name(struct slice text)
{
    static const char *const names[][2] = {{"@hourly", "0 * * * *"},  {"@daily", "0 0 * * *"},  {"@midnight", "0 0 * * *"},
                                           {"@weekly", "0 0 * * 0"},  {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
                                           {"@annually", "0 0 1 1 *"}};
    struct slice rest = text, word = take_word(&rest);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (split_is_word(word, names[i][0]) && !take_word(&rest).size) return slice_str(names[i][1]);
    return text;
}

bool cron_parse(struct cron *cron, struct slice text, struct err *err)
{
    struct slice words[CRON_FIELDS + 1], rest = expand_name(text);
    size_t count = 0;
    *cron = (struct cron){0};
    while (count <= CRON_FIELDS && (words[count] = take_word(&rest)).size) count++;
    if (count < CRON_FIELDS - 1 || count > CRON_FIELDS || text.size > CRON_BYTES_MAX) {
        err_set(err, ERR_INVALID, "a cron expression has five fields (minute, hour, day, month and day of the week), or six with "
                                  "the second first, and at most %d bytes", CRON_BYTES_MAX);
        return false;
    }
    size_t first = CRON_FIELDS - count;
    cron->values[CRON_SECOND] = first; /* Without that field, only the second 0 matches. */
    for (size_t i = first; i < CRON_FIELDS; i++)
        if (!read_field(cron, (enum cron_field)i, words[i - first], err)) return false;
    cron->values[CRON_WEEKDAY] |= has(cron, CRON_WEEKDAY, 7); /* Sunday */
    if (next_local(cron, 1)) return true;
    err_set(err, ERR_INVALID, "the cron expression matches no date");
    return false;
}
