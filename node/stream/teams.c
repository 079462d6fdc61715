/* Teams (single active consumers): of the readers with one name one is active, and the log's group says who. The client is
 * told by ConsumerUpdate, and says where it goes on, or that it has stopped. */
#include "node/stream/session_internal.h"

void stream_join(struct stream_session *s, const struct stream_frame *f, struct slice name)
{
    struct stream_subscription *u = s->subscriptions[f->id];
    struct command_join member = {.queue = u->from.queue, .reader = stream_reader_id(f->id), .name = name};
    struct slice super;
    if (stream_pair_find(&f->properties, "super-stream", &super))
        member.place = stream_partition_place(s, super, f->stream);
    u->turn = TURN_JOINING;
    s->backend->join(s->backend->self, s->channel, u->from.group, &member);
}

static void ask_client(struct stream_session *s, unsigned id, bool active)
{
    struct stream_subscription *u = s->subscriptions[id];
    u->turn = active ? TURN_STARTING : TURN_STOPPING;
    u->update = ++s->updates;
    u->update_until_ms = s->now_ms + STREAM_UPDATE_TIMEOUT_MS;
    if (u->update_until_ms < s->update_until_ms) s->update_until_ms = u->update_until_ms;
    stream_send(s, &(struct stream_frame){
                       .key = STREAM_CONSUMER_UPDATE, .correlation = u->update, .id = (uint8_t)id, .active = active});
}

/* The group may say the same again after a change of its leader, and before it has heard that the reader stopped. */
void stream_activate(struct stream_session *s, uint32_t reader, bool active)
{
    struct stream_subscription *u = reader && reader <= STREAM_IDS ? s->subscriptions[reader - 1] : NULL;
    if (!u || s->phase != STREAM_RUNNING) return;
    if (active && u->turn == TURN_WAITING) {
        ask_client(s, reader - 1, true);
    } else if (!active && (u->turn == TURN_STARTING || u->turn == TURN_ACTIVE)) {
        stream_unread(s, (uint8_t)(reader - 1));
        ask_client(s, reader - 1, false);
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
        s->backend->part(s->backend->self, s->channel, u->from.group, stream_reader_id(id), true);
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
    if (reply->code || reply->reply_code || !u || u->turn != TURN_ACTIVE) return; /* its log went, or its turn */
    stream_placed(u, reply);
    stream_deliver_all(s);
}

void stream_look_at_updates(struct stream_session *s)
{
    uint64_t next = UINT64_MAX;
    for (unsigned i = 0; i < STREAM_IDS; i++) {
        const struct stream_subscription *u = s->subscriptions[i];
        if (u && u->update && u->update_until_ms < next) next = u->update_until_ms;
    }
    s->update_until_ms = next;
    if (next <= s->now_ms) stream_drop(s, "the client did not reply to a consumer update in time");
}
