/* Reads many contents in one job, past the cache. Neighbouring records share one read and one blob. */
#include "replication/store/store_internal.h"

enum { GAP_BYTES_MAX = 1024 }; /* Reading so much in vain is cheaper than another system call. */

struct range {
    struct segment *segment; /* NULL if it cannot be opened */
    struct store_read *first, *last;
    bool is_damaged;
};

struct uncached_job {
    struct job job;
    struct store *store;
    struct range *ranges;
    size_t count, capacity;
    void (*done)(void *arg);
    void *arg;
};

bool content_is_intact(struct location where, struct part content, size_t size)
{
    if (content.offset + content.size > size) return false;
    struct reader header =
        reader_of(slice_of(content.blob->data + content.offset - RECORD_HEADER_SIZE, RECORD_HEADER_SIZE));
    return reader_le32(&header) == where.size &&
           reader_le64(&header) == record_checksum(where.segment, where.offset, part_slice(content));
}

static void read_range(const struct store *store, struct range *range)
{
    uint32_t start = range->first->where.offset - RECORD_HEADER_SIZE;
    struct blob *bytes = blob_create(range->last->where.offset + range->last->where.size - start);
    size_t got = 0;
    if (segment_pread(store, range->segment, bytes->data, bytes->size, start, &got, NULL)) got = 0;
    for (struct store_read *read = range->first; read <= range->last; read++) {
        struct location where = read->where;
        struct part content = {bytes, where.offset - start, where.size};
        bool is_intact = content_is_intact(where, content, got);
        if (is_intact) read->content = (struct part){blob_ref(bytes), content.offset, content.size};
        range->is_damaged |= !is_intact;
    }
    blob_unref(bytes);
}

static void run_reads(struct job *job)
{
    struct uncached_job *j = LIST_ITEM(job, struct uncached_job, job);
    for (size_t i = 0; i < j->count; i++)
        if (j->ranges[i].segment) read_range(j->store, &j->ranges[i]);
}

static void report_damage(struct store *store, struct segment *s)
{
    char path[STORE_PATH_MAX];
    struct err err;
    segment_path(store, s, path);
    err_set(&err, ERR_CORRUPT, "%s: a record is damaged or cannot be read", path);
    damage_mark(store, &s->damaged, &err, false);
}

static void on_read(struct job *job)
{
    struct uncached_job *j = LIST_ITEM(job, struct uncached_job, job);
    for (size_t i = 0; i < j->count; i++) {
        struct segment *s = j->ranges[i].segment;
        if (!s) continue;
        if (j->ranges[i].is_damaged) report_damage(j->store, s);
        CHECK(s->users > 0);
        s->users--;
        segment_drop_if_unused(j->store, s);
    }
    j->store->reads--;
    j->done(j->arg);
    mem_free(j->ranges);
    mem_free(j);
}

static bool follows(struct location before, struct location where)
{
    uint32_t next = before.offset + before.size + RECORD_HEADER_SIZE;
    return where.segment == before.segment && where.offset >= next && where.offset - next <= GAP_BYTES_MAX;
}

void store_read_uncached(struct store *store, struct store_read *reads, size_t count, void (*done)(void *arg),
                         void *arg)
{
    struct uncached_job *j = mem_alloc(sizeof *j);
    *j = (struct uncached_job){{.run = run_reads, .done = on_read}, store, .done = done, .arg = arg};
    for (size_t i = 0; i < count; i++) {
        struct store_read *read = &reads[i];
        CHECK(!read->content.blob);
        j->job.bytes += read->where.size;
        if (i && follows(read[-1].where, read->where)) {
            j->ranges[j->count - 1].last = read;
            continue;
        }
        struct segment *s = store_has(store, read->where) ? segment_find(store, read->where.segment) : NULL;
        if (s && segment_open_for_job(store, s, NULL)) s = NULL;
        if (s) s->users++;
        j->ranges = mem_grow(j->ranges, &j->capacity, j->count + 1, sizeof *j->ranges);
        j->ranges[j->count++] = (struct range){s, read, read};
    }
    store->reads++;
    executor_submit(store->params.read_executor, &j->job);
}
