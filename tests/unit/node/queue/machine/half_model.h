/* Half messages as the model has them: told at once, looked through from the start. */
#ifndef WARREN_TESTS_UNIT_NODE_QUEUE_HALF_MODEL_H
#define WARREN_TESTS_UNIT_NODE_QUEUE_HALF_MODEL_H

#include "base/buf.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"
#include "node/queue/machine/pending_kind.h"

enum { MODEL_HALVES = 1024, MODEL_HALF_CHECKS = 2, MODEL_HALF_MS = 120 };

struct model_half {
    uint64_t message, due_ms;
    unsigned asked;
    uint8_t outcome; /* enum half_outcome; 0: never heard of */
};

struct model_halves {
    struct model_half of[MODEL_HALVES]; /* by ID */
    unsigned count;
};

/* Those with odd IDs have an exchange for the case that nobody answers. */
static inline bool model_half_has_exchange(unsigned id)
{
    return id % 2;
}

static inline void model_half_look(struct model_half *h, unsigned id, uint64_t now_ms, struct buf *said)
{
    unsigned long long message = h->message;
    if (h->asked < MODEL_HALF_CHECKS) {
        h->asked++;
        h->due_ms = now_ms + MODEL_HALF_MS;
        buf_printf(said, "dead %u %llu; ", PENDING_STATUS_CHECK, message);
        return;
    }
    h->outcome = HALF_GIVEN_UP;
    if (model_half_has_exchange(id)) buf_printf(said, "dead %u %llu; ", PENDING_ABANDONED, message);
}

/* The longest due first, then the oldest. */
static inline void model_halves_expire(struct model_halves *all, uint64_t now_ms, struct buf *said)
{
    for (;;) {
        struct model_half *next = NULL;
        for (struct model_half *h = all->of; h < all->of + all->count; h++)
            if (h->outcome == HALF_OPEN && h->due_ms <= now_ms && (!next || h->due_ms < next->due_ms)) next = h;
        if (!next) return;
        model_half_look(next, (unsigned)(next - all->of), now_ms, said);
    }
}

/* False: it is refused. */
static inline bool model_half_take(struct model_halves *all, unsigned id, uint8_t verb, uint64_t message,
                                   uint64_t now_ms, struct buf *said)
{
    struct model_half *h = &all->of[id];
    if (verb == HALF_KEEP) {
        if (h->outcome) return false;
        *h = (struct model_half){message, now_ms + MODEL_HALF_MS, 0, HALF_OPEN};
        return true;
    }
    if (h->outcome == HALF_OPEN && verb == HALF_WAIT) h->due_ms = now_ms + MODEL_HALF_MS;
    if (h->outcome == HALF_OPEN && verb == HALF_ROLLBACK) h->outcome = HALF_ROLLED_BACK;
    if (h->outcome == HALF_OPEN && verb == HALF_COMMIT) {
        h->outcome = HALF_COMMITTED;
        buf_printf(said, "dead %u %llu; ", PENDING_COMMITTED, (unsigned long long)h->message);
    }
    if (verb == HALF_COMMIT) return h->outcome == HALF_COMMITTED;
    if (verb == HALF_ROLLBACK) return h->outcome == HALF_ROLLED_BACK || h->outcome == HALF_GIVEN_UP;
    return h->outcome == HALF_OPEN;
}

#endif
