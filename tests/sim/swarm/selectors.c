#include "tests/sim/swarm/selectors.h"

enum { SELECTORS_PERCENT = 30 /* of the seeds */ };
enum { NO_SELECTOR, FEW, MOST, URGENT, NOTHING, EVERYTHING, SELECTOR_COUNT };

void plan_draw_selectors(struct plan *plan)
{
    struct random random = {plan->seed * UINT64_C(0x73656c656374)};
    plan->has_selectors = random_percent(&random, SELECTORS_PERCENT);
    plan->has_binding_selectors = random_percent(&random, SELECTORS_PERCENT);
}

unsigned selectors_draw(const struct plan *plan, unsigned connection)
{
    struct random random = {plan->seed << 32 | connection};
    return plan->has_selectors ? (unsigned)random_below(&random, EVERYTHING) : NO_SELECTOR;
}

/* An at-least-once dead letter waits until it has a route, so the first queue of each route accepts every message. Its
 * selector still fails if the broker routes a message without its properties. */
unsigned selectors_of_binding(const struct plan *plan, enum exchange_kind exchange, unsigned queue)
{
    if (!plan->has_binding_selectors || exchange == X_DEFAULT || exchange == X_HISTORY) return NO_SELECTOR;
    struct random random = {~plan->seed << 16 | (unsigned)exchange << 8 | queue};
    bool is_first = !(plan_route(plan, exchange, queue) & ((1u << queue) - 1));
    return is_first ? EVERYTHING : (unsigned)random_below(&random, SELECTOR_COUNT);
}

unsigned selectors_route(const struct plan *plan, enum exchange_kind exchange, unsigned key, const struct message *m)
{
    unsigned targets = plan_route(plan, exchange, key);
    for (unsigned queue = 0; plan->has_binding_selectors && queue < plan->queue_count; queue++)
        if (!selectors_accept(selectors_of_binding(plan, exchange, queue), m)) targets &= ~(1u << queue);
    return targets;
}

const char *selectors_text(unsigned selector)
{
    static const char *const texts[SELECTOR_COUNT] = {
        [FEW] = "JMSMessageID LIKE '%1' OR JMSMessageID LIKE '%2'",
        [MOST] = "JMSMessageID not like '%2'",
        [URGENT] = "JMSPriority BETWEEN 1 AND 255",
        [NOTHING] = "JMSCorrelationID = 'nobody'",
        [EVERYTHING] = "JMSMessageID IS NOT NULL",
    };
    return texts[selector];
}

bool selectors_accept(unsigned selector, const struct message *m)
{
    if (selector == FEW) return m->id % 10 == 1 || m->id % 10 == 2;
    if (selector == MOST) return m->id % 10 != 2;
    return selector == URGENT ? m->priority > 0 : selector != NOTHING;
}
