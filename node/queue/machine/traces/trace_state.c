/* Traces in the manifest (docs/internals/formats/trace.md). */
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/traces/private.h"

enum { COST_TRACE = 3000 /* ns, for the fiber */ };

static void encode(const struct trace *t, struct buf *b, struct fiber *f)
{
    struct buf newest = {0};
    buf_put_le64(b, t->queue);
    buf_put_u8(b, t->state);
    queue_settings_encode(b, &t->settings);
    const uint64_t numbers[] = {t->since_wall_ms, t->without_key,  t->first_ms,
                                t->last_ms,       t->last_wall_ms, t->stored.next};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) buf_put_varint(b, numbers[i]);
    segment_list_encode(&t->stored, true, b);
    trace_writer_encode(&t->newest, &newest);
    buf_put_counted(b, buf_slice(&newest));
    buf_close(&newest);
    fiber_worked(f, COST_TRACE);
}

void traces_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(m->traces->ended_count <= m->traces->by_queue.count);
    buf_put_varint(b, m->traces->by_queue.count);
    LIST_FOR(&m->traces->active, link) encode(LIST_ITEM(link, struct trace, link), b, f);
    LIST_FOR(&m->traces->ended, link) encode(LIST_ITEM(link, struct trace, link), b, f);
}

static bool restore(struct queue_machine *m, struct reader *r)
{
    struct queue_settings settings;
    uint64_t id = reader_le64(r);
    uint8_t state = reader_u8(r);
    struct queue *q = state == TRACE_IS_ACTIVE ? queue_find(m, id) : NULL;
    if (!queue_settings_decode(r, &settings) || !settings.trace.key.size || state > TRACE_IS_DELETED) return false;
    if (!id || queue_machine_trace(m, id) ||
        (state == TRACE_IS_ACTIVE && (!q || !queue_current_settings(q)->trace.key.size)))
        return false;
    struct trace *t = trace_create(m, id, state);
    if (q) queue_parts_of(q)->trace = t;
    t->settings = queue_settings_copy(&settings);
    uint64_t *numbers[] = {&t->since_wall_ms, &t->without_key,  &t->first_ms,
                           &t->last_ms,       &t->last_wall_ms, &t->stored.next};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) *numbers[i] = reader_varint(r);
    segment_list_restore(m, r, true, &t->stored);
    return trace_writer_load(&t->newest, reader_counted(r)) && segment_list_is_valid(&t->stored);
}

void traces_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->traces->by_queue.count);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--)
        if (!restore(m, r)) reader_fail(r);
    m->traces->due_ms = m->now_ms; /* The next entry computes it. */
}
