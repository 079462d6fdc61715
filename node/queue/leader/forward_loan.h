/* Decides when a lane may use the disk space below the bound (docs/internals/decisions/0047-disk-credit.md).
 *
 * Such a batch is a loan, which is repaid when its messages have left the target, and its consumers, if any, have finished one. A consumer that rejects them only moves
 * them to the target's outbox, so the next batch has to wait. Single messages still follow, ever more rarely, because
 * nothing else would show that the consumer works again. A fan-out gets no such messages, because each would add to
 * the data. It waits until the target has consumed something.
 *
 * Pure. A zeroed struct has no loan. `target` is as in node/queue/machine/target_state.h. */
#ifndef WARREN_NODE_QUEUE_LEADER_FORWARD_LOAN_H
#define WARREN_NODE_QUEUE_LEADER_FORWARD_LOAN_H

#include <stdbool.h>
#include <stdint.h>

struct forward_loan {
    uint64_t target; /* before the last batch */
    uint64_t at_ms, pause_ms;
    uint32_t messages; /* of that batch */
};

/* Returns how many messages the lane may send now. The number doubles with each batch that is repaid. */
uint32_t forward_loan_limit(const struct forward_loan *loan, uint64_t target, bool fans_out, uint64_t now_ms);
/* Records a batch within that limit. */
void forward_loan_take(struct forward_loan *loan, uint64_t target, uint32_t messages, uint64_t now_ms);

#endif
