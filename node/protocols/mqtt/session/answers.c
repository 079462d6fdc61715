/* PUBACK, PUBREC and PUBCOMP, which leave in the order of the client's packets (section 4.6). */
#include "node/protocols/mqtt/session/session_internal.h"

void mqtt_expect_answer(struct mqtt_session *s, struct mqtt_answer answer)
{
    struct mqtt_inbound *in = &s->inbound;
    buf_put(&in->answers.bytes, &answer, sizeof answer);
    if (!in->check_at_ms) in->check_at_ms = s->conn.now_ms + s->principal.settings->publish_timeout_ms;
}

void mqtt_answer_in_turn(struct mqtt_session *s, struct mqtt_answer answer)
{
    struct confirms *confirms = &s->publisher.confirms;
    mqtt_expect_answer(s, answer);
    confirms_expect(confirms, confirms_add(confirms, s->conn.now_ms, 0, 0, false), 0);
}

static struct mqtt_answer *answer_for(const struct mqtt_inbound *in, uint64_t tag)
{
    size_t at = in->answers.taken + (tag - in->last_tag - 1) * sizeof(struct mqtt_answer);
    CHECK(at < in->answers.bytes.size);
    return (struct mqtt_answer *)(void *)(in->answers.bytes.data + at);
}

static void send_answer(struct mqtt_session *s, struct mqtt_answer answer)
{
    if (!answer.type) return;
    if (answer.reason == MQTT_ERROR) {
        /* The group tells of a takeover before it refuses anything for that reason. */
        if (s->ending_text) mqtt_fail(s, s->ending_reason, "%s", s->ending_text);
        else mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "too many messages at QoS 2 are waiting for full queues");
    } else if (answer.reason == MQTT_QUOTA_EXCEEDED && s->version != MQTT_5) {
        /* MQTT 3 cannot refuse a message, but its clients repeat an unacknowledged one after they have reconnected. */
        mqtt_fail(s, answer.reason, "a message was refused because a queue or the retained store is full");
    } else {
        mqtt_send_ack(s, answer.type, answer.id, answer.reason);
        s->inbound.confirmed += answer.type != MQTT_PUBCOMP && answer.reason < MQTT_ERROR;
    }
}

void mqtt_flush_answers(struct mqtt_session *s)
{
    struct mqtt_inbound *in = &s->inbound;
    struct confirm confirm;
    if (s->conn.phase != CONN_RUNNING) return;
    while (confirms_next(&s->publisher.confirms, &confirm)) {
        struct mqtt_answer *answer = answer_for(in, confirm.tag);
        struct session_exchange_counts *counts = counts_exchange(&s->counts, confirm.exchange);
        if (confirm.outcome == CONFIRM_TIMED_OUT) {
            mqtt_fail(s, MQTT_UNAVAILABLE, "a publish timed out; unacknowledged messages may still arrive");
            return;
        }
        /* A refusal at QoS 2 ends the connection, whose packet IDs are no longer those of the record. */
        if (confirm.outcome == CONFIRM_REFUSED && answer->needs_delayed) answer->reason = MQTT_IMPLEMENTATION_ERROR;
        else if (confirm.outcome == CONFIRM_REFUSED)
            answer->reason = answer->type == MQTT_PUBACK ? MQTT_QUOTA_EXCEEDED : MQTT_ERROR;
        else if (counts && answer->type) counts->confirmed++;
    }
    while (in->last_tag + 1 < s->publisher.confirms.first && s->conn.phase == CONN_RUNNING) {
        send_answer(s, *answer_for(in, in->last_tag + 1));
        in->answers.taken += sizeof(struct mqtt_answer);
        in->last_tag++;
    }
    fifo_compact(&in->answers);
}

void mqtt_check_publishes(struct mqtt_session *s)
{
    struct refusal refusal;
    uint64_t interval_ms = 1 + s->principal.settings->publish_timeout_ms / CONFIRMS_CHECKS;
    if (publish_check_timeouts(&s->publisher, s->conn.now_ms, &refusal) != RULE_DONE) mqtt_refuse(s, &refusal);
    mqtt_flush_answers(s);
    s->inbound.check_at_ms = confirms_outstanding(&s->publisher.confirms) ? s->conn.now_ms + interval_ms : 0;
}

void mqtt_reset_publisher(struct mqtt_session *s)
{
    if (fifo_rest(&s->inbound.answers).size) return;
    publisher_close(&s->publisher);
    publisher_init(&s->publisher, &s->principal, s->channel, MQTT_CHANNEL, &s->stats, &s->counts);
    confirms_enable(&s->publisher.confirms);
    s->inbound.last_tag = s->inbound.check_at_ms = 0;
}
