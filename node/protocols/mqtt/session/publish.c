/* PUBLISH and PUBREL from the client.
 *
 * A message goes straight to its queues, unless it has QoS 2 or is retained. Then the Raft group of the session or of the
 * retained messages takes it together with that state, and forwards it (docs/internals/forwarding.md). order.c can
 * send other messages the same way. */
#include "node/formats/mqtt/convert.h"
#include "node/protocols/mqtt/session/session_internal.h"
#include "node/protocols/mqtt/session/storing.h"
#include "router/policy.h"

enum { SEND, ASKED_IF_IT_FITS };
enum { KEPT_TARGETS_MAX = 256 };

bool mqtt_check_topics(struct mqtt_session *s, const struct mqtt_message *m, struct mqtt_name *space, struct slice *key)
{
    *key = mqtt_topic_to_key(m->topic, s->settings->key_style, space);
    if (!mqtt_topic_is_valid(m->topic)) mqtt_fail(s, MQTT_INVALID_TOPIC, "a topic is empty or has a wildcard");
    else if (!key->data)
        mqtt_fail(s, MQTT_INVALID_TOPIC, "a topic's routing key is longer than %d bytes", MQTT_KEY_MAX);
    else if (mqtt_has(&m->properties, MQTT_RESPONSE_TOPIC) &&
             !mqtt_topic_is_valid(mqtt_text(&m->properties, MQTT_RESPONSE_TOPIC)))
        mqtt_fail(s, MQTT_PROTOCOL_ERROR, "a Response Topic is empty or has a wildcard");
    return s->conn.phase <= CONN_RUNNING;
}

void mqtt_make_content(struct mqtt_session *s, const struct mqtt_message *m, struct slice key, struct content *content)
{
    const struct mqtt_settings *settings = s->settings;
    struct buf *stored = &s->stored;
    struct mqtt_details details = {
        .qos = m->qos, .retain = m->retain, .publisher = s->client_hash, .limits = settings->retained};
    details.stamp = mqtt_stamp_of(s);
    if (m->retain || key.size != m->topic.size || memchr(m->topic.data, '.', m->topic.size)) details.topic = m->topic;
    buf_clear(stored);
    mqtt_convert_annotated(stored, m, settings->key_style,
                           settings->annotates_client_id ? s->principal.client_id : (struct slice){0});
    size_t size = stored->size;
    mqtt_details_put(stored, &details);
    if (m->properties.present) mqtt_convert_forwarded(stored, &m->properties); /* They end the details. */
    *content = (struct content){.exchange = mqtt_exchange(s),
                                .routing_key = key,
                                .properties = slice_of(stored->data, size),
                                .body = m->payload,
                                .mqtt = slice_of(stored->data + size, stored->size - size)};
}

static struct mqtt_answer answer_to(const struct mqtt_packet *p, uint8_t reason)
{
    static const uint8_t types[] = {0, MQTT_PUBACK, MQTT_PUBREC};
    return (struct mqtt_answer){p->id, types[p->message.qos], reason};
}

static uint8_t path_of(const struct mqtt_message *m)
{
    return (m->qos == 2 ? MQTT_VIA_SESSION : 0) | (m->retain ? MQTT_VIA_RETAINED : 0);
}

static enum mqtt_progress refuse(struct mqtt_session *s, const struct mqtt_packet *p, const struct refusal *refusal)
{
    if (mqtt_reason_of(refusal) != MQTT_NOT_AUTHORIZED || s->settings->disconnect_on_unauthorized)
        return mqtt_refuse(s, refusal);
    mqtt_answer_in_turn(s, answer_to(p, MQTT_NOT_AUTHORIZED));
    return MQTT_DONE;
}

/* A group that forwards the message refuses it only if one of these queues has too long a backlog there. */
static struct slice list_targets(const struct mqtt_session *s, const struct route *route, struct buf *space)
{
    if (!route->count || !s->generation) return slice_str("");
    for (size_t i = 0; i < route->count; i++) buf_put_varint(space, route->targets[i].queue);
    return buf_slice(space);
}

static bool takes_retained_space(const struct mqtt_message *m)
{
    return m->retain && m->payload.size;
}

/* The group of the retained messages cannot refuse what the session's group has taken, so it is asked first. */
static bool must_ask_if_it_fits(const struct mqtt_session *s, const struct mqtt_message *m)
{
    uint8_t path = s->inbound.order.path;
    if (s->request.step != SEND || !(path & MQTT_VIA_SESSION)) return false;
    return takes_retained_space(m) || (path == MQTT_VIA_BOTH && !m->retain);
}

static enum mqtt_progress ask_if_it_fits(struct mqtt_session *s, const struct mqtt_message *m,
                                         const struct outgoing *message)
{
    struct buf targets = {0};
    struct command_mqtt command = {.op = MQTT_OP_FITS,
                                   .number = content_size(&message->publish.content),
                                   .limits = s->settings->retained,
                                   .data = list_targets(s, message->route, &targets)};
    if (takes_retained_space(m)) command.name = m->topic;
    s->request.step = ASKED_IF_IT_FITS;
    mqtt_ask(s, mqtt_retained_group(s), &command);
    buf_close(&targets);
    return MQTT_AGAIN;
}

/* A confirmed message must reach its targets whatever happens to the bindings, and the group records only queue IDs. */
static bool may_keep_targets(const struct mqtt_session *s, const struct route *route)
{
    return mqtt_order_is_mixing(s) && route_is_lasting(route) && !route->store_count && !route->window.exchange.data &&
           route->count <= KEPT_TARGETS_MAX;
}

/* Returns the store of the first group on the path. */
static struct route_store store_for(const struct mqtt_session *s, const struct mqtt_packet *p,
                                    const struct route *route, uint8_t path)
{
    const struct mqtt_message *m = &p->message;
    uint32_t mode = may_keep_targets(s, route) ? MQTT_KEEPS_TARGETS : 0;
    if (path == MQTT_VIA_RETAINED)
        return (struct route_store){mqtt_retained_group(s), ROUTE_STORE_RETAINED, mode, .owner = s->vhost_id};
    if (m->qos == 2) mode |= p->id;
    if (path == MQTT_VIA_BOTH && !m->retain) mode |= MQTT_RELAYS;
    if (path == MQTT_VIA_SESSION && m->retain) mode |= MQTT_STORES_APART;
    return (struct route_store){s->group, ROUTE_STORE_ONCE, mode, .owner = s->vhost_id};
}

static void send_planned(struct mqtt_session *s, const struct mqtt_packet *p, struct publish_plan *plan, uint8_t path)
{
    const struct mqtt_message *m = &p->message;
    const struct route *route = plan->message.route;
    struct buf targets = {0};
    bool is_unheard = m->qos == 1 && route_goes_nowhere(route);
    if (path != MQTT_DIRECT) {
        publish_redirect(plan, store_for(s, p, route, path));
        plan->store.exchange = list_targets(s, route, &targets);
    }
    if (m->qos == 2) mqtt_ids_add(&s->inbound.received, p->id);
    s->inbound.requested += m->qos > 0;
    struct mqtt_answer answer = answer_to(p, is_unheard ? MQTT_NO_SUBSCRIBERS : MQTT_SUCCESS);
    answer.needs_delayed = plan->is_scheduled && plan->marks.schedule_action > SCHEDULE_REPLACE;
    mqtt_expect_answer(s, answer);
    mqtt_storing_note_publish(s, m, path);
    publish_send(&s->publisher, &plan->message, s->conn.now_ms);
    buf_close(&targets);
}

static bool may_refuse(const struct topology *t, uint64_t queue_id)
{
    const struct queue_record *queue = topology_queue_by_id(t, queue_id);
    struct queue_settings settings;
    if (!queue || (queue->paused & PAUSE_PUBLISHES) || !policy_queue_arguments(t, queue, &settings)) return true;
    return settings.overflow != OVERFLOW_DROP_HEAD && (settings.max_length >= 0 || settings.max_length_bytes >= 0);
}

/* A forwarded message is not deduplicated by its sequence number, and its publisher is not told if a queue refuses it. */
static uint8_t path_of_plain(const struct mqtt_session *s, const struct outgoing *message)
{
    uint8_t path = mqtt_order_plain_path(s);
    if (path == MQTT_DIRECT || (message->publish.marks && message->publish.marks->producer.size)) return MQTT_DIRECT;
    for (size_t i = 0; i < message->route->count; i++)
        if (may_refuse(access_topology(&s->principal), message->route->targets[i].queue)) return MQTT_DIRECT;
    return path;
}

static enum mqtt_progress send_in_order(struct mqtt_session *s, const struct mqtt_packet *p, struct publish_plan *plan)
{
    const struct outgoing *message = &plan->message;
    uint8_t usual = path_of(&p->message);
    if (usual == MQTT_DIRECT && (plan->is_scheduled || (!message->route->count && !message->route->store_count))) {
        send_planned(s, p, plan, MQTT_DIRECT); /* It waits or goes nowhere, so it overtakes nothing. */
        return MQTT_DONE;
    }
    uint8_t wanted = usual == MQTT_DIRECT ? path_of_plain(s, message) : usual;
    enum mqtt_progress progress = s->request.step == SEND ? mqtt_await_order(s, wanted) : MQTT_DONE;
    if (progress != MQTT_DONE) return progress;
    if (must_ask_if_it_fits(s, &p->message)) return ask_if_it_fits(s, &p->message, message);
    mqtt_order_note_sent(s, usual);
    send_planned(s, p, plan, s->inbound.order.path);
    return MQTT_DONE;
}

static enum mqtt_progress publish(struct mqtt_session *s, const struct mqtt_packet *p, struct slice key)
{
    const struct mqtt_message *m = &p->message;
    struct amqp_properties_brief brief;
    struct publish_plan plan;
    struct refusal refusal;
    struct content content;
    /* An outdated topology may lack the binding of a subscriber that already has its SUBACK. */
    if ((m->qos || m->retain) && access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) {
        access_wait(&s->principal);
        return MQTT_AGAIN;
    }
    mqtt_make_content(s, m, key, &content);
    CHECK(!amqp_properties_brief(content.properties, &brief));
    struct publish_request request = {content.exchange, key, content.properties, content.body, &brief};
    request.mqtt_topic = mqtt_details_topic(content.mqtt);
    request.is_topic = true;
    enum rule_result result = publish_prepare(&s->publisher, &request, s->conn.now_ms, &plan, &refusal);
    if (result == RULE_DONE && plan.is_scheduled && path_of(m) != MQTT_DIRECT) {
        publish_plan_close(&plan);
        result = rule_refuse(&refusal, REFUSED_PRECONDITION, "a delayed message or a cancellation cannot be retained or have QoS 2");
    }
    if (result != RULE_DONE) return result == RULE_WAIT ? mqtt_follow(s, result, &refusal) : refuse(s, p, &refusal);
    plan.message.publish.content.mqtt = content.mqtt;
    enum mqtt_progress progress = send_in_order(s, p, &plan);
    publish_plan_close(&plan);
    return progress;
}

/* Returns true if the packet needs nothing more. */
static bool is_settled_at_qos_2(struct mqtt_session *s, const struct mqtt_packet *p)
{
    bool is_repeat = mqtt_ids_have(&s->inbound.received, p->id); /* It is answered after the commit of the first. */
    if (is_repeat && p->message.retain) mqtt_storing_answer_repeat(s, answer_to(p, MQTT_SUCCESS));
    else if (is_repeat) mqtt_answer_in_turn(s, answer_to(p, MQTT_SUCCESS));
    else if (s->version == MQTT_5 && mqtt_ids_count(&s->inbound.received) >= MQTT_OUR_RECEIVE_MAXIMUM)
        mqtt_fail(s, MQTT_RECEIVE_MAXIMUM_EXCEEDED, "the client has more than %d unreleased messages",
                  MQTT_OUR_RECEIVE_MAXIMUM);
    else return false;
    return true;
}

enum mqtt_progress mqtt_on_publish(struct mqtt_session *s, const struct mqtt_packet *packet)
{
    struct mqtt_packet p = *packet;
    struct mqtt_name space;
    struct refusal refusal;
    struct slice key;
    if (conn_blocks_publish(&s->conn) || confirms_full(&s->publisher.confirms)) return MQTT_BLOCKED;
    uint8_t reason = mqtt_resolve_alias(s, &p.message);
    if (reason) return mqtt_fail(s, reason, "PUBLISH has neither a topic nor a valid Topic Alias");
    if (!mqtt_check_topics(s, &p.message, &space, &key)) return MQTT_DONE;
    if (publish_check_size(&s->principal, p.message.payload.size, &refusal) != RULE_DONE)
        return mqtt_fail(s, MQTT_TOO_LARGE, "%s", refusal_reason(&refusal));
    if (p.message.qos == 2 && is_settled_at_qos_2(s, &p)) return MQTT_DONE;
    if (s->request.step == SEND || s->request.reply.code == REPLY_OK) return publish(s, &p, key);
    mqtt_answer_in_turn(s, answer_to(&p, MQTT_QUOTA_EXCEEDED));
    return MQTT_DONE;
}

/* PUBCOMP lets the client use the ID again, also on another connection, so it waits for the commit. */
enum mqtt_progress mqtt_on_pubrel(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct confirms *confirms = &s->publisher.confirms;
    if (confirms_full(confirms)) return MQTT_BLOCKED;
    /* The standard allows 0x92 for a repeat too, but MQTT.js then reports that the delivered message has failed. */
    bool is_known = mqtt_ids_remove(&s->inbound.received, p->id) || s->is_resumed;
    struct mqtt_answer answer = {p->id, MQTT_PUBCOMP, is_known ? MQTT_SUCCESS : MQTT_ID_NOT_FOUND};
    mqtt_expect_answer(s, answer);
    uint64_t tag = confirms_add(confirms, s->conn.now_ms, 0, 0, false);
    confirms_expect(confirms, tag, 1);
    mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_PUBREL, .packet_id = p->id}, tag);
    return MQTT_DONE;
}
