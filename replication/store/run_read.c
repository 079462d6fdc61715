/* Reading a run: the line that is asked for, and its neighbours, proven by their sums. */
#include "replication/store/store_internal.h"

enum {
    PIECE_HEAD = 8,
    LINES_AT_ONCE = 64,
    LINES_SEARCHED = 4096 /* are read together when a time is looked up */
};

struct run_reading {
    struct job job;
    struct run *run;
    struct run_want want;
    uint32_t lines; /* that are written */
    struct file *data, *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    struct blob *piece;
    struct err err;
    run_fetch_cb ready;
    void *arg;
};

static int read_lines(struct run_reading *r, uint32_t at, struct run_line *lines, uint32_t count)
{
    size_t got = 0, size = (size_t)count * RUN_LINE_SIZE;
    int code = r->run->store->params.fs->pread(r->index, lines, size, RUN_HEAD_SIZE + (uint64_t)at * RUN_LINE_SIZE,
                                               &got, &r->err);
    if (code) return code;
    for (uint32_t i = 0; i < count; i++)
        if (got != size || !run_line_is_intact(&lines[i]))
            return (int)err_set(&r->err, ERR_CORRUPT, "%s: the data at offset %llu is damaged", r->index_path,
                                RUN_HEAD_SIZE + (unsigned long long)(at + i) * RUN_LINE_SIZE);
    return 0;
}

static bool is_before(const struct run_line *line, const struct run_want *want)
{
    return line->first + line->messages <= want->offset || line->ms < want->ms;
}

/* The first line from `low` on and before `high` that is wanted; `high`: none. Neither offsets nor times ever fall. */
static uint32_t find_among(const struct run_reading *r, const struct run_line *lines, uint32_t low, uint32_t high)
{
    uint32_t first = low;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (is_before(&lines[middle - first], &r->want)) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* The same of all lines. Who reads on finds the index in memory. Who begins at a time may not, and each look would wait for
 * the disk, among all others that read: so the last looks are one. */
static int find_line(struct run_reading *r, uint32_t *found)
{
    uint32_t low = 0, high = r->lines, together = r->want.ms ? LINES_SEARCHED : 1;
    while (high - low > together) {
        uint32_t middle = low + (high - low) / 2;
        struct run_line line;
        int code = read_lines(r, middle, &line, 1);
        if (code) return code;
        if (is_before(&line, &r->want)) low = middle + 1;
        else high = middle;
    }
    struct run_line *lines = mem_zalloc(((size_t)(high - low) + 1) * sizeof *lines);
    int code = high > low ? read_lines(r, low, lines, high - low) : 0;
    if (!code) *found = find_among(r, lines, low, high);
    mem_free(lines);
    return code;
}

static int read_data(struct run_reading *r, const struct run_line *lines, uint32_t count, uint64_t size)
{
    size_t head = PIECE_HEAD + (size_t)count * RUN_LINE_SIZE, got = 0;
    r->piece = blob_create(head + size);
    uint8_t *data = r->piece->data + head;
    memcpy(r->piece->data, (uint32_t[2]){count, RUN_VERSION}, PIECE_HEAD);
    memcpy(r->piece->data + PIECE_HEAD, lines, (size_t)count * RUN_LINE_SIZE);
    int code = r->run->store->params.fs->pread(r->data, data, size, lines[0].at, &got, &r->err);
    for (uint32_t i = 0; i < count && !code; i++)
        if (got != size || !run_line_matches(&lines[i], data + (lines[i].at - lines[0].at)))
            code =
                (int)err_set(&r->err, ERR_CORRUPT, "%s: the data at offset %u is damaged", r->data_path, lines[i].at);
    return code;
}

static int read_piece(struct run_reading *r)
{
    struct run_line lines[LINES_AT_ONCE];
    uint32_t at, count, taken = 0;
    int code = find_line(r, &at);
    if (code || at == r->lines) return code;
    count = r->lines - at < LINES_AT_ONCE ? r->lines - at : LINES_AT_ONCE;
    code = read_lines(r, at, lines, count);
    if (code) return code;
    uint64_t size = 0;
    do size += (uint64_t)lines[taken].size + lines[taken].extra, taken++;
    while (taken < count && size + lines[taken].size + lines[taken].extra <= r->want.bytes);
    return read_data(r, lines, taken, size);
}

static void run_reading(struct job *job)
{
    struct run_reading *r = LIST_ITEM(job, struct run_reading, job);
    struct fs *fs = r->run->store->params.fs;
    if (!r->lines || r->run->retired) return;
    run_paths(r->run->store, r->run->number, r->data_path, r->index_path);
    int code = fs->open(fs, r->data_path, FS_READ_ONLY, &r->data, &r->err);
    if (!code) code = fs->open(fs, r->index_path, FS_READ_ONLY, &r->index, &r->err);
    if (!code) read_piece(r);
    if (r->data) fs->close(r->data);
    if (r->index) fs->close(r->index);
}

static void on_read(struct job *job)
{
    struct run_reading *r = LIST_ITEM(job, struct run_reading, job);
    struct store *store = r->run->store;
    bool failed = r->err.code != ERR_OK, wanted = r->run->live;
    struct part piece = {.blob = failed ? NULL : r->piece, .size = r->piece && !failed ? r->piece->size : 0};
    store->reads--;
    if (failed && wanted) damage_mark(store, &r->run->damaged, &r->err, true);
    run_release(r->run);
    if (failed) blob_unref(r->piece);
    r->ready(r->arg, piece, failed && wanted ? &r->err : NULL);
    mem_free(r);
}

void run_fetch(struct run *run, const struct run_want *want, run_fetch_cb ready, void *arg)
{
    struct run_reading *r = mem_zalloc(sizeof *r);
    *r = (struct run_reading){.job = {.run = run_reading, .done = on_read},
                              .run = run,
                              .want = *want,
                              .lines = run->written_lines,
                              .ready = ready,
                              .arg = arg};
    run->users++;
    run->store->reads++;
    executor_submit(run->store->params.read_executor, &r->job);
}
