#include "node/queue/leader/forward_loan.h"

#include "node/queue/machine/target_state.h"

enum { FIRST_PAUSE_MS = 3000 };

static bool is_repaid(const struct forward_loan *loan, uint64_t target)
{
    if ((target & TARGET_HAS_CONSUMERS) && !target_consumed_since(target, loan->target)) return false;
    return loan->messages && target_held(target) <= target_held(loan->target);
}

/* A consumer may wait for more messages before it acknowledges any. Its prefetch count ends this, unless
 * it has rejected some. */
static bool is_with_consumers(const struct forward_loan *loan, uint64_t target)
{
    uint64_t accounted = (uint64_t)target_held(target) + target_consumed_since(target, loan->target);
    return !(target & TARGET_IS_FORWARDING) && target_held(target) && accounted >= target_held(loan->target) + loan->messages;
}

uint32_t forward_loan_limit(const struct forward_loan *loan, uint64_t target, bool fans_out, bool has_spare,
                            uint64_t lendable, uint64_t now_ms)
{
    if (!(target & TARGET_IS_DRAINED) || (fans_out && !has_spare)) return 0;
    if (fans_out && loan->messages && (target & TARGET_IS_FORWARDING) && !target_consumed_since(target, loan->target))
        return 0;
    if (is_repaid(loan, target)) return 2 * loan->messages;
    uint64_t pause_ms = lendable >= loan->lendable ? FIRST_PAUSE_MS : loan->pause_ms;
    return !loan->messages || (has_spare && is_with_consumers(loan, target)) || now_ms >= loan->at_ms + pause_ms;
}

void forward_loan_take(struct forward_loan *loan, uint64_t target, uint32_t messages, bool is_cheap, uint64_t lendable,
                       uint64_t now_ms)
{
    bool was_harmless = is_repaid(loan, target) || is_with_consumers(loan, target) || lendable >= loan->lendable;
    uint64_t pause_ms = was_harmless ? loan->pause_ms : loan->pause_ms / 2 * 3;
    if (is_cheap || !loan->messages || (!target_held(target) && target_consumed_since(target, loan->target)))
        pause_ms = FIRST_PAUSE_MS;
    *loan = (struct forward_loan){target, lendable, now_ms, pause_ms, messages};
}
