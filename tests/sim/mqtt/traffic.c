/* What a device publishes, receives and subscribes to. Section numbers are those of the MQTT 5.0 standard. */
#include "tests/sim/mqtt/device.h"

enum { IDS = 50000 /* that a device uses for its own packets */ };

static unsigned number_of(const struct device *d)
{
    return d->socket->record->number;
}

static struct flight *find_flight(struct device *d, uint16_t id)
{
    for (unsigned i = 0; i < d->flight_count; i++)
        if (d->flights[i].id == id) return &d->flights[i];
    return NULL;
}

static uint16_t take_id(struct device *d)
{
    if (d->plan.reuses_ids) d->last_id = 0;
    do d->last_id = (uint16_t)(d->last_id % IDS + 1);
    while (d->last_id == d->request_id || find_flight(d, d->last_id));
    return d->last_id;
}

static void end_flight(struct device *d, struct flight *f)
{
    f->message->ended_ms = swarm_now_ms(d->s);
    d->flight_count--;
    memmove(f, f + 1, (size_t)(d->flights + d->flight_count - f) * sizeof *f);
}

void traffic_forget(struct device *d)
{
    while (d->flight_count) end_flight(d, d->flights);
    memset(d->held, 0, sizeof d->held);
    d->subscribed = d->unsure = 0;
}

/* --- Publishing --- */

struct transcript_message *traffic_draw_message(struct device *d, const struct transcript_connection *connection)
{
    struct random *random = d->s->random;
    struct transcript_message *m = transcript_add_message(d->transcript, connection);
    m->topic = (enum topic)random_below(random, TOPIC_WILL);
    do m->qos = (uint8_t)random_below(random, 3);
    while (!(d->plan.publish_qos >> m->qos & 1));
    m->retain = m->topic != TOPIC_WORK && random_percent(random, d->plan.retain_percent);
    m->body_bytes = m->retain && random_percent(random, 5) ? 0 : (unsigned)DRAW(random, 4, 40, d->s->plan.body_bytes);
    return m;
}

static void publish(struct device *d)
{
    struct transcript_message *m = traffic_draw_message(d, d->socket->record);
    uint16_t id = m->qos ? take_id(d) : 0;
    if (id) d->flights[d->flight_count++] = (struct flight){.message = m, .id = id};
    packets_put_publish(&d->socket->io.input, d->plan.version, m, id, false);
    world_say(d->s->w, "MQTT connection %u publishes message %u to %s with QoS %u, ID %u%s", number_of(d), m->id,
              topic_text(m->topic), m->qos, id, m->retain ? ", retained" : "");
}

/* Section 4.4. */
void traffic_resume(struct device *d)
{
    for (struct flight *f = d->flights; f < d->flights + d->flight_count; f++) {
        if (f->is_released) {
            packets_put_ack(&d->socket->io.input, MQTT_PUBREL, f->id);
            continue;
        }
        f->message->last_connection = d->socket->record;
        packets_put_publish(&d->socket->io.input, d->plan.version, f->message, f->id, true);
    }
}

/* Section 4.6: PUBACK and PUBREC each come in the order of their publishes. */
static bool is_due(const struct device *d, const struct flight *f, uint8_t type)
{
    if (type == MQTT_PUBCOMP) return f->is_released;
    for (const struct flight *earlier = d->flights; earlier < f; earlier++)
        if (earlier->message->qos == f->message->qos && !earlier->is_released) return false;
    return !f->is_released && f->message->qos == (type == MQTT_PUBACK ? 1 : 2);
}

static void on_publish_ack(struct device *d, const struct packet_seen *p)
{
    struct flight *f = find_flight(d, p->id);
    if (!f || !is_due(d, f, p->type)) {
        world_fail(d->s->w, "MQTT connection %u received an acknowledgement of type %u for ID %u out of turn",
                   number_of(d), p->type, p->id);
        return;
    }
    world_say(d->s->w, "MQTT message %u gets an acknowledgement of type %u, reason %#x", f->message->id, p->type,
              p->reason);
    if (p->type != MQTT_PUBCOMP && p->reason >= MQTT_ERROR) f->message->refused = true;
    else if (p->type != MQTT_PUBCOMP) f->message->acked_ms = swarm_now_ms(d->s);
    f->is_released = p->type == MQTT_PUBREC && !f->message->refused;
    if (f->is_released) packets_put_ack(&d->socket->io.input, MQTT_PUBREL, f->id);
    else end_flight(d, f);
}

/* --- Receiving --- */

static void record_delivery(struct device *d, const struct packet_seen *p)
{
    struct transcript_message *m = packets_find_message(d->transcript, p);
    if (!m) {
        world_fail(d->s->w, "MQTT connection %u received a message that nobody has published", number_of(d));
        return;
    }
    struct transcript_delivery *delivery = transcript_add_delivery(d->transcript, d->socket->record, m);
    delivery->qos = p->qos;
    delivery->dup = p->dup;
    delivery->is_copy = p->retain;
    d->s->history.delivery_count++; /* The run makes progress. */
}

/* A fork can bring a message back under the ID that the client still holds for it. Ignoring it then loses nothing. */
static bool is_back_after_fork(const struct device *d, const struct packet_seen *p)
{
    const struct transcript_message *m = packets_find_message(d->transcript, p);
    if (!m) return false;
    FOR_DELIVERIES_OF(delivery, m)
    if (delivery->is_undone && delivery->connection->client_id == d->client_id) return true;
    return false;
}

/* Section 4.3.3: until PUBREL, any PUBLISH with the same ID is a repetition. */
static void on_publish(struct device *d, const struct packet_seen *p)
{
    struct reader payload = reader_of(p->payload);
    bool is_held = p->qos == 2 && d->held[p->id / 8] >> p->id % 8 & 1;
    world_say(d->s->w, "MQTT connection %u receives message %u with QoS %u, ID %u%s%s%s", number_of(d),
              reader_be32(&payload), p->qos, p->id, p->dup ? ", DUP" : "", p->retain ? ", retained" : "",
              is_held ? ", and ignores it" : "");
    if (p->payload.size && (!is_held || is_back_after_fork(d, p))) record_delivery(d, p);
    if (p->qos == 2) d->held[p->id / 8] |= (uint8_t)(1 << p->id % 8);
    if (p->qos) packets_put_ack(&d->socket->io.input, p->qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, p->id);
}

static void on_pubrel(struct device *d, uint16_t id)
{
    world_say(d->s->w, "MQTT connection %u receives PUBREL for ID %u", number_of(d), id);
    d->held[id / 8] &= (uint8_t) ~(1 << id % 8);
    packets_put_ack(&d->socket->io.input, MQTT_PUBCOMP, id);
}

/* --- Subscriptions --- */

static void note_leaving(struct device *d, bool is_acked)
{
    FOR_SUBSCRIPTIONS(s, d->transcript)
    {
        if (s->connection->client_id != d->client_id || s->filter != d->request_filter) continue;
        uint64_t *at_ms = is_acked ? &s->left_ms : &s->leaving_ms;
        if (*at_ms == NEVER) *at_ms = swarm_now_ms(d->s);
    }
}

static void send_request(struct device *d, enum filter filter)
{
    struct buf *out = &d->socket->io.input;
    bool subscribes = d->wanted >> filter & 1;
    d->request_id = take_id(d);
    d->request_filter = filter;
    d->request = subscribes ? transcript_add_subscription(d->transcript, d->socket->record, filter) : NULL;
    world_say(d->s->w, "MQTT connection %u %s %s", number_of(d), subscribes ? "subscribes to" : "unsubscribes from",
              filter_text(filter));
    if (subscribes) {
        d->request->qos = filter == FILTER_SHARED ? 1 : d->plan.qos;
        packets_put_subscribe(out, d->plan.version, d->request_id, filter, d->request->qos);
    } else {
        note_leaving(d, false);
        packets_put_unsubscribe(out, d->plan.version, d->request_id, filter);
        if (d->s->phase == PHASE_LOAD && random_percent(d->s->random, 40)) d->wanted |= 1U << filter;
    }
}

static void on_request_ack(struct device *d, const struct packet_seen *p)
{
    unsigned bit = 1U << d->request_filter;
    bool has_failed = p->reason >= MQTT_ERROR;
    if (!d->request_id || p->id != d->request_id || (p->type == MQTT_SUBACK) != (d->request != NULL) ||
        (d->request && !has_failed && p->reason != d->request->qos)) {
        world_fail(d->s->w, "MQTT connection %u received a wrong SUBACK or UNSUBACK", number_of(d));
        return;
    }
    world_say(d->s->w, "MQTT connection %u gets the reply %#x for %s", number_of(d), p->reason,
              filter_text(d->request_filter));
    d->request_id = 0;
    d->unsure = has_failed ? d->unsure | bit : d->unsure & ~bit;
    if (has_failed) return;
    d->subscribed = d->request ? d->subscribed | bit : d->subscribed & ~bit;
    if (d->request) d->request->acked_ms = swarm_now_ms(d->s);
    else note_leaving(d, true);
}

/* A repeated SUBSCRIBE asks for the retained messages again. Sometimes the connection ends during the request. */
static void change_subscriptions(struct device *d)
{
    unsigned bit = 1U << random_below(d->s->random, FILTERS);
    d->change_ms = swarm_soon_ms(d->s, d->plan.change_gap_ms);
    if (d->wanted & bit && random_percent(d->s->random, 40)) d->unsure |= bit;
    else d->wanted ^= bit;
    if (d->plan.leave_gap_ms && random_percent(d->s->random, 10)) d->leave_ms = swarm_soon_ms(d->s, 10);
}

void traffic_send(struct device *d)
{
    struct swarm *s = d->s;
    bool has_load = s->phase == PHASE_LOAD;
    if (has_load && d->plan.change_gap_ms && !d->request_id && swarm_now_ms(s) >= d->change_ms) change_subscriptions(d);
    unsigned open = (d->wanted ^ d->subscribed) | d->unsure;
    if (open && !d->request_id) send_request(d, (enum filter)__builtin_ctz(open));
    if (!has_load || !d->plan.publish_gap_ms || swarm_now_ms(s) < d->publish_ms) return;
    d->publish_ms = swarm_soon_ms(s, d->plan.publish_gap_ms);
    for (int64_t left = DRAW(s->random, 1, 1, 2, 6); left && d->flight_count < d->plan.window; left--) publish(d);
}

void traffic_receive(struct device *d, const struct packet_seen *p)
{
    if (p->type == MQTT_PUBLISH) on_publish(d, p);
    else if (p->type == MQTT_PUBREL) on_pubrel(d, p->id);
    else if (p->type == MQTT_SUBACK || p->type == MQTT_UNSUBACK) on_request_ack(d, p);
    else on_publish_ack(d, p);
}
