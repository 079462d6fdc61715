/* The model: judges a finished history by the manual's rules. It includes nothing of the broker.
 *
 * Each check returns true if the history is acceptable. Otherwise it fills `finding`. */
#ifndef WARREN_TESTS_SIM_SWARM_MODEL_H
#define WARREN_TESTS_SIM_SWARM_MODEL_H

#include "tests/sim/swarm/history.h"

struct finding {
    char text[256];
    const struct message *message, *other; /* `other` may be NULL */
};

/* How many confirmed messages a client finally received, and how many the model had to excuse. */
struct tally {
    unsigned confirmed, received, excused;
};

/* model_loss.c: every confirmed message was acked, is still kept, or has left for a reason that a client asked for. */
bool model_check_losses(struct history *h, struct tally *tally, struct finding *finding);

/* model_origin.c: every delivered message had a way into its queue by that time, and was not duplicated. */
bool model_check_origins(const struct history *h, struct finding *finding);

/* model_order.c: a move keeps the order of messages. */
bool model_check_order(const struct history *h, struct finding *finding);

/* model_dead_letters.c: the dead letters of a queue arrive in the order of their rejections. */
bool model_check_dead_letters(const struct history *h, struct finding *finding);

/* model_dispatch.c: consumers receive messages in order, and repetitions are flagged. */
bool model_check_dispatch(const struct history *h, struct finding *finding);

/* model_rate.c: no queue delivers more than its burst and its rate allow. */
bool model_check_rates(const struct history *h, struct finding *finding);

/* model_fair.c: the key of a message that has entered its queue once got its turn in time. */
bool model_check_waiting(const struct history *h, const struct delivery *d, struct finding *finding);
/* Whether fair-key allows the later message `other` to overtake the message of `d`. */
bool model_may_take_turns(const struct history *h, const struct delivery *d, const struct message *other);
/* The subscription's previous delivery, or NULL. With fair-key, other keys are skipped. */
const struct delivery *model_previous_of_key(const struct history *h, const struct delivery *d);

/* --- model.c: what the checks share --- */

/* Fills `finding` and returns false. */
bool model_report(struct finding *finding, const struct message *message, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* The earliest time at which a timer of `duration_ms` that started at `start_ms` may fire. */
uint64_t model_due_ms(const struct history *h, uint64_t start_ms, int64_t duration_ms);

/* Whether the broker certainly carried out the client's ack or reject of this delivery. */
bool model_settlement_is_certain(const struct history *h, const struct delivery *delivery);

/* Whether the clients' requests can have made more than one copy of the message. */
bool model_may_have_copies(const struct history *h, const struct message *message);

bool model_has_length_limit(const struct settings *settings);

static inline uint64_t later(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

#endif
