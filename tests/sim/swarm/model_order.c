/* Finds messages that a move has reordered.
 *
 * Two messages are compared only if nothing else can have changed their order: one connection published both to the
 * same queue, one move took both, and one subscription received both as their first delivery. */
#include "tests/sim/swarm/model.h"

/* Returns the only move that can have brought the message to the queue of its first delivery, or NULL. */
static const struct event *only_move(const struct history *h, const struct delivery *d)
{
    const struct message *m = d->message;
    const struct event *move = NULL;
    if (m->exchange > X_DIRECT || m->half.intent != NOT_HALF || m->attempts > 1) return NULL;
    if (d->queue == m->key || d->has_died || d->redelivered) return NULL;
    for (unsigned queue = 0; queue < h->plan->queue_count; queue++) {
        if (history_has(h, EVENT_REPLAY, queue, m->sent_ms, d->at_ms)) return NULL;
        FOR_EVENTS (e, h, EVENT_MOVE, queue, m->sent_ms, d->at_ms) {
            if (queue != m->key && queue != d->queue && e->object != d->queue) continue;
            if (move) return NULL;
            move = e;
        }
    }
    return move;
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
    return a->subscription == b->subscription && first->connection == second->connection && first->key == second->key &&
           first->priority == second->priority && first->group == second->group && h->plan->queues[a->queue].consumers < 2;
}

bool model_check_order(const struct history *h, struct finding *finding)
{
    enum { RECENT = 64 }; /* each moved message is compared with so many earlier ones */
    struct {
        const struct delivery *delivery;
        const struct event *move;
    } recent[RECENT] = {0};
    size_t count = 0;
    for (size_t i = 0; i < h->message_count; i++) {
        const struct delivery *d = first_delivery(h->messages[i]);
        const struct event *move = d ? only_move(h, d) : NULL;
        if (!move) continue;
        for (size_t r = 0; r < RECENT; r++) {
            const struct delivery *before = recent[r].delivery;
            if (recent[r].move != move || !are_comparable(h, before, d) || before->sequence < d->sequence) continue;
            finding->other = before->message;
            return model_report(finding, d->message, "message %u overtook message %u in the move from %s to %s", d->message->id,
                                before->message->id, plan_queue_name(move->subject), plan_queue_name(move->object));
        }
        recent[count % RECENT].delivery = d;
        recent[count++ % RECENT].move = move;
    }
    return true;
}
