#include "tests/sim/swarm/history.h"

#include "base/mem.h"

enum {
    TAKES_EFFECT_MS = 300, /* in a healthy cluster, a request has reached every replica after this time */
    RECOVERY_MS = 1200,    /* after a fault, retries have been made within this time */
};

void history_init(struct history *h, const struct plan *plan)
{
    *h = (struct history){.plan = plan};
    h->last_event = &h->events;
    for (unsigned q = 0; q < PLAN_QUEUES_MAX; q++) h->last_queue_event[q] = &h->queue_events[q];
}

static void free_events(struct event *event)
{
    for (struct event *next; event; event = next) {
        next = event->next;
        mem_free(event);
    }
}

void history_close(struct history *h)
{
    for (size_t i = 0; i < h->message_count; i++) {
        for (struct delivery *d = h->messages[i]->deliveries, *next; d; d = next) {
            next = d->next;
            mem_free(d);
        }
        mem_free(h->messages[i]);
    }
    free_events(h->events);
    for (unsigned q = 0; q < PLAN_QUEUES_MAX; q++) free_events(h->queue_events[q]);
    mem_free(h->messages);
    mem_free(h->periods);
}

/* --- messages --- */

struct message *history_add_message(struct history *h)
{
    struct message *m = mem_zalloc(sizeof *m);
    h->messages = mem_grow(h->messages, &h->message_capacity, h->message_count + 1, sizeof(struct message *));
    h->messages[h->message_count++] = m;
    m->id = (uint32_t)h->message_count;
    m->ttl_ms = m->delay_ms = m->producer = m->half.check_queue = m->half.dead_letter_exchange = NONE;
    m->sent_ms = m->confirmed_ms = m->half.sent_ms = m->half.acked_ms = m->flagged_from_ms = NEVER;
    return m;
}

struct message *history_message(const struct history *h, uint64_t id)
{
    return id >= 1 && id <= h->message_count ? h->messages[id - 1] : NULL;
}

struct delivery *history_add_delivery(struct history *h, struct message *message)
{
    struct delivery *d = mem_zalloc(sizeof *d);
    *d = (struct delivery){.message = message,
                           .sequence = ++h->delivery_count,
                           .at_ms = h->now_ms,
                           .settled_ms = NEVER,
                           .next = message->deliveries};
    message->deliveries = d;
    return d;
}

/* --- events --- */

static bool concerns_queue(enum event_kind kind)
{
    return kind != EVENT_EXCHANGE_MISSING && kind != EVENT_VHOST_DELETE && kind != EVENT_FAULT &&
           kind != EVENT_BACKPRESSURE && kind != EVENT_READ_BACKLOG;
}

static struct event *first_event(const struct history *h, enum event_kind kind, unsigned subject)
{
    return concerns_queue(kind) ? h->queue_events[subject] : h->events;
}

struct event *history_begin(struct history *h, enum event_kind kind, unsigned subject)
{
    struct event ***last = concerns_queue(kind) ? &h->last_queue_event[subject] : &h->last_event;
    struct event *e = mem_zalloc(sizeof *e);
    *e = (struct event){.kind = kind,
                        .subject = subject,
                        .from_ms = h->now_ms,
                        .ended_ms = NEVER,
                        .until_ms = NEVER,
                        .policy = settings_none()};
    **last = e;
    *last = &e->next;
    return e;
}

void history_end(struct history *h, struct event *event)
{
    if (event->ended_ms == NEVER) event->ended_ms = h->now_ms;
}

void history_end_all(struct history *h, enum event_kind kind, unsigned subject, uint64_t before_ms,
                     const struct event *keep)
{
    for (struct event *e = first_event(h, kind, subject); e; e = e->next)
        if (e->kind == kind && e->subject == subject && e->from_ms <= before_ms && e != keep) history_end(h, e);
}

const struct event *history_next(const struct history *h, const struct event *after, enum event_kind kind,
                                 unsigned subject, uint64_t from_ms, uint64_t until_ms)
{
    for (const struct event *e = after ? after->next : first_event(h, kind, subject); e; e = e->next)
        if (e->kind == kind && e->subject == subject && !e->cancelled && e->from_ms <= until_ms &&
            e->until_ms >= from_ms)
            return e;
    return NULL;
}

bool history_has(const struct history *h, enum event_kind kind, unsigned subject, uint64_t from_ms, uint64_t until_ms)
{
    return history_next(h, NULL, kind, subject, from_ms, until_ms) != NULL;
}

unsigned history_count_faults(const struct history *h, uint64_t from_ms, uint64_t until_ms)
{
    unsigned count = 0;
    for (const struct event *e = h->events; e; e = e->next)
        count += e->kind == EVENT_FAULT && e->from_ms <= until_ms && e->until_ms >= from_ms;
    return count;
}

static int64_t smaller(int64_t a, int64_t b)
{
    return a == NONE || (b != NONE && b < a) ? b : a;
}

static int64_t first_set(int64_t a, int64_t b)
{
    return a != NONE ? a : b;
}

struct settings history_effective(const struct history *h, const struct event *policy)
{
    const struct queue_plan *queue = &h->plan->queues[policy->subject];
    const struct settings *a = &queue->arguments, *p = &policy->policy;
    int64_t default_limit = queue->rabbitmq_defaults ? 20 : NONE;
    int64_t overflow =
        queue->rabbitmq_defaults ? first_set(p->overflow, a->overflow) : first_set(a->overflow, p->overflow);
    return (struct settings){
        .ttl_ms = smaller(a->ttl_ms, p->ttl_ms),
        .expires_ms = smaller(a->expires_ms, p->expires_ms),
        .max_length = smaller(a->max_length, p->max_length),
        .max_bytes = queue->is_stream ? first_set(p->max_bytes, a->max_bytes) : smaller(a->max_bytes, p->max_bytes),
        .delivery_limit = first_set(smaller(a->delivery_limit, p->delivery_limit), default_limit),
        .consumer_timeout_ms = smaller(a->consumer_timeout_ms, p->consumer_timeout_ms),
        .overflow = first_set(overflow, DROP_HEAD),
        .dead_letter_exchange = first_set(a->dead_letter_exchange, p->dead_letter_exchange),
        .dead_letter_key = first_set(a->dead_letter_key, p->dead_letter_key),
        .at_least_once = first_set(a->at_least_once, p->at_least_once),
        .retry_ms = smaller(a->retry_ms, p->retry_ms),
        .retry_schedule = first_set(a->retry_schedule, p->retry_schedule),
        .rate = smaller(a->rate, p->rate),
        .burst = smaller(a->burst, p->burst),
        .max_unacked = smaller(a->max_unacked, p->max_unacked),
        .message_groups = first_set(a->message_groups, p->message_groups),
        .fair_key = first_set(a->fair_key, p->fair_key),
        .max_age_ms = first_set(p->max_age_ms, a->max_age_ms),
        .replay_age_ms = p->replay_age_ms,
    };
}

bool history_has_default_limit(const struct history *h, const struct event *policy)
{
    const struct queue_plan *queue = &h->plan->queues[policy->subject];
    return queue->rabbitmq_defaults && queue->arguments.delivery_limit == NONE && policy->policy.delivery_limit == NONE;
}

/* --- health --- */

uint64_t history_settled_ms(const struct history *h, uint64_t at_ms)
{
    for (size_t i = 0; i < h->period_count && at_ms != NEVER; i++) {
        uint64_t recovered_ms = h->periods[i].from_ms + RECOVERY_MS, effective_ms = at_ms + TAKES_EFFECT_MS;
        uint64_t settled_ms = recovered_ms > effective_ms ? recovered_ms : effective_ms;
        if (settled_ms <= h->periods[i].until_ms) return settled_ms;
    }
    return NEVER;
}

bool history_was_calm(const struct history *h, uint64_t from_ms, uint64_t until_ms)
{
    for (size_t i = 0; i < h->period_count && until_ms != NEVER; i++)
        if (h->periods[i].from_ms + RECOVERY_MS <= from_ms && until_ms + TAKES_EFFECT_MS <= h->periods[i].until_ms)
            return true;
    return false;
}

uint64_t history_sent_after_ms(const struct history *h, uint64_t at_ms)
{
    const struct event *backlog = history_next(h, NULL, EVENT_READ_BACKLOG, 0, at_ms, at_ms);
    if (backlog) at_ms = backlog->from_ms;
    for (size_t i = h->period_count; i-- > 0;) {
        uint64_t calm_ms = h->periods[i].until_ms < at_ms ? h->periods[i].until_ms : at_ms;
        if (calm_ms >= h->periods[i].from_ms + RECOVERY_MS) return calm_ms - TAKES_EFFECT_MS;
    }
    return 0;
}

static void settle_events(const struct history *h, struct event *e)
{
    for (; e; e = e->next)
        if (e->until_ms == NEVER) e->until_ms = history_settled_ms(h, e->ended_ms);
}

void history_note_health(struct history *h, bool healthy)
{
    if (healthy && !h->healthy) {
        h->periods = mem_grow(h->periods, &h->period_capacity, h->period_count + 1, sizeof *h->periods);
        h->periods[h->period_count++].from_ms = h->now_ms;
    }
    h->healthy = healthy;
    if (!healthy) return;
    h->periods[h->period_count - 1].until_ms = h->now_ms;
    settle_events(h, h->events);
    for (unsigned q = 0; q < h->plan->queue_count; q++) settle_events(h, h->queue_events[q]);
}
