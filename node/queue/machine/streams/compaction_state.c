/* The state of compaction in manifests and digests, and its invariants. */
#include "node/queue/machine/streams/compaction_private.h"

enum { COMPACTION_VERSION = 1, COST_SEGMENT = 20 };
enum { PASS_IS_RUNNING = 1, PASS_ONLY_COUNTS = 2 };

bool compactions_exist(const struct queue_machine *m)
{
    return m->streams->compaction_count;
}

/* --- Writing --- */

static void encode_gaps(const struct segment_list *segments, struct buf *b)
{
    for (size_t i = 0; i < segments->count; i++) {
        buf_put_u8(b, segments->runs[i].has_gaps);
        buf_put_varint(b, segments->runs[i].removed);
    }
}

static void encode_output(const struct segment_list *output, struct buf *b)
{
    segment_list_encode(output, true, b);
    encode_gaps(output, b);
    for (size_t i = 0; i < output->count; i++) buf_put_varint(b, output->runs[i].record_end_ms);
    buf_put_varint(b, output->next);
    buf_put_varint(b, output->newest);
}

static void encode(const struct queue_stream *stream, struct buf *b)
{
    const struct stream_compaction *c = stream->compaction;
    const uint64_t numbers[] = {c->pass.step,    c->pass.start, c->pass.end,     c->pass.clean_end,
                                c->pass.horizon, c->closed_end, c->counted_start};
    buf_put_u8(b, (c->pass.is_running ? PASS_IS_RUNNING : 0) | (c->pass.only_counts ? PASS_ONLY_COUNTS : 0));
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) buf_put_varint(b, numbers[i]);
    buf_put_varint(b, c->cleaning_count);
    for (uint32_t i = 0; i < c->cleaning_count; i++) {
        buf_put_varint(b, c->cleanings[i].end);
        buf_put_varint(b, c->cleanings[i].ms);
    }
    encode_gaps(&stream->segments, b);
    encode_output(&c->output, b);
}

void compactions_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_u8(b, COMPACTION_VERSION);
    buf_put_varint(b, m->streams->compaction_count);
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue_stream *stream = stream_of(m->order[i]);
        if (!stream || !stream->compaction) continue;
        buf_put_le64(b, queue_id_of(m->order[i]));
        encode(stream, b);
        fiber_worked(f, (stream->segments.count + CLEANINGS_MAX) * COST_SEGMENT);
    }
}

/* --- Reading --- */

static void restore_gaps(struct segment_list *segments, struct reader *r)
{
    CHECK(!segments->removed);
    for (size_t i = 0; i < segments->count; i++) {
        segments->runs[i].has_gaps = reader_u8(r);
        segments->runs[i].removed = reader_varint(r);
        segments->removed += segments->runs[i].removed;
    }
}

static void restore_output(struct queue_machine *m, struct segment_list *output, struct reader *r)
{
    segment_list_restore(m, r, true, output);
    restore_gaps(output, r);
    for (size_t i = 0; i < output->count; i++) output->runs[i].record_end_ms = reader_varint(r);
    output->next = reader_varint(r);
    output->newest = reader_varint(r);
}

static void restore(struct queue_machine *m, struct queue_stream *stream, struct reader *r)
{
    struct stream_compaction *c = compaction_open(m, stream);
    uint64_t *const numbers[] = {&c->pass.step,    &c->pass.start, &c->pass.end,     &c->pass.clean_end,
                                 &c->pass.horizon, &c->closed_end, &c->counted_start};
    uint8_t flags = reader_u8(r);
    c->pass.is_running = flags & PASS_IS_RUNNING;
    c->pass.only_counts = flags & PASS_ONLY_COUNTS;
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) *numbers[i] = reader_varint(r);
    uint64_t cleanings = reader_varint(r);
    if (cleanings > CLEANINGS_MAX) reader_fail(r);
    for (; c->cleaning_count < cleanings && !r->failed; c->cleaning_count++) {
        c->cleanings[c->cleaning_count].end = reader_varint(r);
        c->cleanings[c->cleaning_count].ms = reader_varint(r);
    }
    restore_gaps(&stream->segments, r);
    restore_output(m, &c->output, r);
    if (!segment_list_is_valid(&stream->segments) || !compaction_is_valid(stream)) reader_fail(r);
}

void compactions_restore(struct queue_machine *m, struct reader *r)
{
    if (reader_u8(r) != COMPACTION_VERSION || !machine_has(m, SINCE_COMPACTION)) reader_fail(r);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct queue *q = queue_find(m, reader_le64(r));
        if (!q || !stream_of(q) || stream_of(q)->compaction) reader_fail(r);
        else restore(m, stream_of(q), r);
    }
}

/* --- Invariants --- */

bool compaction_is_valid(const struct queue_stream *stream)
{
    const struct stream_compaction *c = stream->compaction;
    if (!c) return !stream->segments.removed;
    for (uint32_t i = 0; i < c->cleaning_count; i++) {
        const struct cleaning *cleaning = &c->cleanings[i];
        if (cleaning->end > c->pass.clean_end) return false;
        if (i && (cleaning[-1].end >= cleaning->end || cleaning[-1].ms > cleaning->ms)) return false;
    }
    if (c->pass.horizon > c->pass.clean_end || c->pass.clean_end > c->closed_end) return false;
    if (c->pass.end > c->closed_end || c->closed_end > stream->segments.next) return false;
    if (c->pass.start > stream->segments.start || c->counted_start > stream->segments.start) return false;
    return (c->pass.is_running || !c->output.count) && c->output.next <= c->pass.end &&
           segment_list_is_valid(&c->output);
}
