/* Messages on their way to the client. */
#include "base/hash.h"
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/queue/machine/effect.h"
#include "router/cluster_identity.h"

static void answer_get(struct channel *ch, const struct session_delivery *d);
static void record(struct channel *ch, const struct session_delivery *d, uint64_t tag, bool no_ack, uint16_t counts,
                   uint64_t start);

/* What is added to the headers as a message goes out; what is stored stays as the client sent it. */
struct additions {
    bool has_count;
    uint64_t delivery_count; /* x-delivery-count: how often a delivery has failed */
    struct slice identity;   /* x-deduplication-header, if it has none; empty: nothing */
};
static const char count_key[] = "x-delivery-count", identity_key[] = "x-deduplication-header";

/* Applications expect the count on every redelivered message, even if it is 0. A link would pass it on. */
static struct additions additions_of(const struct amqp_session *s, const struct session_delivery *d)
{
    return (struct additions){d->delivery_count || (d->redelivered && !s->offers_links), d->delivery_count};
}

/* `space` is closed by the caller. */
static struct slice properties_with(struct slice properties, const struct additions *add, struct buf *space)
{
    struct amqp_properties_brief brief;
    struct buf headers = {0};
    struct slice name;
    struct amqp_value v;
    bool identified = !add->identity.size;
    if (amqp_properties_brief(properties, &brief)) return properties;
    struct reader r = reader_of(brief.headers);
    while (amqp_table_next(&r, &name, &v)) {
        identified |= slice_is(name, identity_key);
        if (!add->has_count || !slice_is(name, count_key)) amqp_table_put_value(&headers, name, &v);
    }
    v = (struct amqp_value){.type = 'l', .integer = (int64_t)add->delivery_count};
    if (add->has_count) amqp_table_put_value(&headers, slice_str(count_key), &v);
    if (!identified) amqp_table_put_string(&headers, identity_key, add->identity);
    amqp_properties_replace_headers(space, properties, buf_slice(&headers), 0);
    buf_close(&headers);
    return buf_slice(space);
}

/* Returns what a message's key begins with: the cluster's ID. A message from before the upgrade keeps the configured
 * name, because the destination may know it by its old key. */
static const char *identity_prefix(const struct amqp_session *s, struct consumer *c, uint64_t place)
{
    const char *configured = s->settings->cluster_name ? s->settings->cluster_name : "";
    const struct topology *t = s->backend->topology(s->backend->self);
    if (!*c->cluster_id) {
        struct cluster_identity cluster;
        cluster_identity_read(t, configured, &cluster);
        _Static_assert(sizeof c->cluster_id == sizeof cluster.id, "the consumer keeps a copy");
        memcpy(c->cluster_id, cluster.id, sizeof cluster.id);
        c->old_queue = c->queue <= cluster.last_old_queue;
    }
    bool old_message = c->old_queue && !(place & DELIVER_PLACE_AFTER_UPGRADE);
    return *c->cluster_id && !old_message ? c->cluster_id : configured;
}

/* The same whenever the message comes, and no other's: queues' ids are not used again. A cluster that is restored from a
 * backup does use ids and places again, so a key with the cluster's ID also has a hash of the content. From feature
 * level 10, the place is also combined with the ID of the fork (node/queue/machine/fork_point.h). */
static struct slice identity_of(const struct amqp_session *s, struct consumer *c, const struct session_delivery *d,
                                char text[static TOPOLOGY_NAME_MAX])
{
    const char *prefix = identity_prefix(s, c, d->place);
    unsigned long long queue = c->queue, place = d->place;
    int size = snprintf(text, TOPOLOGY_NAME_MAX, "%s/%llx/%llx", prefix, queue, place);
    if (prefix == c->cluster_id) {
        uint64_t content = hash_bytes(d->content.body.data, d->content.body.size, hash_slice(d->content.properties));
        size += snprintf(text + size, TOPOLOGY_NAME_MAX - (size_t)size, "/%llx", (unsigned long long)content);
    }
    if (size >= TOPOLOGY_NAME_MAX) /* Cutting the end off would give different messages the same key. */
        size = snprintf(text, TOPOLOGY_NAME_MAX, "%llx/%llx/%llx",
                        (unsigned long long)hash_bytes(prefix, strlen(prefix), 0), queue, place);
    return slice_of(text, (size_t)size);
}

/* True: the body follows. */
static bool put_body(struct amqp_delivery *out, const struct session_delivery *d)
{
    bool large = conn_is_large(d->content.body);
    if (large) out->body_follows = d->content.body.size;
    else out->body = d->content.body;
    return large;
}

void amqp_session_deliver(struct session *session, uint16_t number, const struct session_delivery *d)
{
    struct amqp_session *s = amqp_of(session);
    struct channel *ch = session_channel(s, number);
    if (!ch || ch->state != CHANNEL_OPEN || s->conn.phase != CONN_RUNNING) return;
    if (!d->consumer) {
        answer_get(ch, d);
        return;
    }
    struct consumer *c = channel_consumer_by_id(ch, d->consumer);
    if (!c) { /* cancelled while the message was under way: it goes back */
        channel_settle_add(ch, d->group, d->dseq, SETTLE_UNSEEN);
        return;
    }
    if (!c->announced) channel_consumer_announce(ch, c); /* a delivery says that the attach was carried out */
    if (channel_must_hold(ch)) channel_hold(ch, d);
    else channel_deliver(ch, c, d);
}

void channel_deliver(struct channel *ch, struct consumer *c, const struct session_delivery *d)
{
    struct amqp_session *s = ch->session;
    uint64_t tag = ch->next_delivery_tag++;
    char identity[TOPOLOGY_NAME_MAX];
    struct buf space = {0};
    struct additions add = additions_of(s, d);
    if (c->identify) add.identity = identity_of(s, c, d, identity);
    bool has_additions = add.has_count || c->identify;
    struct amqp_delivery out = {
        .consumer_tag = channel_consumer_tag(c),
        .delivery_tag = tag,
        .redelivered = d->redelivered,
        .exchange = d->content.exchange,
        .routing_key = d->content.routing_key,
        .properties = has_additions ? properties_with(d->content.properties, &add, &space) : d->content.properties,
    };
    bool large = put_body(&out, d);
    uint64_t start = conn_output_end(&s->conn);
    amqp_deliver_put(&s->conn.output, ch->number, s->frame_max, &out);
    if (large) conn_put_body(&s->conn, ch->number, conn_hold_body(&s->conn, d, d->content.body));
    buf_close(&space);
    deliveries_count(&ch->deliveries, d, c->queue, c->counts, c->no_ack);
    record(ch, d, tag, c->no_ack, c->counts, start);
}

static void answer_get(struct channel *ch, const struct session_delivery *d)
{
    struct amqp_session *s = ch->session;
    struct question *q = &ch->question;
    if (q->kind != QUESTION_GET || q->delivered) {
        channel_settle_add(ch, d->group, d->dseq, SETTLE_UNSEEN);
        return;
    }
    q->delivered = true;
    uint64_t tag = ch->next_delivery_tag++;
    struct additions add = additions_of(s, d);
    struct buf space = {0};
    struct amqp_delivery out = {
        .delivery_tag = tag,
        .redelivered = d->redelivered,
        .message_count = d->ready_left > UINT32_MAX ? UINT32_MAX : (uint32_t)d->ready_left,
        .exchange = d->content.exchange,
        .routing_key = d->content.routing_key,
        .properties = add.has_count ? properties_with(d->content.properties, &add, &space) : d->content.properties,
    };
    bool large = put_body(&out, d);
    uint64_t start = conn_output_end(&s->conn);
    amqp_get_ok_put(&s->conn.output, ch->number, s->frame_max, &out);
    if (large) conn_put_body(&s->conn, ch->number, conn_hold_body(&s->conn, d, d->content.body));
    buf_close(&space);
    uint16_t number = counts_number(&ch->counts, q->queue);
    deliveries_count(&ch->deliveries, d, q->queue, number, q->no_ack);
    record(ch, d, tag, q->no_ack, number, start);
}

void session_settle_flush(struct amqp_session *s)
{
    LIST_FOR(&s->dirty, link) deliveries_flush(&LIST_ITEM(link, struct channel, dirty_link)->deliveries);
}

void amqp_session_drained(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));)
        if (ch->state == CHANNEL_OPEN && ch->log_consumers) session_mark_dirty(ch);
}

/* `start` is the position of the delivery in the output. */
static void record(struct channel *ch, const struct session_delivery *d, uint64_t tag, bool no_ack, uint16_t counts,
                   uint64_t start)
{
    ch->session->conn.sent_frames++;
    if (no_ack) {
        conn_auto_ack(&ch->session->conn, &ch->deliveries, d->group, d->dseq, start);
        return;
    }
    ch->counted += d->consumer != 0;
    unacked_push(&ch->deliveries.unacked, (struct unacked_entry){tag, d->dseq, d->group, counts, .consumer = d->consumer});
}
