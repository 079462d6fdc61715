#include "tests/sim/swarm/selectors.h"

enum { SELECTORS_PERCENT = 30 /* of the seeds */ };
enum { NO_SELECTOR, FEW, MOST, URGENT, NOTHING, SELECTOR_COUNT };

void plan_draw_selectors(struct plan *plan)
{
    struct random random = {plan->seed * UINT64_C(0x73656c656374)};
    plan->has_selectors = !plan->levels_behind && random_percent(&random, SELECTORS_PERCENT);
}

unsigned selectors_draw(const struct plan *plan, unsigned connection)
{
    struct random random = {plan->seed << 32 | connection};
    return plan->has_selectors ? (unsigned)random_below(&random, SELECTOR_COUNT) : NO_SELECTOR;
}

const char *selectors_text(unsigned selector)
{
    static const char *const texts[SELECTOR_COUNT] = {
        [FEW] = "JMSMessageID LIKE '%1' OR JMSMessageID LIKE '%2'",
        [MOST] = "JMSMessageID not like '%2'",
        [URGENT] = "JMSPriority BETWEEN 1 AND 255",
        [NOTHING] = "JMSCorrelationID = 'nobody'",
    };
    return texts[selector];
}

bool selectors_accept(unsigned selector, const struct message *m)
{
    if (selector == FEW) return m->id % 10 == 1 || m->id % 10 == 2;
    if (selector == MOST) return m->id % 10 != 2;
    return selector == URGENT ? m->priority > 0 : selector == NO_SELECTOR;
}
