/* What listings show of a session. */
#include "node/protocols/amqp/session/channel_internal.h"

void amqp_session_info(const struct session *session, struct session_info *info)
{
    const struct amqp_session *s = amqp_of(session);
    *info = (struct session_info){0};
    info->client_properties = buf_slice(&s->client_properties);
    info->connection_name = buf_slice(&s->connection_name);
    info->mechanism = buf_slice(&s->mechanism);
    info->channels = s->channel_count;
    info->channel_max = s->channel_max;
    info->heartbeat_s = s->heartbeat_s;
    info->frame_max = s->frame_max;
    info->stats = s->closed ? s->closed->stats : (struct session_stats){0};
    const struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) session_stats_add(&info->stats, &ch->stats);
    conn_describe(&s->conn, info);
}

bool amqp_session_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info)
{
    const struct channel *ch = session_walk_channels(amqp_of(session), cursor);
    if (!ch) return false;
    *info = (struct session_channel_info){
        .number = ch->number,
        .prefetch = ch->prefetch,
        .global_prefetch = ch->global_prefetch,
        .confirm = ch->publisher.confirms.enabled,
        .consumers = ch->consumers.count,
        .unacked = ch->deliveries.unacked.live,
        .unconfirmed = ch->publisher.confirms.enabled ? confirms_outstanding(&ch->publisher.confirms) : 0,
        .stats = ch->stats,
    };
    if (ch->tx.open) transaction_describe(ch->tx.open, info);
    return true;
}

bool amqp_session_next_consumer(const struct session *session, uint16_t number, size_t *cursor,
                                struct session_consumer_info *info)
{
    const struct channel *ch = session_channel(amqp_of(session), number);
    uint64_t id;
    const struct consumer *c = ch ? map_u64_next(&ch->consumers, cursor, &id) : NULL;
    if (!c) return false;
    *info = (struct session_consumer_info){
        .tag = channel_consumer_tag(c),
        .arguments = c->arguments,
        .group = c->group,
        .id = c->id,
        .queue = c->queue,
        .prefetch = c->prefetch,
        .no_ack = c->no_ack,
        .exclusive = c->exclusive,
        .reads = c->log,
        .next = c->log ? channel_log_next(c) : 0,
    };
    return true;
}

/* The closed channels' together, then each open one's: the cursor's upper half says which. */
bool amqp_session_next_exchange(const struct session *session, uint64_t *cursor, struct session_exchange_info *info)
{
    const struct amqp_session *s = amqp_of(session);
    for (;;) {
        uint64_t which = *cursor >> 32; /* 0: the closed ones; else a number plus 1 */
        size_t at = (uint32_t)*cursor;
        const struct counts *counts = s->closed ? &s->closed->counts : NULL;
        if (which) {
            uint64_t number = which - 1;
            const struct channel *ch = session_walk_channels(s, &number);
            if (!ch) return false;
            if (number != which) at = 0; /* that one has closed */
            which = number;
            counts = &ch->counts;
        }
        bool found = counts && counts_next_exchange(counts, &at, info);
        *cursor = found ? which << 32 | at : (which + 1) << 32;
        if (found) return true;
    }
}

const struct counts *amqp_session_channel_counts(const struct session *session, uint16_t channel)
{
    const struct channel *ch = session_channel(amqp_of(session), channel);
    return ch ? &ch->counts : NULL;
}
