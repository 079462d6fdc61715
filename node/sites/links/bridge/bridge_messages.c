/* A link's messages: from the source's consumer through the relay to the destination. */
#include <stdio.h>

#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/sites/links/bridge/bridge_internal.h"
#include "node/sites/links/bridge/retry_key.h"

static struct client *source_of(const struct bridge *l)
{
    return l->ends[BRIDGE_SOURCE].client;
}

static struct client *dest_of(const struct bridge *l)
{
    return l->ends[BRIDGE_DEST].client;
}

/* --- The consumer --- */

static struct window_sample sample(const struct bridge *l)
{
    return (struct window_sample){l->now_ms, l->relay.accepted, l->relay.accepted_bytes};
}

void bridge_consume(struct bridge *l, const struct bridge_consumer *consumer)
{
    CHECK(l->taking);
    subscription_want(&l->subscription, consumer, l->ack_mode == RELAY_NO_ACK);
    window_init(&l->window, consumer->prefetch, sample(l));
}

void bridge_cancel(struct bridge *l)
{
    CHECK(l->taking);
    subscription_cancel(&l->subscription, source_of(l), BRIDGE_CHANNEL);
}

static uint32_t wanted_prefetch(struct bridge *l)
{
    const struct subscription *s = &l->subscription;
    /* These consumers cannot be replaced without the risk of duplicates. */
    if (!s->adaptive || l->stream.kind == STREAM_LIKELY || l->stream.named) return s->prefetch;
    uint64_t round_trip_ms = s->round_trip_ms + l->relay.round_trip_ms + l->ack_delay_ms;
    return window_update(&l->window, sample(l), round_trip_ms, l->window_limit);
}

/* Messages that the destination will not take have used up the prefetch, and keep it from getting the others. */
static bool is_clogged(const struct bridge *l, uint64_t set_aside)
{
    uint16_t prefetch = l->subscription.prefetch;
    if (!prefetch || relay_is_full(&l->relay)) return false;
    if (2 * set_aside >= prefetch) return true;
    bool is_full = relay_pending(&l->relay) >= prefetch && l->relay.next - l->taken_at_replace >= prefetch;
    return is_full && relay_wants_lookahead(&l->relay, l->now_ms);
}

static void steer_consumer(struct bridge *l)
{
    struct subscription *s = &l->subscription;
    uint64_t set_aside = l->relay.undeliverable.total - l->aside_counted;
    if (s->state == SUBSCRIPTION_ACTIVE) {
        uint32_t prefetch = wanted_prefetch(l);
        if (is_clogged(l, set_aside) || prefetch != s->prefetch) {
            subscription_replace(s, source_of(l), BRIDGE_CHANNEL, &l->stream, (uint16_t)prefetch, l->now_ms);
            l->taken_at_replace = l->relay.next;
        }
    }
    /* The first look tells whether the source is a stream, and whether it is still the same one. */
    bool awaits_look = l->stream.kind != STREAM_NO && l->looks_open && !l->looked;
    bool has_probe = relay_has_probe(&l->relay) || undeliverable_has_probe(&l->relay.undeliverable);
    if (s->state == SUBSCRIPTION_WANTED && (awaits_look || has_probe)) return;
    uint8_t before = s->state;
    subscription_turn(s, source_of(l), BRIDGE_CHANNEL, &l->stream, relay_pending(&l->relay) + set_aside, l->now_ms);
    if (s->state != before) l->aside_counted = l->relay.undeliverable.total;
    if (s->state != SUBSCRIPTION_ACTIVE) window_restart_period(&l->window, sample(l));
}

/* AMQP 1.0 has no prefetch count, so the link keeps its credit and its held messages within one. Undeliverable messages
 * do not count. */
static void steer_credit(struct bridge *l)
{
    enum { UNLIMITED_CREDIT = 1000 }; /* at a time */
    struct subscription *s = &l->subscription;
    if (s->state == SUBSCRIPTION_NONE || relay_has_probe(&l->relay)) return;
    s->state = SUBSCRIPTION_ACTIVE;
    uint64_t round_trip_ms = s->round_trip_ms + l->relay.round_trip_ms + l->ack_delay_ms;
    if (s->adaptive) s->prefetch = (uint16_t)window_update(&l->window, sample(l), round_trip_ms, l->window_limit);
    uint64_t pending = relay_pending(&l->relay), credit = s->prefetch > pending ? s->prefetch - pending : 0;
    if (!s->prefetch) credit = UNLIMITED_CREDIT;
    if (!credit && relay_wants_lookahead(&l->relay, l->now_ms)) credit = 1;
    client_grant(source_of(l), BRIDGE_CHANNEL, (uint32_t)(credit < l->window_limit ? credit : l->window_limit));
}

static bool source_must_wait(const struct bridge *l)
{
    bool dest_is_full = bridge_is_running(l) && client_is_full(dest_of(l));
    return relay_is_full(&l->relay) || (l->rate && !l->rate_left) || dest_is_full;
}

uint64_t bridge_park_deadline_ms(const struct bridge *l)
{
    if (l->never_parks || l->draining || l->ack_mode == RELAY_NO_ACK || !bridge_may_forward(l)) return UINT64_MAX;
    return client_can_park(source_of(l)) ? undeliverable_park_ms(&l->relay.undeliverable) : UINT64_MAX;
}

/* The source is read only while the link has room for its messages, and no faster than the rate allows. */
void bridge_steer_source(struct bridge *l)
{
    if (l->rate && l->now_ms >= l->rate_at_ms + 1000) {
        l->rate_at_ms = l->now_ms;
        l->rate_left = l->rate;
    }
    if (l->draining || !subscription_holds_acks(&l->subscription))
        relay_settle(&l->relay, source_of(l), BRIDGE_CHANNEL);
    if (bridge_park_deadline_ms(l) != UINT64_MAX)
        relay_park(&l->relay, source_of(l), BRIDGE_CHANNEL, bridge_uri(l, BRIDGE_DEST), l->now_ms);
    if (!l->draining && client_is_amqp10(source_of(l))) steer_credit(l);
    else if (!l->draining) steer_consumer(l);
    client_pause(source_of(l), bridge_awaits_store(l) || source_must_wait(l));
}

bool bridge_stream_offset(const struct bridge *l, uint64_t *offset)
{
    if (!l->stream.has_next) return false;
    uint64_t oldest = relay_next_offset(&l->relay);
    *offset = oldest ? oldest - 1 : l->stream.next;
    return true;
}

void bridge_forget_source(struct bridge *l)
{
    struct block_store *store = bridge_store(l);
    uint64_t offset;
    if (store && store->borrower == l) store->borrower = NULL;
    if (bridge_stream_offset(l, &offset)) stream_source_advance(&l->stream, offset);
    if (l->stream.deleted) l->stream.next = l->stream.newest.next_offset = 0;
    l->stream.has_end = l->stream.deleted = l->stream.has_delivered = false;
    if (l->stream.kind == STREAM_NO && l->may_be_stream && !l->refused_offset) l->stream.kind = STREAM_UNKNOWN;
    l->look_queue = (struct slice){0}; /* The type names it again. */
    l->taking = l->looked = false;
    l->looks_open = 0;
    l->waiting = bridge_lag_messages(l);
    subscription_close(&l->subscription);
    /* Another broker can drop a blocked consumer of a stream again and again, and each new connection would repeat the
     * held messages for the neighbours of the full queue. */
    bool may_be_dropped = !l->stream.id && l->relay.refusing_since_ms;
    relay_forget_source(&l->relay, l->source_counts_returns && (l->stream.kind != STREAM_CERTAIN || may_be_dropped));
}

/* --- Deliveries --- */

/* Takes what a Warren broker says about its stream when an AMQP 1.0 link attaches. Fails the link and returns false if
 * the offset that it asked for belongs to another history. It has no credit yet, and reconnects at the right offset. */
static bool confirm_stream(struct bridge *l, struct slice identity)
{
    struct stream_source asked = l->stream;
    stream_source_looked(&l->stream, identity);
    l->stream.has_end = false;
    if (!asked.has_next || stream_source_start(&l->stream) == stream_source_start(&asked)) return true;
    bridge_fail(l, "source: the stream was declared again, or rolled back by a failover or a restore");
    return false;
}

/* Only the queues that can have a delivery limit add this header. */
static bool was_counted(const struct bridge *l, const struct client_event *e)
{
    struct amqp_properties_brief brief;
    int64_t count = 0;
    if (!l->source_counts_returns || client_is_amqp10(source_of(l)) || !e->method->basic_deliver.redelivered) return false;
    if (!amqp_properties_brief(e->properties, &brief)) amqp_table_find_integer(brief.headers, "x-delivery-count", &count);
    return count > 0;
}

/* Returns false if the link's type must not get the delivery. */
static bool check_delivery(struct bridge *l, const struct client_event *e)
{
    l->delivered = client_is_amqp10(source_of(l)) ? stream_source_fingerprint_amqp10(&l->stream, e)
                                                  : stream_source_fingerprint(&l->stream, e);
    l->delivered_was_counted = was_counted(l, e);
    if (bridge_has_lost_delivery(l)) return false;
    if (!bridge_may_forward(l)) return true;
    enum stream_delivery kind = stream_source_check(&l->stream, l->delivered);
    if (kind == STREAM_DELIVERY_REPEATED) /* Until it is acknowledged, it stands for the position of the next one. */
        relay_dropped(&l->relay, (struct delivery){e->method->basic_deliver.delivery_tag, l->stream.next + 1});
    if (kind == STREAM_DELIVERY_DIVERGED) {
        l->stream.deleted = true;
        bridge_fail(l, "source: the stream was replaced or rolled back, so the shovel copies all its messages again");
    }
    return kind == STREAM_DELIVERY_NEW;
}

bool bridge_source_event(struct bridge *l, const struct client_event *e)
{
    if (e->channel && e->channel != BRIDGE_CHANNEL) return false;
    if (e->kind == CLIENT_EVENT_DELIVERED) {
        l->deliveries++;
        if (!check_delivery(l, e)) return true;
    } else if (e->kind == CLIENT_EVENT_ANSWERED && client_is_amqp10(source_of(l))) {
        l->subscription.round_trip_ms = l->now_ms - l->subscription.asked_ms + 1; /* of the attach */
        if (e->text.size && !confirm_stream(l, e->text)) return true;
    } else if (e->kind == CLIENT_EVENT_ANSWERED && e->token == SUBSCRIPTION_TOKEN) {
        subscription_answered(&l->subscription, source_of(l), BRIDGE_CHANNEL, e->method, l->now_ms);
        return true;
    } else if (e->kind == CLIENT_EVENT_ANSWERED && e->token == SUBSCRIPTION_CANCEL_TOKEN) {
        subscription_cancelled(&l->subscription);
        return true;
    } else if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED && client_is_amqp10(source_of(l)) &&
               client_event_mentions(e, "amqp:resource-deleted")) {
        l->stream.deleted = true;
    } else if (e->reply_code && l->stream.kind == STREAM_LIKELY && client_event_mentions(e, "x-stream-offset")) {
        stream_source_rule_out(&l->stream);
        l->refused_offset = true;
    }
    return false;
}

static struct delivery take_delivery(struct bridge *l, uint64_t tag)
{
    CHECK(bridge_may_forward(l));
    if (l->delivered.next_offset) stream_source_advance(&l->stream, l->delivered.next_offset);
    if (l->delivered.next_offset >= l->stream.newest.next_offset) l->stream.newest = l->delivered;
    return (struct delivery){tag, l->delivered.next_offset, l->delivered_was_counted};
}

void bridge_forward(struct bridge *l, uint64_t delivery_tag, const struct amqp_method *publish, struct slice properties,
                    struct slice body)
{
    struct buf renewed = {0};
    if (bridge_has_lost_delivery(l)) return;
    if (l->renews_keys && retry_key_renew(&renewed, properties)) properties = buf_slice(&renewed);
    struct held_message *m = held_message_create(&publish->basic_publish, properties, body);
    if (l->delivered_blocks) held_message_add_blocks(m, l->delivered_blocks);
    buf_close(&renewed);
    relay_hold(&l->relay, take_delivery(l, delivery_tag), m);
    /* A message that needs no ack cannot return to the source, so it is always sent at once. */
    if (bridge_is_running(l) && (!l->draining || l->ack_mode == RELAY_NO_ACK))
        relay_send(&l->relay, dest_of(l), BRIDGE_CHANNEL, l->now_ms);
    if (l->rate_left) l->rate_left--;
    if (source_must_wait(l)) client_pause(source_of(l), true);
}

void bridge_drop(struct bridge *l, uint64_t delivery_tag)
{
    relay_dropped(&l->relay, take_delivery(l, delivery_tag));
}

void bridge_set_aside(struct bridge *l, uint64_t delivery_tag, const char *reason)
{
    if (bridge_has_lost_delivery(l)) return;
    undeliverable_add(&l->relay.undeliverable, take_delivery(l, delivery_tag), NULL, UNDELIVERABLE_REJECTED, reason,
                      l->now_ms);
}

/* --- The destination --- */

void bridge_steer_dest(struct bridge *l)
{
    if (relay_check_stall(&l->relay, dest_of(l), l->now_ms)) {
        bridge_fail(l, "destination: no publisher confirm received for %llu s",
                    (unsigned long long)l->relay.stall_ms / 1000);
        l->source_fine = true;
    } else if (!l->draining) {
        relay_send(&l->relay, dest_of(l), BRIDGE_CHANNEL, l->now_ms);
        undeliverable_retry(&l->relay.undeliverable, dest_of(l), BRIDGE_RETRY_CHANNEL, l->relay.hides_sequences,
                            !l->relay.in_flight, l->now_ms);
    }
}

/* Other errors would meet every message, so they fail the link, and its messages stay in order. */
static bool concerns_one_message(const struct bridge *l, const struct client_event *e)
{
    if (e->reply_code == AMQP_PRECONDITION_FAILED || e->reply_code == AMQP_CONTENT_TOO_LARGE) return true;
    if (e->reply_code == AMQP_ACCESS_REFUSED && client_event_mentions(e, "access to topic")) return true;
    return l->exchange_varies && (e->reply_code == AMQP_ACCESS_REFUSED || e->reply_code == AMQP_NOT_FOUND);
}

static void reject(struct bridge *l, enum relay_rejection how, struct slice text)
{
    char reason[AMQP_SHORTSTR_MAX + 1];
    snprintf(reason, sizeof reason, "%.*s", (int)text.size, text.size ? (const char *)text.data : "");
    relay_rejected(&l->relay, how, reason, l->now_ms);
}

static bool on_channel_closed(struct bridge *l, const struct client_event *e)
{
    struct amqp_method m = amqp_method_of(AMQP_CONFIRM_SELECT);
    if (!l->relay.in_flight || !concerns_one_message(l, e)) return false;
    reject(l, RELAY_CHANNEL_CLOSED, e->text);
    relay_forget_dest(&l->relay);
    m.confirm_select.no_wait = true;
    client_channel_open(dest_of(l), BRIDGE_CHANNEL, 0);
    client_send(dest_of(l), BRIDGE_CHANNEL, &m, 0);
    return true;
}

static void on_connection_closed(struct bridge *l, const struct client_event *e)
{
    bool malformed = e->reply_code == AMQP_FRAME_ERROR || e->reply_code == AMQP_SYNTAX_ERROR;
    l->rejected = undeliverable_expects_close(&l->relay.undeliverable);
    if (l->rejected || !l->relay.in_flight || (!malformed && e->reply_code != AMQP_INTERNAL_ERROR)) return;
    reject(l, malformed ? RELAY_CONNECTION_CLOSED : RELAY_INTERNAL_ERROR, e->text);
    l->rejected = true;
}

bool bridge_dest_event(struct bridge *l, const struct client_event *e)
{
    uint64_t tag;
    /* A message that is returned is confirmed too, after the return has failed the link. */
    if (!bridge_is_running(l)) return e->kind == CLIENT_EVENT_CONFIRMED || e->channel == BRIDGE_RETRY_CHANNEL;
    if (e->channel == BRIDGE_RETRY_CHANNEL) {
        if (undeliverable_event(&l->relay.undeliverable, e, &tag))
            relay_settle_retried(&l->relay, source_of(l), BRIDGE_CHANNEL, tag);
        return true;
    }
    if (e->kind == CLIENT_EVENT_CLOSED) on_connection_closed(l, e);
    if (e->channel != BRIDGE_CHANNEL) return false;
    l->returned += e->kind == CLIENT_EVENT_RETURNED;
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) return on_channel_closed(l, e);
    if (e->kind != CLIENT_EVENT_CONFIRMED) return false;
    if (e->reply_code) relay_unacceptable(&l->relay, e->number, e->text, l->now_ms);
    else relay_confirmed(&l->relay, e->number, e->multiple, e->ok, l->now_ms);
    return true;
}

/* --- Draining --- */

void bridge_drain(struct bridge *l)
{
    l->draining = true;
    if (l->restart_step == RESTART_DRAINING) l->restart_step = RESTART_NONE;
}

bool bridge_is_drained(const struct bridge *l)
{
    if (!bridge_is_running(l)) return true;
    return !l->relay.in_flight && !l->relay.undeliverable.in_flight && !relay_settleable(&l->relay);
}
