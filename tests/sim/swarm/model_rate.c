/* Checks the delivery rate against the times at which clients received messages. */
#include <stdlib.h>

#include "base/mem.h"
#include "tests/sim/swarm/model.h"

/* The queue has made a delivery at some moment of this period. */
struct period {
    uint64_t from_ms, until_ms;
};

static int by_end(const void *left, const void *right)
{
    const struct period *a = left, *b = right;
    return a->until_ms < b->until_ms ? -1 : a->until_ms > b->until_ms;
}

/* Returns NONE if the queue may have had no rate at some time, or may have been created again. */
static int64_t most_deliveries(const struct history *h, unsigned queue, struct period p)
{
    enum { SLACK_MS = 20, SLACK_AFTER_FAULT_MS = 1000 }; /* as for the timers in model.c */
    int64_t rate = 0, burst = 0, slack_ms = SLACK_MS;
    if (history_has(h, EVENT_DELETE, queue, p.from_ms, p.until_ms) ||
        history_has(h, EVENT_QUEUE_MISSING, queue, p.from_ms, p.until_ms) ||
        history_has(h, EVENT_GROUP_LOSS, queue, p.from_ms, p.until_ms))
        return NONE;
    FOR_EVENTS(e, h, EVENT_POLICY, queue, p.from_ms, p.until_ms) {
        struct settings s = history_effective(h, e);
        if (s.rate == NONE) return NONE;
        if (s.burst == NONE) s.burst = (s.rate + 9) / 10;
        if (s.rate > rate) rate = s.rate;
        if (s.burst > burst) burst = s.burst;
    }
    if (history_count_faults(h, p.from_ms, p.until_ms)) slack_ms = SLACK_AFTER_FAULT_MS;
    return rate ? burst + rate * ((int64_t)(p.until_ms - p.from_ms) + slack_ms) / 1000 : NONE;
}

/* Checks the periods that begin with the first delivery and contain 2, 4, 8 or more deliveries. */
static bool check_from(const struct history *h, unsigned queue, const struct period *deliveries, size_t count,
                       struct finding *finding)
{
    enum { DELIVERIES_MAX = 4096 };
    int64_t inside = 0;
    for (size_t i = 0; i < count && i < DELIVERIES_MAX; i++) {
        struct period p = {deliveries[0].from_ms, deliveries[i].until_ms};
        if (deliveries[i].from_ms < p.from_ms) continue;
        inside++;
        if (inside & (inside - 1)) continue;
        int64_t most = most_deliveries(h, queue, p);
        if (most == NONE) return true;
        if (inside > most)
            return model_report(finding, NULL, "%s delivered %lld messages from %llu to %llu ms; its rate allows %lld",
                                plan_queue_name(queue), (long long)inside, (unsigned long long)p.from_ms,
                                (unsigned long long)p.until_ms, (long long)most);
    }
    return true;
}

static bool check_queue(const struct history *h, unsigned queue, struct finding *finding)
{
    enum { STARTS_MAX = 256 };
    struct period *deliveries = mem_alloc((h->delivery_count + 1) * sizeof *deliveries);
    size_t count = 0;
    bool is_kept = true;
    for (size_t i = 0; i < h->message_count; i++)
        for (const struct delivery *d = h->messages[i]->deliveries; d; d = d->next)
            if (d->queue == queue && d->outcome < READ && !d->in_doubt)
                deliveries[count++] =
                    (struct period){later(d->message->sent_ms, history_sent_after_ms(h, d->at_ms)), d->at_ms};
    qsort(deliveries, count, sizeof *deliveries, by_end);
    for (size_t i = 0; i < count && is_kept; i += count / STARTS_MAX + 1)
        is_kept = check_from(h, queue, deliveries + i, count - i, finding);
    mem_free(deliveries);
    return is_kept;
}

bool model_check_rates(const struct history *h, struct finding *finding)
{
    for (unsigned q = 0; h->plan->limits_deliveries && q < h->plan->queue_count; q++)
        if (!check_queue(h, q, finding)) return false;
    return true;
}
