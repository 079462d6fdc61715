/* Publisher confirms on the wire. The confirms of a turn leave as one basic.ack with `multiple` where the order allows. */
#include "node/protocols/amqp/session/channel_internal.h"

static void send_confirm(struct channel *ch, uint64_t tag, bool stored, bool multiple)
{
    struct amqp_session *s = ch->session;
    uint64_t number = tag - ch->publisher.confirms.base;
    if (stored) amqp_ack_put(&s->conn.output, ch->number, number, multiple);
    else amqp_nack_put(&s->conn.output, ch->number, number, multiple);
    s->conn.sent_frames++;
}

void channel_confirms_flush(struct channel *ch)
{
    struct confirm confirm;
    uint64_t last = 0, count = 0; /* The run of acks that has not been sent yet. */
    while (publish_next_confirm(&ch->publisher, &confirm)) {
        bool stored = confirm.outcome == CONFIRM_STORED;
        if (stored && confirm.in_order) {
            last = confirm.tag;
            count++;
            continue;
        }
        /* An ack with `multiple` covers every lower tag, so the run has to end before this confirm. */
        if (count) send_confirm(ch, last, true, count > 1);
        count = 0;
        send_confirm(ch, confirm.tag, stored, false);
    }
    if (count) send_confirm(ch, last, true, count > 1);
}

void amqp_session_confirm(struct session *session, uint16_t number, uint64_t tag, bool ok)
{
    struct channel *ch = session_channel(amqp_of(session), number);
    if (ch && ch->state == CHANNEL_OPEN && confirms_reply(&ch->publisher.confirms, tag, ok)) session_mark_dirty(ch);
}

void session_check_publishes(struct amqp_session *s)
{
    struct refusal refusal;
    struct channel *ch;
    bool outstanding = false;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) {
        if (ch->state != CHANNEL_OPEN || !confirms_outstanding(&ch->publisher.confirms)) continue;
        if (publish_check_timeouts(&ch->publisher, s->conn.now_ms, &refusal) != RULE_DONE) {
            s->class_id = AMQP_CLASS_BASIC;
            s->method_id = (uint16_t)AMQP_BASIC_PUBLISH;
            channel_refuse(ch, &refusal);
            return;
        }
        session_mark_dirty(ch);
        outstanding = true;
    }
    s->publish_check_ms = outstanding ? s->conn.now_ms + 1 + s->settings->publish_timeout_ms / CONFIRMS_CHECKS : 0;
}
