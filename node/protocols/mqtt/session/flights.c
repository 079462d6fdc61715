/* The packet IDs of messages towards the client, and the client's PUBACK, PUBREC and PUBCOMP.
 *
 * At QoS 2, the client gets PUBLISH only after the record has the ID, and PUBREL only after the message has left its
 * queue. A later connection therefore repeats the one or the other, but never a message that has been released. */
#include "node/protocols/mqtt/session/copies.h"

/* Marks a tag that is a packet ID, and not the publisher's. */
#define FLIGHT_TAG (UINT64_C(1) << 63)

enum { DEFERRED_ACKS_MAX = 32, DEFERRED_ACKS_MS = 1000 };

/* All queues count their places from 1. A shared message should not take the ID of one in the session's queue. */
enum { SHARED_ID_OFFSET = 1 << 15 };

/* --- Settlements --- */

void mqtt_flush_settlements(struct mqtt_session *s)
{
    s->sending.acks_due_ms = 0;
    deliveries_flush(&s->deliveries);
}

/* In a fan-out at QoS 0, a command for each subscriber costs as much as the deliveries. A late acknowledgement cannot
 * repeat a message if the session ends with its connection, and no other consumer shares its queue. */
void mqtt_flush_or_defer_settlements(struct mqtt_session *s)
{
    uint32_t batched = s->deliveries.batched;
    bool is_harmless = !s->expiry_s && s->consumer_count == 1 && !s->consumers[0].share.size;
    bool is_small = s->deliveries.limit >= MQTT_QOS_0_PREFETCH && batched <= DEFERRED_ACKS_MAX;
    if (!s->sending.acks_due_ms) s->sending.acks_due_ms = s->conn.now_ms + DEFERRED_ACKS_MS;
    if (!batched || !is_harmless || !is_small || s->stats.deliver || s->conn.now_ms >= s->sending.acks_due_ms)
        mqtt_flush_settlements(s);
}

/* --- Packet IDs --- */

size_t mqtt_in_flight(const struct mqtt_session *s)
{
    return s->sending.flights.count - s->sending.reserved.count - s->sending.inherited;
}

/* It gets the lowest free ID, and both the reserved flights and the others are bounded by the prefetch. */
uint16_t mqtt_last_id_at_qos_2(const struct mqtt_session *s)
{
    return s->settings->prefetch > UINT16_MAX / 2 ? UINT16_MAX : (uint16_t)(2 * s->settings->prefetch);
}

static struct mqtt_flight *add(struct mqtt_session *s, uint16_t id, uint64_t place, uint8_t state)
{
    struct mqtt_flight *f = mem_alloc(sizeof *f);
    *f = (struct mqtt_flight){.id = id, .place = place, .state = state};
    CHECK(!map_u64_set(&s->sending.flights, id, f));
    return f;
}

void mqtt_flights_restore(struct mqtt_session *s, struct slice recorded, uint64_t queue)
{
    const struct mqtt_consumer *c = mqtt_consumer_of(s, (struct slice){0});
    struct mqtt_outbound o;
    for (struct reader r = reader_of(recorded); mqtt_outbound_next(&r, &o);) {
        if (c && c->queue != queue) o.place = 0; /* A new queue has other messages in these places. */
        if (map_u64_get(&s->sending.reserved, o.place)) o.place = 0; /* A repeated SUBSCRIBE has copied it twice. */
        if (o.is_qos_1 && !o.place) {
            mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_PUBCOMP, .packet_id = o.id}, 0);
            continue;
        }
        struct mqtt_flight *f = add(s, o.id, o.place, o.place ? MQTT_RESERVED : MQTT_AWAITS_PUBCOMP);
        f->recorded_qos = o.is_qos_1 ? 1 : 2;
        s->sending.inherited += !o.place;
        if (o.place) map_u64_set(&s->sending.reserved, o.place, f);
        else mqtt_send_ack(s, MQTT_PUBREL, o.id, MQTT_SUCCESS);
    }
}

/* The ID follows from the message's place, so that a repeat at QoS 1 usually has the same one without any record.
 * It also comes round late: libmosquitto keeps a repeated PUBLISH at QoS 2, and delivers it for the ID's next message. */
static uint16_t choose_id(const struct mqtt_session *s, uint64_t place)
{
    uint16_t id = (uint16_t)((place - 1) % UINT16_MAX + 1);
    CHECK(s->sending.flights.count < UINT16_MAX);
    while (map_u64_get(&s->sending.flights, id)) id = (uint16_t)(id % UINT16_MAX + 1);
    return id;
}

static void tell(struct mqtt_session *s, uint8_t op, const struct mqtt_flight *f)
{
    struct command_mqtt command = {.op = op, .packet_id = f->id, .number = f->dseq};
    mqtt_tell(s, &command, op == MQTT_OP_PUBCOMP ? 0 : FLIGHT_TAG | f->id);
}

struct mqtt_flight *mqtt_flight_begin(struct mqtt_session *s, const struct mqtt_consumer *c,
                                      const struct session_delivery *d, uint8_t qos, struct mqtt_flight *reserved)
{
    struct mqtt_flight *f = reserved;
    if (f) {
        map_u64_remove(&s->sending.reserved, f->place);
        f->state = qos == 1 ? MQTT_AWAITS_PUBACK : MQTT_AWAITS_PUBREC;
    } else if (qos == 2 && !d->group && !s->expiry_s) { /* It is in no queue, and no later connection needs its ID. */
        f = add(s, choose_id(s, s->sending.has_low_ids ? 1 : d->place), d->place, MQTT_AWAITS_PUBREC);
    } else if (qos == 2) {
        f = add(s, choose_id(s, s->sending.has_low_ids ? 1 : d->place), d->place, MQTT_RECORDING_ID);
        f->recorded_qos = 2;
    } else {
        uint64_t offset = c->share.size ? SHARED_ID_OFFSET : 0;
        f = add(s, choose_id(s, d->place + offset), d->place, MQTT_AWAITS_PUBACK);
    }
    f->is_shared = c->share.size > 0;
    f->dseq = d->dseq;
    f->tag = ++s->sending.last_tag;
    unacked_push(&s->deliveries.unacked,
                 (struct unacked_entry){.tag = f->tag, .dseq = d->dseq, .group = d->group, .counts = c->counts});
    if (f->state == MQTT_RECORDING_ID) tell(s, MQTT_OP_SENDING, f);
    return f;
}

void mqtt_flights_record(struct mqtt_session *s)
{
    struct mqtt_flight *f;
    if (!s->expiry_s) return;
    for (size_t at = 0; s->channel && (f = map_u64_next(&s->sending.flights, &at, NULL));) {
        if (f->recorded_qos || f->is_shared || !f->dseq || f->copy) continue;
        struct command_mqtt command = {MQTT_OP_SENDING, MQTT_AT_QOS_1, f->id, .number = f->dseq};
        f->recorded_qos = 1;
        mqtt_tell(s, &command, 0);
    }
}

/* Takes a message at QoS 2 out of its queue. PUBREL follows when that is committed. */
static void mqtt_flight_release(struct mqtt_session *s, struct mqtt_flight *f)
{
    CHECK(f->state == MQTT_AWAITS_PUBREC);
    f->state = MQTT_RECORDING_PUBREC;
    unacked_take(&s->deliveries.unacked, unacked_find(&s->deliveries.unacked, f->tag));
    if (f->recorded_qos) tell(s, MQTT_OP_PUBREC, f);
    else mqtt_flight_confirm(s, FLIGHT_TAG | f->id, true);
}

void mqtt_flights_release_copies(struct mqtt_session *s)
{
    struct mqtt_flight *f;
    for (size_t at = 0; s->sending.reserved.count && (f = map_u64_next(&s->sending.flights, &at, NULL));) {
        if (f->state != MQTT_RESERVED || !(f->place & MQTT_PLACE_OF_COPY)) continue;
        map_u64_remove(&s->sending.reserved, f->place);
        s->sending.inherited++;
        f->dseq = f->place;
        f->state = MQTT_RECORDING_PUBREC;
        tell(s, MQTT_OP_PUBREC, f);
    }
}

bool mqtt_flight_confirm(struct mqtt_session *s, uint64_t tag, bool ok)
{
    if (!(tag & FLIGHT_TAG)) return false;
    struct mqtt_flight *f = map_u64_get(&s->sending.flights, tag & ~FLIGHT_TAG);
    CHECK(f);
    if (!ok) mqtt_fail_soon(s, MQTT_ERROR, "a message at QoS 2 has returned to its queue");
    if (s->ending_text) return true;
    if (f->state == MQTT_RECORDING_ID) {
        f->state = MQTT_AWAITS_PUBREC;
        mqtt_open_gate(s);
    } else {
        CHECK(f->state == MQTT_RECORDING_PUBREC);
        f->state = MQTT_AWAITS_PUBCOMP;
        mqtt_send_ack(s, MQTT_PUBREL, f->id, MQTT_SUCCESS);
    }
    return true;
}

void mqtt_flights_free(struct mqtt_session *s, bool all)
{
    struct mqtt_sending *out = &s->sending;
    struct mqtt_flight *f;
    uint64_t id;
    if (all) deliveries_close(&s->deliveries);
    else deliveries_trim(&s->deliveries);
    if (all || !out->reserved.count) map_u64_close(&out->reserved);
    if (!all && out->flights.count) return;
    for (size_t at = 0; (f = map_u64_next(&out->flights, &at, &id));) mem_free(f);
    map_u64_close(&out->flights);
}

/* --- The client's packets --- */

static void end(struct mqtt_session *s, struct mqtt_flight *f)
{
    if (f->recorded_qos) tell(s, MQTT_OP_PUBCOMP, f);
    s->sending.inherited -= !f->tag;
    mem_free(map_u64_remove(&s->sending.flights, f->id));
}

static void acknowledge(struct mqtt_session *s, struct mqtt_flight *f, uint8_t reason)
{
    struct unacked_entry *e = unacked_find(&s->deliveries.unacked, f->tag);
    bool is_accepted = reason < MQTT_ERROR;
    if (f->copy) mqtt_copy_acknowledged(s, f);
    if (is_accepted && f->state == MQTT_AWAITS_PUBREC) {
        deliveries_count_ack(&s->deliveries, e);
        mqtt_flight_release(s, f);
        return;
    }
    deliveries_finish(&s->deliveries, e, is_accepted ? SETTLE_ACK : SETTLE_REJECT);
    /* The message leaves the queue before the record forgets its ID. */
    if (!is_accepted || f->recorded_qos) mqtt_flush_settlements(s);
    end(s, f);
}

void mqtt_flight_drop(struct mqtt_session *s, struct mqtt_flight *f)
{
    acknowledge(s, f, MQTT_SUCCESS);
}

/* A packet that fits no message in this state is a repeat, or is left over from an earlier connection. */
enum mqtt_progress mqtt_on_ack(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct mqtt_flight *f = map_u64_get(&s->sending.flights, p->id);
    if (p->type == MQTT_PUBREC && p->reason < MQTT_ERROR && (!f || f->state == MQTT_AWAITS_PUBCOMP))
        mqtt_send_ack(s, MQTT_PUBREL, p->id, f || s->is_resumed ? MQTT_SUCCESS : MQTT_ID_NOT_FOUND);
    if (!f) return MQTT_DONE;
    bool is_qos_1 = f->state == MQTT_AWAITS_PUBACK;
    if (f->state != MQTT_RESERVED && is_qos_1 != (p->type == MQTT_PUBACK))
        return mqtt_fail(s, MQTT_PROTOCOL_ERROR, "the acknowledgement of packet %u does not fit its QoS", p->id);
    if (is_qos_1 || (p->type == MQTT_PUBREC && f->state == MQTT_AWAITS_PUBREC)) acknowledge(s, f, p->reason);
    else if (p->type == MQTT_PUBCOMP && f->state == MQTT_AWAITS_PUBCOMP) end(s, f);
    return MQTT_DONE;
}
