/* Runs on their way to another replica. They are the same on all, so what is here of one stays, and only the rest is
 * fetched. */
#include <sys/uio.h>

#include "replication/store/store_internal.h"

bool run_of_file(const struct manifest *m, uint32_t file, struct manifest_run *run)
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

bool run_file_is_ahead(const struct store *store, const struct manifest *m, uint32_t file)
{
    struct manifest_run named;
    CHECK(run_of_file(m, file, &named));
    const struct run *r = map_u64_get(&store->runs.by_number, named.number);
    return r && !r->retired && r->written_lines > named.lines;
}

struct run_position run_file_own_part(const struct store *store, const struct manifest *m, uint32_t file)
{
    struct manifest_run named;
    CHECK(run_of_file(m, file, &named));
    const struct run *r = map_u64_get(&store->runs.by_number, named.number);
    if (!r || r->retired) return (struct run_position){0};
    if (r->written_lines >= named.lines) return (struct run_position){named.lines, named.size};
    return (struct run_position){r->written_lines, r->written_size};
}
