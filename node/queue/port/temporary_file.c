#include "node/queue/port/temporary_file.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <sys/uio.h>

#include "base/buf.h"
#include "base/check.h"
#include "base/crc32.h"
#include "base/mem.h"
#include "base/u64.h"

enum { DISK_PART = 4 }; /* The files take at most this part of the spare space. */

struct temporary_file {
    const struct temporary_space *space;
    uint64_t number;
    size_t size;
    bool is_written;
    uint32_t checksums[];
};

void temporary_space_clear(const struct temporary_space *space)
{
    struct buf names = {0};
    char path[PATH_MAX];
    space->fs->list(space->fs, space->directory, fs_collect_name, &names, NULL);
    for (size_t at = 0; at < names.size;) {
        const char *name = (const char *)names.data + at;
        at += strlen(name) + 1;
        snprintf(path, sizeof path, "%s/%s", space->directory, name);
        if (!fnmatch(UNREAD_FILE_PREFIX "*[0-9].tmp", name, 0)) space->fs->unlink(space->fs, path, NULL);
    }
    buf_close(&names);
}

bool temporary_space_fits(const struct temporary_space *space, uint64_t bytes)
{
    uint64_t bytes_max = atomic_load(&space->totals->spare_bytes) / DISK_PART;
    return bytes <= bytes_max && atomic_load(&space->totals->reserved_bytes) <= bytes_max - bytes;
}

struct temporary_file *temporary_file_create(const struct temporary_space *space, size_t size)
{
    size_t checksum_count = (size + TEMPORARY_CHECKED_BYTES - 1) / TEMPORARY_CHECKED_BYTES;
    struct temporary_file *f = mem_alloc(sizeof *f + (checksum_count * sizeof f->checksums[0]));
    *f = (struct temporary_file){.space = space, .number = atomic_fetch_add(&space->totals->last_number, 1) + 1, .size = size};
    atomic_fetch_add(&space->totals->reserved_bytes, size);
    if (temporary_space_fits(space, 0)) return f;
    temporary_file_destroy(f);
    return NULL;
}

static const char *path_of(const struct temporary_file *f, char path[static PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/" UNREAD_FILE_PREFIX "%" PRIu64 ".tmp", f->space->directory, f->number);
    return path;
}

void temporary_file_destroy(struct temporary_file *f)
{
    char path[PATH_MAX];
    if (f->is_written) {
        f->space->fs->unlink(f->space->fs, path_of(f, path), NULL);
        atomic_fetch_sub(&f->space->totals->bytes, f->size);
    }
    uint64_t reserved_bytes = atomic_fetch_sub(&f->space->totals->reserved_bytes, f->size);
    CHECK(reserved_bytes >= f->size);
    mem_free(f);
}

size_t temporary_file_size(const struct temporary_file *f)
{
    return f->size;
}

static uint32_t checksum_at(struct slice bytes, size_t at)
{
    return crc32_add(0, bytes.data + at, u64_min(bytes.size - at, TEMPORARY_CHECKED_BYTES));
}

int temporary_file_write(struct temporary_file *f, struct slice bytes, bool syncs, struct err *err)
{
    struct fs *fs = f->space->fs;
    struct iovec all = {(void *)bytes.data, bytes.size};
    struct file *file;
    char path[PATH_MAX];
    CHECK(bytes.size == f->size);
    CHECK(!f->is_written);
    int code = fs->open(fs, path_of(f, path), FS_CREATE | FS_TRUNCATE | (syncs ? FS_BULK : 0), &file, err);
    if (code) return code;
    for (size_t at = 0; at < bytes.size; at += TEMPORARY_CHECKED_BYTES)
        f->checksums[at / TEMPORARY_CHECKED_BYTES] = checksum_at(bytes, at);
    code = fs->pwritev(file, &all, 1, 0, err);
    if (!code && syncs) code = fs->sync(file, err);
    fs->close(file);
    f->is_written = !code;
    if (code) fs->unlink(fs, path, NULL);
    else atomic_fetch_add(&f->space->totals->bytes, bytes.size);
    return code;
}

int temporary_file_read(const struct temporary_file *f, size_t offset, uint8_t *data, size_t size, struct err *err)
{
    struct fs *fs = f->space->fs;
    struct file *file;
    size_t got = 0;
    char path[PATH_MAX];
    CHECK(offset % TEMPORARY_CHECKED_BYTES == 0);
    CHECK(offset + size <= f->size);
    int code = fs->open(fs, path_of(f, path), FS_READ_ONLY, &file, err);
    if (code) return code;
    code = fs->pread(file, data, size, offset, &got, err);
    fs->close(file);
    if (!code && got < size) return err_set(err, ERR_CORRUPT, "read %s: the file is too short", path);
    for (size_t at = 0; at < size && !code; at += TEMPORARY_CHECKED_BYTES)
        if (checksum_at(slice_of(data, size), at) != f->checksums[(offset + at) / TEMPORARY_CHECKED_BYTES])
            code = err_set(err, ERR_CORRUPT, "read %s: wrong checksum at offset %zu", path, offset + at);
    return code;
}
