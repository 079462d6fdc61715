/* What listings and metrics show of a connection. As in RabbitMQ, it has one channel. */
#include "node/protocols/stomp/session_internal.h"

/* Every SEND is tracked until it is stored, but only one with a receipt counts as confirmed. */
static struct session_stats stats_of(const struct stomp_session *s)
{
    struct session_stats stats = s->stats;
    stats.publish_to_confirm = s->receipts.requested;
    stats.confirm = s->receipts.sent;
    return stats;
}

void stomp_info(const struct session *session, struct session_info *info)
{
    static const char *const protocols[][STOMP_1_2 + 1] = {
        {"STOMP", "STOMP 1.0", "STOMP 1.1", "STOMP 1.2"},
        {"Web STOMP", "Web STOMP 1.0", "Web STOMP 1.1", "Web STOMP 1.2"},
    };
    static const char properties[] = "\7productS\0\0\0\14STOMP client"; /* A field table with one string. */
    const struct stomp_session *s = stomp_of(session);
    uint32_t heartbeat_s = s->expect_beat_ms / 1000;
    *info = (struct session_info){
        .protocol = protocols[s->conn.websocket != NULL][s->version],
        .client_properties = slice_of(properties, sizeof properties - 1),
        .mechanism = slice_str(s->by_certificate ? "EXTERNAL" : "PLAIN"),
        .channels = s->channel != NULL,
        .channel_max = 1,
        .heartbeat_s = heartbeat_s < UINT16_MAX ? (uint16_t)heartbeat_s : UINT16_MAX,
        .frame_max = s->settings->frame_max,
        .stats = stats_of(s),
    };
    conn_describe(&s->conn, info);
}

bool stomp_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info)
{
    const struct stomp_session *s = stomp_of(session);
    if (!s->channel || *cursor > STOMP_CHANNEL) return false;
    *cursor = STOMP_CHANNEL + 1;
    *info = (struct session_channel_info){
        .number = STOMP_CHANNEL,
        .confirm = s->receipts.requested > 0,
        .consumers = s->subscriptions.count,
        .unacked = s->deliveries.unacked.live,
        .unconfirmed = confirms_outstanding(&s->publisher.confirms),
        .stats = stats_of(s),
    };
    stomp_transactions_describe(s, info);
    return true;
}

const struct counts *stomp_channel_counts(const struct session *session, uint16_t channel)
{
    return channel == STOMP_CHANNEL ? &stomp_of(session)->counts : NULL;
}

bool stomp_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                         struct session_consumer_info *info)
{
    const struct stomp_session *s = stomp_of(session);
    uint64_t id;
    if (channel != STOMP_CHANNEL || !s->channel) return false;
    const struct stomp_subscription *sub = map_u64_next(&s->subscriptions, cursor, &id);
    if (!sub) return false;
    *info = (struct session_consumer_info){
        .tag = buf_slice(&sub->tag),
        .arguments = buf_slice(&sub->arguments),
        .group = sub->group,
        .id = sub->id,
        .queue = sub->queue,
        .prefetch = sub->prefetch,
        .no_ack = sub->ack_mode == STOMP_ACK_AUTO,
        .reads = sub->reader != NULL,
        .next = sub->reader ? sub->reader->offset : 0,
    };
    return true;
}
