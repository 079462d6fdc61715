#include "node/queue/machine/trace_block.h"

#include "base/check.h"

enum { BLOCK_VERSION = 1 };

/* Returns the offset of the counted text plus one, or 0 for an empty text. A block stores each text once. */
static uint64_t add_text(struct buf *texts, struct slice text)
{
    size_t before = texts->size;
    if (!text.size) return 0;
    buf_put_counted(texts, text);
    const uint8_t *earlier = memmem(texts->data, before, texts->data + before, texts->size - before);
    if (!earlier) return before + 1;
    texts->size = before;
    return (uint64_t)(earlier - texts->data) + 1;
}

void trace_writer_add(struct trace_writer *w, const struct trace_record *record)
{
    CHECK(record->key.size <= TRACE_KEY_MAX);
    CHECK((record->key.size > 0) == (record->event <= TRACE_NOT_ENQUEUED));
    if (!w->records.size) w->base_ms = record->wall_ms;
    w->has_ranges |= record->event >= TRACE_PAGE_REMOVED;
    buf_put_u8(&w->records, record->event);
    buf_put_u8(&w->records, record->detail);
    buf_put_varint(&w->records, record->wall_ms - w->base_ms); /* It wraps around if the clock has stepped back. */
    buf_put_varint(&w->records, record->position);
    buf_put_varint(&w->records, add_text(&w->texts, record->client));
    buf_put_varint(&w->records, add_text(&w->texts, record->text));
    if (record->key.size) buf_put_counted(&w->records, record->key);
}

void trace_writer_encode(const struct trace_writer *w, struct buf *out)
{
    buf_put_u8(out, BLOCK_VERSION);
    buf_put_u8(out, w->has_ranges);
    buf_put_le64(out, w->base_ms);
    buf_put_counted(out, buf_slice(&w->texts));
    buf_put_slice(out, buf_slice(&w->records));
}

bool trace_writer_load(struct trace_writer *w, struct slice block)
{
    struct trace_reader r = trace_reader_of(block);
    if (r.records.failed) return false;
    w->base_ms = r.base_ms;
    w->has_ranges = r.has_ranges;
    buf_set(&w->texts, r.texts);
    buf_set(&w->records, reader_bytes(&r.records, reader_left(&r.records)));
    return true;
}

void trace_writer_close(struct trace_writer *w)
{
    buf_close(&w->texts);
    buf_close(&w->records);
    *w = (struct trace_writer){0};
}

/* --- reading --- */

struct trace_reader trace_reader_of(struct slice block)
{
    struct trace_reader r = {.records = reader_of(block)};
    if (reader_u8(&r.records) != BLOCK_VERSION) reader_fail(&r.records);
    r.has_ranges = reader_u8(&r.records);
    r.base_ms = reader_le64(&r.records);
    r.texts = reader_counted(&r.records);
    return r;
}

static struct slice read_text(struct trace_reader *r)
{
    struct reader texts = reader_of(r->texts);
    uint64_t reference = reader_varint(&r->records);
    if (!reference) return (struct slice){0};
    reader_bytes(&texts, reference - 1);
    struct slice text = reader_counted(&texts);
    if (texts.failed) reader_fail(&r->records);
    return text;
}

bool trace_reader_next(struct trace_reader *r, struct trace_record *record)
{
    if (!reader_left(&r->records)) return false;
    struct slice head = reader_bytes(&r->records, 2);
    if (!head.data) return false;
    record->event = head.data[0];
    record->detail = head.data[1];
    record->wall_ms = r->base_ms + reader_varint(&r->records);
    record->position = reader_varint(&r->records);
    record->client = read_text(r);
    record->text = read_text(r);
    record->key = record->event <= TRACE_NOT_ENQUEUED ? reader_counted(&r->records) : (struct slice){0};
    if (record->event < TRACE_ENQUEUED || record->event > TRACE_STOPPED) reader_fail(&r->records);
    return !r->records.failed;
}

/* Closes `bytes`. */
static bool contains(const struct trace_reader *r, struct buf *bytes)
{
    bool is_found =
        reader_left(&r->records) && memmem(r->records.at, reader_left(&r->records), bytes->data, bytes->size);
    buf_close(bytes);
    return is_found;
}

bool trace_reader_may_have_key(const struct trace_reader *r, struct slice key)
{
    struct buf bytes = {0};
    buf_put_counted(&bytes, key);
    return contains(r, &bytes);
}

bool trace_reader_may_have_position(const struct trace_reader *r, uint64_t position)
{
    struct buf bytes = {0};
    if (r->has_ranges) return true;
    buf_put_varint(&bytes, position);
    return contains(r, &bytes);
}
