/* How a device connects, leaves, and takes its own session over. */
#include "tests/sim/mqtt/device.h"

#include "router/members.h"

enum former_action { FORMER_UNSUBSCRIBES, FORMER_SUBSCRIBES, FORMER_ENDS_SESSION, FORMER_PUBLISHES, FORMER_ACTIONS };
enum { IMPORT_EVERY_SEEDS = 4 };
enum { RECONNECT_MS = 40, FORMER_ID = 60000 /* for the packets of a connection that was taken over */ };

/* --- Connecting --- */

/* A CONNECT without a CONNACK may replace the session unnoticed, and the two sides would then disagree about packet IDs. */
static bool must_start_clean(const struct device *d)
{
    return d->doubt_ms && transcript_settled_ms(d->transcript, d->doubt_ms) > d->cleaned_ms;
}

static void draw_will(struct device *d, struct transcript_connection *c)
{
    struct random *random = d->s->random;
    if (!random_percent(random, d->plan.will_percent)) return;
    c->will = traffic_draw_message(d, c);
    c->will->is_will = true;
    c->will->topic = (enum topic)DRAW(random, TOPIC_WILL, TOPIC_WILL, TOPIC_A_X);
    c->will->qos = (uint8_t)DRAW(random, 1, 2, 2);
    c->will->body_bytes += sizeof c->will->id;
    if (c->version == MQTT_5) c->will_delay_s = (uint32_t)DRAW(random, 0, 0, 1);
}

static void dial(struct device *d)
{
    struct swarm *s = d->s;
    enum device_kind kind = d->plan.kind;
    d->dial_ms = swarm_soon_ms(s, RECONNECT_MS);
    if (!(d->socket = sim_socket_open(s, d->settings))) return;
    if (kind == DEVICE_ONE_OFF) d->client_id += DEVICES_MAX;
    struct transcript_connection *c = d->socket->record = transcript_add_connection(d->transcript, d->client_id);
    c->version = d->plan.version;
    c->clean_start =
        kind >= DEVICE_CLEAN || must_start_clean(d) || (kind == DEVICE_RESETTING && random_percent(s->random, 25));
    c->expiry_s = c->clean_start && c->version != MQTT_5 ? 0 : d->plan.expiry_s;
    /* For the model, an import is an abandoned CONNECT. */
    bool may_import = kind == DEVICE_PERMANENT && s->phase == PHASE_LOAD && s->plan.seed % IMPORT_EVERY_SEEDS == 0;
    if (may_import && random_percent(s->random, 40) && sim_socket_import(d->socket, d->settings)) {
        d->give_up_ms = swarm_soon_ms(s, RECONNECT_MS);
        return;
    }
    draw_will(d, c);
    packets_put_connect(&d->socket->io.input, c, d->plan.receive_maximum);
    d->give_up_ms = swarm_soon_ms(s, (uint64_t)DRAW(s->random, 10, 500, 3000, 3000));
    d->has_read_at_end = s->phase == PHASE_READ;
    world_say(s->w, "MQTT connection %u of c%u goes to node %u%s", c->number, c->client_id, d->socket->io.node,
              c->clean_start ? " with Clean Start" : "");
}

static void on_connack(struct device *d, const struct packet_seen *p)
{
    struct transcript_connection *c = d->socket->record;
    struct world *w = d->s->w;
    world_say(w, "MQTT connection %u gets CONNACK %#x, present=%d", c->number, p->reason, p->session_present);
    if (p->reason) return;
    c->accepted_ms = w->now_ms;
    c->session_present = p->session_present;
    if (c->clean_start) d->cleaned_ms = c->sent_ms;
    if (!p->session_present && c->version != MQTT_3_1) traffic_forget(d); /* MQTT 3.1 has no such flag. */
    d->is_ready = true;
    d->give_up_ms = NEVER;
    d->leave_ms = d->plan.leave_gap_ms ? swarm_soon_ms(d->s, d->plan.leave_gap_ms) : NEVER;
    traffic_resume(d);
}

static void receive(void *owner, const struct packet_seen *p)
{
    struct device *d = owner;
    const struct transcript_connection *c = d->socket->record;
    if (p->type == MQTT_DISCONNECT || d->is_leaving) return;
    if ((p->type == MQTT_CONNACK) == d->is_ready)
        world_fail(d->s->w, "MQTT connection %u received a packet of type %u out of turn", c->number, p->type);
    else if (p->type == MQTT_CONNACK) on_connack(d, p);
    else traffic_receive(d, p);
}

/* --- Leaving --- */

static struct sim_socket *detach(struct device *d)
{
    struct sim_socket *socket = d->socket;
    if (socket->record->accepted_ms == NEVER && d->plan.kind != DEVICE_PERMANENT) d->doubt_ms = swarm_now_ms(d->s);
    if (d->request_id) d->unsure |= 1U << d->request_filter;
    d->request_id = 0;
    d->socket = NULL;
    d->is_ready = d->is_leaving = false;
    return socket;
}

static void close_socket(struct device *d)
{
    if (d->is_ready || d->is_leaving) d->dial_ms = swarm_soon_ms(d->s, (uint64_t)DRAW(d->s->random, 0, 40, 40, 2000));
    sim_socket_close(detach(d));
}

static void close_former(struct device *d)
{
    sim_socket_close(d->former);
    d->former = NULL;
}

void device_drop(struct device *d, uint8_t node)
{
    if (d->socket && (!node || d->socket->io.node == node)) close_socket(d);
    if (d->former && (!node || d->former->io.node == node)) close_former(d);
}

static void say_goodbye(struct device *d)
{
    packets_put_disconnect(&d->socket->io.input, false);
    d->socket->record->says_disconnect = true;
    d->is_ready = false;
    d->is_leaving = true;
    d->give_up_ms = swarm_now_ms(d->s) + (uint64_t)DRAW(d->s->random, 1, 2000);
}

/* The former connection can do harm only while it has not heard of the takeover. */
static void may_ambush(struct device *d)
{
    if (random_percent(d->s->random, d->plan.ambush_percent)) faults_isolate_briefly(d->s->faults, d->former->io.node);
}

static void leave(struct device *d)
{
    uint64_t way = random_below(d->s->random, 3);
    if (way == 0) {
        say_goodbye(d);
    } else if (way == 1 || d->former || d->plan.kind == DEVICE_ONE_OFF) {
        close_socket(d);
    } else {
        d->former = detach(d);
        d->former_id = 0;
        d->former_has_acted = false;
        may_ambush(d);
        dial(d);
    }
}

/* --- The connection that is taken over --- */

static void receive_on_former(void *owner, const struct packet_seen *p)
{
    struct device *d = owner;
    /* A shared subscription's messages do not belong to the session, so an acknowledgement of them still counts. */
    if (p->type != MQTT_PUBLISH || !p->qos || slice_equal(p->topic, slice_str(topic_text(TOPIC_WORK)))) return;
    d->former_id = p->id;
    d->former_qos = p->qos;
}

/* None of this may have an effect, except for a publish below QoS 2 that precedes all of the new connection's. */
static void act_on_former(struct device *d)
{
    struct buf *out = &d->former->io.input;
    uint8_t version = d->plan.version;
    /* Half of the time, it is the only filter for its topic, so that its loss shows. */
    enum filter filter = (enum filter)DRAW(d->s->random, FILTER_B, (int64_t)random_below(d->s->random, FILTERS));
    int64_t action =
        DRAW(d->s->random, FORMER_UNSUBSCRIBES, FORMER_PUBLISHES, (int64_t)random_below(d->s->random, FORMER_ACTIONS));
    d->former_has_acted = true;
    world_say(d->s->w, "MQTT connection %u acts after its takeover: %u, filter %s", d->former->record->number,
              (unsigned)action, filter_text(filter));
    if (d->former_id) packets_put_ack(out, d->former_qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, d->former_id);
    if (action == FORMER_UNSUBSCRIBES) packets_put_unsubscribe(out, version, FORMER_ID, filter);
    if (action == FORMER_SUBSCRIBES) packets_put_subscribe(out, version, FORMER_ID, filter, 0);
    if (action == FORMER_ENDS_SESSION) packets_put_disconnect(out, version == MQTT_5);
    if (action != FORMER_PUBLISHES) return;
    struct transcript_message *m = traffic_draw_message(d, d->former->record);
    m->is_fenced = m->qos == 2;
    m->body_bytes += sizeof m->id;
    packets_put_publish(out, version, m, FORMER_ID, false);
}

/* --- The tick --- */

void device_tick(struct device *d)
{
    struct swarm *s = d->s;
    uint64_t now_ms = swarm_now_ms(s);
    /* Without load, a device waits for ever, so that a stuck connection is noticed. */
    bool has_load = s->phase == PHASE_LOAD;
    CHECK(d->socket || !d->is_ready);
    if (s->phase == PHASE_SETUP) return;
    if (!d->socket && now_ms >= d->dial_ms) dial(d);
    /* Clients lose patience with a node that has a fault, and takeovers are most difficult then. */
    if (has_load && d->is_ready && (now_ms >= d->leave_ms || (!s->history.healthy && !random_below(s->random, 2000))))
        leave(d);
    if (s->phase == PHASE_READ && d->is_ready && d->plan.kind >= DEVICE_CLEAN && !d->has_read_at_end) say_goodbye(d);
    if (d->is_ready) traffic_send(d);
    if (d->socket) {
        struct transcript_connection *c = d->socket->record;
        bool is_open = sim_socket_tick(d->socket, receive, d);
        bool is_read = !d->socket->io.input.size && !session_has_backlog(d->socket->io.session);
        if (d->is_leaving && is_read && c->disconnect_ms == NEVER) c->disconnect_ms = now_ms;
        c->is_closed_by_broker = !is_open;
        if (!is_open || ((has_load || d->socket->import) && now_ms >= d->give_up_ms)) close_socket(d);
    }
    if (d->former && d->is_ready && !d->former_has_acted) act_on_former(d);
    if (d->former && !sim_socket_tick(d->former, receive_on_former, d)) close_former(d);
}

void device_note_fork(struct device *d)
{
    if (d->plan.kind != DEVICE_PERMANENT) d->doubt_ms = swarm_now_ms(d->s);
    d->unsure = (1U << FILTERS) - 1;
    memcpy(d->stranded, d->held, sizeof d->held);
    FOR_SUBSCRIPTIONS(s, d->transcript)
    if (d->plan.kind == DEVICE_PERMANENT && s->connection->client_id == d->client_id && s->qos == 2 &&
        s->acked_ms != NEVER && s->leaving_ms == NEVER)
        return;
    /* The new cluster releases packet IDs only if it knows that the client has subscribed with QoS 2. */
    memset(d->held, 0, sizeof d->held);
}

const char *device_unfinished(const struct device *d)
{
    if (!d->is_ready) return "an MQTT client cannot connect or leave";
    if (d->former) return "an MQTT connection stays open after its takeover";
    if (d->flight_count) return "an MQTT publish is not acknowledged";
    if (d->request_id || d->unsure || d->wanted != d->subscribed)
        return "an MQTT client cannot change its subscriptions";
    for (size_t i = 0; i < sizeof d->held; i++)
        if (d->held[i] & ~d->stranded[i]) return "an MQTT client gets no PUBREL";
    return NULL;
}
