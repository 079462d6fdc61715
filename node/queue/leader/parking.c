#include "node/queue/leader/parking.h"

#include "base/hash.h"
#include "base/split.h"
#include "node/formats/message/properties.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/port/port.h"
#include "router/dead_letter_queue.h"
#include "router/members.h"
#include "router/parking.h"

enum { REPEAT_MS = 1000 };

static bool has_parking(const struct host *h)
{
    return topology_level(h->broker->params.topology) >= LEVEL_OF_VERSION_1_3;
}

bool parking_accepts(const struct host *h, const struct forward_message *m)
{
    uint8_t kind = m->record->code;
    /* The protocol of the earliest releases cannot record that a message is parked. */
    if (!has_parking(h) || m->record->number <= queue_machine_legacy_number(h->queues)) return false;
    return pending_kind_is_dead_letter(kind) ? m->death.at_least_once : pending_kind_has(kind, PENDING_IS_PARKED);
}

/* --- the parking queue --- */

/* Whoever may read from the default exchange may not read every queue, so there the routing key names the source. */
static struct parking_source source_behind(const struct topology *t, struct slice vhost, struct slice exchange,
                                           struct slice routing_key)
{
    if (exchange.size) return (struct parking_source){PARKING_OF_EXCHANGE, exchange};
    const struct queue_record *queue = topology_queue(t, vhost, routing_key);
    return (struct parking_source){queue && !queue->exclusive ? PARKING_OF_QUEUE : PARKING_OF_OTHERS, routing_key};
}

/* Returns PARKING_NO_SOURCE if the message has left a queue that is deleted, and is not a dead letter. */
static struct parking_source find_source(const struct topology *t, const struct forward_message *m, struct slice *vhost)
{
    uint8_t kind = m->record->code;
    struct content stored;
    *vhost = m->death.vhost;
    if (pending_kind_is_dead_letter(kind)) return (struct parking_source){PARKING_OF_QUEUE, m->source_name};
    if (pending_kind_of(kind)->if_missing == IF_MISSING_PARK) {
        const struct queue_record *queue = topology_queue_by_id(t, m->record->queue);
        if (!queue) return (struct parking_source){PARKING_NO_SOURCE};
        *vhost = queue->vhost;
        return (struct parking_source){queue->exclusive ? PARKING_OF_OTHERS : PARKING_OF_QUEUE, queue->name};
    }
    CHECK(content_decode(m->stored, &stored));
    return source_behind(t, *vhost, kind == PENDING_ABANDONED ? stored.exchange : m->death.exchange, stored.routing_key);
}

/* Returns the name of the message's parking queue, which may be in `space`, or an empty one. */
static struct slice find_name(const struct topology *t, const struct forward_message *m, struct slice *vhost,
                              struct buf *space)
{
    *vhost = m->death.vhost;
    if (m->record->code == PENDING_RESUMED) return m->source_name;
    struct parking_source source = find_source(t, m, vhost);
    return source.kind == PARKING_NO_SOURCE ? (struct slice){0} : parking_queue_name(source, space);
}

static enum forward_way route_to_parking_queue(const struct forward_message *m, const struct host *h, struct route *route)
{
    const struct topology *t = h->broker->params.topology;
    struct buf space = {0};
    struct slice vhost;
    struct slice name = find_name(t, m, &vhost, &space);
    const struct queue_record *queue = name.size ? topology_queue(t, vhost, name) : NULL;
    buf_close(&space);
    CHECK(!route->count);
    if (!queue) return name.size ? FORWARD_WAY_UNDECLARED : FORWARD_WAY_NONE;
    route_add_queue(route, queue);
    return FORWARD_WAY_FOUND;
}

/* A burst of messages must not become a burst of declarations. */
static bool was_just_declared(struct host *h, const struct topology_command *command)
{
    uint64_t name = hash_bytes(command->name.data, command->name.size, hash_slice(command->vhost));
    struct forward_declared *last = &h->forwarding.routing.declared[name % FORWARD_DECLARED_SLOTS];
    if (last->name == name && h->broker->now_ms < last->at_ms + REPEAT_MS) return true;
    *last = (struct forward_declared){name, h->broker->now_ms};
    return false;
}

bool parking_declare(const struct forward_message *m, struct host *h)
{
    struct buf space = {0};
    struct topology_command command = {.type = TOPOLOGY_QUEUE_DECLARE, .durable = true};
    struct topology_result examined;
    command.name = find_name(h->broker->params.topology, m, &command.vhost, &space);
    CHECK(command.name.size);
    topology_examine(h->broker->params.topology, &command, &examined);
    if (!examined.reply_code && !was_just_declared(h, &command)) question_housekeeping(h->broker, &command);
    if (examined.reply_code) h->forwarding.parking.blocked_until_ms = h->broker->now_ms + (2 * (uint64_t)forward_retry_ms(h));
    buf_close(&space);
    return !examined.reply_code;
}

/* --- routing --- */

enum forward_way parking_route(struct forward_message *m, struct host *h, enum parked_reason why, struct route *route)
{
    route_close(route); /* It can list exchanges and a deduplication window. */
    *route = (struct route){0};
    m->detail = (uint8_t)(FORWARD_DETAIL_PARKED + why);
    return route_to_parking_queue(m, h, route);
}

enum forward_way parking_route_jms(struct forward_message *m, struct host *h, struct route *route,
                                   enum removal_reason *reason)
{
    uint8_t kind = m->record->code;
    /* Keeping these would defeat the TTL or the length limit that an operator has set to bound the queue. */
    if (kind == DEAD_EXPIRED || kind == DEAD_MAXLEN) {
        *reason = kind == DEAD_EXPIRED ? REMOVED_EXPIRED : REMOVED_LENGTH_LIMIT;
        return FORWARD_WAY_NONE;
    }
    if (has_parking(h)) m->detail = FORWARD_DETAIL_PARKED + (kind == DEAD_REJECTED ? PARKED_REJECTED : PARKED_DELIVERY_LIMIT);
    if (route_to_parking_queue(m, h, route) == FORWARD_WAY_FOUND) return FORWARD_WAY_FOUND;
    parking_declare(m, h);
    return FORWARD_WAY_LATER;
}

/* Only the shared queue needs the header. Whoever can put a message there can also publish to any queue of the vhost. */
static struct slice queue_of_origin(struct slice parking, struct slice origin)
{
    if (split_prefix(&parking, PARKING_QUEUE_PREFIX)) return parking;
    return slice_is(parking, PARKING_SHARED_QUEUE) && split_prefix(&origin, "queue ") ? origin : (struct slice){0};
}

/* A dead letter follows the current settings of its queue, so that correcting them gives it a route. A message that a
 * binding or a move has put beside those of an exchange must not reach the exchange that it came through again. */
static void choose_exchange(const struct topology *t, struct slice parking, struct death *d)
{
    struct parked_headers parked = parked_headers_read(d->headers);
    struct parking_source source = parking_source_of(parking);
    const struct queue_record *queue = NULL;
    struct queue_settings settings;
    d->uses_cc = true;
    if (source.kind == PARKING_OF_EXCHANGE && !parked.resume.size) d->content.exchange = source.name;
    if (parked_is_dead_letter(d->headers)) queue = topology_queue(t, d->vhost, queue_of_origin(parking, parked.origin));
    if (queue && queue_record_dead_letter_settings(t, queue, &settings) && !dead_letter_queue_is_target(&settings) &&
        settings.dead_letter_exchange.size <= TOPOLOGY_NAME_MAX && settings.dead_letter_routing_key.size <= TOPOLOGY_NAME_MAX) {
        d->content.exchange = settings.dead_letter_exchange;
        if (settings.dead_letter_routing_key.data) {
            d->content.routing_key = settings.dead_letter_routing_key;
            d->content.bcc = (struct slice){0};
            d->uses_cc = false;
        }
    }
    d->exchange = d->content.exchange;
}

bool parking_find_destination(struct topology *t, struct slice parking, struct death *d, struct route *route)
{
    struct parked_headers parked = parked_headers_read(d->headers);
    struct slice source = queue_of_origin(parking, parked.origin);
    if (source.size && !slice_is(parked.resume, PARKED_RESUME_ROUTE)) {
        const struct queue_record *queue = topology_queue(t, d->vhost, source);
        if (queue) route_add_queue(route, queue);
        return queue != NULL;
    }
    int64_t steps = ROUTE_SELECTOR_STEPS_MAX;
    choose_exchange(t, parking, d);
    return death_route(t, d, route, NULL, &steps) && !route_goes_nowhere(route);
}

enum forward_way parking_route_resumed(struct forward_message *m, struct host *h, struct route *route)
{
    if (m->composed && parking_find_destination(h->broker->params.topology, m->source_name, &m->death, route))
        return FORWARD_WAY_FOUND;
    route_close(route);
    *route = (struct route){0};
    m->detail = FORWARD_DETAIL_RETURNED;
    return route_to_parking_queue(m, h, route);
}

/* --- headers --- */

static struct slice describe_origin(const struct topology *t, const struct forward_message *m,
                                    const struct queue_record *target, struct buf *text)
{
    struct slice vhost;
    struct parking_source source = find_source(t, m, &vhost);
    if (source.kind == PARKING_NO_SOURCE) source = parking_source_of(target->name);
    buf_put_slice(text, slice_str(source.kind == PARKING_OF_EXCHANGE ? "exchange " : "queue "));
    buf_put_slice(text, source.name);
    return buf_slice(text);
}

static struct slice describe_route(const struct content *message, struct buf *text)
{
    buf_put_slice(text, slice_str("exchange "));
    buf_put_slice(text, message->exchange.size ? message->exchange : slice_str("amq.default"));
    buf_put_slice(text, slice_str(" with routing key "));
    buf_put_slice(text, message->routing_key);
    return buf_slice(text);
}

static void replace_headers(struct forward_message *m, const struct parked_headers *parked)
{
    struct buf headers = {0};
    parked_headers_replace(&headers, m->death.headers, parked);
    amqp_properties_replace_headers(&m->parked, m->death.content.properties, buf_slice(&headers), 0);
    m->death.content.properties = buf_slice(&m->parked);
    buf_close(&headers);
}

static void compose_parked(struct forward_message *m, const struct topology *t, enum parked_reason why,
                           const struct queue_record *target)
{
    struct buf origin = {0};
    struct buf destination = {0};
    struct parked_headers parked = {.reason = slice_str(parked_reason_name(why)),
                                    .origin = describe_origin(t, m, target, &origin)};
    if (why == PARKED_DELIVERY_LIMIT || why == PARKED_REJECTED) {
        parked.resume = slice_str(PARKED_RESUME_QUEUE);
        parked.destination = parked.origin;
    } else {
        /* The exchanges in front of a delayed one have already routed the message to their other queues. */
        if (m->record->code == PENDING_DELAYED) m->death.content.exchange = m->death.exchange;
        parked.resume = slice_str(PARKED_RESUME_ROUTE);
        parked.destination = describe_route(&m->death.content, &destination);
    }
    if (m->record->code == PENDING_TURNED_DOWN && m->record->annotations) {
        struct parked_headers given = parked_headers_read(m->death.headers);
        if (given.reason.size) parked.reason = given.reason;
        if (given.destination.size) parked.destination = given.destination;
    }
    replace_headers(m, &parked);
    buf_close(&origin);
    buf_close(&destination);
}

static void compose_resumed(struct forward_message *m, const struct topology *t)
{
    struct death *d = &m->death;
    struct amqp_marks marks;
    struct parked_headers parked = parked_headers_read(d->headers);
    if (slice_is(parked.resume, PARKED_RESUME_ROUTE)) {
        choose_exchange(t, m->source_name, d);
        /* No queue has seen the deduplication key of a delayed or half message yet. That of a dead letter is known. */
        m->is_first_arrival = !amqp_table_find(d->headers, "x-death", &(struct amqp_value){0});
    }
    /* It is committed now, so it takes the key that a mere record of its transaction leaves alone. */
    if (slice_is(parked.reason, parked_reason_name(PARKED_ABANDONED)) && amqp_marks_find(d->headers, &marks))
        d->marks.key = marks.key;
    replace_headers(m, NULL);
}

void parking_compose(struct forward_message *m, const struct host *h, uint8_t detail, const struct queue_record *target)
{
    bool is_parked = target && detail >= FORWARD_DETAIL_PARKED && detail < FORWARD_DETAIL_PARKED + PARKED_REASONS;
    m->detail = detail;
    if (is_parked || detail == FORWARD_DETAIL_RETURNED) m->death.ttl_ms = UINT64_MAX;
    if (!m->composed) return;
    if (is_parked) compose_parked(m, h->broker->params.topology, detail - FORWARD_DETAIL_PARKED, target);
    else if (m->record->code == PENDING_RESUMED && detail != FORWARD_DETAIL_RETURNED) compose_resumed(m, h->broker->params.topology);
}
