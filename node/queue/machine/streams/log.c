/* What comes to a log, and what leaves it. All of it follows from the state and the entry's clock. */
#include "base/u64.h"
#include "node/formats/kafka/batch.h"
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/streams/compaction_private.h"
#include "node/queue/machine/trace.h"

struct queue_stream *queue_stream_create(struct queue_machine *m)
{
    m->streams->count++;
    struct queue_stream *l = mem_zalloc(sizeof *l);
    l->must_jump = m->streams->is_forking;
    recall_init(&l->offsets);
    list_init(&l->teams);
    return l;
}

void queue_stream_destroy(struct queue_machine *m, struct queue_stream *l)
{
    if (!l) return;
    CHECK(m->streams->count);
    m->streams->count--;
    for (size_t i = 0; i < l->segments.count; i++) run_drop(l->segments.runs[i].run);
    recall_close(&l->offsets);
    teams_drop(&l->teams);
    idempotence_forget_stream(m, l);
    compaction_close(m, l);
    stream_transactions_close(m, l);
    mem_free(l->segments.runs);
    mem_free(l->segments.gaps.items);
    mem_free(l);
}

/* --- runs --- */

/* How much is kept; below 0: no matter. */
static int64_t bytes_kept(const struct queue_settings *s)
{
    if (s->compaction.mode == COMPACTION_ONLY) return QUEUE_NO_LIMIT;
    return s->is_log ? s->max_length_bytes : s->log_bytes;
}

int64_t stream_age_limit_ms(const struct queue_settings *s)
{
    return s->compaction.mode == COMPACTION_ONLY ? QUEUE_NO_LIMIT : s->log_age_ms;
}

uint64_t stream_segment_ms(const struct queue_settings *s)
{
    uint64_t ms = s->compaction.mode ? COMPACTION_SEGMENT_MS : UINT64_MAX;
    if (s->log_run_ms > 0) ms = (uint64_t)s->log_run_ms;
    if (s->compaction.max_lag_ms > 0) ms = u64_min(ms, (uint64_t)s->compaction.max_lag_ms);
    return u64_max(ms, LOG_RUN_MS_MIN);
}

bool stream_has_closed(const struct queue_stream *stream, const struct log_run *r)
{
    return stream->compaction && r->first < stream->compaction->closed_end;
}

uint64_t stream_segment_bytes(const struct queue_settings *s)
{
    uint64_t usual = s->compaction.mode ? COMPACTION_SEGMENT_BYTES : LOG_RUN_BYTES;
    uint64_t max = s->is_log && s->log_run_bytes >= 0 ? (uint64_t)s->log_run_bytes : usual;
    if (bytes_kept(s) >= 0 && (uint64_t)bytes_kept(s) / LOG_RUN_SHARE < max)
        max = (uint64_t)bytes_kept(s) / LOG_RUN_SHARE;
    if (max > RUN_SIZE_MAX) max = RUN_SIZE_MAX;
    return max > LOG_RUN_BYTES_MIN ? max : LOG_RUN_BYTES_MIN;
}

static uint64_t wall_ms(const struct queue_machine *m)
{
    return machine_clock_wall_ms(&m->clock, m->now_ms);
}

/* Readers search a run by timestamp, so a wall clock that has stepped back ends the run. */
static bool is_full(const struct queue_machine *m, const struct queue *q, const struct log_run *r, uint64_t more,
                    uint64_t at_ms)
{
    const struct queue_settings *settings = queue_current_settings(q);
    int64_t age = stream_age_limit_ms(settings);
    return run_size(r->run) + more > stream_segment_bytes(settings) || run_lines(r->run) >= RUN_LINES_MAX ||
           at_ms - r->first_ms >= stream_segment_ms(settings) || stream_has_closed(stream_of(q), r) ||
           (age >= 0 && at_ms - r->first_ms > (uint64_t)age / LOG_RUN_SHARE) ||
           wall_ms(m) + ENTRY_CLOCK_STEP_MS < r->last_stamp_ms;
}

/* Readers search by timestamp, so a copied batch is neither older than the one before it, nor from the future. */
static uint64_t stamp_of(const struct queue_machine *m, const struct queue *q, const struct command_append *c)
{
    const struct segment_list *segments = &stream_of(q)->segments;
    if (!(c->flags & APPEND_STAMPED)) return wall_ms(m);
    uint64_t stamp_ms = u64_max(c->stamp_ms, segments->count ? segments->runs[segments->count - 1].last_stamp_ms : 0);
    return stamp_ms < wall_ms(m) ? stamp_ms : wall_ms(m);
}

/* Returns the run that takes the next batch, with the batch's times as its last ones. */
static struct log_run *run_for(struct queue_machine *m, struct queue *q, uint64_t size, uint64_t stamp_ms)
{
    struct queue_stream *l = stream_of(q);
    struct log_run *r = l->segments.count ? &l->segments.runs[l->segments.count - 1] : NULL;
    uint64_t at_ms = u64_max(timer_start_ms(m, UINT64_MAX), r ? r->last_ms : 0);
    if (!r || l->must_jump || run_next(r->run) != l->segments.next || is_full(m, q, r, size, at_ms)) {
        if (l->must_jump) stream_jump(m, q);
        l->segments.runs =
            mem_grow(l->segments.runs, &l->segments.capacity, l->segments.count + 1, sizeof *l->segments.runs);
        r = &l->segments.runs[l->segments.count++];
        *r = (struct log_run){
            .number = ++m->run_number, .first = l->segments.next, .first_ms = at_ms, .first_stamp_ms = stamp_ms};
        r->run = run_begin(m->store, r->number, queue_id_of(q), l->segments.next);
    }
    if (queue_current_settings(q)->compaction.mode) m->streams->compaction_changes++;
    r->last_ms = at_ms;
    r->last_stamp_ms = u64_max(stamp_ms, r->last_stamp_ms);
    CHECK(r->first_ms <= r->last_ms);
    CHECK(r->first_stamp_ms <= r->last_stamp_ms);
    return r;
}

/* A segment from before the limit was set or lowered can hold most of what the limit is meant to keep. */
static bool is_too_large(const struct queue_machine *m, const struct segment_list *segments, uint64_t limit)
{
    if (segments->count < 2 || segments->bytes <= limit) return false;
    uint64_t oldest = run_size(segments->runs[0].run);
    CHECK(oldest <= segments->bytes);
    return segments->bytes - oldest >= limit - limit / LOG_RUN_SHARE || !machine_has(m, SINCE_RETENTION_FLOOR);
}

static bool is_too_old(const struct queue_machine *m, const struct queue *q)
{
    int64_t age = stream_age_limit_ms(queue_current_settings(q));
    return stream_of(q)->segments.count && age >= 0 &&
           m->now_ms >= stream_of(q)->segments.runs[0].last_ms + (uint64_t)age;
}

/* The end of a copy for replay is no discard, because its queue has had the message. */
static void drop_oldest(struct queue_machine *m, struct queue *q, enum removal_reason reason)
{
    uint64_t messages = queue_stream_messages(q), copies = queue_stream_counted_copies(m, q);
    CHECK(!messages || !copies);
    segment_list_drop_oldest(&stream_of(q)->segments);
    stream_transactions_forget(m, stream_of(q), segment_list_first(&stream_of(q)->segments));
    if (stream_of(q)->compaction) m->streams->compaction_changes++;
    ledger_remove(m, q, reason, messages - queue_stream_messages(q));
    ledger_remove(m, NULL, reason == REMOVED_RETENTION ? REMOVED_SUPERSEDED : reason,
                  copies - queue_stream_counted_copies(m, q));
}

/* Nobody can have read the messages from the stable offset on. */
static bool has_stable_segment(const struct queue_stream *l)
{
    return l->segments.count && (!l->transactions || run_next(l->segments.runs[0].run) <= stream_stable_offset(l));
}

/* By size the newest run stays, as with others' brokers; by age everything goes. */
void queue_stream_apply_retention(struct queue_machine *m, struct queue *q)
{
    struct queue_stream *l = stream_of(q);
    int64_t bytes = bytes_kept(queue_current_settings(q));
    if (!l || queue_is_suspended(q)) return;
    while (l->segments.count && !log_is_kept(q)) drop_oldest(m, q, REMOVED_RETENTION);
    while (bytes >= 0 && is_too_large(m, &l->segments, (uint64_t)bytes) && has_stable_segment(l))
        drop_oldest(m, q, REMOVED_RETENTION);
    while (is_too_old(m, q) && has_stable_segment(l)) drop_oldest(m, q, REMOVED_RETENTION);
    if (stream_age_limit_ms(queue_current_settings(q)) >= 0) queue_update_timer(m, q);
}

void stream_trim(struct queue_machine *m, struct queue *q, uint64_t offset)
{
    struct segment_list *segments = &stream_of(q)->segments;
    CHECK(offset <= segments->next);
    if (offset <= queue_machine_start_offset(m, queue_id_of(q))) return;
    while (segments->count && run_next(segments->runs[0].run) <= offset) drop_oldest(m, q, REMOVED_PURGED);
    uint64_t length = segment_list_length(segments);
    segment_list_set_start(segments, offset);
    ledger_remove(m, q, REMOVED_PURGED, length - segment_list_length(segments));
    if (stream_of(q)->compaction) m->streams->compaction_changes++;
    queue_update_timer(m, q);
    CHECK(segment_list_first(segments) == offset_gaps_skip(&segments->gaps, offset));
}

uint64_t log_discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects)
{
    struct queue *q = queue_find(m, c->range.owner);
    struct content_range prefix;
    uint64_t end = c->range.first + c->range.count;
    (void)effects;
    if (c->range.owner & TRACE_OWNER || !discard_finds_prefix(m, &c->range, &prefix)) return 0;
    uint64_t length = segment_list_length(&stream_of(q)->segments);
    while (segment_list_first(&stream_of(q)->segments) < end) drop_oldest(m, q, REMOVED_DAMAGED);
    const struct offset_gaps *gaps = &stream_of(q)->segments.gaps;
    CHECK(segment_list_first(&stream_of(q)->segments) == offset_gaps_skip(gaps, end));
    /* Compaction may have left these segments empty, but 0 would mean that nothing has happened. */
    return u64_max(length - segment_list_length(&stream_of(q)->segments), 1);
}

void streams_correct_ages(struct queue_machine *m)
{
    if (m->streams->compaction_changes) m->streams->compaction_changes++;
    for (size_t i = 0; m->streams->count && i < m->queue_count; i++) {
        struct queue_stream *l = stream_of(m->order[i]);
        for (size_t n = l ? l->segments.count : 0; n && l->segments.runs[n - 1].last_ms > m->now_ms; n--) {
            struct log_run *r = &l->segments.runs[n - 1];
            r->last_ms = m->now_ms;
            if (r->first_ms > m->now_ms) r->first_ms = m->now_ms;
        }
        struct stream_compaction *c = l ? l->compaction : NULL;
        for (uint32_t n = 0; c && n < c->cleaning_count; n++)
            c->cleanings[n].ms = u64_min(c->cleanings[n].ms, m->now_ms);
        if (l) queue_update_timer(m, m->order[i]);
    }
}

uint64_t queue_stream_deadline_ms(const struct queue *q)
{
    if (!stream_of(q) || !has_stable_segment(stream_of(q)) || stream_age_limit_ms(queue_current_settings(q)) < 0)
        return UINT64_MAX;
    return stream_of(q)->segments.runs[0].last_ms + (uint64_t)stream_age_limit_ms(queue_current_settings(q));
}

/* --- appending --- */

/* Neighbouring entries of a command that go in together. */
struct stretch {
    struct slice bytes;
    uint32_t messages;
    uint32_t entries;
    bool packed;
};

static void count(const struct queue_machine *m, struct queue *q, uint32_t messages, uint64_t size)
{
    struct queue_stream *l = stream_of(q);
    if (messages) queue_note_append(m, q, l->segments.next);
    l->segments.newest = l->segments.next;
    l->segments.next += messages;
    l->segments.bytes += size;
}

static void put(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk,
                struct stretch *s, size_t originals)
{
    if (!s->entries) return;
    struct queue_stream *l = stream_of(q);
    uint64_t size = s->bytes.size + originals;
    struct log_run *r = run_for(m, q, size, stamp_of(m, q, c));
    if (r->record_end_ms) r->record_end_ms = u64_max(r->record_end_ms, r->last_stamp_ms + 1);
    uint16_t flags = (uint16_t)((c->flags & (APPEND_VALUED | APPEND_UNVALUED) ? RUN_FILTERED : 0) |
                                (c->flags & APPEND_UNVALUED ? RUN_UNVALUED : 0) | (s->packed ? RUN_PACKED : 0));
    struct run_line line = {.first = l->segments.next,
                            .ms = r->last_stamp_ms,
                            .size = (uint32_t)s->bytes.size,
                            .extra = (uint32_t)originals,
                            .messages = s->messages,
                            .entries = (uint16_t)s->entries,
                            .flags = flags,
                            .filter = {c->filter[0], c->filter[1]}};
    uint32_t offset = (uint32_t)(s->bytes.data - chunk.blob->data);
    run_append(r->run, &line, (struct part){chunk.blob, offset, (uint32_t)size});
    count(m, q, s->messages, size);
    queue_count_enqueued(q, s->messages);
    ledger_accept(m, q, s->messages);
    if (m->arrival_watcher) arrivals_report(m, queue_id_of(q), (struct part){chunk.blob, offset, (uint32_t)size}, &line);
    *s = (struct stretch){0};
}

static bool read_kafka_header(const struct command_append *c, struct batch_header *header)
{
    return c->flags & APPEND_SPARSE ? batch_header_read_sparse(c->entries, header)
                                    : batch_header_read(c->entries, header);
}

/* The batch's checksum covers neither its base offset nor its leader epoch. */
static void place_kafka_header(uint8_t header[KAFKA_BATCH_HEADER_SIZE], uint64_t offset)
{
    enum { LEADER_EPOCH_AT = 12 };
    struct buf fields = {.data = header, .size = KAFKA_BATCH_HEADER_SIZE};
    buf_set_be64(&fields, 0, offset);
    buf_set_be32(&fields, LEADER_EPOCH_AT, UINT32_MAX);
}

static void report_kafka_arrival(struct queue_machine *m, struct queue *q, struct slice header, struct slice batch,
                                 const struct run_line *line, uint64_t transactional_producer)
{
    struct blob *stored = blob_copy(batch.data, batch.size);
    memcpy(stored->data, header.data, header.size);
    if (transactional_producer) stream_transaction_hold_arrival(stream_of(q), transactional_producer, stored, line);
    else arrivals_report(m, queue_id_of(q), (struct part){stored, 0, stored->size}, line);
    blob_unref(stored);
}

uint64_t log_put_kafka(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk,
                       bool uses_append_time, uint64_t transactional_producer)
{
    struct queue_stream *l = stream_of(q);
    struct batch_header header;
    CHECK(read_kafka_header(c, &header));
    uint32_t size = (uint32_t)c->entries.size;
    uint64_t record_ms = c->record_ms <= INT64_MAX ? c->record_ms : 0;
    uint64_t previous_ms = l->segments.count ? l->segments.runs[l->segments.count - 1].last_stamp_ms : 0;
    struct log_run *r = run_for(m, q, size, stamp_of(m, q, c));
    if (uses_append_time) record_ms = r->last_stamp_ms;
    if (!r->record_end_ms && run_lines(r->run)) r->record_end_ms = previous_ms + 1;
    r->record_end_ms = u64_max(r->record_end_ms, record_ms + 1);
    struct run_line line = {.first = l->segments.next,
                            .ms = r->last_stamp_ms,
                            .size = size,
                            .messages = header.span,
                            .entries = 1,
                            .flags = header.records < header.span ? RUN_KAFKA | RUN_COMPACTED : RUN_KAFKA,
                            .filter = {record_ms, r->record_end_ms - 1}};
    uint8_t head[KAFKA_BATCH_HEADER_SIZE];
    if (uses_append_time) kafka_batch_stamp(c->entries, (int64_t)record_ms, true, head);
    else memcpy(head, c->entries.data, sizeof head);
    place_kafka_header(head, line.first);
    uint32_t rest = (uint32_t)(c->entries.data + sizeof head - chunk.blob->data);
    run_append_with_head(r->run, &line, slice_of(head, sizeof head),
                         (struct part){chunk.blob, rest, size - (uint32_t)sizeof head});
    uint64_t newest = l->segments.newest;
    count(m, q, header.span, size);
    if (transactional_producer) {
        stream_transaction_add(l, transactional_producer, line.first, header.records);
        l->segments.newest = newest; /* Stream clients wait for the newest batch, so only a commit makes it this one. */
    }
    if (header.records < header.span) {
        compaction_open(m, l);
        segment_list_note_gap(&l->segments, header.span - header.records);
        l->segments.newest = l->segments.next - 1;
    }
    queue_count_enqueued(q, header.records);
    ledger_accept(m, q, header.records);
    if (m->arrival_watcher && header.records)
        report_kafka_arrival(m, q, slice_of(head, sizeof head), c->entries, &line, transactional_producer);
    return uses_append_time ? record_ms : 0;
}

static void extend(struct stretch *s, const uint8_t *from, const uint8_t *to, const struct run_entry *e)
{
    if (!s->entries) s->bytes.data = from;
    s->bytes.size = (size_t)(to - s->bytes.data);
    s->entries++;
    s->messages += e->messages;
    s->packed = e->packed;
}

/* Remembers it, too. The stream protocol defines a skipped publishing ID as a duplicate. */
static bool is_repeated(struct producers *references, struct slice reference, uint64_t sequence)
{
    if (producers_know(references, reference, sequence)) return true;
    producers_note_stored(references, reference, sequence, false);
    return false;
}

static bool refuses_reference(const struct queue_machine *m, struct queue *q, const struct command_append *c)
{
    return (c->flags & APPEND_PRODUCER) && queue_dedup_of(q) &&
           log_refuses_name(m, &dedup_references(queue_dedup_of(q))->highest, c->producer);
}

static void note_refusal(const struct queue_machine *m, struct queue *q, const struct command_append *c)
{
    if (!(c->flags & APPEND_PRODUCER) || !machine_has(m, SINCE_EXACT_SEQUENCES) || refuses_reference(m, q, c)) return;
    struct producers *references = dedup_references(queue_open_dedup(m, q));
    for (struct reader ids = reader_of(c->ids); reader_left(&ids) >= sizeof(uint64_t);)
        producers_note_refused(references, c->producer, reader_le64(&ids));
}

/* Where a packed entry comes, and where one was dropped, a new stretch begins. */
static void put_entries(struct queue_machine *m, struct queue *q, const struct command_append *c, struct part chunk)
{
    struct reader r = reader_of(c->entries), ids = reader_of(c->ids);
    struct stretch s = {0};
    struct run_entry e;
    struct producers *references = c->flags & APPEND_PRODUCER ? dedup_references(queue_open_dedup(m, q)) : NULL;
    for (const uint8_t *from = r.at; run_entry_next(&r, &e); from = r.at) {
        bool repeated = references && is_repeated(references, c->producer, reader_le64(&ids));
        if (repeated || e.packed || s.packed || s.entries == RUN_ENTRIES_MAX) put(m, q, c, chunk, &s, 0);
        if (repeated) ledger_discard_arrival(m, q, REMOVED_DUPLICATE, e.messages);
        else extend(&s, from, r.at, &e);
    }
    put(m, q, c, chunk, &s, c->originals.size);
}

/* All entries are whole, and there is an id for each; what has originals goes into one line. */
static bool is_sound(const struct command_append *c)
{
    struct reader r = reader_of(c->entries);
    struct run_entry e;
    uint64_t entries = 0;
    bool packed = false;
    if (c->flags & APPEND_KAFKA)
        return !(c->flags & APPEND_PRODUCER) && !c->originals.size &&
               read_kafka_header(c, &(struct batch_header){0});
    while (run_entry_next(&r, &e)) {
        entries++;
        packed |= e.packed;
    }
    if (r.failed || (c->flags & APPEND_PRODUCER && c->ids.size / 8 != entries)) return false;
    return !c->originals.size || (!packed && entries <= RUN_ENTRIES_MAX);
}

void log_append(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                struct effects *effects)
{
    struct command_append c;
    bool sound = command_append_decode(command->payload, &c) && (!c.entries.size || is_sound(&c));
    struct queue *q = sound ? queue_find(m, c.queue) : NULL;
    bool from_client = port_id_node(port_base_of(port)->id) != PORT_NODE_GROUP;
    if (!q || !queue_current_settings(q)->is_log || (queue_current_settings(q)->publishes_paused && from_client) ||
        machine_port_is_refusing(port) || !c.entries.size /* The session has refused these IDs. */ ||
        refuses_reference(m, q, &c)) {
        if (q && queue_current_settings(q)->is_log) note_refusal(m, q, &c);
        machine_port_refuse(port, command, effects);
        return;
    }
    if (c.flags & (APPEND_SPARSE | APPEND_PLACED)) machine_upgrade(m, MACHINE_VERSION_1_1);
    if (c.flags & APPEND_PLACED) stream_skip_to(m, q, &c);
    if (c.flags & APPEND_KAFKA) log_put_kafka(m, q, &c, chunk, false, 0);
    else put_entries(m, q, &c, chunk);
    queue_stream_apply_retention(m, q);
}

bool queue_stream_append(struct queue_machine *m, struct queue *q, const struct enqueue_marks *marks,
                         struct blob *chunk)
{
    CHECK(queue_current_settings(q)->is_log);
    size_t size = marks->entry.size - marks->originals;
    struct command_append c = {.flags = marks->values.flags,
                               .filter = {marks->values.filter[0], marks->values.filter[1]},
                               .entries = slice_of(marks->entry.data, size)};
    if (!marks->entry.data) return false;
    c.originals = slice_of(marks->entry.data + size, marks->originals);
    if (!is_sound(&c)) return false;
    put_entries(m, q, &c, (struct part){chunk, 0, chunk->size});
    queue_stream_apply_retention(m, q);
    return true;
}

void queue_stream_keep_for_replay(struct queue_machine *m, struct queue *q, const struct stored *content)
{
    CHECK(!queue_current_settings(q)->is_log);
    struct queue_stream *l = stream_of(q);
    if (!log_is_kept(q)) return;
    uint32_t size = content->size + RUN_ENTRY_HEAD;
    struct log_run *r = run_for(m, q, size, wall_ms(m));
    struct run_line line = {.first = l->segments.next,
                            .ms = r->last_stamp_ms,
                            .size = size,
                            .messages = 1,
                            .entries = 1,
                            .flags = RUN_CONTENTS};
    run_append_message(r->run, &line, stored_part(content));
    count(m, q, 1, size);
    ledger_accept_kept(m);
    queue_stream_apply_retention(m, q);
}

/* --- readers --- */

static uint64_t place_at(const struct queue_stream *l, uint64_t *ms)
{
    size_t i = 0;
    while (i < l->segments.count && l->segments.runs[i].last_stamp_ms < *ms) i++;
    if (i < l->segments.count) return u64_max(l->segments.runs[i].first, l->segments.start);
    *ms = 0; /* all that comes is wanted */
    return l->segments.next;
}

static uint64_t within(const struct queue_stream *l, uint64_t offset)
{
    uint64_t first = segment_list_first(&l->segments);
    offset = offset_gaps_skip(&l->segments.gaps, offset);
    return offset < first ? first : offset < l->segments.next ? offset : l->segments.next;
}

static uint64_t place_of(const struct queue_machine *m, const struct queue_stream *l, const struct command_seek *c,
                         uint64_t *ms)
{
    uint64_t first = segment_list_first(&l->segments);
    const struct recall_entry *stored = c->name.size ? recall_find(&l->offsets, c->name) : NULL;
    if (stored && stored->value == LOG_BEFORE_FIRST && machine_has(m, SINCE_OFFSET_BEFORE_FIRST)) return first;
    if (stored) return within(l, stored->value + (stored->value < UINT64_MAX));
    switch (c->from) {
    case LOG_FIRST:
        return first;
    case LOG_LAST:
        return u64_max(u64_min(l->segments.newest, stream_stable_offset(l)), first);
    case LOG_OFFSET:
        return within(l, c->value);
    case LOG_TIME:
        *ms = c->value;
        return place_at(l, ms);
    case LOG_AGE:
        *ms = c->value < wall_ms(m) ? wall_ms(m) - c->value : 0;
        return place_at(l, ms);
    default: /* A reader must not begin within an open transaction, and a shovel must be able to reach this end. */
        return within(l, stream_visible_end(l));
    }
}

bool queue_machine_seek(const struct queue_machine *m, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset,
                        uint64_t *ms)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    *ms = 0;
    if (!q || !log_is_kept(q)) return false;
    *offset = place_of(m, stream_of(q), &(struct command_seek){.from = from, .value = value}, ms);
    return true;
}

void log_seek(struct queue_machine *m, struct machine_port *port, const struct command *command,
              struct effects *effects)
{
    struct command_seek c;
    struct queue *q = command_seek_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    bool found = q && log_is_kept(q);
    if (found && c.name.size &&
        (c.refuses_new_name ? !recall_find(&stream_of(q)->offsets, c.name) : log_refuses_name(m, &stream_of(q)->offsets, c.name))) {
        port_table_reply(port_base_of(port), command->number, REPLY_IN_USE, NO_RESULT,
                         slice_str("the stream cannot store the offset of another consumer name; delete unused names with "
                                   "warrenctl delete_stream_tracking"),
                         effects);
        return;
    }
    uint64_t ms = 0, offset = found ? place_of(m, stream_of(q), &c, &ms) : 0;
    struct buf fork = {0};
    if (found) stream_put_points(m, q, c.queue, &fork);
    port_table_reply(port_base_of(port), command->number, found ? REPLY_OK : REPLY_NOT_FOUND,
                     REPLY_RESULT(.position = {offset, ms}), buf_slice(&fork), effects);
    buf_close(&fork);
}
