/* Teams (single active consumers): of the readers with one name one is active, and the log's group says who. The client is
 * told by ConsumerUpdate, and says where it goes on, or that it has stopped. */
#include "node/protocols/stream/session_internal.h"

void stream_join(struct stream_session *s, const struct stream_frame *f, struct slice name)
{
    struct stream_subscription *u = s->subscriptions[f->id];
    u->member = (uint32_t)s->teams_left * STREAM_IDS + stream_reader_id(f->id);
    struct command_join member = {.queue = u->from.queue, .reader = u->member, .name = name};
    struct slice super;
    if (stream_pair_find(&f->properties, "super-stream", &super))
        member.place = stream_partition_place(s, super, f->stream);
    u->turn = TURN_JOINING;
    s->backend->join(s->backend->self, s->channel, u->from.group, &member);
}

void stream_leave(struct stream_session *s, const struct stream_subscription *u)
{
    s->teams_left++;
    if (!u->deleted) /* Its group ends with the stream. */
        s->backend->part(s->backend->self, s->channel, u->from.group, u->member, false);
}

static void report_stopped(struct stream_session *s, const struct stream_subscription *u)
{
    s->backend->part(s->backend->self, s->channel, u->from.group, u->member, true);
}

static void ask_client(struct stream_session *s, unsigned id, bool active)
{
    struct stream_subscription *u = s->subscriptions[id];
    u->turn = active ? TURN_STARTING : TURN_STOPPING;
    u->update = ++s->updates;
    u->update_until_ms = s->conn.now_ms + STREAM_UPDATE_TIMEOUT_MS;
    if (u->update_until_ms < s->update_until_ms) s->update_until_ms = u->update_until_ms;
    stream_send(s, &(struct stream_frame){
                       .key = STREAM_CONSUMER_UPDATE, .correlation = u->update, .id = (uint8_t)id, .active = active});
}

/* After a failover, the group repeats only its latest decision, so one may come twice and earlier ones not at all. */
void stream_activate(struct stream_session *s, uint32_t member, bool active)
{
    uint8_t id = (uint8_t)((member - 1) % STREAM_IDS);
    struct stream_subscription *u = s->subscriptions[id];
    if (!u || u->member != member || s->conn.phase != CONN_RUNNING) return;
    u->chosen = active;
    if (u->turn == TURN_WAITING && active) {
        ask_client(s, id, true);
    } else if (u->turn == TURN_WAITING) {
        report_stopped(s, u); /* It may have missed its activation, and the group waits until it has stopped. */
    } else if (!active && (u->turn == TURN_STARTING || u->turn == TURN_ACTIVE)) {
        /* A reader that ends before it has its starting position would leave the question without a reply. */
        if (s->question.key != STREAM_CONSUMER_UPDATE || s->question.id != id) stream_unread(s, id);
        ask_client(s, id, false);
    }
}

static bool find_update(const struct stream_session *s, uint32_t correlation, uint8_t *id)
{
    for (unsigned i = 0; i < STREAM_IDS; i++) {
        const struct stream_subscription *u = s->subscriptions[i];
        if (!u || !u->update || u->update != correlation) continue;
        *id = (uint8_t)i;
        return true;
    }
    return false;
}

/* An answer that is not awaited any more, as the turn went on meanwhile, says nothing. */
bool stream_consumer_update(struct stream_session *s, const struct stream_frame *f)
{
    uint8_t id;
    if (!f->answer || !find_update(s, f->correlation, &id)) return true;
    struct stream_subscription *u = s->subscriptions[id];
    u->update = 0;
    if (u->turn == TURN_STOPPING) {
        u->turn = TURN_WAITING;
        if (u->chosen) ask_client(s, id, true);
        else report_stopped(s, u);
        return true;
    }
    u->turn = TURN_ACTIVE;
    stream_ask(s, f, slice_of(u->from.name, u->from.name_size));
    s->question.id = id;
    stream_read(s, id, f->offset.type == STREAM_OFFSET_NONE ? &u->place : &f->offset);
    return true;
}

void stream_started(struct stream_session *s, const struct stream_question *q, const struct backend_reply *reply)
{
    struct stream_subscription *u = s->subscriptions[q->id];
    if (!u) return;
    if (u->turn != TURN_ACTIVE) {
        stream_unread(s, q->id);
    } else if (stream_reply_is_unknown(reply)) {
        stream_revoke(s, &u->from); /* Otherwise it would stay active without ever receiving a message. */
    } else if (!reply->code && !reply->reply_code) { /* If not, the stream has been deleted. */
        stream_placed(u, reply);
        stream_deliver_all(s);
    }
}

void stream_look_at_updates(struct stream_session *s)
{
    uint64_t next = UINT64_MAX;
    for (unsigned i = 0; i < STREAM_IDS; i++) {
        const struct stream_subscription *u = s->subscriptions[i];
        if (u && u->update && u->update_until_ms < next) next = u->update_until_ms;
    }
    s->update_until_ms = next;
    if (next <= s->conn.now_ms) stream_drop(s, "the client did not reply to a consumer update in time");
}
