/* Writes the records that the plan itself produces, so that they do not pile up in memory. */
#include <sys/uio.h>

#include "replication/store/delta_internal.h"

enum { WRITE_BYTES = 1 << 20 };

static void run_write(struct job *job)
{
    struct delta *d = LIST_ITEM(job, struct delta, write.job);
    struct delta_write *w = &d->write;
    struct fs *fs = d->store->params.fs;
    struct file *file;
    char path[STORE_PATH_MAX];
    segment_path(d->store, w->segment, path);
    if (fs->open(fs, path, w->offset ? 0 : FS_CREATE | FS_TRUNCATE, &file, &w->err)) return;
    if (!fs->pwritev(file, &(struct iovec){w->bytes.data, w->bytes.size}, 1, w->offset, &w->err))
        fs->sync(file, &w->err);
    fs->close(file);
}

static void on_written(struct job *job)
{
    struct delta *d = LIST_ITEM(job, struct delta, write.job);
    if (d->write.err.code) d->err = d->write.err;
    buf_close(&d->write.bytes);
    d->has_job = false;
    d->store->reads--;
    d->wake(d->arg);
}

static void start_write(struct delta *d)
{
    if (d->has_job || d->err.code) return;
    d->write = (struct delta_write){
        {.run = run_write, .done = on_written}, d->open, d->open->size - (uint32_t)d->unwritten.size, d->unwritten};
    d->unwritten = (struct buf){0};
    if (d->open->size + 2 * WRITE_BYTES > segment_size_max(d->store)) d->open = NULL;
    d->has_job = true;
    d->store->reads++;
    executor_submit(d->store->params.executor, &d->write.job);
}

bool delta_can_add(struct delta *d)
{
    if (d->unwritten.size >= WRITE_BYTES) start_write(d);
    return d->unwritten.size < WRITE_BYTES;
}

struct location delta_add(struct delta *d, struct slice content)
{
    struct store *store = d->store;
    CHECK(d->unwritten.size < WRITE_BYTES);
    CHECK(content.size < WRITE_BYTES);
    if (!d->open) {
        d->open = segment_add(store, store->lineage, store->next_segment++, SEGMENT_HEADER_SIZE, 0);
        segment_put_header(&d->unwritten, d->open->id, store->stamps_segments ? d->open->identity : 0);
        CHECK(delta_keep(d, d->open->id));
    }
    struct location where = {d->open->id, d->open->size + RECORD_HEADER_SIZE, (uint32_t)content.size};
    segment_put_record_header(&d->unwritten, where, content, NULL);
    buf_put_slice(&d->unwritten, content);
    d->open->size += RECORD_HEADER_SIZE + where.size;
    store->disk += RECORD_HEADER_SIZE + where.size;
    return where;
}

bool delta_finish_writes(struct delta *d)
{
    if (d->unwritten.size) start_write(d);
    return !d->unwritten.size && !d->write.bytes.size;
}
