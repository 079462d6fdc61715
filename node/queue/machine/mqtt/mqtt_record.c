/* The lifecycle of an MQTT session: CONNECT and takeover, the client's departure, its will and its expiry. */
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/packet.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/queues.h"

enum { SECOND_MS = 1000 };

struct mqtt_record *mqtt_record_create(struct mqtt_vhost *v, struct slice client_id, uint64_t serial)
{
    struct mqtt_record *s = mem_zalloc(sizeof *s);
    CHECK(!map_str_get(&v->sessions, client_id));
    s->timer = (struct mqtt_timer){.serial = serial, .vhost = v, .is_session = true};
    buf_set(&s->client_id, client_id);
    map_str_set(&v->sessions, buf_slice(&s->client_id), s);
    list_append(&v->session_order, &s->link);
    return s;
}

void mqtt_record_destroy(struct queue_machine *m, struct mqtt_record *s)
{
    CHECK(map_str_get(&s->timer.vhost->sessions, buf_slice(&s->client_id)) == s);
    struct mqtt_vhost *v = s->timer.vhost;
    struct queue *q = s->queue ? queue_find(m, s->queue) : NULL;
    if (s->port) port_parts_of(s->port)->mqtt = NULL;
    if (q) {
        queue_parts_of(q)->mqtt_record = NULL;
        queue_update_timer(m, q);
    }
    mqtt_timer_set(m, &s->timer, 0);
    mqtt_will_remove(m, s, REMOVED_EXCHANGE_DELETED);
    v->session_bytes -= s->subscriptions.size;
    map_str_remove(&v->sessions, buf_slice(&s->client_id));
    list_remove(&s->link);
    struct buf *buffers[] = {&s->client_id, &s->user, &s->subscriptions, &s->received};
    for (size_t i = 0; i < sizeof buffers / sizeof *buffers; i++) buf_close(buffers[i]);
    mem_free(s->outbound);
    mem_free(s);
}

/* --- The queue --- */

void mqtt_queue_dropped(struct queue *q)
{
    struct mqtt_record *s = queue_parts_of(q)->mqtt_record;
    mem_free(queue_parts_of(q)->mqtt_share);
    queue_parts_of(q)->mqtt_share = NULL;
    queue_parts_of(q)->mqtt_record = NULL;
    if (!s) return;
    CHECK(s->queue == queue_id_of(q));
    s->queue = 0;
    for (size_t i = 0; i < s->outbound_count; i++) s->outbound[i].place = 0;
}

static void delete_queue(struct queue_machine *m, struct mqtt_record *s, struct effects *effects)
{
    if (!s->queue) return;
    struct queue *q = queue_find(m, s->queue);
    CHECK(q);
    mqtt_queue_dropped(q);
    queue_request_deletion(q, effects);
}

bool mqtt_queue_adopt(struct queue_machine *m, struct machine_port *port, struct queue *q, struct effects *effects)
{
    struct mqtt_record *s = port_parts_of(port)->mqtt;
    if (!s || queue_parts_of(q)->mqtt_record) return s && queue_parts_of(q)->mqtt_record == s;
    delete_queue(m, s, effects); /* The topology has replaced it, and this group has not heard of that yet. */
    s->queue = queue_id_of(q);
    queue_parts_of(q)->mqtt_record = s;
    return true;
}

/* The client may hold the ID of a message that has since expired or been purged. Until it gets PUBREL, it would take
 * the next message with that ID for a duplicate. */
static void release_orphans(struct queue_machine *m, struct mqtt_record *s)
{
    CHECK(s->port);
    struct queue *q = s->queue ? queue_find(m, s->queue) : NULL;
    for (struct mqtt_outbound *o = s->outbound; s->outbound_count && o < s->outbound + s->outbound_count; o++) {
        if (o->place & MQTT_PLACE_OF_COPY) continue; /* The connection finds out whether it is still retained. */
        if (o->place && !queue_has_message(m, q, o->place - 1)) o->place = 0;
    }
}

/* --- Forks. The client has gone on since the state that this cluster has, so the two disagree about packet IDs. A message
 * may then be repeated, but no new one must be taken for a repetition. --- */

void mqtt_records_fork(struct queue_machine *m)
{
    LIST_FOR(&m->mqtt->vhost_order, at) {
        LIST_FOR(&LIST_ITEM(at, struct mqtt_vhost, link)->session_order, link) {
            struct mqtt_record *s = LIST_ITEM(link, struct mqtt_record, link);
            buf_close(&s->received);
            s->is_forked = s->has_low_ids = true;
        }
    }
}

static bool receives_at_qos_2(const struct mqtt_record *s)
{
    struct mqtt_subscription sub;
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);)
        if ((sub.options & MQTT_OPTION_QOS) == 2) return true;
    return false;
}

/* The other cluster may have sent any ID. Those up to `last_id` get PUBREL, as if they had been sent from here, and the
 * session no longer uses the others at QoS 2. */
static void release_unknown_ids(struct mqtt_record *s, uint16_t last_id)
{
    CHECK(s->is_forked);
    struct buf known = {0};
    s->is_forked = false;
    if (!receives_at_qos_2(s)) return;
    for (size_t i = 0; i < s->outbound_count; i++) {
        struct mqtt_outbound *o = &s->outbound[i];
        if (o->is_qos_1) *o = (struct mqtt_outbound){.id = o->id};
        mqtt_ids_add(&known, o->id);
    }
    s->outbound = mem_grow(s->outbound, &s->outbound_capacity, s->outbound_count + last_id, sizeof *s->outbound);
    for (unsigned id = 1; id <= last_id; id++)
        if (!mqtt_ids_have(&known, (uint16_t)id))
            s->outbound[s->outbound_count++] = (struct mqtt_outbound){(uint16_t)id, 0};
    buf_close(&known);
    CHECK(s->outbound_count <= s->outbound_capacity);
}

/* --- Will and expiry --- */

void mqtt_will_remove(struct queue_machine *m, struct mqtt_record *s, enum removal_reason reason)
{
    CHECK(s->timer.vhost->session_bytes >= s->will.size);
    if (s->will.size) ledger_remove_kept(m, reason);
    s->timer.vhost->session_bytes -= s->will.size;
    buf_close(&s->will);
    s->will_due_ms = 0;
}

static void set_will(struct queue_machine *m, struct mqtt_record *s, struct slice will)
{
    CHECK(s->port);
    mqtt_will_remove(m, s, REMOVED_SUPERSEDED);
    if (will.size) ledger_accept_kept(m);
    s->timer.vhost->session_bytes += will.size;
    buf_set(&s->will, will);
}

static bool read_will(struct slice will, struct content *parts, struct mqtt_details *details)
{
    return will.size <= UINT32_MAX && content_decode(will, parts) && mqtt_details_read(parts->mqtt, details);
}

static void publish_will(struct queue_machine *m, struct mqtt_record *s, struct effects *effects)
{
    CHECK(!s->port);
    struct content parts;
    struct mqtt_details details;
    if (read_will(buf_slice(&s->will), &parts, &details)) mqtt_forward_will(m, s, effects);
    mqtt_will_remove(m, s, REMOVED_FORWARDED);
    CHECK(!s->will.size);
}

static void end(struct queue_machine *m, struct mqtt_record *s, struct effects *effects)
{
    CHECK(!s->port);
    publish_will(m, s, effects);
    delete_queue(m, s, effects);
    mqtt_shares_leave(m, s, effects);
    mqtt_record_destroy(m, s);
}

void mqtt_record_schedule(struct queue_machine *m, struct mqtt_record *s)
{
    bool will_is_first = s->will_due_ms && (!s->expires_ms || s->will_due_ms < s->expires_ms);
    mqtt_timer_set(m, &s->timer, will_is_first ? s->will_due_ms : s->expires_ms);
}

void mqtt_record_due(struct queue_machine *m, struct mqtt_record *s, struct effects *effects)
{
    CHECK(!s->port);
    if (s->expires_ms && s->expires_ms <= m->now_ms) {
        end(m, s, effects);
        return;
    }
    publish_will(m, s, effects);
    mqtt_record_schedule(m, s);
}

static void start_expiry(struct queue_machine *m, struct mqtt_record *s)
{
    s->expires_ms = s->expiry_s == MQTT_NEVER_EXPIRES ? 0 : m->now_ms + (uint64_t)s->expiry_s * SECOND_MS;
    mqtt_record_schedule(m, s);
}

void mqtt_records_restart(struct queue_machine *m)
{
    LIST_FOR(&m->mqtt->vhost_order, at) {
        LIST_FOR(&LIST_ITEM(at, struct mqtt_vhost, link)->session_order, link) {
            struct mqtt_record *s = LIST_ITEM(link, struct mqtt_record, link);
            if (s->expires_ms) start_expiry(m, s);
        }
    }
}

/* --- Connections --- */

/* Returns the session, or NULL if it has ended with its connection. */
static struct mqtt_record *go_offline(struct queue_machine *m, struct mqtt_record *s, uint64_t last_sent,
                                      struct effects *effects)
{
    CHECK(port_parts_of(s->port)->mqtt == s);
    /* A broken connection is no failed attempt. A delivery limit or a delayed retry would lose or reorder messages. */
    if (s->queue) machine_port_return_deliveries(m, s->port, s->queue, last_sent, effects);
    port_parts_of(s->port)->mqtt = NULL;
    s->port = NULL;
    if (machine_has(m, SINCE_MQTT_ORDER)) mqtt_fence_departed(m, mqtt_record_key(s));
    if (!s->expiry_s) {
        end(m, s, effects);
        return NULL;
    }
    if (!s->will_delay_s) publish_will(m, s, effects);
    if (s->will.size) s->will_due_ms = timer_end_ms(m, (uint64_t)s->will_delay_s * SECOND_MS);
    start_expiry(m, s);
    return s;
}

void mqtt_port_leave(struct queue_machine *m, struct machine_port *port, struct effects *effects)
{
    if (!port_parts_of(port)->mqtt) return;
    struct mqtt_vhost *v = port_parts_of(port)->mqtt->timer.vhost;
    go_offline(m, port_parts_of(port)->mqtt, UINT64_MAX, effects);
    mqtt_vhost_release(m, v);
}

void mqtt_record_leave(struct queue_machine *m, struct mqtt_record *s, uint64_t last_sent, struct effects *effects)
{
    CHECK(s->port);
    struct mqtt_vhost *v = s->timer.vhost;
    machine_port_remove_consumers(m, s->port, s->queue, effects);
    go_offline(m, s, last_sent, effects);
    mqtt_vhost_release(m, v);
    queues_deliver_changed(m, effects);
}

/* From here on, the port's acknowledgements find nothing, and its MQTT commands are refused. */
static struct mqtt_record *take_over(struct queue_machine *m, struct mqtt_record *s, struct effects *effects)
{
    CHECK(s->port);
    machine_port_tell_cancelled(s->port, MQTT_TAKEOVER_CONSUMER, effects);
    machine_port_remove_consumers(m, s->port, ALL_QUEUES, effects);
    return go_offline(m, s, UINT64_MAX, effects);
}

static bool replaces_connection(const struct mqtt_record *s, struct machine_port *port, uint8_t flags)
{
    if (!s->port || !(flags & MQTT_ON_SAME_NODE)) return s->port;
    return port_id_node(port_base_of(s->port)->id) == port_id_node(port_base_of(port)->id);
}

static uint8_t check_connect(const struct mqtt_vhost *v, const struct mqtt_record *s, struct machine_port *port,
                             const struct command_mqtt *c)
{
    CHECK(!s || s->timer.vhost == v);
    struct content parts;
    struct mqtt_details details;
    if (!c->name.size || c->name.size > MQTT_KEY_MAX) return REPLY_INVALID;
    if (c->data.size && !read_will(c->data, &parts, &details)) return REPLY_INVALID;
    bool is_own = s && slice_equal(buf_slice(&s->user), c->user);
    if ((c->flags & MQTT_ONLY_TAKES_OVER) && !(is_own && replaces_connection(s, port, c->flags))) return REPLY_IN_USE;
    if (s && !is_own && !(c->flags & MQTT_REPLACES_USER)) return REPLY_EXCLUSIVE;
    if (s && !s->is_forked && (c->flags & MQTT_IMPORTS)) return REPLY_EXCLUSIVE;
    if (!s && v->sessions.count >= c->number) return REPLY_IN_USE;
    return v->session_bytes - (s ? s->will.size : 0) + c->data.size > MQTT_SESSION_BYTES_MAX ? REPLY_IN_USE : REPLY_OK;
}

static void reply_connected(struct queue_machine *m, struct mqtt_record *s, uint64_t number, bool is_present,
                            struct effects *effects)
{
    CHECK(!s->is_forked);
    CHECK(!s->expires_ms);
    bool is_pending = mqtt_backlog_of(m, s->timer.vhost->id, mqtt_client_hash(buf_slice(&s->client_id))).all > 0;
    uint64_t flags = (is_present ? MQTT_CONNECTED_PRESENT : 0) | (is_pending ? MQTT_CONNECTED_PENDING : 0);
    struct buf text = {0};
    if (s->has_low_ids) flags |= MQTT_CONNECTED_LOW_IDS;
    if (mqtt_fence_is_undrained(m, mqtt_record_key(s))) flags |= MQTT_CONNECTED_UNDRAINED;
    buf_put_counted(&text, buf_slice(&s->subscriptions));
    mqtt_record_put_ids(s, &text);
    buf_put_varint(&text, mqtt_generation_next(m));
    port_table_reply(port_base_of(s->port), number, REPLY_OK, REPLY_RESULT(.mqtt_connect = {flags, s->queue}),
                     buf_slice(&text), effects);
    buf_close(&text);
}

void mqtt_record_connect(struct queue_machine *m, struct machine_port *port, uint64_t number,
                         const struct command_mqtt *c, struct effects *effects)
{
    struct mqtt_vhost *v = mqtt_vhost_find(m, c->vhost, c->vhost_id, true);
    struct mqtt_record *s = map_str_get(&v->sessions, c->name);
    uint8_t code = port_parts_of(port)->mqtt ? REPLY_INVALID : check_connect(v, s, port, c);
    if (code) {
        mqtt_vhost_release(m, v);
        port_table_reply(port_base_of(port), number, code, NO_RESULT, (struct slice){0}, effects);
        return;
    }
    if (s && s->port) s = take_over(m, s, effects);
    if (s && (c->flags & MQTT_CLEAN_START)) {
        end(m, s, effects);
        s = NULL;
    }
    bool is_present = s != NULL;
    m->mqtt->serial++;
    if (!s) s = mqtt_record_create(v, c->name, m->mqtt->serial);
    s->port = port;
    port_parts_of(port)->mqtt = s;
    buf_set(&s->user, c->user);
    set_will(m, s, c->data);
    s->expiry_s = c->expiry_s;
    s->will_delay_s = c->will_delay_s;
    s->expires_ms = 0;
    mqtt_record_schedule(m, s);
    queues_deliver_changed(m, effects);
    release_orphans(m, s);
    if (c->flags & MQTT_IMPORTS) {
        s->is_forked = s->has_low_ids = true;
        port_table_reply(port_base_of(port), number, REPLY_OK, NO_RESULT, (struct slice){0}, effects);
        return;
    }
    if (s->is_forked) release_unknown_ids(s, c->packet_id);
    reply_connected(m, s, number, is_present, effects);
}
