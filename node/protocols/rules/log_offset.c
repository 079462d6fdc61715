/* x-stream-offset in all its forms, and times as people write them. */
#include "node/protocols/rules/log_offset.h"

#include <time.h>

#include "base/split.h"
#include "node/queue/machine/log_command.h"
#include "router/queue_arguments.h"

/* Exactly `digits` of them. */
static bool number(struct slice *text, size_t digits, int *value)
{
    *value = text->size < digits ? -1 : (int)split_number(slice_of(text->data, digits), INT32_MAX);
    if (*value >= 0) *text = slice_of(text->data + digits, text->size - digits);
    return *value >= 0;
}

static bool sign(struct slice *text, const char *signs)
{
    if (!text->size || !strchr(signs, text->data[0])) return false;
    *text = slice_of(text->data + 1, text->size - 1);
    return true;
}

static int fraction_ms(struct slice *text)
{
    int ms = 0, weight = 100, digit;
    while (number(text, 1, &digit)) {
        ms += digit * weight;
        weight /= 10;
    }
    return ms;
}

/* ISO 8601: 2026-08-31, 2026-08-31T12:00, with seconds, a fraction and a zone, or in UTC. */
static bool parse_time(struct slice text, uint64_t *ms)
{
    struct tm t = {0};
    int year, month, zone_hours = 0, zone_minutes = 0, fraction = 0;
    if (!number(&text, 4, &year) || !sign(&text, "-") || !number(&text, 2, &month) || !sign(&text, "-") ||
        !number(&text, 2, &t.tm_mday))
        return false;
    bool timed = sign(&text, "T ");
    if (timed && (!number(&text, 2, &t.tm_hour) || !sign(&text, ":") || !number(&text, 2, &t.tm_min))) return false;
    if (timed && sign(&text, ":") && !number(&text, 2, &t.tm_sec)) return false;
    if (timed && sign(&text, ".,")) fraction = fraction_ms(&text);
    bool east = text.size && text.data[0] == '+';
    if (timed && !sign(&text, "Z") && sign(&text, "+-")) {
        if (!number(&text, 2, &zone_hours)) return false;
        sign(&text, ":");
        if (text.size && !number(&text, 2, &zone_minutes)) return false;
    }
    bool fits = year >= 1970 && month >= 1 && month <= 12 && t.tm_mday >= 1 && t.tm_mday <= 31 && t.tm_hour < 24 &&
                t.tm_min < 60 && t.tm_sec <= 60;
    if (text.size || !fits) return false;
    t.tm_year = year - 1900;
    t.tm_mon = month - 1;
    int64_t seconds = timegm(&t) - (east ? 1 : -1) * (zone_hours * 60 + zone_minutes) * 60;
    *ms = seconds < 0 ? 0 : (uint64_t)seconds * 1000 + (uint64_t)fraction;
    return true;
}

static bool parse_text(struct slice text, uint8_t *from, uint64_t *value)
{
    static const struct {
        const char *word;
        uint8_t from;
    } words[] = {{"first", LOG_FIRST}, {"last", LOG_LAST}, {"next", LOG_NEXT}};
    int64_t age;
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
        if (!slice_is(text, words[i].word)) continue;
        *from = words[i].from;
        return true;
    }
    if (queue_age_parse(text, &age)) {
        *from = LOG_AGE;
        *value = (uint64_t)age;
        return true;
    }
    *from = LOG_TIME;
    return parse_time(text, value);
}

bool log_offset_parse(const struct amqp_value *v, uint8_t *from, uint64_t *value)
{
    int64_t n;
    *value = 0;
    if (v->type == 'S') return parse_text(v->bytes, from, value);
    if (v->type == 'T') {
        *from = LOG_TIME;
        *value = v->integer < 0                             ? 0
                 : (uint64_t)v->integer < UINT64_MAX / 1000 ? (uint64_t)v->integer * 1000
                                                            : UINT64_MAX;
        return true;
    }
    if (!amqp_value_integer(v, &n)) return false;
    *from = LOG_OFFSET;
    *value = n < 0 ? 0 : (uint64_t)n;
    return true;
}
