/* Evaluates a costly SQL condition in several calls. Only LIKE takes long, so each call begins again and reuses the
 * results of the patterns that have been matched. Pure; any thread. */
#ifndef WARREN_BASE_SQL_PROGRESS_H
#define WARREN_BASE_SQL_PROGRESS_H

#include "base/sql.h"

/* It starts zeroed, and belongs to one condition and one message. */
struct sql_progress {
    uint8_t likes[SQL_TOKENS_MAX / 2 / 8 + 1]; /* Result bits in the order of evaluation. A LIKE has two tokens. */
    uint16_t like_count;
    bool is_done, is_true;
};

/* Continues until the evaluation is done or has used up `*steps_left`, which it can exceed by one LIKE. Each call gets
 * further. */
void sql_continue(const struct sql *sql, sql_lookup *lookup, const void *message, struct sql_progress *progress,
                  int64_t *steps_left);

#endif
