/* PUBLISH and PUBREL from the client.
 *
 * A message goes straight to its queues, unless it has QoS 2 or is retained. Then the Raft group of the session or of the
 * retained messages takes it together with that state, and forwards it (docs/internals/forwarding.md). */
#include "node/protocols/mqtt/codec/convert.h"
#include "node/protocols/mqtt/session/session_internal.h"

enum { SEND, ASKED_IF_IT_FITS };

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
    if (mqtt_reason_of(s, refusal) != MQTT_NOT_AUTHORIZED || s->settings->disconnect_on_unauthorized)
        return mqtt_refuse(s, refusal);
    mqtt_answer_in_turn(s, answer_to(p, MQTT_NOT_AUTHORIZED));
    return MQTT_DONE;
}

/* The session's group cannot refuse a message once it has recorded its ID, so the retained store is asked first. */
static enum mqtt_progress ask_if_it_fits(struct mqtt_session *s, const struct mqtt_message *m,
                                         const struct content *content)
{
    struct command_mqtt command = {
        .op = MQTT_OP_FITS, .name = m->topic, .number = content_size(content), .limits = s->settings->retained};
    s->request.step = ASKED_IF_IT_FITS;
    return mqtt_ask(s, mqtt_retained_group(s), &command);
}

static void send_planned(struct mqtt_session *s, const struct mqtt_packet *p, struct publish_plan *plan)
{
    const struct mqtt_message *m = &p->message;
    struct route_store store = {.group = s->group, .kind = ROUTE_STORE_ONCE, .length = p->id, .owner = s->vhost_id};
    bool is_unheard = m->qos == 1 && route_goes_nowhere(plan->message.route);
    if (path_of(m) == MQTT_VIA_RETAINED)
        store =
            (struct route_store){.group = mqtt_retained_group(s), .kind = ROUTE_STORE_RETAINED, .owner = s->vhost_id};
    if (path_of(m) != MQTT_DIRECT) publish_redirect(plan, store);
    if (m->qos == 2) mqtt_ids_add(&s->inbound.received, p->id);
    s->inbound.requested += m->qos > 0;
    mqtt_expect_answer(s, answer_to(p, is_unheard ? MQTT_NO_SUBSCRIBERS : MQTT_SUCCESS));
    publish_send(&s->publisher, &plan->message, s->conn.now_ms);
}

static enum mqtt_progress publish(struct mqtt_session *s, const struct mqtt_packet *p, struct slice key)
{
    const struct mqtt_message *m = &p->message;
    struct amqp_properties_brief brief;
    struct publish_plan plan;
    struct refusal refusal;
    struct content content;
    enum mqtt_progress progress = MQTT_DONE;
    /* An outdated topology may lack the binding of a subscriber that already has its SUBACK. */
    if ((m->qos || m->retain) && access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) {
        access_wait(&s->principal);
        return MQTT_AGAIN;
    }
    mqtt_make_content(s, m, key, &content);
    CHECK(!amqp_properties_brief(content.properties, &brief));
    struct publish_request request = {content.exchange, key, content.properties, content.body, &brief};
    request.mqtt_topic = mqtt_details_topic(content.mqtt);
    enum rule_result result = publish_prepare(&s->publisher, &request, s->conn.now_ms, &plan, &refusal);
    if (result != RULE_DONE) return result == RULE_WAIT ? mqtt_follow(s, result, &refusal) : refuse(s, p, &refusal);
    plan.message.publish.content.mqtt = content.mqtt;
    if (m->qos == 2 && m->retain && m->payload.size && s->request.step == SEND)
        progress = ask_if_it_fits(s, m, &content);
    else send_planned(s, p, &plan);
    publish_plan_close(&plan);
    return progress;
}

/* Returns true if the packet needs nothing more. */
static bool is_settled_at_qos_2(struct mqtt_session *s, const struct mqtt_packet *p)
{
    if (mqtt_ids_have(&s->inbound.received, p->id)) /* A repeat is answered after the commit of the first. */
        mqtt_answer_in_turn(s, answer_to(p, MQTT_SUCCESS));
    else if (s->version == MQTT_5 && mqtt_ids_count(&s->inbound.received) >= MQTT_OUR_RECEIVE_MAXIMUM)
        mqtt_fail(s, MQTT_RECEIVE_MAXIMUM_EXCEEDED, "the client has more than %d unreleased messages",
                  MQTT_OUR_RECEIVE_MAXIMUM);
    else if (s->request.step == ASKED_IF_IT_FITS && s->request.reply.code != REPLY_OK)
        mqtt_answer_in_turn(s, answer_to(p, MQTT_QUOTA_EXCEEDED));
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
    enum mqtt_progress progress = mqtt_await_order(s, path_of(&p.message));
    return progress == MQTT_DONE ? publish(s, &p, key) : progress;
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
