/* Compares the trace of every message with what the clients did and saw.
 *
 * A trace can know more than the clients, because a delivery can be lost on its way, and less, because an ack can. But it must
 * have every delivery that a client saw, no settlement that no client sent, and a well-formed stay for each arrival. */
#include "node/queue/inspect/batch.h"
#include "node/queue/inspect/trace_lookup.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/trace.h"
#include "router/parking.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/swarm.h"

enum { READ_MAX_MS = 600000 };

struct read_trace {
    unsigned queue;
    struct batch_request request;
    struct buf blocks; /* each counted */
    uint64_t first_block;
    bool has_newest;
};

struct traced_event {
    unsigned queue, connection;
    uint8_t event, detail;
    uint64_t position;
};

struct comparison {
    struct swarm *s;
    struct read_trace *traces;
    size_t trace_count, trace_capacity;
    struct traced_event *events; /* of the current message */
    size_t count, capacity;
    unsigned queue; /* of the trace that is being read */
    const char *problem;
    struct trace_lookup lookup;
};

/* --- reading --- */

static void list_traces(struct comparison *c, uint32_t group)
{
    struct broker *b = inspector_find_leader(c->s, group);
    const struct trace *t;
    for (size_t at = 0; b && (t = queue_machine_next_trace(broker_queues(b, group), &at));) {
        unsigned queue = 0;
        if (parking_is_queue(t->settings.trace.queue)) continue; /* The history has no deliveries from it. */
        while (!slice_is(t->settings.trace.queue, plan_queue_name(queue))) queue++;
        c->traces = mem_grow(c->traces, &c->trace_capacity, c->trace_count + 1, sizeof *c->traces);
        c->traces[c->trace_count++] = (struct read_trace){queue, {group, {.queue = t->queue}}};
    }
}

/* Retention can remove later blocks while an earlier one is read, and the result would then have a gap. */
static void restart_if_trimmed(struct broker *b, struct read_trace *t)
{
    const struct trace *trace = queue_machine_trace(broker_queues(b, t->request.group), t->request.source.queue);
    uint64_t first_block = trace ? segment_list_first(&trace->stored) : UINT64_MAX;
    bool has_newest = trace && trace->newest.records.size;
    if (first_block == t->first_block && has_newest == t->has_newest) return;
    t->first_block = first_block;
    t->has_newest = has_newest;
    t->request.from = 0;
    buf_clear(&t->blocks);
}

static void read_blocks(struct swarm *s, void (*tick)(struct swarm *s), struct read_trace *t)
{
    struct batch *batch = NULL;
    for (uint64_t ms = 0; t->request.from != UINT64_MAX && !s->w->failed; ms++, tick(s)) {
        struct broker *b = inspector_find_leader(s, t->request.group);
        if (ms == READ_MAX_MS) world_fail(s->w, "the trace of %s cannot be read", plan_queue_name(t->queue));
        if (!batch && b) {
            restart_if_trimmed(b, t);
            batch = batch_start_trace(b, &t->request);
        }
        if (!batch || !batch_is_ready(batch)) continue;
        for (struct slice block; batch_next_block(batch, &block);) buf_put_counted(&t->blocks, block);
        if (!batch_progress(batch).unreadable) t->request.from = batch_end(batch);
        batch_destroy(batch);
        batch = NULL;
    }
    batch_destroy(batch);
}

/* --- one stay in a queue --- */

static bool may_follow(const struct traced_event *before, const struct trace_record *r)
{
    if (r->event == TRACE_STOPPED || (r->event == TRACE_REMOVED && r->detail == REMOVED_QUEUE_DELETED)) return true;
    if (before->event == TRACE_DELIVERED || r->event == TRACE_SETTLED)
        return before->event == TRACE_DELIVERED && r->event == TRACE_SETTLED;
    if (before->event == TRACE_DEAD_LETTERED || before->event == TRACE_MOVED) return r->event == TRACE_REMOVED;
    bool is_rejection = (r->event == TRACE_DEAD_LETTERED && r->detail == DEAD_REJECTED) ||
                        (r->event == TRACE_REMOVED && r->detail == REMOVED_REJECTED);
    return is_rejection == (before->event == TRACE_SETTLED && before->detail == SETTLE_REJECT);
}

static void add_event(void *arg, const struct trace_record *record, const struct followed_message *message)
{
    struct comparison *c = arg;
    struct traced_event e = {c->queue, 0, record->event, record->detail, message->position};
    struct slice name = port_client_decode(record->client).connection;
    for (size_t i = 0; i < name.size; i++) e.connection = 10 * e.connection + name.data[i] - '0';
    for (size_t i = c->count; record->event > TRACE_NOT_ENQUEUED && i-- > 0;) {
        if (c->events[i].position != e.position || c->events[i].event == TRACE_NOT_ENQUEUED) continue;
        if (!may_follow(&c->events[i], record)) c->problem = "has events in an impossible order";
        break;
    }
    c->events = mem_grow(c->events, &c->capacity, c->count + 1, sizeof e);
    c->events[c->count++] = e;
}

/* Returns false if the lookup refuses the key. Overlapping replays can put more than TRACE_FOLLOWED_MAX copies of one
 * message into a queue. */
static bool look_up(struct comparison *c, const struct message *m)
{
    char key[sizeof "4294967295"];
    snprintf(key, sizeof key, "%u", m->id);
    c->lookup.key = slice_str(key);
    c->count = 0;
    for (size_t i = 0; i < c->trace_count && !c->problem; i++) {
        c->queue = c->traces[i].queue;
        for (struct reader r = reader_of(buf_slice(&c->traces[i].blocks)); reader_left(&r);) {
            enum lookup_result result = trace_lookup_read(&c->lookup, reader_counted(&r));
            if (result == LOOKUP_TOO_MANY && exception_if("trace-unchecked", c->s->plan.uses[USE_REPLAY])) {
                c->lookup.count = 0;
                return false;
            }
            if (result != LOOKUP_DONE) c->problem = "cannot be read";
        }
        if (c->lookup.count) c->problem = "does not say how it left a queue that is now empty";
    }
    return true;
}

/* --- against the history --- */

static unsigned count_traced(const struct comparison *c, struct traced_event like)
{
    unsigned count = 0;
    for (size_t i = 0; i < c->count; i++) {
        const struct traced_event *e = &c->events[i];
        count += e->queue == like.queue && e->connection == like.connection && e->event == like.event &&
                 e->detail == like.detail;
    }
    return count;
}

/* `outcomes` has a bit for each enum outcome. */
static unsigned count_seen(const struct message *m, unsigned queue, unsigned connection, unsigned outcomes)
{
    unsigned count = 0;
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        count += d->queue == queue && d->connection == connection && (outcomes >> d->outcome & 1);
    return count;
}

static bool is_without_acks(const struct history *h, const struct traced_event *e)
{
    FOR_EVENTS(subscription, h, EVENT_SUBSCRIPTION, e->queue, 0, NEVER)
        if (subscription->object == e->connection) return true;
    return false;
}

static bool operator_may_have(const struct history *h, enum event_kind kind, unsigned queue, const struct message *m)
{
    FOR_EVENTS(e, h, kind, queue, 0, NEVER)
        if (event_selects(e, m)) return true;
    return false;
}

static const char *find_invented(const struct comparison *c, const struct message *m)
{
    const struct history *h = &c->s->history;
    /* A status check has the ID of its half message, and the history does not record it. */
    if (exception_if("trace-unchecked", m->half.intent != NOT_HALF && m->half.check_queue != NONE)) return NULL;
    for (size_t i = 0; i < c->count; i++) {
        const struct traced_event *e = &c->events[i];
        bool is_purged = e->event == TRACE_DELETED || (e->event == TRACE_REMOVED && e->detail == REMOVED_PURGED);
        if (is_purged && !operator_may_have(h, EVENT_PURGE, e->queue, m)) return "has a purge that nobody asked for";
        if (e->event == TRACE_MOVED && e->detail == PENDING_MOVED && !operator_may_have(h, EVENT_MOVE, e->queue, m))
            return "has a move that nobody asked for";
        if (e->event == TRACE_ENQUEUED && e->connection && m->attempts == 1 &&
            (e->connection != m->connection || count_traced(c, *e) > 1))
            return "has a publish that no client has sent";
        if (e->event != TRACE_SETTLED || e->detail > SETTLE_REJECT || is_without_acks(h, e)) continue;
        if (count_traced(c, *e) >
            count_seen(m, e->queue, e->connection, 1U << (e->detail == SETTLE_ACK ? ACKED : REJECTED)))
            return "has an ack or a rejection that this client has not sent";
    }
    return NULL;
}

/* A vhost that is created again can get its queues before its policies. */
static const char *find_missing(const struct comparison *c, const struct message *m)
{
    const struct plan *plan = &c->s->plan;
    const struct history *h = &c->s->history;
    if (plan->tracing != TRACING_COMPLETE ||
        exception_if("trace-unchecked", history_has(h, EVENT_VHOST_DELETE, plan->queues[m->key].vhost, 0, NEVER)))
        return NULL;
    for (const struct delivery *d = m->deliveries; d; d = d->next)
        if (count_traced(c, (struct traced_event){d->queue, d->connection, TRACE_DELIVERED}) <
            count_seen(m, d->queue, d->connection, (1U << READ) - 1))
            return "lacks a delivery that a client has received";
    bool is_stored = m->confirmed_ms != NEVER && m->exchange < X_DIRECT && m->delay_ms == NONE &&
                     m->half.intent == NOT_HALF && !m->returned && !plan->queues[m->key].is_stream &&
                     !history_has(h, EVENT_QUEUE_MISSING, m->key, m->sent_ms, NEVER);
    return is_stored && !c->count ? "lacks a confirmed publish" : NULL;
}

bool model_check_traces(struct swarm *s, void (*tick)(struct swarm *s), struct finding *finding)
{
    if (s->plan.tracing == TRACING_OFF) return true;
    struct comparison c = {s, .lookup = {.found = add_event, .arg = &c}};
    for (uint32_t group = 1; group < SIM_GROUPS; group++) list_traces(&c, group);
    for (size_t i = 0; i < c.trace_count; i++) read_blocks(s, tick, &c.traces[i]);
    for (size_t i = 0; i < s->history.message_count && !c.problem && !s->w->failed; i++) {
        const struct message *m = s->history.messages[i];
        if (!look_up(&c, m) && !c.problem) continue;
        if (!c.problem) c.problem = find_invented(&c, m);
        if (!c.problem) c.problem = find_missing(&c, m);
        if (!c.problem) continue;
        finding->message = m;
        snprintf(finding->text, sizeof finding->text, "the trace of message %u %s", m->id, c.problem);
    }
    for (size_t i = 0; i < c.trace_count; i++) buf_close(&c.traces[i].blocks);
    mem_free(c.traces);
    mem_free(c.events);
    return !c.problem;
}
