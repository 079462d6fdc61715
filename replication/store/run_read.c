/* Reading a run: the line that is asked for, and its neighbours, proven by their sums. */
#include "base/bisect.h"
#include "replication/store/run_small.h"
#include "replication/store/store_internal.h"

enum {
    PIECE_HEAD = 8,
    LINES_AT_ONCE = 64,
    SCAN_BYTES = 256 << 10, /* are read together by run_scan() */
    LINES_SEARCHED = 4096 /* are read together when a time is looked up */
};

struct run_reading {
    struct job job;
    struct run *run;
    struct run_want want;
    uint64_t bytes_max;
    bool is_too_large;
    uint32_t lines; /* that are written */
    struct file *data, *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    struct blob *piece;
    struct err err;         /* why there is no piece */
    struct err damage;      /* the last that was met, even if the piece does not need those bytes */
    run_visit_cb visit; /* NULL unless it is a scan */
    run_fetch_cb ready;
    void *arg;
};

static int note_damage(struct run_reading *r, const char *path, uint64_t offset)
{
    return (int)err_set(&r->damage, ERR_CORRUPT, "%s: the data at offset %llu is damaged", path,
                        (unsigned long long)offset);
}

/* Returns how many lines from `at` on are intact, up to `count`. */
static uint32_t read_lines(struct run_reading *r, uint32_t at, struct run_line *lines, uint32_t count)
{
    size_t got = 0;
    uint32_t intact = 0;
    uint64_t offset = RUN_HEAD_SIZE + (uint64_t)at * RUN_LINE_SIZE;
    if (!r->index || !r->data) return 0;
    if (r->run->store->params.fs->pread(r->index, lines, (size_t)count * RUN_LINE_SIZE, offset, &got, &r->damage))
        return 0;
    while (intact < got / RUN_LINE_SIZE && run_line_is_intact(&lines[intact])) intact++;
    if (intact < count) note_damage(r, r->index_path, offset + (uint64_t)intact * RUN_LINE_SIZE);
    return intact;
}

static bool is_before(const struct run_line *line, const struct run_want *want)
{
    return line->first + line->messages <= want->offset ||
           (want->by_record_time ? run_line_record_ms(line) : line->ms) < want->ms;
}

/* The first line from `low` on and before `high` that is wanted; `high`: none. Neither offsets nor times ever fall. */
static uint32_t find_among(const struct run_reading *r, const struct run_line *lines, uint32_t low, uint32_t high)
{
    return (uint32_t)BISECT(i, low, high, is_before(&lines[i - low], &r->want));
}

/* A damaged line counts as wanted, unless a later one up to `high` proves that it is not. */
static bool line_is_before(struct run_reading *r, uint32_t at, uint32_t high)
{
    struct run_line line;
    for (uint32_t i = at; i < r->lines && i <= high && (i - at < LINES_AT_ONCE || r->damage.code != ERR_IO); i++)
        if (read_lines(r, i, &line, 1)) return is_before(&line, &r->want) || (i > at && line.first <= r->want.offset);
    return false;
}

/* The same of all lines. Who reads on finds the index in memory. Who begins at a time may not, and each look would wait for
 * the disk, among all others that read: so the last looks are one. */
static uint32_t find_line(struct run_reading *r)
{
    uint32_t low = 0, high = r->lines;
    bool together = r->want.ms != 0;
    while (low < high) {
        if (together && high - low <= LINES_SEARCHED) {
            struct run_line *lines = mem_zalloc((size_t)(high - low) * sizeof *lines);
            if (read_lines(r, low, lines, high - low) == high - low) low = high = find_among(r, lines, low, high);
            mem_free(lines);
            together = false;
            continue;
        }
        uint32_t middle = low + (high - low) / 2;
        if (line_is_before(r, middle, high)) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* Producers' timestamps can fall, so the bisection uses the running maximum that Kafka batches have. It ends early among
 * other protocols' batches, or if that maximum belongs to a batch before the wanted offset. A scan does the rest. */
static uint32_t find_line_by_record_time(struct run_reading *r)
{
    struct run_line lines[LINES_AT_ONCE];
    uint32_t low = 0, high = r->lines;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        bool all_before = read_lines(r, middle, lines, 1) && (lines->first + lines->messages <= r->want.offset ||
                                                              (lines->flags & RUN_KAFKA && lines->filter[1] < r->want.ms));
        if (all_before) low = middle + 1;
        else high = middle;
    }
    for (uint32_t count = 1; count && low < r->lines;) {
        count = read_lines(r, low, lines, r->lines - low < LINES_AT_ONCE ? r->lines - low : LINES_AT_ONCE);
        for (uint32_t i = 0; i < count; i++, low++)
            if (!is_before(&lines[i], &r->want)) return low;
    }
    return low;
}

/* Reads the batches into r->piece, and returns how many of them are intact before the first damaged one. */
static uint32_t read_data(struct run_reading *r, const struct run_line *lines, uint32_t count)
{
    const struct run_line *last = &lines[count - 1];
    size_t head = PIECE_HEAD + (size_t)count * RUN_LINE_SIZE, got = 0, size = 0;
    for (const struct run_line *line = lines; line <= last; line++) size += (size_t)line->size + line->extra;
    blob_unref(r->piece);
    r->piece = blob_create(head + size);
    uint8_t *data = r->piece->data + head;
    memcpy(r->piece->data, (uint32_t[2]){count, RUN_VERSION}, PIECE_HEAD);
    memcpy(r->piece->data + PIECE_HEAD, lines, (size_t)count * RUN_LINE_SIZE);
    if (r->run->store->params.fs->pread(r->data, data, size, lines[0].at, &got, &r->damage)) return 0;
    size_t at = 0;
    for (uint32_t i = 0; i < count; i++) {
        size_t end = at + lines[i].size + lines[i].extra;
        if (end > got || lines[i].at != lines[0].at + at || !run_line_matches(&lines[i], data + at)) {
            note_damage(r, r->data_path, lines[i].at);
            return i;
        }
        at = end;
    }
    return count;
}

/* The piece ends before any damage, so that a reader needs another replica only for the damaged batch itself. Returns
 * false if the reader has to skip the line `at`. */
static bool read_piece(struct run_reading *r, uint32_t at)
{
    struct run_line lines[LINES_AT_ONCE];
    uint32_t taken = 0;
    uint32_t count = read_lines(r, at, lines, r->lines - at < LINES_AT_ONCE ? r->lines - at : LINES_AT_ONCE);
    if (count && (lines[0].flags & RUN_DISCARDED || is_before(&lines[0], &r->want))) return false;
    for (uint64_t size = 0; taken < count && !(lines[taken].flags & RUN_DISCARDED); taken++) {
        size += (uint64_t)lines[taken].size + lines[taken].extra;
        if (taken && size > r->want.bytes) break;
        r->is_too_large = size > r->bytes_max;
        if (r->is_too_large) return true;
    }
    while (taken) {
        uint32_t intact = read_data(r, lines, taken);
        if (intact == taken) return true;
        taken = intact;
    }
    blob_unref(r->piece);
    r->piece = NULL;
    r->err = r->damage;
    return true;
}

static void scan(struct run_reading *r, uint32_t at)
{
    while (at < r->lines) {
        struct run_piece piece;
        if (!read_piece(r, at)) {
            at++;
            continue;
        }
        if (!r->piece) return;
        CHECK(run_piece_open((struct part){r->piece, 0, r->piece->size}, &piece));
        for (uint32_t i = 0; i < piece.lines; i++, at++) {
            struct run_line line = run_piece_line(&piece, i);
            if (!r->visit(r->arg, &piece, &line)) return;
        }
    }
    blob_unref(r->piece);
    r->piece = NULL;
}

static void run_reading(struct job *job)
{
    struct run_reading *r = LIST_ITEM(job, struct run_reading, job);
    struct fs *fs = r->run->store->params.fs;
    if (!r->lines || r->run->retired) return;
    run_paths(r->run->store, r->run->number, r->data_path, r->index_path);
    int code = fs->open(fs, r->data_path, FS_READ_ONLY, &r->data, &r->damage);
    if (!code) code = fs->open(fs, r->index_path, FS_READ_ONLY, &r->index, &r->damage);
    if (code) r->err = r->damage;
    else if (r->visit) scan(r, find_line(r));
    else {
        uint32_t at = r->want.by_record_time ? find_line_by_record_time(r) : find_line(r);
        while (at < r->lines && !read_piece(r, at)) at++;
    }
    if (r->data) fs->close(r->data);
    if (r->index) fs->close(r->index);
}

static void on_read(struct job *job)
{
    struct run_reading *r = LIST_ITEM(job, struct run_reading, job);
    struct store *store = r->run->store;
    bool failed = r->err.code != ERR_OK, wanted = r->run->live || r->run->replaced;
    struct part piece = {.blob = failed ? NULL : r->piece, .size = r->piece && !failed ? r->piece->size : 0};
    store->reads--;
    if (r->run->live && (failed || r->damage.code))
        damage_mark(store, &r->run->damaged, failed ? &r->err : &r->damage, failed);
    run_release(r->run);
    if (failed) blob_unref(r->piece);
    if (r->is_too_large) err_set(&r->err, ERR_BUSY, "%s: the range is too large for a small read", r->data_path);
    r->ready(r->arg, piece, (failed && wanted) || r->is_too_large ? &r->err : NULL);
    mem_free(r);
}

void run_fetch(struct run *run, const struct run_want *want, run_fetch_cb ready, void *arg)
{
    run_fetch_small(run, want, UINT64_MAX, ready, arg);
}

static void submit(struct run_reading request, struct executor *executor)
{
    struct run_reading *r = mem_alloc(sizeof *r);
    *r = request;
    r->job = (struct job){.run = run_reading, .done = on_read};
    r->lines = r->run->written_lines;
    r->run->users++;
    r->run->store->reads++;
    executor_submit(executor, &r->job);
}

void run_fetch_small(struct run *run, const struct run_want *want, uint64_t bytes_max, run_fetch_cb ready, void *arg)
{
    submit((struct run_reading){.run = run, .want = *want, .bytes_max = bytes_max, .ready = ready, .arg = arg},
           run->store->params.read_executor);
}

/* Consumers' reads must not wait for it. */
void run_scan(struct run *run, uint64_t offset, run_visit_cb visit, run_fetch_cb ready, void *arg)
{
    struct run_reading scan = {.run = run, .bytes_max = UINT64_MAX, .visit = visit, .ready = ready, .arg = arg};
    scan.want = (struct run_want){.offset = offset, .bytes = SCAN_BYTES};
    submit(scan, run->store->params.executor);
}
