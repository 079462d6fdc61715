/* What the machine of a queue is told of its arguments and policies. */
#include "node/queue/port/port.h"
#include "router/migration_vhost.h"
#include "router/policy.h"

_Static_assert(QUEUE_TIME_MS_MAX <= COMMAND_TIME_MS_MAX, "what an argument or a policy may say, a command can carry");

static bool settings_of(const struct topology *t, const struct queue_record *record, struct queue_settings *settings)
{
    if (!policy_queue_arguments(t, record, settings)) return false;
    settings->auto_delete = record->auto_delete;
    migration_keep_messages(t, record, settings);
    settings->deliveries_paused = record->paused & PAUSE_DELIVERIES;
    settings->publishes_paused = record->paused & PAUSE_PUBLISHES;
    if (settings->trace.key.size) {
        settings->trace.vhost = record->vhost;
        settings->trace.queue = record->name;
        settings->trace.vhost_id = topology_vhost_id(t, record->vhost);
    }
    if (settings->has_dead_letter_exchange) {
        settings->origin.vhost = record->vhost;
        settings->origin.queue = record->name;
        settings->origin.vhost_id = topology_vhost_id(t, record->vhost);
    }
    return true;
}

bool queue_record_configure(const struct topology *t, const struct queue_record *record, struct command_configure *c)
{
    *c = (struct command_configure){.queue = record->id, .topology_index = topology_index(t)};
    return settings_of(t, record, &c->settings);
}

bool queue_record_dead_letter_settings(const struct topology *t, const struct queue_record *record,
                                       struct queue_settings *settings)
{
    return settings_of(t, record, settings) && settings->has_dead_letter_exchange;
}
