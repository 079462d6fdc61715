#include "router/parking.h"

#include "base/split.h"

static bool remove_prefix(struct slice *name, const char *prefix)
{
    return name->size > strlen(prefix) && split_prefix(name, prefix);
}

struct parking_source parking_source_of(struct slice name)
{
    enum parking_source_kind kind = PARKING_NO_SOURCE;
    while (remove_prefix(&name, PARKING_QUEUE_PREFIX)) kind = PARKING_OF_QUEUE;
    if (slice_is(name, PARKING_SHARED_QUEUE)) kind = PARKING_OF_OTHERS;
    else if (remove_prefix(&name, PARKING_EXCHANGE_PREFIX)) kind = PARKING_OF_EXCHANGE;
    return (struct parking_source){kind, name};
}

bool parking_is_queue(struct slice name)
{
    return parking_source_of(name).kind != PARKING_NO_SOURCE;
}

struct slice parking_queue_name(struct parking_source source, struct buf *space)
{
    struct slice prefix = slice_str(source.kind == PARKING_OF_QUEUE ? PARKING_QUEUE_PREFIX : PARKING_EXCHANGE_PREFIX);
    if (source.kind == PARKING_OF_OTHERS || !source.name.size || prefix.size + source.name.size > TOPOLOGY_NAME_MAX)
        return slice_str(PARKING_SHARED_QUEUE);
    buf_put_slice(space, prefix);
    buf_put_slice(space, source.name);
    return buf_slice(space);
}

/* The queues of MQTT are marked as auto-delete, but last as long as their sessions do. */
static bool is_temporary(const struct queue_record *queue)
{
    struct slice name = queue->name;
    bool is_of_mqtt = split_prefix(&name, TOPOLOGY_MQTT_QUEUE_PREFIX) || split_prefix(&name, TOPOLOGY_MQTT_SHARE_PREFIX);
    return queue->exclusive || (queue->auto_delete && !is_of_mqtt);
}

void parking_apply_defaults(const struct queue_record *queue, bool has_strategy, bool has_delivery_limit,
                            struct queue_settings *settings)
{
    if (settings->is_log) return;
    if (parking_is_queue(queue->name) && settings->max_length < 0 && settings->max_length_bytes < 0) {
        settings->max_length = PARKED_MESSAGES_MAX;
        settings->max_length_bytes = PARKED_BYTES_MAX;
        settings->overflow = OVERFLOW_REJECT_PUBLISH;
    }
    /* Each temporary queue would leave a parking queue behind, which its exclusive owner could not keep to itself. */
    if (is_temporary(queue)) return;
    if (!settings->has_dead_letter_exchange) {
        settings->parks_at_delivery_limit = settings->delivery_limit >= 0 && !has_delivery_limit;
    } else if (!has_strategy) {
        settings->origin.at_least_once = true;
    }
}
