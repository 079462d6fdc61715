#include "node/queue/leader/forward_message.h"

#include "base/hash.h"
#include "base/mem.h"
#include "node/formats/message/properties.h"
#include "node/queue/content/amqp10_content.h"
#include "node/queue/leader/deaths.h"
#include "node/queue/leader/jms_dead_letter.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/parking.h"
#include "node/queue/leader/will_permission.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/mqtt_command.h"
#include "node/queue/machine/outage.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/usage.h"
#include "node/queue/port/quota.h"
#include "router/parking.h"
#include "router/route_limit.h"
#include "router/route_unbound.h"
#include "router/skipped_ids.h"
#include "router/vhost_quota.h"

enum {
    RETRY_MS = 1000,
    RETRY_EACH_MS = 4, /* more for each message that is postponed, so that retries take a bounded share of the time */
    RETRY_MAX_MS = 60000
};

/* --- composing --- */

static bool compose_dead_letter(struct forward_message *m, struct host *h, struct slice content)
{
    struct broker *b = h->broker;
    struct queue_settings of_topology;
    const struct queue_settings *settings = queue_machine_dead_letter_settings(h->queues, m->record->queue, &m->former);
    if (!settings) { /* The queue was last configured before feature level 5. */
        const struct queue_record *queue = topology_queue_by_id(b->params.topology, m->record->queue);
        if (!queue || !queue_record_dead_letter_settings(b->params.topology, queue, &of_topology)) return false;
        settings = &of_topology;
        m->former = false;
    }
    m->owner = settings->origin.vhost_id;
    m->source_name = settings->origin.queue;
    content = jms_dead_letter_prepare(b->params.topology, m->record->queue, settings, content, &m->prepared);
    return death_compose(&m->death, settings, content, m->record->code, b->io->clock_ms(b->io->self));
}

static bool compose(struct forward_message *m, struct host *h, struct slice content)
{
    const struct effect *e = m->record;
    if (pending_kind_is_dead_letter(e->code)) return compose_dead_letter(m, h, content);
    return death_compose_pending(&m->death, e->code, e->pending.details, e->text, content);
}

/* Returns the content with the annotations that consumers have added. */
static struct slice annotate(struct forward_message *m, struct slice content)
{
    const struct effect *e = m->record;
    struct slice annotations = slice_of(e->text.data + e->text.size - e->annotations, e->annotations);
    struct buf merged = {0};
    struct content parts;
    CHECK(content_decode(content, &parts));
    content_annotate(&parts, annotations, &merged);
    content_encode(&m->annotated, &parts);
    buf_close(&merged);
    return buf_slice(&m->annotated);
}

void forward_message_open(struct forward_message *m, struct host *h, const struct effect *record, struct slice content)
{
    *m = (struct forward_message){.record = record, .stored = content, .owner = record->pending.owner};
    m->death.random = hash_u64((uint64_t)h->id << 48 ^ record->number);
    if (record->annotations) content = annotate(m, content);
    m->composed = compose(m, h, content);
    if (!m->composed) { /* If its targets are decided already, it goes to them unchanged. */
        death_close(&m->death);
        m->death = (struct death){.at_least_once = true, .persistent = true, .ttl_ms = UINT64_MAX};
        CHECK(content_decode(content, &m->death.content));
    }
    if (record->code != PENDING_RESUMED) return;
    struct reader names = reader_of(record->text);
    m->death.vhost = reader_counted(&names);
    m->source_name = reader_counted(&names);
}

void forward_message_close(struct forward_message *m)
{
    death_close(&m->death);
    buf_close(&m->annotated);
    buf_close(&m->prepared);
    buf_close(&m->parked);
}

void forward_message_publish(struct forward_message *m, struct publish *publish)
{
    struct death *d = &m->death;
    uint8_t reason = m->record->code;
    bool was_queued = (pending_kind_has(reason, PENDING_WAS_QUEUED) && !m->is_first_arrival) || m->record->redelivered ||
                      deaths_recent(d->content.bcc);
    enum pending_if_full if_full = pending_kind_of(reason)->if_full;
    bool waits = if_full == IF_FULL_WAIT_OR_DEAD_LETTER || (if_full == IF_FULL_WAIT_IF_PERSISTENT && d->persistent);
    d->marks.producer.size = 0;
    *publish =
        (struct publish){.vhost = d->vhost,
                         .content = d->content,
                         .flags = (d->persistent ? ENQUEUE_PERSISTENT : 0) | (d->at_least_once ? ENQUEUE_WHOLE : 0) |
                                  (waits ? ENQUEUE_WAITS : 0) | (was_queued ? ENQUEUE_JUDGED : 0),
                         .priority = d->priority,
                         .ttl_ms = d->ttl_ms,
                         .marks = d->marked ? &d->marks : NULL};
    if (m->detail) publish->flags |= ENQUEUE_WHOLE;
    if (m->detail >= FORWARD_DETAIL_PARKED) publish->flags = (publish->flags & ~ENQUEUE_WAITS) | ENQUEUE_JUDGED;
    if (m->record->with_acks) publish->flags |= ENQUEUE_WITH_ACKS;
    if (if_full == IF_FULL_WAIT_ALWAYS) publish->flags |= ENQUEUE_WAITS_ALWAYS;
}

/* --- routing --- */

/* The IDs of the only queues that the message may go to; empty if its exchange decides. */
static struct slice fixed_targets(const struct effect *record)
{
    struct reader r = reader_of(slice_of(record->text.data, record->text.size - record->annotations));
    if (!pending_kind_is_dead_letter(record->code)) {
        reader_counted(&r);
        reader_counted(&r);
    }
    return reader_bytes(&r, reader_left(&r));
}

static void add_queue(const struct topology *t, uint64_t id, struct route *route)
{
    const struct queue_record *queue = topology_queue_by_id(t, id);
    if (queue) route_add_queue(route, queue);
}

/* A moved message whose target is deleted returns to the queue that it came from. */
static void route_to_fixed_targets(const struct topology *t, const struct effect *record, struct route *route)
{
    struct reader r = reader_of(fixed_targets(record));
    while (reader_left(&r)) add_queue(t, reader_le64(&r), route);
    if (record->code == PENDING_HISTORY) add_queue(t, record->pending.details, route);
    if (pending_kind_of(record->code)->if_missing == IF_MISSING_RETURN && !route->count)
        add_queue(t, record->queue, route);
}

/* Nobody has deleted an owner whose declaration a disk revert or a forced recovery has undone. */
static bool has_lost_owner(const struct topology *t, const struct forward_message *m)
{
    return m->record->code != PENDING_HISTORY && skipped_ids_include_exchange(t, m->owner);
}

static bool belongs_to_vhost(const struct topology *t, const struct forward_message *m)
{
    uint64_t id;
    return topology_exchange_id(t, m->death.vhost, slice_str(""), &id) && (id == m->owner || has_lost_owner(t, m));
}

/* An exchange or vhost that was created again under the same name gets none of the old one's messages. */
static bool owner_exists(const struct topology *t, const struct forward_message *m)
{
    uint64_t id;
    if (m->record->code == PENDING_HISTORY) return true;
    if (m->record->code == PENDING_DELAYED) {
        if (!topology_exchange_id(t, m->death.vhost, m->death.exchange, &id)) return false;
        if (id == m->owner) return true;
    }
    return belongs_to_vhost(t, m);
}

static bool awaits_exchange(const struct topology *t, const struct forward_message *m)
{
    const struct death *d = &m->death;
    return pending_kind_of(m->record->code)->if_missing == IF_MISSING_AWAIT_EXCHANGE && d->exchange.size &&
           !topology_exchange(t, d->vhost, d->exchange);
}

/* Where it cannot be parked, an at-least-once dead letter waits for a binding, and a half message for its exchange. */
static bool waits_for_route(const struct host *h, const struct forward_message *m)
{
    if (parking_accepts(h, m)) return false;
    if (pending_kind_of(m->record->code)->if_missing == IF_MISSING_BY_STRATEGY) return m->death.at_least_once && !m->former;
    return awaits_exchange(h->broker->params.topology, m);
}

/* A restart of the whole cluster deletes non-durable exchanges, and the messages that became due meanwhile are routed
 * before any client can declare them again. */
static bool awaits_declaration(const struct host *h, const struct forward_message *m)
{
    const struct topology *t = h->broker->params.topology;
    return m->record->code == PENDING_DELAYED && queue_machine_awaits_declarations(h->queues) && belongs_to_vhost(t, m) &&
           route_exchange_is_unbound(t, m->death.vhost, m->death.exchange);
}

static void leave_out_cycles(struct topology *t, const struct death *death, struct route *route)
{
    size_t kept = 0;
    for (size_t i = 0; i < route->count; i++)
        if (!death_is_cycle(t, death, route->targets[i].queue)) route->targets[kept++] = route->targets[i];
    route->count = kept;
}

static enum forward_way found_or(const struct route *route, enum removal_reason otherwise, enum removal_reason *reason)
{
    *reason = otherwise;
    return route->count || route->store_count ? FORWARD_WAY_FOUND : FORWARD_WAY_NONE;
}

/* Like found_or(), but parks the message if it would be discarded only for lack of a setting. */
static enum forward_way found_or_parked(struct forward_message *m, struct host *h, struct route *route,
                                        enum removal_reason otherwise, enum removal_reason *reason)
{
    enum forward_way way = found_or(route, otherwise, reason);
    /* An exchange's history is no destination for a dead letter: later messages displace it. */
    bool has_no_way = pending_kind_is_dead_letter(m->record->code) ? route_goes_nowhere(route) : way == FORWARD_WAY_NONE;
    if (!has_no_way || !parking_accepts(h, m)) return way;
    m->lacks_route = true;
    if (awaits_exchange(h->broker->params.topology, m)) return parking_route(m, h, PARKED_NO_EXCHANGE, route);
    return parking_route(m, h, otherwise == REMOVED_CYCLE ? PARKED_CYCLE : PARKED_UNROUTABLE, route);
}

/* A message that was set aside on its way to a parking queue has to be routed again, because that gives it its headers. */
static bool keeps_fixed_targets(const struct host *h, const struct forward_message *m)
{
    struct reader r = reader_of(fixed_targets(m->record));
    if (m->record->code == PENDING_MOVED || reader_left(&r) != sizeof(uint64_t)) return reader_left(&r);
    const struct queue_record *queue = topology_queue_by_id(h->broker->params.topology, reader_le64(&r));
    bool can_be_parked = parking_accepts(h, m) || pending_kind_of(m->record->code)->origin == PENDING_FROM_MOVE;
    return !can_be_parked || (queue && !parking_is_queue(queue->name));
}

static enum forward_way route_to_retained(const struct topology *t, const struct forward_message *m,
                                          struct route *route)
{
    route->stores = mem_grow(route->stores, &route->store_capacity, 1, sizeof *route->stores);
    route->stores[route->store_count++] =
        (struct route_store){.group = topology_retained_group(t, m->death.vhost),
                             .kind = ROUTE_STORE_RETAINED,
                             .length = m->record->code == PENDING_MQTT_STORING ? MQTT_RETAINED_ONLY : 0,
                             .owner = m->owner};
    return FORWARD_WAY_FOUND;
}

/* A subscription that is newer than the fixed targets may have read the retained messages before this one was stored. */
static bool also_follows_bindings(const struct topology *t, const struct forward_message *m)
{
    struct mqtt_details details;
    return m->record->code == PENDING_MQTT_TARGETED && m->composed &&
           mqtt_details_read(m->death.content.mqtt, &details) && details.retain && owner_exists(t, m);
}

/* Only those that keep no order may wait. */
static bool may_wait(const struct forward_message *m)
{
    uint8_t kind = m->record->code;
    return pending_kind_is_dead_letter(kind) || kind == PENDING_DELAYED ||
           pending_kind_of(kind)->if_missing == IF_MISSING_AWAIT_EXCHANGE;
}

/* Returns false if the selectors need more work. A message that may wait does so until the bindings are simpler. Any
 * other one continues in the next turn. */
static bool route_by_bindings(struct host *h, struct forward_message *m, struct route *route)
{
    struct forward_routing *r = &h->forwarding.routing;
    bool continues = r->costly == m->record->number;
    int64_t steps = continues ? ROUTE_SELECTOR_TURN_STEPS : ROUTE_SELECTOR_STEPS_MAX, steps_left = steps;
    death_route(h->broker->params.topology, &m->death, route, continues ? &r->progress : NULL, &steps_left);
    m->routing_steps += steps - steps_left;
    if (steps_left >= 0) return true;
    if (!may_wait(m)) {
        if (!continues) route_progress_close(&r->progress);
        r->costly = m->record->number;
        forward_wake(h);
    }
    if (continues) return false;
    broker_note(h->broker, 1, "queue routing_too_costly group=%u vhost=\"%.*s\" exchange=\"%.*s\"", h->id,
                (int)m->death.vhost.size, (const char *)m->death.vhost.data, (int)m->death.exchange.size,
                (const char *)m->death.exchange.data);
    return false;
}

static bool makes_copies(const struct broker *b, const struct route *route)
{
    return route->count + route->store_count > 1 ||
           (route->count && quota_queue_keeps_copies(b, route->targets[0].queue));
}

/* A loop that leaves a copy in each round would fill the disk without any publish. A first dead letter is routed. */
static bool evades_quota(const struct broker *b, const struct forward_message *m, const struct route *route)
{
    struct content content;
    struct amqp_properties_brief brief;
    struct amqp_value deaths;
    return vhost_quota_is_far_above(quota_blocks_vhost(b, m->death.vhost)) && may_wait(m) && makes_copies(b, route) &&
           content_decode(m->stored, &content) && !amqp_properties_brief(content.properties, &brief) &&
           amqp_table_find(brief.headers, "x-death", &deaths);
}

/* Charges the copies that exchanges will store. Their lanes serve all vhosts, so a message cannot wait there. One copy is
 * never held back, so that the consumers of the message's queues can always free the storage. */
static bool charge_stores(struct broker *b, const struct forward_message *m, const struct route *route)
{
    if (!route->store_count || route->count + route->store_count < 2) return true;
    if (route->store_count > 1 && may_wait(m) && !quota_admits_burst(b, m->death.vhost)) return false;
    uint64_t bytes = route->store_count * (m->stored.size + QUEUED_INDEX_BYTES);
    quota_reserve_copies(b, m->death.vhost, bytes);
    quota_settle_copies(b, m->death.vhost, bytes);
    return true;
}

enum forward_way forward_message_route(struct forward_message *m, struct host *h, struct route *route,
                                       enum removal_reason *reason)
{
    struct topology *t = h->broker->params.topology;
    const struct effect *e = m->record;
    bool dead = pending_kind_is_dead_letter(e->code);
    enum pending_if_missing if_missing = pending_kind_of(e->code)->if_missing;
    CHECK(!route->count);
    if (keeps_fixed_targets(h, m) || (e->code == PENDING_HISTORY && e->pending.details)) {
        if (also_follows_bindings(t, m) && !route_by_bindings(h, m, route)) return FORWARD_WAY_UNFINISHED;
        route_to_fixed_targets(t, e, route);
        if (route->count || if_missing == IF_MISSING_DISCARD || if_missing == IF_MISSING_RETURN)
            return found_or(route, REMOVED_QUEUE_DELETED, reason);
    }
    *reason = REMOVED_QUEUE_DELETED;
    if (if_missing == IF_MISSING_PARK)
        return parking_route(m, h, e->code == PENDING_OVER_LIMIT ? PARKED_DELIVERY_LIMIT : PARKED_REJECTED, route);
    if (e->code == PENDING_RESUMED) return owner_exists(t, m) ? parking_route_resumed(m, h, route) : FORWARD_WAY_NONE;
    if (!m->composed) return found_or(route, REMOVED_UNROUTABLE, reason);
    if (!owner_exists(t, m) && awaits_declaration(h, m)) return FORWARD_WAY_LATER;
    /* Nobody need have asked for the deletion of a temporary exchange, so its messages belong to the vhost. */
    if (!owner_exists(t, m) && belongs_to_vhost(t, m)) return found_or_parked(m, h, route, REMOVED_EXCHANGE_DELETED, reason);
    if (!owner_exists(t, m) && has_lost_owner(t, m)) return FORWARD_WAY_LATER; /* until its vhost is declared again */
    if (!owner_exists(t, m)) return found_or(route, dead ? REMOVED_QUEUE_DELETED : REMOVED_EXCHANGE_DELETED, reason);
    if (pending_kind_of(e->code)->origin == PENDING_FROM_MQTT && will_is_revoked(h->broker, m->death.vhost, m->stored))
        return found_or(route, REMOVED_SUPERSEDED, reason);
    if (m->death.has_own_queue) return parking_route_jms(m, h, route, reason);
    if (e->code == PENDING_ABANDONED && slice_is(m->death.exchange, HALF_TO_PARKING))
        return parking_route(m, h, PARKED_ABANDONED, route);
    if (pending_kind_has(e->code, PENDING_TO_RETAINED)) return route_to_retained(t, m, route);
    if (!route_by_bindings(h, m, route)) return may_wait(m) ? FORWARD_WAY_LATER : FORWARD_WAY_UNFINISHED;
    if (route_goes_nowhere(route) && awaits_declaration(h, m)) return FORWARD_WAY_LATER;
    if (route_goes_nowhere(route))
        return waits_for_route(h, m) ? FORWARD_WAY_LATER : found_or_parked(m, h, route, REMOVED_UNROUTABLE, reason);
    if (dead) leave_out_cycles(t, &m->death, route);
    if (evades_quota(h->broker, m, route) || !charge_stores(h->broker, m, route)) return FORWARD_WAY_LATER;
    return found_or_parked(m, h, route, REMOVED_CYCLE, reason);
}

uint32_t forward_retry_ms(const struct host *h)
{
    uint64_t after_ms = RETRY_MS + queue_machine_postponed(h->queues) * RETRY_EACH_MS;
    return (uint32_t)(after_ms < RETRY_MAX_MS ? after_ms : RETRY_MAX_MS);
}
