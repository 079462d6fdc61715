/* Hands the broker's calls to the session's protocol. The folder `connection` implements the shard's calls, and
 * node/protocols/rules/counts.c the walks over counters. */
#include "node/queue/client/protocol.h"

bool session_wants_deliveries(const struct session *s)
{
    return !s->protocol->wants_deliveries || s->protocol->wants_deliveries(s);
}

void session_reply(struct session *s, uint16_t channel, const struct backend_reply *reply)
{
    s->protocol->reply(s, channel, reply);
}

void session_parted(struct session *s, uint16_t channel)
{
    if (s->protocol->parted) s->protocol->parted(s, channel);
}

void session_close_progressed(struct session *s, uint16_t channel, uint64_t now_ms)
{
    if (s->protocol->close_progressed) s->protocol->close_progressed(s, channel, now_ms);
}

void session_confirm(struct session *s, uint16_t channel, uint64_t tag, bool ok)
{
    if (s->protocol->confirm) s->protocol->confirm(s, channel, tag, ok);
}

void session_deliver(struct session *s, uint16_t channel, const struct session_delivery *delivery)
{
    if (s->protocol->deliver) s->protocol->deliver(s, channel, delivery);
}

void session_piece(struct session *s, uint16_t channel, uint32_t reader, struct part piece, uint64_t next)
{
    s->has_new_range = true;
    if (s->protocol->piece) s->protocol->piece(s, channel, reader, piece, next);
}

bool session_drop_range(struct session *s, uint16_t channel, uint32_t reader, uint64_t *offset)
{
    return !s->has_new_range && s->protocol->drop_range && s->protocol->drop_range(s, channel, reader, offset);
}

bool session_is_closing(const struct session *s)
{
    return s->protocol->is_closing && s->protocol->is_closing(s);
}

size_t session_output_bytes(struct session *s)
{
    return s->protocol->output_bytes ? s->protocol->output_bytes(s) : 0;
}

void session_pause_input(struct session *s, uint64_t until_ms)
{
    if (s->protocol->pause_input) s->protocol->pause_input(s, until_ms);
}

void session_credit(struct session *s, uint16_t channel, const struct session_credit *state)
{
    if (s->protocol->credit) s->protocol->credit(s, channel, state);
}

void session_activate(struct session *s, uint16_t channel, uint32_t reader, bool active)
{
    if (s->protocol->activate) s->protocol->activate(s, channel, reader, active);
}

void session_appended(struct session *s, uint64_t tag, const struct partition_result *result)
{
    if (s->protocol->appended) s->protocol->appended(s, tag, result);
}

bool session_reads_large(const struct session *s)
{
    return s->protocol->reads_large && s->protocol->reads_large(s);
}

bool session_is_holding(const struct session *s, uint16_t channel)
{
    return s->protocol->is_holding && s->protocol->is_holding(s, channel);
}

void session_consumer_cancelled(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                                uint64_t timeout_ms)
{
    if (s->protocol->consumer_cancelled) s->protocol->consumer_cancelled(s, channel, group, consumer, timeout_ms);
}

void session_cancel_consumers(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg)
{
    if (s->protocol->cancel_consumers) s->protocol->cancel_consumers(s, gone, arg);
}

bool session_watches_deletions(const struct session *s)
{
    return s->protocol->queues_deleted != NULL;
}

void session_queues_deleted(struct session *s)
{
    s->protocol->queues_deleted(s);
}

void session_registry_changed(struct session *s, uint64_t now_ms)
{
    s->protocol->registry_changed(s, now_ms);
}

void session_close(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    s->protocol->close(s, reply_code, text, now_ms);
}

void session_info(const struct session *s, struct session_info *info)
{
    s->protocol->info(s, info);
}

bool session_next_channel(const struct session *s, uint64_t *cursor, struct session_channel_info *info)
{
    return s->protocol->next_channel && s->protocol->next_channel(s, cursor, info);
}

bool session_next_consumer(const struct session *s, uint16_t channel, size_t *cursor,
                           struct session_consumer_info *info)
{
    return s->protocol->next_consumer && s->protocol->next_consumer(s, channel, cursor, info);
}

void session_stats_add(struct session_stats *to, const struct session_stats *from)
{
    uint64_t *sums = (uint64_t *)to;
    const uint64_t *more = (const uint64_t *)from;
    for (size_t i = 0; i < sizeof *to / sizeof *sums; i++) sums[i] += more[i];
}
