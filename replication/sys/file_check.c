#include "replication/sys/file_check.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"

enum file_check_result file_check_step(struct file_check *check, uint32_t bytes_max)
{
    CHECK(bytes_max >= FILE_CHECK_STEP_MIN);
    CHECK(check->err.code == ERR_OK);
    check->read_bytes = 0;
    return check->step(check, bytes_max);
}

void file_check_destroy(struct file_check *check)
{
    if (!check) return;
    if (check->hash) hash_stream_finish(check->hash);
    buf_close(&check->piece);
    mem_free(check);
}

enum file_check_result file_check_open(struct file_check *check, const char *path, struct file **file)
{
    int code = check->fs->open(check->fs, path, FS_READ_ONLY | FS_UNCACHED, file, &check->err);
    if (!code) return FILE_CHECK_MORE;
    return code == ERR_NOT_FOUND ? FILE_CHECK_DAMAGED : FILE_CHECK_UNDECIDED;
}

enum file_check_result file_check_read(struct file_check *check, struct file *file, const char *path, uint64_t offset,
                                       size_t size)
{
    size_t got = 0;
    buf_clear(&check->piece);
    if (check->fs->pread(file, buf_reserve(&check->piece, size + 1), size, offset, &got, &check->err))
        return FILE_CHECK_DAMAGED;
    check->piece.size = got;
    check->read_bytes += got;
    if (got == size) return FILE_CHECK_MORE;
    err_set(&check->err, ERR_CORRUPT, "%s: the file ends before offset %" PRIu64, path, offset + size);
    return FILE_CHECK_DAMAGED;
}

enum file_check_result file_check_damaged_at(struct file_check *check, const char *path, uint64_t offset)
{
    err_set(&check->err, ERR_CORRUPT, "%s: the record at offset %" PRIu64 " is damaged", path, offset);
    return FILE_CHECK_DAMAGED;
}

/* --- files of records --- */

static bool begin_record(struct file_check *check, const uint8_t *header)
{
    struct checked_record *r = &check->record;
    *r = (struct checked_record){0};
    if (!check->describe(check, header, r) || r->to > check->end) return false;
    CHECK(check->at <= r->from);
    CHECK(r->from <= check->at + check->header_size);
    CHECK(r->from <= r->to);
    CHECK(r->to <= r->next);
    CHECK(check->at < r->next);
    return true;
}

/* `start` is the offset of check->piece. A record that reaches beyond the piece is hashed in parts. */
static enum file_check_result verify_piece(struct file_check *check, uint64_t start)
{
    struct checked_record *r = &check->record;
    uint64_t stop = start + check->piece.size;
    while (check->at < check->end) {
        if (!check->hash) {
            if (check->at + check->header_size > check->end)
                return file_check_damaged_at(check, check->path, check->at);
            if (check->at + check->header_size > stop) return FILE_CHECK_MORE;
            if (!begin_record(check, check->piece.data + (check->at - start)))
                return file_check_damaged_at(check, check->path, check->at);
            if (r->to > stop) check->hash = hash_stream_create_seeded(r->seed);
        }
        struct slice part = slice_of(check->piece.data + (r->from - start), (r->to < stop ? r->to : stop) - r->from);
        if (check->hash) hash_stream_add(check->hash, part.data, part.size);
        r->from += part.size;
        if (r->from < r->to) return FILE_CHECK_MORE;
        uint64_t sum = check->hash ? hash_stream_finish(check->hash) : hash_bytes(part.data, part.size, r->seed);
        check->hash = NULL;
        if ((r->is_short ? (uint32_t)sum : sum) != r->checksum)
            return file_check_damaged_at(check, check->path, check->at);
        check->at = r->next;
    }
    return FILE_CHECK_INTACT;
}

enum file_check_result file_check_records_in(struct file_check *check, struct file *file, uint32_t bytes_max)
{
    uint64_t start = check->hash ? check->record.from : check->at;
    CHECK(start <= check->end);
    size_t size = check->end - start < bytes_max ? (size_t)(check->end - start) : bytes_max;
    enum file_check_result result = file_check_read(check, file, check->path, start, size);
    return result == FILE_CHECK_MORE ? verify_piece(check, start) : result;
}

enum file_check_result file_check_records(struct file_check *check, uint32_t bytes_max)
{
    struct file *file;
    enum file_check_result result = file_check_open(check, check->path, &file);
    if (result != FILE_CHECK_MORE) return result;
    result = file_check_records_in(check, file, bytes_max);
    check->fs->close(file);
    return result;
}

/* --- small files --- */

struct small_check {
    struct file_check base;
    bool may_be_missing;
    bool (*is_intact)(struct slice content);
};

static enum file_check_result verify_small(struct small_check *small, struct file *file)
{
    struct file_check *check = &small->base;
    uint64_t size = 0;
    if (check->fs->size(file, &size, &check->err)) return FILE_CHECK_DAMAGED;
    if (size <= FILE_CHECK_SMALL_MAX) {
        enum file_check_result result = file_check_read(check, file, check->path, 0, (size_t)size);
        if (result != FILE_CHECK_MORE) return result;
        if (small->is_intact(buf_slice(&check->piece))) return FILE_CHECK_INTACT;
    }
    err_set(&check->err, ERR_CORRUPT, "%s: the file's content is damaged", check->path);
    return FILE_CHECK_DAMAGED;
}

static enum file_check_result step_small(struct file_check *check, uint32_t bytes_max)
{
    struct small_check *small = (struct small_check *)check;
    struct file *file;
    (void)bytes_max;
    enum file_check_result result = file_check_open(check, check->path, &file);
    if (result == FILE_CHECK_DAMAGED && small->may_be_missing) return FILE_CHECK_INTACT;
    if (result != FILE_CHECK_MORE) return result;
    result = verify_small(small, file);
    check->fs->close(file);
    return result;
}

struct file_check *file_check_small(struct fs *fs, const char *path, bool may_be_missing,
                                    bool (*is_intact)(struct slice content))
{
    struct small_check *small = mem_zalloc(sizeof *small);
    small->base.fs = fs;
    small->base.step = step_small;
    snprintf(small->base.path, sizeof small->base.path, "%s", path);
    small->may_be_missing = may_be_missing;
    small->is_intact = is_intact;
    return &small->base;
}
