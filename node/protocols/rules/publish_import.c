#include "node/protocols/rules/publish_import.h"

#include "node/formats/mqtt/details.h"
#include "node/formats/mqtt/packet.h"
#include "node/formats/mqtt/topic.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/publish_internal.h"
#include "node/queue/content/amqp10_content.h"
#include "node/queue/machine/mqtt_command.h"
#include "router/route_limit.h"

struct import {
    struct publisher *publisher;
    const struct imported_message *message;
    struct amqp_properties_brief brief;
    struct publish_request request;
    struct publish_plan plan;
    struct route route;
};

/* Subscribers get the topic and the properties as they are. */
static bool mqtt_details_are_valid(struct slice bytes)
{
    struct mqtt_details details;
    struct mqtt_property property;
    if (!mqtt_details_read(bytes, &details)) return false;
    if (details.topic.size && (!mqtt_is_string(details.topic) || !mqtt_topic_is_valid(details.topic))) return false;
    struct reader r = reader_of(details.properties);
    while (mqtt_property_next(&r, &property))
        if (!mqtt_property_is_valid(&property) || property.id == MQTT_TOPIC_ALIAS ||
            property.id == MQTT_MESSAGE_EXPIRY || property.id == MQTT_WILL_DELAY)
            return false;
    return !r.failed && !reader_left(&r);
}

static enum rule_result check_content(struct import *i, struct refusal *refusal)
{
    struct principal *p = i->publisher->principal;
    const struct content *content = &i->message->content;
    struct publish *publish = &i->plan.message.publish;
    if (!content->properties.size)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "only a stream can take a compressed batch of messages");
    if (amqp_properties_brief(content->properties, &i->brief))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "cannot decode the properties of the message");
    if (content->envelope.size && !content_envelope_is_valid(content))
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "the AMQP 1.0 envelope of the message does not match its body or its user_id");
    if (content->mqtt.size && !mqtt_details_are_valid(content->mqtt))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "the MQTT details of the message are malformed");
    if (i->message->kept_as == CONTENT_WILL)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a will belongs to an MQTT session, and cannot be imported");
    i->brief.flags &= (uint16_t)~AMQP_HAS_USER_ID;
    i->request = (struct publish_request){.exchange = i->message->to_exchange,
                                          .routing_key = content->routing_key,
                                          .properties = content->properties,
                                          .body = content->body,
                                          .brief = &i->brief,
                                          .recurrence = i->message->recurrence.first_ms ? &i->message->recurrence : NULL};
    *publish = (struct publish){.vhost = access_vhost(p),
                                .content = *content,
                                .flags = i->brief.delivery_mode == AMQP_DELIVERY_PERSISTENT ? ENQUEUE_PERSISTENT : 0,
                                .priority = i->brief.priority,
                                .ttl_ms = UINT64_MAX};
    bool is_marked = amqp_marks_find(i->brief.headers, &i->plan.marks);
    if (i->message->delay_ms) i->plan.marks.delay_ms = i->message->delay_ms;
    if (i->plan.marks.delay_ms > AMQP_DELAY_MS_MAX) i->plan.marks.delay_ms = 0; /* as for a dead letter */
    if (is_marked || i->message->delay_ms) publish->marks = &i->plan.marks;
    enum rule_result result = publish_check_size(p, content->body.size, refusal);
    return result == RULE_DONE ? publish_check_properties(p, &i->request, &publish->ttl_ms, refusal) : result;
}

/* Its binding may have been lost in the failover. The message would then be discarded when its delay is over. */
static bool has_route_when_due(struct topology *t, struct route_query query)
{
    struct route route = {0};
    query.delayed = false;
    int64_t steps_left = ROUTE_SELECTOR_STEPS_MAX; /* Beyond that, it waits instead of being discarded. */
    bool has_route = route_find_within(t, &query, &route, &steps_left) && (route.count || steps_left < 0);
    route_close(&route);
    return has_route;
}

/* The message gets its key back. If it has one that is not valid, it was scheduled before keys had a meaning. */
static enum rule_result delay_again(struct import *i, bool is_topic, struct refusal *refusal)
{
    bool is_valid = publish_read_schedule_key(i->publisher->principal, i->brief.headers, &i->plan, refusal) == RULE_DONE;
    if (!is_valid || i->plan.marks.schedule_action != SCHEDULE_REPLACE) i->plan.marks.schedule_action = 0;
    if (i->request.recurrence && publish_plan_recurrence(i->publisher->principal, &i->request, &i->plan, refusal) != RULE_DONE)
        return RULE_REFUSED;
    return publish_delay(i->publisher, i->message->to_exchange, is_topic, i->message->delay_ms, &i->plan, refusal);
}

/* The bound queues have had the message, so it returns only to the history. */
static enum rule_result route_to_history(struct import *i, struct refusal *refusal)
{
    for (size_t n = 0; n < i->route.store_count; n++) {
        struct route_store store = i->route.stores[n];
        if (store.kind != ROUTE_STORE_HISTORY || !slice_equal(store.exchange, i->message->to_exchange)) continue;
        publish_redirect(&i->plan, store);
        i->plan.store.exchange = store.exchange;
        return RULE_DONE;
    }
    return rule_refuse(refusal, REFUSED_PRECONDITION, "exchange '%.*s' keeps no history",
                       SLICE_ARG(i->message->to_exchange));
}

/* `mode` is 0 for a publish, or MQTT_RETAINED_IMPORT. */
static enum rule_result redirect_to_retained(struct import *i, uint32_t mode)
{
    struct principal *p = i->publisher->principal;
    const struct topology *t = access_topology(p);
    publish_redirect(&i->plan, (struct route_store){topology_retained_group(t, access_vhost(p)), ROUTE_STORE_RETAINED,
                                                    mode, .owner = topology_vhost_id(t, access_vhost(p))});
    return RULE_DONE;
}

/* Returns whether it is a retained publish that has not reached its exchange yet. The retaining group forwards it to the
 * exchange in its content, so that must be the one whose permission has been checked. */
static bool is_retained_publish(const struct imported_message *m)
{
    struct mqtt_details details;
    return m->content.mqtt.size && !m->delay_ms && !m->half_user.data && mqtt_details_read(m->content.mqtt, &details) &&
           details.retain && !details.is_copy && slice_equal(m->to_exchange, m->content.exchange);
}

static enum rule_result route_to_retained(struct import *i, struct refusal *refusal)
{
    struct mqtt_details details;
    if (!mqtt_details_read(i->message->content.mqtt, &details) || !details.retain)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a retained message needs the 'mqtt_base64' of its export");
    return redirect_to_retained(i, MQTT_RETAINED_IMPORT);
}

/* A line gives its MQTT topic and its BCC keys apart from its routing key and headers. Retained messages belong to the
 * vhost, so MQTT's exchange guards them, whichever exchange the line names. */
static enum rule_result check_other_keys(struct principal *p, const struct imported_message *m, struct refusal *refusal)
{
    struct mqtt_name space;
    struct amqp_value bcc;
    enum rule_result result = RULE_DONE;
    for (struct reader r = reader_of(m->content.bcc); result == RULE_DONE && amqp_array_next(&r, &bcc);)
        if (bcc.type == 'S') result = access_check_topic(p, AUTH_WRITE, m->to_exchange, bcc.bytes, refusal);
    struct slice topic = mqtt_details_topic(m->content.mqtt);
    if (result != RULE_DONE || !topic.size) return result;
    struct slice key = mqtt_topic_to_key(topic, m->mqtt_key_style, &space);
    if (!key.data)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "the MQTT topic's routing key is longer than %d bytes",
                           MQTT_KEY_MAX);
    bool is_retained = m->kept_as == CONTENT_RETAINED || is_retained_publish(m);
    struct slice exchange = is_retained ? m->mqtt_exchange : m->to_exchange;
    result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, exchange, refusal);
    return result == RULE_DONE ? access_check_topic(p, AUTH_WRITE, exchange, key, refusal) : result;
}

static enum rule_result route_by_exchange(struct import *i, struct refusal *refusal)
{
    struct principal *p = i->publisher->principal;
    const struct imported_message *m = i->message;
    struct route_query query = {.vhost = access_vhost(p),
                                .exchange = m->to_exchange,
                                .routing_key = m->content.routing_key,
                                .headers = i->brief.headers,
                                .properties = m->content.properties,
                                .envelope = m->content.envelope,
                                .further = {publish_copy_keys(i->brief.headers, "CC"), m->content.bcc},
                                .mqtt_topic = mqtt_details_topic(m->content.mqtt),
                                .delayed = i->plan.marks.delay_ms > 0,
                                .no_store = i->plan.marks.no_store};
    enum rule_result result = RULE_DONE;
    if (access_has_topic_permissions(p, m->to_exchange))
        result = publish_check_keys(p, m->to_exchange, &i->request, refusal);
    if (result == RULE_DONE) result = check_other_keys(p, m, refusal);
    if (result == RULE_DONE) result = access_when_current(p, RULE_DONE); /* A store cannot tell that it is deleted. */
    if (result != RULE_DONE) return result;
    p->backend->random_bytes(p->backend->self, &query.random, sizeof query.random);
    result = publish_find_route(p, &query, &i->route, refusal);
    if (result != RULE_DONE) return result;
    if (m->kept_as == CONTENT_HISTORY) return route_to_history(i, refusal);
    if (m->kept_as == CONTENT_RETAINED) return route_to_retained(i, refusal);
    if (is_retained_publish(m)) return redirect_to_retained(i, 0);
    bool is_topic = slice_is(m->to_exchange, "amq.topic");
    if (m->delay_ms && (i->route.count || is_topic) && !i->route.held_back) return delay_again(i, is_topic, refusal);
    if (m->delay_ms && (i->plan.marks.schedule || i->request.recurrence) && has_route_when_due(access_topology(p), query))
        return delay_again(i, true, refusal);
    if (i->route.count || has_route_when_due(access_topology(p), query)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_NOT_FOUND, "exchange '%.*s' in vhost '%.*s' has no route for the message",
                       SLICE_ARG(m->to_exchange), SLICE_ARG(p->vhost));
}

/* The transaction stays its user's, so that the application can still end it. */
static enum rule_result route_to_transaction(struct import *i, struct refusal *refusal)
{
    struct principal *p = i->publisher->principal;
    enum rule_result result = publish_half_check(p, &i->request, &i->plan.half, refusal);
    if (result != RULE_DONE) return result;
    if (i->plan.half.verb != AMQP_HALF_KEEP)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "the half message lacks the header x-half-message");
    publish_half_route(p, &i->request, &i->plan);
    i->plan.half_command.user = i->message->half_user;
    i->plan.store.length = i->message->half_realm;
    /* If this queue was lost in the failover, nobody would be asked, and the message would be abandoned. */
    struct slice check_queue = i->plan.half_command.check_queue;
    if (!check_queue.data || access_find_queue(p, check_queue)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_NOT_FOUND, "the queue '%.*s' for the message's status checks does not exist",
                       SLICE_ARG(check_queue));
}

/* A message that was exported from a stream keeps its bare message in a queue, too. */
static void take_envelope_from_entry(struct import *i, struct buf *envelope)
{
    const struct command_append *batch = &i->message->batch;
    struct content *content = &i->plan.message.publish.content;
    struct reader r = reader_of(batch->entries);
    struct run_entry entry;
    if (batch->flags & APPEND_KAFKA) return;
    if (content->envelope.size || batch->originals.size || !run_entry_next(&r, &entry) || entry.packed) return;
    struct log_message message = {.bytes = entry.bytes};
    struct content unedited;
    log_message_read(&message, content->routing_key, envelope, &unedited);
    if (!slice_equal(unedited.properties, content->properties) || !slice_equal(unedited.body, content->body)) return;
    content_keep_bare_message(content, &message, envelope);
    if (!content_envelope_is_valid(content)) content->envelope = (struct slice){0};
}

/* The message no longer comes from an MQTT connection, so it must neither meet a fence nor raise one. */
static void remove_stamp(struct content *content, struct buf *space)
{
    struct mqtt_details details;
    if (!content->mqtt.size || !mqtt_details_read(content->mqtt, &details)) return;
    details.stamp = (struct mqtt_stamp){0};
    mqtt_details_put(space, &details);
    content->mqtt = buf_slice(space);
}

static enum rule_result send_content(struct publisher *publisher, const struct imported_message *message,
                                     const struct queue_record *queue, uint64_t now_ms, struct refusal *refusal)
{
    struct import i = {.publisher = publisher, .message = message};
    struct buf envelope = {0}, details = {0};
    i.plan.message.route = &i.route;
    if (queue) route_add_queue(&i.route, queue);
    enum rule_result result = check_content(&i, refusal);
    if (result == RULE_DONE) take_envelope_from_entry(&i, &envelope);
    if (result == RULE_DONE) remove_stamp(&i.plan.message.publish.content, &details);
    if (result == RULE_DONE && !queue) result = route_by_exchange(&i, refusal);
    if (result == RULE_DONE && !queue && message->half_user.data) result = route_to_transaction(&i, refusal);
    if (result == RULE_DONE) publish_send(publisher, &i.plan.message, now_ms);
    publish_plan_close(&i.plan);
    route_close(&i.route);
    buf_close(&envelope);
    buf_close(&details);
    return result;
}

enum rule_result publish_import(struct publisher *publisher, const struct imported_message *message, uint64_t now_ms,
                                struct refusal *refusal)
{
    struct principal *p = publisher->principal;
    const struct queue_record *queue = NULL;
    struct slice exchange = message->queue.data ? slice_str("") : message->to_exchange;
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, exchange, refusal);
    if (result == RULE_DONE && message->queue.data)
        result = declare_find_queue(p, message->queue, QUEUE_USE_INSPECT, &queue, refusal);
    if (result != RULE_DONE) return result;
    if ((message->batch.flags & (APPEND_STAMPED | APPEND_PRODUCER)) && (!queue || !queue->is_log))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "only a stream takes 'stored_at_ms' and 'producer'");
    if (!queue || !queue->is_log || !message->batch.entries.size)
        return send_content(publisher, message, queue, now_ms, refusal);
    struct command_append batch = message->batch;
    batch.queue = queue->id;
    result = publish_check_size(p, batch.entries.size, refusal);
    if (result == RULE_DONE) publish_append(publisher, queue->group, &batch, message->batch_messages, now_ms);
    return result;
}
