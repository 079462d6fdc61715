/* The publishes and wills that a group takes in order to forward them, and the bounds on their backlog. */
#include "base/hash.h"
#include "base/mem.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/will_owner.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

/* --- Counts of pending messages --- */

/* The other keys are hashes, which do not come near these values. */
static uint64_t key_of_vhost(uint64_t id)
{
    return ~id;
}

enum { WAY_TO_RETAINED = 3 }; /* These messages also count in one of the other ways. */

/* `way` is one of the MQTT_BACKLOG_ flags, WAY_TO_RETAINED, or 0 for departures. */
static uint64_t key_of_publisher(uint64_t vhost_id, uint64_t publisher, uint8_t way)
{
    return publisher ^ hash_u64(vhost_id << 2 | way);
}

static void count_pending(struct map_u64 *pending, uint64_t key, bool is_pending)
{
    uint64_t *count = map_u64_get(pending, key);
    if (is_pending && !count) {
        count = mem_zalloc(sizeof *count);
        map_u64_set(pending, key, count);
    }
    CHECK(count);
    if (is_pending) ++*count;
    else if (!--*count) mem_free(map_u64_remove(pending, key));
}

void mqtt_count_pending(struct queue_machine *m, const struct pending_message *d, bool is_pending)
{
    if (d->is_overtaken) return; /* Its publisher does not wait for it. */
    if (d->kind == PENDING_MQTT_DEPARTURE)
        count_pending(&m->mqtt->pending, key_of_publisher(d->owner, d->details.publisher, 0), is_pending);
    if (pending_kind_of(d->kind)->origin != PENDING_FROM_MQTT || d->kind == PENDING_MQTT_COPY) return;
    uint8_t way = d->kind == PENDING_MQTT_RETAINING ? MQTT_BACKLOG_RELAYED : MQTT_BACKLOG_TO_QUEUES;
    count_pending(&m->mqtt->pending, d->details.publisher, is_pending); /* Older entries ignore the vhost. */
    count_pending(&m->mqtt->pending, key_of_publisher(d->owner, d->details.publisher, way), is_pending);
    count_pending(&m->mqtt->pending, key_of_vhost(d->owner), is_pending);
    if (pending_kind_has(d->kind, PENDING_TO_RETAINED))
        count_pending(&m->mqtt->pending, key_of_publisher(d->owner, d->details.publisher, WAY_TO_RETAINED), is_pending);
}

static uint64_t count_of(const struct queue_machine *m, uint64_t key)
{
    const uint64_t *count = map_u64_get(&m->mqtt->pending, key);
    return count ? *count : 0;
}

struct mqtt_backlog mqtt_backlog_of(const struct queue_machine *m, uint64_t vhost_id, uint64_t publisher)
{
    if (!machine_has(m, SINCE_MQTT_ORDER)) return (struct mqtt_backlog){count_of(m, publisher), 0};
    struct mqtt_backlog backlog = {0};
    for (unsigned way = 0; way <= MQTT_BACKLOG_RELAYED; way++) {
        uint64_t count = count_of(m, key_of_publisher(vhost_id, publisher, (uint8_t)way));
        backlog.all += count;
        if (count) backlog.ways |= way;
    }
    return backlog;
}

uint64_t mqtt_count_unstored(const struct queue_machine *m, const struct mqtt_record *s)
{
    uint64_t publisher = mqtt_client_hash(buf_slice(&s->client_id));
    return count_of(m, key_of_publisher(s->timer.vhost->id, publisher, WAY_TO_RETAINED));
}

/* Messages that wait for a full queue stay in memory, and no length limit counts them. */
enum mqtt_congestion mqtt_congestion_of(const struct queue_machine *m, uint64_t vhost_id, struct slice targets)
{
    uint64_t pending = count_of(m, key_of_vhost(vhost_id));
    if (pending < MQTT_PENDING_MAX) return MQTT_NOT_CONGESTED;
    if (!machine_has(m, SINCE_MQTT_ORDER) || pending >= MQTT_PENDING_TOTAL_MAX) return MQTT_VHOST_CONGESTED;
    for (struct reader r = reader_of(targets); targets.size && !r.failed && reader_left(&r);)
        if (forwarding_lane_is_long(m, reader_varint(&r))) return MQTT_TARGET_CONGESTED;
    return MQTT_NOT_CONGESTED;
}

/* --- Messages --- */

struct arrival {
    struct slice vhost, exchange;
    struct slice targets; /* the varint IDs of the queues that the connection has routed it to */
    uint64_t vhost_id;
    const struct stored *content;
    struct mqtt_details details;
    uint64_t mode; /* the store's value */
    enum mqtt_congestion congestion;
};

/* After a timeout or a change of leader, the confirm precedes the routing. A binding can be removed in between. */
static void fix_targets(struct pending_message *d, struct slice ids)
{
    struct buf targets = {0};
    for (struct reader r = reader_of(ids); ids.size && !r.failed && reader_left(&r);)
        buf_put_le64(&targets, reader_varint(&r));
    pending_set_targets(d, buf_slice(&targets));
    buf_close(&targets);
}

static void forward_as(struct queue_machine *m, const struct arrival *a, uint8_t kind, struct effects *effects)
{
    CHECK(a->details.publisher);
    struct pending_message *d = pending_create(kind);
    d->owner = a->vhost_id;
    d->details.publisher = a->details.publisher;
    d->kept.content = stored_copy(m, a->content);
    pending_set_destination(d, a->vhost, a->exchange);
    if (kind == PENDING_MQTT_TARGETED) fix_targets(d, a->targets);
    ledger_accept(m, NULL, 1);
    pending_submit(m, d, effects);
}

/* As with a direct publish, a queue that refuses the message does not keep it from the other queues. */
static void forward_to_queues(struct queue_machine *m, const struct arrival *a, struct effects *effects)
{
    CHECK(a->congestion != MQTT_VHOST_CONGESTED);
    bool is_targeted =
        (a->mode & MQTT_KEEPS_TARGETS) && mqtt_backlog_of(m, a->vhost_id, a->details.publisher).all < MQTT_TARGETED_MAX;
    if (a->congestion) forward_as(m, a, PENDING_MQTT_REFUSED, effects);
    else forward_as(m, a, is_targeted ? PENDING_MQTT_TARGETED : PENDING_MQTT_PUBLISHED, effects);
}

static void forward_from_session(struct queue_machine *m, const struct arrival *a, struct effects *effects)
{
    if ((a->mode & MQTT_RELAYS) || (a->details.retain && !(a->mode & MQTT_STORES_APART))) {
        forward_as(m, a, PENDING_MQTT_RETAINING, effects);
        return;
    }
    if (a->details.retain) forward_as(m, a, PENDING_MQTT_STORING, effects);
    forward_to_queues(m, a, effects);
}

static bool take_for_session(struct queue_machine *m, struct machine_port *port, const struct arrival *a,
                             struct effects *effects)
{
    struct mqtt_record *s = port ? port_parts_of(port)->mqtt : NULL;
    uint16_t id = (uint16_t)a->mode;
    if (!s || (!a->details.stamp.generation && (!id || a->mode != id))) return false;
    if (id && mqtt_ids_have(&s->received, id)) return true;
    /* A refused message is sent again, so no queue may get one that has QoS 2. */
    if (a->congestion == MQTT_VHOST_CONGESTED || (id && a->congestion)) return false;
    if (id) mqtt_ids_add(&s->received, id);
    forward_from_session(m, a, effects);
    return !a->congestion;
}

/* Returns false if the message exceeds the limits of the retained messages. */
static bool store_retained(struct queue_machine *m, const struct arrival *a, uint64_t ttl_ms)
{
    struct mqtt_vhost *v = mqtt_vhost_find(m, a->vhost, a->vhost_id, true);
    bool is_outdated = a->mode == MQTT_RETAINED_IMPORT && mqtt_retained_exists(v, a->details.topic);
    bool fits = is_outdated || mqtt_retain(m, v, &a->details, a->content, ttl_ms);
    mqtt_vhost_release(m, v);
    return fits;
}

bool mqtt_take(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
               const struct enqueue_store *store, const struct stored *content, struct effects *effects)
{
    struct arrival a = {.vhost = c->marks.vhost, .vhost_id = store->owner, .content = content, .mode = store->value};
    struct content parts;
    if (!content_decode(c->content, &parts) || !mqtt_details_read(parts.mqtt, &a.details)) return false;
    machine_upgrade(m, MACHINE_VERSION_ACCOUNTING);
    if (!m->mqtt->serial) m->mqtt->serial++;
    a.exchange = parts.exchange;
    a.targets = store->exchange;
    if (port) a.congestion = mqtt_congestion_of(m, store->owner, a.targets);
    if (store->kind == ENQUEUE_STORE_ONCE) return take_for_session(m, port, &a, effects);
    if (a.congestion == MQTT_VHOST_CONGESTED) return false;
    bool fits = !a.details.retain || store_retained(m, &a, c->ttl_ms);
    if (a.mode == MQTT_RETAINED_IMPORT || a.mode == MQTT_RETAINED_ONLY) return fits;
    if (!fits && port) return false; /* A will cannot be refused, so it still reaches the subscribers. */
    forward_to_queues(m, &a, effects);
    return !a.congestion;
}

/* A will follows the client's last messages. If this group is not forwarding them to their queues, the group of the
 * retained messages may be. Its stamp fences the publishes that no group has taken yet. */
void mqtt_forward_will(struct queue_machine *m, const struct mqtt_record *s, struct effects *effects)
{
    struct arrival a = {.vhost = s->timer.vhost->name, .vhost_id = s->timer.vhost->id};
    struct buf details = {0}, encoded = {0};
    struct slice will = buf_slice(&s->will);
    struct content parts;
    CHECK(content_decode(will, &parts));
    CHECK(mqtt_details_read(parts.mqtt, &a.details));
    if (machine_has(m, SINCE_MQTT_ORDER)) {
        struct mqtt_backlog backlog = mqtt_backlog_of(m, a.vhost_id, a.details.publisher);
        a.mode = backlog.ways == MQTT_BACKLOG_TO_QUEUES ? MQTT_STORES_APART : MQTT_RELAYS;
        a.details.stamp = mqtt_fence_departed(m, mqtt_record_key(s));
        struct mqtt_will_owner owner = {buf_slice(&s->user), buf_slice(&s->client_id)};
        mqtt_will_owner_take(&parts.mqtt, &owner);
        if (machine_has(m, SINCE_WILL_OWNERS)) mqtt_will_owner_put(&details, &owner);
        mqtt_details_put(&details, &a.details);
        parts.mqtt = buf_slice(&details);
        content_encode(&encoded, &parts);
        will = buf_slice(&encoded);
    }
    struct stored content = {
        .blob = blob_copy(will.data, will.size), .size = (uint32_t)will.size, .body = (uint32_t)parts.body.size};
    a.exchange = parts.exchange;
    a.content = &content;
    forward_from_session(m, &a, effects);
    blob_unref(content.blob);
    buf_close(&details);
    buf_close(&encoded);
}
