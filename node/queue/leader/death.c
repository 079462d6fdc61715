#include "node/queue/leader/death.h"

#include "base/check.h"
#include "node/formats/message/properties.h"
#include "node/formats/message/table.h"
#include "node/formats/mqtt/details.h"
#include "node/queue/leader/deaths.h"
#include "node/queue/machine/pending_kind.h"
#include "router/dead_letter_queue.h"
#include "router/jms.h"
#include "router/route_limit.h"

static const char *reason_name(uint8_t reason)
{
    static const char *const names[] = {"rejected", "expired", "maxlen", "delivery_limit"};
    return reason < sizeof names / sizeof names[0] ? names[reason] : "rejected";
}

static bool is_ours(struct slice key, bool keep_cc)
{
    return slice_is(key, "x-death") || slice_is(key, "x-last-death-reason") || slice_is(key, "x-last-death-queue") ||
           slice_is(key, "x-last-death-exchange") || (!keep_cc && slice_is(key, "CC"));
}

static uint64_t put_headers(struct buf *b, const struct death_event *e, uint64_t recent, bool keep_cc)
{
    struct amqp_value v;
    struct slice key;
    struct reader r = reader_of(e->headers);
    while (amqp_table_next(&r, &key, &v))
        if (!is_ours(key, keep_cc)) amqp_table_put_value(b, key, &v);
    recent = deaths_put(b, e, recent);
    if (!amqp_table_find(e->headers, "x-death", &v)) {
        amqp_table_put_string(b, "x-first-death-reason", slice_str(e->reason));
        amqp_table_put_string(b, "x-first-death-queue", e->queue);
        amqp_table_put_string(b, "x-first-death-exchange", e->message->exchange);
    }
    amqp_table_put_string(b, "x-last-death-reason", slice_str(e->reason));
    amqp_table_put_string(b, "x-last-death-queue", e->queue);
    amqp_table_put_string(b, "x-last-death-exchange", e->message->exchange);
    return recent;
}

bool death_look_at_headers(struct death *d)
{
    struct amqp_properties_brief brief;
    if (amqp_properties_brief(d->content.properties, &brief)) return false;
    d->headers = brief.headers;
    d->marked = brief.headers.size && amqp_marks_find(brief.headers, &d->marks);
    /* An abandoned half message is only a record of its transaction. If it took the key, the message itself would be
     * dropped when it is published again. */
    if (d->marked && d->marks.half && amqp_table_find(brief.headers, "x-half-given-up", &(struct amqp_value){0}))
        d->marks.key.size = 0;
    if (d->marked && d->marks.delay_ms > AMQP_DELAY_MS_MAX) d->marks.delay_ms = 0; /* there is nobody to refuse it to */
    return true;
}

bool death_compose(struct death *d, const struct queue_settings *queue, struct slice bytes, uint8_t reason,
                   uint64_t clock_ms)
{
    struct content original;
    struct amqp_properties p;
    CHECK(queue->origin.queue.data);
    if (!content_decode(bytes, &original) || amqp_properties_decode(original.properties, &p)) return false;
    /* Older queues and imported policies can have a key that is too long for a message. It is ignored. */
    bool new_key = queue->dead_letter_routing_key.data && queue->dead_letter_routing_key.size <= UINT8_MAX;
    d->vhost = queue->origin.vhost;
    d->at_least_once = queue->origin.at_least_once;
    d->uses_cc = !new_key;
    d->persistent = p.delivery_mode == AMQP_DELIVERY_PERSISTENT;
    d->priority = p.priority;

    struct death_event event = {.queue = queue->origin.queue,
                                .reason = reason_name(reason),
                                .message = &original,
                                .headers = p.headers,
                                .expiration = p.expiration,
                                .clock_ms = clock_ms};
    struct buf headers = {0};
    d->recent = put_headers(&headers, &event, deaths_recent(original.bcc), !new_key);
    amqp_properties_replace_headers(&d->properties, original.properties, buf_slice(&headers), AMQP_HAS_EXPIRATION);
    buf_close(&headers);

    struct slice key = new_key ? queue->dead_letter_routing_key : original.routing_key;
    buf_put_slice(&d->names, queue->dead_letter_exchange);
    buf_put_slice(&d->names, key);
    d->has_own_queue = dead_letter_queue_is_target(queue);
    if (d->has_own_queue) buf_put_slice(&d->names, queue->origin.queue);
    key.size = d->names.size - queue->dead_letter_exchange.size;
    d->content.exchange = slice_of(d->names.data, queue->dead_letter_exchange.size);
    d->content.routing_key = slice_of(d->names.data + queue->dead_letter_exchange.size, key.size);
    d->content.properties = buf_slice(&d->properties);
    d->content.body = original.body;
    d->content.envelope = original.envelope;
    deaths_put_copies(&d->copies, d->recent, new_key ? (struct slice){0} : original.bcc);
    d->content.bcc = buf_slice(&d->copies);
    d->exchange = d->content.exchange;
    /* Older versions stored names that no exchange can have. Routing finds such an exchange missing, but a dead letter
     * whose targets were decided under earlier settings is still sent, and needs a name that fits. */
    if (d->exchange.size > TOPOLOGY_NAME_MAX) d->content.exchange = original.exchange;
    d->ttl_ms = UINT64_MAX;
    return death_look_at_headers(d);
}

void death_close(struct death *d)
{
    buf_close(&d->properties);
    buf_close(&d->names);
    buf_close(&d->copies);
}

bool death_route(struct topology *t, const struct death *d, struct route *route, struct route_progress *progress,
                 int64_t *steps_left)
{
    /* Who leads which group is left out: a new leader that sends the letter again must choose as the old one did. */
    struct route_query query = {.vhost = d->vhost,
                                .exchange = d->exchange,
                                .delayed = d->marked && d->marks.delay_ms && !d->due,
                                .no_store = d->marked && d->marks.no_store,
                                .routing_key = d->content.routing_key,
                                .headers = d->headers,
                                .properties = d->content.properties,
                                .envelope = d->content.envelope,
                                .mqtt_topic = mqtt_details_topic(d->content.mqtt),
                                .random = d->random};
    struct amqp_value cc;
    if (d->uses_cc && amqp_table_find(d->headers, "CC", &cc) && cc.type == 'A') query.further[0] = cc.bytes;
    query.further[1] = d->content.bcc;
    if (!route_continue(t, &query, route, progress, steps_left)) return false;
    if (d->due) jms_leave_out_local(t, jms_find_client_number(d->headers), route);
    return true;
}

bool death_is_cycle(struct topology *t, const struct death *d, uint64_t queue)
{
    const struct queue_record *record = topology_queue_by_id(t, queue);
    return record && deaths_are_cycle(d->headers, d->recent, record->name);
}

bool death_compose_pending(struct death *d, uint8_t kind, uint64_t details, struct slice names, struct slice content)
{
    const struct pending_kind *row = pending_kind_of(kind);
    d->at_least_once = row->if_full == IF_FULL_WAIT || row->if_full == IF_FULL_WAIT_ALWAYS;
    if (row->origin == PENDING_FROM_MOVE) return death_compose_moved(d, content);
    if (row->origin == PENDING_FROM_MQTT) return death_compose_mqtt(d, names, content, kind, details);
    if (row->origin == PENDING_FROM_TRANSACTION) return death_compose_half(d, names, content, kind, details);
    CHECK(row->origin == PENDING_FROM_EXCHANGE);
    return death_compose_kept(d, names, content, kind == PENDING_DELAYED, kind == PENDING_DELAYED ? details : 0);
}

bool death_compose_for_reason(struct death *d, uint8_t reason, struct slice names,
                              const struct queue_settings *settings, struct slice content, uint64_t wall_ms)
{
    if (!pending_kind_is_dead_letter(reason)) return death_compose_pending(d, reason, 0, names, content);
    return settings && death_compose(d, settings, content, reason, wall_ms);
}
