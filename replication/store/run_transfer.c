/* Runs on their way to another replica. They are the same on all, so what is here of one stays, and only the rest is
 * fetched. */
#include <stdio.h>
#include <sys/uio.h>
#include <zlib.h>

#include "replication/store/store_internal.h"

enum { VERIFY_LINES = 256 };

static bool run_of_file(const struct manifest *m, uint32_t file, struct manifest_run *run)
{
    uint32_t place = (file & ~RUN_FILE) / 2;
    if (!(file & RUN_FILE) || place >= m->run_count) return false;
    *run = manifest_run(m, place);
    return true;
}

uint32_t run_file_size(const struct manifest *m, uint32_t file)
{
    struct manifest_run run;
    if (!run_of_file(m, file, &run)) return 0;
    return (file & 1) == RUN_FILE_DATA ? run.size : RUN_HEAD_SIZE + run.lines * RUN_LINE_SIZE;
}

void run_file_path(const struct store *store, const struct manifest *m, uint32_t file, char path[static RUN_PATH_MAX])
{
    struct manifest_run run;
    char other[RUN_PATH_MAX];
    CHECK(run_of_file(m, file, &run));
    if ((file & 1) == RUN_FILE_DATA) run_paths(store, run.number, path, other);
    else run_paths(store, run.number, other, path);
}

bool run_file_is_gone(const struct store *store, const struct manifest *m, uint32_t file)
{
    struct manifest_run named;
    if ((file & 1) != RUN_FILE_DATA || !run_of_file(m, file, &named)) return false;
    const struct run *r = map_u64_get(&store->runs.by_number, named.number);
    return !r || r->retired;
}

int run_file_mark_dropped(const struct store *store, const struct manifest *m, uint32_t file, bool *lost, struct err *err)
{
    struct fs *fs = store->params.fs;
    struct manifest_run run;
    struct file *data, *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    CHECK(run_of_file(m, file, &run));
    struct run_head head = {
        .version = RUN_VERSION, .number = run.number, .queue = run.queue, .first = run.first, .flags = RUN_RETIRED};
    head.flags_check = run_retired_check(run.number);
    memcpy(head.magic, RUN_MAGIC, sizeof head.magic);
    run_paths(store, run.number, data_path, index_path);
    int code = fs->open(fs, data_path, FS_CREATE, &data, err); /* a run has both names, though none of its bytes came */
    if (code) return code;
    fs->close(data);
    code = fs->open(fs, index_path, FS_CREATE, &index, err);
    if (code) return code;
    code = fs->pwritev(index, &(struct iovec){&head, sizeof head}, 1, 0, err);
    fs->close(index);
    if (!code) code = run_sync(store, run.number, lost, err);
    return code ? code : fs->sync_dir(fs, store->directory, err);
}

void run_file_dropped(struct store *store, const struct manifest *m, uint32_t file)
{
    struct manifest_run named;
    CHECK(run_of_file(m, file, &named));
    run_add(store, named.number)->retired = true;
}

uint32_t run_file_begin(struct store *store, const struct manifest *m, uint32_t file)
{
    struct manifest_run named;
    CHECK(run_of_file(m, file, &named));
    struct run *r = run_add(store, named.number);
    uint32_t size = run_file_size(m, file), here = 0;
    r->users++;
    if (r->written_lines && !r->retired)
        here = (file & 1) == RUN_FILE_DATA ? r->written_size : RUN_HEAD_SIZE + r->written_lines * RUN_LINE_SIZE;
    if (r->received[file & 1] > here) here = r->received[file & 1];
    return here < size ? here : size;
}

void run_file_end(struct store *store, const struct manifest *m, uint32_t file, uint32_t written, bool named)
{
    struct manifest_run run;
    CHECK(run_of_file(m, file, &run));
    struct run *r = map_u64_get(&store->runs.by_number, run.number);
    r->users--;
    r->named |= named;
    r->received[file & 1] = written;
}

/* --- proof --- */

static int damaged(const struct manifest_run *run, const char *what, uint32_t line, struct err *err)
{
    return (int)err_set(err, ERR_CORRUPT,
                        "the %s of stream segment %llu arrived damaged at batch %u; the sending node's copy is damaged",
                        what, (unsigned long long)run->number, line);
}

static int verify_line(struct fs *fs, struct file *data, const struct run_line *line, struct buf *bytes, bool *sound,
                       struct err *err)
{
    size_t size = (size_t)line->size + line->extra, got = 0;
    buf_clear(bytes);
    int code = fs->pread(data, buf_reserve(bytes, size + 1), size, line->at, &got, err);
    *sound = got == size && crc32(0, bytes->data, line->size) == line->crc &&
             (!line->extra || crc32(0, bytes->data + line->size, line->extra) == line->extra_crc);
    return code;
}

static bool follows(const struct run_line *line, uint64_t at, uint64_t size)
{
    struct run_line zeroed = *line;
    zeroed.check = 0;
    return crc32(0, (const uint8_t *)&zeroed, sizeof zeroed) == line->check && line->at == at &&
           (uint64_t)line->size + line->extra <= size - at;
}

static int verify(struct fs *fs, struct file *index, struct file *data, const struct manifest_run *run, struct err *err)
{
    struct run_line lines[VERIFY_LINES] = {0};
    struct buf bytes = {0};
    uint64_t at = 0;
    int code = 0;
    for (uint32_t i = 0; i < run->lines && !code; i++) {
        uint32_t place = i % VERIFY_LINES;
        size_t got = 0;
        bool sound = true;
        if (!place)
            code = fs->pread(index, lines, sizeof lines, RUN_HEAD_SIZE + (uint64_t)i * RUN_LINE_SIZE, &got, err);
        if (!code && !follows(&lines[place], at, run->size)) code = damaged(run, "index", i, err);
        if (!code) code = verify_line(fs, data, &lines[place], &bytes, &sound, err);
        if (!code && !sound) code = damaged(run, "data", i, err);
        at += (uint64_t)lines[place].size + lines[place].extra;
    }
    buf_close(&bytes);
    if (!code && at != run->size) code = damaged(run, "index", run->lines, err);
    return code;
}

int run_verify(const struct store *store, const struct manifest_run *run, struct err *err)
{
    struct fs *fs = store->params.fs;
    struct file *data, *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    run_paths(store, run->number, data_path, index_path);
    int code = fs->open(fs, data_path, FS_READ_ONLY, &data, err);
    if (code) return code;
    code = fs->open(fs, index_path, FS_READ_ONLY, &index, err);
    if (!code) {
        code = verify(fs, index, data, run, err);
        fs->close(index);
    }
    fs->close(data);
    return code;
}
