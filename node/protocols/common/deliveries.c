#include "node/protocols/common/deliveries.h"

#include "base/mem.h"
#include "router/vhost_defaults.h"

enum { BATCHES = 16 /* Raft groups whose acks are collected side by side */ };

/* Deliveries with consecutive numbers that are settled in the same way. */
struct settlement_batch {
    uint64_t first, last;
    uint32_t group; /* 0: the batch is not open. */
    uint8_t outcome;
};

void deliveries_trim(struct deliveries *d)
{
    if (!d->unacked.live) unacked_close(&d->unacked);
    if (d->open_batches) return;
    mem_free(d->batches);
    d->batches = NULL;
}

void deliveries_close(struct deliveries *d)
{
    unacked_close(&d->unacked);
    mem_free(d->batches);
    *d = (struct deliveries){.publisher = d->publisher};
}

/* --- Consumers --- */

static uint32_t stricter(uint32_t a, uint32_t b)
{
    return a && (!b || a < b) ? a : b;
}

void deliveries_attach(struct deliveries *d, uint32_t group, struct command_attach command,
                       const struct consumer_arguments *arguments)
{
    const struct principal *p = d->publisher->principal;
    if (arguments->has_timeout) command.flags |= ATTACH_TIMEOUT_OWN;
    if (command.flags & ATTACH_NO_ACK) command.prefetch = 0;
    const struct topology *t = access_topology(p);
    command.timeout_ms = arguments->has_timeout
                             ? arguments->timeout_ms
                             : vhost_consumer_timeout_ms(t, topology_queue_by_id(t, command.queue), p->settings->consumer_timeout_ms);
    command.priority = arguments->priority;
    command.selector = arguments->selector;
    d->strictest_prefetch = stricter(d->strictest_prefetch, command.prefetch);
    deliveries_flush(d);
    p->backend->attach(p->backend->self, d->publisher->channel, group, &command);
}

void deliveries_set_limit(struct deliveries *d, uint32_t limit)
{
    const struct backend *backend = d->publisher->principal->backend;
    d->limit = limit;
    backend->limit(backend->self, d->publisher->channel, limit);
}

void deliveries_leave(struct deliveries *d, enum orderly_close kind)
{
    const struct backend *backend = d->publisher->principal->backend;
    d->is_leaving = true;
    if (backend->orderly) backend->orderly(backend->self, d->publisher->channel, kind);
}

/* --- Counters --- */

void deliveries_count(struct deliveries *d, const struct session_delivery *delivery, uint64_t queue, uint16_t counts,
                      bool no_ack)
{
    struct session_stats *all = d->publisher->stats;
    struct session_queue_counts *own = counts ? &d->publisher->counts->queues[counts - 1] : NULL;
    if (delivery->consumer) {
        ++*(no_ack ? &all->deliver_no_ack : &all->deliver);
        if (own) ++*(no_ack ? &own->deliver_no_ack : &own->deliver);
    } else {
        ++*(no_ack ? &all->get_no_ack : &all->get);
        if (own) ++*(no_ack ? &own->get_no_ack : &own->get);
    }
    all->redeliver += delivery->redelivered;
    if (own) own->redeliver += delivery->redelivered;
    if (d->publisher->principal->traced) publish_trace_delivery(d->publisher, queue, delivery);
}

void deliveries_count_ack(struct deliveries *d, const struct unacked_entry *e)
{
    d->publisher->stats->ack++;
    if (e->counts) d->publisher->counts->queues[e->counts - 1].ack++;
}

/* --- Settlements --- */

/* Returns how many acknowledgements the backend may hold back. The queues continue with the other half of the prefetch. */
static uint32_t spare_acks(const struct deliveries *d)
{
    uint32_t limit = stricter(d->strictest_prefetch, d->limit);
    if (!limit) return UINT32_MAX;
    return limit / 2 > d->unacked.live ? limit / 2 - (uint32_t)d->unacked.live : 0;
}

static void send_batch(struct deliveries *d, unsigned slot)
{
    const struct backend *backend = d->publisher->principal->backend;
    struct settlement_batch b = d->batches[slot];
    d->batches[slot].group = 0;
    d->open_batches &= ~(1U << slot);
    backend->settle(backend->self, d->publisher->channel, b.group, b.first, b.last, b.outcome, spare_acks(d));
}

static void send_batches(struct deliveries *d)
{
    while (d->open_batches) send_batch(d, (unsigned)__builtin_ctz(d->open_batches));
}

/* Only acks are collected side by side. The deliveries of a queue that has moved name several Raft groups, and the order
 * of its rejections is the order of its dead letters. */
static void open_batch(struct deliveries *d, uint32_t group, uint64_t dseq, uint8_t outcome)
{
    unsigned slot = group % BATCHES;
    if (!d->batches) d->batches = mem_zalloc(BATCHES * sizeof *d->batches);
    if (d->open_batches && (outcome != SETTLE_ACK || d->batches[__builtin_ctz(d->open_batches)].outcome != SETTLE_ACK))
        send_batches(d);
    while (d->batches[slot].group) send_batch(d, slot);
    d->batches[slot] = (struct settlement_batch){dseq, dseq, group, outcome};
    d->open_batches |= 1U << slot;
}

void deliveries_settle(struct deliveries *d, uint32_t group, uint64_t dseq, uint8_t outcome)
{
    struct settlement_batch *b = d->batches ? &d->batches[group % BATCHES] : NULL;
    if (!group) return;
    d->batched++;
    if (b && b->group == group && b->outcome == outcome && b->last + 1 == dseq) b->last = dseq;
    else open_batch(d, group, dseq, outcome);
}

void deliveries_finish(struct deliveries *d, struct unacked_entry *e, uint8_t outcome)
{
    CHECK(!e->is_taken);
    unacked_take(&d->unacked, e);
    if (outcome == SETTLE_ACK) deliveries_count_ack(d, e);
    deliveries_settle(d, e->group, e->dseq, outcome);
}

void deliveries_flush(struct deliveries *d)
{
    send_batches(d);
    d->batched = 0;
}
