/* Finds out how the names that a regular expression can match begin, without knowing any names.
 *
 * Pure; any thread. */
#ifndef WARREN_ROUTER_PATTERN_PREFIXES_H
#define WARREN_ROUTER_PATTERN_PREFIXES_H

#include <stdbool.h>

#include "base/slice.h"

/* `whole`: the name is `prefix` and nothing more. Returns false to end the walk. */
typedef bool pattern_prefix_visitor(void *arg, struct slice prefix, bool whole);

/* Visits prefixes such that every name that the valid `expression` matches begins with one of them. An expression that
 * is not anchored, or too complex to tell, has the empty prefix. Returns false if the visitor did. */
bool pattern_visit_prefixes(struct slice expression, pattern_prefix_visitor *visit, void *arg);

#endif
