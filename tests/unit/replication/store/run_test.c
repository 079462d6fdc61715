/* Runs of log queues: what was appended is read back, whatever happens to the process, the machine or the disk. */
#include "replication/store/run.h"
#include "replication/store/store_internal.h"
#include "replication/store/transfer.h"
#include "tests/unit/replication/store/store_bench.h"

enum { CRASH_SEEDS = 4, OPERATIONS_MAX = 200 };

struct run_bench {
    struct transfer_source *source; /* of the next transfer; NULL: the current checkpoint */
    bool sends_dropped; /* in a transfer, as ranges without bytes */
    bool compares;      /* The receiver of a transfer may have another history. */
    struct store_bench *b;
    struct run *run;
    uint64_t next; /* offset */
    /* of the last fetch */
    struct part piece;
    struct err err;
    unsigned fetched;
};

static void settle(struct store_bench *b, uint64_t now_ms)
{
    do {
        runs_turn(b->store, now_ms);
        run_jobs(b);
    } while (jobs_pending(b->jobs));
}

static int set_up(void **state)
{
    struct run_bench *r = mem_zalloc(sizeof *r);
    r->b = bench_create();
    r->run = run_begin(r->b->store, 7, 3, 0);
    *state = r;
    return 0;
}

static int tear_down(void **state)
{
    struct run_bench *r = *state;
    blob_unref(r->piece.blob);
    bench_destroy(r->b);
    mem_free(r);
    return 0;
}

/* `count` messages "text n", n being the offset. */
static void append_flagged(struct run_bench *r, unsigned count, uint64_t ms, uint16_t flags, const char *extra)
{
    struct buf b = {0};
    for (unsigned i = 0; i < count; i++) {
        char text[32];
        int size = snprintf(text, sizeof text, "text %llu", (unsigned long long)r->next + i);
        buf_put_be32(&b, (uint32_t)size);
        buf_put(&b, text, (size_t)size);
    }
    struct run_line line = {.first = r->next,
                            .ms = ms,
                            .size = (uint32_t)b.size,
                            .extra = (uint32_t)strlen(extra),
                            .messages = count,
                            .entries = (uint16_t)count,
                            .flags = flags};
    buf_put(&b, extra, strlen(extra));
    struct blob *blob = blob_copy(b.data, b.size);
    run_append(r->run, &line, (struct part){blob, 0, blob->size});
    blob_unref(blob);
    buf_close(&b);
    r->next += count;
}

static void append(struct run_bench *r, unsigned count, uint64_t ms)
{
    runs_next_entry(r->b->store);
    append_flagged(r, count, ms, 0, "");
}

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    struct run_bench *r = arg;
    blob_unref(r->piece.blob);
    r->piece = piece;
    r->err = err ? *err : (struct err){0};
    r->fetched++;
}

/* Returns how many lines came; each message is what it should be. */
static uint32_t lines_of(struct run_bench *r, uint64_t offset, uint64_t ms, uint32_t bytes)
{
    struct run_want want = {offset, ms, bytes};
    r->fetched = 0;
    run_fetch(r->run, &want, on_piece, r);
    run_reads(r->b);
    assert_int_equal(r->fetched, 1);
    if (r->err.code) fail_msg("%s", r->err.text);
    if (!r->piece.blob) return 0;
    struct run_piece p;
    assert_true(run_piece_open(r->piece, &p));
    for (uint32_t i = 0; i < p.lines; i++) {
        struct run_line line = run_piece_line(&p, i);
        struct reader reader = reader_of(run_piece_entries(&p, &line));
        struct run_entry e;
        uint64_t at = line.first;
        while (run_entry_next(&reader, &e)) {
            char text[32];
            snprintf(text, sizeof text, "text %llu", (unsigned long long)at++);
            assert_true(slice_is(e.bytes, text));
        }
        assert_false(reader.failed);
        assert_int_equal(at, line.first + line.messages);
    }
    return p.lines;
}

static uint64_t first_of(struct run_bench *r)
{
    struct run_piece p;
    assert_true(run_piece_open(r->piece, &p));
    return run_piece_line(&p, 0).first;
}

static void reads_all(struct run_bench *r, uint64_t end)
{
    uint64_t at = 0;
    while (at < end) {
        assert_int_not_equal(lines_of(r, at, 0, 1 << 20), 0);
        assert_int_equal(first_of(r), at);
        struct run_piece p;
        assert_true(run_piece_open(r->piece, &p));
        struct run_line last = run_piece_line(&p, p.lines - 1);
        at = last.first + last.messages;
    }
    assert_int_equal(at, end);
}

/* --- reading --- */

static void what_is_written_can_be_read(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    append(r, 1, 200);
    assert_int_equal(run_written(r->run), 0);
    assert_int_equal(lines_of(r, 0, 0, 1000), 0);
    settle(r->b, 1);
    assert_int_equal(run_written(r->run), 4);
    assert_int_equal(lines_of(r, 0, 0, 1000), 2);
    assert_int_equal(lines_of(r, 0, 0, 1), 1); /* one always comes */
    assert_int_equal(lines_of(r, 4, 0, 1000), 0);
}

/* At full load each write is many megabytes, and a reader would get one piece between two of them. */
static void a_reader_does_not_wait_for_a_write(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 0);
    append(r, 2, 200);
    runs_turn(r->b->store, 0);
    assert_int_equal(lines_of(r, 0, 0, 1 << 20), 1);
    assert_int_equal(run_written(r->run), 3);
    settle(r->b, 0);
    reads_all(r, 5);
}

static void a_reader_begins_at_an_offset_or_a_time(void **state)
{
    struct run_bench *r = *state;
    for (unsigned i = 0; i < 200; i++) append(r, 5, 1000 + i * 10);
    settle(r->b, 1);
    for (uint64_t offset = 0; offset < 1000; offset += 7) {
        lines_of(r, offset, 0, 1);
        assert_int_equal(first_of(r), offset / 5 * 5);
        lines_of(r, 0, 1000 + offset, 1);
        assert_int_equal(first_of(r), (offset + 9) / 10 * 5);
    }
    assert_int_equal(lines_of(r, 0, 1000 + 200 * 10, 1), 0);
}

/* Each may wait for the disk: for the lines among which it is, those of the piece, and their data. */
static void a_time_is_found_with_few_looks(void **state)
{
    struct run_bench *r = *state;
    for (unsigned i = 0; i < 200; i++) append(r, 5, 1000 + i * 10);
    settle(r->b, 1);
    unsigned before = r->b->files.looks;
    lines_of(r, 0, 1500, 1);
    assert_int_equal(first_of(r), 250);
    assert_int_equal(r->b->files.looks - before, 3);
}

static void batches_of_one_log_entry_share_a_line(void **state)
{
    struct run_bench *r = *state;
    append(r, 1, 100);
    append_flagged(r, 2, 100, 0, "");
    append_flagged(r, 1, 100, 0, "originals");
    append_flagged(r, 1, 100, 0, "");
    append_flagged(r, 1, 100, RUN_PACKED, "");
    append(r, 1, 100);
    assert_int_equal(run_lines(r->run), 5);
    settle(r->b, 1);
    assert_int_equal(lines_of(r, 0, 0, 1000), 5);
    struct run_piece p;
    run_piece_open(r->piece, &p);
    struct run_line first = run_piece_line(&p, 0), second = run_piece_line(&p, 1);
    assert_int_equal(first.entries, 3);
    assert_true(slice_is(run_piece_extra(&p, &second), "originals"));
}

static void a_line_that_is_big_takes_no_more(void **state)
{
    struct run_bench *r = *state;
    runs_next_entry(r->b->store);
    for (unsigned i = 0; i < 20; i++) append_flagged(r, 1000, 100, 0, "");
    assert_true(run_lines(r->run) > 1 && run_lines(r->run) < 10);
    settle(r->b, 1);
    reads_all(r, 20000);
}

static void damage_is_noticed(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 1);
    assert_true(disk_flip(r->b->files.disk, BENCH_FOLDER "/run-0000000000000007.data", 9));
    struct run_want want = {0, 0, 1000};
    run_fetch(r->run, &want, on_piece, r);
    run_reads(r->b);
    assert_int_equal(r->err.code, ERR_CORRUPT);
    assert_int_equal(store_damaged_files(r->b->store), 1);
    assert_null(r->piece.blob);
    run_drop(r->run);
    settle(r->b, 2);
    assert_int_equal(store_damaged_files(r->b->store), 0);
}

static void damage_hides_only_its_own_batch(void **state)
{
    enum { LINES = 9, DAMAGED = 4 };
    struct run_bench *r = *state;
    for (int i = 0; i < LINES; i++) {
        runs_next_entry(r->b->store);
        append(r, 1, 100);
    }
    settle(r->b, 1);
    uint64_t first = r->next - LINES;
    assert_true(disk_flip(r->b->files.disk, BENCH_FOLDER "/run-0000000000000007.index", (DAMAGED + 1) * RUN_LINE_SIZE));
    assert_int_equal(lines_of(r, first, 0, 100000), DAMAGED);
    assert_int_equal(lines_of(r, first + DAMAGED + 1, 0, 100000), LINES - DAMAGED - 1);
    assert_int_equal(lines_of(r, first + LINES - 1, 1, 100000), 1);
    assert_int_equal(store_damaged_files(r->b->store), 1);
}

/* --- checkpoints --- */

static void checkpoint(struct run_bench *r, uint64_t index)
{
    begin(r->b, index);
    submit(r->b, "machine");
    settle(r->b, index);
    assert_true(r->b->done);
}

static void a_checkpoint_waits_for_what_it_names(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    checkpoint(r, 10); /* nothing was written before */
    assert_false(r->b->failed);
    append(r, 2, 200);
    settle(r->b, 11);
    bench_reopen(r->b);
    r->run = run_restore(r->b->store, 7);
    assert_non_null(r->run);
    assert_null(run_restore(r->b->store, 8));
    assert_int_equal(run_written(r->run), 3);
    reads_all(r, 3);
    r->next = 3;
    append(r, 2, 200); /* as the log brings it again */
    settle(r->b, 12);
    reads_all(r, 5);
}

static void a_checkpoint_waits_also_for_what_came_during_a_write(void **state)
{
    struct run_bench *r = *state;
    append(r, 2, 100);
    runs_turn(r->b->store, 10);
    append(r, 1, 110);
    begin(r->b, 10);
    submit(r->b, "machine");
    jobs_step(r->b->runs); /* the first write */
    while (jobs_pending(r->b->jobs)) jobs_step(r->b->jobs);
    assert_false(r->b->done);
    settle(r->b, 11);
    assert_true(r->b->done);
    bench_reopen(r->b);
    r->run = run_restore(r->b->store, 7);
    reads_all(r, 3);
}

static void a_run_that_no_manifest_names_is_removed_at_start(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 1);
    assert_non_null(disk_name(r->b->files.disk, BENCH_FOLDER "/run-", 1));
    bench_reopen(r->b);
    assert_null(disk_name(r->b->files.disk, BENCH_FOLDER "/run-", 0));
}

static void a_dropped_run_frees_its_bytes_at_once(void **state)
{
    struct run_bench *r = *state;
    const char *data = BENCH_FOLDER "/run-0000000000000007.data";
    append(r, 3, 100);
    checkpoint(r, 10);
    assert_int_not_equal(disk_file_size(r->b->files.disk, data), 0);
    run_drop(r->run);
    settle(r->b, 11);
    assert_int_equal(disk_file_size(r->b->files.disk, data), 0);
    assert_int_equal(store_disk_bytes(r->b->store), 0);
    bench_reopen(r->b); /* the manifest still names it: the log brings the drop again */
    r->run = run_restore(r->b->store, 7);
    assert_non_null(r->run);
    assert_int_equal(lines_of(r, 0, 0, 1000), 0);
    r->next = 3;
    append(r, 1, 100);
    settle(r->b, 12);
    run_drop(r->run);
    checkpoint(r, 20);
    settle(r->b, 21);
    assert_null(disk_name(r->b->files.disk, BENCH_FOLDER "/run-", 0));
}

static void a_run_may_be_dropped_while_it_is_written(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 1);
    begin(r->b, 10);
    submit(r->b, "machine"); /* names it */
    append(r, 2, 200);
    runs_turn(r->b->store, 2);
    run_drop(r->run);
    settle(r->b, 3);
    checkpoint(r, 20);
    settle(r->b, 21);
    assert_null(disk_name(r->b->files.disk, BENCH_FOLDER "/run-", 0));
}

static void opens_after_power_cuts(const struct disk *disk)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct store_bench *after = bench_create_on(disk_after_crash(disk, seed));
        bench_open(after);
        bench_destroy(after);
    }
}

/* A failed sync is reported once. If the drop heard of it, the checkpoint would not. */
static void a_drop_hides_no_failed_sync_from_a_checkpoint(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 1);
    begin(r->b, 10);
    submit(r->b, "machine");
    disk_fail_next_sync(r->b->files.disk);
    run_drop(r->run);
    run_writes(r->b);
    settle(r->b, 2);
    assert_true(r->b->failed);
    opens_after_power_cuts(r->b->files.disk);
}

static void a_drop_that_only_the_cache_knows_is_written_again_at_start(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    checkpoint(r, 10);
    disk_fail_next_sync(r->b->files.disk);
    run_drop(r->run);
    bench_reopen(r->b);
    r->run = run_restore(r->b->store, 7);
    append(r, 3, 100); /* as the log brings it again; a dropped run is not written */
    checkpoint(r, 20);
    opens_after_power_cuts(r->b->files.disk);
}

static void a_full_disk_is_waited_for(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    disk_fill(r->b->files.disk, true);
    checkpoint(r, 10);
    assert_true(r->b->failed);
    assert_int_equal(r->b->err.code, ERR_NO_SPACE);
    assert_int_equal(run_written(r->run), 0);
    append(r, 2, 100);
    disk_fill(r->b->files.disk, false);
    settle(r->b, 20); /* too early */
    assert_int_equal(run_written(r->run), 0);
    settle(r->b, 2000);
    settle(r->b, 2001);
    reads_all(r, 5);
    checkpoint(r, 3000);
    assert_false(r->b->failed);
    assert_int_equal(r->b->told.code, 0);
}

/* The kernel drops what it could not sync, and the next sync would say that all is well. */
static struct fs *short_disk;

static int get_free_bytes(struct fs *fs, const char *path, uint64_t *bytes, struct err *err)
{
    (void)fs;
    return short_disk->free_bytes(short_disk, path, bytes, err);
}

/* Leaves so many bytes more than an eighth of the limit, and appends a batch that needs more than 1 KiB. */
static void append_near_the_bound(struct run_bench *r, int spare_bytes)
{
    enum { KEPT_BYTES = 1 << 20 };
    static struct store_disk disk = {.free_limit = 8 * (uint64_t)KEPT_BYTES, .spare_bytes = 1};
    short_disk = disk_fs(r->b->files.disk);
    r->b->store->params.disk = &disk;
    r->b->store->params.fs->free_bytes = get_free_bytes;
    disk_leave_room(r->b->files.disk, (uint64_t)KEPT_BYTES + spare_bytes);
    append(r, 2000, 100);
    settle(r->b, 1);
}

static void a_write_leaves_an_eighth_of_the_limit(void **state)
{
    struct run_bench *r = *state;
    append_near_the_bound(r, 1024);
    assert_int_equal(run_written(r->run), 0);
    disk_leave_room(r->b->files.disk, UINT64_MAX);
    settle(r->b, 2000);
    reads_all(r, 2000);
}

static void a_replica_that_catches_up_leaves_space_for_a_checkpoint(void **state)
{
    struct run_bench *r = *state;
    transfer_bound_streams(r->b->store, true);
    append_near_the_bound(r, 4 << 20);
    assert_int_equal(run_written(r->run), 0);
    transfer_bound_streams(r->b->store, false);
    settle(r->b, 2000);
    reads_all(r, 2000);
}

static void a_disk_below_that_bound_takes_writes(void **state)
{
    struct run_bench *r = *state;
    append_near_the_bound(r, -1);
    reads_all(r, 2000);
}

static void a_dropped_run_needs_no_space(void **state)
{
    struct run_bench *r = *state;
    append_near_the_bound(r, 1024);
    append(r, 1, 200);
    run_drop(r->run);
    settle(r->b, 2000);
    assert_true(runs_idle(r->b->store));
    assert_int_equal(store_unwritten_bytes(r->b->store), 0);
    checkpoint(r, 3000);
    assert_false(r->b->failed);
}

static void a_run_that_could_not_be_synced_ends_the_store(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    settle(r->b, 1);
    disk_fail_next_sync(r->b->files.disk);
    checkpoint(r, 10);
    assert_true(r->b->failed);
    assert_int_not_equal(r->b->told.code, 0);
}

/* 30 messages are durable; then come 30 more, a second run, the end of the first, more while that is being written, and a
 * checkpoint. */
static struct store_bench *story(unsigned crash_at, uint64_t seed, bool killed)
{
    struct run_bench r = {.b = bench_create()};
    r.run = run_begin(r.b->store, 7, 3, 0);
    for (unsigned i = 0; i < 10; i++) append(&r, 3, 100);
    checkpoint(&r, 10);
    r.b->files.operations = 0;
    r.b->files.crash_at = crash_at;
    r.b->files.seed = seed;
    r.b->files.killed = killed;
    for (unsigned i = 0; i < 10; i++) {
        append(&r, 3, 200);
        settle(r.b, 11);
    }
    struct run *old = r.run;
    r.run = run_begin(r.b->store, 8, 3, 60);
    append(&r, 1, 300);
    if (seed & 1) run_drop(old);
    runs_turn(r.b->store, 19);
    append(&r, 1, 300);
    checkpoint(&r, 20);
    settle(r.b, 21);
    return r.b;
}

static void is_whole(struct disk *disk, uint64_t seed)
{
    struct run_bench r = {.b = bench_create_on(disk)};
    struct store_manifest m;
    bench_open(r.b);
    store_manifest(r.b->store, &m);
    r.run = run_restore(r.b->store, 7);
    if (m.index == 10) {
        assert_non_null(r.run);
        assert_null(run_restore(r.b->store, 8));
        if (lines_of(&r, 0, 0, 1 << 20)) reads_all(&r, 30);
        else assert_int_equal(seed & 1, 1); /* it was dropped already */
    } else {
        assert_int_equal(m.index, 20);
        assert_int_equal(r.run != NULL, !(seed & 1));
        if (r.run) reads_all(&r, 60);
        r.run = run_restore(r.b->store, 8);
        assert_int_equal(lines_of(&r, 60, 0, 1000), 2);
    }
    blob_unref(r.piece.blob);
    bench_destroy(r.b);
}

static void a_crash_at_any_operation_leaves_what_the_manifest_says(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= CRASH_SEEDS; seed++)
        for (unsigned at = 0;; at++) {
            assert_true(at < OPERATIONS_MAX);
            struct store_bench *b = story(at, seed, at % 3 == 0);
            struct disk *crashed = b->files.crashed;
            b->files.crashed = NULL;
            bench_destroy(b);
            if (!crashed) break;
            is_whole(crashed, seed);
        }
}

/* --- to another replica --- */

static void on_range(void *arg, struct transfer_range range, struct blob *bytes, const struct err *err)
{
    (void)range;
    *(struct blob **)arg = bytes;
    if (!bytes) assert_int_equal(err->code, ERR_NOT_FOUND);
}

static void on_sink(void *arg, const struct err *err)
{
    *(struct err *)arg = err ? *err : (struct err){0};
}

/* Carries up to `most` ranges; returns how many were asked for. */
static unsigned carry(struct run_bench *from, struct store_bench *to, unsigned most, uint64_t *kept, struct err *err)
{
    struct transfer_source *source = from->source ? from->source : transfer_source_open(from->b->store);
    struct transfer_sink *sink;
    struct transfer_range range;
    unsigned ranges = 0;
    bool whole = true;
    assert_int_equal(transfer_sink_open(&sink, to->store, transfer_source_manifest(source), err), 0);
    *kept = transfer_sink_kept_bytes(sink);
    err->code = from->compares && !transfer_sink_compare_streams(sink) ? ERR_REFUSED : ERR_OK;
    while (whole && !err->code && ranges < most && transfer_sink_next(sink, &range)) {
        struct blob *bytes;
        transfer_source_read(source, range, on_range, &bytes);
        run_reads(from->b);
        whole = bytes != NULL || (from->sends_dropped && transfer_source_has_dropped(source, range));
        if (!whole) break;
        ranges++;
        transfer_sink_write(sink, range, bytes ? slice_of(bytes->data, bytes->size) : slice_of(NULL, 0), on_sink, err);
        while (!transfer_sink_idle(sink)) run_jobs(to);
        blob_unref(bytes);
    }
    bool complete = transfer_sink_complete(sink) && !err->code;
    if (complete) transfer_sink_finish(sink, on_sink, err);
    run_jobs(to);
    transfer_sink_close(sink);
    transfer_source_close(source);
    if (complete) store_prepare_install(to->store);
    if (complete) store_install(to->store);
    return ranges;
}

/* More than a few ranges. */
static void fill(struct run_bench *r, uint64_t index)
{
    for (unsigned i = 0; i < 40; i++) append(r, 2000, index);
    settle(r->b, index);
    checkpoint(r, index);
}

static void only_what_is_missing_of_a_run_is_sent(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    unsigned all = carry(r, to, 100, &kept, &err);
    assert_true(all > 4 && !err.code && !kept);
    struct run_bench other = {.b = to, .run = run_restore(to->store, 7), .next = r->next};
    reads_all(&other, r->next);
    append(r, 1, 20);
    checkpoint(r, 20);
    assert_int_equal(carry(r, to, 100, &kept, &err), 2); /* the ends of index and data */
    assert_true(kept > 1 << 20);
    run_drop(other.run); /* the machine lets its old state go, and takes the new one */
    settle(to, 21);
    assert_ptr_equal(run_restore(to->store, 7), other.run);
    assert_int_equal(run_written(other.run), r->next);
    assert_int_equal(store_disk_bytes(to->store), run_size(other.run));
    reads_all(&other, r->next);
    other.next = r->next;
    append(&other, 3, 30); /* and it goes on from there */
    settle(to, 30);
    reads_all(&other, r->next + 3);
    bench_reopen(to);
    other.run = run_restore(to->store, 7);
    assert_int_equal(store_disk_bytes(to->store), run_size(other.run));
    reads_all(&other, r->next);
    blob_unref(other.piece.blob);
    bench_destroy(to);
}

static void a_transfer_supersedes_what_has_found_no_space(void **state)
{
    struct run_bench *r = *state, other = {.b = bench_create()};
    struct err err;
    uint64_t kept;
    append(r, 3, 100);
    checkpoint(r, 10);
    other.run = run_begin(other.b->store, 8, 4, 0); /* The source has deleted this stream. */
    append_near_the_bound(&other, 1024);
    append(&other, 1, 200);
    disk_leave_room(other.b->files.disk, 3 << 20);
    carry(r, other.b, 100, &kept, &err);
    run_jobs(other.b);
    assert_true(!err.code && runs_idle(other.b->store));
    assert_int_equal(store_unwritten_bytes(other.b->store), 0);
    other.run = run_restore(other.b->store, 7);
    reads_all(&other, 3);
    blob_unref(other.piece.blob);
    bench_destroy(other.b);
}

/* The receiver has so many batches from the time `ms`. Returns the error of a transfer that compares them. */
static int compare_with(struct run_bench *r, unsigned batches, uint64_t ms, bool has_dropped)
{
    struct run_bench other = {.b = bench_create()};
    struct err err;
    uint64_t kept;
    other.run = run_begin(other.b->store, 7, 3, 0);
    for (unsigned i = 0; i < batches; i++) append(&other, 2000, ms);
    settle(other.b, ms);
    checkpoint(&other, 5);
    if (has_dropped) run_drop(other.run);
    settle(other.b, ms);
    r->compares = true;
    carry(r, other.b, 100, &kept, &err);
    bench_destroy(other.b);
    return err.code;
}

static void a_transfer_notices_a_run_of_another_history(void **state)
{
    struct run_bench *r = *state;
    fill(r, 10);
    assert_int_equal(compare_with(r, 3, 10, false), ERR_OK);
    assert_int_equal(compare_with(r, 3, 10, true), ERR_OK);
    assert_int_equal(compare_with(r, 3, 11, false), ERR_REFUSED);
    assert_int_equal(compare_with(r, 41, 10, false), ERR_REFUSED);
}

static void a_damaged_run_that_a_transfer_replaces_calls_for_a_checkpoint(void **state)
{
    struct run_bench *r = *state;
    struct run_bench from = {.b = bench_create()};
    struct err err;
    uint64_t kept;
    append(r, 3, 100);
    checkpoint(r, 1);
    assert_true(disk_flip(r->b->files.disk, BENCH_FOLDER "/run-0000000000000007.data", 9));
    run_fetch(r->run, &(struct run_want){0, 0, 1000}, on_piece, r);
    run_reads(r->b);
    assert_int_equal(store_damaged_files(r->b->store), 1);
    assert_false(store_damage_wants_checkpoint(r->b->store));

    checkpoint(&from, 10); /* It names no run. */
    carry(&from, r->b, 100, &kept, &err);
    run_drop(r->run);
    assert_true(store_damage_wants_checkpoint(r->b->store));
    checkpoint(r, 11);
    assert_int_equal(store_damaged_files(r->b->store), 0);
    assert_false(store_damage_wants_checkpoint(r->b->store));
    bench_destroy(from.b);
}

static void a_transfer_that_broke_off_goes_on_where_it_was(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    assert_int_equal(carry(r, to, 3, &kept, &err), 3);
    append(r, 1, 20);
    checkpoint(r, 20);
    carry(r, to, 100, &kept, &err);
    assert_true(kept > 2 * TRANSFER_READ_SIZE);
    struct run_bench other = {.b = to, .run = run_restore(to->store, 7)};
    reads_all(&other, r->next);
    blob_unref(other.piece.blob);
    bench_destroy(to);
}

static void a_run_that_is_dropped_meanwhile_ends_the_transfer(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    run_drop(r->run);
    settle(r->b, 11);
    assert_int_equal(carry(r, to, 100, &kept, &err), 1); /* the beginning of the index is still there */
    bench_destroy(to);
}

/* A power cut may leave the file as long as it was, and nothing of what it had. */
static void a_run_that_was_dropped_before_a_crash_ends_the_transfer(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct file *data;
    struct err err;
    uint64_t kept;
    append(r, 3, 10);
    checkpoint(r, 10);
    uint32_t size = run_size(r->run);
    run_drop(r->run);
    settle(r->b, 11);
    bench_reopen(r->b);
    r->run = run_restore(r->b->store, 7);
    struct fs *fs = disk_fs(r->b->files.disk);
    assert_int_equal(fs->open(fs, BENCH_FOLDER "/run-0000000000000007.data", 0, &data, &err), 0);
    struct iovec zeros = {mem_zalloc(size), size};
    assert_int_equal(fs->pwritev(data, &zeros, 1, 0, &err), 0);
    fs->close(data);
    mem_free(zeros.iov_base);
    assert_int_equal(carry(r, to, 100, &kept, &err), 1); /* the index */
    assert_int_equal(err.code, 0);
    bench_destroy(to);
}

/* Its bytes can still be read, and the next transfer would count on them. */
static void a_run_whose_sync_fails_in_a_transfer_ends_the_store(void **state)
{
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(*state, 10);
    disk_fail_next_sync(to->files.disk);
    carry(*state, to, 100, &kept, &err);
    assert_int_equal(err.code, ERR_IO);
    assert_int_equal(to->told.code, ERR_IO);
    bench_destroy(to);
}

static void what_comes_damaged_is_fetched_again(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    const char *data = BENCH_FOLDER "/run-0000000000000007.data";
    assert_true(disk_flip(r->b->files.disk, data, 5000));
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, ERR_CORRUPT);
    assert_true(disk_flip(r->b->files.disk, data, 5000));
    carry(r, to, 100, &kept, &err);
    assert_true(!err.code && !kept);
    struct run_bench other = {.b = to, .run = run_restore(to->store, 7)};
    reads_all(&other, r->next);
    blob_unref(other.piece.blob);
    bench_destroy(to);
}

/* The receiver could not start again with such a header. */
static void a_damaged_index_header_does_not_spread(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    assert_true(disk_flip(r->b->files.disk, BENCH_FOLDER "/run-0000000000000007.index", 8));
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, ERR_CORRUPT);
    bench_destroy(to);
}

/* --- bytes from outside --- */

static void a_damaged_piece_is_refused(void **state)
{
    struct run_bench *r = *state;
    append(r, 3, 100);
    append(r, 3, 100);
    settle(r->b, 1);
    assert_int_equal(lines_of(r, 0, 0, 1000), 2);
    struct run_piece p;
    for (uint32_t size = 0; size < r->piece.size; size++)
        assert_false(run_piece_open((struct part){r->piece.blob, 0, size}, &p));
}

static void a_dropped_run_reaches_who_has_none_of_it(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    run_drop(r->run);
    settle(r->b, 11);
    r->sends_dropped = true;
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, 0);
    assert_non_null(run_restore(to->store, 7));
    opens_after_power_cuts(to->files.disk);
    bench_destroy(to);
}

/* A newer checkpoint of the source has deleted both files while the transfer of the older one runs. */
static void a_transfer_outlives_the_files_of_a_run(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    r->source = transfer_source_open(r->b->store);
    run_drop(r->run);
    checkpoint(r, 11);
    assert_null(disk_name(r->b->files.disk, BENCH_FOLDER "/run-", 0));
    r->sends_dropped = true;
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, 0);
    assert_non_null(run_restore(to->store, 7));
    opens_after_power_cuts(to->files.disk);
    bench_destroy(to);
}

static void set_deletion_flag(struct run_bench *r)
{
    enum { FLAGS_AT = 32 };
    struct file *index;
    struct fs *fs = disk_fs(r->b->files.disk);
    assert_int_equal(fs->open(fs, BENCH_FOLDER "/run-0000000000000007.index", 0, &index, NULL), 0);
    assert_int_equal(fs->pwritev(index, &(struct iovec){"\1", 1}, 1, FLAGS_AT, NULL), 0);
    fs->close(index);
}

/* Stores a run, closes the store, and sets the deletion flag without its checksum. */
static void flip_deletion_flag(struct run_bench *r)
{
    append(r, 3, 10);
    checkpoint(r, 10);
    bench_close(r->b);
    set_deletion_flag(r);
}

static void a_flipped_flag_does_not_drop_a_run(void **state)
{
    struct run_bench *r = *state;
    flip_deletion_flag(r);
    bench_open(r->b);
    r->run = run_restore(r->b->store, 7);
    reads_all(r, r->next);
}

static void copy_index(struct run_bench *from, struct run_bench *to)
{
    uint8_t bytes[2 * RUN_LINE_SIZE];
    struct file *index;
    size_t got = 0;
    struct fs *fs = disk_fs(from->b->files.disk);
    assert_int_equal(fs->open(fs, BENCH_FOLDER "/run-0000000000000007.index", 0, &index, NULL), 0);
    assert_int_equal(fs->pread(index, bytes, sizeof bytes, 0, &got, NULL), 0);
    fs->close(index);
    fs = disk_fs(to->b->files.disk);
    assert_int_equal(fs->open(fs, BENCH_FOLDER "/run-0000000000000007.index", 0, &index, NULL), 0);
    assert_int_equal(fs->pwritev(index, &(struct iovec){bytes, got}, 1, 0, NULL), 0);
    fs->close(index);
}

static void another_segment_of_the_same_name_is_refused(void **state)
{
    struct run_bench *r = *state;
    struct err err;
    void *other;
    set_up(&other);
    append(other, 5, 10);
    checkpoint(other, 10);
    append(r, 3, 10);
    checkpoint(r, 10);
    bench_close(r->b);
    copy_index(other, r);
    assert_int_equal(bench_try_open(r->b, &err), ERR_CORRUPT);
    assert_non_null(strstr(err.text, "is another segment"));
    tear_down(&other);
}

static bool always(struct slice machine)
{
    (void)machine;
    return true;
}

static void a_flipped_flag_does_not_hide_other_damage(void **state)
{
    struct run_bench *r = *state;
    flip_deletion_flag(r);
    assert_true(disk_flip(r->b->files.disk, BENCH_FOLDER "/run-0000000000000007.data", 9));
    bench_open(r->b);
    r->run = run_restore(r->b->store, 7);
    run_fetch(r->run, &(struct run_want){0, 0, 1000}, on_piece, r);
    run_reads(r->b);
    assert_int_equal(store_damaged_files(r->b->store), 1);
}

static void a_deletion_without_a_checksum_needs_an_old_manifest(void **state)
{
    struct run_bench *r = *state;
    struct fs *fs = disk_fs(r->b->files.disk);
    struct file *data;
    struct err err;
    flip_deletion_flag(r);
    assert_int_equal(fs->open(fs, BENCH_FOLDER "/run-0000000000000007.data", FS_TRUNCATE, &data, NULL), 0);
    fs->close(data);
    r->b->is_from_level_5 = always;
    assert_int_equal(bench_try_open(r->b, &err), ERR_CORRUPT);
    set_deletion_flag(r);
    r->b->is_from_level_5 = NULL;
    bench_open(r->b);
    r->run = run_restore(r->b->store, 7);
    assert_non_null(r->run);
}

static void a_transfer_waits_until_older_files_of_the_same_name_are_gone(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    carry(r, to, 2, &kept, &err);
    begin(to, 5); /* a checkpoint of its own gives up what came */
    submit(to, "machine");
    while (jobs_pending(to->jobs)) jobs_step(to->jobs);
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, 0);
    assert_non_null(run_restore(to->store, 7));
    bench_destroy(to);
}

static void a_dropped_run_can_be_sent_without_its_bytes(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    struct err err;
    uint64_t kept;
    fill(r, 10);
    uint32_t size = run_size(r->run);
    assert_int_equal(carry(r, to, 2, &kept, &err), 2); /* a part came while it was there */
    run_drop(r->run);
    settle(r->b, 11);
    r->sends_dropped = true;
    carry(r, to, 100, &kept, &err);
    assert_int_equal(err.code, 0);
    for (int start = 0; start < 2; start++) {
        struct run *run = run_restore(to->store, 7);
        assert_non_null(run);
        assert_int_equal(run_size(run), size);
        assert_int_equal(run_next(run), r->next);
        bench_reopen(to);
    }
    bench_destroy(to);
}

static void a_run_that_the_sender_has_dropped_frees_its_bytes(void **state)
{
    struct run_bench *r = *state;
    struct store_bench *to = bench_create();
    const char *data = BENCH_FOLDER "/run-0000000000000007.data";
    struct err err;
    uint64_t kept;
    fill(r, 10);
    carry(r, to, 2, &kept, &err);
    assert_int_not_equal(disk_file_size(to->files.disk, data), 0);
    run_drop(r->run);
    settle(r->b, 11);
    r->sends_dropped = true;
    carry(r, to, 100, &kept, &err);
    run_drop(run_restore(to->store, 7));
    settle(to, 12);
    assert_int_equal(disk_file_size(to->files.disk, data), 0);
    opens_after_power_cuts(to->files.disk);
    bench_destroy(to);
}

/* Other groups apply no large commit during a burst, so a busy stream must not prolong it. */
static void a_burst_ends_although_more_is_appended(void **state)
{
    struct run_bench *r = *state;
    struct store *store = r->b->store;
    struct store_disk disk = {0}, *original = store->params.disk;
    store->params.disk = &disk;
    append(r, 1, 1);
    runs_note_burst(store);
    for (unsigned round = 0; round < 2; round++) {
        assert_ptr_equal(disk.bursting, store);
        runs_turn(store, 0);
        for (unsigned i = 0; i < 2; i++) append(r, 50000, 1); /* more than a MiB */
        while (jobs_pending(r->b->runs)) jobs_step(r->b->runs);
    }
    assert_null(disk.bursting);
    store->params.disk = original;
}

int main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(what_is_written_can_be_read),
        T(a_transfer_outlives_the_files_of_a_run),
        T(a_flipped_flag_does_not_drop_a_run),
        T(a_flipped_flag_does_not_hide_other_damage),
        T(a_deletion_without_a_checksum_needs_an_old_manifest),
        T(a_reader_does_not_wait_for_a_write),
        T(a_reader_begins_at_an_offset_or_a_time),
        T(a_time_is_found_with_few_looks),
        T(batches_of_one_log_entry_share_a_line),
        T(a_line_that_is_big_takes_no_more),
        T(damage_is_noticed),
        T(damage_hides_only_its_own_batch),
        T(a_checkpoint_waits_for_what_it_names),
        T(a_checkpoint_waits_also_for_what_came_during_a_write),
        T(a_run_that_no_manifest_names_is_removed_at_start),
        T(a_dropped_run_frees_its_bytes_at_once),
        T(a_run_may_be_dropped_while_it_is_written),
        T(a_drop_hides_no_failed_sync_from_a_checkpoint),
        T(a_drop_that_only_the_cache_knows_is_written_again_at_start),
        T(a_full_disk_is_waited_for),
        T(a_write_leaves_an_eighth_of_the_limit),
        T(a_replica_that_catches_up_leaves_space_for_a_checkpoint),
        T(a_disk_below_that_bound_takes_writes),
        T(a_dropped_run_needs_no_space),
        T(a_transfer_supersedes_what_has_found_no_space),
        T(a_burst_ends_although_more_is_appended),
        T(a_run_that_could_not_be_synced_ends_the_store),
        cmocka_unit_test(a_crash_at_any_operation_leaves_what_the_manifest_says),
        T(only_what_is_missing_of_a_run_is_sent),
        T(a_transfer_notices_a_run_of_another_history),
        T(a_damaged_run_that_a_transfer_replaces_calls_for_a_checkpoint),
        T(a_transfer_that_broke_off_goes_on_where_it_was),
        T(a_run_that_is_dropped_meanwhile_ends_the_transfer),
        T(a_dropped_run_reaches_who_has_none_of_it),
        T(a_transfer_waits_until_older_files_of_the_same_name_are_gone),
        T(a_dropped_run_can_be_sent_without_its_bytes),
        T(a_run_that_the_sender_has_dropped_frees_its_bytes),
        T(a_run_that_was_dropped_before_a_crash_ends_the_transfer),
        T(a_run_whose_sync_fails_in_a_transfer_ends_the_store),
        T(what_comes_damaged_is_fetched_again),
        T(a_damaged_index_header_does_not_spread),
        T(another_segment_of_the_same_name_is_refused),
        T(a_damaged_piece_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
