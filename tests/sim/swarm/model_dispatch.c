/* Checks what a work queue promises its consumers through failovers: the redelivered flag, the order, and that with
 * prefetch 1 a delivery proves the previous ack (docs/internals/decisions/0036-deliveries-wait-for-acks.md).
 *
 * Only messages that have entered their queue exactly once are judged. */
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/selectors.h"

static bool entered_once(const struct history *h, const struct delivery *d)
{
    const struct message *m = d->message;
    if (m->exchange > X_DIRECT || m->delay_ms != NONE || m->half.intent != NOT_HALF || m->attempts > 1) return false;
    if (d->queue != m->key || d->has_died || d->outcome >= READ) return false;
    for (unsigned queue = 0; queue < h->plan->queue_count; queue++)
        if (history_has(h, EVENT_MOVE, queue, m->sent_ms, d->at_ms) ||
            history_has(h, EVENT_REPLAY, queue, m->sent_ms, d->at_ms))
            return false;
    return true;
}

/* A delivery can reach a client on a frozen node late, so the delivery count says which of two was the repetition. */
static bool check_repetitions(const struct history *h, const struct delivery *d, struct finding *finding)
{
    const struct message *m = d->message;
    for (const struct delivery *other = m->deliveries; other; other = other->next) {
        if (other == d || other->returns < d->returns || !entered_once(h, other)) continue;
        if (other->returns == d->returns && other->is_uncounted && d->redelivered) continue; /* It may be earlier. */
        if (!other->redelivered)
            return model_report(finding, m, "message %u was repeated without the redelivered flag", m->id);
        if (d->is_ack_proven && d->committed_ms)
            return model_report(finding, m, "message %u was repeated after its ack was committed", m->id);
        if (d->is_ack_proven)
            return model_report(
                finding, m, "message %u was repeated after its worker had acked it and received the next one", m->id);
    }
    return true;
}

/* When a consumer receives a message again, its own outcome has been applied. */
static bool check_annotation(const struct history *h, const struct delivery *d, struct finding *finding)
{
    for (const struct delivery *later = d->message->deliveries; d->is_modified && later; later = later->next)
        if (later->subscription == d->subscription && later->sequence > d->sequence && !later->is_annotated &&
            entered_once(h, later))
            return model_report(finding, d->message, "message %u lost the annotation of its consumer", d->message->id);
    return true;
}

/* A message that was on its way to a cancelled consumer returns without the flag, and others can have overtaken it. */
static bool another_consumer_left(const struct history *h, const struct delivery *d)
{
    FOR_EVENTS(e, h, EVENT_SUBSCRIPTION, d->queue, d->message->sent_ms, d->at_ms)
        if (e != d->subscription && e->leaving_ms <= d->at_ms) return true;
    return false;
}

static bool check_order(const struct history *h, const struct delivery *d, struct finding *finding)
{
    const struct delivery *before = model_previous_of_key(h, d);
    if (!before || d->redelivered) return true;
    const struct message *m = d->message, *later = before->message;
    if (later->id <= m->id || later->connection != m->connection || later->priority != m->priority ||
        later->group != m->group)
        return true;
    if (!entered_once(h, before) || another_consumer_left(h, d) || model_may_take_turns(h, d, later)) return true;
    finding->other = later;
    return model_report(finding, m, "message %u overtook message %u in %s", later->id, m->id,
                        plan_queue_name(d->queue));
}

/* Whether `d` shows that its message was waiting while `later` went to the queue's only consumer. */
static bool was_waiting(const struct history *h, const struct delivery *d, const struct delivery *later)
{
    if (d->redelivered || d->in_doubt || later->in_doubt || d->subscription->from_ms <= later->at_ms) return false;
    FOR_EVENTS(e, h, EVENT_SUBSCRIPTION, d->queue, d->message->sent_ms, later->at_ms)
        if (e != later->subscription) return false;
    return d->queue == later->queue && entered_once(h, d) && entered_once(h, later);
}

/* A selector gets nothing that it excludes, and skips nothing that it accepts. */
static bool check_selector(const struct history *h, const struct delivery *d, struct finding *finding)
{
    enum { RECENT = 64 };
    const struct message *m = d->message;
    unsigned selector = d->subscription ? d->subscription->selector : 0;
    if (!selectors_accept(selector, m))
        return model_report(finding, m, "message %u does not match the selector %s", m->id, selectors_text(selector));
    for (uint32_t back = 1; selector && back < m->id && back <= RECENT; back++) {
        const struct message *earlier = history_message(h, m->id - back);
        const struct delivery *only = earlier->deliveries;
        if (earlier->connection != m->connection || earlier->priority != m->priority || earlier->group != m->group)
            continue;
        if (only && !only->next && selectors_accept(selector, earlier) && was_waiting(h, only, d))
            return model_report(finding, earlier, "the selector %s skipped message %u", selectors_text(selector),
                                earlier->id);
    }
    return true;
}

bool model_check_dispatch(const struct history *h, struct finding *finding)
{
    for (size_t i = 0; i < h->message_count; i++)
        for (const struct delivery *d = h->messages[i]->deliveries; d; d = d->next)
            if (!check_selector(h, d, finding)) return false;
    for (size_t i = 0; i < h->message_count; i++)
        for (const struct delivery *d = h->messages[i]->deliveries; d; d = d->next)
            if (entered_once(h, d) && (!check_repetitions(h, d, finding) || !check_order(h, d, finding) ||
                                       !check_annotation(h, d, finding) || !model_check_waiting(h, d, finding)))
                return false;
    return true;
}
