/* Composes the MQTT messages that a group forwards: QoS 2 and retained publishes, wills, and copies of retained
 * messages (node/queue/machine/mqtt/private.h). */
#include "node/formats/message/properties.h"
#include "node/formats/mqtt/details.h"
#include "node/formats/mqtt/will_owner.h"
#include "node/queue/leader/death.h"
#include "node/queue/machine/effect.h"
#include "node/queue/machine/pending_kind.h"

enum { SECOND_MS = 1000 };

/* The session tells a copy from a live message by its details, and finds the subscription that asked for it there. */
static void mark_as_copy(struct death *d, struct mqtt_details *details, uint64_t value)
{
    details->is_copy = true;
    details->filter = mqtt_copy_filter(value);
    mqtt_details_put(&d->copies, details);
    d->content.mqtt = buf_slice(&d->copies);
    if (mqtt_copy_left_s(value)) d->ttl_ms = (uint64_t)mqtt_copy_left_s(value) * SECOND_MS;
}

bool death_compose_mqtt(struct death *d, struct slice names, struct slice content, uint8_t reason, uint64_t value)
{
    struct reader r = reader_of(names);
    struct amqp_properties_brief brief;
    struct mqtt_details details;
    d->vhost = reader_counted(&r);
    d->exchange = reader_counted(&r);
    if (r.failed || !content_decode(content, &d->content) || !mqtt_details_read(d->content.mqtt, &details))
        return false;
    if (amqp_properties_brief(d->content.properties, &brief)) return false;
    mqtt_will_owner_take(&d->content.mqtt, &(struct mqtt_will_owner){0});
    d->persistent = details.qos > 0;
    d->ttl_ms = death_ttl(brief.expiration);
    if (reason != PENDING_MQTT_COPY && !pending_kind_has(reason, PENDING_TO_RETAINED)) return death_look_at_headers(d);
    if (reason == PENDING_MQTT_COPY) mark_as_copy(d, &details, value);
    return true;
}
