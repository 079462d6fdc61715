/* A store on a disk in memory whose operations can be counted: at the n-th one the disk as a crash would leave it is
 * kept aside, or the operation fails. Contents are texts. */
#ifndef WARREN_TESTS_UNIT_REPLICATION_STORE_STORE_BENCH_H
#define WARREN_TESTS_UNIT_REPLICATION_STORE_STORE_BENCH_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/uio.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/mem.h"
#include "replication/store/damage.h"
#include "replication/store/store.h"
#include "tests/unit/replication/store/counting_fs.h"

#define BENCH_FOLDER "/g"

/* --- the bench --- */

struct store_bench {
    struct counting_fs files;
    struct executor *jobs, *reads, *runs;
    struct store *store;
    struct checkpoint *checkpoint; /* being filled */
    bool done, failed;
    struct err err;   /* of the last checkpoint or fetch */
    struct err told;  /* by the store to its owner */
    unsigned fetched; /* callbacks of fetches */
    struct buf text;  /* of the last fetch */

    bool (*is_from_level_5)(struct slice machine); /* for the next opening */
    bool is_staged;                                /* likewise */
};

static inline void on_told(void *arg, const struct err *err)
{
    ((struct store_bench *)arg)->told = *err;
}

static inline int bench_try_open(struct store_bench *b, struct err *err)
{
    struct store_params params = {.fs = &b->files.fs,
                                  .executor = b->jobs,
                                  .read_executor = b->reads,
                                  .run_executor = b->runs,
                                  .directory = BENCH_FOLDER,
                                  .is_from_level_5 = b->is_from_level_5,
                                  .staged = b->is_staged,
                                  .failed = on_told,
                                  .arg = b};
    int code = store_open(&b->store, &params, err);
    if (code || b->is_staged || !(code = store_remove_orphans(b->store, err))) return code;
    store_close(b->store);
    b->store = NULL;
    return code;
}

static inline void bench_open(struct store_bench *b)
{
    struct err err = {0};
    if (bench_try_open(b, &err)) fail_msg("%s", err.text);
    CHECK(b->store);
}

static inline struct store_bench *bench_create_on(struct disk *disk)
{
    struct store_bench *b = mem_zalloc(sizeof *b);
    counting_fs_init(&b->files, disk);
    b->jobs = jobs_create();
    b->reads = jobs_create();
    b->runs = jobs_create();
    return b;
}

static inline struct store_bench *bench_create(void)
{
    struct store_bench *b = bench_create_on(disk_create());
    bench_open(b);
    return b;
}

static inline void run_reads(struct store_bench *b)
{
    while (jobs_pending(b->reads)) jobs_step(b->reads);
}

static inline void run_writes(struct store_bench *b)
{
    while (jobs_pending(b->runs)) jobs_step(b->runs);
}

static inline void run_jobs(struct store_bench *b)
{
    while (jobs_pending(b->jobs)) jobs_step(b->jobs);
    run_writes(b);
    run_reads(b);
}

static inline void bench_close(struct store_bench *b)
{
    run_jobs(b);
    store_close(b->store);
    b->store = NULL;
}

static inline void bench_destroy(struct store_bench *b)
{
    if (b->store) bench_close(b);
    if (b->files.crashed) disk_destroy(b->files.crashed);
    jobs_destroy(b->jobs);
    jobs_destroy(b->reads);
    jobs_destroy(b->runs);
    disk_destroy(b->files.disk);
    buf_close(&b->text);
    mem_free(b);
}

static inline void bench_reopen(struct store_bench *b)
{
    bench_close(b);
    bench_open(b);
}

/* --- checkpoints --- */

static inline void begin(struct store_bench *b, uint64_t index)
{
    b->checkpoint = store_checkpoint_begin(b->store, index, 5, 2, slice_str("configuration"));
}

static inline struct location add(struct store_bench *b, const char *text)
{
    struct blob *blob = blob_copy(text, strlen(text));
    struct location where = checkpoint_add(b->checkpoint, (struct part){blob, 0, blob->size});
    blob_unref(blob);
    return where;
}

static inline void on_checkpoint(void *arg, const struct err *err)
{
    struct store_bench *b = arg;
    b->done = true;
    b->failed = err != NULL;
    if (err) b->err = *err;
}

/* Hands the checkpoint to the writer; `machine` is the machine's part. */
static inline void submit(struct store_bench *b, const char *machine)
{
    buf_put_slice(checkpoint_manifest(b->checkpoint), slice_str(machine));
    b->done = false;
    store_checkpoint_run(b->store, b->checkpoint, on_checkpoint, b);
}

static inline void finish(struct store_bench *b, const char *machine)
{
    submit(b, machine);
    run_jobs(b);
    assert_true(b->done);
}

static inline void finish_well(struct store_bench *b, const char *machine)
{
    finish(b, machine);
    if (b->failed) fail_msg("%s", b->err.text);
}

static inline bool machine_is(struct store_bench *b, const char *machine)
{
    struct store_manifest m;
    store_manifest(b->store, &m);
    return slice_is(m.machine, machine);
}

/* --- contents --- */

static inline void on_fetched(void *arg, struct part content, const struct err *err)
{
    struct store_bench *b = arg;
    b->fetched++;
    buf_clear(&b->text);
    b->err = (struct err){0};
    if (err) b->err = *err;
    else buf_put_slice(&b->text, part_slice(content));
}

static inline void fetch(struct store_bench *b, struct location where)
{
    b->fetched = 0;
    store_fetch(b->store, where, on_fetched, b);
    run_reads(b);
    assert_int_equal(b->fetched, 1);
}

static inline void reads_as(struct store_bench *b, struct location where, const char *text)
{
    fetch(b, where);
    if (b->err.code) fail_msg("%s", b->err.text);
    if (!slice_is(buf_slice(&b->text), text)) fail_msg("'%.*s' is not '%s'", (int)b->text.size, b->text.data, text);
}

static inline unsigned count_segments(struct store_bench *b)
{
    unsigned count = 0;
    while (disk_name(b->files.disk, BENCH_FOLDER "/seg-", count)) count++;
    return count;
}

#endif
