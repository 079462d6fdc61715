#include "node/formats/calendar/recurrence.h"

#include "base/reader.h"
#include "base/u64.h"
#include "node/formats/calendar/cron.h"

#define NUMBER_MAX (UINT64_C(1) << 50) /* No sum of times overflows. */

void recurrence_encode(struct buf *out, const struct recurrence *rule)
{
    const uint64_t numbers[] = {rule->interval_ms, rule->delay_ms, rule->repeats, rule->count, rule->end_ms, rule->missed};
    buf_put_counted(out, rule->name);
    buf_put_counted(out, rule->routing_key);
    buf_put_counted(out, rule->cron);
    buf_put_counted(out, rule->time_zone);
    buf_put_le64(out, rule->version);
    buf_put_le64(out, rule->first_ms);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) buf_put_varint(out, numbers[i]);
}

bool recurrence_decode(struct slice bytes, struct recurrence *rule)
{
    uint64_t *const numbers[] = {&rule->interval_ms, &rule->delay_ms, &rule->repeats, &rule->count, &rule->end_ms, &rule->missed};
    struct reader r = reader_of(bytes);
    rule->name = reader_counted(&r);
    rule->routing_key = reader_counted(&r);
    rule->cron = reader_counted(&r);
    rule->time_zone = reader_counted(&r);
    rule->version = reader_le64(&r);
    rule->first_ms = reader_le64(&r);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        if ((*numbers[i] = reader_varint(&r)) > NUMBER_MAX) reader_fail(&r);
    if (r.failed || reader_left(&r) || rule->name.size > UINT8_MAX || rule->missed >= MISSED_CHOICES) return false;
    return rule->interval_ms ? rule->repeats <= NUMBER_MAX / rule->interval_ms : rule->cron.size && !rule->repeats;
}

bool recurrence_is_defined(struct slice bytes)
{
    struct recurrence rule;
    return recurrence_decode(bytes, &rule) && rule.name.size;
}

static uint64_t next_by_interval(uint64_t first_ms, uint64_t interval_ms, uint64_t after_ms)
{
    return first_ms > after_ms ? first_ms : after_ms + interval_ms - ((after_ms - first_ms) % interval_ms);
}

/* The match in question is the first one whose last repeat is still to come. None comes before the first occurrence. */
static bool next_by_cron(const struct recurrence *rule, uint64_t after_ms, uint64_t *next_ms, struct err *err)
{
    struct cron cron;
    struct time_zone zone = {0};
    bool is_valid = cron_parse(&cron, rule->cron, err) && time_zone_open(&zone, rule->time_zone, err);
    uint64_t repeated_ms = u64_max(u64_minus(after_ms, rule->repeats * rule->interval_ms), u64_minus(rule->first_ms, 1));
    uint64_t match_s = is_valid ? (uint64_t)cron_next(&cron, &zone, (int64_t)(u64_minus(repeated_ms, rule->delay_ms) / 1000)) : 0;
    *next_ms = match_s ? next_by_interval((1000 * match_s) + rule->delay_ms, u64_max(rule->interval_ms, 1), after_ms) : RECURRENCE_NEVER;
    time_zone_close(&zone);
    return is_valid;
}

bool recurrence_next(const struct recurrence *rule, uint64_t after_ms, uint64_t *next_ms, struct err *err)
{
    if (!rule->cron.size && rule->interval_ms) *next_ms = next_by_interval(rule->first_ms, rule->interval_ms, after_ms);
    else if (!next_by_cron(rule, after_ms, next_ms, err)) return false;
    if (rule->end_ms && *next_ms > rule->end_ms) *next_ms = RECURRENCE_NEVER;
    return true;
}
