#include "node/queue/machine/stream_visibility.h"

#include "base/bisect.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/formats/kafka/batch.h"
#include "replication/store/run_small.h"

struct visible_fetch {
    struct stream_visibility visibility; /* with a reference */
    run_fetch_cb ready;
    void *arg;
};

static size_t first_ending_after(const struct stream_visibility *v, uint64_t offset)
{
    const struct aborted_transaction *items = (const void *)v->aborted->data;
    return BISECT(i, 0, v->aborted_count, items[i].end <= offset);
}

bool stream_visibility_is_aborted(const struct stream_visibility *v, const struct run_piece *piece,
                                  const struct run_line *line)
{
    if (!v->aborted_count || !(line->flags & RUN_KAFKA)) return false;
    struct reader r = reader_of(run_piece_entries(piece, line));
    struct kafka_batch batch;
    if (!kafka_batch_next(&r, &batch) || !(batch.attributes & KAFKA_BATCH_TRANSACTIONAL)) return false;
    const struct aborted_transaction *items = (const void *)v->aborted->data;
    for (size_t i = first_ending_after(v, line->first); i < v->aborted_count; i++) {
        if (items[i].producer == (uint64_t)batch.producer_id && items[i].first <= line->first) return true;
        if (items[i].stable > line->first) break;
    }
    return false;
}

uint64_t run_visible_end(const struct run *run, const struct stream_visibility *v)
{
    return u64_min(run_written(run), v->stable);
}

/* The attribute tells it from a gap that compaction has left. */
static void put_placeholder(struct buf *data, struct run_line *line)
{
    struct kafka_batch_builder builder;
    kafka_batch_begin(&builder, data, (int64_t)line->first);
    builder.batch.attributes = KAFKA_BATCH_TRANSACTIONAL;
    builder.batch.span = line->messages;
    kafka_batch_end(&builder);
    line->size = (uint32_t)builder.batch.bytes.size;
    line->flags |= RUN_COMPACTED;
}

/* Returns a new range with the first `count` batches. */
static struct part copy_visible(const struct stream_visibility *v, const struct run_piece *piece, uint32_t count)
{
    struct buf head = {0}, data = {0};
    buf_put_le32(&head, count);
    buf_put_le32(&head, RUN_VERSION);
    for (uint32_t i = 0; i < count; i++) {
        struct run_line line = run_piece_line(piece, i);
        uint32_t at = (uint32_t)data.size;
        if (stream_visibility_is_aborted(v, piece, &line)) put_placeholder(&data, &line);
        else buf_put(&data, run_piece_entries(piece, &line).data, (size_t)line.size + line.extra);
        line.at = at;
        buf_put(&head, &line, sizeof line);
    }
    struct blob *copy = blob_create(head.size + data.size);
    memcpy(copy->data, head.data, head.size);
    if (data.size) memcpy(copy->data + head.size, data.data, data.size);
    buf_close(&head);
    buf_close(&data);
    return (struct part){copy, 0, copy->size};
}

/* Moves the reference to `range`. */
static struct part hide(const struct stream_visibility *v, struct part range)
{
    struct run_piece piece;
    uint32_t count = 0;
    bool has_aborted = false;
    if (!range.blob || !run_piece_open(range, &piece)) return range;
    for (; count < piece.lines; count++) {
        struct run_line line = run_piece_line(&piece, count);
        if (line.first >= v->stable) break;
        has_aborted = has_aborted || stream_visibility_is_aborted(v, &piece, &line);
    }
    if (count == piece.lines && !has_aborted) return range;
    struct part visible = count ? copy_visible(v, &piece, count) : (struct part){0};
    blob_unref(range.blob);
    return visible;
}

static void on_fetched(void *arg, struct part range, const struct err *err)
{
    struct visible_fetch *f = arg;
    f->ready(f->arg, hide(&f->visibility, range), err);
    blob_unref(f->visibility.aborted);
    mem_free(f);
}

/* A fetch reads only what is written when it begins, so a transaction that opens later cannot be in its range. */
void run_fetch_visible(struct run *run, const struct stream_visibility *v, const struct run_want *want,
                       uint64_t bytes_max, run_fetch_cb ready, void *arg)
{
    if (!v->aborted_count && v->stable >= run_written(run)) {
        run_fetch_small(run, want, bytes_max, ready, arg);
        return;
    }
    struct visible_fetch *f = mem_alloc(sizeof *f);
    *f = (struct visible_fetch){*v, ready, arg};
    if (v->aborted) blob_ref(v->aborted);
    run_fetch_small(run, want, bytes_max, on_fetched, f);
}
