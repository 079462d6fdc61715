/* Delayed retry: what comes back from a client may have to wait before it is ready again, the longer the oftener it
 * came back (x-delayed-retry-type, -min, -max). It waits in its slot, in no count but `delayed`; a heap per queue knows
 * when each is due. */
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"

enum { FRACTION_BITS = 24 };
_Static_assert(COMMAND_TIME_MS_MAX <= INT64_MAX >> FRACTION_BITS, "every delay fits with its binary places");

static bool before(const void *left, const void *right)
{
    const struct delayed *a = left, *b = right;
    if (a->at_ms != b->at_ms) return a->at_ms < b->at_ms;
    return a->level != b->level ? a->level < b->level : a->number < b->number;
}

static const struct heap_order retry_order = {sizeof(struct delayed), before, NULL};

void retry_push(struct queue_machine *m, struct queue *q, struct delayed item)
{
    m->queueing->retries++;
    q->delayed = heap_push(&retry_order, q->delayed, &q->delayed_count, &q->delayed_capacity, &item);
}

uint64_t retry_time(const struct queue *q)
{
    return q->delayed_count ? q->delayed[0].at_ms : UINT64_MAX;
}

/* Multiplies two numbers that have FRACTION_BITS binary places. The largest result is above every delay. */
static uint64_t multiply(uint64_t a, uint64_t b)
{
    __uint128_t product = (__uint128_t)a * b >> FRACTION_BITS;
    return product < INT64_MAX ? (uint64_t)product : INT64_MAX;
}

static uint64_t exponential_delay(const struct queue_settings *s, uint64_t exponent)
{
    uint64_t delay = (uint64_t)s->delayed_retry_min_ms << FRACTION_BITS;
    uint64_t factor = ((uint64_t)s->retry_multiplier << FRACTION_BITS) / FACTOR_ONE;
    for (; exponent; exponent /= 2) {
        if (exponent % 2) delay = multiply(delay, factor);
        factor = multiply(factor, factor);
    }
    return (delay + (1U << (FRACTION_BITS - 1))) >> FRACTION_BITS;
}

static uint64_t scheduled_delay(const struct queue_settings *s, uint64_t attempts)
{
    const struct retry_delays *list = &s->retry_delays;
    if (list->count) return list->ms[(attempts < list->count ? attempts : list->count) - 1];
    if (s->delayed_retry_min_ms <= 0) return 0;
    if (s->retry_multiplier > 0) return exponential_delay(s, attempts - 1);
    uint64_t least = (uint64_t)s->delayed_retry_min_ms;
    return attempts <= COMMAND_TIME_MS_MAX / least ? least * attempts : COMMAND_TIME_MS_MAX;
}

/* Replicas of all versions must draw the same jitter, so this function must never change. */
static uint64_t scramble(uint64_t x)
{
    x = (x ^ x >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return x ^ x >> 29;
}

uint64_t retry_delay(const struct queue *q, uint64_t place, const struct slot *slot, bool failed)
{
    const struct queue_settings *s = &q->settings;
    bool concerned = s->delayed_retry == DELAYED_RETRY_ALL || (failed && s->delayed_retry == DELAYED_RETRY_IN_ORDER) ||
                     s->delayed_retry == (failed ? DELAYED_RETRY_FAILED : DELAYED_RETRY_RETURNED);
    if (!concerned) return 0;
    uint64_t most = s->delayed_retry_max_ms >= 0 ? (uint64_t)s->delayed_retry_max_ms : COMMAND_TIME_MS_MAX;
    uint64_t attempts = slot->delivery_count ? slot->delivery_count : 1; /* A release does not count as one. */
    uint64_t delay = scheduled_delay(s, attempts);
    if (delay > most) delay = most;
    if (s->retry_jitter <= 0) return delay;
    uint64_t spread = delay * (uint64_t)s->retry_jitter / RETRY_JITTER_MAX;
    return delay - scramble(scramble(scramble(q->id) + place) + attempts) % (spread + 1);
}

/* It wakes no later than it expires. */
void retry_later(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                 uint64_t delay_ms, bool is_scheduled)
{
    uint64_t at = timer_end_ms(m, delay_ms);
    if (slot->expires_ms && slot->expires_ms < at) at = slot->expires_ms;
    /* A time that the consumer has chosen can be far ahead, and is meant to let other messages pass. */
    if (q->settings.delayed_retry == DELAYED_RETRY_IN_ORDER && is_scheduled && at > q->ordered_until_ms)
        q->ordered_until_ms = at;
    level_set_delayed(q->levels[level], number, slot);
    q->delayed_bytes += slot->content.body;
    retry_push(m, q, (struct delayed){.at_ms = at, .number = number, .level = level});
    queue_update_timer(m, q);
}

/* Several consumers share no order, and one failing message should not stop them all. */
bool retry_holds_queue(const struct queue *q)
{
    return retry_time(q) <= q->ordered_until_ms && (q->consumer_count == 1 || queue_has_single_active(q));
}

void retry_review_hold(struct queue *q, struct effects *effects)
{
    if (retry_time(q) > q->ordered_until_ms) q->ordered_until_ms = 0;
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (c->credit.draining) credit_continue_drain(c, effects);
    }
}

static void make_ready(struct queue_machine *m, struct queue *q, const struct delayed *d)
{
    struct slot *slot = level_slot(q->levels[d->level], d->number, m->store);
    CHECK(slot && slot->state == SLOT_DELAYED);
    level_set_ready(q->levels[d->level], d->number, slot);
    if (q->selections) selections_note_return(q, d->level, d->number);
    if (q->fair) fair_note(q, FAIR_RETURNED, d->level, d->number, slot);
    if (q->groups) groups_back(q, d->level, d->number, true);
    CHECK(m->queueing->retries);
    m->queueing->retries--;
    q->delayed_bytes -= slot->content.body;
    q->ready++;
    q->ready_bytes += slot->content.body;
}

size_t retry_due(struct queue_machine *m, struct queue *q, size_t count_max)
{
    size_t count = 0;
    for (; count < count_max && retry_time(q) <= m->now_ms; count++) {
        struct delayed d = q->delayed[0];
        heap_remove(&retry_order, q->delayed, &q->delayed_count, 0);
        make_ready(m, q, &d);
    }
    if (count) queue_mark_changed(m, q);
    return count;
}

void retry_all(struct queue_machine *m, struct queue *q)
{
    for (size_t i = 0; i < q->delayed_count; i++) make_ready(m, q, &q->delayed[i]);
    q->delayed_count = 0;
    queue_tell_ports_of_backlog(q);
}

void retry_between(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first, uint64_t end)
{
    size_t kept = 0;
    for (size_t i = 0; i < q->delayed_count; i++) {
        struct delayed d = q->delayed[i];
        if (d.level == level && d.number >= first && d.number < end) make_ready(m, q, &d);
        else q->delayed[kept++] = d;
    }
    q->delayed_count = kept;
    heap_build(&retry_order, q->delayed, kept);
    queue_tell_ports_of_backlog(q);
}

void retry_encode(const struct queue *q, struct buf *b)
{
    if (q->settings.delayed_retry == DELAYED_RETRY_IN_ORDER) buf_put_varint(b, q->ordered_until_ms);
    else CHECK(!q->ordered_until_ms);
}

void retry_restore(struct queue *q, struct reader *r)
{
    if (q->settings.delayed_retry == DELAYED_RETRY_IN_ORDER) q->ordered_until_ms = reader_varint(r);
}
