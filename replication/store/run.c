/* A run's life, and what the machine appends to it. */
#include "base/mem_owner.h"
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <zlib.h>

#include "replication/store/store_internal.h"

void runs_init(struct runs *runs)
{
    list_init(&runs->dirty);
    list_init(&runs->writing);
    list_init(&runs->open);
}

void run_paths(const struct store *store, uint64_t number, char data[static RUN_PATH_MAX],
               char index[static RUN_PATH_MAX])
{
    snprintf(data, RUN_PATH_MAX, "%s/%srun-%016" PRIx64 ".data", store->directory, store->prefix, number);
    snprintf(index, RUN_PATH_MAX, "%s/%srun-%016" PRIx64 ".index", store->directory, store->prefix, number);
}

bool run_number_of(const char *name, uint64_t *number)
{
    int end = 0;
    if (sscanf(name, "run-%16" SCNx64 "%n", number, &end) != 1 || end != 20) return false;
    return !strcmp(name + end, ".data") || !strcmp(name + end, ".index");
}

struct run *run_add(struct store *store, uint64_t number)
{
    struct run *r = map_u64_get(&store->runs.by_number, number);
    if (r) return r;
    r = mem_zalloc(sizeof *r);
    r->store = store;
    r->number = number;
    list_init(&r->dirty_link);
    list_init(&r->open_link);
    map_u64_set(&store->runs.by_number, number, r);
    return r;
}

struct run *run_begin(struct store *store, uint64_t number, uint64_t queue, uint64_t first)
{
    struct run *r = run_add(store, number);
    CHECK(!r->live); /* a transfer may be bringing it, the same bytes */
    r->queue = queue;
    r->first = r->next = r->written_next = first;
    r->size = r->lines = r->written_size = r->written_lines = 0;
    r->entry = 0;
    r->live = true;
    r->replaced = false;
    return r;
}

struct run *run_restore(struct store *store, uint64_t number)
{
    struct run *r = map_u64_get(&store->runs.by_number, number);
    if (!r || !r->current || r->live) return NULL;
    r->live = true;
    r->replaced = false;
    store->live_run_bytes += r->size;
    store->disk += r->size;
    return r;
}

uint32_t run_size(const struct run *r)
{
    return r->size;
}

uint32_t run_lines(const struct run *r)
{
    return r->lines;
}

uint64_t run_next(const struct run *r)
{
    return r->next;
}

uint64_t run_written(const struct run *r)
{
    return r->written_next;
}

/* --- appending --- */

void runs_next_entry(struct store *store)
{
    store->runs.entry++;
}

static bool may_join(const struct run *r, const struct run_line *last, const struct run_line *more)
{
    return r->entry == r->store->runs.entry && last->ms == more->ms && !last->extra && !more->extra &&
           !((last->flags | more->flags) & (RUN_PACKED | RUN_KAFKA | RUN_COMPACTED)) &&
           last->size + (uint64_t)more->size <= RUN_LINE_BYTES && last->entries + more->entries <= RUN_ENTRIES_MAX;
}

static void join(struct run_line *last, const struct run_line *more)
{
    bool filtered = last->flags & more->flags & RUN_FILTERED;
    last->size += more->size;
    last->messages += more->messages;
    last->entries += more->entries;
    last->flags = filtered ? last->flags | more->flags : last->flags & more->flags & RUN_CONTENTS;
    for (int i = 0; i < 2; i++) last->filter[i] = filtered ? last->filter[i] | more->filter[i] : 0;
}

static void add_line(struct run *r, const struct run_line *line)
{
    struct run_buffer *b = &r->filling;
    b->lines = mem_grow(b->lines, &b->line_capacity, b->line_count + 1, sizeof *b->lines);
    b->line_parts = mem_grow(b->line_parts, &b->line_parts_capacity, b->line_count + 1, sizeof *b->line_parts);
    b->lines[b->line_count] = *line;
    b->lines[b->line_count].at = r->size;
    b->line_parts[b->line_count++] = 0;
    r->lines++;
    r->entry = r->store->runs.entry;
}

static void add_part(struct run_buffer *b, struct part data)
{
    b->parts = mem_grow(b->parts, &b->part_capacity, b->part_count + 1, sizeof *b->parts);
    b->parts[b->part_count++] = data;
    b->line_parts[b->line_count - 1]++;
}

/* All but its parts. */
static void add(struct run *r, const struct run_line *line)
{
    struct runs *runs = &r->store->runs;
    struct run_buffer *b = &r->filling;
    uint64_t size = (uint64_t)line->size + line->extra;
    CHECK(r->live && line->first == r->next && line->entries && line->messages && size <= UINT32_MAX - r->size);
    if (b->line_count && may_join(r, &b->lines[b->line_count - 1], line)) join(&b->lines[b->line_count - 1], line);
    else add_line(r, line);
    b->bytes += size;
    runs->unwritten += size;
    r->size += (uint32_t)size;
    r->next += line->messages;
    r->store->disk += size;
    r->store->live_run_bytes += size;
    if (list_empty(&r->dirty_link)) list_append(&runs->dirty, &r->dirty_link);
}

/* Call this before add(). */
static void try_borrowing(struct run *r, struct slice head, struct part body)
{
    struct loan_request request = {&r->borrower, BORROWER_STREAM, r->size, head, body};
    loans_choose(r->store, &request, &r->filling.borrowed);
}

void run_append(struct run *r, const struct run_line *line, struct part data)
{
    CHECK(data.size == (uint64_t)line->size + line->extra);
    try_borrowing(r, (struct slice){0}, data);
    add(r, line);
    add_part(&r->filling, (struct part){blob_ref(data.blob), data.offset, data.size});
}

void run_append_with_head(struct run *r, const struct run_line *line, struct slice head, struct part rest)
{
    struct run_buffer *b = &r->filling;
    CHECK(line->size == head.size + rest.size && !line->extra);
    try_borrowing(r, head, rest);
    add(r, line);
    add_part(b, (struct part){NULL, (uint32_t)b->heads.size, (uint32_t)head.size});
    buf_put_slice(&b->heads, head);
    add_part(b, (struct part){blob_ref(rest.blob), rest.offset, rest.size});
}

void run_append_message(struct run *r, const struct run_line *line, struct part message)
{
    uint32_t size = __builtin_bswap32(message.size);
    run_append_with_head(r, line, slice_of(&size, RUN_ENTRY_HEAD), message);
}

/* --- the end --- */

/* The files of a run that is not needed any more, on the thread that wrote them. While a manifest names it, the names
 * stay, and the index says that it is as it should be. */
struct departure {
    struct job job;
    struct store *store;
    char data[RUN_PATH_MAX], index[RUN_PATH_MAX];
    uint64_t number;
    bool retires;
};

uint32_t run_retired_check(uint64_t number)
{
    return (uint32_t)crc32(RUN_RETIRED, (const uint8_t *)&number, sizeof number) | 1;
}

static int write_flags(struct fs *fs, const char *index_path, uint64_t number, bool retired, struct err *err)
{
    struct file *index;
    struct run_head head = {.flags = retired ? RUN_RETIRED : 0, .flags_check = retired ? run_retired_check(number) : 0};
    struct iovec part = {(uint8_t *)&head + RUN_HEAD_FLAGS_AT, offsetof(struct run_head, unused) - RUN_HEAD_FLAGS_AT};
    int code = fs->open(fs, index_path, 0, &index, err);
    if (code) return code;
    code = fs->pwritev(index, &part, 1, RUN_HEAD_FLAGS_AT, err);
    if (!code) code = fs->sync(index, err);
    fs->close(index);
    return code;
}

static void run_departure(struct job *job)
{
    struct departure *d = LIST_ITEM(job, struct departure, job);
    struct fs *fs = d->store->params.fs;
    struct file *data;
    if (!d->retires) { /* if they stay, the next start removes them */
        fs->unlink(fs, d->data, NULL);
        fs->unlink(fs, d->index, NULL);
    } else if (!write_flags(fs, d->index, d->number, true, NULL) && !fs->open(fs, d->data, FS_TRUNCATE, &data, NULL)) {
        fs->close(data);
    }
}

static void on_departed(struct job *job)
{
    struct departure *d = LIST_ITEM(job, struct departure, job);
    d->store->reads--;
    d->store->runs.departures--;
    mem_free(d);
}

static void depart(struct run *r, bool retires)
{
    struct mem_owner *stream = mem_owner_switch(NULL); /* The job may outlive its stream. */
    struct departure *d = mem_zalloc(sizeof *d);
    *d = (struct departure){.job = {.run = run_departure, .done = on_departed}, .store = r->store, .retires = retires};
    d->number = r->number;
    run_paths(r->store, r->number, d->data, d->index);
    r->store->reads++;
    r->store->runs.departures++;
    executor_submit(r->store->params.run_executor, &d->job);
    mem_owner_switch(stream);
}

static void run_free(struct run *r)
{
    run_close_files(r);
    run_buffer_close(&r->filling);
    run_buffer_close(&r->writing);
    list_remove(&r->dirty_link);
    map_u64_remove(&r->store->runs.by_number, r->number);
    mem_free(r);
}

static void forget_unwritten(struct run *r)
{
    r->store->runs.unwritten -= r->filling.bytes;
    run_buffer_close(&r->filling);
    list_remove(&r->dirty_link);
}

/* May free it. */
static void settle(struct run *r)
{
    if (r->live || r->users || r->store->counts_closed) return;
    damage_clear(r->store, &r->damaged);
    forget_unwritten(r);
    run_close_files(r);
    bool names_stay = r->current || r->named;
    if (r->replaced && (names_stay || r->sources)) return;
    if (names_stay && r->is_emptied) return;
    depart(r, names_stay);
    r->retired = r->is_emptied = true;
    if (!names_stay) run_free(r);
}

void run_release(struct run *r)
{
    CHECK(r->users);
    r->users--;
    settle(r);
}

void run_drop(struct run *r)
{
    struct store *store = r->store;
    if (store->counts_closed || !r->live) return; /* or a checkpoint was installed, which says what stays */
    r->live = false;
    store->live_run_bytes -= r->size;
    store->disk -= r->size;
    settle(r);
}

void run_drop_replaced(struct run *r)
{
    if (!r->live) return;
    r->replaced = true;
    r->store->runs.has_replaced |= r->current || r->named;
    run_drop(r);
}

bool runs_have_replaced(const struct store *store)
{
    return store->runs.has_replaced;
}

void runs_add_source(struct store *store, const struct manifest *m)
{
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct run *r = map_u64_get(&store->runs.by_number, manifest_run(m, i).number);
        CHECK(r);
        r->sources++;
    }
}

/* Runs that were dropped without a replacement may be gone by now. */
void runs_remove_source(struct store *store, const struct manifest *m)
{
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct run *r = map_u64_get(&store->runs.by_number, manifest_run(m, i).number);
        if (r && r->sources && !--r->sources && r->replaced) settle(r);
    }
}

/* The map must not change during a walk. */
void runs_drop_unused(struct store *store)
{
    size_t at = 0, count = 0;
    struct run *r, **unused = mem_alloc((store->runs.by_number.count + 1) * sizeof(struct run *));
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL)))
        if (!r->live && !r->users && !r->current && !r->named) unused[count++] = r;
    for (size_t i = 0; i < count; i++) settle(unused[i]);
    mem_free(unused);
}

void runs_forget_live(struct store *store)
{
    size_t at = 0;
    struct run *r;
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL))) {
        if (r->live) store->disk -= r->size;
        r->live = false;
    }
}

void runs_close(struct store *store)
{
    size_t at = 0;
    struct run *r;
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL))) {
        run_close_files(r);
        run_buffer_close(&r->filling);
        run_buffer_close(&r->writing);
        mem_free(r);
    }
    map_u64_close(&store->runs.by_number);
}

/* --- manifests --- */

static int by_number(const void *a, const void *b)
{
    uint64_t left = (*(struct run *const *)a)->number, right = (*(struct run *const *)b)->number;
    return left < right ? -1 : left > right;
}

/* They stay as they are until the checkpoint is over. A drop would sync the index too, and of two who sync a file only one may
 * hear that it failed. */
uint32_t runs_name(struct store *store, struct buf *named, struct buf *unsynced)
{
    size_t at = 0;
    uint32_t count = 0;
    struct run *r, **live = mem_alloc((store->runs.by_number.count + 1) * sizeof(struct run *));
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL)))
        if (r->live) live[count++] = r;
    qsort(live, count, sizeof(struct run *), by_number);
    for (uint32_t i = 0; i < count; i++) {
        r = live[i];
        CHECK(r->lines);
        r->named = r->pinned = true;
        r->users++;
        manifest_put_run(named, (struct manifest_run){r->number, r->queue, r->first, r->next, r->size, r->lines});
        if (r->damaged == FILE_PATCHED) r->damaged = FILE_SYNCING;
        bool has_changed = !r->current || r->lines != r->stored_lines || r->damaged == FILE_SYNCING;
        if (has_changed && !r->retired) buf_put_le64(unsynced, r->number);
    }
    mem_free(live);
    return count;
}

void runs_unname(struct store *store)
{
    size_t at = 0;
    struct run *r;
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL))) r->named = false;
}

void runs_unpin(struct store *store)
{
    size_t at = 0, count = 0;
    struct run *r, **pinned = mem_alloc((store->runs.by_number.count + 1) * sizeof(struct run *));
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL)))
        if (r->pinned) pinned[count++] = r;
    for (size_t i = 0; i < count; i++) {
        pinned[i]->pinned = false;
        run_release(pinned[i]);
    }
    mem_free(pinned);
}

void runs_adopt(struct store *store, const struct manifest *m)
{
    size_t at = 0;
    struct run *r;
    while ((r = map_u64_next(&store->runs.by_number, &at, NULL))) r->current = false;
    store->runs.has_replaced = false;
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct manifest_run named = manifest_run(m, i);
        r = run_add(store, named.number);
        r->current = true;
        store->runs.has_replaced |= r->replaced;
        r->stored_lines = named.lines;
        r->received[0] = r->received[1] = 0;
        if (r->live || r->writing.line_count) continue; /* the last: it was dropped while it is written */
        forget_unwritten(r);
        r->queue = named.queue;
        r->first = named.first;
        r->next = r->written_next = named.next;
        r->size = r->written_size = named.size;
        r->lines = r->written_lines = named.lines;
    }
}

static int sync_file(struct fs *fs, const char *path, bool *lost, struct err *err)
{
    struct file *f;
    int code = fs->open(fs, path, 0, &f, err);
    *lost |= code == ERR_NOT_FOUND; /* No later checkpoint could succeed either. */
    if (code) return code;
    code = fs->sync(f, err);
    *lost |= code != 0;
    fs->close(f);
    return code;
}

/* With files of its own: the writer may be at work. */
int run_sync(const struct store *store, uint64_t number, bool *lost, struct err *err)
{
    char data[RUN_PATH_MAX], index[RUN_PATH_MAX];
    run_paths(store, number, data, index);
    int code = sync_file(store->params.fs, data, lost, err);
    return code ? code : sync_file(store->params.fs, index, lost, err);
}

/* --- at start --- */

static int check_size(struct run *r, const char *path, struct file *file, uint64_t wanted, struct err *err)
{
    uint64_t size = 0;
    int code = r->store->params.fs->size(file, &size, err);
    if (code || size >= wanted) return code;
    return (int)err_set(err, ERR_CORRUPT, "%s: the file has %" PRIu64 " bytes, but the manifest says %" PRIu64, path,
                        size, wanted);
}

/* Fails with ERR_NOT_FOUND or ERR_CORRUPT if a file is missing, or shorter than the manifest says. */
static int check_sizes(struct run *r, struct file *index, struct err *err)
{
    struct fs *fs = r->store->params.fs;
    struct file *data;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    run_paths(r->store, r->number, data_path, index_path);
    int code = fs->open(fs, data_path, FS_READ_ONLY, &data, err);
    if (code) return code;
    code = check_size(r, data_path, data, r->size, err);
    fs->close(data);
    return code ? code : check_size(r, index_path, index, RUN_HEAD_SIZE + (uint64_t)r->lines * RUN_LINE_SIZE, err);
}

/* A flag without its checksum was set by a flipped bit, or by a version up to feature level 4. If the manifest is that
 * old, the sizes of the files tell which, because a deletion truncates the data. Clearing a true flag is harmless
 * while the files are complete: the log deletes the run again. */
static int judge_flags(struct run *r, const char *path, struct file *index, const struct run_head *head,
                       struct err *err)
{
    if (!head->flags && !head->flags_check) return 0;
    if (head->flags != RUN_RETIRED || (head->flags_check && head->flags_check != run_retired_check(r->number)))
        return (int)err_set(err, ERR_CORRUPT, "%s: its header is damaged", path);
    const struct store_params *params = &r->store->params;
    bool needs_checksum = params->is_from_level_5 && params->is_from_level_5(r->store->manifest.machine);
    int code = head->flags_check ? ERR_NOT_FOUND : needs_checksum ? 0 : check_sizes(r, index, err);
    if (code && code != ERR_NOT_FOUND && code != ERR_CORRUPT) return code;
    r->retired = code != 0;
    /* Written in either case: only the cache may have had the flag. */
    return write_flags(params->fs, path, r->number, r->retired, err);
}

static int read_head(struct run *r, const char *path, struct file *index, struct err *err)
{
    struct run_head head;
    size_t got = 0;
    int code = r->store->params.fs->pread(index, &head, sizeof head, 0, &got, err);
    if (code) return code;
    bool sound = got == sizeof head && !memcmp(head.magic, RUN_MAGIC, sizeof head.magic) && head.number == r->number;
    if (!sound)
        return (int)err_set(err, ERR_CORRUPT, "%s: the file is not the index of stream segment %" PRIu64, path,
                            r->number);
    if (head.version != RUN_VERSION)
        return (int)err_set(err, ERR_CORRUPT, /* A newer format would come with a newer manifest. */
                            "%s: its format version is %u, but this version of Warren reads format %d", path,
                            head.version, RUN_VERSION);
    return judge_flags(r, path, index, &head, err);
}

/* Returns false for a record that is damaged, or that a discard has written, because neither proves anything. */
static bool read_original_line(const struct run *r, struct file *index, uint32_t at, struct run_line *line)
{
    size_t got = 0;
    r->store->params.fs->pread(index, line, sizeof *line, RUN_HEAD_SIZE + (uint64_t)at * RUN_LINE_SIZE, &got, NULL);
    return got == sizeof *line && run_line_is_intact(line) && !(line->flags & RUN_DISCARDED);
}

/* Numbers repeat between Raft groups and after a return to a snapshot, so another segment's batches pass their checksums.
 * They differ in where they begin or end. */
static bool is_another_segment(const struct run *r, struct file *index)
{
    struct run_line line;
    if (!r->lines || !read_original_line(r, index, 0, &line)) return false;
    if (line.at) return false; /* The records have moved, which is damage. */
    if (line.first != r->first) return true;
    return read_original_line(r, index, r->lines - 1, &line) &&
           (line.first + line.messages != r->next || (uint64_t)line.at + line.size + line.extra != r->size);
}

static int check_files(struct run *r, bool *is_another, struct err *err)
{
    struct fs *fs = r->store->params.fs;
    struct file *index = NULL;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    run_paths(r->store, r->number, data_path, index_path);
    int code = fs->open(fs, index_path, FS_READ_ONLY, &index, err);
    if (code) return (int)err_wrap(err, "the manifest names a stream segment that cannot be opened");
    code = read_head(r, index_path, index, err);
    *is_another = !code && !r->retired && is_another_segment(r, index);
    if (!code && !r->retired) code = check_sizes(r, index, err);
    fs->close(index);
    if (!*is_another) return code;
    return (int)err_set(err, ERR_CORRUPT,
                        "%s is another segment than the one that the manifest names; put back this replica's own file",
                        index_path);
}

/* A missing or short data file under an intact header is no fault of the index. The operator may still find that file. */
static bool index_is_at_fault(struct run *r)
{
    struct fs *fs = r->store->params.fs;
    struct file *file;
    struct run_head head = {0};
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    uint64_t size = 0;
    size_t got = 0;
    run_paths(r->store, r->number, data_path, index_path);
    if (fs->open(fs, data_path, FS_READ_ONLY, &file, NULL)) return false;
    fs->size(file, &size, NULL);
    fs->close(file);
    if (size >= r->size || fs->open(fs, index_path, FS_READ_ONLY, &file, NULL)) return true;
    fs->pread(file, &head, sizeof head, 0, &got, NULL);
    fs->close(file);
    return !run_head_is_intact(&head, r->number);
}

/* The repair then writes the header again, and reports the batches whose index records are lost. If the header had the
 * deletion flag, the write-ahead log deletes the stream segment again. */
int run_check_files(struct run *r, struct err *err)
{
    struct err damage;
    bool is_another = false; /* A repair would keep its batches. */
    int code = check_files(r, &is_another, &damage);
    bool is_damage = !is_another && (code == ERR_CORRUPT || code == ERR_NOT_FOUND);
    if (is_damage && r->store->params.has_no_source && index_is_at_fault(r)) {
        damage_mark(r->store, &r->damaged, &damage, false);
        return 0;
    }
    if (code && err) *err = damage;
    return code;
}

bool run_is_retired(const struct run *r)
{
    return r->retired;
}

bool run_is_damaged(const struct run *r)
{
    return r->retired || r->damaged == FILE_DAMAGED;
}
