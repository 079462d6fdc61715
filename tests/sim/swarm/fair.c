/* Draws fair-key, without changing what else a seed draws. */
#include "tests/sim/swarm/plan.h"

enum { FAIR_PERCENT = 30 /* of the seeds */ };

void plan_add_fair_key(const struct plan *plan, unsigned queue, struct settings *s, struct random random)
{
    if (!plan->has_fair_keys || plan->queues[queue].is_stream) return;
    random.state = ~random_u64(&random);
    s->fair_key = DRAW(&random, NONE, NONE, FAIR_BY_TENANT, FAIR_BY_TENANT, FAIR_BY_GROUP);
}

void plan_draw_fair_keys(struct plan *plan)
{
    struct random random = {plan->seed * UINT64_C(0x66616972)};
    plan->has_fair_keys = random_percent(&random, FAIR_PERCENT);
    for (unsigned q = 0; q < plan->queue_count; q++)
        plan_add_fair_key(plan, q, &plan->queues[q].arguments, (struct random){random_u64(&random)});
}

unsigned plan_tenant_of(const struct plan *plan, uint32_t message_id)
{
    struct random random = {plan->seed << 32 | message_id};
    if (!plan->has_fair_keys) return 0;
    return random_percent(&random, 75) ? 1 : (unsigned)random_below(&random, PLAN_FAIR_KEYS);
}
