/* The ends of channels and of the connection: what a close or close-ok promises has happened before it is said.
 *
 * What was published is in its queues, what was unacked is back, and queues that go with their last consumer or their
 * connection are gone on every node that is reachable: clients come back at once, perhaps to another node, and count on it
 * as RabbitMQ lets them (decision 0013). What is not done in time is left to the broker; the client is told then. */
#include "node/protocols/amqp/session/channel_internal.h"

/* --- the connection --- */

void session_say_last_word(struct amqp_session *s)
{
    buf_put(&s->output, s->last_word.data, s->last_word.size);
    buf_close(&s->last_word);
    s->counters.sent_frames++;
    s->leaving = s->stalled = false;
    if (s->parts_in_peace) {
        session_end(s);
        return;
    }
    uint64_t wait = s->heartbeat_s * UINT64_C(1000);
    s->close_deadline_ms = s->now_ms + (wait && wait < SESSION_CLOSE_TIMEOUT_MS ? wait : SESSION_CLOSE_TIMEOUT_MS);
}

void session_leave_silently(struct amqp_session *s)
{
    session_close_channels(s);
    if (s->left) return;
    s->left = true;
    s->partings += !s->backend->leave(s->backend->self);
}

void session_leave(struct amqp_session *s, const struct amqp_method *m, uint32_t patience_ms)
{
    session_leave_silently(s);
    s->phase = PHASE_CLOSING;
    s->leaving = true;
    s->parts_in_peace = amqp_method_number(m) == AMQP_CONNECTION_CLOSE_OK;
    amqp_method_put(&s->last_word, 0, m);
    s->close_deadline_ms = s->now_ms + patience_ms;
    if (!s->partings) session_say_last_word(s);
}

/* --- channels --- */

static void say_last_word(struct channel *ch)
{
    struct amqp_session *s = ch->session;
    ch->parting = false;
    if (s->stalled_channel == ch->number) s->stalled = false;
    if (s->phase != PHASE_RUNNING) return;
    s->counters.sent_frames++;
    if (ch->last_word.size) {
        buf_put(&s->output, ch->last_word.data, ch->last_word.size);
        buf_close(&ch->last_word);
        return;
    }
    struct amqp_method ok = amqp_method_of(AMQP_CHANNEL_CLOSE_OK);
    uint16_t number = ch->number;
    channel_free(ch);
    amqp_method_put(&s->output, number, &ok);
}

void channel_part(struct channel *ch, const struct amqp_method *m)
{
    struct amqp_session *s = ch->session;
    channel_confirms_flush(ch); /* what is safe is told, though later publishes are lost */
    channel_release(ch);
    if (m) amqp_method_put(&ch->last_word, ch->number, m);
    if (!ch->parting) {
        say_last_word(ch);
        return;
    }
    ch->parting_until_ms = s->now_ms + SESSION_PARTING_TIMEOUT_MS;
    if (!s->parting_until_ms) s->parting_until_ms = ch->parting_until_ms;
}

void session_look_at_partings(struct amqp_session *s)
{
    uint64_t next = UINT64_MAX;
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) {
        if (!ch->parting) continue;
        if (ch->parting_until_ms <= s->now_ms) say_last_word(ch);
        else if (ch->parting_until_ms < next) next = ch->parting_until_ms;
    }
    s->parting_until_ms = next == UINT64_MAX ? 0 : next;
}

void amqp_session_parted(struct amqp_session *s, uint16_t number)
{
    struct channel *ch = number ? session_channel(s, number) : NULL;
    if (s->partings) s->partings--;
    if (ch && ch->parting) say_last_word(ch);
    if (s->leaving && !s->partings) session_say_last_word(s);
}
