/* MQTT's state in manifests and digests (docs/internals/formats/mqtt.md), and its invariants. */
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/topic.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/queues.h"

enum { COST_SESSION = 500, COST_RETAINED = 200, COST_QUEUE = 20 }; /* ns, for the fiber */
enum { SESSION_IS_FORKED = 1, SESSION_HAS_LOW_IDS = 2 };

/* --- Writing --- */

void mqtt_record_put_ids(const struct mqtt_record *s, struct buf *out)
{
    size_t size = 0;
    buf_put_counted(out, buf_slice(&s->received));
    for (size_t i = 0; i < s->outbound_count; i++)
        size += (1 + s->outbound[i].is_qos_1) * sizeof(uint16_t) + buf_varint_size(s->outbound[i].place);
    buf_put_varint(out, size);
    for (size_t i = 0; i < s->outbound_count; i++) {
        if (s->outbound[i].is_qos_1) buf_put_le16(out, 0);
        buf_put_le16(out, s->outbound[i].id);
        buf_put_varint(out, s->outbound[i].place);
    }
}

static void encode_session(const struct mqtt_record *s, struct buf *out)
{
    CHECK(!s->port || port_parts_of(s->port)->mqtt == s);
    buf_put_counted(out, buf_slice(&s->client_id));
    buf_put_varint(out, s->timer.serial);
    buf_put_counted(out, buf_slice(&s->user));
    buf_put_le64(out, s->port ? port_base_of(s->port)->id : 0);
    buf_put_varint(out, s->queue);
    buf_put_varint(out, s->expiry_s);
    buf_put_varint(out, s->will_delay_s);
    buf_put_varint(out, s->expires_ms);
    buf_put_varint(out, s->will_due_ms);
    buf_put_u8(out, (s->is_forked ? SESSION_IS_FORKED : 0) | (s->has_low_ids ? SESSION_HAS_LOW_IDS : 0));
    buf_put_counted(out, buf_slice(&s->will));
    buf_put_counted(out, buf_slice(&s->subscriptions));
    mqtt_record_put_ids(s, out);
}

static void encode_vhost(struct queue_machine *m, const struct mqtt_vhost *v, struct checkpoint *c, struct buf *out,
                         struct fiber *f)
{
    CHECK(!v->sessions.count == list_empty(&v->session_order));
    buf_put_counted(out, v->name);
    buf_put_varint(out, v->id);
    buf_put_varint(out, v->sessions.count);
    LIST_FOR(&v->session_order, link) {
        encode_session(LIST_ITEM(link, struct mqtt_record, link), out);
        fiber_worked(f, COST_SESSION);
    }
    buf_put_varint(out, v->retained_count);
    const struct mqtt_retained *kept;
    for (struct sorted_cursor at = {0}; (kept = mqtt_retained_next(v, &at));) {
        buf_put_counted(out, kept->topic);
        buf_put_varint(out, kept->timer.serial);
        buf_put_varint(out, kept->timer.due_ms);
        if (c) kept_message_encode(m, c, kept->message);
        else buf_put_le32(out, kept->message->content.size);
        fiber_worked(f, COST_RETAINED);
    }
}

void mqtt_state_encode(struct queue_machine *m, struct checkpoint *c, struct buf *out, struct fiber *f)
{
    CHECK(!m->mqtt->vhosts.count == list_empty(&m->mqtt->vhost_order));
    buf_put_varint(out, m->mqtt->serial);
    buf_put_varint(out, m->mqtt->vhosts.count);
    LIST_FOR(&m->mqtt->vhost_order, link) encode_vhost(m, LIST_ITEM(link, struct mqtt_vhost, link), c, out, f);
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct mqtt_share *share = queue_parts_of(m->order[i])->mqtt_share;
        for (size_t n = 0; share && n < share->count; n++) {
            buf_put_varint(out, queue_id_of(m->order[i]));
            buf_put_le64(out, share->members[n].client);
            buf_put_varint(out, share->members[n].generation);
            buf_put_le32(out, share->members[n].expiry_s);
        }
        fiber_worked(f, COST_QUEUE);
    }
    buf_put_varint(out, 0);
}

/* --- Restoring --- */

static void restore_owners(struct queue_machine *m, struct reader *r, struct mqtt_record *s)
{
    CHECK(!s->port);
    CHECK(!s->queue);
    uint64_t port_id = reader_le64(r), queue_id = reader_varint(r);
    struct machine_port *port = port_id ? (struct machine_port *)port_table_find(&m->ports, port_id) : NULL;
    struct queue *q = queue_id ? queue_find(m, queue_id) : NULL;
    if ((port_id && (!port || port_parts_of(port)->mqtt)) || (queue_id && (!q || queue_parts_of(q)->mqtt_record)))
        reader_fail(r);
    if (r->failed) return;
    s->port = port;
    s->queue = queue_id;
    if (port) port_parts_of(port)->mqtt = s;
    if (q) queue_parts_of(q)->mqtt_record = s;
}

static void restore_ids(struct reader *r, struct mqtt_record *s)
{
    CHECK(!s->outbound_count);
    struct reader received = reader_of(reader_counted(r)), outbound = reader_of(reader_counted(r));
    struct mqtt_outbound item;
    while (reader_left(&received)) mqtt_ids_add(&s->received, reader_le16(&received));
    while (mqtt_outbound_next(&outbound, &item)) {
        s->outbound = mem_grow(s->outbound, &s->outbound_capacity, s->outbound_count + 1, sizeof *s->outbound);
        s->outbound[s->outbound_count++] = item;
    }
    if (received.failed || outbound.failed) reader_fail(r);
}

static void restore_session(struct queue_machine *m, struct reader *r, struct mqtt_vhost *v)
{
    CHECK(!v->retained_count);
    struct slice client_id = reader_counted(r);
    uint64_t serial = reader_varint(r);
    if (!client_id.size || serial > m->mqtt->serial || map_str_get(&v->sessions, client_id)) reader_fail(r);
    if (r->failed) return;
    struct mqtt_record *s = mqtt_record_create(v, client_id, serial);
    buf_set(&s->user, reader_counted(r));
    restore_owners(m, r, s);
    owners_charge_like(m, s);
    s->expiry_s = (uint32_t)reader_varint(r);
    s->will_delay_s = (uint32_t)reader_varint(r);
    s->expires_ms = reader_varint(r);
    s->will_due_ms = reader_varint(r);
    uint8_t flags = reader_u8(r);
    s->is_forked = flags & SESSION_IS_FORKED;
    s->has_low_ids = flags & SESSION_HAS_LOW_IDS;
    buf_set(&s->will, reader_counted(r));
    buf_set(&s->subscriptions, reader_counted(r));
    v->session_bytes += s->will.size + s->subscriptions.size;
    restore_ids(r, s);
    mqtt_record_schedule(m, s);
}

static void restore_retained(struct queue_machine *m, struct reader *r, struct mqtt_vhost *v)
{
    struct slice topic = reader_counted(r);
    uint64_t serial = reader_varint(r);
    bool is_in_order = !v->retained_count || slice_compare(*sorted_set_last(&v->retained), topic) < 0;
    if (!topic.size || topic.size > MQTT_KEY_MAX || serial > m->mqtt->serial || !is_in_order) reader_fail(r);
    if (r->failed) return;
    struct mqtt_retained *kept = mqtt_retained_create(v, topic, serial);
    mqtt_timer_set(m, &kept->timer, reader_varint(r));
    kept_message_restore(m, r, kept->message);
    v->retained_bytes += kept->message->content.size;
}

static void restore_vhost(struct queue_machine *m, struct reader *r)
{
    struct slice name = reader_counted(r);
    uint64_t id = reader_varint(r);
    if (name.size > UINT8_MAX || mqtt_vhost_find(m, name, id, false)) reader_fail(r);
    if (r->failed) return;
    struct mqtt_vhost *v = mqtt_vhost_find(m, name, id, true);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_session(m, r, v);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_retained(m, r, v);
}

void mqtt_state_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->mqtt->vhosts.count);
    m->mqtt->serial = reader_varint(r);
    if (!m->mqtt->serial || !machine_has(m, SINCE_ACCOUNTING)) reader_fail(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_vhost(m, r);
    for (uint64_t id; (id = reader_varint(r));) {
        struct queue *q = queue_find(m, id);
        uint64_t client = reader_le64(r), generation = reader_varint(r);
        uint32_t expiry_s = reader_le32(r);
        if (q && expiry_s) mqtt_share_append(q, (struct mqtt_member){client, generation, expiry_s});
        else reader_fail(r);
    }
}

/* --- Invariants --- */

static const char *fault_of_session(struct queue_machine *m, const struct mqtt_record *s)
{
    const struct queue *q = s->queue ? queue_find(m, s->queue) : NULL;
    struct reader r = reader_of(buf_slice(&s->subscriptions));
    struct mqtt_subscription subscription;
    if (s->queue && (!q || queue_parts_of(q)->mqtt_record != s)) return "a session does not own its queue";
    if (s->port && port_parts_of(s->port)->mqtt != s) return "a session does not belong to its port";
    if (s->port && s->timer.due_ms) return "a connected session has a timer";
    if (!s->port && !s->expires_ms && s->expiry_s != MQTT_NEVER_EXPIRES) return "an offline session does not expire";
    if (!s->port && s->will.size && !s->will_due_ms) return "a will is never published";
    while (mqtt_subscription_next(&r, &subscription))
        if (!mqtt_filter_is_valid(subscription.filter)) return "a filter is invalid";
    return r.failed ? "a list of subscriptions is malformed" : NULL;
}

static const char *fault_of_vhost(struct queue_machine *m, const struct mqtt_vhost *v)
{
    uint64_t session_bytes = 0, retained_bytes = 0;
    if (!v->sessions.count && !v->retained_count) return "a vhost has no state";
    LIST_FOR(&v->session_order, link) {
        const struct mqtt_record *s = LIST_ITEM(link, struct mqtt_record, link);
        const char *fault = fault_of_session(m, s);
        if (fault) return fault;
        session_bytes += s->will.size + s->subscriptions.size;
    }
    const struct mqtt_retained *kept;
    for (struct sorted_cursor at = {0}; (kept = mqtt_retained_next(v, &at));) {
        const struct stored *content = &kept->message->content;
        if (!content->blob && !content->where.segment) return "a retained message has no content in memory or on disk";
        retained_bytes += content->size;
    }
    return session_bytes == v->session_bytes && retained_bytes == v->retained_bytes ? NULL
                                                                                    : "a vhost miscounts its bytes";
}

bool mqtt_state_check(struct queue_machine *m, struct err *err)
{
    LIST_FOR(&m->mqtt->vhost_order, link) {
        const char *fault = fault_of_vhost(m, LIST_ITEM(link, struct mqtt_vhost, link));
        if (!fault) continue;
        err_set(err, ERR_INVALID, "MQTT: %s", fault);
        return false;
    }
    return true;
}
