/* Maps basic.ack, nack, reject and recover onto the channel's deliveries. */
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/protocols/rules/link_claim.h"

enum { REPLY_SUCCESS = 200 };

void channel_settle_add(struct channel *ch, uint32_t group, uint64_t dseq, uint8_t outcome)
{
    if (group) deliveries_settle(&ch->deliveries, group, dseq, outcome);
    else channel_log_settled(ch, dseq, outcome);
    if (!ch->dirty) session_mark_dirty(ch);
}

void channel_acks_apply(struct channel *ch, const struct unacked_entry *e, uint8_t outcome)
{
    ch->counted -= e->consumer != 0;
    if (outcome == SETTLE_ACK) deliveries_count_ack(&ch->deliveries, e);
    channel_settle_add(ch, e->group, e->dseq, outcome);
}

void channel_acks_settle(struct channel *ch, uint64_t tag, bool multiple, uint8_t outcome)
{
    struct unacked *u = &ch->deliveries.unacked;
    uint64_t last = tag ? tag : UINT64_MAX;
    if (!unacked_find(u, tag) && (tag ? tag > ch->forgotten_tag : !multiple)) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "unknown delivery tag %llu", (unsigned long long)tag);
        return;
    }
    UNACKED_FOR(u, e, multiple ? 0 : tag, last) {
        unacked_take(u, e);
        if (ch->tx.open) channel_tx_settle(ch, e, outcome);
        else channel_acks_apply(ch, e, outcome);
    }
    if (channel_tx_fits(ch)) channel_held_show(ch);
}

void channel_acks_park(struct channel *ch, const struct amqp_basic_park *park)
{
    const struct amqp_session *s = ch->session;
    struct unacked_entry *e = unacked_find(&ch->deliveries.unacked, park->delivery_tag);
    if (!s->offers_links || !link_claim_may_park(&s->principal)) {
        channel_fail(ch, AMQP_COMMAND_INVALID, "unimplemented method");
        return;
    }
    if (!e || !e->group || ch->tx.open) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "cannot park the delivery with the tag %llu",
                     (unsigned long long)park->delivery_tag);
        return;
    }
    unacked_take(&ch->deliveries.unacked, e);
    ch->counted -= e->consumer != 0;
    link_claim_park(&s->principal, ch->backend, e->group, e->dseq, park->unroutable, park->destination);
    channel_held_show(ch);
}

static void requeue(struct channel *ch, struct unacked_entry *e)
{
    unacked_take(&ch->deliveries.unacked, e);
    channel_acks_apply(ch, e, SETTLE_REQUEUE);
}

/* This takes effect at once, even in a transaction, and leaves that transaction's settlements alone. */
void channel_acks_requeue_all(struct channel *ch)
{
    UNACKED_FOR(&ch->deliveries.unacked, e, 0, UINT64_MAX) requeue(ch, e);
    deliveries_flush(&ch->deliveries);
    channel_held_show(ch);
}

/* Some libraries close with the code 0. */
void channel_acks_leave(struct channel *ch, uint16_t code)
{
    if (ch->state == CHANNEL_OPEN && code <= REPLY_SUCCESS) deliveries_leave(&ch->deliveries, CLOSE_FAILS_OLDEST);
}

void session_acks_leave(struct amqp_session *s, uint16_t code)
{
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) channel_acks_leave(ch, code);
}

/* The lower half of a stream delivery's number is its consumer. */
static bool is_abandoned(struct channel *ch, const struct unacked_entry *e)
{
    return !e->group && !channel_consumer_by_id(ch, (uint32_t)e->dseq);
}

void channel_acks_forget_abandoned(struct channel *ch)
{
    struct unacked *u = &ch->deliveries.unacked;
    size_t count = 0;
    if (u->live <= DELIVERIES_UNBOUNDED_MAX) return;
    UNACKED_FOR(u, e, 0, UINT64_MAX) count += is_abandoned(ch, e);
    if (count <= DELIVERIES_UNBOUNDED_MAX) return;
    UNACKED_FOR(u, e, 0, UINT64_MAX) {
        if (!is_abandoned(ch, e)) continue;
        if (e->tag > ch->forgotten_tag) ch->forgotten_tag = e->tag;
        requeue(ch, e); /* A stored offset must stay before it. */
    }
}
