/* Reads and overwrites single records of segments and stream segments. */
#include "replication/store/patch.h"

#include <sys/uio.h>

#include "base/crc32.h"
#include "replication/store/damage.h"
#include "replication/store/store_internal.h"

#define STREAM_KEY (UINT64_C(1) << 63)

enum { DISK_VIEW_BYTES = 64 << 10 };

/* --- the files --- */

bool store_next_damaged(const struct store *store, uint64_t key, struct damaged_file *file)
{
    const struct segment *s;
    const struct run *r;
    *file = (struct damaged_file){.key = UINT64_MAX};
    if (!store->damage.files) return false;
    for (size_t at = 0; (s = map_u64_next(&store->segments, &at, NULL));)
        if (s->damaged == FILE_DAMAGED && s->live && s->key >= key && s->key < file->key)
            *file = (struct damaged_file){.key = s->key, .segment = s->id};
    for (size_t at = 0; (r = map_u64_next(&store->runs.by_number, &at, NULL));) {
        uint64_t run_key = STREAM_KEY | r->number;
        if (r->damaged == FILE_DAMAGED && r->live && run_key >= key && run_key < file->key)
            *file = (struct damaged_file){.key = run_key, .run = r->number, .batches = r->written_lines};
    }
    return file->key != UINT64_MAX;
}

void store_note_patched(struct store *store, const struct damaged_file *file)
{
    struct segment *s = file->segment ? map_u64_get(&store->segments, file->key) : NULL;
    struct run *r = file->segment ? NULL : map_u64_get(&store->runs.by_number, file->run);
    if (s && s->damaged == FILE_DAMAGED) s->damaged = FILE_PATCHED;
    if (r && r->damaged == FILE_DAMAGED) r->damaged = FILE_PATCHED;
}

static struct run *run_of(const struct store *store, const struct content_item *item)
{
    struct run *r = map_u64_get(&store->runs.by_number, item->name.owner);
    return r && r->live && !r->retired && item->name.number < r->written_lines ? r : NULL;
}

bool store_item_accepts(const struct store *store, const struct content_item *item, struct slice bytes)
{
    struct run_line line;
    if (item->name.kind != CONTENT_STREAM_BATCH)
        return bytes.size == item->where.size && !store_location_is_unknown(item->where);
    const struct run *r = run_of(store, item);
    if (!r || bytes.size < sizeof line) return false;
    memcpy(&line, bytes.data, sizeof line);
    uint64_t size = (uint64_t)line.size + line.extra;
    return run_line_is_intact(&line) && bytes.size == sizeof line + size && line.at + size <= r->written_size &&
           line.first >= item->first && line.first + line.messages <= item->first + item->count &&
           run_line_matches(&line, bytes.data + sizeof line);
}

bool store_item_proves(const struct content_item *item, struct slice bytes)
{
    return item->name.kind == CONTENT_STREAM_BATCH ||
           item->checksum == record_checksum(item->where.segment, item->where.offset, bytes);
}

struct part store_item_gap(const struct content_item *item)
{
    CHECK(item->extent.is_known);
    struct blob *blob = blob_create(RUN_LINE_SIZE + (size_t)item->extent.size);
    memset(blob->data, 0, blob->size);
    struct run_line line = {.first = item->extent.first,
                            .ms = item->extent.ms,
                            .at = item->extent.at,
                            .size = item->extent.size,
                            .messages = item->extent.messages,
                            .flags = RUN_DISCARDED,
                            .crc = crc32_add(0, blob->data, item->extent.size)};
    line.check = crc32_add(0, (const uint8_t *)&line, sizeof line);
    memcpy(blob->data, &line, sizeof line);
    CHECK(run_line_matches(&line, blob->data + sizeof line));
    return (struct part){blob, 0, blob->size};
}

bool store_item_is_gap(const struct content_item *item)
{
    struct run_line line;
    if (item->name.kind != CONTENT_STREAM_BATCH || !item->bytes.blob) return false;
    CHECK(item->bytes.size >= sizeof line);
    memcpy(&line, item->bytes.blob->data + item->bytes.offset, sizeof line);
    return line.flags & RUN_DISCARDED;
}

/* --- jobs --- */

/* The file of an item, which is pinned while the job runs. Both pointers are NULL for an item that is skipped. */
struct place {
    struct segment *segment;
    struct run *run;
    struct manifest_run extent; /* of the stream segment, when the job began */
    bool is_suspect;            /* The batch may be intact only in the page cache. */
};

/* A part of a file as it is on the disk. */
struct disk_view {
    struct file *file;
    uint64_t offset;
    struct buf bytes;
};

/* Consecutive batches whose index records are damaged, and what lies between their intact neighbours. */
struct index_hole {
    uint64_t run; /* 0: none has been measured */
    uint64_t from, until;
    uint64_t first, next, ms;
    uint32_t at, end;
    bool is_exact;
};

struct items_job {
    struct job job;
    struct store *store;
    struct content_item *items;
    struct place *places;
    size_t count;
    bool writes, keeps_bytes;
    bool has_read_error; /* for the current item */
    const void *open;    /* the segment or stream segment of `data` and `index` */
    struct file *data, *index;
    struct disk_view data_view, index_view;
    struct index_hole hole; /* the last that was measured */
    struct err err;
    store_items_cb done;
    void *arg;
};

static void close_view(const struct items_job *j, struct disk_view *view)
{
    if (view->file) j->store->params.fs->close(view->file);
    buf_close(&view->bytes);
    *view = (struct disk_view){0};
}

static void close_files(struct items_job *j)
{
    close_view(j, &j->data_view);
    close_view(j, &j->index_view);
    if (j->data) j->store->params.fs->close(j->data);
    if (j->index) j->store->params.fs->close(j->index);
    j->data = j->index = NULL;
    j->open = NULL;
}

/* A missing file is no error: its records count as damaged, and writing them creates it again. */
static int open_file(struct items_job *j, const char *path, struct file **file)
{
    struct fs *fs = j->store->params.fs;
    int code = fs->open(fs, path, j->writes ? FS_CREATE : FS_READ_ONLY, file, &j->err);
    if (code == ERR_NOT_FOUND && !j->writes) j->err.code = ERR_OK;
    return (int)j->err.code;
}

/* Another segment under this name counts as a missing file. */
static int open_segment(struct items_job *j, const char *path, const struct segment *s)
{
    struct fs *fs = j->store->params.fs;
    int code = open_file(j, path, &j->data);
    if (code || !j->data || !segment_check_stamp(fs, j->data, path, segment_named(s), NULL)) return code;
    fs->close(j->data);
    j->data = NULL;
    if (!j->writes) return 0;
    code = fs->unlink(fs, path, &j->err);
    return code ? code : open_file(j, path, &j->data);
}

static int open_files(struct items_job *j, const struct place *place)
{
    char data_path[STORE_PATH_MAX], index_path[RUN_PATH_MAX];
    const void *wanted = place->segment ? (const void *)place->segment : (const void *)place->run;
    if (j->open == wanted) return 0;
    close_files(j);
    j->open = wanted;
    if (place->segment) {
        segment_path(j->store, place->segment, data_path);
        return open_segment(j, data_path, place->segment);
    }
    run_paths(j->store, place->extent.number, data_path, index_path);
    int code = open_file(j, data_path, &j->data);
    return code ? code : open_file(j, index_path, &j->index);
}

static bool read_exactly(struct items_job *j, struct file *file, void *data, size_t size, uint64_t offset)
{
    size_t got = 0;
    if (!file) return false;
    int code = j->store->params.fs->pread(file, data, size, offset, &got, NULL);
    j->has_read_error |= code != 0;
    return !code && got == size;
}

static uint64_t index_offset(uint64_t batch)
{
    return RUN_HEAD_SIZE + batch * RUN_LINE_SIZE;
}

static bool read_line(struct items_job *j, uint64_t batch, struct run_line *line)
{
    return read_exactly(j, j->index, line, sizeof *line, index_offset(batch)) && run_line_is_intact(line);
}

static struct part read_message(struct items_job *j, struct content_item *item)
{
    struct location where = item->where;
    struct blob *blob = blob_create((size_t)RECORD_HEADER_SIZE + where.size);
    struct part content = {blob, RECORD_HEADER_SIZE, where.size};
    if (read_exactly(j, j->data, blob->data, blob->size, where.offset - RECORD_HEADER_SIZE)) {
        struct reader header = reader_of(slice_of(blob->data, RECORD_HEADER_SIZE));
        bool has_size = reader_le32(&header) == where.size;
        item->checksum = reader_le64(&header);
        if (has_size && store_item_proves(item, part_slice(content))) return content;
    }
    blob_unref(blob);
    return (struct part){0};
}

static struct index_hole measure_hole(struct items_job *j, const struct manifest_run *run, uint64_t batch)
{
    enum { NEIGHBOURS_MAX = 8192 /* a stream segment of the default size in full batches */ };
    struct index_hole hole = {run->number, batch, batch + 1, run->first, run->next, .end = run->size};
    struct run_line line;
    bool has_before = false, has_after = false;
    while (hole.from && batch - hole.from < NEIGHBOURS_MAX && !(has_before = read_line(j, hole.from - 1, &line)))
        hole.from--;
    if (has_before) {
        hole.first = line.first + line.messages;
        hole.at = line.at + line.size + line.extra;
        hole.ms = line.ms;
    }
    while (hole.until < run->lines && hole.until - batch < NEIGHBOURS_MAX &&
           !(has_after = read_line(j, hole.until, &line)))
        hole.until++;
    if (has_after) {
        hole.next = line.first;
        hole.end = line.at;
    }
    hole.is_exact = (has_before || !hole.from) && (has_after || hole.until == run->lines) && hole.at <= hole.end &&
                    hole.end <= run->size && hole.first + (hole.until - hole.from) <= hole.next;
    return hole;
}

/* Without its index record, a batch is known only to lie between its nearest intact neighbours. To become a gap, it gets
 * an equal share of the offsets and bytes between them. */
static void estimate_offsets(struct items_job *j, const struct manifest_run *run, struct content_item *item)
{
    const struct index_hole *hole = &j->hole;
    uint64_t batch = item->name.number;
    if (hole->run != run->number || batch < hole->from || batch >= hole->until) j->hole = measure_hole(j, run, batch);
    item->first = hole->first;
    item->count = hole->next - hole->first;
    item->extent = (struct batch_extent){.ms = hole->ms, .is_known = hole->is_exact};
    if (!hole->is_exact) return;
    uint64_t batches = hole->until - hole->from, place = batch - hole->from, bytes = hole->end - hole->at;
    item->extent.first = hole->first + item->count * place / batches;
    item->extent.messages = (uint32_t)(hole->first + item->count * (place + 1) / batches - item->extent.first);
    item->extent.at = (uint32_t)(hole->at + bytes * place / batches);
    item->extent.size = (uint32_t)(hole->at + bytes * (place + 1) / batches - item->extent.at);
    CHECK(item->extent.messages);
}

static struct part read_batch(struct items_job *j, const struct manifest_run *run, struct content_item *item)
{
    struct run_line line;
    if (!read_line(j, item->name.number, &line) || (uint64_t)line.at + line.size + line.extra > run->size) {
        estimate_offsets(j, run, item);
        return (struct part){0};
    }
    item->first = line.first;
    item->count = line.messages;
    item->extent = (struct batch_extent){line.first, line.ms, line.messages, line.at, line.size + line.extra, true};
    struct blob *blob = blob_create(sizeof line + line.size + line.extra);
    uint8_t *data = blob->data + sizeof line;
    memcpy(blob->data, &line, sizeof line);
    if (read_exactly(j, j->data, data, blob->size - sizeof line, line.at) && run_line_matches(&line, data))
        return (struct part){blob, 0, blob->size};
    blob_unref(blob);
    return (struct part){0};
}

/* The header of an index says nothing that the store does not know. */
static int restore_header(struct items_job *j, const struct manifest_run *run)
{
    struct run_head found, head = {.version = RUN_VERSION, .number = run->number, .queue = run->queue};
    struct fs *fs = j->store->params.fs;
    struct file *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    head.first = run->first;
    memcpy(head.magic, RUN_MAGIC, sizeof head.magic);
    if (read_exactly(j, j->index, &found, sizeof found, 0) && !memcmp(&found, &head, sizeof head)) return 0;
    run_paths(j->store, run->number, data_path, index_path);
    if (fs->open(fs, index_path, 0, &index, &j->err)) return (int)j->err.code;
    fs->pwritev(index, &(struct iovec){&head, sizeof head}, 1, 0, &j->err);
    fs->close(index);
    return (int)j->err.code;
}

static bool disk_has(struct fs *fs, struct disk_view *view, uint64_t offset, struct slice bytes)
{
    for (size_t at = 0; at < bytes.size;) {
        if (offset + at < view->offset || offset + at >= view->offset + view->bytes.size) {
            size_t got = 0;
            buf_clear(&view->bytes);
            view->offset = offset + at;
            uint8_t *room = buf_reserve(&view->bytes, DISK_VIEW_BYTES);
            if (fs->pread(view->file, room, DISK_VIEW_BYTES, view->offset, &got, NULL) || !got) return false;
            view->bytes.size = got;
        }
        size_t skip = (size_t)(offset + at - view->offset), size = view->bytes.size - skip;
        if (size > bytes.size - at) size = bytes.size - at;
        if (memcmp(view->bytes.data + skip, bytes.data + at, size) != 0) return false;
        at += size;
    }
    return true;
}

static void write_if_disk_differs(struct items_job *j, struct disk_view *view, const char *path, uint64_t offset,
                                  struct slice bytes)
{
    struct fs *fs = j->store->params.fs;
    struct file *file;
    if (j->err.code || (!view->file && fs->open(fs, path, FS_READ_ONLY | FS_UNCACHED, &view->file, &j->err))) return;
    if (disk_has(fs, view, offset, bytes) || fs->open(fs, path, 0, &file, &j->err)) return;
    fs->pwritev(file, &(struct iovec){(void *)bytes.data, bytes.size}, 1, offset, &j->err);
    fs->close(file);
}

/* `bytes` are intact, but may have come from the page cache. Segments need no such step, because a checkpoint copies
 * their messages to a new file. */
static void restore_on_disk(struct items_job *j, const struct manifest_run *run, uint64_t batch, struct slice bytes)
{
    struct run_head head;
    struct run_line line;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
    run_paths(j->store, run->number, data_path, index_path);
    memcpy(&line, bytes.data, sizeof line);
    if (!batch && read_exactly(j, j->index, &head, sizeof head, 0))
        write_if_disk_differs(j, &j->index_view, index_path, 0, slice_of(&head, sizeof head));
    write_if_disk_differs(j, &j->index_view, index_path, index_offset(batch), slice_of(&line, sizeof line));
    write_if_disk_differs(j, &j->data_view, data_path, line.at,
                          slice_of(bytes.data + sizeof line, bytes.size - sizeof line));
}

static int read_item(struct items_job *j, const struct place *place, struct content_item *item)
{
    if (place->run && !item->name.number && !j->keeps_bytes && j->index && restore_header(j, &place->extent))
        return (int)j->err.code;
    j->has_read_error = false;
    struct part bytes = place->run ? read_batch(j, &place->extent, item) : read_message(j, item);
    item->is_intact = bytes.blob != NULL;
    if (place->run && j->keeps_bytes && j->has_read_error) item->label = STORE_LABEL_READ_ERROR;
    if (item->is_intact && place->is_suspect) restore_on_disk(j, &place->extent, item->name.number, part_slice(bytes));
    if (j->keeps_bytes) item->bytes = bytes;
    else blob_unref(bytes.blob);
    return (int)j->err.code;
}

static int write_message(struct items_job *j, struct location where, struct slice content)
{
    struct buf header = {0};
    CHECK(content.size == where.size);
    buf_put_le32(&header, where.size);
    buf_put_le64(&header, record_checksum(where.segment, where.offset, content));
    struct iovec parts[] = {{header.data, header.size}, {(void *)content.data, content.size}};
    int code = j->store->params.fs->pwritev(j->data, parts, 2, where.offset - RECORD_HEADER_SIZE, &j->err);
    buf_close(&header);
    return code;
}

static int write_batch(struct items_job *j, const struct manifest_run *run, uint64_t batch, struct slice bytes)
{
    struct fs *fs = j->store->params.fs;
    struct run_line line;
    CHECK(bytes.data);
    memcpy(&line, bytes.data, sizeof line);
    CHECK(run_line_is_intact(&line));
    struct iovec data = {(void *)(bytes.data + sizeof line), bytes.size - sizeof line};
    int code = batch ? 0 : restore_header(j, run);
    if (!code) code = fs->pwritev(j->data, &data, 1, line.at, &j->err);
    return code ? code : fs->pwritev(j->index, &(struct iovec){&line, sizeof line}, 1, index_offset(batch), &j->err);
}

static void run_items(struct job *job)
{
    struct items_job *j = LIST_ITEM(job, struct items_job, job);
    for (size_t i = 0; i < j->count && !j->err.code; i++) {
        const struct place *place = &j->places[i];
        struct content_item *item = &j->items[i];
        if ((!place->segment && !place->run) || open_files(j, place)) continue;
        if (!j->writes) read_item(j, place, item);
        else if (place->run) write_batch(j, &place->extent, item->name.number, part_slice(item->bytes));
        else write_message(j, item->where, part_slice(item->bytes));
    }
    close_files(j);
}

static void mark_file(struct store *store, const struct place *place, const struct content_item *item)
{
    char path[STORE_PATH_MAX], index_path[RUN_PATH_MAX];
    struct err err;
    if (place->segment) {
        segment_path(store, place->segment, path);
        err_set(&err, ERR_CORRUPT, "%s: the record at offset %u is damaged", path,
                item->where.offset - RECORD_HEADER_SIZE);
        damage_mark(store, &place->segment->damaged, &err, false);
    } else if (place->run->live) {
        run_paths(store, place->run->number, path, index_path);
        err_set(&err, ERR_CORRUPT, "%s: batch %llu is damaged", path, (unsigned long long)item->name.number);
        damage_mark(store, &place->run->damaged, &err, false);
    }
}

static void on_items(struct job *job)
{
    struct items_job *j = LIST_ITEM(job, struct items_job, job);
    struct store *store = j->store;
    store->reads--;
    for (size_t i = 0; i < j->count; i++) {
        struct place *place = &j->places[i];
        if (!place->segment && !place->run) continue;
        if (!j->writes && !j->err.code && !j->items[i].is_intact) mark_file(store, place, &j->items[i]);
        if (place->is_suspect && !j->err.code && j->items[i].name.number + 1 == place->run->suspect_lines)
            place->run->suspect_lines = 0;
        if (place->run) {
            run_release(place->run);
            continue;
        }
        place->segment->users--;
        segment_drop_if_unused(store, place->segment);
    }
    j->done(j->arg, j->err.code ? &j->err : NULL);
    mem_free(j->places);
    mem_free(j);
}

static void pin(struct items_job *j, struct place *place, struct content_item *item)
{
    if (item->name.kind != CONTENT_STREAM_BATCH) {
        CHECK(store_has(j->store, item->where));
        place->segment = segment_find(j->store, item->where.segment);
        place->segment->users++;
        j->job.bytes += item->where.size;
        return;
    }
    struct run *r = place->run = run_of(j->store, item);
    item->exists = r != NULL;
    if (!r) return;
    if (r->damaged && !r->writing.line_count) run_close_files(r); /* They may have been deleted. */
    r->users++;
    item->queue = r->queue;
    place->is_suspect = !j->writes && !j->keeps_bytes && item->name.number < r->suspect_lines;
    place->extent =
        (struct manifest_run){r->number, r->queue, r->first, r->written_next, r->written_size, r->written_lines};
    j->job.bytes += RUN_LINE_BYTES;
}

static void submit(const struct items_job *request, struct executor *executor)
{
    struct items_job *j = mem_alloc(sizeof *j);
    *j = *request;
    j->job = (struct job){.run = run_items, .done = on_items};
    j->places = mem_zalloc((j->count + 1) * sizeof *j->places);
    for (size_t i = 0; i < j->count; i++)
        if (j->items[i].exists && (j->items[i].bytes.blob != NULL) == j->writes) pin(j, &j->places[i], &j->items[i]);
    j->store->reads++;
    executor_submit(executor, &j->job);
}

void store_read_items(struct store *store, struct content_item *items, size_t count, bool for_peer, store_items_cb done,
                      void *arg)
{
    struct items_job j = {.store = store, .items = items, .count = count, .done = done, .arg = arg};
    j.keeps_bytes = for_peer;
    submit(&j, for_peer ? store->params.read_executor : store->params.executor);
}

void store_write_items(struct store *store, struct content_item *items, size_t count, store_items_cb done, void *arg)
{
    struct items_job j = {.store = store, .items = items, .count = count, .writes = true, .done = done, .arg = arg};
    submit(&j, store->params.executor);
}
