// room: replication_store sim_disk
/* Pieces of logs from a peer, and runs on a disk that changed under them: what is given out is what was written, or
 * nothing is. The first byte says which; then come the piece, or offsets and bits to flip. */
#include "base/mem.h"
#include "replication/store/store_internal.h"
#include "tests/sim/disk.h"

enum { LINES = 20, FLIPS_MAX = 8 };

static void read_piece(struct slice bytes)
{
    struct blob *blob = blob_copy(bytes.data, bytes.size);
    struct run_piece p;
    if (run_piece_open((struct part){blob, 0, blob->size}, &p)) {
        for (uint32_t i = 0; i < p.lines; i++) {
            struct run_line line = run_piece_line(&p, i);
            struct reader r = reader_of(run_piece_entries(&p, &line));
            struct run_entry e;
            size_t size = 0;
            while (run_entry_next(&r, &e)) size += e.bytes.size;
            CHECK(size <= line.size);
            CHECK(run_piece_extra(&p, &line).size == line.extra);
        }
    }
    blob_unref(blob);
}

static void on_damage(void *arg, const struct store_damage *damage)
{
    CHECK(damage->err->code == ERR_CORRUPT || damage->err->code == ERR_IO);
    *(bool *)arg = true;
}

static uint8_t byte_of(uint64_t offset, uint32_t at)
{
    return (uint8_t)(offset * 37 + at * 5);
}

static void append(struct run *run, uint64_t offset)
{
    struct buf b = {0};
    uint32_t size = 1 + (uint32_t)offset * 23;
    buf_put_be32(&b, size);
    for (uint32_t i = 0; i < size; i++) buf_put_u8(&b, byte_of(offset, i));
    struct blob *blob = blob_copy(b.data, b.size);
    struct run_line line = {.first = offset, .ms = offset, .size = blob->size, .messages = 1, .entries = 1};
    run_append(run, &line, (struct part){blob, 0, blob->size});
    blob_unref(blob);
    buf_close(&b);
}

static void on_piece(void *arg, struct part bytes, const struct err *err)
{
    struct run_piece p;
    *(uint64_t *)arg = UINT64_MAX;
    if (!bytes.blob) return;
    CHECK(!err && run_piece_open(bytes, &p));
    for (uint32_t i = 0; i < p.lines; i++) {
        struct run_line line = run_piece_line(&p, i);
        struct reader r = reader_of(run_piece_entries(&p, &line));
        struct run_entry e;
        CHECK(run_entry_next(&r, &e) && !reader_left(&r) && e.bytes.size == 1 + line.first * 23);
        for (uint32_t at = 0; at < e.bytes.size; at++) CHECK(e.bytes.data[at] == byte_of(line.first, at));
        *(uint64_t *)arg = line.first + 1;
    }
    blob_unref(bytes.blob);
}

static void run_jobs(struct executor *jobs)
{
    while (jobs_pending(jobs)) jobs_step(jobs);
}

static void damage_files(struct reader *r)
{
    static const char *const paths[] = {"/g/run-0000000000000001.index", "/g/run-0000000000000001.data"};
    struct disk *disk = disk_create();
    struct executor *jobs = jobs_create();
    bool failed = false;
    struct store_params params = {.fs = disk_fs(disk), .executor = jobs, .read_executor = jobs, .directory = "/g"};
    struct store *store;
    CHECK(!store_open(&store, &params, NULL));
    store_watch_damage(store, on_damage, &failed);
    struct run *run = run_begin(store, 1, 1, 0);
    for (uint64_t i = 0; i < LINES; i++) {
        runs_next_entry(store);
        append(run, i);
    }
    runs_turn(store, 1);
    run_jobs(jobs);
    for (unsigned i = 0; i < FLIPS_MAX && reader_left(r) >= 3; i++) {
        uint8_t which = reader_u8(r);
        disk_flip(disk, paths[which & 1], reader_le16(r));
    }
    for (uint64_t at = 0; at < LINES && !failed;) {
        struct run_want want = {.offset = at, .bytes = 300};
        run_fetch(run, &want, on_piece, &at);
        run_jobs(jobs);
        CHECK(at != UINT64_MAX || failed);
    }
    store_close(store);
    jobs_destroy(jobs);
    disk_destroy(disk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_of(slice_of(data, size));
    if (!size) return 0;
    if (reader_u8(&r) & 1) read_piece(slice_of(r.at, reader_left(&r)));
    else damage_files(&r);
    return 0;
}
