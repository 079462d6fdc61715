/* What a connected client changes in its session: subscriptions, packet IDs and expiry. */
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

/* --- Subscriptions --- */

static void unsubscribe(struct mqtt_record *s, struct slice filter)
{
    size_t before = s->subscriptions.size;
    mqtt_subscription_remove(&s->subscriptions, filter);
    s->timer.vhost->session_bytes -= before - s->subscriptions.size;
}

static uint8_t subscribe(struct mqtt_record *s, struct slice encoded)
{
    struct reader r = reader_of(encoded);
    struct mqtt_subscription wanted, former;
    if (!mqtt_subscription_next(&r, &wanted) || reader_left(&r) || !mqtt_filter_is_valid(wanted.filter))
        return REPLY_INVALID;
    bool is_full = s->subscriptions.size + encoded.size > MQTT_SUBSCRIPTIONS_BYTES_MAX ||
                   s->timer.vhost->session_bytes + encoded.size > MQTT_SESSION_BYTES_MAX;
    if (is_full && !mqtt_subscription_find(buf_slice(&s->subscriptions), wanted.filter, &former)) return REPLY_IN_USE;
    unsubscribe(s, wanted.filter);
    buf_put_slice(&s->subscriptions, encoded);
    s->timer.vhost->session_bytes += encoded.size;
    return REPLY_OK;
}

static uint8_t change_many(struct mqtt_record *s, struct slice changes, bool adds)
{
    struct reader r = reader_of(changes);
    struct mqtt_subscription sub;
    bool has_new;
    while (mqtt_subscription_next(&r, &sub))
        if (!mqtt_filter_is_valid(sub.filter) || sub.copied.size > MQTT_KEY_MAX) return REPLY_INVALID;
    if (r.failed) return REPLY_INVALID;
    struct buf merged = mqtt_subscriptions_merge(buf_slice(&s->subscriptions), changes, adds, &has_new);
    CHECK(s->timer.vhost->session_bytes >= s->subscriptions.size);
    uint64_t total = s->timer.vhost->session_bytes - s->subscriptions.size + merged.size;
    if (adds && has_new && (merged.size > MQTT_SUBSCRIPTIONS_BYTES_MAX || total > MQTT_SESSION_BYTES_MAX)) {
        buf_close(&merged);
        return REPLY_IN_USE;
    }
    buf_close(&s->subscriptions);
    s->subscriptions = merged;
    s->timer.vhost->session_bytes = total;
    return REPLY_OK;
}

/* --- The packet IDs of sent messages --- */

static struct mqtt_outbound *find_outbound(const struct mqtt_record *s, uint16_t id)
{
    for (size_t i = 0; i < s->outbound_count; i++)
        if (s->outbound[i].id == id) return &s->outbound[i];
    return NULL;
}

/* A delivery whose queue has been deleted meanwhile has no place, so its ID is released at the next CONNECT. */
static uint8_t note_sending(struct mqtt_record *s, uint16_t id, uint64_t dseq, bool is_qos_1)
{
    struct delivered_message sent = machine_port_delivery(s->port, dseq);
    bool is_copy = dseq & MQTT_PLACE_OF_COPY;
    if (!id || !(is_copy || sent.is_unacked) || find_outbound(s, id)) return REPLY_INVALID;
    uint64_t place = s->queue && sent.queue == s->queue ? sent.place + 1 : 0;
    if (is_copy) place = dseq;
    s->outbound = mem_grow(s->outbound, &s->outbound_capacity, s->outbound_count + 1, sizeof *s->outbound);
    s->outbound[s->outbound_count++] = (struct mqtt_outbound){id, place, is_qos_1};
    return REPLY_OK;
}

static uint8_t note_pubrec(struct queue_machine *m, struct mqtt_record *s, const struct command_mqtt *c,
                           struct effects *effects)
{
    struct mqtt_outbound *o = find_outbound(s, c->packet_id);
    bool is_copy = c->number & MQTT_PLACE_OF_COPY;
    if (!o || !(is_copy || machine_port_delivery(s->port, c->number).is_unacked))
        return REPLY_INVALID; /* A consumer timeout has requeued it. */
    o->place = 0;
    if (!is_copy) settle_and_deliver(m, s->port, (struct command_settle){SETTLE_ACK, c->number, c->number}, effects);
    return REPLY_OK;
}

static void forget_outbound(struct mqtt_record *s, uint16_t id)
{
    struct mqtt_outbound *o = find_outbound(s, id);
    if (!o) return;
    s->outbound_count--;
    memmove(o, o + 1, (size_t)(s->outbound + s->outbound_count - o) * sizeof *o);
    if (s->outbound_count) return;
    mem_free(s->outbound);
    s->outbound = NULL;
    s->outbound_capacity = 0;
}

static void update(struct queue_machine *m, struct mqtt_record *s, const struct command_mqtt *c,
                   struct effects *effects)
{
    s->expiry_s = c->expiry_s;
    if (c->flags & MQTT_DROPS_WILL) mqtt_will_remove(m, s, REMOVED_SUPERSEDED);
    if (!(c->flags & MQTT_LEAVES)) return;
    bool is_drained = (c->flags & MQTT_IS_DRAINED) && !s->will.size;
    uint64_t client = mqtt_record_key(s);
    mqtt_record_leave(m, s, c->number, effects);
    if (is_drained) mqtt_fence_set_drained(m, client);
}

uint8_t mqtt_record_change(struct queue_machine *m, struct machine_port *port, const struct command_mqtt *c,
                           struct effects *effects)
{
    struct mqtt_record *s = port_parts_of(port)->mqtt;
    if (!s) return REPLY_NOT_FOUND;
    CHECK(s->port == port);
    if (c->op == MQTT_OP_SUBSCRIBE_MANY || c->op == MQTT_OP_PROGRESS) return change_many(s, c->data, true);
    if (c->op == MQTT_OP_UNSUBSCRIBE_MANY) return change_many(s, c->data, false);
    if (c->op == MQTT_OP_SUBSCRIBE) return subscribe(s, c->data);
    if (c->op == MQTT_OP_SENDING) return note_sending(s, c->packet_id, c->number, c->flags & MQTT_AT_QOS_1);
    if (c->op == MQTT_OP_PUBREC) return note_pubrec(m, s, c, effects);
    if (c->op == MQTT_OP_STORED) return mqtt_count_unstored(m, s) > c->number ? REPLY_IN_USE : REPLY_OK;
    if (c->op == MQTT_OP_UNSUBSCRIBE) unsubscribe(s, c->name);
    else if (c->op == MQTT_OP_PUBREL) mqtt_ids_remove(&s->received, c->packet_id);
    else if (c->op == MQTT_OP_PUBCOMP) forget_outbound(s, c->packet_id);
    else update(m, s, c, effects);
    return REPLY_OK;
}
