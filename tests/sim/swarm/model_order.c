/* Finds messages that a move has reordered.
 *
 * Two messages are compared only if nothing else can have changed their order: one connection published both to the
 * same queue, the same moves took both, and one subscription received both as their first delivery. */
#include "tests/sim/swarm/model.h"

/* Whether only moves from the queue of its publish can have brought the message to its first delivery. Several moves
 * keep the order only if no consumer can have held a message back from the first one, and no filter skipped it. */
static bool came_by_move(const struct history *h, const struct delivery *d)
{
    const struct message *m = d->message;
    unsigned moves = 0;
    if (m->exchange > X_DIRECT || m->delay_ms != NONE || m->half.intent != NOT_HALF || m->attempts > 1) return false;
    /* Messages return to their source if the target is deleted. */
    if (history_has(h, EVENT_QUEUE_MISSING, d->queue, m->sent_ms, d->at_ms)) return false;
    if (d->queue == m->key || d->has_died || d->redelivered || d->in_doubt) return false;
    for (unsigned queue = 0; queue < h->plan->queue_count; queue++) {
        if (history_has(h, EVENT_REPLAY, queue, m->sent_ms, d->at_ms)) return false;
        FOR_EVENTS(e, h, EVENT_MOVE, queue, m->sent_ms, d->at_ms) {
            if (e->only_id == m->id) return false;
            if (e->only_id) continue;
            if (queue != m->key && queue != d->queue && e->object != d->queue) continue;
            if (queue != m->key || e->object != d->queue) return false;
            moves++;
        }
    }
    return moves == 1 || !h->plan->queues[m->key].consumers;
}

static const struct delivery *first_delivery(const struct message *m)
{
    const struct delivery *d = m->deliveries;
    while (d && d->next) d = d->next;
    return d;
}

static bool are_comparable(const struct history *h, const struct delivery *a, const struct delivery *b)
{
    const struct message *first = a->message, *second = b->message;
    if (a->subscription != b->subscription || h->plan->queues[a->queue].consumers > 1) return false;
    if (first->connection != second->connection || first->key != second->key) return false;
    /* If the source was deleted and declared again between the publishes, they were in different queues. */
    if (history_has(h, EVENT_QUEUE_MISSING, first->key, first->sent_ms, second->sent_ms)) return false;
    if (model_may_take_turns(h, a, second)) return false;
    return first->priority == second->priority && first->group == second->group && first->id % 2 == second->id % 2;
}

bool model_check_order(const struct history *h, struct finding *finding)
{
    enum { RECENT = 64 }; /* each moved message is compared with so many earlier ones */
    const struct delivery *recent[RECENT] = {0};
    size_t count = 0;
    for (size_t i = 0; i < h->message_count; i++) {
        const struct delivery *d = first_delivery(h->messages[i]);
        if (!d || !came_by_move(h, d)) continue;
        for (size_t r = 0; r < RECENT && recent[r]; r++) {
            if (recent[r]->sequence < d->sequence || !are_comparable(h, recent[r], d)) continue;
            finding->other = recent[r]->message;
            return model_report(finding, d->message, "message %u overtook message %u in a move from %s to %s",
                                d->message->id, finding->other->id, plan_queue_name(d->message->key),
                                plan_queue_name(d->queue));
        }
        recent[count++ % RECENT] = d;
    }
    return true;
}
