/* Setting up an exchange link's upstream end, step by step. */
#include "node/formats/message/table.h"
#include "node/sites/links/federation/exchange_link_internal.h"

struct slice exchange_link_upstream_property(const struct exchange_link *l, const char *name)
{
    struct slice value;
    bool told = amqp_table_find_string(client_server_properties(exchange_link_upstream(l)), name, &value);
    return told ? value : (struct slice){NULL, 0};
}

void exchange_link_put_exchange_name(struct buf *b, const struct exchange_link *l, char suffix)
{
    buf_clear(b);
    buf_put_slice(b, buf_slice(&l->queue));
    buf_printf(b, " %c", suffix);
}

/* --- look --- */

uint16_t exchange_link_spare_channel(struct exchange_link *l, unsigned which)
{
    uint16_t channel = (uint16_t)(CHANNEL_LOOK + which);
    struct client *upstream = exchange_link_upstream(l);
    if (!client_channel_is_open(upstream, channel)) client_channel_open(upstream, channel, TOKEN_NONE);
    return channel;
}

void exchange_link_look_for_exchange(struct exchange_link *l, unsigned which, struct slice name)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    m.exchange_declare.exchange = name;
    m.exchange_declare.type = slice_str("direct"); /* passive: not compared */
    m.exchange_declare.passive = true;
    exchange_link_send(l, exchange_link_spare_channel(l, which), &m, TOKEN_FOUND);
    l->looks++;
}

void exchange_link_look_for_queue(struct exchange_link *l, unsigned which, struct slice name)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare.queue = name;
    m.queue_declare.passive = true;
    exchange_link_send(l, exchange_link_spare_channel(l, which), &m, TOKEN_FOUND);
    l->looks++;
}

void exchange_link_setup_begin(struct exchange_link *l)
{
    if (client_channel_max(exchange_link_upstream(l)) < CHANNEL_LOOK + LOOK_CHANNELS - 1) {
        bridge_fail(&l->bridge, "upstream: a federation link requires a channel_max of at least %d",
                    CHANNEL_LOOK + LOOK_CHANNELS - 1);
        return;
    }
    l->again = false;
    l->watch = WATCH_NONE;
    l->tag = TAG_NONE;
    l->probes = 0;
    client_channel_open(exchange_link_upstream(l), CHANNEL_COMMANDS, TOKEN_NONE);
    exchange_link_count_bind_channels(l);
    exchange_link_naming_begin(l);
}

static void look_for_exchanges(struct exchange_link *l)
{
    struct buf internal = {0};
    l->step = STEP_LOOK;
    exchange_link_look_for_exchange(l, 0, federated_upstream_name(&l->federated));
    for (unsigned i = 0; i < 2; i++) {
        exchange_link_put_exchange_name(&internal, l, i ? 'B' : 'A');
        exchange_link_look_for_exchange(l, 1 + i, buf_slice(&internal));
    }
    buf_close(&internal);
}

/* --- lock --- */

void exchange_link_setup_exchanges(struct exchange_link *l)
{
    l->joins = l->siblings && l->lost_exchange;
    l->holds_lock = l->lost_exchange = false;
    if (!l->siblings || l->joins) {
        look_for_exchanges(l);
        return;
    }
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    struct buf name = {0}, arguments = {0};
    exchange_link_put_exchange_name(&name, l, SUFFIX_LOCK);
    amqp_table_put_string(&arguments, "x-queue-type", slice_str("classic")); /* The vhost may have another default. */
    m.queue_declare =
        (struct amqp_queue_declare){.queue = buf_slice(&name), .exclusive = true, .arguments = buf_slice(&arguments)};
    l->step = STEP_LOCK;
    exchange_link_send(l, exchange_link_spare_channel(l, 0), &m, TOKEN_LOCKED);
    buf_close(&name);
    buf_close(&arguments);
}

/* `reply_code` is 0 for declare-ok. A link that lacks the permission or the quota for the lock must keep working. */
static void on_lock(struct exchange_link *l, uint16_t reply_code)
{
    l->holds_lock = !reply_code;
    l->joins = reply_code == AMQP_RESOURCE_LOCKED;
    look_for_exchanges(l);
}

static void unlock(struct exchange_link *l)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DELETE);
    struct buf name = {0};
    exchange_link_put_exchange_name(&name, l, SUFFIX_LOCK);
    m.queue_delete.queue = buf_slice(&name);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
    l->holds_lock = false;
    buf_close(&name);
}

/* --- declare --- */

static void declare_exchange(struct exchange_link *l)
{
    const struct federated *f = &l->federated;
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    m.exchange_declare = (struct amqp_exchange_declare){.exchange = federated_upstream_name(f),
                                                        .type = slice_str(f->type),
                                                        .durable = f->durable,
                                                        .auto_delete = f->auto_delete,
                                                        .internal = f->internal,
                                                        .arguments = buf_slice(&f->arguments)};
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
}

static void put_long(struct buf *b, const char *key, int64_t value)
{
    struct amqp_value v = {.type = 'l', .integer = value}; /* RabbitMQ insists on this width for x-max-hops */
    amqp_table_put_value(b, slice_str(key), &v);
}

static void declare_queue(struct exchange_link *l)
{
    const struct upstream *u = &l->federated.upstream;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    struct buf arguments = {0};
    if (u->expires_ms >= 0) put_long(&arguments, "x-expires", u->expires_ms);
    if (u->message_ttl_ms >= 0) put_long(&arguments, "x-message-ttl", u->message_ttl_ms);
    amqp_table_put_string(&arguments, "x-internal-purpose", slice_str("federation"));
    amqp_table_put_string(&arguments, "x-queue-type", slice_str(upstream_queue_type(u)));
    m.queue_declare.queue = buf_slice(&l->queue);
    m.queue_declare.durable = true;
    m.queue_declare.arguments = buf_slice(&arguments);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
    buf_close(&arguments);
}

static void declare_internal(struct exchange_link *l)
{
    const struct federated *f = &l->federated;
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DECLARE);
    struct buf arguments = {0};
    if (!l->fanout) {
        put_long(&arguments, "x-max-hops", f->upstream.max_hops);
        amqp_table_put_string(&arguments, "x-downstream-name", slice_str(f->cluster_name));
        if (*f->cluster_id) amqp_table_put_string(&arguments, "x-downstream-id", slice_str(f->cluster_id));
        amqp_table_put_string(&arguments, "x-downstream-vhost", slice_str(f->vhost));
    }
    amqp_table_put_string(&arguments, "x-internal-purpose", slice_str("federation"));
    exchange_link_put_exchange_name(&l->internal, l, l->suffix);
    m.exchange_declare =
        (struct amqp_exchange_declare){.exchange = buf_slice(&l->internal),
                                       .type = slice_str(l->fanout ? "fanout" : "x-federation-upstream"),
                                       .durable = true,
                                       .auto_delete = true,
                                       .internal = true,
                                       .arguments = buf_slice(&arguments)};
    if (!l->there[l->suffix == 'A' ? 1 : 2]) exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_INTERNAL);
    buf_close(&arguments);
    exchange_link_bind_queue(l, TOKEN_DECLARED);
}

void exchange_link_bind_queue(struct exchange_link *l, enum exchange_link_token token)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
    m.queue_bind.queue = buf_slice(&l->queue);
    m.queue_bind.exchange = buf_slice(&l->internal);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, token);
}

/* One is there: the other one is made anew. Both are there, when a start was cut off: nobody knows which has all
 * bindings, so A gets them all, B goes, and then it is done once more with A as the old one.
 *
 * A link that has taken over RabbitMQ's queue always ends with A. If RabbitMQ gets the queue back, its link begins by deleting B,
 * and would miss messages if that were the only exchange. */
static void choose_suffix(struct exchange_link *l)
{
    bool a = l->there[1], b = l->there[2];
    l->again = a && (b || l->federated.upstream.downstream_name) && !l->joins;
    if (l->joins) l->suffix = b && !a ? 'B' : 'A';
    else l->suffix = a && !b ? 'B' : 'A';
}

static void bind_claim(struct exchange_link *l)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_BIND);
    struct buf claim = {0};
    exchange_link_put_exchange_name(&claim, l, SUFFIX_CLAIM);
    m.queue_bind.queue = buf_slice(&l->queue);
    m.queue_bind.exchange = buf_slice(&claim);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
    buf_close(&claim);
}

/* What exists is used as it is. Declaring it with other arguments, after the upstream's parameter has changed, would be
 * refused for ever. */
static void after_look(struct exchange_link *l)
{
    l->step = STEP_DECLARE;
    choose_suffix(l);
    if (!l->there[0]) declare_exchange(l);
    if (!l->queue_exists) declare_queue(l);
    l->queue_exists = true;
    buf_set(&l->used_queue, buf_slice(&l->queue));
    l->used_uri = (size_t)(bridge_uri(&l->bridge, BRIDGE_SOURCE) - l->federated.upstream.uris.uris);
    if (l->claimed) bind_claim(l);
    declare_internal(l);
}

/* --- after the bindings --- */

static void delete_old(struct exchange_link *l)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DELETE);
    struct buf old = {0};
    exchange_link_put_exchange_name(&old, l, l->suffix == 'A' ? 'B' : 'A');
    m.exchange_delete.exchange = buf_slice(&old);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_BOUND);
    buf_close(&old);
}

static void after_bind(struct exchange_link *l)
{
    if (l->again) {
        l->there[0] = true;
        l->there[1] = l->suffix == 'A';
        l->there[2] = l->suffix == 'B';
        after_look(l);
        return;
    }
    l->step = STEP_DONE;
    if (l->holds_lock) unlock(l);
    if (l->siblings) exchange_link_declare_tag(l);
    exchange_link_close_bind_channels(l);
    bridge_ready(&l->bridge, BRIDGE_SOURCE);
}

/* --- the end --- */

bool exchange_link_clean_up(struct exchange_link *l)
{
    struct amqp_method m = amqp_method_of(AMQP_EXCHANGE_DELETE);
    const struct client *upstream = exchange_link_upstream(l);
    if (!upstream || client_state(upstream) != CLIENT_OPEN) return false; /* `step` is still that of the last connection */
    if (l->step != STEP_DONE || !upstream_cleans_up(&l->federated.upstream)) return false;
    m.exchange_delete.exchange = buf_slice(&l->internal);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
    exchange_link_delete_watch(l);
    m = amqp_method_of(AMQP_QUEUE_DELETE);
    m.queue_delete.queue = buf_slice(&l->queue);
    exchange_link_send(l, CHANNEL_COMMANDS, &m, TOKEN_NONE);
    return true;
}

/* --- events --- */

static void on_found(struct exchange_link *l, unsigned what, bool there)
{
    l->there[what] = there;
    if (--l->looks) return;
    if (l->step == STEP_NAME) exchange_link_naming_looked(l);
    else after_look(l);
}

static void on_answer(struct exchange_link *l, enum bridge_side side, const struct client_event *e)
{
    switch ((enum exchange_link_token)e->token) {
    case TOKEN_CONFIRM:
        bridge_ready(&l->bridge, side);
        break;
    case TOKEN_FOUND:
        on_found(l, e->channel - (unsigned)CHANNEL_LOOK, true);
        break;
    case TOKEN_CLAIMED:
        exchange_link_naming_claimed(l, 0);
        break;
    case TOKEN_LOCKED:
        on_lock(l, 0);
        break;
    case TOKEN_DECLARED:
        l->step = STEP_WAIT_FOR_BINDINGS;
        if (l->bindings_told) exchange_link_setup_bindings(l);
        break;
    case TOKEN_BARRIER:
        if (--l->barriers) break;
        if (l->joins) after_bind(l);
        else delete_old(l);
        break;
    case TOKEN_BOUND:
        after_bind(l);
        break;
    case TOKEN_PROBED:
        l->probes--;
        bridge_looked(&l->bridge, e->method->queue_declare_ok.message_count);
        break;
    case TOKEN_TAGGED:
        l->tag = TAG_DECLARED;
        break;
    case TOKEN_NONE:
    case TOKEN_INTERNAL:
        break;
    }
}

/* Returns true if the refusal of a request on a spare channel is one of its expected results. */
static bool take_refusal(struct exchange_link *l, unsigned which, uint16_t reply_code)
{
    if (l->step == STEP_CLAIM) return exchange_link_naming_claimed(l, reply_code);
    if (l->step == STEP_LOCK) {
        on_lock(l, reply_code);
        return true;
    }
    if (l->tag == TAG_REQUESTED && which == SPARE_FOR_TAG) {
        l->tag = TAG_REFUSED;
        return true;
    }
    if (l->step > STEP_LOOK) return exchange_link_watch_refused(l, reply_code);
    /* Some brokers want a permission for a passive declare. A name that is forbidden cannot have been used. */
    bool missing = reply_code == AMQP_NOT_FOUND || (l->step == STEP_NAME && reply_code == AMQP_ACCESS_REFUSED);
    if (!l->looks || !missing) return false;
    on_found(l, which, false);
    return true;
}

static void on_channel_closed(struct exchange_link *l, enum bridge_side side, const struct client_event *e)
{
    unsigned which = e->channel - (unsigned)CHANNEL_LOOK;
    if (side == BRIDGE_SOURCE && which < LOOK_CHANNELS && take_refusal(l, which, e->reply_code)) return;
    if (side == BRIDGE_SOURCE) exchange_link_refused(l, e);
    bridge_fail(&l->bridge, "%s: %.*s", side == BRIDGE_SOURCE ? "upstream" : "downstream", (int)e->text.size,
                (const char *)e->text.data);
    if (side != BRIDGE_SOURCE || e->reply_code != AMQP_NOT_FOUND || e->channel == BRIDGE_CHANNEL) return;
    l->lost_exchange = true;
    /* The upstream drops messages until the link has bound its queue again, so that does not wait for reconnect-delay. */
    if (l->step == STEP_DONE) bridge_restart(&l->bridge, "");
}

void exchange_link_setup_event(struct bridge *b, enum bridge_side side, const struct client_event *e)
{
    struct exchange_link *l = (struct exchange_link *)(void *)b;
    switch (e->kind) {
    case CLIENT_EVENT_ANSWERED:
        on_answer(l, side, e);
        break;
    case CLIENT_EVENT_DELIVERED:
        exchange_link_deliver(l, e);
        break;
    case CLIENT_EVENT_CHANNEL_CLOSED:
        on_channel_closed(l, side, e);
        break;
    case CLIENT_EVENT_CANCELLED:
        bridge_restart(b, "upstream: the consumer was cancelled; the queue may have been deleted");
        break;
    default:
        break;
    }
}
