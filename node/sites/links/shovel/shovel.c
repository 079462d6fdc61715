#include "node/sites/links/shovel/shovel.h"

#include <stdlib.h>

#include "base/mem.h"
#include "node/formats/message/origin.h"
#include "node/formats/message/table.h"
#include "node/sites/links/bridge/headers.h"
#include "node/sites/links/federation/marks.h"
#include "node/sites/links/shovel/consumer_watch.h"
#include "node/sites/links/shovel/declarations.h"
#include "node/sites/links/shovel/exchange_queue.h"
#include "node/sites/links/shovel/progress.h"
#include "node/sites/links/shovel/translation.h"

/* Channel 1 carries messages. A queue that may be missing is looked for on channel 2, which its absence closes, and
 * declared on channel 3. */
enum { CHANNEL_LOOK = 2, CHANNEL_DECLARE = 3 };
enum token { TOKEN_NONE, TOKEN_DECLARATIONS, TOKEN_LOOK, TOKEN_DECLARE, TOKEN_LAST };

#define DURATION_S_MAX (UINT64_C(1) << 40) /* as good as never, and the end fits into JSON */

struct shovel {
    struct bridge bridge; /* first: the types' functions get it */
    struct shovel_definition definition;
    char *name, *vhost, *cluster_name, *connection_name;
    bool is_static;
    uint64_t wall_offset_ms;
    uint64_t ends_ms; /* wall time at which src-delete-after-duration is over; 0: never */
    uint64_t backup_ms, began_ms, clock_id; /* as in struct shovel_progress */
    bool saves;       /* its progress */
    bool outdated;    /* The stored progress was saved for other settings. */
    bool is_saving;
    char *stored; /* the progress that it started with, or NULL */
    struct shovel_progress saved, saving;
    uint64_t saved_ms, retry_save_ms;
    uint64_t remaining;         /* to be forwarded; UINT64_MAX: for ever */
    uint64_t remaining_settled; /* to be settled */
    uint64_t settled_before;    /* link.relay.settled that counts already */
    bool counted;               /* queue-length was read */
    struct exchange_queue exchange_queue;
    struct buf forward_info;
    struct shovel_translation translation;
    bool packs_origin;
    struct buf preserved; /* the properties of the message in hand, with dest-preserve or a CC header */
    struct consumer_watch watch;
    bool is_consuming;
};

static void opened(struct bridge *l, enum bridge_side side);
static void on_event(struct bridge *l, enum bridge_side side, const struct client_event *e);
static void running(struct bridge *l);

static const struct bridge_type type = {.opened = opened, .event = on_event, .running = running};

static struct shovel *of(struct bridge *l)
{
    return (struct shovel *)(void *)l;
}

static bool was_saved_elsewhere(const struct shovel *s)
{
    return s->saved.clock_id && s->saved.clock_id != s->clock_id;
}

/* A deadline by another node's clock means nothing here, so the shovel gets the time that it had left at the last save.
 * Older versions do not save that, but after a restore it follows from the time of the backup. */
static uint64_t deadline_of(const struct shovel *s, uint64_t wall_ms)
{
    const struct shovel_progress *p = &s->saved;
    uint64_t duration_s = (uint64_t)s->definition.delete_after_duration_s;
    uint64_t duration_ms = (duration_s < DURATION_S_MAX ? duration_s : DURATION_S_MAX) * 1000;
    if (!p->ends_ms) return wall_ms + duration_ms;
    if (p->clock_id) return was_saved_elsewhere(s) ? wall_ms + (p->ends_ms - p->wall_ms) : p->ends_ms;
    bool ran_at_backup = s->backup_ms && s->backup_ms < p->ends_ms && p->ends_ms - s->backup_ms <= duration_ms;
    return ran_at_backup && p->backup_ms != s->backup_ms ? wall_ms + (p->ends_ms - s->backup_ms) : p->ends_ms;
}

static void restore_progress(struct shovel *s, const struct shovel_identity *identity, uint64_t wall_ms)
{
    const struct shovel_definition *d = &s->definition;
    struct shovel_progress *p = &s->saved;
    shovel_progress_read(p, identity->progress, d);
    s->saves = identity->saves_progress;
    if (identity->progress) {
        s->stored = mem_strdup(identity->progress);
        char *text = shovel_progress_text(p, s->stored, d, s->vhost, s->name);
        s->outdated = strcmp(text, identity->progress) != 0;
        free(text);
    }
    if (p->remaining != PROGRESS_UNLIMITED) {
        s->remaining = s->remaining_settled = p->remaining;
        s->counted = true;
    }
    s->backup_ms = identity->backup_ms;
    s->clock_id = identity->clock_id;
    if (d->delete_after_duration_s) s->ends_ms = deadline_of(s, wall_ms);
    if (s->bridge.stream.age_ms) s->began_ms = p->began_ms ? p->began_ms : wall_ms;
    /* A clock that is behind would make the shovel start too late. One that is ahead only adds older messages. */
    if (s->began_ms && p->began_ms && was_saved_elsewhere(s) && wall_ms < p->wall_ms)
        s->began_ms -= p->wall_ms - wall_ms;
    s->bridge.stream.began_ms = (int64_t)(s->began_ms - s->wall_offset_ms);
    if (p->has_offset) stream_source_advance(&s->bridge.stream, p->offset);
    s->bridge.stream.id = p->stream_id;
    s->bridge.stream.fork_id = p->fork_id;
    s->bridge.stream.restart_id = p->restart_id;
    s->bridge.stream.newest = p->fingerprint;
    s->exchange_queue.may_save_name = s->saves;
    memcpy(s->exchange_queue.given_names, p->queues, sizeof p->queues);
    if (!s->saves || d->delete_after == SHOVEL_NEVER) return;
    s->bridge.relay.ack_allowance = 0;
    s->bridge.ack_delay_ms = SHOVEL_SAVE_COUNT_MS;
}

static void add_forward_annotations(struct shovel *s)
{
    struct shovel_edits *edits = &s->definition.edits;
    shovel_edits_annotate(edits, "x-opt-shovelled-by", s->cluster_name);
    shovel_edits_annotate(edits, "x-opt-shovel-type", s->is_static ? "static" : "dynamic");
    shovel_edits_annotate(edits, "x-opt-shovel-name", s->name);
}

struct shovel *shovel_create(struct shovel_definition *definition, const struct shovel_identity *identity,
                             const struct bridge_host *host, void *host_self, uint64_t now_ms, uint64_t wall_ms)
{
    struct shovel *s = mem_zalloc(sizeof *s);
    struct buf text = {0};
    s->definition = *definition;
    *definition = (struct shovel_definition){0};
    s->name = mem_strdup(identity->name);
    s->vhost = mem_strdup(identity->vhost);
    s->cluster_name = mem_strdup(identity->cluster_name);
    s->is_static = identity->is_static;
    s->packs_origin = s->definition.dest_preserve && !identity->has_owner;
    for (size_t i = 0; i < s->definition.dest_uris.count; i++) s->packs_origin &= s->definition.dest_uris.uris[i].local;
    exchange_queue_init(&s->exchange_queue, &s->definition, identity->exchange_queue);
    buf_printf(&text, "Shovel %s", s->name);
    s->connection_name = mem_strndup((const char *)text.data, text.size);
    buf_close(&text);
    s->wall_offset_ms = wall_ms - now_ms;
    bridge_init(&s->bridge, &type, host, host_self, now_ms);
    s->bridge.name = s->connection_name;
    s->bridge.ack_mode = (uint8_t)shovel_ack_mode(&s->definition);
    /* A shovel that ends must leave what it does not move, which a consumer without acks cannot. */
    if (s->bridge.ack_mode == RELAY_NO_ACK && s->definition.delete_after != SHOVEL_NEVER)
        s->bridge.ack_mode = RELAY_ON_PUBLISH;
    s->bridge.ends[BRIDGE_SOURCE].uris = s->definition.src_uris.uris;
    s->bridge.ends[BRIDGE_SOURCE].uri_count = s->definition.src_uris.count;
    s->bridge.ends[BRIDGE_DEST].uris = s->definition.dest_uris.uris;
    s->bridge.ends[BRIDGE_DEST].uri_count = s->definition.dest_uris.count;
    s->bridge.ends[BRIDGE_SOURCE].address = s->definition.src_address;
    s->bridge.ends[BRIDGE_DEST].address = s->definition.dest_address;
    if (s->definition.dest_address && s->definition.add_forward_headers) add_forward_annotations(s);
    s->bridge.reconnect_ms =
        s->definition.reconnect_delay_s ? (uint64_t)s->definition.reconnect_delay_s * 1000 : BRIDGE_NEVER;
    s->bridge.rate = (uint64_t)s->definition.rate;
    s->bridge.exchange_varies =
        !s->definition.dest_exchange && !s->definition.dest_queue && !s->definition.dest_address;
    /* shovel_translate() renews the keys that it adds, and those for an AMQP 1.0 destination. */
    s->bridge.renews_keys = !s->definition.add_deduplication && !s->definition.dest_address && !s->packs_origin &&
                            !shovel_is_move(&s->definition);
    s->bridge.never_parks = s->definition.delete_after != SHOVEL_NEVER || s->definition.delete_after_duration_s;
    s->bridge.may_be_stream = true;
    stream_source_init(&s->bridge.stream, buf_slice(&s->definition.src_consumer_args));
    s->remaining = s->remaining_settled = UINT64_MAX;
    if (s->definition.delete_after == SHOVEL_COUNT)
        s->remaining = s->remaining_settled = (uint64_t)s->definition.delete_after_count;
    restore_progress(s, identity, wall_ms);
    return s;
}

void shovel_destroy(struct shovel *s)
{
    bridge_close(&s->bridge);
    shovel_definition_close(&s->definition);
    mem_free(s->stored);
    mem_free(s->name);
    mem_free(s->vhost);
    mem_free(s->cluster_name);
    mem_free(s->connection_name);
    exchange_queue_close(&s->exchange_queue);
    buf_close(&s->forward_info);
    buf_close(&s->preserved);
    shovel_translation_close(&s->translation);
    mem_free(s);
}

struct bridge *shovel_bridge(struct shovel *s)
{
    return &s->bridge;
}

const struct shovel_definition *shovel_definition(const struct shovel *s)
{
    return &s->definition;
}

bool shovel_packs_origin(const struct shovel *s)
{
    return s->packs_origin;
}

bool shovel_awaits_consumer(const struct shovel *s)
{
    return s->definition.dest_await_consumer && !s->watch.has_consumer;
}

uint64_t shovel_remaining(const struct shovel *s)
{
    return s->remaining_settled;
}

bool shovel_is_done(const struct shovel *s)
{
    return s->bridge.state == BRIDGE_FINISHED && s->remaining_settled == 0;
}

/* --- setting up --- */

static void send(struct shovel *s, enum bridge_side side, uint16_t channel, const struct amqp_method *m,
                 enum token token)
{
    client_send(s->bridge.ends[side].client, channel, m, token);
}

static void declare(struct shovel *s, enum bridge_side side, uint16_t channel, bool passive, enum token token)
{
    bool source = side == BRIDGE_SOURCE;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare.queue = slice_str(source ? s->definition.src_queue : s->definition.dest_queue);
    m.queue_declare.passive = passive;
    m.queue_declare.durable = true;
    m.queue_declare.arguments = buf_slice(source ? &s->definition.src_queue_args : &s->definition.dest_queue_args);
    client_channel_open(s->bridge.ends[side].client, channel, TOKEN_NONE);
    send(s, side, channel, &m, token);
}

static struct slice source_queue(const struct shovel *s)
{
    return s->definition.src_queue ? slice_str(s->definition.src_queue) : buf_slice(&s->exchange_queue.name);
}

/* After what is asked for here the last answer makes the end ready. */
static void finish_setup(struct shovel *s, enum bridge_side side)
{
    struct amqp_method m;
    bool acks = s->bridge.ack_mode != RELAY_NO_ACK;
    if (side == BRIDGE_SOURCE) {
        m = amqp_method_of(AMQP_BASIC_QOS);
        m.basic_qos.prefetch_count = acks ? (uint16_t)s->definition.prefetch : 0;
        s->bridge.look_queue = source_queue(s);
    } else {
        m = amqp_method_of(AMQP_CONFIRM_SELECT);
    }
    if (side == BRIDGE_DEST && s->bridge.ack_mode != RELAY_ON_CONFIRM) bridge_ready(&s->bridge, side);
    else send(s, side, BRIDGE_CHANNEL, &m, TOKEN_LAST);
}

/* The shovel's own queue at this end, after whatever was declared. */
static void find_queue(struct shovel *s, enum bridge_side side)
{
    const struct shovel_definition *d = &s->definition;
    const char *queue = side == BRIDGE_SOURCE ? d->src_queue : d->dest_queue;
    if (side == BRIDGE_SOURCE && !queue) exchange_queue_begin(&s->exchange_queue, s->bridge.ends[side].client);
    else if (queue && *queue) declare(s, side, CHANNEL_LOOK, true, TOKEN_LOOK);
    else finish_setup(s, side); /* an empty name is the last queue that was declared */
}

static void opened(struct bridge *l, enum bridge_side side)
{
    struct shovel *s = of(l);
    const json_t *list = side == BRIDGE_SOURCE ? s->definition.src_declarations : s->definition.dest_declarations;
    if (side == BRIDGE_DEST) s->watch = (struct consumer_watch){0};
    if (side == BRIDGE_DEST && s->definition.dest_await_consumer &&
        client_channel_max(l->ends[side].client) < CONSUMER_WATCH_CHANNEL) {
        bridge_fail(l, "destination: dest-await-consumer needs a channel_max of at least %d", CONSUMER_WATCH_CHANNEL);
        return;
    }
    if (list) shovel_declarations_send(l->ends[side].client, BRIDGE_CHANNEL, list, TOKEN_DECLARATIONS);
    else find_queue(s, side);
}

/* queue-length counts once, when the shovel first sees its queue. */
static void count_queue(struct shovel *s, enum bridge_side side, uint32_t messages)
{
    if (side != BRIDGE_SOURCE || s->definition.delete_after != SHOVEL_QUEUE_LENGTH || s->counted) return;
    s->counted = true;
    s->remaining = s->remaining_settled = messages;
}

static void on_answer(struct shovel *s, enum bridge_side side, const struct client_event *e)
{
    switch ((enum token)e->token) {
    case TOKEN_DECLARATIONS:
        find_queue(s, side);
        break;
    case TOKEN_LOOK:
    case TOKEN_DECLARE:
        count_queue(s, side, e->method->queue_declare_ok.message_count);
        client_channel_close(s->bridge.ends[side].client, e->channel);
        finish_setup(s, side);
        break;
    case TOKEN_LAST:
        bridge_ready(&s->bridge, side);
        break;
    case TOKEN_NONE:
        break;
    }
}

/* An ordinary queue under a missing stream's name would keep the application from declaring its stream again. */
static bool would_replace_stream(const struct shovel *s)
{
    struct amqp_value value;
    const struct stream_source *source = &s->bridge.stream;
    return source->id && (source->has_next || source->kind == STREAM_CERTAIN) && !source->replays &&
           !amqp_table_find(buf_slice(&s->definition.src_queue_args), "x-queue-type", &value);
}

static void on_channel_closed(struct shovel *s, enum bridge_side side, const struct client_event *e)
{
    bool predeclared = side == BRIDGE_SOURCE ? s->definition.src_predeclared : s->definition.dest_predeclared;
    predeclared |= side == BRIDGE_SOURCE && would_replace_stream(s);
    if (e->channel == CHANNEL_LOOK && e->reply_code == AMQP_NOT_FOUND && !predeclared) {
        declare(s, side, CHANNEL_DECLARE, false, TOKEN_DECLARE);
        return;
    }
    bridge_fail(&s->bridge, "%s: %.*s", side == BRIDGE_SOURCE ? "source" : "destination", (int)e->text.size,
                (const char *)e->text.data);
}

static void on_exchange_queue_event(struct shovel *s, const struct client_event *e)
{
    struct bridge *l = &s->bridge;
    enum exchange_queue_result result =
        exchange_queue_event(&s->exchange_queue, l->ends[BRIDGE_SOURCE].client, e, l->now_ms);
    if (result == EXCHANGE_QUEUE_READY) finish_setup(s, BRIDGE_SOURCE);
    if (result == EXCHANGE_QUEUE_FAILED) bridge_fail(l, "source: %.*s", (int)e->text.size, (const char *)e->text.data);
}

const char *shovel_exchange_queue(const struct shovel *s)
{
    return exchange_queue_durable_name(&s->exchange_queue);
}

const char *shovel_warning(const struct shovel *s)
{
    if (s->exchange_queue.hides_given_name)
        return "the source refused a passive declaration of the shovel's earlier server-named queue, which keeps growing "
               "if it is there; give the shovel's user its permissions on '^amq[.]gen', or delete that queue";
    if (!s->exchange_queue.refused || shovel_exchange_queue(s)) return NULL;
    return "the source refused the shovel's durable queue, so messages are lost while the shovel is not connected; "
           "give its user configure, write and read permission on queues that match '^shovel: '";
}

/* --- running --- */

static void put_info(struct buf *b, const char *key, const char *value)
{
    if (value) amqp_table_put_string(b, key, slice_str(value));
}

static void put_uri(struct buf *b, const char *key, const struct client_uri *uri)
{
    struct buf text = {0};
    client_uri_public(&text, uri);
    amqp_table_put_string(b, key, buf_slice(&text));
    buf_close(&text);
}

static void make_forward_info(struct shovel *s)
{
    const struct shovel_definition *d = &s->definition;
    struct buf *b = &s->forward_info;
    buf_clear(b);
    if (!d->add_forward_headers) return;
    put_info(b, "shovelled-by", s->cluster_name);
    put_info(b, "shovel-type", s->is_static ? "static" : "dynamic");
    put_info(b, "shovel-name", s->name);
    if (!s->is_static) put_info(b, "shovel-vhost", s->vhost);
    put_uri(b, "src-uri", bridge_uri(&s->bridge, BRIDGE_SOURCE));
    put_uri(b, "dest-uri", bridge_uri(&s->bridge, BRIDGE_DEST));
    put_info(b, "src-exchange", d->src_exchange);
    put_info(b, "src-exchange-key", d->src_exchange_key);
    put_info(b, "src-queue", d->src_queue);
    put_info(b, "src-address", d->src_address);
    put_info(b, "dest-exchange", d->dest_exchange);
    put_info(b, "dest-exchange-key", d->dest_exchange_key);
    put_info(b, "dest-queue", d->dest_queue);
}

static void finish_if_done(struct shovel *s)
{
    if (s->remaining_settled == 0) bridge_finish(&s->bridge, "delete-after was reached");
}

/* With dest-add-deduplication, the source is asked for keys whatever src-consumer-args says. */
static void put_consumer_arguments(struct buf *b, const struct shovel_definition *d)
{
    static const char key[] = "x-message-identity";
    if (!d->add_deduplication) {
        buf_put_slice(b, buf_slice(&d->src_consumer_args));
        return;
    }
    amqp_table_put_without(b, buf_slice(&d->src_consumer_args), key);
    amqp_table_put_value(b, slice_str(key), &(struct amqp_value){.type = 't', .boolean = true});
}

static void consume(struct shovel *s)
{
    struct bridge *l = &s->bridge;
    const struct shovel_definition *d = &s->definition;
    uint64_t prefetch = (uint64_t)d->prefetch < s->remaining ? (uint64_t)d->prefetch : s->remaining;
    struct buf arguments = {0};
    put_consumer_arguments(&arguments, d);
    bridge_consume(l, &(struct bridge_consumer){.queue = source_queue(s),
                                                .tag = slice_str(d->src_consumer_name ? d->src_consumer_name : ""),
                                                .arguments = buf_slice(&arguments),
                                                .prefetch = (uint16_t)prefetch,
                                                .adaptive = !d->prefetch_given});
    buf_close(&arguments);
    s->is_consuming = true;
}

static void running(struct bridge *l)
{
    struct shovel *s = of(l);
    const struct shovel_definition *d = &s->definition;
    make_forward_info(s);
    if (d->src_address) l->look_queue = slice_str(d->src_address);
    /* What was forwarded and not settled before a failure comes again. */
    s->remaining = s->remaining_settled;
    s->settled_before = l->relay.settled;
    s->is_consuming = false;
    finish_if_done(s);
    if (l->state != BRIDGE_FINISHED && !shovel_awaits_consumer(s)) consume(s);
}

static void on_consumers_counted(struct shovel *s, const struct client_event *e)
{
    consumer_watch_answered(&s->watch, e->method, s->bridge.now_ms);
    if (!bridge_may_forward(&s->bridge) || s->is_consuming == s->watch.has_consumer) return;
    if (s->watch.has_consumer && s->remaining) consume(s);
    if (s->watch.has_consumer) return;
    bridge_cancel(&s->bridge);
    s->is_consuming = false;
}

/* Where the origin cannot be kept, it goes into headers, as for a federated queue. Returns NULL, or why it failed. */
static const char *preserve(struct shovel *s, const struct amqp_basic_deliver *from, struct slice *properties)
{
    struct message_origin origin = {from->exchange, from->routing_key, *properties};
    struct marks_source source = {.queue = source_queue(s),
                                  .vhost = slice_str(bridge_uri(&s->bridge, BRIDGE_SOURCE)->vhost),
                                  .redelivered = from->redelivered,
                                  .trust_user_id = true};
    buf_clear(&s->preserved);
    bool decoded = s->packs_origin ? message_origin_pack(&s->preserved, &origin)
                                   : marks_put_queue(&s->preserved, origin.properties, &source, origin.exchange,
                                                     origin.routing_key);
    *properties = buf_slice(&s->preserved);
    return decoded ? NULL : "its properties cannot be decoded";
}

static bool stays_in_vhost(const struct shovel *s)
{
    const struct client_uri *from = bridge_uri(&s->bridge, BRIDGE_SOURCE), *to = bridge_uri(&s->bridge, BRIDGE_DEST);
    return from->port == to->port && !strcmp(from->host, to->host) && !strcmp(from->vhost, to->vhost);
}

/* A CC key can bring a message back to the source endlessly. One that names the source queue at the default exchange is
 * removed. Other ways back show only in the count of the message's transfers. Returns NULL, or why the message stays. */
static const char *prevent_cc_loop(struct shovel *s, struct amqp10_content *message)
{
    struct amqp_properties p;
    struct amqp_value value;
    struct slice keys, name;
    int64_t transfers = 0;
    if (s->definition.dest_address || !headers_array(marks_headers(message->properties), "CC", &keys)) return NULL;
    if (amqp_properties_decode(message->properties, &p)) return NULL;
    amqp_table_find_integer(p.headers, CC_TRANSFERS, &transfers);
    if (transfers >= CC_TRANSFERS_MAX)
        return "its CC header keeps leading it back to a shovel; set dest-preserve, or consume the message at the source";
    bool reaches_source = !message->exchange.size && !s->definition.src_address && stays_in_vhost(s);
    struct buf headers = {0};
    for (struct reader r = reader_of(p.headers); amqp_table_next(&r, &name, &value);)
        if (!slice_is(name, "CC") && !slice_is(name, CC_TRANSFERS)) amqp_table_put_value(&headers, name, &value);
    amqp_table_put_integer(&headers, CC_TRANSFERS, transfers > 0 ? transfers + 1 : 1);
    size_t array = amqp_table_open_array(&headers, "CC");
    for (struct reader r = reader_of(keys); amqp_array_next(&r, &value);)
        if (!reaches_source || value.type != 'S' || !slice_equal(value.bytes, source_queue(s)))
            amqp_array_put_value(&headers, &value);
    amqp_nested_close(&headers, array);
    p.headers = buf_slice(&headers);
    buf_clear(&s->preserved);
    amqp_properties_encode(&s->preserved, &p);
    message->properties = buf_slice(&s->preserved);
    buf_close(&headers);
    return NULL;
}

static void forward(struct shovel *s, const struct client_event *e)
{
    const struct shovel_definition *d = &s->definition;
    uint64_t tag = e->method->basic_deliver.delivery_tag, wall_ms = s->bridge.now_ms + s->wall_offset_ms;
    struct amqp_method m = amqp_method_of(AMQP_BASIC_PUBLISH);
    struct amqp10_content message;
    if (!bridge_may_forward(&s->bridge) || s->remaining == 0) return; /* goes back when the channel closes */
    if (s->remaining != UINT64_MAX) s->remaining--;
    const char *obstacle = shovel_translate(&s->translation, d, buf_slice(&s->forward_info), wall_ms, e, &message);
    if (!obstacle && d->dest_preserve) obstacle = preserve(s, &e->method->basic_deliver, &message.properties);
    else if (!obstacle) obstacle = prevent_cc_loop(s, &message);
    if (obstacle) {
        bridge_set_aside(&s->bridge, tag, obstacle);
        shovel_translation_close(&s->translation);
        return;
    }
    m.basic_publish.exchange = message.exchange;
    m.basic_publish.routing_key = message.routing_key;
    m.basic_publish.mandatory = !d->dest_discard_unroutable && s->bridge.ack_mode == RELAY_ON_CONFIRM;
    bridge_forward(&s->bridge, tag, &m, message.properties, message.body);
    if (e->blocks || e->body.size > LINK_BLOCK_BYTES) shovel_translation_close(&s->translation);
}

/* A failure ends the link before the confirm comes. The next start declares a missing queue again. */
static void on_returned(struct shovel *s, const struct client_event *e)
{
    const char *queue = s->definition.dest_queue;
    if (queue && *queue) bridge_fail(&s->bridge, "destination: the queue %s no longer exists", queue);
    else if (!relay_returned(&s->bridge.relay, e))
        bridge_fail(&s->bridge, "destination: it has returned a message that the shovel does not recognise");
}

static void on_event(struct bridge *l, enum bridge_side side, const struct client_event *e)
{
    struct shovel *s = of(l);
    if (side == BRIDGE_SOURCE && s->definition.src_exchange && e->channel == EXCHANGE_QUEUE_CHANNEL) {
        on_exchange_queue_event(s, e);
        return;
    }
    switch (e->kind) {
    case CLIENT_EVENT_ANSWERED:
        if (side == BRIDGE_DEST && e->channel == CONSUMER_WATCH_CHANNEL) on_consumers_counted(s, e);
        else on_answer(s, side, e);
        break;
    case CLIENT_EVENT_DELIVERED:
        forward(s, e);
        break;
    case CLIENT_EVENT_CHANNEL_CLOSED:
        on_channel_closed(s, side, e);
        break;
    case CLIENT_EVENT_RETURNED:
        on_returned(s, e);
        break;
    case CLIENT_EVENT_CANCELLED:
        bridge_fail(l, "source: the consumer was cancelled; the queue may have been deleted");
        break;
    default:
        break;
    }
}

static void watch_duration(struct shovel *s, uint64_t now_ms)
{
    struct bridge *l = &s->bridge;
    uint64_t wall_ms = now_ms + s->wall_offset_ms;
    if (wall_ms < s->ends_ms) {
        l->wake_ms = now_ms + (s->ends_ms - wall_ms);
        return;
    }
    /* The shovel's own queue is deleted with it, so its backlog is moved first. */
    if (s->definition.src_exchange && !exchange_queue_end(&s->exchange_queue, l)) {
        l->wake_ms = now_ms + EXCHANGE_QUEUE_POLL_MS;
        return;
    }
    bridge_drain(l);
    l->wake_ms = now_ms + (s->ends_ms + SHOVEL_DRAIN_MS - wall_ms);
    if (!bridge_is_drained(l) && wall_ms < s->ends_ms + SHOVEL_DRAIN_MS) return;
    s->remaining_settled = 0;
    finish_if_done(s);
}

/* A cleaning or an abort can remove messages that queue-length has counted, so the end of the stream ends the shovel too. */
static void finish_at_compacted_end(struct shovel *s)
{
    const struct stream_source *source = &s->bridge.stream;
    if (s->definition.delete_after != SHOVEL_QUEUE_LENGTH || !source->is_compacted || source->starts_next) return;
    if (!bridge_is_running(&s->bridge) || s->remaining != s->remaining_settled) return;
    if (!source->has_end || !source->has_next || source->next < source->end) return;
    s->remaining = s->remaining_settled = 0;
    finish_if_done(s);
}

/* The earliest time for the next save. Each save is a commit in the meta group, so an adaptive window absorbs a delay. */
static uint64_t count_save_ms(const struct shovel *s)
{
    bool urgent = s->bridge.draining || s->definition.prefetch_given || !s->remaining || !s->saved_ms;
    if (s->retry_save_ms) return s->retry_save_ms;
    return urgent ? 0 : s->saved_ms + SHOVEL_SAVE_COUNT_MS;
}

void shovel_turn(struct shovel *s, uint64_t now_ms)
{
    struct bridge *l = &s->bridge;
    exchange_queue_turn(&s->exchange_queue, l->ends[BRIDGE_SOURCE].client, s->saved.queues[0], now_ms);
    if (s->definition.src_address) l->window_limit = s->remaining; /* It limits the credit that this turn grants. */
    bridge_turn(l, now_ms);
    uint64_t settled = l->relay.settled - s->settled_before;
    s->settled_before = l->relay.settled;
    if (settled && s->remaining_settled != UINT64_MAX) {
        s->remaining_settled -= settled < s->remaining_settled ? settled : s->remaining_settled;
        finish_if_done(s);
    }
    finish_at_compacted_end(s);
    l->window_limit = s->remaining;
    l->wake_ms = UINT64_MAX;
    if (s->ends_ms && l->state != BRIDGE_FINISHED) watch_duration(s, now_ms);
    if (l->state == BRIDGE_FINISHED) bridge_turn(l, now_ms);
    if (s->definition.dest_await_consumer && bridge_is_running(l)) {
        uint64_t poll_ms =
            consumer_watch_turn(&s->watch, l->ends[BRIDGE_DEST].client, s->definition.dest_queue, now_ms);
        if (poll_ms < l->wake_ms) l->wake_ms = poll_ms;
        if (shovel_awaits_consumer(s)) lag_forget(&l->lag);
    }
    uint64_t save_ms = count_save_ms(s);
    if (!l->relay.ack_allowance && relay_pending(&l->relay) && save_ms > now_ms && save_ms < l->wake_ms)
        l->wake_ms = save_ms;
}

/* --- saving progress --- */

/* The count is as it will be once the confirmed messages are acknowledged. */
static struct shovel_progress progress_of(const struct shovel *s)
{
    struct shovel_progress p = {
        .serial = s->saved.serial + 1, .remaining = s->remaining_settled, .ends_ms = s->ends_ms};
    /* A static shovel stays in the configuration, so only its progress can say that its duration has ended it. */
    if (s->definition.delete_after == SHOVEL_NEVER && (p.remaining || !s->is_static)) p.remaining = PROGRESS_UNLIMITED;
    uint64_t confirmed = p.remaining == PROGRESS_UNLIMITED ? 0 : relay_settleable(&s->bridge.relay);
    p.remaining -= confirmed < p.remaining ? confirmed : p.remaining;
    p.has_offset = bridge_stream_offset(&s->bridge, &p.offset);
    p.backup_ms = s->backup_ms;
    p.clock_id = s->clock_id;
    p.wall_ms = s->bridge.now_ms + s->wall_offset_ms;
    p.began_ms = p.has_offset ? 0 : s->began_ms;
    p.stream_id = p.has_offset ? s->bridge.stream.id : 0;
    p.fork_id = p.has_offset ? s->bridge.stream.fork_id : 0;
    p.restart_id = p.has_offset ? s->bridge.stream.restart_id : 0;
    p.fingerprint = s->bridge.stream.newest;
    memcpy(p.queues, s->exchange_queue.given_names, sizeof p.queues);
    return p;
}

enum shovel_save_need shovel_save_need(const struct shovel *s, uint64_t now_ms)
{
    const struct shovel_progress *saved = &s->saved;
    const struct relay *relay = &s->bridge.relay;
    if (s->is_saving) return SHOVEL_SAVE_PENDING;
    if (!s->saves || now_ms < count_save_ms(s)) return SHOVEL_SAVE_NOTHING;
    struct shovel_progress p = progress_of(s);
    bool acks_wait = !relay->ack_allowance && relay_settleable(relay);
    if (s->outdated || acks_wait || p.remaining != saved->remaining || p.ends_ms != saved->ends_ms ||
        p.has_offset != saved->has_offset || p.stream_id != saved->stream_id || p.fork_id != saved->fork_id ||
        p.restart_id != saved->restart_id || p.began_ms != saved->began_ms ||
        strcmp(p.queues[0], saved->queues[0]) != 0)
        return SHOVEL_SAVE_NOW;
    bool is_timed = p.clock_id && (p.began_ms || saved->wall_ms < p.ends_ms);
    if (is_timed && !s->bridge.draining && now_ms >= s->saved_ms + SHOVEL_SAVE_TIME_MS) return SHOVEL_SAVE_SOON;
    if (!p.has_offset || p.offset == saved->offset) return SHOVEL_SAVE_NOTHING;
    if (s->bridge.draining) return bridge_is_drained(&s->bridge) ? SHOVEL_SAVE_NOW : SHOVEL_SAVE_NOTHING;
    return now_ms >= s->saved_ms + SHOVEL_SAVE_OFFSET_MS ? SHOVEL_SAVE_SOON : SHOVEL_SAVE_NOTHING;
}

char *shovel_save_begin(struct shovel *s)
{
    CHECK(!s->is_saving);
    s->is_saving = true;
    s->saving = progress_of(s);
    return shovel_progress_text(&s->saving, s->stored, &s->definition, s->vhost, s->name);
}

/* The confirmed messages that the saved count includes. More may have been confirmed while it was being saved. */
static uint64_t counted_confirms(const struct shovel *s)
{
    uint64_t confirmed = relay_settleable(&s->bridge.relay);
    if (s->remaining_settled == PROGRESS_UNLIMITED) return confirmed;
    uint64_t counted = s->remaining_settled > s->saved.remaining ? s->remaining_settled - s->saved.remaining : 0;
    return counted < confirmed ? counted : confirmed;
}

void shovel_save_end(struct shovel *s, enum shovel_save_result result, uint64_t now_ms)
{
    struct relay *relay = &s->bridge.relay;
    s->is_saving = false;
    s->retry_save_ms = result == SHOVEL_SAVE_FAILED ? now_ms + SHOVEL_SAVE_RETRY_MS : 0;
    s->saves = result == SHOVEL_SAVED || result == SHOVEL_SAVE_FAILED;
    if (!s->saves) bridge_drain(&s->bridge);
    if (result == SHOVEL_SAVE_DELETED) relay->ack_allowance = UINT64_MAX;
    if (result != SHOVEL_SAVED) return;
    s->saved = s->saving;
    s->saved_ms = now_ms;
    s->outdated = false;
    if (relay->ack_allowance != UINT64_MAX) relay->ack_allowance = counted_confirms(s);
}
