/* warren-sim --bug: searches for a seed whose checks notice a fault that was planted on purpose. */
#ifndef WARREN_TESTS_SIM_BUG_SEARCH_H
#define WARREN_TESTS_SIM_BUG_SEARCH_H

#include "tests/sim/sim.h"

/* Runs the seeds from `first` to `last` and prints each failure. Returns true at the first finding that matches `expected`, an
 * extended regular expression, if the same seed passes without the fault. NULL accepts any finding. A crash is never a finding. */
bool bug_search(const struct sim_options *options, uint64_t first, uint64_t last, const char *expected);

#endif
