/* Stores the messages that survive a pass in new segments, and swaps those for the old ones. */
#include "node/queue/machine/streams/compaction_private.h"

/* --- Writing --- */

/* Returns false unless `data` is a batch that the cleaner may write. Sets `messages` to those that it really has. */
static bool count_messages(const struct run_line *line, struct slice data, uint32_t *messages)
{
    struct reader r = reader_of(slice_of(data.data, line->size));
    struct batch_header header;
    struct run_entry entry;
    if (line->flags & RUN_KAFKA) {
        if (!batch_header_read_sparse(data, &header) || reader_be64(&r) != line->first) return false;
        *messages = header.records;
        return line->flags == (RUN_KAFKA | RUN_COMPACTED) && line->entries == 1 && !line->extra &&
               header.span == line->messages;
    }
    uint16_t kind = line->flags & ~(RUN_FILTERED | RUN_UNVALUED | RUN_CONTENTS);
    uint32_t entries = 0;
    for (*messages = 0; run_entry_next(&r, &entry); entries++) {
        if (entry.packed != (kind == RUN_PACKED)) return false;
        *messages += entry.messages;
    }
    if (r.failed || !entries || entries != line->entries) return false;
    if (kind == RUN_PACKED) return entries == 1 && !line->extra && *messages == line->messages;
    return kind == RUN_COMPACTED && *messages <= line->messages;
}

/* The cleaner merges segments by an estimate of their sizes, so the output may be larger than other segments. */
static struct log_run *segment_for(struct queue_machine *m, struct queue *q, const struct run_line *line, uint64_t size)
{
    struct segment_list *output = &stream_of(q)->compaction->output;
    struct log_run *r = output->count ? &output->runs[output->count - 1] : NULL;
    uint64_t size_max = u64_min(2 * stream_segment_bytes(queue_current_settings(q)), RUN_SIZE_MAX);
    if (r && run_size(r->run) + size <= size_max && run_lines(r->run) < RUN_LINES_MAX) return r;
    output->runs = mem_grow(output->runs, &output->capacity, output->count + 1, sizeof *output->runs);
    r = &output->runs[output->count++];
    *r = (struct log_run){.number = ++m->run_number, .first = line->first, .first_stamp_ms = line->ms};
    r->run = run_begin(m->store, r->number, queue_id_of(q), line->first);
    return r;
}

static void append(struct queue_machine *m, struct queue *q, struct run_line line, struct part data, uint32_t messages)
{
    struct segment_list *output = &stream_of(q)->compaction->output;
    struct log_run *r = segment_for(m, q, &line, data.size);
    CHECK(messages <= line.messages);
    if (line.flags & RUN_KAFKA && !r->record_end_ms && run_lines(r->run)) r->record_end_ms = r->last_stamp_ms + 1;
    line.ms = r->last_stamp_ms = u64_max(line.ms, r->last_stamp_ms);
    if (line.flags & RUN_KAFKA || r->record_end_ms)
        r->record_end_ms = u64_max(r->record_end_ms, run_line_record_ms(&line) + 1);
    if (line.flags & RUN_KAFKA) line.filter[1] = r->record_end_ms - 1;
    run_append(r->run, &line, data);
    segment_list_note_gap(output, line.messages - messages);
    output->next = line.first + line.messages;
    output->bytes += data.size;
    /* Stream clients wait for a chunk that begins at this offset. The cleaner always keeps the stream's last message. */
    output->newest = line.flags & RUN_PACKED ? line.first : output->next - 1;
}

bool compaction_write(struct queue_machine *m, struct queue *q, struct slice batches, struct part chunk)
{
    const struct stream_compaction *c = stream_of(q)->compaction;
    for (struct reader r = reader_of(batches); reader_left(&r);) {
        struct run_line line;
        uint32_t messages;
        struct slice record = reader_bytes(&r, sizeof line);
        if (r.failed) return false;
        memcpy(&line, record.data, sizeof line);
        struct slice data = reader_bytes(&r, (size_t)line.size + line.extra);
        if (r.failed || !count_messages(&line, data, &messages)) return false;
        if (line.first >= c->pass.end || line.messages > c->pass.end - line.first) return false;
        if (line.ms > INT64_MAX || run_line_record_ms(&line) > INT64_MAX) return false;
        if (c->output.count && line.first != c->output.next) return false;
        append(m, q, line, (struct part){chunk.blob, (uint32_t)(data.data - chunk.blob->data), (uint32_t)data.size},
               messages);
    }
    return true;
}

/* --- Swapping --- */

/* Finds the adjoining segments that have the output's offsets. Retention may have deleted some of them by now. */
static bool find_inputs(const struct segment_list *segments, const struct segment_list *output, size_t *from,
                        size_t *count)
{
    uint64_t first = output->runs[0].first;
    const struct log_run *r = segment_list_find(segments, first), *end = segments->runs + segments->count;
    if (!r || first < r->first || first > u64_max(r->first, segments->start)) return false;
    *from = (size_t)(r - segments->runs);
    for (*count = 1; run_next(r->run) < output->next; r++, ++*count)
        if (r + 1 == end || r[1].first != run_next(r->run)) return false;
    return run_next(r->run) == output->next;
}

/* Retention must not delete a message sooner than it would have. */
static void inherit_ages(struct segment_list *output, const struct log_run *first, const struct log_run *last)
{
    for (size_t i = 0; i < output->count; i++) {
        output->runs[i].first_ms = i ? last->last_ms : first->first_ms;
        output->runs[i].last_ms = last->last_ms;
    }
}

bool compaction_swap(struct queue_machine *m, struct queue *q)
{
    struct stream_compaction *c = stream_of(q)->compaction;
    struct segment_list *segments = &stream_of(q)->segments, *output = &c->output;
    size_t from, count;
    if (!output->count || !find_inputs(segments, output, &from, &count)) return false;
    /* The cleaner has left out what was deleted when the pass began, apart from a sub-batch that it cannot divide. */
    output->start = c->pass.start;
    if (!segment_list_is_valid(output)) return false;
    while (run_next(output->runs[0].run) <= segments->start) segment_list_drop_oldest(output);
    segment_list_set_start(output, segments->start);
    uint64_t length = segment_list_length(segments), old_messages = 0, new_messages = segment_list_length(output);
    for (size_t i = from; i < from + count; i++) old_messages += segment_list_messages_in(segments, i);
    if (new_messages > old_messages) return false;
    inherit_ages(output, &segments->runs[from], &segments->runs[from + count - 1]);
    if (output->next == segments->next) segments->newest = output->newest;
    if (!from) c->counted_start = c->pass.start;
    segment_list_replace(segments, from, count, output);
    ledger_remove(m, q, c->pass.only_counts ? REMOVED_PURGED : REMOVED_SUPERSEDED, old_messages - new_messages);
    queue_update_timer(m, q);
    CHECK(segment_list_length(segments) == length - old_messages + new_messages);
    return true;
}
