/* Looks into the brokers for MQTT state that should be gone. It decides how long a run waits; the model does not use it. */
#ifndef WARREN_TESTS_SIM_MQTT_LEFTOVERS_H
#define WARREN_TESTS_SIM_MQTT_LEFTOVERS_H

#include "tests/sim/sim.h"

/* Call it when all `clients` are connected and idle. Returns a description of anything else that is left, or NULL. */
const char *leftovers_find(const struct world *w, unsigned clients);

#endif
