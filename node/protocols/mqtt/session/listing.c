/* What listings and metrics show of a connection. It has one channel, whose consumers are its queues. */
#include "node/protocols/mqtt/session/session_internal.h"

/* Every publish is tracked until it is stored, but only one above QoS 0 counts as confirmed. */
static struct session_stats stats_of(const struct mqtt_session *s)
{
    struct session_stats stats = s->stats;
    stats.publish_to_confirm = s->inbound.requested;
    stats.confirm = s->inbound.confirmed;
    return stats;
}

void mqtt_info(const struct session *session, struct session_info *info)
{
    static const char *const protocols[][MQTT_5 + 1] = {
        {"MQTT", [MQTT_3_1] = "MQTT 3-1", "MQTT 3-1-1", "MQTT 5-0"},
        {"Web MQTT", [MQTT_3_1] = "Web MQTT 3-1", "Web MQTT 3-1-1", "Web MQTT 5-0"},
    };
    const struct mqtt_session *s = mqtt_of(session);
    *info = (struct session_info){
        .protocol = protocols[s->conn.websocket != NULL][s->version],
        .client_properties = buf_slice(&s->client_properties),
        .mechanism = slice_str(s->by_certificate ? "EXTERNAL" : "PLAIN"),
        .channels = s->channel != NULL,
        .channel_max = 1,
        .heartbeat_s = s->keep_alive_s,
        .frame_max = s->settings->packet_size_max,
        .stats = stats_of(s),
    };
    conn_describe(&s->conn, info);
}

bool mqtt_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info)
{
    const struct mqtt_session *s = mqtt_of(session);
    if (!s->channel || *cursor > MQTT_CHANNEL) return false;
    *cursor = MQTT_CHANNEL + 1;
    *info = (struct session_channel_info){
        .number = MQTT_CHANNEL,
        .prefetch = s->sending.window,
        .confirm = s->inbound.requested > 0,
        .consumers = s->consumer_count,
        .unacked = mqtt_in_flight(s),
        .unconfirmed = confirms_outstanding(&s->publisher.confirms),
        .stats = stats_of(s),
    };
    return true;
}

const struct counts *mqtt_channel_counts(const struct session *session, uint16_t channel)
{
    return channel == MQTT_CHANNEL ? &mqtt_of(session)->counts : NULL;
}

bool mqtt_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                        struct session_consumer_info *info)
{
    const struct mqtt_session *s = mqtt_of(session);
    if (channel != MQTT_CHANNEL || !s->channel || *cursor >= s->consumer_count) return false;
    const struct mqtt_consumer *c = &s->consumers[(*cursor)++];
    *info = (struct session_consumer_info){.tag = s->principal.client_id,
                                           .group = c->group,
                                           .id = c->id,
                                           .queue = c->queue,
                                           .prefetch = s->sending.window};
    return true;
}
