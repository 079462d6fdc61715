#include "node/queue/port/temporary_file.h"

#include <sys/uio.h>

#include "base/check.h"
#include "base/crc32.h"
#include "base/u64.h"

enum { DISK_PART = 4 }; /* The files take at most this part of the spare space. */

bool temporary_space_fits(const struct temporary_space *space, uint64_t bytes)
{
    uint64_t bytes_max = atomic_load(&space->totals->spare_bytes) / DISK_PART;
    return bytes <= bytes_max && atomic_load(&space->totals->reserved_bytes) <= bytes_max - bytes;
}

bool temporary_space_reserve(const struct temporary_space *space, uint64_t bytes)
{
    atomic_fetch_add(&space->totals->reserved_bytes, bytes);
    if (temporary_space_fits(space, 0)) return true;
    temporary_space_release(space, bytes);
    return false;
}

void temporary_space_release(const struct temporary_space *space, uint64_t bytes)
{
    uint64_t reserved_bytes = atomic_fetch_sub(&space->totals->reserved_bytes, bytes);
    CHECK(reserved_bytes >= bytes);
}

static uint32_t checksum_at(struct slice bytes, size_t at)
{
    return crc32_add(0, bytes.data + at, u64_min(bytes.size - at, TEMPORARY_CHECKED_BYTES));
}

int temporary_file_write(const struct temporary_space *space, const char *path, struct slice bytes, bool syncs,
                         uint32_t *checksums, struct err *err)
{
    struct fs *fs = space->fs;
    struct iovec all = {(void *)bytes.data, bytes.size};
    struct file *file;
    int code = fs->open(fs, path, FS_CREATE | FS_TRUNCATE | (syncs ? FS_BULK : 0), &file, err);
    if (code) return code;
    for (size_t at = 0; at < bytes.size; at += TEMPORARY_CHECKED_BYTES)
        checksums[at / TEMPORARY_CHECKED_BYTES] = checksum_at(bytes, at);
    code = fs->pwritev(file, &all, 1, 0, err);
    if (!code && syncs) code = fs->sync(file, err);
    fs->close(file);
    if (code) fs->unlink(fs, path, NULL);
    else atomic_fetch_add(&space->totals->bytes, bytes.size);
    return code;
}

int temporary_file_read(const struct temporary_space *space, const char *path, const uint32_t *checksums, size_t offset,
                        uint8_t *data, size_t size, struct err *err)
{
    struct fs *fs = space->fs;
    struct file *file;
    size_t got = 0;
    CHECK(offset % TEMPORARY_CHECKED_BYTES == 0);
    int code = fs->open(fs, path, FS_READ_ONLY, &file, err);
    if (code) return code;
    code = fs->pread(file, data, size, offset, &got, err);
    fs->close(file);
    if (!code && got < size) return err_set(err, ERR_CORRUPT, "read %s: the file is too short", path);
    for (size_t at = 0; at < size && !code; at += TEMPORARY_CHECKED_BYTES)
        if (checksum_at(slice_of(data, size), at) != checksums[(offset + at) / TEMPORARY_CHECKED_BYTES])
            code = err_set(err, ERR_CORRUPT, "read %s: wrong checksum at offset %zu", path, offset + at);
    return code;
}

void temporary_file_delete(const struct temporary_space *space, const char *path, size_t size)
{
    space->fs->unlink(space->fs, path, NULL);
    atomic_fetch_sub(&space->totals->bytes, size);
}
