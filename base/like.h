/* The patterns of SQL's LIKE: % matches any characters, and _ matches one.
 *
 * A match never backtracks. It keeps one bit for each byte of the pattern and reads the text once, so it takes
 * (text size) * (pattern size / 64) steps at most. Pure; any thread. */
#ifndef WARREN_BASE_LIKE_H
#define WARREN_BASE_LIKE_H

#include "base/slice.h"

enum { LIKE_PATTERN_MAX = 4096 /* bytes */ };

struct like;

/* `pattern` is UTF-8, and `escape` is one character or empty. Returns NULL if the pattern is too long or ends with the
 * escape character. Free the result with mem_free(). */
struct like *like_create(struct slice pattern, struct slice escape);
bool like_matches(const struct like *like, struct slice text);
/* Returns the most steps that like_matches() can take for a text of this size. */
uint64_t like_count_steps(const struct like *like, size_t text_size);

#endif
