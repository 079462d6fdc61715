#include "node/formats/calendar/time_zone.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/reader.h"
#include "base/split.h"

#define DIRECTORY "/usr/share/zoneinfo"
#define FOREVER_S (INT64_C(1) << 60)
enum { NAME_BYTES_MAX = 64, FILE_BYTES_MAX = 16384, TYPE_BYTES = 6, CLOCK_HOURS_MAX = 167 };

static int64_t time_at(const struct time_zone *zone, size_t index)
{
    struct reader r = reader_of(slice_of(zone->times.data + (8 * index), 8));
    return (int64_t)reader_be64(&r);
}

static int64_t offset_of(const struct time_zone *zone, size_t type)
{
    struct reader r = reader_of(slice_of(zone->types.data + (TYPE_BYTES * type), 4));
    return (int32_t)reader_be32(&r);
}

/* --- reading --- */

/* Reads a header and its data. The first pair in a file has times of 4 bytes, and the second has times of 8. */
static void read_block(struct time_zone *zone, struct reader *r, size_t time_bytes)
{
    if (!split_begins(reader_bytes(r, 20), "TZif")) reader_fail(r);
    size_t indicators = reader_be32(r);
    indicators += reader_be32(r);
    if (reader_be32(r)) reader_fail(r); /* The system's clock counts no leap seconds. */
    size_t times = reader_be32(r), types = reader_be32(r), characters = reader_be32(r);
    zone->times = reader_bytes(r, times * time_bytes);
    zone->type_indexes = reader_bytes(r, times);
    zone->types = reader_bytes(r, types * TYPE_BYTES);
    reader_bytes(r, characters + indicators);
}

static int take_number(struct slice *text, int max)
{
    size_t size = 0;
    while (size < text->size && isdigit(text->data[size])) size++;
    int number = (int)split_number(slice_of(text->data, size), max);
    if (size) *text = slice_of(text->data + size, text->size - size);
    return number;
}

/* Takes [+-]hh[:mm[:ss]]. */
static bool take_clock(struct slice *text, int64_t *seconds)
{
    int64_t unit = !split_prefix(text, "+") && split_prefix(text, "-") ? -SECONDS_PER_HOUR : SECONDS_PER_HOUR;
    *seconds = 0;
    do {
        int number = take_number(text, CLOCK_HOURS_MAX);
        if (number < 0) return false;
        *seconds += number * unit;
        unit /= 60;
    } while (unit && split_prefix(text, ":"));
    return true;
}

/* Takes a name such as CET or <+03>, and the offset west of Greenwich if there is one. */
static void take_offset(struct slice *text, int64_t *offset_s)
{
    int64_t west_s;
    if (split_prefix(text, "<")) split_next(text, '>');
    else while (text->size && isalpha(text->data[0])) *text = slice_of(text->data + 1, text->size - 1);
    if (take_clock(text, &west_s)) *offset_s = -west_s;
}

/* Takes ,Mm.w.d[/time]. No zone uses POSIX's other forms. */
static bool take_change(struct slice *text, struct yearly_change *change)
{
    change->month = split_prefix(text, ",M") ? take_number(text, 12) : -1;
    change->week = split_prefix(text, ".") ? take_number(text, 5) : -1;
    change->weekday = split_prefix(text, ".") ? take_number(text, 6) : -1;
    change->local_s = INT64_C(2) * SECONDS_PER_HOUR;
    if (split_prefix(text, "/") && !take_clock(text, &change->local_s)) return false;
    return change->month > 0 && change->week > 0 && change->weekday >= 0;
}

/* The footer is a value of POSIX's variable TZ between two line feeds. */
static bool read_footer(struct time_zone *zone, struct slice rest)
{
    if (!split_prefix(&rest, "\n")) return false;
    struct slice text = split_next(&rest, '\n');
    take_offset(&text, &zone->winter.offset_s);
    if (!text.size) return true;
    zone->summer.offset_s = zone->winter.offset_s + SECONDS_PER_HOUR;
    take_offset(&text, &zone->summer.offset_s);
    return take_change(&text, &zone->summer) && take_change(&text, &zone->winter) && !text.size;
}

bool time_zone_parse(struct time_zone *zone, struct slice bytes)
{
    struct reader r = reader_of(bytes);
    read_block(zone, &r, 4);
    read_block(zone, &r, 8);
    if (r.failed || !zone->types.size) return false;
    for (size_t i = 0; i < zone->type_indexes.size; i++)
        if (zone->type_indexes.data[i] >= zone->types.size / TYPE_BYTES) return false;
    return read_footer(zone, reader_bytes(&r, reader_left(&r)));
}

/* A name cannot leave the directory. The capital excludes `localtime`, which may differ from node to node. */
static bool is_zone_name(struct slice name)
{
    for (size_t i = 0; i < name.size; i++)
        if (!isalnum(name.data[i]) && (!name.data[i] || !strchr("/_+-", name.data[i]))) return false;
    return name.size <= NAME_BYTES_MAX && isupper(name.data[0]);
}

bool time_zone_open(struct time_zone *zone, struct slice name, struct err *err)
{
    char path[PATH_MAX];
    const char *directory = getenv("TZDIR"); /* as in the C library */
    *zone = (struct time_zone){0};
    if (!name.size || split_is_word(name, "UTC")) return true;
    snprintf(path, sizeof path, "%s/%.*s", directory && *directory ? directory : DIRECTORY, (int)name.size, (const char *)name.data);
    FILE *file = is_zone_name(name) ? fopen(path, "re") : NULL;
    if (file) {
        zone->file.size = fread(buf_reserve(&zone->file, FILE_BYTES_MAX), 1, FILE_BYTES_MAX, file);
        fclose(file);
        if (time_zone_parse(zone, buf_slice(&zone->file))) return true;
    }
    err_set(err, ERR_NOT_FOUND, "unknown time zone '%s'; use a name such as Europe/Berlin with its capitals, and install tzdata",
            path + strlen(DIRECTORY));
    return false;
}

void time_zone_close(struct time_zone *zone)
{
    buf_close(&zone->file);
}

/* --- periods --- */

static int64_t time_of_change(const struct yearly_change *change, int year, int64_t offset_before_s)
{
    struct tm first = {.tm_year = year, .tm_mon = change->month - 1, .tm_mday = 1};
    struct tm next_month = {.tm_year = year, .tm_mon = change->month, .tm_mday = 1};
    int64_t day_s = timegm(&first);
    day_s += (int64_t)(((change->weekday - first.tm_wday + 7) % 7) + (7 * (change->week - 1))) * SECONDS_PER_DAY;
    if (day_s >= timegm(&next_month)) day_s -= INT64_C(7) * SECONDS_PER_DAY;
    return day_s + change->local_s - offset_before_s;
}

static void narrow(struct zone_period *period, int64_t at_s, int64_t change_s, int64_t offset_s)
{
    if (change_s > at_s && change_s < period->end_s) period->end_s = change_s;
    if (change_s <= at_s && change_s > period->start_s) *period = (struct zone_period){change_s, period->end_s, offset_s};
}

struct zone_period time_zone_period(const struct time_zone *zone, int64_t at_s)
{
    struct zone_period period = {-FOREVER_S, FOREVER_S, zone->types.size ? offset_of(zone, 0) : 0};
    struct tm date;
    for (size_t i = 0; i < zone->type_indexes.size && period.end_s == FOREVER_S; i++)
        narrow(&period, at_s, time_at(zone, i), offset_of(zone, zone->type_indexes.data[i]));
    if (period.end_s != FOREVER_S || !zone->summer.month || !gmtime_r(&(time_t){at_s}, &date)) return period;
    for (int year = date.tm_year - 1; year <= date.tm_year + 1; year++) {
        narrow(&period, at_s, time_of_change(&zone->summer, year, zone->winter.offset_s), zone->summer.offset_s);
        narrow(&period, at_s, time_of_change(&zone->winter, year, zone->summer.offset_s), zone->winter.offset_s);
    }
    return period;
}
