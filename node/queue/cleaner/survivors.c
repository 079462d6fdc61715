#include "node/queue/cleaner/survivors.h"

#include "base/u64.h"

enum {
    SPAN_MAX = INT32_MAX,         /* of one batch, as in Kafka */
    COMPRESSED_BYTES = 256 << 10, /* the records of a compressed batch, before the compression */
};

void survivors_init(struct survivors *s, uint64_t first, uint64_t ms)
{
    CHECK(!s->batches.data);
    *s = (struct survivors){.next = first, .ms = ms};
}

void survivors_close(struct survivors *s)
{
    buf_close(&s->batches);
    buf_close(&s->data);
    buf_close(&s->originals);
    *s = (struct survivors){0};
}

static void put_batch(struct survivors *s, const struct run_line *line, struct slice data, struct slice originals)
{
    CHECK(line->messages);
    CHECK(line->size == data.size);
    CHECK(line->extra == originals.size);
    buf_put(&s->batches, line, sizeof *line);
    buf_put_slice(&s->batches, data);
    buf_put_slice(&s->batches, originals);
    s->next = line->first + line->messages;
    s->has_begun = true;
}

static void open_batch(struct survivors *s, uint16_t flags)
{
    CHECK(!s->is_open);
    s->is_open = true;
    s->line = (struct run_line){.first = s->next, .ms = s->ms, .flags = flags | RUN_COMPACTED};
    buf_clear(&s->data);
    buf_clear(&s->originals);
    if (flags & RUN_KAFKA) kafka_batch_begin(&s->builder, &s->data, (int64_t)s->next);
}

/* The batch takes as much as it can of the gap before `end`. */
static void close_batch(struct survivors *s, uint64_t end)
{
    struct run_line *line = &s->line;
    if (!s->is_open) return;
    CHECK(end >= line->first + line->messages);
    s->is_open = false;
    line->messages = (uint32_t)u64_min(end - line->first, SPAN_MAX);
    if (line->flags & RUN_KAFKA) {
        s->builder.batch.span = line->messages;
        kafka_batch_end(&s->builder);
        line->entries = 1;
        line->filter[0] = s->builder.batch.max_timestamp > 0 ? (uint64_t)s->builder.batch.max_timestamp : 0;
    }
    line->size = (uint32_t)s->data.size;
    line->extra = (uint32_t)s->originals.size;
    put_batch(s, line, buf_slice(&s->data), buf_slice(&s->originals));
    if (s->data.size > 2 * COMPRESSED_BYTES) buf_close(&s->data);
}

/* What the open batch cannot cover becomes Kafka batches without records. */
void survivors_finish(struct survivors *s, uint64_t end)
{
    close_batch(s, end);
    while (s->next < end) {
        open_batch(s, RUN_KAFKA);
        close_batch(s, end);
    }
    CHECK(s->next == end);
}

/* --- Kafka's records --- */

static bool takes_record(const struct survivors *s, uint16_t attributes, const struct kafka_record *record)
{
    const struct kafka_batch *batch = &s->builder.batch;
    if (!s->is_open || !(s->line.flags & RUN_KAFKA)) return false;
    size_t size = s->data.size + record->key.size + record->value.size + record->headers.size;
    if (size > (batch->attributes & KAFKA_BATCH_COMPRESSION ? COMPRESSED_BYTES : RUN_LINE_BYTES)) return false;
    if ((uint64_t)record->offset - s->line.first >= SPAN_MAX) return false;
    if ((attributes ^ batch->attributes) & KAFKA_BATCH_LOG_APPEND_TIME) return false;
    if (attributes & KAFKA_BATCH_LOG_APPEND_TIME) return record->timestamp == batch->base_timestamp;
    /* Some clients read the difference between two timestamps as 32 bits. */
    return (uint64_t)record->timestamp - (uint64_t)batch->base_timestamp + INT32_MAX <= 2 * (uint64_t)INT32_MAX;
}

/* A gap goes to the beginning of the next batch, because some clients are slow to pass one at the end. */
static void add_record(struct survivors *s, const struct keyed_messages *source, const struct kafka_record *record)
{
    uint64_t offset = (uint64_t)record->offset;
    struct kafka_batch *batch = &s->builder.batch;
    if (!takes_record(s, source->attributes, record)) {
        close_batch(s, s->line.flags & RUN_KAFKA ? s->line.first + s->line.messages : offset);
        if (offset - s->next >= SPAN_MAX) survivors_finish(s, offset);
        open_batch(s, RUN_KAFKA);
        batch->attributes = source->attributes & KAFKA_BATCH_LOG_APPEND_TIME;
    }
    /* Producers leave small batches uncompressed. */
    if (!(batch->attributes & KAFKA_BATCH_COMPRESSION))
        batch->attributes |= source->attributes & KAFKA_BATCH_COMPRESSION;
    kafka_batch_add_at(&s->builder, record);
    s->line.messages = batch->span;
    s->line.ms = s->ms; /* A reader that begins at a time must not miss this record. */
}

/* --- Other protocols' messages. Their timestamp and filter are in the index record, so batches are never merged. --- */

static bool takes_entry(const struct survivors *s, const struct run_line *source, const struct log_message *m)
{
    return s->is_open && !(s->line.flags & RUN_KAFKA) && s->source == source->first &&
           m->offset == s->line.first + s->line.entries && s->line.entries < RUN_ENTRIES_MAX &&
           s->data.size + m->bytes.size <= RUN_LINE_BYTES;
}

static void add_entry(struct survivors *s, const struct run_line *source, const struct log_message *m)
{
    if (!takes_entry(s, source, m)) {
        survivors_finish(s, m->offset);
        open_batch(s, source->flags & (RUN_FILTERED | RUN_UNVALUED | RUN_CONTENTS));
        memcpy(s->line.filter, source->filter, sizeof source->filter);
        s->source = source->first;
    }
    buf_put_be32(&s->data, (uint32_t)m->bytes.size);
    buf_put_slice(&s->data, m->bytes);
    if (m->original.data) {
        buf_put_varint(&s->originals, s->line.entries);
        buf_put_counted(&s->originals, m->original);
    }
    s->line.messages = ++s->line.entries;
}

void survivors_add(struct survivors *s, const struct keyed_messages *source, const struct log_message *m)
{
    CHECK(m->offset >= s->next);
    s->ms = source->line.ms;
    if (m->record) add_record(s, source, m->record);
    else add_entry(s, &source->line, m);
}

void survivors_add_sub_batch(struct survivors *s, const struct run_piece *piece, const struct run_line *line)
{
    CHECK(line->flags & RUN_PACKED);
    s->ms = line->ms;
    if (s->has_begun || s->is_open || line->first > s->next) survivors_finish(s, line->first);
    put_batch(s, line, run_piece_entries(piece, line), run_piece_extra(piece, line));
}
