#include "replication/store/transfer.h"

#include <sys/uio.h>

#include "base/u64.h"
#include "replication/store/delta.h"
#include "replication/store/excerpt.h"
#include "replication/store/staged.h"
#include "replication/store/store_internal.h"

/* --- source --- */

struct transfer_source {
    struct store *store;
    struct buf manifest;
    struct manifest head; /* what it says */
    struct segment **pinned;
    uint32_t pinned_count;
    bool keeps_runs;
    size_t reads;
};

struct source_read {
    struct job job;
    struct transfer_source *source;
    struct transfer_range range;
    struct segment *segment;
    struct blob *bytes;
    bool of_run;
    struct err err;
    transfer_read_cb done;
    void *arg;
};

struct transfer_source *transfer_source_open(struct store *store)
{
    if (!store->manifest_bytes.size) return NULL;
    struct transfer_source *s = mem_zalloc(sizeof *s);
    s->store = store;
    buf_put_slice(&s->manifest, buf_slice(&store->manifest_bytes));
    CHECK(manifest_decode(buf_slice(&s->manifest), &s->head, NULL) == 0);
    s->pinned = mem_zalloc((store->manifest.segment_count + 1) * sizeof(struct segment *));
    for (uint32_t i = 0; i < store->manifest.segment_count; i++) {
        struct segment *segment = segment_find(store, manifest_segment(&store->manifest, i).id);
        if (!segment) continue;
        segment->users++;
        s->pinned[s->pinned_count++] = segment;
    }
    runs_add_source(store, &s->head);
    return s;
}

struct transfer_source *transfer_source_open_empty(struct store *store, struct slice machine)
{
    if (!store->manifest_bytes.size) return NULL;
    struct transfer_source *s = mem_zalloc(sizeof *s);
    struct manifest empty = store->manifest;
    empty.segment_count = empty.run_count = 0;
    empty.segments = empty.runs = (struct slice){0};
    empty.machine = machine;
    s->store = store;
    manifest_encode(&empty, &s->manifest);
    CHECK(manifest_decode(buf_slice(&s->manifest), &s->head, NULL) == 0);
    return s;
}

static struct run *named_run(const struct transfer_source *s, uint32_t place)
{
    struct run *r = map_u64_get(&s->store->runs.by_number, manifest_run(&s->head, place).number);
    CHECK(r);
    return r;
}

void transfer_source_keep_runs(struct transfer_source *s)
{
    CHECK(!s->keeps_runs);
    s->keeps_runs = true;
    for (uint32_t i = 0; i < s->head.run_count; i++) named_run(s, i)->users++;
}

struct slice transfer_source_manifest(const struct transfer_source *s)
{
    return buf_slice(&s->manifest);
}

/* Only replaced runs are kept: a transfer may take hours, and what is dropped meanwhile must make room. */
static void read_run(struct source_read *r)
{
    struct fs *fs = r->source->store->params.fs;
    struct file *f;
    char path[RUN_PATH_MAX];
    size_t got = 0;
    run_file_path(r->source->store, &r->source->head, r->range.segment, path);
    if (fs->open(fs, path, FS_READ_ONLY, &f, &r->err)) return;
    int code = fs->pread(f, r->bytes->data, r->range.size, r->range.offset, &got, &r->err);
    fs->close(f);
    if (!code && got != r->range.size) err_set(&r->err, ERR_NOT_FOUND, "%s was deleted during the transfer", path);
}

static void run_read(struct job *job)
{
    struct source_read *r = LIST_ITEM(job, struct source_read, job);
    size_t got = 0;
    if (r->of_run) read_run(r);
    if (!r->segment) return;
    int code = segment_pread(r->source->store, r->segment, r->bytes->data, r->range.size, r->range.offset, &got,
                             &r->err);
    if (!code && got != r->range.size)
        err_set(&r->err, ERR_CORRUPT, "segment %u is truncated at offset %zu", r->segment->id, r->range.offset + got);
}

static void on_read(struct job *job)
{
    struct source_read *r = LIST_ITEM(job, struct source_read, job);
    struct store *store = r->source->store;
    r->source->reads--;
    store->reads--;
    /* A file that is losing its side files reads as zeros. */
    if (r->of_run && run_file_is_gone(store, &r->source->head, r->range.segment))
        err_set(&r->err, ERR_NOT_FOUND, "the stream segment was deleted during the transfer");
    r->done(r->arg, r->range, r->err.code ? NULL : r->bytes, r->err.code ? &r->err : NULL);
    if (r->err.code) blob_unref(r->bytes);
    mem_free(r);
}

static struct segment *pinned_segment(const struct transfer_source *s, uint32_t id)
{
    for (uint32_t i = 0; i < s->pinned_count; i++)
        if (s->pinned[i]->id == id) return s->pinned[i];
    return NULL;
}

void transfer_source_read(struct transfer_source *s, struct transfer_range range, transfer_read_cb done, void *arg)
{
    struct source_read *r = mem_zalloc(sizeof *r);
    *r = (struct source_read){
        .job = {.run = run_read, .done = on_read}, .source = s, .range = range, .done = done, .arg = arg};
    uint64_t length = s->manifest.size;
    if (range.segment & RUN_FILE) {
        length = run_file_size(&s->head, range.segment);
        if (run_file_is_gone(s->store, &s->head, range.segment))
            err_set(&r->err, ERR_NOT_FOUND, "the stream segment was deleted during the transfer");
    } else if (range.segment) {
        r->segment = pinned_segment(s, range.segment);
        length = r->segment ? r->segment->size : 0;
        if (r->segment) segment_open_for_job(s->store, r->segment, &r->err);
    }
    bool inside = range.size <= TRANSFER_READ_SIZE && (uint64_t)range.offset + range.size <= length;
    if (!inside)
        err_set(&r->err, ERR_INVALID, "segment %u does not contain the byte range %u to %llu", range.segment,
                range.offset, (unsigned long long)range.offset + range.size);
    r->bytes = blob_create(inside ? range.size : 0);
    if (!range.segment && inside) memcpy(r->bytes->data, s->manifest.data + range.offset, range.size);
    if (r->err.code) r->segment = NULL;
    r->of_run = !r->err.code && range.segment & RUN_FILE;
    s->reads++;
    s->store->reads++;
    executor_submit(s->store->params.read_executor, &r->job);
}

bool transfer_source_has_dropped(const struct transfer_source *s, struct transfer_range range)
{
    return run_file_is_gone(s->store, &s->head, range.segment | RUN_FILE_DATA);
}

/* Of the files that come before this one; of all when there is no such file. They go in the sink's order. */
static uint64_t bytes_before(const struct manifest *m, uint32_t file)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < m->segment_count; i++) {
        struct manifest_segment s = manifest_segment(m, i);
        if (s.id == file) return bytes;
        bytes += s.size;
    }
    for (uint32_t run = RUN_FILE; run < (RUN_FILE | 2 * m->run_count); run++) {
        if (run == file) return bytes;
        bytes += run_file_size(m, run);
    }
    return bytes;
}

unsigned transfer_source_done_percent(const struct transfer_source *s, struct transfer_range next)
{
    uint64_t all = bytes_before(&s->head, 0);
    if (!all || !next.segment) return 0;
    return (unsigned)((bytes_before(&s->head, next.segment) + next.offset) * 100 / all);
}

void transfer_source_verify(struct transfer_source *s, uint32_t file)
{
    store_verify_file(s->store, &s->head, file);
}

bool transfer_source_idle(const struct transfer_source *s)
{
    return !s->reads;
}

void transfer_source_close(struct transfer_source *s)
{
    CHECK(!s->reads);
    for (uint32_t i = 0; i < s->pinned_count; i++) {
        s->pinned[i]->users--;
        segment_drop_if_unused(s->store, s->pinned[i]);
    }
    for (uint32_t i = 0; s->keeps_runs && i < s->head.run_count; i++) run_release(named_run(s, i));
    runs_remove_source(s->store, &s->head);
    mem_free(s->pinned);
    buf_close(&s->manifest);
    mem_free(s);
}

/* --- sink --- */

struct incoming {
    struct segment segment; /* for its path: not in the store's table yet; a run's file (run_internal.h) has id and size */
    struct segment *same;   /* of our own, with the same bytes: it gets another name, and nothing is fetched; pinned */
    struct excerpt *excerpt; /* It is made of parts of another file; NULL: it is a copy. */
    struct file *file;
    uint32_t written;
    struct run_position
        own;      /* of a run: the part that this replica wrote itself, for which the source is not to blame */
    bool dropped; /* of a run: what comes of it is only counted */
    bool must_compare; /* The next bytes begin with an index record that is here already. */
    bool is_deleted; /* It was fetched only to verify it. */
};

struct transfer_sink {
    struct job job;     /* one at a time */
    struct job barrier; /* before it, on the thread that removes runs: it may write files of the same names */
    bool run_lost;    /* its sync failed: what can be read of it, our own part too, may never reach the disk */
    uint32_t rejected_file; /* see transfer_sink_rejected_file() */
    uint32_t skipped; /* by this job, of a run that was dropped */
    struct store *store;
    struct buf manifest; /* with our lineage */
    struct manifest head;
    struct incoming *files; /* segments, then those of runs */
    uint32_t file_count;
    uint32_t at_file;  /* first file with bytes to come */
    uint32_t ask_file; /* first file with bytes to ask for */
    uint32_t ask_offset;
    bool busy, finished;
    bool is_delta, has_other_history;
    uint64_t kept_bytes, received_bytes;
    bool avoids_alarm, bounds_overdraft;
    bool is_verifying;           /* see transfer_sink_plan_rebuild() */
    bool must_verify;            /* the result of run_plan_rebuild() */
    bool has_removed_old;
    uint64_t reserved_bytes; /* that the running write must leave free */
    uint64_t free_bytes;     /* before the last write */
    bool in_doubt;    /* not finished, but the manifest may be the one that a restart finds, or a run is lost */
    struct buf bytes; /* being written */
    struct err err;
    transfer_sink_cb done;
    void *arg;
};

static uint32_t free_lineage(const struct store *store)
{
    uint32_t highest = store->lineage;
    size_t at = 0;
    struct segment *s;
    while ((s = map_u64_next(&store->segments, &at, NULL)))
        if ((uint32_t)(s->key >> 32) > highest) highest = (uint32_t)(s->key >> 32);
    return highest + 1;
}

int transfer_sink_open(struct transfer_sink **out, struct store *store, struct slice bytes, struct err *err)
{
    struct manifest m;
    int code = manifest_decode(bytes, &m, err);
    if (code) return code;
    struct transfer_sink *sink = mem_zalloc(sizeof *sink);
    sink->store = store;
    m.lineage = free_lineage(store);
    manifest_encode(&m, &sink->manifest);
    CHECK(manifest_decode(buf_slice(&sink->manifest), &sink->head, NULL) == 0);
    sink->file_count = m.segment_count + 2 * m.run_count;
    sink->files = mem_zalloc((sink->file_count + 1) * sizeof *sink->files);
    for (uint32_t i = 0; i < m.segment_count; i++) {
        struct manifest_segment s = manifest_segment(&m, i);
        sink->files[i].segment = (struct segment){.key = (uint64_t)m.lineage << 32 | s.id, .id = s.id, .size = s.size};
        sink->files[i].segment.identity = s.identity;
        struct segment *same = segment_find_identical(store, s);
        if (!same) continue;
        same->users++;
        sink->files[i].same = same;
        sink->files[i].written = s.size;
        sink->kept_bytes += s.size;
    }
    for (uint32_t i = 0; i < 2 * m.run_count; i++) {
        struct incoming *in = &sink->files[m.segment_count + i];
        in->segment = (struct segment){.id = RUN_FILE | i, .size = run_file_size(&sink->head, RUN_FILE | i)};
        in->own = run_file_own_part(store, &sink->head, RUN_FILE | i);
        in->written = run_file_begin(store, &sink->head, RUN_FILE | i);
        sink->kept_bytes += in->written;
    }
    transfer_sink_rewind(sink);
    segments_drop_spare(store); /* those that this transfer needs are pinned */
    *out = sink;
    return 0;
}

void transfer_sink_use_delta(struct transfer_sink *sink, const struct delta *delta)
{
    sink->is_delta = true;
    for (struct incoming *in = sink->files; in < sink->files + sink->head.segment_count; in++) {
        in->excerpt = delta_excerpt(delta, in->segment.id);
        CHECK(!in->excerpt != !in->same);
        if (in->excerpt) in->written = SEGMENT_HEADER_SIZE; /* The header is written with the first record. */
    }
    transfer_sink_rewind(sink);
}

/* An index record has the time and the checksum of its batch, and a segment only grows. */
bool transfer_sink_compare_streams(struct transfer_sink *sink)
{
    for (uint32_t i = sink->head.segment_count + RUN_FILE_INDEX; i < sink->file_count; i += 2) {
        struct incoming *in = &sink->files[i];
        if (run_file_is_ahead(sink->store, &sink->head, in->segment.id)) return false;
        if (!in->own.lines) continue;
        uint32_t last = RUN_HEAD_SIZE + ((in->own.lines - 1) * RUN_LINE_SIZE);
        CHECK(last < in->written);
        sink->kept_bytes -= in->written - last;
        in->written = last;
        in->must_compare = true;
    }
    sink->at_file = 0;
    transfer_sink_rewind(sink);
    return true;
}

bool transfer_sink_has_other_history(const struct transfer_sink *sink)
{
    return sink->has_other_history;
}

uint64_t transfer_sink_kept_bytes(const struct transfer_sink *sink)
{
    return sink->kept_bytes;
}

uint64_t transfer_sink_missing_bytes(const struct transfer_sink *sink)
{
    return bytes_before(&sink->head, 0) - sink->kept_bytes;
}

uint64_t transfer_sink_received_bytes(const struct transfer_sink *sink)
{
    return sink->received_bytes;
}

static bool is_of_run(const struct incoming *in)
{
    return in->segment.id & RUN_FILE;
}

static void path_of(const struct transfer_sink *sink, const struct incoming *in, char path[static STORE_PATH_MAX])
{
    if (is_of_run(in)) run_file_path(sink->store, &sink->head, in->segment.id, path);
    else segment_path(sink->store, &in->segment, path);
}

static bool is_asked_for(const struct transfer_sink *sink)
{
    const struct incoming *in = &sink->files[sink->ask_file];
    return in->same || sink->ask_offset >= in->segment.size;
}

static struct transfer_range source_range(const struct incoming *in, uint32_t offset)
{
    uint32_t rest = in->segment.size - offset;
    if (in->excerpt) return excerpt_range(in->excerpt, offset);
    return (struct transfer_range){in->segment.id, offset, rest < TRANSFER_READ_SIZE ? rest : TRANSFER_READ_SIZE};
}

bool transfer_sink_next(struct transfer_sink *sink, struct transfer_range *range)
{
    while (sink->ask_file < sink->file_count && is_asked_for(sink)) {
        sink->ask_file++;
        sink->ask_offset = sink->files[sink->ask_file].written;
    }
    if (sink->ask_file == sink->file_count) return false;
    *range = source_range(&sink->files[sink->ask_file], sink->ask_offset);
    sink->ask_offset += range->size;
    return true;
}

static void skip_written(struct transfer_sink *sink)
{
    while (sink->at_file < sink->file_count &&
           sink->files[sink->at_file].written == sink->files[sink->at_file].segment.size)
        sink->at_file++;
}

void transfer_sink_rewind(struct transfer_sink *sink)
{
    skip_written(sink);
    sink->ask_file = sink->at_file;
    sink->ask_offset = sink->files[sink->at_file].written;
}

bool transfer_sink_complete(const struct transfer_sink *sink)
{
    return !sink->busy && sink->at_file == sink->file_count;
}

bool transfer_sink_idle(const struct transfer_sink *sink)
{
    return !sink->busy;
}

static void reject(struct transfer_sink *sink, uint32_t file)
{
    sink->rejected_file = file;
    err_wrap(&sink->err, "the sending node's copy is damaged");
}

/* What the source sent may have been damaged on its disk: that must not spread. The next transfer fetches it again. */
static void verify_received(struct transfer_sink *sink, struct incoming *in)
{
    struct manifest_run run;
    if (!run_of_file(&sink->head, in->segment.id, &run)) {
        segment_verify(sink->store, &in->segment, &sink->err);
    } else if ((in->segment.id & 1) == RUN_FILE_DATA) { /* The index came before. */
        if (run_verify_from(sink->store, &run, in->own, &sink->err) == ERR_CORRUPT) in[-1].written = in->written = 0;
    }
    if (sink->err.code == ERR_CORRUPT) reject(sink, in->segment.id);
}

uint32_t transfer_sink_rejected_file(const struct transfer_sink *sink)
{
    return sink->rejected_file;
}

void transfer_sink_avoid_alarm(struct transfer_sink *sink)
{
    sink->avoids_alarm = true;
}

void transfer_sink_bound_overdraft(struct transfer_sink *sink)
{
    sink->bounds_overdraft = true;
}

uint64_t transfer_kept_bytes(uint64_t free_limit)
{
    enum { KEPT_MAX = 32 << 20 };
    return u64_min(free_limit / 4, KEPT_MAX);
}

uint64_t transfer_overdraft_bound(uint64_t free_limit)
{
    enum { OVERDRAFT_MAX = 48 << 20 }; /* More than publishers get, so that an equal disk holds what the leader's does. */
    return free_limit - u64_min(free_limit / 8 * 3, OVERDRAFT_MAX);
}

void transfer_bound_streams(struct store *store, bool is_bounded)
{
    store->runs.bounds_overdraft = is_bounded;
}

void transfer_note_shortage(struct store *store)
{
    if (store->params.disk) store->params.disk->transfer_was_short = true;
}

uint64_t transfer_free_limit(const struct store *store)
{
    return store->params.disk ? store->params.disk->free_limit : 0;
}

static uint64_t bytes_to_leave_free(const struct transfer_sink *sink)
{
    uint64_t limit = transfer_free_limit(sink->store);
    /* A file that is only verified is deleted at once, and only that pass can free the space of the old copy. */
    if (sink->is_verifying) return transfer_kept_bytes(limit);
    if (sink->avoids_alarm) return limit;
    return sink->bounds_overdraft ? transfer_overdraft_bound(limit) : transfer_kept_bytes(limit);
}

/* Only another program takes a disk so far. It would take the spare files too, and the node could then drain no queue. */
static bool is_worth_spare_files(const struct transfer_sink *sink)
{
    uint64_t last_bytes = transfer_kept_bytes(transfer_free_limit(sink->store)) / 2;
    return !sink->avoids_alarm && (!sink->bounds_overdraft || sink->free_bytes >= last_bytes);
}

static uint64_t bytes_to_write(const struct transfer_sink *sink, uint32_t end_file)
{
    uint64_t bytes = 0;
    for (const struct incoming *in = sink->files + sink->at_file; in < sink->files + end_file; in++)
        if (!in->dropped) bytes += in->segment.size - in->written;
    return bytes;
}

/* Each write checks this, because the transfers of other Raft groups use the same disk. */
static int check_space(struct transfer_sink *sink)
{
    struct fs *fs = sink->store->params.fs;
    uint64_t free_bytes, needed = sink->reserved_bytes;
    needed += bytes_to_write(sink, sink->is_verifying ? sink->at_file + 1 : sink->file_count);
    if (!fs->free_bytes) return 0;
    if (fs->free_bytes(fs, sink->store->directory, &free_bytes, NULL)) return 0;
    sink->free_bytes = free_bytes;
    if (free_bytes >= needed) return 0;
    return (int)err_set(&sink->err, ERR_NO_SPACE,
                        "the rest of the replica needs %llu KiB of free disk space, but only %llu KiB are free",
                        (unsigned long long)(needed >> 10), (unsigned long long)(free_bytes >> 10));
}

static void delete_file(struct transfer_sink *sink, struct incoming *in)
{
    char path[STORE_PATH_MAX];
    path_of(sink, in, path);
    in->is_deleted = true;
    fs_unlink_bulk(sink->store->params.fs, path, &sink->err);
}

/* A run's index is verified together with its data, which follows it. */
static void delete_verified(struct transfer_sink *sink, struct incoming *in)
{
    if (is_of_run(in) && (in->segment.id & 1) != RUN_FILE_DATA) return;
    delete_file(sink, in);
    if (is_of_run(in) && !sink->err.code) delete_file(sink, in - 1);
}

static int compare_record(struct transfer_sink *sink, struct incoming *in)
{
    uint8_t own[RUN_LINE_SIZE];
    size_t got = 0;
    int code = sink->store->params.fs->pread(in->file, own, sizeof own, in->written, &got, &sink->err);
    if (code) return code;
    in->must_compare = false;
    sink->has_other_history = got != sizeof own || sink->bytes.size < got || memcmp(own, sink->bytes.data, got) != 0;
    return sink->has_other_history ? (int)err_set(&sink->err, ERR_REFUSED, "a stream differs from the sending node's") : 0;
}

static void run_write(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    if (check_space(sink)) return;
    struct incoming *in = &sink->files[sink->at_file];
    struct fs *fs = sink->store->params.fs;
    char path[STORE_PATH_MAX];
    path_of(sink, in, path);
    int how = is_of_run(in) ? FS_CREATE : FS_CREATE | FS_TRUNCATE | FS_BULK; /* there is more of a run than before */
    if (!in->file && fs->open(fs, path, how, &in->file, &sink->err)) return;
    if (in->must_compare && compare_record(sink, in)) return;
    uint32_t received = (uint32_t)sink->bytes.size, offset = in->written;
    if (in->excerpt && excerpt_convert(in->excerpt, &sink->bytes, &offset, &sink->err)) {
        reject(sink, excerpt_source(in->excerpt));
        return;
    }
    struct iovec part = {sink->bytes.data, sink->bytes.size};
    if (part.iov_len && fs->pwritev(in->file, &part, 1, offset, &sink->err)) return;
    in->written += received;
    if (in->written < in->segment.size) return;
    if (!fs->sync(in->file, &sink->err)) {
        if (!in->excerpt) verify_received(sink, in);
    } else if (is_of_run(in)) {
        sink->run_lost = true;
        in->written = 0;
    }
    fs->close(in->file);
    in->file = NULL;
    if (sink->is_verifying && !sink->err.code) delete_verified(sink, in);
}

static void run_plan_rebuild(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    struct fs *fs = sink->store->params.fs;
    uint64_t free_bytes, needed = sink->reserved_bytes + bytes_to_write(sink, sink->file_count);
    if (!fs->free_bytes || fs->free_bytes(fs, sink->store->directory, &free_bytes, NULL)) return;
    if (free_bytes >= needed || sink->at_file == sink->file_count) return;
    sink->must_verify = free_bytes + staged_old_bytes(fs, sink->store->directory) >= needed;
}

static void run_remove_old(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    staged_remove_old(sink->store->params.fs, sink->store->directory, &sink->err);
}

static void forget_deleted(struct transfer_sink *sink)
{
    for (struct incoming *in = sink->files; in < sink->files + sink->file_count; in++) {
        if (in->is_deleted) in->written = 0;
        in->is_deleted = false;
    }
}

static void submit(struct transfer_sink *sink, void (*run)(struct job *), transfer_sink_cb done, void *arg);

static void begin_second_pass(struct transfer_sink *sink)
{
    CHECK(sink->store->params.staged);
    sink->is_verifying = sink->must_verify = false;
    sink->has_removed_old = true;
    forget_deleted(sink);
    sink->at_file = 0;
    sink->received_bytes = 0;
    transfer_sink_rewind(sink);
    submit(sink, run_remove_old, sink->done, sink->arg);
}

static void run_skip(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    struct incoming *in = &sink->files[sink->at_file];
    bool last = in->written + sink->skipped == in->segment.size;
    if (last && run_file_mark_dropped(sink->store, &sink->head, in->segment.id, &sink->run_lost, &sink->err)) return;
    in->written += sink->skipped;
}

static void on_done(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    sink->busy = false;
    sink->store->reads--;
    if (sink->err.code == ERR_NO_SPACE && is_worth_spare_files(sink)) transfer_note_shortage(sink->store);
    if (sink->run_lost) store_fail(sink->store, &sink->err); /* the next start writes it anew */
    const struct incoming *in = &sink->files[sink->at_file];
    if (in->dropped && in->written == in->segment.size) run_file_dropped(sink->store, &sink->head, in->segment.id);
    skip_written(sink);
    sink->is_verifying = sink->must_verify;
    if (sink->is_verifying && sink->at_file == sink->file_count && !sink->err.code) begin_second_pass(sink);
    else sink->done(sink->arg, sink->err.code ? &sink->err : NULL);
}

static void run_barrier(struct job *job)
{
    (void)job;
}

static void on_barrier(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, barrier);
    executor_submit(sink->store->params.executor, &sink->job);
}

static void submit(struct transfer_sink *sink, void (*run)(struct job *), transfer_sink_cb done, void *arg)
{
    CHECK(!sink->busy);
    sink->busy = true;
    sink->store->reads++;
    sink->done = done;
    sink->arg = arg;
    sink->job = (struct job){.run = run, .done = on_done};
    sink->barrier = (struct job){.run = run_barrier, .done = on_barrier};
    if (sink->store->runs.departures) executor_submit(sink->store->params.run_executor, &sink->barrier);
    else executor_submit(sink->store->params.executor, &sink->job);
}

void transfer_sink_plan_rebuild(struct transfer_sink *sink, transfer_sink_cb done, void *arg)
{
    CHECK(sink->store->params.staged);
    sink->reserved_bytes = bytes_to_leave_free(sink);
    submit(sink, run_plan_rebuild, done, arg);
}

bool transfer_sink_is_verifying(const struct transfer_sink *sink)
{
    return sink->is_verifying;
}

bool transfer_sink_has_removed_old(const struct transfer_sink *sink)
{
    return sink->has_removed_old;
}

static uint64_t largest_file_bytes(const struct manifest *m)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < m->segment_count; i++) bytes = u64_max(bytes, manifest_segment(m, i).size);
    for (uint32_t run = RUN_FILE; run < (RUN_FILE | 2 * m->run_count); run += 2)
        bytes = u64_max(bytes, (uint64_t)run_file_size(m, run | RUN_FILE_INDEX) + run_file_size(m, run | RUN_FILE_DATA));
    return bytes;
}

bool transfer_sink_fits_in_place(const struct transfer_sink *sink, struct slice manifest)
{
    struct manifest m;
    CHECK(sink->err.code == ERR_NO_SPACE);
    if (manifest_decode(manifest, &m, NULL)) return false;
    uint64_t limit = transfer_free_limit(sink->store), stored = store_disk_bytes(sink->store);
    uint64_t old_bytes = stored - u64_min(stored, store_unwritten_bytes(sink->store)) + sink->store->manifest_bytes.size;
    if (sink->free_bytes < transfer_kept_bytes(limit) + largest_file_bytes(&m)) return false;
    return sink->free_bytes + old_bytes >= limit + bytes_before(&m, 0) + manifest.size;
}

void transfer_sink_write(struct transfer_sink *sink, struct transfer_range range, struct slice bytes,
                         transfer_sink_cb done, void *arg)
{
    skip_written(sink);
    if (sink->at_file == sink->file_count || sink->busy) return;
    struct incoming *in = &sink->files[sink->at_file];
    struct transfer_range next = source_range(in, in->written);
    if (range.segment != next.segment || range.offset != next.offset || !range.size || range.size > next.size) return;
    sink->received_bytes += range.size;
    if (is_of_run(in)) in->dropped |= !bytes.size || run_file_is_gone(sink->store, &sink->head, in->segment.id | RUN_FILE_DATA);
    if (in->dropped) {
        sink->skipped = range.size;
        submit(sink, run_skip, done, arg);
    }
    if (in->dropped || bytes.size != range.size) return;
    buf_clear(&sink->bytes);
    buf_put_slice(&sink->bytes, bytes);
    sink->reserved_bytes = bytes_to_leave_free(sink);
    if (sink->is_verifying && sink->store->params.disk) sink->store->params.disk->has_taken_loan = true;
    submit(sink, run_write, done, arg);
}

/* Where a file cannot have two names it is copied. */
static int copy_segment(struct transfer_sink *sink, const char *from, const char *to)
{
    struct fs *fs = sink->store->params.fs;
    struct file *in, *out;
    uint8_t *bytes = mem_alloc(TRANSFER_READ_SIZE);
    size_t got = 1;
    int code = fs->open(fs, from, FS_READ_ONLY, &in, &sink->err);
    if (!code && (code = fs->open(fs, to, FS_CREATE | FS_TRUNCATE | FS_BULK, &out, &sink->err))) fs->close(in);
    if (!code) {
        for (uint64_t at = 0; !code && got; at += got) {
            code = fs->pread(in, bytes, TRANSFER_READ_SIZE, at, &got, &sink->err);
            struct iovec part = {bytes, got};
            if (!code && got) code = fs->pwritev(out, &part, 1, at, &sink->err);
        }
        if (!code) code = fs->sync(out, &sink->err);
        fs->close(in);
        fs->close(out);
    }
    mem_free(bytes);
    return code;
}

static int name_same(struct transfer_sink *sink)
{
    struct fs *fs = sink->store->params.fs;
    int code = 0;
    for (uint32_t i = 0; i < sink->head.segment_count && !code; i++) {
        struct incoming *in = &sink->files[i];
        char from[STORE_PATH_MAX], to[STORE_PATH_MAX];
        if (!in->same) continue;
        segment_path(sink->store, in->same, from);
        segment_path(sink->store, &in->segment, to);
        fs->unlink(fs, to, NULL); /* of a transfer that came to nothing */
        code = fs->link(fs, from, to, &sink->err);
        if (code == ERR_REFUSED) code = copy_segment(sink, from, to);
    }
    if (!code) sink->err.code = ERR_OK;
    return code;
}

/* Also what was here before: a checkpoint that would have synced it did not come. */
static int sync_runs(struct transfer_sink *sink)
{
    int code = 0;
    for (uint32_t i = 0; i < sink->head.run_count && !code; i++)
        code = run_sync(sink->store, manifest_run(&sink->head, i).number, &sink->in_doubt, &sink->err);
    return code;
}

static void run_finish(struct job *job)
{
    struct transfer_sink *sink = LIST_ITEM(job, struct transfer_sink, job);
    struct fs *fs = sink->store->params.fs;
    if (name_same(sink) || sync_runs(sink)) return;
    if (fs->sync_dir(fs, sink->store->directory, &sink->err)) return;
    sink->finished = manifest_write(sink->store, buf_slice(&sink->manifest), &sink->in_doubt, &sink->err) == 0;
}

void transfer_sink_finish(struct transfer_sink *sink, transfer_sink_cb done, void *arg)
{
    CHECK(transfer_sink_complete(sink) && !sink->store->running);
    submit(sink, run_finish, done, arg);
}

bool transfer_sink_in_doubt(const struct transfer_sink *sink)
{
    return sink->in_doubt;
}

/* A complete segment is synced and verified. The next transfer finds it by its identity. */
static void close_segment(struct transfer_sink *sink, uint32_t i, bool has_file)
{
    struct store *store = sink->store;
    struct incoming *in = &sink->files[i];
    uint64_t identity = manifest_segment(&sink->head, i).identity;
    bool abandoned = !sink->finished && !sink->in_doubt;
    bool keeps = abandoned && !sink->is_delta && !sink->err.code && identity && in->written == in->segment.size;
    if (keeps && !in->same) {
        segment_add(store, sink->head.lineage, in->segment.id, in->segment.size, identity)->spare = STORE_SPARE_SHRINKS;
    } else if (abandoned && (in->written || has_file) && !store->counts_closed) { /* else the next start deletes it */
        segment_remove_file(store, &in->segment);
    }
    if (!in->same) return;
    if (keeps) in->same->spare = STORE_SPARE_SHRINKS;
    in->same->users--;
    segment_drop_if_unused(store, in->same);
}

void transfer_sink_close(struct transfer_sink *sink)
{
    CHECK(!sink->busy);
    struct store *store = sink->store;
    const struct manifest *head = &sink->head; /* borrows from the bytes, wherever they go */
    forget_deleted(sink);
    if (sink->finished) {
        buf_close(&store->installing);
        store->installing = sink->manifest;
        sink->manifest = (struct buf){0};
    }
    for (uint32_t i = 0; i < sink->file_count; i++) {
        struct incoming *in = &sink->files[i];
        if (in->file) store->params.fs->close(in->file);
        if (is_of_run(in)) {
            run_file_end(store, head, in->segment.id, in->dropped ? 0 : in->written, sink->finished || sink->in_doubt);
            continue;
        }
        close_segment(sink, i, in->file != NULL);
    }
    buf_close(&sink->manifest);
    buf_close(&sink->bytes);
    mem_free(sink->files);
    mem_free(sink);
}

bool store_has_runs(const struct store *store)
{
    return store->runs.by_number.count > 0;
}

void store_installing(const struct store *store, struct store_manifest *manifest)
{
    struct manifest m;
    CHECK(manifest_decode(buf_slice(&store->installing), &m, NULL) == 0);
    *manifest = (struct store_manifest){m.index, m.term, m.configuration_index, m.configuration, m.machine};
}

bool store_prepare_install(struct store *store)
{
    CHECK(store->installing.size);
    runs_discard_unwritten(store);
    return runs_idle(store);
}

void store_install(struct store *store)
{
    struct manifest m;
    CHECK(store->installing.size && !store->running);
    CHECK(manifest_decode(buf_slice(&store->installing), &m, NULL) == 0);
    for (uint32_t i = 0; i < m.segment_count; i++) {
        struct manifest_segment s = manifest_segment(&m, i);
        segment_add(store, m.lineage, s.id, s.size, s.identity);
    }
    store_forget_counts(store);
    store->lineage = m.lineage;
    store->next_segment = m.next_segment;
    if (m.version >= MANIFEST_VERSION_IDENTITIES) store_name_identities(store); /* Stamps must keep their identities. */
    CHECK(manifest_adopt(store, &store->installing, NULL));
    runs_unname(store);
    segments_drop_unused(store);
}

void store_end_install(struct store *store)
{
    runs_drop_unused(store);
}
