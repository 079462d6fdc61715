/* AMQP 0-9-1 as one of the protocols that the shard and the broker know. */
#include "node/protocols/amqp/session/session_internal.h"

static struct amqp_session *own(const struct session *s)
{
    return (struct amqp_session *)s; /* its first member */
}

static void set_tls(struct session *s, const struct session_tls *tls)
{
    access_set_tls(&own(s)->principal, tls);
}

static void destroy(struct session *s)
{
    amqp_session_destroy(own(s));
}

static void abandon(struct session *s)
{
    amqp_session_abandon(own(s));
}

static void trust(struct session *s, struct slice owner)
{
    access_trust(&own(s)->principal, owner);
}

static size_t take_input(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms)
{
    own(s)->reads_large = false;
    return amqp_session_input(own(s), data, size, now_ms);
}

static bool reads_large(const struct session *s)
{
    return own(s)->reads_large;
}

static bool stalled(const struct session *s)
{
    return amqp_session_stalled(own(s));
}

static struct buf *output(struct session *s)
{
    return amqp_session_output(own(s));
}

static void written(struct session *s, uint64_t now_ms)
{
    amqp_session_written(own(s), now_ms);
}

static void turn_end(struct session *s, uint64_t now_ms)
{
    amqp_session_turn_end(own(s), now_ms);
}

static uint64_t deadline_ms(const struct session *s)
{
    return amqp_session_deadline_ms(own(s));
}

static void tick(struct session *s, uint64_t now_ms)
{
    amqp_session_tick(own(s), now_ms);
}

static enum session_state state(const struct session *s)
{
    return amqp_session_state(own(s));
}

static bool wants_deliveries(const struct session *s)
{
    return amqp_session_wants_deliveries(own(s));
}

static void drained(struct session *s, uint64_t now_ms)
{
    amqp_session_drained(own(s), now_ms);
}

static void reply(struct session *s, uint16_t channel, const struct backend_reply *reply)
{
    amqp_session_reply(own(s), channel, reply);
}

static void parted(struct session *s, uint16_t channel)
{
    amqp_session_parted(own(s), channel);
}

static void confirm(struct session *s, uint16_t channel, uint64_t tag, bool ok)
{
    amqp_session_confirm(own(s), channel, tag, ok);
}

static void deliver(struct session *s, uint16_t channel, const struct session_delivery *delivery)
{
    amqp_session_deliver(own(s), channel, delivery);
}

static void piece(struct session *s, uint16_t channel, uint32_t reader, struct part bytes, uint64_t next)
{
    amqp_session_piece(own(s), channel, reader, bytes, next);
}

static bool is_holding(const struct session *s, uint16_t channel)
{
    return amqp_session_is_holding(own(s), channel);
}

static void consumer_cancelled(struct session *s, uint16_t channel, uint32_t group, uint32_t consumer,
                               uint64_t timeout_ms)
{
    amqp_session_consumer_cancelled(own(s), channel, group, consumer, timeout_ms);
}

static void cancel_consumers(struct session *s, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg)
{
    amqp_session_cancel_consumers(own(s), gone, arg);
}

static void block(struct session *s, const char *reason)
{
    amqp_session_block(own(s), reason);
}

static void registry_changed(struct session *s, uint64_t now_ms)
{
    amqp_session_registry_changed(own(s), now_ms);
}

static void end(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    amqp_session_close(own(s), reply_code, text, now_ms);
}

static void info(const struct session *s, struct session_info *info)
{
    amqp_session_info(own(s), info);
}

static bool next_channel(const struct session *s, uint64_t *cursor, struct session_channel_info *info)
{
    return amqp_session_next_channel(own(s), cursor, info);
}

static bool next_exchange(const struct session *s, uint64_t *cursor, struct session_exchange_info *info)
{
    return amqp_session_next_exchange(own(s), cursor, info);
}

static bool next_channel_exchange(const struct session *s, uint16_t channel, size_t *cursor,
                                  struct session_exchange_info *info)
{
    return amqp_session_next_channel_exchange(own(s), channel, cursor, info);
}

static bool next_channel_queue(const struct session *s, uint16_t channel, size_t *cursor,
                               struct session_queue_counts *counts)
{
    return amqp_session_next_channel_queue(own(s), channel, cursor, counts);
}

static bool next_consumer(const struct session *s, uint16_t channel, size_t *cursor, struct session_consumer_info *info)
{
    return amqp_session_next_consumer(own(s), channel, cursor, info);
}

const struct session_protocol amqp_protocol = {
    .set_tls = set_tls,
    .destroy = destroy,
    .abandon = abandon,
    .trust = trust,
    .input = take_input,
    .reads_large = reads_large,
    .stalled = stalled,
    .output = output,
    .written = written,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .state = state,
    .wants_deliveries = wants_deliveries,
    .drained = drained,
    .reply = reply,
    .parted = parted,
    .confirm = confirm,
    .deliver = deliver,
    .piece = piece,
    .is_holding = is_holding,
    .consumer_cancelled = consumer_cancelled,
    .cancel_consumers = cancel_consumers,
    .block = block,
    .registry_changed = registry_changed,
    .close = end,
    .info = info,
    .next_channel = next_channel,
    .next_exchange = next_exchange,
    .next_channel_exchange = next_channel_exchange,
    .next_channel_queue = next_channel_queue,
    .next_consumer = next_consumer,
};
