#include "node/runtime/shard/audit.h"

#include "node/queue/port/events.h"
#include "node/queue/port/port.h"
#include "node/runtime/shard/shard_internal.h"

void node_record_event(const struct node_settings *settings, const struct audit_event *e, const char *line)
{
    logger_line(settings->logger, LOG_INFO, -1, line);
    if (settings->audit) audit_trail_add(settings->audit, e, shard_clock_ms());
}

static void record(const struct node_settings *settings, const struct audit_event *e)
{
    char line[LOGGER_LINE_SIZE];
    if (!e->audited) return;
    audit_event_line(e, line, sizeof line);
    node_record_event(settings, e, line);
}

static void publish(struct shard *s, const struct audit_event *e)
{
    if (e->unconfirmed || s->phase >= SHARD_CLOSING) return;
    broker_events_publish(shard_broker(s), e, s->settings->name, shard_clock_ms());
    if (!s->in_turn && ports_have_work(shard_broker(s))) turn_soon(s);
}

static void on_event(void *arg, const struct audit_event *e)
{
    struct shard *s = arg;
    record(s->settings, e);
    publish(s, e);
}

void shard_audit_start(struct shard *s)
{
    struct event_settings settings = {.report = on_event,
                                      .arg = s,
                                      .vhost = s->settings->event_vhost,
                                      .declares_exchange = s->settings->declares_event_exchange && s->id == 0};
    broker_events_start(shard_broker(s), &settings);
}

void shard_report_alarms(struct shard *s, uint8_t before, uint8_t now)
{
    static const enum alarm alarms[] = {ALARM_DISK, ALARM_MEMORY};
    for (size_t i = 0; i < sizeof alarms / sizeof alarms[0]; i++) {
        if (!((before ^ now) & alarms[i])) continue;
        struct audit_event *e = audit_event_create(now & alarms[i] ? "alarm.set" : "alarm.cleared", NULL, false);
        audit_event_put(e, "source", slice_str(alarms[i] == ALARM_DISK ? "disk" : "memory"));
        publish(s, e);
        audit_event_destroy(e);
    }
}

static void publish_on_shard(struct shard *s, void *arg)
{
    publish(s, arg);
}

void node_report_event(struct node *n, struct audit_event *e)
{
    record(node_settings(n), e);
    shard_call_any(node_shard(n, 0), publish_on_shard, e);
    audit_event_destroy(e);
}
