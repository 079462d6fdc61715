/* Verifies whole segments and stream segments against their checksums. These functions block, and run on any thread. */
#include "replication/store/verify.h"

#include "base/crc32.h"
#include "replication/store/file_scan.h"
#include "replication/store/store_internal.h"

enum { VERIFY_LINES = 256 /* index records that are read at once */ };

/* --- segments --- */

int segment_verify(const struct store *store, const struct segment *s, struct err *err)
{
    char path[STORE_PATH_MAX];
    segment_path(store, s, path);
    struct scanned_file file = {.path = path, .lacks_crc32 = true};
    if (!file_scan_segment(store->params.fs, segment_named(s), &file)) return 0;
    return (int)err_set(err, file.err.code, "%s: %s", path, file.err.text);
}

/* --- stream segments --- */

struct run_files {
    struct fs *fs;
    struct file *data, *index;
    char data_path[RUN_PATH_MAX], index_path[RUN_PATH_MAX];
};

static int damaged_at(const char *path, uint64_t offset, struct err *err)
{
    return (int)err_set(err, ERR_CORRUPT, "%s: the data at offset %llu is damaged", path, (unsigned long long)offset);
}

/* A header that fails this check would keep the node from starting (run_check_files()). */
bool run_head_is_intact(const struct run_head *head, uint64_t number)
{
    bool identifies =
        !memcmp(head->magic, RUN_MAGIC, sizeof head->magic) && head->version == RUN_VERSION && head->number == number;
    bool flags_are_valid = head->flags_check
                               ? head->flags == RUN_RETIRED && head->flags_check == run_retired_check(number)
                               : head->flags <= RUN_RETIRED;
    return identifies && flags_are_valid;
}

static int verify_header(const struct run_files *f, const struct manifest_run *run, struct err *err)
{
    struct run_head head = {0};
    size_t got = 0;
    int code = f->fs->pread(f->index, &head, sizeof head, 0, &got, err);
    if (code) return code;
    return got == sizeof head && run_head_is_intact(&head, run->number) ? 0 : damaged_at(f->index_path, 0, err);
}

static int verify_batch(const struct run_files *f, const struct run_line *line, struct buf *bytes, struct err *err)
{
    size_t size = (size_t)line->size + line->extra, got = 0;
    buf_clear(bytes);
    int code = f->fs->pread(f->data, buf_reserve(bytes, size + 1), size, line->at, &got, err);
    if (code) return code;
    return got == size && run_line_matches(line, bytes->data) ? 0 : damaged_at(f->data_path, line->at, err);
}

static uint64_t index_offset(uint32_t line)
{
    return RUN_HEAD_SIZE + (uint64_t)line * RUN_LINE_SIZE;
}

static int verify_batches(const struct run_files *f, const struct manifest_run *run, struct run_position from,
                          struct err *err)
{
    struct run_line lines[VERIFY_LINES];
    struct buf bytes = {0};
    uint64_t at = from.size;
    size_t got = 0;
    int code = 0;
    for (uint32_t i = from.lines; i < run->lines && !code; i++) {
        uint32_t place = (i - from.lines) % VERIFY_LINES;
        const struct run_line *line = &lines[place];
        if (!place && (code = f->fs->pread(f->index, lines, sizeof lines, index_offset(i), &got, err))) break;
        bool intact = got >= (size_t)(place + 1) * RUN_LINE_SIZE && run_line_is_intact(line) && line->at == at &&
                      (uint64_t)line->size + line->extra <= run->size - at;
        code = intact ? verify_batch(f, line, &bytes, err) : damaged_at(f->index_path, index_offset(i), err);
        if (!code) at += (uint64_t)line->size + line->extra;
    }
    buf_close(&bytes);
    return !code && at != run->size ? damaged_at(f->index_path, index_offset(run->lines), err) : code;
}

int run_verify_from(const struct store *store, const struct manifest_run *run, struct run_position from,
                    struct err *err)
{
    struct run_files f = {.fs = store->params.fs};
    CHECK(from.lines <= run->lines);
    CHECK(from.size <= run->size);
    run_paths(store, run->number, f.data_path, f.index_path);
    int code = f.fs->open(f.fs, f.data_path, FS_READ_ONLY, &f.data, err);
    if (code) return code;
    code = f.fs->open(f.fs, f.index_path, FS_READ_ONLY, &f.index, err);
    if (!code) {
        if (!from.lines) code = verify_header(&f, run, err);
        if (!code) code = verify_batches(&f, run, from, err);
        f.fs->close(f.index);
    }
    f.fs->close(f.data);
    return code;
}

int run_verify(const struct store *store, const struct manifest_run *run, struct err *err)
{
    return run_verify_from(store, run, (struct run_position){0}, err);
}

int store_verify_files(const struct store *store, struct err *err)
{
    const struct segment *s;
    int code = 0;
    for (size_t at = 0; !code && (s = map_u64_next(&store->segments, &at, NULL));) code = segment_verify(store, s, err);
    for (uint32_t i = 0; !code && i < store->manifest.run_count; i++) {
        struct manifest_run run = manifest_run(&store->manifest, i);
        code = run_verify(store, &run, err);
    }
    return code;
}

bool run_line_is_intact(const struct run_line *line)
{
    struct run_line zeroed = *line;
    zeroed.check = 0;
    return crc32_add(0, (const uint8_t *)&zeroed, sizeof zeroed) == line->check;
}

bool run_line_matches(const struct run_line *line, const uint8_t *data)
{
    return crc32_add(0, data, line->size) == line->crc &&
           (!line->extra || crc32_add(0, data + line->size, line->extra) == line->extra_crc);
}
