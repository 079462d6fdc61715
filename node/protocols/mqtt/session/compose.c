/* From a delivery to its PUBLISH. Bindings carry no options, so each message is matched against the subscriptions here. */
#include "node/formats/message/table.h"
#include "node/formats/mqtt/convert.h"
#include "node/protocols/mqtt/session/session_internal.h"
#include "node/queue/content/amqp10_content.h"

/* A delivery, whichever protocol it was published with. */
struct delivered {
    struct mqtt_details details;
    bool is_foreign;               /* It has no details of its own, ... */
    struct amqp_properties stored; /* ... and only then are these read. */
    bool has_exact_topic;          /* It is foreign, but carries the topic that an MQTT client has given it. */
};

static bool has_copy_keys(const struct content *content, const struct delivered *d)
{
    struct amqp_value keys;
    return content->bcc.size || amqp_table_find(d->stored.headers, "CC", &keys);
}

/* The default exchange has no topic permissions, so a message that names the queue in CC or BCC can have any key. */
static bool may_have_forged_key(const struct mqtt_session *s, const struct content *content, const struct delivered *d)
{
    return s->principal.settings->strict_permissions && !content->exchange.size && has_copy_keys(content, d);
}

/* Returns false if the message has no topic that MQTT allows. */
static bool read_delivery(const struct mqtt_session *s, const struct mqtt_consumer *c, const struct content *content,
                          struct mqtt_name *space, struct delivered *d)
{
    d->is_foreign = !content->mqtt.size || !mqtt_details_read(content->mqtt, &d->details);
    if (!d->is_foreign) {
        if (!d->details.topic.size) d->details.topic = mqtt_key_to_topic(content->routing_key, 0, space);
        return true;
    }
    if (amqp_properties_decode(content->properties, &d->stored)) d->stored = (struct amqp_properties){0};
    struct mqtt_name queue, carried_key;
    struct slice key = content->routing_key;
    if (may_have_forged_key(s, content, d)) key = mqtt_queue_of(s, buf_slice(&c->share), &queue);
    d->details = (struct mqtt_details){.qos = d->stored.delivery_mode == AMQP_DELIVERY_PERSISTENT,
                                       .topic = mqtt_key_to_topic(key, s->settings->key_style, space)};
    struct slice carried = mqtt_convert_carried_topic(d->stored.headers, key);
    d->has_exact_topic = carried.size && slice_equal(mqtt_topic_to_key(carried, s->settings->key_style, &carried_key), key);
    if (d->has_exact_topic) d->details.topic = carried;
    return mqtt_topic_is_valid(d->details.topic) && mqtt_is_string(d->details.topic);
}

static bool filter_matches(const struct mqtt_session *s, struct slice filter, const struct delivered *d)
{
    struct mqtt_name space;
    if (mqtt_filter_matches(filter, d->details.topic)) return true;
    if (!d->is_foreign || d->has_exact_topic) return false;
    if ((s->settings->key_style & MQTT_KEYS_ESCAPED) || filter.size > sizeof space.bytes) return false;
    /* A routing key does not say which of its dots were slashes. */
    for (size_t i = 0; i < filter.size; i++) space.bytes[i] = filter.data[i] == '.' ? '/' : filter.data[i];
    return mqtt_filter_matches(slice_of(space.bytes, filter.size), d->details.topic);
}

static bool subscription_matches(const struct mqtt_session *s, const struct mqtt_consumer *c,
                                 const struct mqtt_subscription *sub, const struct delivered *d)
{
    if (c->share.size)
        return slice_equal(sub->filter, buf_slice(&c->share)) && filter_matches(s, mqtt_filter_pattern(sub->filter), d);
    if (mqtt_filter_is_shared(sub->filter)) return false;
    if (d->details.is_copy && d->details.filter != mqtt_filter_hash(sub->filter)) return false;
    if ((sub->options & MQTT_OPTION_NO_LOCAL) && d->details.publisher == s->client_hash) return false;
    return filter_matches(s, sub->filter, d);
}

/* Returns false if no subscription matches. Several that do share one PUBLISH, with the highest QoS. */
static bool apply_subscriptions(struct mqtt_session *s, const struct mqtt_consumer *c, const struct delivered *d,
                                struct mqtt_message *m)
{
    struct mqtt_subscription sub;
    bool matches = false;
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);) {
        if (!subscription_matches(s, c, &sub, d)) continue;
        matches = true;
        if ((sub.options & MQTT_OPTION_QOS) > m->qos) m->qos = sub.options & MQTT_OPTION_QOS;
        if (sub.options & MQTT_OPTION_RETAIN_AS_PUBLISHED) m->retain |= d->details.retain;
        if (sub.id) mqtt_put_number(&s->properties, MQTT_SUBSCRIPTION_ID, sub.id);
    }
    return matches;
}

/* Returns true if a message may have reached the queue by something else than its own key and a subscription's binding. */
static bool is_addressed(const struct mqtt_session *s, const struct content *content, const struct delivered *d)
{
    struct amqp_value federated;
    if (!d->is_foreign) return false;
    return !slice_equal(content->exchange, mqtt_exchange(s)) || has_copy_keys(content, d) ||
           amqp_table_find(d->stored.headers, "x-original-routing-key", &federated);
}

/* `keys` is the array of a CC or BCC header. */
static bool subscribes_to_any(const struct mqtt_session *s, const struct mqtt_consumer *c, struct slice keys)
{
    struct delivered copy = {.is_foreign = true};
    struct mqtt_subscription sub;
    struct mqtt_name space;
    struct amqp_value key;
    for (struct reader k = reader_of(keys); amqp_array_next(&k, &key);) {
        if (key.type != 'S' || key.bytes.size > TOPOLOGY_NAME_MAX) continue;
        copy.details.topic = mqtt_key_to_topic(key.bytes, s->settings->key_style, &space);
        for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);)
            if (subscription_matches(s, c, &sub, &copy)) return true;
    }
    return false;
}

/* Returns true if the way by which a message came is still permitted: a shared subscription, the queue's own name, or
 * a copy for a current subscription. */
static bool has_permitted_route(const struct mqtt_session *s, const struct mqtt_consumer *c,
                                const struct content *content, const struct delivered *d)
{
    struct amqp_value cc;
    if (c->share.size) return true;
    if (!d->is_foreign) return false;
    if (!content->exchange.size || subscribes_to_any(s, c, content->bcc)) return true;
    return amqp_table_find(d->stored.headers, "CC", &cc) && cc.type == 'A' && subscribes_to_any(s, c, cc.bytes);
}

/* Any other message may have come through a subscription that has been revoked, or that another user has made. */
static enum rule_result check_topic(struct mqtt_session *s, struct slice routing_key)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    bool was_refreshed = p->refreshed;
    p->refreshed = true; /* The topology was current when the consumer was attached. */
    enum rule_result result = access_check(p, AUTH_READ, RESOURCE_EXCHANGE, mqtt_exchange(s), &refusal);
    if (result == RULE_DONE) result = access_check_topic_by_name(p, AUTH_READ, mqtt_exchange(s), routing_key, &refusal);
    if (rule_is_undecided(result, &refusal)) {
        mqtt_fail_soon(s, MQTT_UNAVAILABLE, "the auth backend failed to decide whether a queued message may be read");
        result = RULE_WAIT;
    }
    p->refreshed = was_refreshed;
    return result;
}

static void put_properties(struct mqtt_session *s, const struct session_delivery *delivery, const struct delivered *d)
{
    uint64_t left_s = (delivery->ready_left + MQTT_SECOND_MS - 1) / MQTT_SECOND_MS;
    if (d->is_foreign) mqtt_convert_from_stored(&s->properties, &d->stored, mqtt_exchange(s), s->settings->key_style);
    else buf_put_slice(&s->properties, d->details.properties);
    if (delivery->expires)
        mqtt_put_number(&s->properties, MQTT_MESSAGE_EXPIRY, left_s < UINT32_MAX ? (uint32_t)left_s : UINT32_MAX);
}

/* Returns false if the packet is too large for the client. */
static bool complete(struct mqtt_session *s, const struct session_delivery *delivery, const struct delivered *d,
                     struct mqtt_message *m)
{
    if (s->version == MQTT_5) put_properties(s, delivery, d);
    m->properties.bytes = buf_slice(&s->properties);
    return mqtt_publish_size(s->version, m) <= s->sending.packet_size_max;
}

/* The same for a message from another protocol, whose body may be an AMQP 1.0 string. */
static bool complete_foreign(struct mqtt_session *s, const struct session_delivery *delivery, struct delivered *d,
                             struct mqtt_message *m)
{
    struct content content = delivery->content;
    struct buf properties = {0};
    if (content_unwrap_text(&content, s->principal.settings->text_bodies, &properties)) {
        CHECK(!amqp_properties_decode(content.properties, &d->stored));
        m->payload = content.body;
    }
    bool fits = complete(s, delivery, d, m);
    buf_close(&properties);
    return fits;
}

enum rule_result mqtt_compose(struct mqtt_session *s, const struct mqtt_consumer *c,
                              const struct session_delivery *delivery, uint8_t recorded_qos, struct mqtt_name *space,
                              struct mqtt_message *m)
{
    struct delivered d;
    if (!read_delivery(s, c, &delivery->content, space, &d)) return RULE_REFUSED;
    *m =
        (struct mqtt_message){.retain = d.details.is_copy, .topic = d.details.topic, .payload = delivery->content.body};
    buf_clear(&s->properties);
    if (!apply_subscriptions(s, c, &d, m)) {
        if (!recorded_qos && !is_addressed(s, &delivery->content, &d)) return RULE_REFUSED;
        if (!has_permitted_route(s, c, &delivery->content, &d)) {
            enum rule_result result = check_topic(s, delivery->content.routing_key);
            if (result != RULE_DONE) return result;
        }
        m->qos = 1;
    }
    if (d.details.qos < m->qos) m->qos = d.details.qos;
    if (recorded_qos) m->qos = recorded_qos;
    /* At QoS 2 the record knows whether it was sent. A shared message may have been another member's. */
    m->dup = recorded_qos ? delivery->redelivered : m->qos == 1 && delivery->redelivered && !c->share.size;
    bool fits = d.is_foreign ? complete_foreign(s, delivery, &d, m) : complete(s, delivery, &d, m);
    return fits ? RULE_DONE : RULE_REFUSED;
}

bool mqtt_compose_copy(struct mqtt_session *s, const struct mqtt_subscription *sub,
                       const struct session_delivery *delivery, bool is_begun, struct mqtt_message *m)
{
    struct delivered d;
    d.is_foreign = false;
    if (!mqtt_details_read(delivery->content.mqtt, &d.details)) return false;
    if ((sub->options & MQTT_OPTION_NO_LOCAL) && d.details.publisher == s->client_hash) return false;
    *m = (struct mqtt_message){.qos = sub->options & MQTT_OPTION_QOS,
                               .retain = true,
                               .topic = d.details.topic,
                               .payload = delivery->content.body};
    if (d.details.qos < m->qos) m->qos = d.details.qos;
    if (is_begun) m->qos = 2;
    buf_clear(&s->properties);
    if (sub->id) mqtt_put_number(&s->properties, MQTT_SUBSCRIPTION_ID, sub->id);
    return complete(s, delivery, &d, m);
}
