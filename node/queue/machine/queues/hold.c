#include "node/queue/machine/queues/hold.h"

#include "base/u64.h"

void hold_extend(const struct queue_machine *m, struct queue *q, const struct group_choice *next)
{
    CHECK(m->clock.pending_ms);
    struct queue_hold *hold = &q->hold;
    if (!queue_is_held(q)) hold->since_ms = m->now_ms;
    CHECK(hold->since_ms + hold->downtime_ms <= m->now_ms);
    uint64_t release_ms = u64_min(m->clock.confirm_at_ms, next->slot->expires_ms);
    /* A client that polls waits only for as long as it keeps polling. */
    if (release_ms < m->now_ms || !q->consumer_count) release_ms = m->now_ms;
    uint64_t wait_ms = release_ms - hold->since_ms - hold->downtime_ms;
    uint64_t until_ms = release_ms + wait_ms + HOLD_MARGIN_MS;
    if (until_ms > hold->until_ms) hold->until_ms = until_ms;
}

bool hold_is_permanent(const struct queue *q)
{
    return (q->settings.rules & (RULE_NO_EXPIRY | RULE_LINGERS)) == RULE_NO_EXPIRY;
}

bool hold_spares(const struct queue_machine *m, const struct queue *q, const struct group_choice *next)
{
    if (hold_is_permanent(q)) return true;
    if (m->now_ms >= q->hold.until_ms) return false;
    if (next->number >= q->levels[next->level]->outage_next) return next->slot->expires_ms >= q->hold.since_ms;
    return next->slot->expires_ms > q->hold.since_ms + q->hold.downtime_ms + m->clock.pending_ms;
}

void hold_end_if_due(struct queue_machine *m, struct queue *q)
{
    CHECK(queue_is_held(q));
    if (q->ready && m->now_ms < q->hold.until_ms) return;
    q->hold = (struct queue_hold){0};
    for (unsigned level = 0; level < q->level_count && !m->clock.after_outage; level++)
        if (q->levels[level]) q->levels[level]->outage_next = 0;
    queue_update_timer(m, q);
}

void hold_skip_downtime(struct queue *q, uint64_t downtime_ms)
{
    if (!queue_is_held(q)) return;
    q->hold.downtime_ms += downtime_ms;
    q->hold.until_ms += downtime_ms;
}

void hold_encode(const struct queue *q, struct buf *b)
{
    CHECK(queue_is_held(q));
    buf_put_varint(b, q->hold.since_ms);
    buf_put_varint(b, q->hold.downtime_ms);
    buf_put_varint(b, q->hold.until_ms);
}

void hold_restore(struct queue *q, struct reader *r)
{
    q->hold.since_ms = reader_varint(r);
    q->hold.downtime_ms = reader_varint(r);
    q->hold.until_ms = reader_varint(r);
    if (q->hold.until_ms <= q->hold.since_ms || q->hold.until_ms - q->hold.since_ms <= q->hold.downtime_ms)
        reader_fail(r);
}
