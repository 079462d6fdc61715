#include "node/queue/machine/usage.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/trace.h"

enum { SAMPLED_PAGES = 16, SAMPLED_SLOTS = 16 };

/* The bytes are those that the messages have besides their bodies. */
struct sample {
    uint64_t messages, bytes, work;
};

static void sample_slots(const struct page *p, uint64_t weight, struct sample *s)
{
    uint64_t seen = 0, bytes = 0;
    unsigned step = (p->live / SAMPLED_SLOTS) | 1U;
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    s->work += p->packed / SAMPLED_SLOTS;
    for (unsigned i = 0; i < p->count; i += step, s->work++) {
        if (slots[i].state == SLOT_GONE) continue;
        seen++;
        bytes += slots[i].content.size - slots[i].content.body;
    }
    if (!seen) return;
    s->messages += weight * p->live;
    s->bytes += weight * p->live * (bytes / seen);
}

static void sample_index(const struct page *p, uint64_t weight, struct sample *s)
{
    uint64_t bytes = 0;
    for (unsigned i = 0; i < p->segment_count; i++) bytes += p->segments[i].bytes;
    if (bytes <= p->bytes) return;
    s->messages += weight * p->live;
    s->bytes += weight * (bytes - p->bytes);
}

static void sample_level(const struct level *l, struct sample *s)
{
    size_t step = l->page_count / SAMPLED_PAGES + 1;
    for (size_t back = 1; back <= l->page_count; back += step, s->work++) {
        const struct page *p = level_page(l, (l->first_page + l->page_count - back) * PAGE_SLOTS);
        if (p && p->count) sample_slots(p, step, s);
        else if (p && p->paged_out) sample_index(p, step, s);
    }
}

uint64_t queue_machine_queue_usage(const struct queue_machine *m, uint64_t queue, uint64_t *work)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q) return 0;
    struct sample s = {0};
    uint64_t messages = q->ready + q->unacked + q->delayed_count;
    for (unsigned i = 0; messages && i < q->level_count; i++)
        if (q->levels[i]) sample_level(q->levels[i], &s);
    *work += s.work;
    uint64_t overhead = PAGE_INDEX_ITEM + (s.messages ? s.bytes / s.messages : 0);
    return q->ready_bytes + q->unacked_bytes + q->delayed_bytes + messages * overhead +
           (q->parts.stream ? queue_stream_segments(q)->bytes : 0);
}

struct survey {
    const struct queue_machine *machine;
    usage_cb *each;
    void *arg;
    uint64_t run_bytes; /* if the message stands for a run */
};

static void report_message(void *arg, const struct visited_message *message)
{
    const struct survey *s = arg;
    struct slice vhost = message->vhost;
    uint64_t source = message->pending ? message->pending->source : 0;
    if (!vhost.size && source) { /* A dead letter can outlive its queue. */
        bool former;
        const struct queue_settings *settings = queue_machine_dead_letter_settings(s->machine, source, &former);
        if (settings) vhost = settings->origin.vhost;
    }
    /* A copy for a new binding shares the history's bytes. It is charged when it is sent. */
    bool is_shared = message->pending && message->pending->kind == PENDING_HISTORY;
    uint64_t bytes = message->content.size + message->bytes.size + s->run_bytes;
    /* Its copies for exchanges have been admitted, however long their Raft groups take. */
    if (message->pending && message->pending->exchange_lanes > 1) bytes *= message->pending->exchange_lanes;
    s->each(s->arg, vhost, source, is_shared ? QUEUED_INDEX_BYTES : bytes);
}

void queue_machine_other_usage(const struct queue_machine *m, usage_cb *each, void *arg)
{
    const struct trace *t;
    parts_visit_messages(m, report_message, &(struct survey){m, each, arg});
    for (size_t i = queue_machine_count(m); i < m->queue_count; i++) {
        const struct owed *o = m->order[i]->owed;
        const struct queue_settings *route =
            o ? queue_machine_dead_letter_settings(m, o->source, &(bool){false}) : NULL;
        if (route)
            each(arg, route->origin.vhost, o->source, queue_machine_queue_usage(m, o->queue->id, &(uint64_t){0}));
    }
    for (struct run_cursor at = {0}; delayed_next_run(m, &at);)
        delayed_run_visit_sample(at.run, report_message, &(struct survey){m, each, arg, at.bytes});
    for (size_t cursor = 0; (t = queue_machine_next_trace(m, &cursor));)
        each(arg, t->settings.trace.vhost, t->queue, t->stored.bytes);
}

static bool waits_for_memory(const struct queue_machine *m, const struct queue *q)
{
    if (!m->queueing->unacked_limit) return false;
    if (unacked_limit_stops_new(m, q)) return true;
    LIST_FOR(&q->consumers, link)
        if (unacked_limit_holds(LIST_ITEM(link, struct consumer, queue_link))) return true;
    return false;
}

const char *queue_machine_waiting_reason(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q || !q->ready || q->settings.deliveries_paused) return NULL;
    if (gate_has_max_unacked(q)) return "max-unacked";
    if (gate_lacks_tokens(q) && q->consumer_count) return "delivery-rate";
    if (waits_for_memory(m, q)) return "memory";
    const struct consumer *idle = next_consumer(q);
    return idle && idle->selection ? "selectors" : NULL;
}

bool queue_machine_has_expiring(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    return q && q->expiring;
}

bool queue_machine_has_idle_selector(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q || !q->selections || !next_consumer(q)) return false;
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (c->selection && consumer_can_take(c) && !selection_is_searching(c)) return true;
    }
    return false;
}
