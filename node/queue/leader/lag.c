#include "node/queue/leader/lag.h"

#include "base/u64.h"

/* Where all the waiting did not help, the backlog has a reason and is forgiven. */
static void begin_span(struct lag *l, uint64_t now_ms)
{
    uint64_t came = l->last.came - l->at_span.came, delivered = l->last.delivered - l->at_span.delivered;
    bool fast = delivered * LAG_SPAN_MS >= LAG_DELIVERED_MIN * (now_ms - l->span_ms);
    bool close = fast && delivered * 100 >= came * LAG_PERCENT_MIN;
    bool in_vain = !l->wait_left_ms && !l->caught_up;
    if (!close || in_vain) l->behind = 0;
    l->wait_left_ms = close ? LAG_WAIT_MAX_MS : 0;
    l->caught_up = false;
    l->at_span = l->last;
    l->span_ms = now_ms;
}

void lag_note(struct lag *l, struct lag_counts counts, uint64_t now_ms)
{
    if (lag_holds(l)) l->wait_left_ms = u64_minus(l->wait_left_ms, now_ms - l->last_ms);
    l->behind = u64_minus(l->behind + counts.came - l->last.came, counts.delivered - l->last.delivered);
    l->caught_up |= l->behind <= LAG_MESSAGES_MAX;
    l->last = counts;
    l->last_ms = now_ms;
    if (now_ms >= l->span_ms + LAG_SPAN_MS) begin_span(l, now_ms);
}

bool lag_holds(const struct lag *l)
{
    return l->behind > LAG_MESSAGES_MAX && l->wait_left_ms;
}
