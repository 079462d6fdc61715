/* The rate is a token bucket in the group's elapsed time. A token is RATE_PERIOD_MS units of credit, so each millisecond
 * adds exactly `rate` units, and nothing is rounded. */
#include "node/queue/machine/queues/hold.h"
#include "node/queue/machine/queues/private.h"

enum {
    TOKEN = RATE_PERIOD_MS,
    DEFAULT_BURST_MS = 100, /* A timer can be late by most of this without lowering the rate. */
    BATCH_MS = 10,          /* Each timer costs an entry, so an empty bucket collects tokens for this long. */
};

struct gate {
    const struct queue_machine *machine; /* for its time */
    uint64_t rate, capacity;             /* from the settings; both are 0 without a rate */
    uint64_t credit, credited_ms;        /* what the bucket held at that time */
    uint64_t opens_ms;                   /* From then on, the bucket has a token. */
};

static uint64_t divide_up(uint64_t a, uint64_t b)
{
    CHECK(b);
    return (a + b - 1) / b;
}

static void refill(struct gate *g)
{
    if (g->machine->now_ms <= g->credited_ms) return;
    uint64_t passed_ms = g->machine->now_ms - g->credited_ms;
    bool is_full = passed_ms >= divide_up(g->capacity - g->credit, g->rate);
    g->credit = is_full ? g->capacity : g->credit + passed_ms * g->rate;
    g->credited_ms = g->machine->now_ms;
}

/* A batch fills at most half of the bucket, which leaves room for the credit that a late timer finds. */
static void plan_opening(struct gate *g)
{
    uint64_t wanted = g->rate * BATCH_MS;
    if (wanted > g->capacity / 2) wanted = g->capacity / 2;
    if (wanted < TOKEN) wanted = TOKEN;
    g->opens_ms = g->credit >= TOKEN ? 0 : g->credited_ms + divide_up(wanted - g->credit, g->rate);
}

static void set_rate(struct gate *g, const struct queue_settings *s)
{
    uint64_t rate = (uint64_t)s->delivery_rate;
    uint64_t burst = s->delivery_burst > 0 ? (uint64_t)s->delivery_burst : divide_up(rate * DEFAULT_BURST_MS, TOKEN);
    if (rate == g->rate && burst * TOKEN == g->capacity) return;
    if (g->rate) refill(g);
    else g->credited_ms = g->machine->now_ms;
    g->capacity = burst * TOKEN;
    if (!g->rate || g->credit > g->capacity) g->credit = g->capacity;
    g->rate = rate;
    plan_opening(g);
}

void gate_configure(const struct queue_machine *m, struct queue *q)
{
    const struct queue_settings *s = &q->settings;
    if (s->delivery_rate <= 0) {
        mem_free(q->gate);
        q->gate = NULL;
    }
    if (s->delivery_rate > 0 || s->max_unacked > 0) {
        if (!q->gate) q->gate = mem_zalloc(sizeof *q->gate);
        q->gate->machine = m;
        if (s->delivery_rate > 0) set_rate(q->gate, s);
    }
    q->is_gated = q->gate || s->deliveries_paused;
}

bool gate_lacks_tokens(const struct queue *q)
{
    return q->gate && q->gate->opens_ms > q->gate->machine->now_ms;
}

bool gate_has_max_unacked(const struct queue *q)
{
    return q->settings.max_unacked > 0 && q->unacked >= (uint64_t)q->settings.max_unacked;
}

bool gate_is_open(const struct queue *q)
{
    return !q->settings.deliveries_paused && !gate_lacks_tokens(q) && !gate_has_max_unacked(q);
}

void gate_note_delivery(struct queue_machine *m, struct queue *q)
{
    struct gate *g = q->gate;
    CHECK(!gate_has_max_unacked(q));
    if (!g->rate) return;
    refill(g);
    CHECK(g->credit >= TOKEN);
    g->credit -= TOKEN;
    if (g->credit >= TOKEN) return;
    plan_opening(g);
    capacity_block(m, q, false);
    if (q->ready > 1) queue_update_timer(m, q);
}

/* The timer is replicated state and `blocked` is not, so a queue without tokens must never skip a delivery attempt. */
void gate_wait(struct queue_machine *m, struct queue *q)
{
    capacity_block(m, q, !gate_lacks_tokens(q));
    if (gate_lacks_tokens(q)) queue_update_timer(m, q);
}

uint64_t gate_deadline_ms(const struct queue *q)
{
    bool is_awaited = q->ready && q->consumer_count && !q->settings.deliveries_paused;
    return is_awaited && gate_lacks_tokens(q) ? q->gate->opens_ms : UINT64_MAX;
}

void gate_drain(struct queue_machine *m, struct queue *q)
{
    if (q->settings.delivery_rate <= 0) return;
    refill(q->gate);
    q->gate->credit = 0;
    plan_opening(q->gate);
    gate_wait(m, q);
}

/* Downtime is added seconds after the queue has begun to deliver again, so tokens for it would be an extra burst. */
void queues_skip_downtime(struct queue_machine *m, uint64_t downtime_ms)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        struct gate *g = m->order[i]->gate;
        hold_skip_downtime(m->order[i], downtime_ms);
        if (!g || !g->rate) continue;
        g->credited_ms += downtime_ms;
        plan_opening(g);
    }
}

void gate_encode(const struct queue *q, struct buf *b)
{
    if (q->settings.delivery_rate <= 0) return;
    buf_put_varint(b, q->gate->credit);
    buf_put_varint(b, q->gate->credited_ms);
}

void gate_restore(struct queue *q, struct reader *r)
{
    if (q->settings.delivery_rate <= 0) return;
    q->gate->credit = reader_varint(r);
    q->gate->credited_ms = reader_varint(r);
    if (q->gate->credit > q->gate->capacity || q->gate->credited_ms > INT64_MAX) reader_fail(r);
    plan_opening(q->gate);
}

bool gate_check(const struct queue *q, struct err *err)
{
    const char *fault = NULL;
    if (q->gate && q->gate->credit > q->gate->capacity) fault = "has more tokens than its burst";
    if (q->blocked && gate_lacks_tokens(q)) fault = "skips delivery attempts while it waits for tokens";
    if (gate_deadline_ms(q) < (q->timer_ms ? q->timer_ms : UINT64_MAX)) fault = "waits for tokens without a timer";
    if (fault) err_set(err, ERR_INVALID, "queue %llu %s", (unsigned long long)q->id, fault);
    return !fault;
}
