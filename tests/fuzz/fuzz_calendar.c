// room: node_formats_json
/* The input as a cron expression, a time zone file, an encoded rule, and the definition of a schedule. */
#include "base/check.h"
#include "node/formats/calendar/cron.h"
#include "node/formats/json/schedule_definition.h"
#include "router/json.h"

enum { NOW_S = 1800000000, STEPS = 4 };

static void follow(const struct cron *cron, const struct time_zone *zone, int64_t at_s)
{
    for (unsigned i = 0; i < STEPS && at_s; i++) {
        int64_t next_s = cron_next(cron, zone, at_s);
        CHECK(!next_s || next_s > at_s);
        at_s = next_s;
    }
}

static void follow_rule(struct recurrence *rule)
{
    uint64_t next_ms, now_ms = UINT64_C(1000) * NOW_S;
    rule->time_zone = (struct slice){0}; /* The fuzzer opens no files. */
    if (recurrence_next(rule, now_ms, &next_ms, NULL)) CHECK(next_ms > now_ms);
    json_decref(schedule_rule_json(rule));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct time_zone changing = {.summer = {3, 5, 0, 7200, 7200}, .winter = {10, 5, 0, 10800, 3600}};
    struct slice input = slice_of(data, size);
    struct cron cron;
    struct time_zone zone = {0};
    struct recurrence rule;
    struct schedule_definition definition;
    if (cron_parse(&cron, input, NULL)) {
        CHECK(cron_next(&cron, &zone, NOW_S) > NOW_S);
        follow(&cron, &changing, NOW_S);
    }
    if (time_zone_parse(&zone, input) && cron_parse(&cron, slice_str("30 2 * * *"), NULL)) follow(&cron, &zone, NOW_S);
    if (recurrence_decode(input, &rule)) follow_rule(&rule);
    json_t *value = json_of(input, NULL);
    if (schedule_definition_read(&definition, value, &(struct err){0})) follow_rule(&definition.rule);
    schedule_definition_close(&definition);
    json_decref(value);
    return 0;
}
