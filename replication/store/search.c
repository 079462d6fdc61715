#include "replication/store/search.h"

#include "replication/store/store_internal.h"

struct search {
    struct job job;
    struct store *store;
    struct segment *segment; /* pinned */
    struct sought_record *records;
    size_t count;
    struct err err;
    store_items_cb done;
    void *arg;
};

/* The content is read only if its size is sought. */
static void compare(struct search *s, struct file *file, struct location where, struct buf *content)
{
    buf_clear(content);
    for (struct sought_record *r = s->records; r < s->records + s->count && !s->err.code; r++) {
        if (r->found.segment || r->remote.size != where.size) continue;
        if (!content->size)
            s->store->params.fs->pread(file, buf_reserve(content, where.size), where.size, where.offset, &content->size,
                                       &s->err);
        if (r->checksum == record_checksum(r->remote.segment, r->remote.offset, buf_slice(content))) r->found = where;
    }
}

static void run_search(struct job *job)
{
    struct search *s = LIST_ITEM(job, struct search, job);
    struct fs *fs = s->store->params.fs;
    struct file *file;
    struct buf content = {0};
    char path[STORE_PATH_MAX];
    segment_path(s->store, s->segment, path);
    if (fs->open(fs, path, FS_READ_ONLY | FS_BULK, &file, &s->err)) return;
    for (uint32_t at = SEGMENT_HEADER_SIZE; !s->err.code && at + RECORD_HEADER_SIZE < s->segment->size;) {
        struct location where = {s->segment->id, at + RECORD_HEADER_SIZE, 0};
        size_t got = 0;
        if (fs->pread(file, &where.size, sizeof where.size, at, &got, &s->err)) break;
        if (!where.size || where.size > s->segment->size - where.offset) break;
        compare(s, file, where, &content);
        at = where.offset + where.size;
    }
    fs->close(file);
    buf_close(&content);
}

static void on_searched(struct job *job)
{
    struct search *s = LIST_ITEM(job, struct search, job);
    s->store->reads--;
    s->segment->users--;
    segment_drop_if_unused(s->store, s->segment);
    s->done(s->arg, s->err.code && s->err.code != ERR_NOT_FOUND ? &s->err : NULL);
    mem_free(s);
}

bool store_search_next(struct store *store, uint32_t *segment, struct sought_record *records, size_t count,
                       store_items_cb done, void *arg)
{
    uint32_t place = 0;
    while (place < store->manifest.segment_count && manifest_segment(&store->manifest, place).id <= *segment) place++;
    if (place == store->manifest.segment_count) return false;
    *segment = manifest_segment(&store->manifest, place).id;
    struct search *s = mem_alloc(sizeof *s);
    *s = (struct search){.job = {.run = run_search, .done = on_searched},
                         .store = store,
                         .segment = segment_find(store, *segment),
                         .records = records,
                         .count = count,
                         .done = done,
                         .arg = arg};
    CHECK(s->segment);
    s->segment->users++;
    store->reads++;
    executor_submit(store->params.executor, &s->job);
    return true;
}
