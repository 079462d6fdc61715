#include "node/queue/leader/forward_loan.h"

#include "node/queue/machine/target_state.h"

enum { FIRST_PAUSE_MS = 3000 };

static bool is_repaid(const struct forward_loan *loan, uint64_t target)
{
    if ((target & TARGET_HAS_CONSUMERS) && !target_consumed_since(target, loan->target)) return false;
    return loan->messages && target_held(target) <= target_held(loan->target);
}

uint32_t forward_loan_limit(const struct forward_loan *loan, uint64_t target, bool fans_out, uint64_t now_ms)
{
    if (!(target & TARGET_IS_DRAINED)) return 0;
    bool has_passed_all_on = !(target & TARGET_HAS_CONSUMERS) && !target_held(target);
    if (fans_out && loan->messages && !has_passed_all_on && !target_consumed_since(target, loan->target)) return 0;
    if (is_repaid(loan, target)) return 2 * loan->messages;
    return now_ms >= loan->at_ms + loan->pause_ms;
}

void forward_loan_take(struct forward_loan *loan, uint64_t target, uint32_t messages, uint64_t now_ms)
{
    uint64_t pause_ms = !loan->messages           ? FIRST_PAUSE_MS
                        : is_repaid(loan, target) ? loan->pause_ms
                                                  : loan->pause_ms / 2 * 3;
    *loan = (struct forward_loan){target, now_ms, pause_ms, messages};
}
