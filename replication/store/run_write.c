/* What was appended to runs goes into their files: one job at a time takes all that there is. */
#include <limits.h>
#include <sys/uio.h>

#include "base/crc32.h"
#include "replication/store/store_internal.h"
#include "replication/store/transfer.h"

enum {
    BURST_BYTES = 1 << 20, /* A burst ends when no more than this is unwritten, ... */
    BURST_ROUNDS = 2,      /* ... or with the job after the one that was running, however much has been appended since. */
};

/* --- on the executor --- */

static int open_files(struct run *r, struct err *err)
{
    struct fs *fs = r->store->params.fs;
    char data[RUN_PATH_MAX], index[RUN_PATH_MAX];
    int code = 0;
    run_paths(r->store, r->number, data, index);
    if (!r->data) code = fs->open(fs, data, FS_CREATE | FS_BULK, &r->data, err);
    if (!code && !r->index) code = fs->open(fs, index, FS_CREATE, &r->index, err);
    return code;
}

static void close_files(struct run *r)
{
    struct fs *fs = r->store->params.fs;
    if (r->data) fs->close(r->data);
    if (r->index) fs->close(r->index);
    r->data = r->index = NULL;
}

static int write_head(struct run *r, struct err *err)
{
    struct run_head head = {
        .magic = RUN_MAGIC, .version = RUN_VERSION, .number = r->number, .queue = r->queue, .first = r->first};
    struct iovec part = {&head, sizeof head};
    return r->store->params.fs->pwritev(r->index, &part, 1, 0, err);
}

/* The sums of a line's bytes, which lie in one part or several. */
static void seal_line(struct run_line *line, const struct run_buffer *b, size_t part, uint32_t count)
{
    line->crc = line->extra_crc = line->check = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct slice bytes = run_buffer_part(b, part + i);
        size_t size = line->extra ? line->size : bytes.size; /* what has an extra has one part */
        line->crc = crc32_add(line->crc, bytes.data, size);
        if (line->extra) line->extra_crc = crc32_add(0, bytes.data + size, line->extra);
    }
    line->check = crc32_add(0, (const uint8_t *)line, sizeof *line);
}

/* `*range` is the first borrowed range that may lie at or behind `at`. */
static bool is_borrowed(const struct range_list *borrowed, size_t *range, uint64_t at)
{
    while (*range < borrowed->count && extent_end(&borrowed->items[*range].extent) <= at) ++*range;
    return *range < borrowed->count && borrowed->items[*range].extent.at <= at;
}

static int write_parts(struct run *r, struct err *err)
{
    const struct run_buffer *b = &r->writing;
    struct iovec parts[IOV_MAX];
    uint64_t at = r->written_size;
    int code = loans_write(r->store, r->data, b->borrowed.items, b->borrowed.count, err);
    for (size_t i = 0, range = 0; i < b->part_count && !code;) {
        int count = 0;
        uint64_t size = 0;
        for (; count < IOV_MAX && i < b->part_count && !is_borrowed(&b->borrowed, &range, at + size); i++, count++) {
            struct slice bytes = run_buffer_part(b, i);
            parts[count] = (struct iovec){(void *)bytes.data, bytes.size};
            size += bytes.size;
        }
        if (count) code = r->store->params.fs->pwritev(r->data, parts, count, at, err);
        at += count ? size : b->parts[i++].size;
    }
    return code;
}

static int write_run(struct run *r, struct err *err)
{
    struct run_buffer *b = &r->writing;
    int code = open_files(r, err);
    if (!code && !r->written_lines) code = write_head(r, err);
    for (size_t i = 0, part = 0; i < b->line_count; part += b->line_parts[i++])
        seal_line(&b->lines[i], b, part, b->line_parts[i]);
    if (!code) code = write_parts(r, err);
    if (code) return code;
    struct iovec lines = {b->lines, b->line_count * sizeof *b->lines};
    return r->store->params.fs->pwritev(r->index, &lines, 1, RUN_HEAD_SIZE + (uint64_t)r->written_lines * RUN_LINE_SIZE,
                                        err);
}

/* A replica that catches up can only estimate how many streams copy a message, and here the size is exact. A disk that another
 * program has taken below the bound relies on its reserve instead. */
static int check_space(struct store *store)
{
    struct runs *runs = &store->runs;
    struct fs *fs = store->params.fs;
    uint64_t free_bytes, needed = runs->kept_bytes + runs->further_kept_bytes;
    if (!runs->kept_bytes || !fs->free_bytes || fs->free_bytes(fs, store->directory, &free_bytes, NULL)) return 0;
    LIST_FOR(&runs->writing, link) {
        const struct run *r = LIST_ITEM(link, struct run, dirty_link);
        if (!r->retired) needed += r->writing.bytes;
    }
    if (free_bytes >= needed || free_bytes < runs->kept_bytes) return 0;
    return (int)err_set(&runs->err, ERR_NO_SPACE, "the streams need %llu KiB of free disk space, but only %llu KiB are free",
                        (unsigned long long)(needed >> 10), (unsigned long long)(free_bytes >> 10));
}

static void run_writing(struct job *job)
{
    struct runs *runs = LIST_ITEM(job, struct runs, job);
    size_t written = 0;
    if (check_space(LIST_ITEM(runs, struct store, runs))) return;
    LIST_FOR(&runs->writing, link) {
        struct run *r = LIST_ITEM(link, struct run, dirty_link);
        bool was_open = r->data;
        if (!r->retired && write_run(r, &runs->err)) return;
        if (++written > RUN_OPEN_MAX && !was_open) close_files(r); /* One job can have thousands of streams. */
    }
}

/* --- on the loop --- */

static void buffer_clear(struct run_buffer *b)
{
    for (size_t i = 0; i < b->part_count; i++) blob_unref(b->parts[i].blob);
    buf_clear(&b->heads);
    b->part_count = b->line_count = 0;
    b->bytes = 0;
    b->borrowed.count = b->borrowed.end_position = 0;
}

void run_buffer_close(struct run_buffer *b)
{
    buffer_clear(b);
    buf_close(&b->heads);
    mem_free(b->parts);
    mem_free(b->lines);
    mem_free(b->line_parts);
    mem_free(b->borrowed.items);
    *b = (struct run_buffer){0};
}

void run_close_files(struct run *r)
{
    close_files(r);
    if (!list_empty(&r->open_link)) r->store->runs.open_count--;
    list_remove(&r->open_link);
}

/* The files that were used last stay open. */
static void keep_open(struct run *r)
{
    struct runs *runs = &r->store->runs;
    if (list_empty(&r->open_link)) runs->open_count++;
    list_remove(&r->open_link);
    list_prepend(&runs->open, &r->open_link);
    if (runs->open_count > RUN_OPEN_MAX) run_close_files(LIST_ITEM(runs->open.previous, struct run, open_link));
}

static void take_written(struct run *r)
{
    struct run_buffer *b = &r->writing;
    const struct run_line *last = &b->lines[b->line_count - 1];
    uint32_t size = last->at + last->size + last->extra;
    if (size > r->written_size) { /* else a transfer was faster */
        r->written_size = size;
        r->written_lines += (uint32_t)b->line_count;
        r->written_next = last->first + last->messages;
    }
    r->store->runs.unwritten -= b->bytes;
    buffer_clear(b);
}

/* An entry can be applied before this replica's log has synced it. */
static bool waits_for_log(struct store *store)
{
    LIST_FOR(&store->runs.writing, link)
    if (loans_wait_for_log(store, &LIST_ITEM(link, struct run, dirty_link)->writing.borrowed)) return true;
    return false;
}

/* A small write to a disk that is far from its limit is not worth a system call. */
static uint64_t bytes_to_leave_free(const struct store *store)
{
    const struct store_disk *disk = store->params.disk;
    return disk && (disk->spare_bytes || store->runs.unwritten > BURST_BYTES) ? transfer_kept_bytes(disk->free_limit) / 2 : 0;
}

/* If the job has to wait, store_note_durable() or runs_turn() submits it. */
static void submit(struct store *store)
{
    struct runs *runs = &store->runs;
    runs->waits_for_log = waits_for_log(store);
    if (runs->waits_for_log) return;
    LIST_FOR(&runs->writing, link) loans_pin(store, &LIST_ITEM(link, struct run, dirty_link)->writing.borrowed);
    runs->busy = true;
    runs->job.bytes = runs->unwritten;
    runs->kept_bytes = bytes_to_leave_free(store);
    runs->further_kept_bytes = runs->bounds_overdraft ? transfer_overdraft_bound(transfer_free_limit(store)) - runs->kept_bytes : 0;
    runs->err.code = ERR_OK;
    store->reads++;
    executor_submit(store->params.run_executor, &runs->job);
}

void store_note_durable(struct store *store)
{
    if (store->runs.waits_for_log) submit(store);
}

static void begin_writing(struct store *store);

/* May free a run that waits in `writing`. */
static void give_up_writing(struct run *r)
{
    r->store->runs.unwritten -= r->writing.bytes + r->filling.bytes;
    buffer_clear(&r->writing);
    buffer_clear(&r->filling);
    list_remove(&r->dirty_link);
    run_release(r);
}

/* The deletion of a stream must help even if its data is what does not fit. */
static void skip_dropped(struct runs *runs)
{
    for (struct list *link = runs->writing.next; link != &runs->writing;) {
        struct run *r = LIST_ITEM(link, struct run, dirty_link);
        link = link->next;
        if (!r->live && !r->replaced && r->users == 1) give_up_writing(r);
    }
}

void runs_discard_unwritten(struct store *store)
{
    struct runs *runs = &store->runs;
    if (runs->busy || runs->err.code != ERR_NO_SPACE) return;
    CHECK(!runs->held);
    while (!list_empty(&runs->dirty)) {
        struct run *r = LIST_ITEM(runs->dirty.next, struct run, dirty_link);
        r->users++;
        give_up_writing(r);
    }
    while (!list_empty(&runs->writing)) give_up_writing(LIST_ITEM(runs->writing.next, struct run, dirty_link));
    runs->err.code = ERR_OK;
    runs->again_ms = 0;
    runs->waits_for_log = false;
    if (store->params.disk && store->params.disk->bursting == store) store->params.disk->bursting = NULL;
}

static void on_written(struct job *job)
{
    struct runs *runs = LIST_ITEM(job, struct runs, job);
    struct store *store = LIST_ITEM(runs, struct store, runs);
    runs->busy = false;
    store->reads--;
    LIST_FOR(&runs->writing, link) loans_unpin(store, &LIST_ITEM(link, struct run, dirty_link)->writing.borrowed);
    if (runs->err.code) { /* the log still has it all */
        runs->again_ms = runs->now_ms + RUN_AGAIN_MS;
        struct checkpoint *held = runs->held;
        runs->held = NULL;
        if (held) store_checkpoint_fail(held, &runs->err);
        if (runs->err.code != ERR_NO_SPACE) store_fail(store, &runs->err);
        else skip_dropped(runs);
        return;
    }
    while (!list_empty(&runs->writing)) {
        struct run *r = LIST_ITEM(runs->writing.next, struct run, dirty_link);
        list_remove(&r->dirty_link);
        take_written(r);
        if (r->damaged) run_close_files(r); /* A repair may create them again. */
        if (r->data) keep_open(r);
        if (r->filling.line_count) list_append(&runs->dirty, &r->dirty_link);
        run_release(r);
    }
    struct store_disk *disk = store->params.disk;
    runs->rounds++;
    if (disk && disk->bursting == store && (runs->unwritten <= BURST_BYTES || runs->rounds >= runs->burst_until))
        disk->bursting = NULL;
    if (runs->held && runs->rounds >= runs->held_until) {
        struct checkpoint *c = runs->held;
        runs->held = NULL;
        store_checkpoint_go(c);
    } else if (runs->held) {
        begin_writing(store);
    }
    if (runs->written) runs->written(runs->written_arg);
}

static void begin_writing(struct store *store)
{
    struct runs *runs = &store->runs;
    runs->job = (struct job){.run = run_writing, .done = on_written};
    while (!list_empty(&runs->dirty)) {
        struct run *r = LIST_ITEM(runs->dirty.next, struct run, dirty_link);
        struct run_buffer empty = r->writing;
        list_remove(&r->dirty_link);
        CHECK(!empty.line_count);
        r->writing = r->filling;
        r->filling = empty;
        r->users++;
        list_append(&runs->writing, &r->dirty_link);
    }
    submit(store);
}

void runs_turn(struct store *store, uint64_t now_ms)
{
    struct runs *runs = &store->runs;
    runs->now_ms = now_ms;
    if (runs->has_readable) {
        runs->has_readable = false;
        if (runs->written) runs->written(runs->written_arg);
    }
    if (runs->busy || now_ms < runs->again_ms) return;
    if (!list_empty(&runs->writing)) submit(store); /* what found no room */
    else if (!list_empty(&runs->dirty)) begin_writing(store);
}

bool runs_idle(const struct store *store)
{
    return !store->runs.busy && list_empty(&store->runs.writing) && list_empty(&store->runs.dirty);
}

/* Where the disk is full the rest must go on: what is dropped makes room. */
bool runs_behind(const struct store *store)
{
    return store->runs.unwritten > RUN_UNWRITTEN_MAX && store->runs.err.code != ERR_NO_SPACE;
}

void runs_note_burst(struct store *store)
{
    store->runs.burst_until = store->runs.rounds + BURST_ROUNDS;
    if (store->params.disk) store->params.disk->bursting = store;
}

bool runs_burst_lasts(const struct store *store)
{
    const struct store *bursting = store->params.disk ? store->params.disk->bursting : NULL;
    return bursting && bursting->runs.err.code != ERR_NO_SPACE && bursting->runs.unwritten > BURST_BYTES;
}

/* Something has come that the job at work does not write; of its own runs, too, which are in no other list. */
static bool another_round_is_due(const struct runs *runs)
{
    LIST_FOR(&runs->writing, link)
    if (LIST_ITEM(link, struct run, dirty_link)->filling.line_count) return true;
    return !list_empty(&runs->dirty);
}

bool runs_hold(struct store *store, struct checkpoint *c)
{
    struct runs *runs = &store->runs;
    if (list_empty(&runs->writing) && list_empty(&runs->dirty)) return false;
    runs->held = c;
    runs->held_until = runs->rounds + !list_empty(&runs->writing) + another_round_is_due(runs);
    if (list_empty(&runs->writing)) begin_writing(store);
    else if (!runs->busy) submit(store); /* it found no room, and fails at once if there is still none */
    return true;
}

void runs_note_readable(struct store *store)
{
    store->runs.has_readable = true;
}

void runs_watch(struct store *store, void (*written)(void *arg), void *arg)
{
    store->runs.written = written;
    store->runs.written_arg = arg;
}
