/* Decides when a lane may use the last disk space (docs/internals/decisions/0047-disk-credit.md).
 *
 * Such a batch is a loan. It is repaid when the target holds no more messages than before, and its consumers, if any,
 * have finished one. Until then, only single messages follow, because nothing else would show that a consumer which rejects
 * them works again. They become ever rarer unless they are cheap, or the space of the last one has come back. Those of a
 * fan-out add to the data, so they need spare space, and a target that consumes or has no dead letters pending.
 *
 * These rules only save space for the lanes that drain the disk. The bound is kept by disk_credit_overdraw(), so a new
 * leader can begin without loans.
 *
 * Pure. A zeroed struct has no loan. `target` is as in node/queue/machine/target_state.h, and `lendable` as in
 * node/queue/mail/disk_offer.h. */
#ifndef WARREN_NODE_QUEUE_LEADER_FORWARD_LOAN_H
#define WARREN_NODE_QUEUE_LEADER_FORWARD_LOAN_H

#include <stdbool.h>
#include <stdint.h>

struct forward_loan {
    uint64_t target, lendable; /* before the last batch */
    uint64_t at_ms, pause_ms;
    uint32_t messages; /* of that batch */
};

/* Returns how many messages the lane may send now. The number doubles with each batch that is repaid. */
uint32_t forward_loan_limit(const struct forward_loan *loan, uint64_t target, bool fans_out, bool has_spare,
                            uint64_t lendable, uint64_t now_ms);
/* Records a batch within that limit. It `is_cheap` if it adds only headers to the data, and the disk can spare those. */
void forward_loan_take(struct forward_loan *loan, uint64_t target, uint32_t messages, bool is_cheap, uint64_t lendable,
                       uint64_t now_ms);

#endif
