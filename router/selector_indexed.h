/* Tests many selectors against one message without reading through its headers for each name. */
#ifndef WARREN_ROUTER_SELECTOR_INDEXED_H
#define WARREN_ROUTER_SELECTOR_INDEXED_H

#include "base/table_index.h"
#include "router/selector.h"

/* Like selector_matches(), but `headers` replaces the message's headers unless it is NULL. `steps_left` is as in
 * sql_evaluate_within(). */
bool selector_matches_indexed(const struct selector *selector, const struct selector_message *message,
                              struct table_index *headers, int64_t *steps_left);

#endif
