/* The lifecycle of a trace, the storage of its blocks, and its retention. */
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/traces/private.h"

const struct trace *queue_machine_trace(const struct queue_machine *m, uint64_t queue)
{
    return map_u64_get(&m->traces->by_queue, queue);
}

const struct trace *queue_machine_next_trace(const struct queue_machine *m, size_t *cursor)
{
    return map_u64_next(&m->traces->by_queue, cursor, NULL);
}

static uint64_t wall_ms(const struct queue_machine *m)
{
    return machine_clock_wall_ms(&m->clock, m->now_ms);
}

static bool is_empty(const struct trace *t)
{
    return !t->stored.count && !t->newest.records.size;
}

/* --- lifecycle --- */

static void set_state(struct traces *all, struct trace *t, enum trace_state state)
{
    all->ended_count -= t->state != TRACE_IS_ACTIVE;
    all->ended_count += state != TRACE_IS_ACTIVE;
    t->state = (uint8_t)state;
    list_remove(&t->link);
    list_append(state == TRACE_IS_ACTIVE ? &all->active : &all->ended, &t->link);
}

struct trace *trace_create(struct queue_machine *m, uint64_t queue, enum trace_state state)
{
    owners_charge_queue_id(m, queue);
    struct trace *t = mem_zalloc(sizeof *t);
    CHECK(!queue_machine_trace(m, queue));
    t->queue = queue;
    list_init(&t->link);
    set_state(m->traces, t, state);
    map_u64_set(&m->traces->by_queue, queue, t);
    return t;
}

static void destroy(struct queue_machine *m, struct trace *t)
{
    struct queue *q = queue_find(m, t->queue);
    if (q) queue_parts_of(q)->trace = NULL;
    for (size_t i = 0; i < t->stored.count; i++) run_drop(t->stored.runs[i].run);
    m->traces->ended_count -= t->state != TRACE_IS_ACTIVE;
    map_u64_remove(&m->traces->by_queue, t->queue);
    list_remove(&t->link);
    trace_writer_close(&t->newest);
    queue_settings_free(&t->settings);
    mem_free(t->stored.runs);
    mem_free(t);
}

void traces_close(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->traces->active, link) destroy(m, LIST_ITEM(link, struct trace, link));
    LIST_FOR_SAFE(&m->traces->ended, link) destroy(m, LIST_ITEM(link, struct trace, link));
    CHECK(!m->traces->ended_count);
    map_u64_close(&m->traces->by_queue);
    mem_free(m->traces);
    m->traces = NULL;
}

/* --- retention --- */

static void forget_until(struct trace *t, uint64_t dropped_wall_ms)
{
    if (dropped_wall_ms > t->since_wall_ms) t->since_wall_ms = dropped_wall_ms;
}

static void drop_segment(struct trace *t)
{
    forget_until(t, t->stored.runs[0].last_stamp_ms);
    segment_list_drop_oldest(&t->stored);
}

static uint64_t expiry_ms(const struct trace *t)
{
    if (is_empty(t)) return UINT64_MAX;
    return (t->stored.count ? t->stored.runs[0].last_ms : t->last_ms) + t->settings.trace.age_ms;
}

static void retain(struct queue_machine *m, struct trace *t)
{
    while (t->stored.count && (t->stored.bytes > t->settings.trace.bytes || expiry_ms(t) <= m->now_ms)) drop_segment(t);
    if (!is_empty(t) && expiry_ms(t) <= m->now_ms) {
        forget_until(t, t->last_wall_ms);
        trace_writer_close(&t->newest);
    }
    if (expiry_ms(t) < m->traces->due_ms) m->traces->due_ms = expiry_ms(t);
}

/* Replicas can call this at different entries, so it must change only what has just become too old. */
void traces_expire(struct queue_machine *m, struct effects *effects)
{
    (void)effects;
    m->traces->due_ms = UINT64_MAX;
    LIST_FOR(&m->traces->active, link) retain(m, LIST_ITEM(link, struct trace, link));
    LIST_FOR_SAFE(&m->traces->ended, link) {
        struct trace *t = LIST_ITEM(link, struct trace, link);
        retain(m, t);
        if (is_empty(t)) destroy(m, t);
    }
}

uint64_t trace_discard(struct queue_machine *m, const struct content_range *range)
{
    struct trace *t = map_u64_get(&m->traces->by_queue, range->owner & ~TRACE_OWNER);
    CHECK(t);
    CHECK(range->first == segment_list_first(&t->stored));
    while (segment_list_first(&t->stored) < range->first + range->count) drop_segment(t);
    if (t->state != TRACE_IS_ACTIVE && is_empty(t)) destroy(m, t);
    return range->count;
}

/* --- appending --- */

static struct log_run *segment_for(struct queue_machine *m, struct trace *t)
{
    const struct trace_settings *settings = &t->settings.trace;
    struct segment_list *l = &t->stored;
    struct log_run *r = l->count ? &l->runs[l->count - 1] : NULL;
    if (r && run_size(r->run) < settings->bytes / LOG_RUN_SHARE && run_size(r->run) < TRACE_SEGMENT_BYTES_MAX &&
        t->last_ms - r->first_ms <= settings->age_ms / LOG_RUN_SHARE)
        return r;
    l->runs = mem_grow(l->runs, &l->capacity, l->count + 1, sizeof *l->runs);
    r = &l->runs[l->count++];
    *r = (struct log_run){.number = ++m->run_number, .first = l->next, .first_ms = t->first_ms};
    r->run = run_begin(m->store, r->number, t->queue | TRACE_OWNER, l->next);
    return r;
}

static void store_block(struct queue_machine *m, struct trace *t)
{
    struct buf bytes = {0};
    trace_writer_encode(&t->newest, &bytes);
    trace_writer_close(&t->newest);
    struct part block = {blob_copy(bytes.data, bytes.size), 0, (uint32_t)bytes.size};
    struct log_run *r = segment_for(m, t);
    r->last_ms = t->last_ms;
    if (t->last_wall_ms > r->last_stamp_ms) r->last_stamp_ms = t->last_wall_ms;
    struct run_line line = {.first = t->stored.next++,
                            .ms = r->last_stamp_ms,
                            .size = block.size + RUN_ENTRY_HEAD,
                            .messages = 1,
                            .entries = 1};
    runs_next_entry(m->store); /* Each block gets a batch of its own. */
    run_append_message(r->run, &line, block);
    t->stored.bytes += line.size;
    CHECK(run_next(r->run) == t->stored.next);
    blob_unref(block.blob);
    buf_close(&bytes);
}

void trace_add(struct queue_machine *m, struct trace *t, struct trace_record record)
{
    size_t size = t->newest.records.size + t->newest.texts.size;
    bool is_old = size && m->now_ms - t->first_ms > t->settings.trace.age_ms / LOG_RUN_SHARE;
    if (is_old || size >= bound_or(m->bounds.trace_block_bytes, TRACE_BLOCK_BYTES)) store_block(m, t);
    bool begins_block = !t->newest.records.size;
    if (begins_block) t->first_ms = m->now_ms;
    t->last_ms = m->now_ms;
    t->last_wall_ms = record.wall_ms = wall_ms(m);
    trace_writer_add(&t->newest, &record);
    if (begins_block) retain(m, t);
}

/* --- following the queue --- */

void trace_end(struct queue_machine *m, struct queue *q, enum trace_state state)
{
    struct trace *t = queue_parts_of(q)->trace;
    CHECK(t->state == TRACE_IS_ACTIVE);
    CHECK(state != TRACE_IS_ACTIVE);
    queue_parts_of(q)->trace = NULL;
    if (is_empty(t)) {
        destroy(m, t);
        return;
    }
    trace_add(m, t, (struct trace_record){.event = state == TRACE_IS_DELETED ? TRACE_QUEUE_DELETED : TRACE_STOPPED});
    set_state(m->traces, t, state);
    if (m->traces->ended_count > TRACES_ENDED_MAX) destroy(m, LIST_ITEM(m->traces->ended.next, struct trace, link));
}

void trace_configure(struct queue_machine *m, struct queue *q)
{
    const struct trace_settings *wanted = &queue_current_settings(q)->trace;
    if (!wanted->key.size) {
        if (queue_parts_of(q)->trace) trace_end(m, q, TRACE_IS_STOPPED);
        return;
    }
    struct trace *t = map_u64_get(&m->traces->by_queue, queue_id_of(q));
    /* After a forced recovery, the ID can belong to another queue, whose readers must not see this trace. */
    if (t && (t->state == TRACE_IS_DELETED || !slice_equal(t->settings.trace.vhost, wanted->vhost) ||
              !slice_equal(t->settings.trace.queue, wanted->queue))) {
        destroy(m, t);
        t = NULL;
    }
    if (!t) t = trace_create(m, queue_id_of(q), TRACE_IS_ACTIVE);
    if (!queue_parts_of(q)->trace || !slice_equal(t->settings.trace.key, wanted->key)) {
        t->since_wall_ms = wall_ms(m);
        t->without_key = 0;
        set_state(m->traces, t, TRACE_IS_ACTIVE);
    }
    queue_settings_free(&t->settings);
    t->settings = queue_settings_copy(queue_current_settings(q));
    queue_parts_of(q)->trace = t;
    retain(m, t);
}
