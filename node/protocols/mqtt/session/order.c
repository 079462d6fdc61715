/* Messages on one path keep their order, so they are pipelined. Before the path changes, the groups on the old one are
 * asked until they have forwarded all. If that happens too often or takes too long, messages stay on the old path. */
#include "node/protocols/mqtt/session/session_internal.h"

enum {
    MIXING_CHANGES = 8,   /* A publisher that changes its kind of message so many times is mixing, ... */
    MIXING_GAP_MS = 1000, /* ... as long as each change comes within this time ... */
    MIXING_RUN = 1024,    /* ... and within so many messages. */
    DETOUR_MS = 1000,     /* A group that is stuck is asked again after this time. */
};

struct mqtt_stamp mqtt_stamp_of(const struct mqtt_session *s)
{
    if (!s->generation) return (struct mqtt_stamp){0};
    return (struct mqtt_stamp){s->inbound.order.client, s->generation};
}

void mqtt_order_begin(struct mqtt_session *s, uint64_t connected_flags)
{
    struct mqtt_order *o = &s->inbound.order;
    o->client = mqtt_client_key(s->vhost_id, s->principal.client_id);
    if (connected_flags & MQTT_CONNECTED_UNDRAINED) o->path = MQTT_VIA_RETAINED;
    if (connected_flags & MQTT_CONNECTED_PENDING) o->path = MQTT_VIA_BOTH | MQTT_VIA_UNKNOWN;
}

bool mqtt_order_is_drained(const struct mqtt_session *s)
{
    return s->inbound.order.path == MQTT_DIRECT && s->generation;
}

/* --- Publishers that mix kinds of messages --- */

static bool has_changed_lately(const struct mqtt_session *s)
{
    return s->inbound.order.run < MIXING_RUN && s->conn.now_ms < s->inbound.order.changed_ms + MIXING_GAP_MS;
}

bool mqtt_order_is_mixing(const struct mqtt_session *s)
{
    return s->inbound.order.changes == MIXING_CHANGES && has_changed_lately(s) && s->generation;
}

uint8_t mqtt_order_plain_path(const struct mqtt_session *s)
{
    uint8_t path = s->inbound.order.path;
    return path < MQTT_VIA_BOTH && mqtt_order_is_mixing(s) ? path : MQTT_DIRECT;
}

void mqtt_order_note_sent(struct mqtt_session *s, uint8_t usual)
{
    struct mqtt_order *o = &s->inbound.order;
    o->run += o->run < MIXING_RUN;
    if (usual == o->usual) return;
    if (!has_changed_lately(s)) o->changes = 0;
    o->changes += o->changes < MIXING_CHANGES;
    o->changed_ms = s->conn.now_ms;
    o->usual = usual;
    o->run = 0;
}

/* --- Changes of the path --- */

static uint8_t apply_detour(const struct mqtt_session *s, uint8_t wanted)
{
    const struct mqtt_order *o = &s->inbound.order;
    if (s->conn.now_ms >= o->detour_ends_ms) return wanted;
    return o->path == MQTT_VIA_SESSION ? o->path : wanted | MQTT_VIA_RETAINED;
}

/* Takes the reply to MQTT_OP_PENDING. Returns false if the group is to be asked again, or if the connection has ended. */
static bool take_reply(struct mqtt_session *s)
{
    struct mqtt_order *o = &s->inbound.order;
    const struct backend_reply *reply = &s->request.reply;
    uint8_t asked = o->path & MQTT_VIA_SESSION ? MQTT_VIA_SESSION : MQTT_VIA_RETAINED;
    bool pending = reply->result.mqtt_backlog.count, relayed = reply->result.mqtt_backlog.ways & MQTT_BACKLOG_RELAYED;
    s->request.asked_pending = false;
    if (reply->code == REPLY_EXCLUSIVE) {
        mqtt_fail(s, MQTT_TAKEN_OVER, "another connection uses the client ID");
        return false;
    }
    if ((relayed || (pending && !(o->stuck & asked))) && mqtt_retry_later(s)) return false;
    if (relayed) {
        mqtt_fail(s, MQTT_UNAVAILABLE, "timed out waiting for the Raft group of the retained messages");
        return false;
    }
    mqtt_stop_retrying(s);
    o->stuck = pending ? o->stuck | asked : o->stuck & ~asked;
    if ((reply->result.mqtt_backlog.ways & MQTT_BACKLOG_TO_QUEUES) && s->generation) {
        o->path = asked;
        o->detour_ends_ms = s->conn.now_ms + DETOUR_MS;
    } else {
        o->path &= MQTT_VIA_BOTH & ~asked;
    }
    return true;
}

/* The request also raises the group's fence, so no message of an earlier connection can arrive after the reply. */
static enum mqtt_progress ask_for_pending(struct mqtt_session *s)
{
    struct mqtt_stamp stamp = mqtt_stamp_of(s);
    struct command_mqtt command = {
        .op = MQTT_OP_PENDING, .queue = stamp.client, .number = s->client_hash, .generation = stamp.generation};
    s->request.asked_pending = true;
    return mqtt_ask(s, s->inbound.order.path & MQTT_VIA_SESSION ? s->group : mqtt_retained_group(s), &command);
}

enum mqtt_progress mqtt_await_order(struct mqtt_session *s, uint8_t wanted)
{
    struct mqtt_order *o = &s->inbound.order;
    if (s->request.asked_pending && !take_reply(s)) return MQTT_AGAIN;
    uint8_t path = apply_detour(s, wanted);
    if (o->path == path) return MQTT_DONE;
    if (confirms_outstanding(&s->publisher.confirms)) return MQTT_BLOCKED;
    bool joins_old_path = o->path == MQTT_VIA_RETAINED && path == MQTT_VIA_BOTH;
    if (o->path != MQTT_DIRECT && !joins_old_path) return ask_for_pending(s);
    o->path = path;
    return MQTT_DONE;
}
