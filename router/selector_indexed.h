/* Tests many selectors against one message without reading through its headers for each name. */
#ifndef WARREN_ROUTER_SELECTOR_INDEXED_H
#define WARREN_ROUTER_SELECTOR_INDEXED_H

#include "base/sql_progress.h"
#include "base/table_index.h"
#include "router/selector.h"

/* Like selector_matches(), but `headers` replaces the message's headers unless it is NULL. `steps_left` is as in
 * sql_evaluate_within(). */
bool selector_matches_indexed(const struct selector *selector, const struct selector_message *message,
                              struct table_index *headers, int64_t *steps_left);

/* The same in several calls, as in sql_continue(). */
void selector_continue(const struct selector *selector, const struct selector_message *message,
                       struct table_index *headers, struct sql_progress *progress, int64_t *steps_left);

/* Keeps the selector until one more selector_destroy() on the same thread, and returns it. */
struct selector *selector_ref(struct selector *selector);

#endif
