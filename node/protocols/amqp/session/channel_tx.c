/* The class tx, on top of node/protocols/common/transaction.h. As in RabbitMQ, a message is checked and routed when it
 * arrives. A failed commit closes the channel, which requeues its deliveries. */
#include <stdlib.h>

#include "base/mem.h"
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/protocols/common/transaction_quota.h"
#include "router/vhost_quota.h"

void channel_tx_select(struct channel *ch)
{
    if (ch->publisher.confirms.enabled) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "cannot switch from confirm to tx mode");
        return;
    }
    if (!ch->tx.open) {
        ch->tx.open = mem_alloc(sizeof *ch->tx.open);
        transaction_init(ch->tx.open, &ch->publisher, &ch->tx.bytes);
    }
    channel_send_empty(ch, AMQP_TX_SELECT_OK);
}

bool channel_tx_fits(struct channel *ch)
{
    if (!ch->tx.is_too_large) return true;
    if (ch->tx.open->lacks_memory) channel_fail(ch, AMQP_PRECONDITION_FAILED, TRANSACTION_NO_MEMORY);
    else
        channel_fail(ch, AMQP_PRECONDITION_FAILED,
                     "transaction too large: at most %d bytes can be published before tx.commit",
                     TRANSACTION_BYTES_MAX);
    return false;
}

void channel_tx_publish(struct channel *ch, const struct outgoing *m)
{
    struct outgoing_copy *copy = transaction_add_message(ch->tx.open, publish_copy(m, NULL));
    ch->tx.is_too_large = !copy;
    if (!channel_tx_fits(ch)) return;
    publish_copy(m, copy);
    transaction_count_message(ch->tx.open, m);
}

static bool removes(uint8_t outcome)
{
    return outcome == SETTLE_ACK || outcome == SETTLE_REJECT;
}

static void fail_if_timed_out(struct channel *ch, const struct unacked_entry *held)
{
    if (held->timed_out && removes(held->outcome))
        transaction_fail(ch->tx.open, "a delivery exceeded the consumer timeout");
}

void channel_tx_settle(struct channel *ch, const struct unacked_entry *e, uint8_t outcome)
{
    struct unacked_entry held = *e;
    held.outcome = outcome;
    ch->tx.is_too_large |=
        !transaction_add_settlement(ch->tx.open, slice_of(&held, sizeof held), removes(outcome), e->consumer);
    fail_if_timed_out(ch, &held);
}

void channel_tx_consumer_timed_out(struct channel *ch, uint32_t consumer)
{
    UNACKED_FOR(&ch->deliveries.unacked, e, 0, UINT64_MAX) e->timed_out |= e->consumer == consumer;
    if (!ch->tx.open) return;
    struct unacked_entry *held = (void *)ch->tx.open->settlements.data;
    for (size_t i = 0; i < ch->tx.open->settlement_count; i++) held[i].timed_out |= held[i].consumer == consumer;
    transaction_consumer_timed_out(ch->tx.open, consumer);
}

static void mark_get(struct unacked_entry *e, uint32_t group, uint64_t last_dseq)
{
    e->timed_out |= !e->consumer && e->group == group && e->dseq <= last_dseq;
}

void channel_tx_gets_timed_out(struct channel *ch, uint32_t group, uint64_t last_dseq)
{
    UNACKED_FOR(&ch->deliveries.unacked, e, 0, UINT64_MAX) mark_get(e, group, last_dseq);
    if (!ch->tx.open) return;
    struct unacked_entry *held = (void *)ch->tx.open->settlements.data;
    for (size_t i = 0; i < ch->tx.open->settlement_count; i++) {
        mark_get(&held[i], group, last_dseq);
        fail_if_timed_out(ch, &held[i]);
    }
}

static bool is_selected(struct channel *ch)
{
    if (!ch->tx.open) channel_fail(ch, AMQP_PRECONDITION_FAILED, "channel is not transactional");
    return ch->tx.open != NULL;
}

void channel_tx_rollback(struct channel *ch)
{
    struct transaction *t = ch->tx.open;
    if (!is_selected(ch)) return;
    unacked_restore(&ch->deliveries.unacked, (void *)t->settlements.data, t->settlement_count);
    transaction_close(t);
    channel_send_empty(ch, AMQP_TX_ROLLBACK_OK);
}

bool channel_tx_may_commit(struct channel *ch)
{
    const char *alarm = ch->session->conn.alarm;
    if (!ch->tx.open || transaction_admit_commit(ch->tx.open, alarm)) return true;
    if (vhost_quota_is_far_above(alarm)) session_blocked(ch->session);
    return false;
}

void channel_tx_commit(struct channel *ch)
{
    if (!is_selected(ch)) return;
    channel_question_open(ch, QUESTION_TX_COMMIT, slice_of(NULL, 0), false);
    channel_tx_continue(ch);
}

static void publish(struct channel *ch, struct transaction *t)
{
    struct outgoing_copy *copy = (void *)transaction_next_message(t, NULL)->bytes;
    publish_forget_deleted_queues(&ch->publisher, &copy->route);
    if (transaction_admit_message(t, &copy->message)) channel_publish_send(ch, &copy->message);
    transaction_drop_message(t);
}

/* Neighbours with the same outcome are sorted, because RabbitMQ dead-letters them in the order of their delivery. */
static void sort_settlements(struct unacked_entry *held, size_t count)
{
    for (size_t first = 0, end = 0; first < count; first = end) {
        while (end < count && held[end].outcome == held[first].outcome) end++;
        qsort(&held[first], end - first, sizeof *held, unacked_compare_tags);
    }
}

static void settle(struct channel *ch, struct unacked_entry *held, size_t count)
{
    sort_settlements(held, count);
    log_places_store(ch); /* A reader's starting offset is no part of the transaction. */
    transaction_hold_settlements(ch->tx.open, &ch->deliveries, true);
    for (size_t i = 0; i < count; i++) channel_acks_apply(ch, &held[i], held[i].outcome);
    deliveries_flush(&ch->deliveries);
    log_places_store(ch);
    transaction_hold_settlements(ch->tx.open, &ch->deliveries, false);
}

void channel_tx_continue(struct channel *ch)
{
    struct amqp_session *s = ch->session;
    struct transaction *t = ch->tx.open;
    enum transaction_step step;
    if (ch->question.kind != QUESTION_TX_COMMIT) return;
    while ((step = transaction_commit(t, s->conn.now_ms)) < TRANSACTION_WAIT) {
        if (step == TRANSACTION_PUBLISH) publish(ch, t);
        else settle(ch, (void *)t->settlements.data, t->settlement_count);
    }
    if (step == TRANSACTION_WAIT) {
        if (!s->publish_check_ms) s->publish_check_ms = s->conn.now_ms + s->settings->publish_timeout_ms;
        return;
    }
    channel_question_close(&ch->question);
    if (s->stalled_channel == ch->number || !s->stalled_channel) s->conn.stalled = false;
    s->class_id = AMQP_CLASS_TX;
    s->method_id = (uint16_t)AMQP_TX_COMMIT;
    if (step == TRANSACTION_FAILED) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "%s", t->is_refused ? "partial tx completion" : t->failure);
        return;
    }
    transaction_close(t);
    channel_send_empty(ch, AMQP_TX_COMMIT_OK);
    channel_held_show(ch);
}
