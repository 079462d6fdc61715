/* What the machine of a queue is told of its arguments and policies. */
#include "node/queue/port/port.h"
#include "router/members.h"
#include "router/policy.h"

_Static_assert(QUEUE_TIME_MS_MAX <= COMMAND_TIME_MS_MAX, "what an argument or a policy may say, a command can carry");

static void copy_settings(struct queue_settings *to, const struct queue_arguments *from, bool auto_delete)
{
    *to = (struct queue_settings){
        .auto_delete = auto_delete,
        .single_active_consumer = from->single_active_consumer,
        .has_dead_letter_exchange = from->has_dead_letter_exchange,
        .max_priority = from->max_priority,
        .overflow = from->overflow,
        .message_ttl_ms = from->message_ttl_ms,
        .expires_ms = from->expires_ms,
        .max_length = from->max_length,
        .max_length_bytes = from->max_length_bytes,
        .delivery_limit = from->delivery_limit,
        .delayed_retry = from->delayed_retry,
        .delayed_retry_min_ms = from->delayed_retry_min_ms,
        .delayed_retry_max_ms = from->delayed_retry_max_ms,
        .consumer_timeout_ms = from->consumer_timeout_ms,
        .disconnected_timeout_ms = from->disconnected_timeout_ms,
        .deduplicates = from->deduplicates,
        .window_size = from->window_size,
        .window_ttl_ms = from->window_ttl_ms,
        .is_log = from->is_log,
        .log_age_ms = from->log_age_ms,
        .log_run_bytes = from->log_run_bytes,
        .dead_letter_exchange = from->dead_letter_exchange,
        .dead_letter_routing_key = from->dead_letter_routing_key,
    };
}

static bool settings_of(const struct topology *t, const struct queue_record *record, struct queue_settings *settings)
{
    struct queue_arguments arguments;
    if (!policy_queue_arguments(t, record, &arguments)) return false;
    copy_settings(settings, &arguments, record->auto_delete);
    settings->message_group = arguments.message_group;
    settings->keeps = arguments.keeps;
    settings->log_bytes = arguments.log_bytes;
    settings->deliveries_paused = record->paused & PAUSE_DELIVERIES;
    settings->publishes_paused = record->paused & PAUSE_PUBLISHES;
    if (arguments.trace_key.size)
        settings->trace = (struct trace_settings){.key = arguments.trace_key,
                                                  .vhost = record->vhost,
                                                  .queue = record->name,
                                                  .vhost_id = topology_vhost_id(t, record->vhost),
                                                  .age_ms = (uint64_t)arguments.trace_age_ms,
                                                  .bytes = (uint64_t)arguments.trace_bytes};
    if (settings->has_dead_letter_exchange)
        settings->origin = (struct queue_origin){record->vhost, record->name, topology_vhost_id(t, record->vhost),
                                                 arguments.dead_letters_at_least_once};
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
