/* Finds dead letters that have overtaken one another.
 *
 * Two messages are compared only if nothing else can have changed their order: one subscription rejected both, nothing but
 * that rejection brought them to another queue, and its only subscription received both there for the first time. */
#include "tests/sim/swarm/model.h"

struct dead_letter {
    const struct delivery *rejection, *arrival;
};

/* Returns NULL unless the message was rejected exactly once. */
static const struct delivery *only_rejection(const struct message *m)
{
    const struct delivery *found = NULL;
    for (const struct delivery *d = m->deliveries; d; d = d->next) {
        if (d->in_doubt || (found && d->outcome == REJECTED)) return NULL;
        if (d->outcome == REJECTED) found = d;
    }
    return found;
}

/* A dead letter that waits for a route, or is parked, can be overtaken (docs/guarantees.md). */
static bool had_direct_route(const struct history *h, const struct dead_letter *letter)
{
    uint64_t from_ms = letter->rejection->at_ms;
    uint64_t until_ms = letter->arrival->at_ms;
    unsigned source = letter->rejection->queue;
    if (h->unparked_from_ms <= until_ms || history_has(h, EVENT_QUEUE_MISSING, letter->arrival->queue, from_ms, until_ms) ||
        history_has(h, EVENT_EXCHANGE_MISSING, h->plan->queues[source].vhost, from_ms, until_ms))
        return false;
    for (unsigned queue = 0; queue < h->plan->queue_count; queue++)
        if (history_has(h, EVENT_MOVE, queue, from_ms, until_ms) || history_has(h, EVENT_REPLAY, queue, from_ms, until_ms))
            return false;
    FOR_EVENTS(e, h, EVENT_POLICY, source, from_ms, until_ms)
        if (history_effective(h, e).dead_letter_exchange == X_DELAYED) return false;
    return true;
}

/* A message that was on its way to another consumer returns without the redelivered flag. */
static bool had_one_subscription(const struct history *h, const struct dead_letter *letter)
{
    FOR_EVENTS(e, h, EVENT_SUBSCRIPTION, letter->arrival->queue, letter->rejection->at_ms, letter->arrival->at_ms)
        if (e != letter->arrival->subscription) return false;
    return true;
}

static bool is_judged(const struct history *h, const struct dead_letter *letter)
{
    const struct delivery *d = letter->arrival;
    bool is_by_rejection = d->has_died && !d->died_in && d->sequence > letter->rejection->sequence;
    if (!is_by_rejection || d->redelivered || d->outcome >= READ || d->message->is_damaged) return false;
    return had_direct_route(h, letter) && had_one_subscription(h, letter);
}

/* Within a millisecond, a consumer settles in the order of the deliveries. */
static bool was_rejected_before(const struct delivery *a, const struct delivery *b)
{
    return a->settled_ms != b->settled_ms ? a->settled_ms < b->settled_ms : a->sequence < b->sequence;
}

static bool has_overtaken(const struct history *h, const struct dead_letter *second, const struct dead_letter *first)
{
    const struct message *early = first->arrival->message;
    const struct message *late = second->arrival->message;
    if (first->rejection->subscription != second->rejection->subscription ||
        first->arrival->subscription != second->arrival->subscription)
        return false;
    if (early->priority != late->priority || early->group != late->group) return false;
    return was_rejected_before(first->rejection, second->rejection) && second->arrival->sequence < first->arrival->sequence &&
           !model_may_take_turns(h, first->arrival, late);
}

static bool check_pair(const struct history *h, const struct dead_letter *second, const struct dead_letter *first,
                       struct finding *finding)
{
    if (!has_overtaken(h, second, first)) return true;
    finding->other = first->arrival->message;
    return model_report(finding, second->arrival->message, "dead letter %u overtook dead letter %u from %s to %s",
                        second->arrival->message->id, finding->other->id, plan_queue_name(first->rejection->queue),
                        plan_queue_name(first->arrival->queue));
}

bool model_check_dead_letters(const struct history *h, struct finding *finding)
{
    enum { RECENT = 64 }; /* Each dead letter is compared with so many earlier ones. */
    struct dead_letter recent[RECENT] = {0};
    size_t count = 0;
    for (size_t i = 0; i < h->message_count; i++) {
        struct dead_letter letter = {only_rejection(h->messages[i]), h->messages[i]->deliveries};
        for (; letter.rejection && letter.arrival; letter.arrival = letter.arrival->next) {
            if (!is_judged(h, &letter)) continue;
            for (size_t r = 0; r < RECENT && recent[r].arrival; r++)
                if (!check_pair(h, &letter, &recent[r], finding) || !check_pair(h, &recent[r], &letter, finding)) return false;
            recent[count++ % RECENT] = letter;
        }
    }
    return true;
}
