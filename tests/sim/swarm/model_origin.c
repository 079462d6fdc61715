/* Finds deliveries that should not have happened: of a message that was rolled back, that belonged to a deleted vhost,
 * that was already acked, or that nothing asked the broker to put into that queue by that time. */
#include <inttypes.h>

#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/selectors.h"

/* The earliest time at which the message may have been in each queue, and the routing keys that it may have had. */
struct reach {
    const struct history *h;
    const struct message *message;
    uint64_t earliest_ms[PLAN_QUEUES_MAX];
    unsigned keys;
    bool changed;
};

static void reach_queue(struct reach *r, unsigned queue, uint64_t at_ms)
{
    if (at_ms >= r->earliest_ms[queue]) return;
    r->earliest_ms[queue] = at_ms;
    r->changed = true;
}

static void reach_exchange(struct reach *r, enum exchange_kind exchange, unsigned keys, uint64_t at_ms)
{
    unsigned targets = 0;
    r->changed |= (keys & ~r->keys) != 0;
    r->keys |= keys;
    for (unsigned key = 0; key < r->h->plan->queue_count; key++)
        if (keys >> key & 1) targets |= selectors_route(r->h->plan, exchange, key, r->message);
    for (unsigned queue = 0; queue < r->h->plan->queue_count; queue++)
        if (targets >> queue & 1) reach_queue(r, queue, at_ms);
}

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static uint64_t earliest_death_ms(const struct reach *r, unsigned queue)
{
    const struct message *m = r->message;
    uint64_t entered_ms = r->earliest_ms[queue];
    uint64_t death_ms = m->ttl_ms != NONE ? model_due_ms(r->h, entered_ms, m->ttl_ms) : NEVER;
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        if (d->queue == queue && d->outcome == REJECTED) death_ms = earlier(death_ms, d->settled_ms);
    FOR_EVENTS(e, r->h, EVENT_POLICY, queue, entered_ms, NEVER) {
        struct settings settings = history_effective(r->h, e);
        uint64_t from_ms = later(entered_ms, e->from_ms);
        bool overflows = model_has_length_limit(&settings) && settings.overflow != REJECT_PUBLISH;
        if (overflows || settings.delivery_limit != NONE) death_ms = earlier(death_ms, from_ms);
        if (settings.ttl_ms != NONE) death_ms = earlier(death_ms, model_due_ms(r->h, from_ms, settings.ttl_ms));
    }
    return death_ms;
}

static void reach_from(struct reach *r, unsigned queue)
{
    uint64_t entered_ms = r->earliest_ms[queue];
    FOR_EVENTS(e, r->h, EVENT_MOVE, queue, entered_ms, NEVER)
        if (event_selects(e, r->message)) reach_queue(r, e->object, later(entered_ms, e->from_ms));
    FOR_EVENTS(e, r->h, EVENT_REPLAY, queue, entered_ms, NEVER)
        if (!e->odd_only || r->message->id % 2) reach_queue(r, e->object, later(entered_ms, e->from_ms));

    uint64_t death_ms = r->h->plan->queues[queue].is_stream ? NEVER : earliest_death_ms(r, queue);
    if (death_ms == NEVER) return;
    FOR_EVENTS(e, r->h, EVENT_POLICY, queue, death_ms, NEVER) {
        struct settings settings = history_effective(r->h, e);
        unsigned keys = settings.dead_letter_key != NONE ? 1u << settings.dead_letter_key : r->keys;
        if (settings.dead_letter_exchange != NONE)
            reach_exchange(r, (enum exchange_kind)settings.dead_letter_exchange, keys, later(death_ms, e->from_ms));
    }
}

/* A nack for the first attempt to commit says that the transaction was not committed. */
static bool may_be_committed(const struct message *m)
{
    return m->half.intent == WILL_COMMIT && m->half.sent_ms != NEVER && !(m->half.nacked && m->half.attempts == 1);
}

/* docs/use/half-messages.md: the last status check must have reached a consumer a whole interval earlier. */
static uint64_t abandoned_from_ms(const struct history *h, const struct message *m)
{
    uint64_t due_ms = model_due_ms(h, m->sent_ms, (int64_t)m->half.check_after_ms * (m->half.checks + 1));
    if (m->half.check_queue == NONE) return due_ms;
    const struct event *e = history_next(h, NULL, EVENT_SUBSCRIPTION, (unsigned)m->half.check_queue, m->sent_ms, NEVER);
    uint64_t unanswered_ms = e ? model_due_ms(h, e->from_ms, m->half.check_after_ms) : NEVER;
    return unanswered_ms > due_ms ? unanswered_ms : due_ms;
}

static void find_reach(struct reach *r)
{
    const struct message *m = r->message;
    for (unsigned queue = 0; queue < PLAN_QUEUES_MAX; queue++) r->earliest_ms[queue] = NEVER;
    if (m->half.intent == NOT_HALF || may_be_committed(m)) {
        uint64_t at_ms = m->half.intent == NOT_HALF ? m->sent_ms : m->half.sent_ms;
        reach_exchange(r, m->exchange, 1u << m->key,
                       m->delay_ms != NONE ? model_due_ms(r->h, at_ms, m->delay_ms) : at_ms);
    }
    uint64_t abandoned_ms = m->half.dead_letter_exchange != NONE ? abandoned_from_ms(r->h, m) : NEVER;
    if (abandoned_ms != NEVER)
        reach_exchange(r, (enum exchange_kind)m->half.dead_letter_exchange, 1u << m->key, abandoned_ms);
    bool is_parked = m->half.checks == DEFAULT_CHECKS && m->half.dead_letter_exchange == NONE;
    if (is_parked && r->h->unparked_from_ms != NEVER)
        reach_exchange(r, m->exchange, 1u << m->key, later(abandoned_from_ms(r->h, m), r->h->unparked_from_ms));
    while (r->changed) {
        r->changed = false;
        for (unsigned queue = 0; queue < r->h->plan->queue_count; queue++)
            if (r->earliest_ms[queue] != NEVER) reach_from(r, queue);
    }
}

static bool outlived_its_vhost(const struct history *h, const struct delivery *d)
{
    const struct message *m = d->message;
    FOR_EVENTS(e, h, EVENT_VHOST_DELETE, h->plan->queues[m->key].vhost, m->confirmed_ms, d->at_ms)
        if (e->completed && m->attempts == 1 && e->from_ms > m->confirmed_ms && e->until_ms < d->at_ms) return true;
    return false;
}

static bool is_duplicate(const struct history *h, const struct delivery *d)
{
    if (d->outcome >= READ) return false;
    for (const struct delivery *before = d->next; before; before = before->next)
        if (before->outcome == ACKED && model_settlement_is_certain(h, before))
            return !model_may_have_copies(h, d->message);
    return false;
}

static bool check_delivery(const struct reach *r, const struct delivery *d, struct finding *finding)
{
    const struct message *m = d->message;
    const char *problem = NULL;
    if (m->is_rolled_back) problem = "was rolled back";
    else if (r->earliest_ms[d->queue] == NEVER)
        problem =
            m->half.intent != NOT_HALF && !may_be_committed(m) ? "was not committed" : "had no way into that queue";
    else if (r->earliest_ms[d->queue] > d->at_ms) problem = "was not due there yet";
    else if (outlived_its_vhost(r->h, d)) problem = "was deleted with its vhost";
    else if (is_duplicate(r->h, d)) problem = "had already been acked";
    return !problem || model_report(finding, m, "message %u was delivered from %s at %" PRIu64 ", but %s", m->id,
                                    plan_queue_name(d->queue), d->at_ms, problem);
}

bool model_check_origins(const struct history *h, struct finding *finding)
{
    for (size_t i = 0; i < h->message_count; i++) {
        struct reach reach = {.h = h, .message = h->messages[i]};
        if (reach.message->deliveries) find_reach(&reach);
        for (const struct delivery *d = reach.message->deliveries; d; d = d->next)
            if (!d->in_doubt && !check_delivery(&reach, d, finding)) return false;
    }
    return true;
}
