#include "node/protocols/rules/activemq_schedule.h"

#include "base/split.h"
#include "base/u64.h"
#include "node/protocols/rules/publish_internal.h"

enum property { DELAY, PERIOD, REPEAT, CRON, PROPERTIES };

/* ActiveMQ's AMQP connector also takes each from an annotation. */
static const char *const names[PROPERTIES][2] = {{"AMQ_SCHEDULED_DELAY", "x-opt-delivery-delay"},
                                                 {"AMQ_SCHEDULED_PERIOD", "x-opt-delivery-period"},
                                                 {"AMQ_SCHEDULED_REPEAT", "x-opt-delivery-repeat"},
                                                 {"AMQ_SCHEDULED_CRON", "x-opt-delivery-cron"}};

static bool find(struct slice headers, const char *name, struct amqp_value *v)
{
    return amqp_table_find(headers, name, v) && v->type != 'V' && (v->type != 'S' || split_trim(v->bytes).size);
}

static bool find_property(struct slice headers, enum property property, struct amqp_value *v)
{
    return find(headers, names[property][0], v) || find(headers, names[property][1], v);
}

static enum rule_result read_removal(struct slice headers, struct activemq_schedule *schedule, struct refusal *refusal)
{
    struct amqp_value action, job;
    CHECK(find(headers, "AMQ_SCHEDULER_ACTION", &action));
    if (action.type == 'S' && split_is_word(action.bytes, "REMOVE") && find(headers, "scheduledJobId", &job) &&
        publish_read_key(&job, &schedule->removed_job))
        return RULE_DONE;
    return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED,
                       "AMQ_SCHEDULER_ACTION must be REMOVE, with the ID or key of a recurring message as scheduledJobId");
}

/* As in ActiveMQ, a negative repeat has no end, and each match of a cron expression begins the repeats again. The first of
 * them comes after the delay, or else after one period. */
static enum rule_result make_recurrence(struct recurrence *rule, int64_t repeat, uint64_t now_ms, struct refusal *refusal)
{
    struct err err;
    if (repeat < 0 && !rule->cron.size && rule->interval_ms < RECURRENCE_INTERVAL_MIN_MS)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "endless repeats need an AMQ_SCHEDULED_PERIOD of at least %d ms",
                           RECURRENCE_INTERVAL_MIN_MS);
    if (repeat && !rule->delay_ms) rule->delay_ms = rule->interval_ms;
    uint64_t first_ms = now_ms + rule->delay_ms;
    if (repeat > 0) rule->interval_ms = u64_max(rule->interval_ms, 1);
    if (repeat > 0 && (uint64_t)repeat > AMQP_DELAY_MS_MAX * 1000 / rule->interval_ms)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "AMQ_SCHEDULED_REPEAT is too large; -1 repeats without an end");
    if (!rule->cron.size) {
        rule->count = repeat > 0 ? (uint64_t)repeat + 1 : 0;
    } else {
        rule->repeats = repeat > 0 ? (uint64_t)repeat : 0;
        rule->first_ms = now_ms + rule->delay_ms + 1;
        if (!recurrence_next(rule, now_ms, &first_ms, &err))
            return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "invalid AMQ_SCHEDULED_CRON: %s", err.text);
    }
    rule->first_ms = u64_max(first_ms, 1);
    return RULE_DONE;
}

enum rule_result activemq_read_schedule(struct slice headers, uint64_t now_ms, struct activemq_schedule *schedule,
                                        struct refusal *refusal)
{
    struct recurrence *rule = &schedule->recurrence;
    struct amqp_value v;
    int64_t numbers[CRON] = {0};
    schedule->delay_ms = schedule->removed_job.size = 0;
    *rule = (struct recurrence){0};
    if (!headers.size || (!memmem(headers.data, headers.size, "AMQ_SCHEDULE", strlen("AMQ_SCHEDULE")) &&
                          !memmem(headers.data, headers.size, "x-opt-delivery-", strlen("x-opt-delivery-"))))
        return RULE_DONE;
    if (find(headers, "AMQ_SCHEDULER_ACTION", &v)) return read_removal(headers, schedule, refusal);
    for (enum property i = DELAY; i < CRON; i++)
        if (find_property(headers, i, &v) && (!amqp_mark_number(&v, &numbers[i]) || numbers[i] > AMQP_DELAY_MS_MAX))
            return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "%s must be a number%s", names[i][!find(headers, names[i][0], &v)],
                               i == REPEAT ? "" : " of milliseconds, up to ten years");
    if (find_property(headers, CRON, &v)) rule->cron = v.type == 'S' ? v.bytes : slice_str("no text");
    rule->delay_ms = numbers[DELAY] > 0 ? (uint64_t)numbers[DELAY] : 0;
    rule->interval_ms = numbers[PERIOD] > 0 ? (uint64_t)numbers[PERIOD] : 0;
    bool is_scheduled = find_property(headers, DELAY, &v) || find_property(headers, PERIOD, &v); /* A repeat alone has no effect. */
    if (rule->cron.size || (numbers[REPEAT] && is_scheduled)) return make_recurrence(rule, numbers[REPEAT], now_ms, refusal);
    if (!rule->delay_ms) schedule->delay_ms = rule->interval_ms;
    else if (find(headers, names[DELAY][0], &v)) schedule->delay_ms = rule->delay_ms; /* The annotation is everybody's rule. */
    return RULE_DONE;
}

bool activemq_schedule_hides(const struct activemq_schedule *schedule, struct slice name)
{
    bool recurs = schedule->recurrence.first_ms;
    for (enum property i = DELAY; i < (recurs ? PROPERTIES : REPEAT); i++)
        if (slice_is(name, names[i][0]) || ((recurs || i == PERIOD) && slice_is(name, names[i][1]))) return true;
    return false;
}

void activemq_schedule_apply(const struct activemq_schedule *schedule, struct publish_request *request)
{
    if (schedule->recurrence.first_ms) request->recurrence = &schedule->recurrence;
    if (schedule->removed_job.size) request->cancelled_key = &schedule->removed_job;
}
