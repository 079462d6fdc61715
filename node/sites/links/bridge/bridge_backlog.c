/* How many messages wait at a link's source. */
#include "node/formats/message/table.h"
#include "node/sites/links/bridge/bridge_internal.h"

enum look_token { TOKEN_NONE, TOKEN_COUNT, TOKEN_STREAM_END, TOKEN_LAST_BATCH };

static uint64_t in_hand(const struct bridge *l)
{
    return relay_pending(&l->relay) + l->relay.undeliverable.count;
}

void bridge_looked(struct bridge *l, uint64_t waiting)
{
    l->waiting = waiting + in_hand(l);
    l->looked = true;
    l->looked_ms = l->now_ms;
    lag_looked(&l->lag, waiting + relay_pending(&l->relay), l->now_ms);
}

static bool source_is_open(const struct bridge *l)
{
    const struct client *source = l->ends[BRIDGE_SOURCE].client;
    return source && client_state(source) == CLIENT_OPEN;
}

bool bridge_is_backed_up(const struct bridge *l)
{
    return l->state == BRIDGE_FLOW && source_is_open(l) && client_is_paused(l->ends[BRIDGE_SOURCE].client);
}

uint64_t bridge_look_deadline_ms(const struct bridge *l)
{
    bool looks =
        l->look_queue.size && !l->failed && !l->looks_open && source_is_open(l) &&
        (l->ends[BRIDGE_SOURCE].address || client_channel_max(l->ends[BRIDGE_SOURCE].client) >= BRIDGE_LOOK_CHANNEL);
    return looks ? l->look_at_ms : UINT64_MAX;
}

static void ask(struct bridge *l, enum look_token token)
{
    struct buf arguments = {0};
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    if (token == TOKEN_LAST_BATCH) amqp_table_put_bool(&arguments, AMQP_LINK_LAST_BATCH, true);
    if (token != TOKEN_COUNT) amqp_table_put_bool(&arguments, AMQP_LINK_STREAM_END, true);
    if (token != TOKEN_COUNT && l->stream.replays) amqp_table_put_bool(&arguments, AMQP_LINK_REPLAYS, true);
    if (token == TOKEN_STREAM_END) {
        l->stream.gaps_from = l->stream.next;
        amqp_table_put_integer(&arguments, AMQP_LINK_OFFSET, (int64_t)l->stream.next);
    }
    m.queue_declare =
        (struct amqp_queue_declare){.queue = l->look_queue, .passive = true, .arguments = buf_slice(&arguments)};
    client_send(l->ends[BRIDGE_SOURCE].client, BRIDGE_LOOK_CHANNEL, &m, token);
    l->looks_open++;
    buf_close(&arguments);
}

void bridge_look(struct bridge *l)
{
    struct client *source = l->ends[BRIDGE_SOURCE].client;
    uint64_t passed = l->relay.acks + l->relay.undeliverable.total;
    if (passed > l->passed) lag_settled(&l->lag, passed - l->passed, l->now_ms);
    l->passed = passed;
    if (l->now_ms < bridge_look_deadline_ms(l)) return;
    if (client_is_amqp10(source)) {
        client_ask_available(source, BRIDGE_CHANNEL);
        l->look_at_ms = l->now_ms + LAG_LOOK_MS;
        return;
    }
    if (!client_channel_is_open(source, BRIDGE_LOOK_CHANNEL)) client_channel_open(source, BRIDGE_LOOK_CHANNEL, 0);
    if (l->stream.kind != STREAM_NO && client_has_link_extension(source)) {
        if (l->stream.starts_last && !l->stream.has_next) ask(l, TOKEN_LAST_BATCH);
        ask(l, TOKEN_STREAM_END);
    }
    ask(l, TOKEN_COUNT);
    l->acks_at_look = l->relay.acks;
    l->look_at_ms = l->now_ms + LAG_LOOK_MS;
}

/* Whether the consumer could have taken more when the source answered. The source had then seen the acks from before
 * the request, and had sent the deliveries from before its reply. */
static bool had_room(const struct bridge *l)
{
    uint64_t unacked = relay_pending(&l->relay) + l->relay.acks - l->acks_at_look;
    return l->subscription.state == SUBSCRIPTION_ACTIVE && unacked < l->subscription.prefetch;
}

/* A stream's length includes what was read already. Only Warren tells where a stream ends. With other brokers the link
 * knows that it has caught up when it gets fewer messages than it has room for. */
static void on_count(struct bridge *l, uint64_t length)
{
    const struct stream_source *s = &l->stream;
    bool idle = l->looked && l->deliveries == l->deliveries_at_look && had_room(l);
    l->deliveries_at_look = l->deliveries;
    if (s->kind == STREAM_NO) {
        bridge_looked(l, length);
        return;
    }
    /* A filter can keep the last messages of a stream from an idle link. */
    bool exact = s->has_end && s->has_next;
    bool caught_up = exact ? idle && s->filtered : idle || (s->has_next && had_room(l));
    if (caught_up) {
        bridge_looked(l, 0);
    } else if (exact) {
        uint64_t unread = s->end > s->next ? s->end - s->next - offset_gap_overlap(s->gaps, s->next, s->end) : 0;
        bridge_looked(l, unread < length ? unread : length);
        /* The link has crossed a gap since it asked, so the reply counts the wrong ones. */
        if (s->end >= OFFSET_GAP_MIN && s->next - s->gaps_from >= OFFSET_GAP_MIN) l->look_at_ms = l->now_ms;
    } else if (s->kind == STREAM_CERTAIN && s->has_next) {
        l->looked = false;
    } else {
        bridge_looked(l, length);
    }
}

/* If the stream was replaced between a look and basic.consume, the consumer has started at an offset of the old stream
 * and may have skipped messages. The link reconnects, and its first look then finds the new stream. */
static void on_stream_end(struct bridge *l, struct slice reply)
{
    struct stream_source seen = l->stream;
    bool has_consumer = l->subscription.state != SUBSCRIPTION_NONE && l->subscription.state != SUBSCRIPTION_WANTED;
    if (has_consumer || in_hand(l)) seen.restart_id = 0; /* No connection outlives a return to older disks. */
    stream_source_looked(&seen, reply);
    bool is_replaced = l->stream.id && seen.id != l->stream.id;
    if (is_replaced && (has_consumer || in_hand(l)))
        bridge_fail(l, "source: the stream was deleted and declared again");
    else if (seen.next < l->stream.next && (has_consumer || in_hand(l)))
        bridge_fail(l, "source: the stream was rolled back by a failover, a restore or a forced recovery");
    else l->stream = seen;
}

/* At the next connection, `last` could mean a later batch. An older version replies with the end of the stream. */
static void on_last_batch(struct bridge *l, struct slice reply, bool is_confirmed)
{
    if (!is_confirmed || l->stream.has_next) return;
    stream_source_looked(&l->stream, reply);
    if (!l->stream.has_next) stream_source_advance(&l->stream, l->stream.end);
    l->stream.has_end = false; /* This reply has the start of the batch. The next one has the end of the stream. */
}

void bridge_look_event(struct bridge *l, const struct client_event *e)
{
    if (e->kind == CLIENT_EVENT_AVAILABLE) bridge_looked(l, e->number);
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) {
        l->looks_open = 0;
        l->looked = false;
    }
    if (e->kind != CLIENT_EVENT_ANSWERED || e->token == TOKEN_NONE) return;
    l->looks_open--;
    if (e->token == TOKEN_STREAM_END) on_stream_end(l, e->method->queue_declare_ok.queue);
    else if (e->token == TOKEN_LAST_BATCH)
        on_last_batch(l, e->method->queue_declare_ok.queue, e->method->queue_declare_ok.message_count == 1);
    else if (l->look_queue.size) on_count(l, e->method->queue_declare_ok.message_count);
}

uint64_t bridge_lag_ms(const struct bridge *l, uint64_t now_ms)
{
    return l->state == BRIDGE_FINISHED ? 0 : lag_ms(&l->lag, now_ms);
}

uint64_t bridge_lag_messages(const struct bridge *l)
{
    return l->waiting > in_hand(l) ? l->waiting : in_hand(l);
}

/* A federated queue that wants no messages has no consumer upstream, and nothing is owed to it. */
bool bridge_lag_is_known(const struct bridge *l)
{
    bool wants_nothing = l->taking && !l->look_queue.size && l->subscription.state == SUBSCRIPTION_NONE;
    bool is_stale = bridge_is_backed_up(l) && l->now_ms >= l->looked_ms + 2 * (uint64_t)LAG_LOOK_MS;
    return source_is_open(l) && ((l->looked && !is_stale) || wants_nothing);
}
