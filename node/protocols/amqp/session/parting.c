/* The ends of channels and of the connection: what a close or close-ok promises has happened before it is said.
 *
 * What was published is in its queues, what was unacked is back, and queues that go with their last consumer or their
 * connection are gone on every node that is reachable: clients come back at once, perhaps to another node, and count on it
 * as RabbitMQ lets them (decision 0013). What is not done in time is left to the broker; the client is told then. */
#include "node/protocols/amqp/session/channel_internal.h"

/* --- the connection --- */

void session_leave(struct amqp_session *s, const struct amqp_method *m, uint32_t patience_ms)
{
    uint32_t wait = s->heartbeat_s * UINT32_C(1000);
    if (amqp_method_number(m) != AMQP_CONNECTION_CLOSE_OK)
        s->conn.linger_ms = wait && wait < SESSION_CLOSE_TIMEOUT_MS ? wait : SESSION_CLOSE_TIMEOUT_MS;
    amqp_method_put(&s->conn.last_frame, 0, m);
    conn_leave(&s->conn, patience_ms);
}

/* --- channels --- */

static void say_last_word(struct channel *ch)
{
    struct amqp_session *s = ch->session;
    ch->parting = false;
    if (s->stalled_channel == ch->number) s->conn.stalled = false;
    if (s->conn.phase != CONN_RUNNING) return;
    s->conn.sent_frames++;
    if (ch->last_word.size) {
        buf_put(&s->conn.output, ch->last_word.data, ch->last_word.size);
        buf_close(&ch->last_word);
        return;
    }
    struct amqp_method ok = amqp_method_of(AMQP_CHANNEL_CLOSE_OK);
    uint16_t number = ch->number;
    channel_free(ch);
    amqp_method_put(&s->conn.output, number, &ok);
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
    ch->parting_until_ms = s->conn.now_ms + CONN_LEAVE_TIMEOUT_MS;
    if (!s->parting_until_ms) s->parting_until_ms = ch->parting_until_ms;
}

void session_look_at_partings(struct amqp_session *s)
{
    uint64_t next = UINT64_MAX;
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) {
        if (!ch->parting) continue;
        if (ch->parting_until_ms <= s->conn.now_ms) say_last_word(ch);
        else if (ch->parting_until_ms < next) next = ch->parting_until_ms;
    }
    s->parting_until_ms = next == UINT64_MAX ? 0 : next;
}

void amqp_session_close_progressed(struct session *session, uint16_t number, uint64_t now_ms)
{
    struct channel *ch = session_channel(amqp_of(session), number);
    if (ch && ch->parting) ch->parting_until_ms = now_ms + CONN_LEAVE_TIMEOUT_MS;
    conn_close_progressed(session, number, now_ms);
}

void amqp_session_parted(struct session *session, uint16_t number)
{
    struct amqp_session *s = amqp_of(session);
    struct channel *ch = number ? session_channel(s, number) : NULL;
    if (ch && ch->parting) say_last_word(ch);
    conn_parted(&s->conn.session, number);
}
