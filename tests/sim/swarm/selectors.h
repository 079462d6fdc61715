/* The selectors of consumers and bindings, and what the model expects of them. Selector 0 stands for none. */
#ifndef WARREN_TESTS_SIM_SWARM_SELECTORS_H
#define WARREN_TESTS_SIM_SWARM_SELECTORS_H

#include "tests/sim/swarm/history.h"

/* Draws the selector of a connection, without changing what else the seed draws. */
unsigned selectors_draw(const struct plan *plan, unsigned connection);
unsigned selectors_of_binding(const struct plan *plan, enum exchange_kind exchange, unsigned queue);
/* Returns the queues of plan_route() whose bindings accept the message. */
unsigned selectors_route(const struct plan *plan, enum exchange_kind exchange, unsigned key, const struct message *m);
/* Returns NULL for selector 0. */
const char *selectors_text(unsigned selector);
/* Decides without the broker's evaluator. */
bool selectors_accept(unsigned selector, const struct message *m);

#endif
