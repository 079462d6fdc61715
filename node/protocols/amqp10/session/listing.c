/* What listings and metrics show of a connection. Each session appears as a channel, with a number that is one higher. */
#include "node/formats/message/table.h"
#include "node/protocols/amqp10/session/internal.h"

enum { CURSOR_BITS = 32 };

/* Every message is tracked until it is stored, but only an unsettled one counts as confirmed. */
static struct session_stats stats_of(const struct amqp10_session *s)
{
    struct session_stats stats = s->stats;
    stats.publish_to_confirm -= s->settled_published;
    stats.confirm -= s->settled_stored;
    return stats;
}

void amqp10_session_add_stats(const struct amqp10_session *s, struct session_stats *sum)
{
    struct session_stats stats = stats_of(s);
    session_stats_add(sum, &stats);
}

void amqp10_info(const struct session *session, struct session_info *info)
{
    const struct amqp10_connection *c = amqp10_connection_of(session);
    *info = (struct session_info){
        .protocol = c->conn.websocket ? "Web AMQP 1-0" : "AMQP 1-0",
        .client_properties = buf_slice(&c->client_properties),
        .mechanism = buf_slice(&c->mechanism),
        .channel_max = c->channel_max,
        .heartbeat_s = c->principal.settings->heartbeat_s,
        .frame_max = c->frame_max,
        .stats = c->stats,
        .blocked = c->blocked_by_alarm,
    };
    amqp_table_find_string(info->client_properties, "connection_name", &info->connection_name);
    LIST_FOR(&c->turns, turn) {
        info->channels += amqp10_session_at(turn)->channel != NULL;
        amqp10_session_add_stats(amqp10_session_at(turn), &info->stats);
    }
    conn_describe(&c->conn, info);
}

/* Returns the open session with the lowest number from `first` on, or NULL. */
static const struct amqp10_session *first_from(const struct session *session, uint64_t first)
{
    const struct amqp10_connection *c = amqp10_connection_of(session);
    const struct amqp10_session *best = map_u64_get(&c->sessions, first);
    if (best && best->channel) return best;
    best = NULL;
    LIST_FOR(&c->turns, turn) {
        const struct amqp10_session *s = amqp10_session_at(turn);
        if (s->channel && s->number >= first && (!best || s->number < best->number)) best = s;
    }
    return best;
}

bool amqp10_next_channel(const struct session *session, uint64_t *cursor, struct session_channel_info *info)
{
    const struct amqp10_session *s = first_from(session, *cursor ? *cursor - 1 : 0);
    if (!s) return false;
    *cursor = s->number + 2U;
    *info = (struct session_channel_info){.number = s->number + 1,
                                          .confirm = s->stats.publish > s->settled_published,
                                          .consumers = s->consumers.count,
                                          .unacked = s->deliveries.unacked.live,
                                          .unconfirmed = confirms_outstanding(&s->publisher.confirms),
                                          .stats = stats_of(s)};
    amqp10_transactions_count(s, info);
    return true;
}

/* The high half of the cursor is 0 for the sessions that are gone, and otherwise a session's number plus 1. */
bool amqp10_next_exchange(const struct session *session, uint64_t *cursor, struct session_exchange_info *info)
{
    const struct amqp10_connection *c = amqp10_connection_of(session);
    size_t at = (uint32_t)*cursor;
    for (uint64_t source = *cursor >> CURSOR_BITS; source <= c->channel_max + 1U; source++, at = 0) {
        const struct amqp10_session *s = source ? map_u64_get(&c->sessions, source - 1) : NULL;
        if ((source && !s) || !counts_next_exchange(s ? &s->counts : &c->counts, &at, info)) continue;
        *cursor = source << CURSOR_BITS | at;
        return true;
    }
    return false;
}

const struct counts *amqp10_channel_counts(const struct session *session, uint16_t channel)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    return s ? &s->counts : NULL;
}

bool amqp10_next_consumer(const struct session *session, uint16_t channel, size_t *cursor,
                          struct session_consumer_info *info)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    uint64_t id;
    const struct amqp10_link *link = s ? map_u64_next(&s->consumers, cursor, &id) : NULL;
    if (!link) return false;
    *info = (struct session_consumer_info){.tag = amqp10_consumer_tag(link),
                                           .arguments = buf_slice(&link->arguments),
                                           .group = link->group,
                                           .id = link->consumer,
                                           .queue = link->queue,
                                           .no_ack = link->settle_mode == AMQP10_SEND_SETTLED,
                                           .reads = link->reader != NULL,
                                           .next = link->reader ? link->reader->stream.offset : 0};
    return true;
}

/* --- Sessions and links --- */

struct slice amqp10_connection_container(const struct session *session)
{
    if (session->protocol != &amqp10_protocol.session) return (struct slice){0};
    const struct buf *container = &amqp10_connection_of(session)->container;
    return container->size ? buf_slice(container) : slice_str("");
}

bool amqp10_connection_next_session(const struct session *session, size_t *cursor, struct amqp10_session_info *info)
{
    const struct amqp10_session *s =
        session->protocol == &amqp10_protocol.session ? first_from(session, *cursor) : NULL;
    if (!s) return false;
    *cursor = s->number + 1U;
    *info = (struct amqp10_session_info){.channel = s->number,
                                         .handle_max = s->handle_max,
                                         .next_incoming_id = s->next_incoming_id,
                                         .incoming_window = s->incoming_window > 0 ? s->incoming_window : 0,
                                         .next_outgoing_id = s->next_outgoing_id,
                                         .remote_incoming_window = s->remote_window,
                                         .unsettled = s->deliveries.unacked.live};
    return true;
}

bool amqp10_connection_next_link(const struct session *session, uint16_t channel, size_t *cursor,
                                 struct amqp10_link_info *info)
{
    const struct amqp10_session *s =
        session->protocol == &amqp10_protocol.session ? amqp10_session_of(session, channel + 1) : NULL;
    const struct amqp10_link *link;
    uint64_t handle;
    do link = s ? map_u64_next(&s->links, cursor, &handle) : NULL;
    while (link && link->state != AMQP10_ATTACHED);
    if (!link) return false;
    bool is_incoming = amqp10_link_is_incoming(link);
    *info = (struct amqp10_link_info){
        .handle = link->handle,
        .name = buf_slice(&link->name),
        .address = buf_slice(&link->address),
        .queue = amqp10_name_slice(&link->queue_name),
        .is_incoming = is_incoming,
        .settle_mode = link->settle_mode,
        .message_size_max = is_incoming ? s->connection->principal.settings->message_size_max : link->message_size_max,
        .delivery_count = link->delivery_count,
        .credit = link->credit,
        .unconfirmed = link->unconfirmed};
    return true;
}

size_t amqp10_connection_link_count(const struct session *session)
{
    size_t count = 0;
    if (session->protocol->next_channel != amqp10_next_channel) return 0;
    LIST_FOR(&amqp10_connection_of(session)->turns, turn) count += amqp10_session_at(turn)->links.count;
    return count;
}
