#include "replication/store/scrub.h"

#include <stdio.h>

#include "base/crc32.h"
#include "replication/store/store_internal.h"

enum {
    MANIFEST_CHECKSUM_SIZE = 8, /* at the end of the file */
    INDEX_LINES_MAX = 1024,     /* of a stream segment's index, that are read at once */
};

struct store_check {
    struct file_check base;
    struct mapped_fs mapped; /* A check can outlive its store. */
    uint64_t key;
    uint64_t identity; /* tells the file from another one with the same name */
};

static void *check_create(const struct store *store, size_t size, uint64_t key, uint64_t identity)
{
    struct store_check *check = mem_zalloc(size);
    mapped_fs_init(&check->mapped, store->params.fs);
    check->base.fs = &check->mapped.fs;
    check->key = key;
    check->identity = identity;
    return check;
}

/* --- the manifest --- */

struct manifest_check {
    struct store_check file;
    uint64_t checksum; /* that the file had in the first step */
};

uint64_t store_scrub_manifest_id(const struct store *store)
{
    const struct buf *bytes = &store->manifest_bytes;
    if (!bytes->size) return 0;
    struct reader r = reader_of(slice_of(bytes->data + bytes->size - MANIFEST_CHECKSUM_SIZE, MANIFEST_CHECKSUM_SIZE));
    return reader_le64(&r) | 1;
}

static bool describe_manifest(const struct file_check *check, const uint8_t *header, struct checked_record *record)
{
    (void)header;
    record->to = record->next = check->end;
    record->checksum = ((const struct manifest_check *)check)->checksum;
    return true;
}

/* The file can be newer than the store's copy, so it is compared only with its own checksum. */
static enum file_check_result verify_manifest(struct manifest_check *m, struct file *file, uint32_t bytes_max)
{
    struct file_check *check = &m->file.base;
    uint64_t size = 0;
    if (check->fs->size(file, &size, &check->err)) return FILE_CHECK_DAMAGED;
    if (size <= MANIFEST_CHECKSUM_SIZE) return file_check_damaged_at(check, check->path, 0);
    uint64_t end = size - MANIFEST_CHECKSUM_SIZE;
    enum file_check_result result = file_check_read(check, file, check->path, end, MANIFEST_CHECKSUM_SIZE);
    if (result != FILE_CHECK_MORE) return result;
    struct reader r = reader_of(buf_slice(&check->piece));
    uint64_t checksum = reader_le64(&r);
    bool was_replaced = check->end && (check->end != end || m->checksum != checksum);
    if (was_replaced) return FILE_CHECK_INTACT; /* The new file has just been written. */
    check->end = end;
    m->checksum = checksum;
    return file_check_records_in(check, file, bytes_max);
}

static enum file_check_result step_manifest(struct file_check *check, uint32_t bytes_max)
{
    struct file *file;
    enum file_check_result result = file_check_open(check, check->path, &file);
    if (result != FILE_CHECK_MORE) return result;
    result = verify_manifest((struct manifest_check *)check, file, bytes_max);
    check->fs->close(file);
    return result;
}

static struct file_check *check_manifest(const struct store *store)
{
    struct file_check *check = check_create(store, sizeof(struct manifest_check), 0, store_scrub_manifest_id(store));
    snprintf(check->path, sizeof check->path, "%s/manifest", store->directory);
    check->step = step_manifest;
    check->describe = describe_manifest;
    return check;
}

/* --- segments --- */

static bool segment_is_in_use(const struct segment *s)
{
    return s && !s->writing && !s->damaged && (s->live || s->current);
}

/* The seed is that of record_checksum(). */
static bool describe_record(const struct file_check *check, const uint8_t *header, struct checked_record *record)
{
    struct reader r = reader_of(slice_of(header, RECORD_HEADER_SIZE));
    record->from = check->at + RECORD_HEADER_SIZE;
    record->to = record->next = record->from + reader_le32(&r);
    record->checksum = reader_le64(&r);
    record->seed = ((const struct store_check *)check)->key << 32 | record->from;
    return true;
}

static enum file_check_result step_segment(struct file_check *check, uint32_t bytes_max)
{
    struct manifest_segment named = {.size = (uint32_t)check->end, .identity = ((struct store_check *)check)->identity};
    struct file *file;
    enum file_check_result result = file_check_open(check, check->path, &file);
    if (result != FILE_CHECK_MORE) return result;
    bool is_first = check->at == SEGMENT_HEADER_SIZE;
    if (is_first && segment_check_stamp(check->fs, file, check->path, named, &check->err)) result = FILE_CHECK_DAMAGED;
    else result = file_check_records_in(check, file, bytes_max);
    check->fs->close(file);
    return result;
}

static struct file_check *check_segment(const struct store *store, const struct segment *s)
{
    struct file_check *check = check_create(store, sizeof(struct store_check), s->key, s->identity);
    segment_path(store, s, check->path);
    check->step = step_segment;
    check->describe = describe_record;
    check->header_size = RECORD_HEADER_SIZE;
    check->at = SEGMENT_HEADER_SIZE;
    check->end = s->size;
    return check;
}

static const struct segment *next_segment(const struct store *store, uint64_t from, uint64_t end)
{
    const struct segment *s, *first = NULL;
    for (size_t at = 0; (s = map_u64_next(&store->segments, &at, NULL));)
        if (s->key >= from && s->key < (first ? first->key : end) && segment_is_in_use(s)) first = s;
    return first;
}

/* --- stream segments --- */

/* Steps alternate between a part of the index and the data that it describes. base.at and base.end are in the data. */
struct run_check {
    struct store_check file;
    char index_path[RUN_PATH_MAX];
    uint32_t lines_read, lines_total;
    uint32_t place, count; /* in `lines` */
    uint32_t crc[2];       /* of the entries and the extra bytes of lines[place], as far as they have been read */
    struct run_line lines[INDEX_LINES_MAX];
};

static bool run_is_in_use(const struct run *r)
{
    return r && r->live && !r->retired && !r->damaged && r->written_lines;
}

static uint64_t line_offset(uint64_t line)
{
    return RUN_HEAD_SIZE + line * RUN_LINE_SIZE;
}

static uint64_t line_end(const struct run_line *line)
{
    return (uint64_t)line->at + line->size + line->extra;
}

static enum file_check_result read_piece(struct file_check *check, const char *path, uint64_t offset, size_t size)
{
    struct file *file;
    enum file_check_result result = file_check_open(check, path, &file);
    if (result != FILE_CHECK_MORE) return result;
    result = file_check_read(check, file, path, offset, size);
    check->fs->close(file);
    return result;
}

static enum file_check_result step_index(struct run_check *run, uint32_t bytes_max)
{
    struct file_check *check = &run->file.base;
    size_t head_size = run->lines_read ? 0 : RUN_HEAD_SIZE;
    uint32_t count = (uint32_t)(bytes_max - head_size) / RUN_LINE_SIZE;
    if (count > INDEX_LINES_MAX) count = INDEX_LINES_MAX;
    if (count > run->lines_total - run->lines_read) count = run->lines_total - run->lines_read;
    CHECK(count > 0);
    size_t size = (size_t)count * RUN_LINE_SIZE;
    enum file_check_result result =
        read_piece(check, run->index_path, line_offset(run->lines_read) - head_size, head_size + size);
    if (result != FILE_CHECK_MORE) return result;
    if (head_size) {
        struct run_head head;
        memcpy(&head, check->piece.data, sizeof head);
        if (!run_head_is_intact(&head, run->file.key)) return file_check_damaged_at(check, run->index_path, 0);
    }
    memcpy(run->lines, check->piece.data + head_size, size);
    uint64_t at = check->at;
    for (uint32_t i = 0; i < count; i++, run->lines_read++) {
        const struct run_line *line = &run->lines[i];
        bool is_last = run->lines_read + 1 == run->lines_total;
        bool fits = line->at == at && (is_last ? line_end(line) == check->end : line_end(line) <= check->end);
        if (!run_line_is_intact(line) || !fits)
            return file_check_damaged_at(check, run->index_path, line_offset(run->lines_read));
        at = line_end(line);
    }
    run->place = 0;
    run->count = count;
    return FILE_CHECK_MORE;
}

/* Adds the bytes of `rest` that lie before offset `to` to a checksum, and removes them from `rest`. */
static void add_to_crc(struct file_check *check, struct slice *rest, uint64_t to, uint32_t *crc)
{
    if (check->at >= to) return;
    size_t size = to - check->at < rest->size ? (size_t)(to - check->at) : rest->size;
    *crc = crc32_add(*crc, rest->data, size);
    *rest = slice_of(rest->data + size, rest->size - size);
    check->at += size;
}

static enum file_check_result step_data(struct run_check *run, uint32_t bytes_max)
{
    struct file_check *check = &run->file.base;
    uint64_t left = line_end(&run->lines[run->count - 1]) - check->at;
    enum file_check_result result = read_piece(check, check->path, check->at, left < bytes_max ? left : bytes_max);
    if (result != FILE_CHECK_MORE) return result;
    for (struct slice rest = buf_slice(&check->piece); run->place < run->count; run->place++) {
        const struct run_line *line = &run->lines[run->place];
        add_to_crc(check, &rest, (uint64_t)line->at + line->size, &run->crc[0]);
        add_to_crc(check, &rest, line_end(line), &run->crc[1]);
        if (check->at < line_end(line)) return FILE_CHECK_MORE;
        if (run->crc[0] != line->crc || (line->extra && run->crc[1] != line->extra_crc))
            return file_check_damaged_at(check, check->path, line->at);
        run->crc[0] = run->crc[1] = 0;
    }
    return run->lines_read < run->lines_total ? FILE_CHECK_MORE : FILE_CHECK_INTACT;
}

static enum file_check_result step_run(struct file_check *check, uint32_t bytes_max)
{
    struct run_check *run = (struct run_check *)check;
    return run->place < run->count ? step_data(run, bytes_max) : step_index(run, bytes_max);
}

static struct file_check *check_run(const struct store *store, const struct run *r)
{
    struct run_check *run = check_create(store, sizeof *run, r->number, 0);
    run_paths(store, r->number, run->file.base.path, run->index_path);
    run->file.base.step = step_run;
    run->file.base.end = r->written_size;
    run->lines_total = r->written_lines;
    return &run->file.base;
}

static const struct run *next_run(const struct store *store, uint64_t from, uint64_t end)
{
    const struct run *r, *first = NULL;
    for (size_t at = 0; (r = map_u64_next(&store->runs.by_number, &at, NULL));)
        if (r->number >= from && r->number < (first ? first->number : end) && run_is_in_use(r)) first = r;
    return first;
}

/* --- all kinds --- */

uint64_t store_scrub_end(const struct store *store, enum store_file_kind kind)
{
    if (kind == STORE_FILE_MANIFEST) return 1;
    const struct map_u64 *files = kind == STORE_FILE_SEGMENT ? &store->segments : &store->runs.by_number;
    uint64_t key, end = 0;
    for (size_t at = 0; map_u64_next(files, &at, &key);)
        if (key >= end) end = key + 1;
    return end;
}

struct file_check *store_scrub_next(const struct store *store, enum store_file_kind kind, uint64_t *key, uint64_t end)
{
    if (kind == STORE_FILE_MANIFEST) return *key == 0 && store->manifest_bytes.size ? check_manifest(store) : NULL;
    if (kind == STORE_FILE_SEGMENT) {
        const struct segment *s = next_segment(store, *key, end);
        if (s) *key = s->key;
        return s ? check_segment(store, s) : NULL;
    }
    const struct run *r = next_run(store, *key, end);
    if (r) *key = r->number;
    return r ? check_run(store, r) : NULL;
}

bool store_scrub_is_in_use(const struct store *store, enum store_file_kind kind, const struct file_check *check)
{
    const struct store_check *file = (const struct store_check *)check;
    if (kind == STORE_FILE_MANIFEST) return store_scrub_manifest_id(store) == file->identity;
    if (kind == STORE_FILE_SEGMENT) {
        const struct segment *s = map_u64_get(&store->segments, file->key);
        return segment_is_in_use(s) && s->identity == file->identity;
    }
    const struct run *r = map_u64_get(&store->runs.by_number, file->key);
    return run_is_in_use(r) && r->written_size >= check->end;
}

void store_scrub_mark(struct store *store, enum store_file_kind kind, const struct file_check *check)
{
    uint64_t key = ((const struct store_check *)check)->key;
    CHECK(kind != STORE_FILE_MANIFEST);
    CHECK(store_scrub_is_in_use(store, kind, check));
    if (kind == STORE_FILE_SEGMENT) {
        struct segment *s = map_u64_get(&store->segments, key);
        damage_mark(store, &s->damaged, &check->err, false);
    } else {
        struct run *r = map_u64_get(&store->runs.by_number, key);
        r->suspect_lines = r->written_lines;
        damage_mark(store, &r->damaged, &check->err, false);
    }
}

uint64_t store_scrub_bytes(const struct store *store)
{
    uint64_t bytes = store->disk + store->manifest_bytes.size;
    const struct run *r;
    for (size_t at = 0; (r = map_u64_next(&store->runs.by_number, &at, NULL));)
        if (run_is_in_use(r)) bytes += line_offset(r->written_lines);
    return bytes;
}
