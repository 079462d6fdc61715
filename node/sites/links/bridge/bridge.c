#include <stdarg.h>
#include <stdio.h>

#include "base/secret.h"
#include "base/u64.h"
#include "node/formats/message/table.h"
#include "node/sites/links/bridge/bridge_internal.h"

/* A client's events arrive with its end, so that one callback serves both. */
static void on_source(void *self, const struct client_event *e);
static void on_dest(void *self, const struct client_event *e);

void bridge_init(struct bridge *l, const struct bridge_type *type, const struct bridge_host *host, void *host_self,
                 uint64_t now_ms)
{
    *l = (struct bridge){.host = host, .host_self = host_self, .type = type, .state = BRIDGE_WAITING, .now_ms = now_ms};
    l->restart_at_ms = now_ms;
    l->wake_ms = l->window_limit = UINT64_MAX;
    l->identity = 1;
    relay_init(&l->relay, RELAY_ON_CONFIRM, now_ms);
}

static void connect_end(struct bridge *l, enum bridge_side side)
{
    struct bridge_end *end = &l->ends[side];
    const struct client_uri *uri = bridge_uri(l, side);
    struct client_settings settings = client_settings_of(uri);
    settings.name = l->name;
    settings.link_id = l->identity;
    settings.unprivileged = l->privilege != LINK_PRIVILEGED;
    settings.amqp10.address = end->address;
    settings.amqp10.receives = side == BRIDGE_SOURCE;
    settings.amqp10.settled = side == BRIDGE_SOURCE ? l->ack_mode == RELAY_NO_ACK : l->ack_mode != RELAY_ON_CONFIRM;
    end->ready = false;
    end->client = client_create(&settings, side == BRIDGE_SOURCE ? on_source : on_dest, l, l->now_ms);
    client_use_store(end->client, bridge_store(l));
    l->host->connect(l->host_self, side, end->client, uri);
    const char *obstacle = link_privilege_obstacle((enum link_privilege)l->privilege, uri);
    if (obstacle) client_lost(end->client, obstacle); /* The host has not had a turn to send anything. */
}

static void start(struct bridge *l)
{
    l->relay.mode = l->ack_mode;
    l->look_at_ms = 0;
    l->failed = false;
    if (!l->taking) l->wake_ms = UINT64_MAX; /* the type's wish was for the time that has ended */
    l->starts++;
    l->setup_ms = l->now_ms;
    l->state = BRIDGE_STARTING;
    if (!l->ends[BRIDGE_SOURCE].client) connect_end(l, BRIDGE_SOURCE);
    connect_end(l, BRIDGE_DEST);
}

static void disconnect(struct bridge *l, enum bridge_side side)
{
    struct bridge_end *end = &l->ends[side];
    if (!end->client) return;
    client_mute(end->client);
    client_close(end->client, 200, "Goodbye");
    l->host->disconnect(l->host_self, side);
    end->client = NULL;
    end->ready = false;
    if (side == BRIDGE_SOURCE) {
        bridge_forget_source(l);
    } else {
        relay_forget_dest(&l->relay);
        undeliverable_forget_dest(&l->relay.undeliverable);
    }
}

static void disconnect_all(struct bridge *l)
{
    disconnect(l, BRIDGE_DEST);
    disconnect(l, BRIDGE_SOURCE);
}

void bridge_close(struct bridge *l)
{
    disconnect_all(l);
    relay_close(&l->relay);
}

void bridge_fail(struct bridge *l, const char *format, ...)
{
    va_list arguments;
    l->source_fine = false;
    if (l->failed || l->state == BRIDGE_FINISHED) return;
    l->failed = true;
    va_start(arguments, format);
    secret_vformat(l->reason, sizeof l->reason, format, arguments);
    va_end(arguments);
}

void bridge_finish(struct bridge *l, const char *why)
{
    if (l->state == BRIDGE_FINISHED) return;
    snprintf(l->reason, sizeof l->reason, "%s", why);
    l->state = BRIDGE_FINISHED;
}

void bridge_restart(struct bridge *l, const char *why)
{
    if (l->state == BRIDGE_FINISHED) return;
    if (l->state != BRIDGE_WAITING) bridge_fail(l, "%s", why);
    l->restart_at_ms = 0;
}

/* --- the clients' events --- */

/* Reasons name hosts, ports and vhosts. */
static const char *reason_of(const struct bridge *l, enum bridge_side side)
{
    if (l->ends[side].ready || !bridge_uri(l, side)->ambiguous) return client_reason(l->ends[side].client);
    return "the connection failed. The reason is hidden, because the URI has an @ after the host and may contain an "
           "unescaped password: write @ as %40, / as %2F, ? as %3F and # as %23";
}

static void on_event(struct bridge *l, enum bridge_side side, const struct client_event *e)
{
    switch (e->kind) {
    case CLIENT_EVENT_OPENED:
        if (side == BRIDGE_SOURCE && l->ends[side].address) return; /* See attach_source(). */
        client_channel_open(l->ends[side].client, BRIDGE_CHANNEL, 0);
        if (l->ends[side].address) return;
        l->type->opened(l, side);
        return;
    case CLIENT_EVENT_CLOSED:
        if (l->type->closed) l->type->closed(l, side, e);
        bridge_fail(l, "%s: %s", side == BRIDGE_SOURCE ? "source" : "destination", reason_of(l, side));
        return;
    case CLIENT_EVENT_CONFIRMED:
    case CLIENT_EVENT_BLOCKED: /* bridge_turn() looks at it */
    case CLIENT_EVENT_UNBLOCKED:
    case CLIENT_EVENT_WRITABLE:
        return;
    default:
        if (e->kind == CLIENT_EVENT_ANSWERED && !l->ends[side].ready) l->setup_ms = l->now_ms;
        if (e->kind == CLIENT_EVENT_ANSWERED && l->ends[side].address) bridge_ready(l, side);
        else l->type->event(l, side, e);
    }
}

/* Events arrive between turns, and round trips are measured by them. */
static void update_time(struct bridge *l, enum bridge_side side)
{
    uint64_t now_ms = client_now_ms(l->ends[side].client);
    if (now_ms > l->now_ms) l->now_ms = now_ms;
}

static void on_source(void *self, const struct client_event *e)
{
    struct bridge *l = self;
    update_time(l, BRIDGE_SOURCE);
    l->delivered_blocks = e->blocks;
    if (e->channel == BRIDGE_LOOK_CHANNEL || e->kind == CLIENT_EVENT_AVAILABLE) bridge_look_event(l, e);
    else if (!bridge_source_event(l, e)) on_event(l, BRIDGE_SOURCE, e);
    l->delivered_blocks = NULL;
}

static void on_dest(void *self, const struct client_event *e)
{
    struct bridge *l = self;
    bool source_fine = !l->failed || l->source_fine;
    update_time(l, BRIDGE_DEST);
    if (!bridge_dest_event(l, e)) on_event(l, BRIDGE_DEST, e);
    l->source_fine = source_fine;
}

/* --- the turn --- */

static bool has_closed(const struct bridge *l, enum bridge_side side)
{
    const struct client *c = l->ends[side].client;
    return c && client_state(c) == CLIENT_CLOSED;
}

/* Closing the source returns the held messages. That is best where it costs nothing, since other consumers can then
 * have them. Elsewhere a destination that fails again and again would use up their delivery limit. The search
 * for a message that makes the destination close its connection needs the held messages, too. */
static bool source_stays(const struct bridge *l)
{
    if (l->drops_messages) return false;
    if (!l->source_fine || l->reconnect_ms == BRIDGE_NEVER || !l->ends[BRIDGE_SOURCE].client) return false;
    if (l->taking) return (l->source_counts_returns || l->rejected) && l->ack_mode == RELAY_ON_CONFIRM;
    return has_closed(l, BRIDGE_DEST);
}

static void begin_wait(struct bridge *l)
{
    bool stays = source_stays(l);
    if (l->source_fine && l->relay.in_flight) relay_failed(&l->relay);
    for (int side = 0; side < BRIDGE_SIDES; side++) /* only the end that failed moves on: all pairs are tried in time */
        if (has_closed(l, (enum bridge_side)side) && l->restart_step != RESTART_CLOSING) l->ends[side].uri_at++;
    l->restart_step = RESTART_NONE;
    disconnect(l, BRIDGE_DEST);
    if (!stays) disconnect(l, BRIDGE_SOURCE);
    /* An operator who restarts the link may have removed the original of its probe from the source. */
    if (!stays && !l->restart_at_ms) undeliverable_close(&l->relay.undeliverable);
    l->failed = l->rejected = false;
    if (!l->taking) l->wake_ms = UINT64_MAX;
    if (l->reconnect_ms == BRIDGE_NEVER && l->restart_at_ms) {
        l->drops_messages = true;
        l->state = BRIDGE_FINISHED;
        return;
    }
    l->restart_at_ms = l->restart_at_ms ? l->now_ms + l->reconnect_ms : l->now_ms;
    l->state = BRIDGE_WAITING;
}

/* An AMQP 1.0 link is a consumer even without credit, and could be a queue's single active one. So it is attached only
 * when the destination is ready. */
static void attach_source(struct bridge *l)
{
    const struct bridge_end *source = &l->ends[BRIDGE_SOURCE];
    if (!source->address || l->state != BRIDGE_STARTING || l->failed || !l->ends[BRIDGE_DEST].ready) return;
    if (client_state(source->client) != CLIENT_OPEN || client_channel_is_open(source->client, BRIDGE_CHANNEL)) return;
    if (l->stream.has_next) client_start_at_offset(source->client, stream_source_start(&l->stream));
    client_channel_open(source->client, BRIDGE_CHANNEL, 0);
    l->subscription.asked_ms = l->now_ms;
}

/* Each link has buffers beside the messages that it holds, so many links must have smaller ones. */
static void limit_buffers(struct bridge *l)
{
    const struct relay_budget *budget = l->relay.budget;
    if (!budget || !budget->bytes_max) return;
    for (int side = 0; side < BRIDGE_SIDES; side++)
        if (l->ends[side].client) client_limit_buffers(l->ends[side].client, budget->bytes_max / 4 / budget->relays);
}

void bridge_turn(struct bridge *l, uint64_t now_ms)
{
    l->now_ms = now_ms;
    limit_buffers(l);
    for (int side = 0; side < BRIDGE_SIDES; side++)
        if (l->ends[side].client) client_tick(l->ends[side].client, now_ms);
    if (l->state == BRIDGE_STARTING && now_ms >= l->setup_ms + BRIDGE_SETUP_MS)
        bridge_fail(l, "setup timed out: no progress for %d s", BRIDGE_SETUP_MS / 1000);
    bridge_check_store(l);
    attach_source(l);
    if (bridge_is_running(l)) bridge_steer_dest(l);
    if (bridge_is_running(l)) {
        bool held_up = client_is_full(l->ends[BRIDGE_DEST].client) || relay_is_refused(&l->relay);
        held_up |= undeliverable_has_probe(&l->relay.undeliverable);
        l->state = held_up ? BRIDGE_FLOW : BRIDGE_RUNNING;
    }
    bridge_look(l);
    if (bridge_may_forward(l)) bridge_steer_source(l);
    if (l->state == BRIDGE_FINISHED) disconnect_all(l);
    else if (!bridge_restart_waits(l) && l->failed) begin_wait(l);
    if (l->drops_messages) relay_forget_source(&l->relay, false);
    l->drops_messages = false;
    if (l->state == BRIDGE_WAITING && now_ms >= l->restart_at_ms && bridge_may_start(l)) {
        if (!l->restart_at_ms) { /* an operator has restarted the link */
            disconnect_all(l);
            relay_forget_source(&l->relay, false);
        }
        l->restart_at_ms = now_ms; /* not 0: only a person's wish makes it that */
        start(l);
    }
    lag_running(&l->lag, bridge_is_running(l) && !bridge_is_backed_up(l), now_ms);
}

uint64_t bridge_deadline_ms(const struct bridge *l)
{
    if (l->state == BRIDGE_FINISHED) return UINT64_MAX;
    if (l->restart_step == RESTART_CLOSING) return client_deadline_ms(l->ends[BRIDGE_SOURCE].client);
    if (l->failed) return l->now_ms;
    uint64_t at = l->wake_ms;
    for (int side = 0; side < BRIDGE_SIDES; side++)
        if (l->ends[side].client) at = u64_min(at, client_deadline_ms(l->ends[side].client));
    at = u64_min(at, bridge_look_deadline_ms(l));
    if (l->restart_step == RESTART_DRAINING) at = u64_min(at, l->drain_until_ms);
    if (l->draining) return at;
    at = u64_min(at, bridge_store_deadline_ms(l));
    at = u64_min(at, bridge_park_deadline_ms(l));
    at = u64_min(at, subscription_deadline_ms(&l->subscription));
    if (l->taking && l->rate && !l->rate_left) at = u64_min(at, l->rate_at_ms + 1000);
    if (l->state == BRIDGE_WAITING) return u64_min(at, l->restart_at_ms);
    if (l->state == BRIDGE_STARTING) return u64_min(at, l->setup_ms + BRIDGE_SETUP_MS);
    at = u64_min(at, undeliverable_deadline_ms(&l->relay.undeliverable));
    return u64_min(at, relay_deadline_ms(&l->relay));
}

/* --- for the types --- */

/* A link cannot keep producer sequences in order: its source may have priorities, retries or other consumers, and the
 * producer may reach the destination by another way. So the destination must not check them, or it would confirm and
 * drop messages that it has never had. Warren knows that of local links, and of all links once it has the extension. */
static void learn_dest(struct bridge *l)
{
    const struct client *dest = l->ends[BRIDGE_DEST].client;
    l->relay.ordered = client_has_link_extension(dest);
    l->relay.checks_size =
        amqp_table_find(client_server_properties(dest), AMQP_LINK_SIZE_CAPABILITY, &(struct amqp_value){0});
    l->relay.hides_sequences = client_server_is_warren(dest) && !l->relay.ordered && !bridge_uri(l, BRIDGE_DEST)->local;
}

void bridge_ready(struct bridge *l, enum bridge_side side)
{
    /* A source that outlives a failure of the destination does not say a second time that it is ready. */
    if (l->state != BRIDGE_STARTING && l->state != BRIDGE_WAITING) return;
    l->ends[side].ready = true;
    if (l->failed || l->state == BRIDGE_WAITING || !l->ends[BRIDGE_SOURCE].ready || !l->ends[BRIDGE_DEST].ready) return;
    learn_dest(l);
    l->state = BRIDGE_RUNNING;
    if (l->taking) return;
    l->taking = true;
    l->source_counts_returns = !client_has_link_extension(l->ends[BRIDGE_SOURCE].client);
    l->rate_at_ms = l->now_ms;
    l->rate_left = l->rate;
    l->type->running(l);
}

bool bridge_is_running(const struct bridge *l)
{
    return !l->failed && (l->state == BRIDGE_RUNNING || l->state == BRIDGE_FLOW);
}

bool bridge_may_forward(const struct bridge *l)
{
    if (!l->taking || l->state == BRIDGE_FINISHED) return false;
    return !l->failed || (l->source_fine && l->ack_mode == RELAY_ON_CONFIRM);
}

const struct client_uri *bridge_uri(const struct bridge *l, enum bridge_side side)
{
    const struct bridge_end *end = &l->ends[side];
    return &end->uris[end->uri_at % end->uri_count];
}

const char *bridge_state_name(const struct bridge *l)
{
    static const char *const names[] = {"starting", "running", "flow", "terminated", "terminated"};
    return names[l->starts || l->state == BRIDGE_FINISHED ? l->state : BRIDGE_STARTING];
}
