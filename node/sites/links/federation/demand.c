#include "node/sites/links/federation/demand.h"

void demand_reported(struct demand *d, struct demand_report report)
{
    uint32_t arrived = report.enqueued - d->report.enqueued;
    d->unreported -= arrived < d->unreported ? arrived : d->unreported;
    d->report = report;
}

void demand_forwarded(struct demand *d)
{
    if (d->unreported < DEMAND_UNLIMITED - 1) d->unreported++;
    d->taken++;
    d->idle_since_ms = 0;
}

void demand_turn(struct demand *d, bool idle, uint64_t now_ms)
{
    if (!idle) d->idle_since_ms = 0;
    else if (!d->idle_since_ms) d->idle_since_ms = now_ms;
    if (now_ms >= demand_deadline_ms(d)) d->unreported = 0; /* They were duplicates, for example. */
}

uint64_t demand_deadline_ms(const struct demand *d)
{
    return d->unreported && d->idle_since_ms ? d->idle_since_ms + DEMAND_REPORT_MS : UINT64_MAX;
}

bool demand_exists(const struct demand *d)
{
    return d->report.capacity > d->unreported;
}

uint16_t demand_begin_batch(struct demand *d, uint16_t prefetch_max, uint64_t now_ms)
{
    uint64_t waited_ms = d->idle_since_ms ? now_ms - d->idle_since_ms : 0, window = d->window;
    if (waited_ms > DEMAND_BATCH_MS) window = window * DEMAND_BATCH_MS / waited_ms;
    else if (waited_ms <= DEMAND_STARVED_MS && d->taken >= window) window *= 2;
    if (window < d->report.capacity) window = d->report.capacity;
    uint16_t limit = prefetch_max ? prefetch_max : UINT16_MAX;
    if (d->report.max_batch && d->report.max_batch < limit) limit = d->report.max_batch;
    d->window = window < limit ? (uint32_t)window : limit;
    d->taken = 0;
    return (uint16_t)d->window;
}
