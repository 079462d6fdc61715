/* The operating system's files behind struct fs. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/mem.h"
#include "replication/sys/fs.h"
#include "replication/sys/throttle.h"

enum {
    BULK_STEP = 512 << 10,      /* bytes that the disk gets, or gets back, at a time */
    THROTTLED_STEP = 128 << 10, /* ... of a large message beside small ones */
    DIRECT_ALIGN = 4096,        /* of the memory, the offset and the size of a read with O_DIRECT */
    BLOCK_BYTES = 4096,         /* of the usual file systems */
};

struct file {
    int fd;
    bool bulk, cold, uncached;
    const struct foreground *foreground; /* of a bulk file; may be NULL */
    size_t waiting; /* written since the disk had it all */
    char *path;     /* for words only */
};

static int posix_open(struct fs *fs, const char *path, int flags, struct file **out, struct err *err)
{
    int how = (flags & FS_READ_ONLY ? O_RDONLY : O_RDWR) | (flags & FS_CREATE ? O_CREAT : 0) | (flags & FS_TRUNCATE ? O_TRUNC : 0);
    int fd = open(path, how | O_CLOEXEC, 0600); /* Messages, password hashes and links' passwords are in these files. */
    if (fd < 0) return (int)err_set_errno(err, errno, "open %s", path);
    struct file *f = mem_alloc(sizeof *f);
    f->fd = fd;
    f->bulk = flags & FS_BULK;
    f->cold = flags & FS_COLD;
    f->uncached = flags & FS_UNCACHED;
    f->foreground = f->bulk ? fs->self : NULL;
    f->waiting = 0;
    f->path = mem_strdup(path);
    *out = f;
    return 0;
}

static void posix_close(struct file *f)
{
    close(f->fd);
    mem_free(f->path);
    mem_free(f);
}

/* Returns false if the file system does not support O_DIRECT. Otherwise `*code` is the result. */
static bool read_directly(struct file *f, void *data, size_t size, uint64_t offset, size_t *got, int *code, struct err *err)
{
    if (fcntl(f->fd, F_SETFL, O_DIRECT)) return false;
    size_t skip = offset % DIRECT_ALIGN, span = (skip + size + DIRECT_ALIGN - 1) / DIRECT_ALIGN * DIRECT_ALIGN, have = 0;
    uint8_t *memory = mem_alloc(span + DIRECT_ALIGN);
    uint8_t *aligned = memory + (DIRECT_ALIGN - (uintptr_t)memory % DIRECT_ALIGN);
    int failure = 0;
    while (have < skip + size && !failure) {
        ssize_t n = pread(f->fd, aligned + have, span - have, (off_t)(offset - skip + have));
        if (n < 0 && errno != EINTR) failure = errno;
        if (n > 0) have += (size_t)n;
        if (n == 0 || have % DIRECT_ALIGN) break; /* the end of the file */
    }
    *got = have <= skip ? 0 : have - skip < size ? have - skip : size;
    if (*got) memcpy(data, aligned + skip, *got);
    mem_free(memory);
    fcntl(f->fd, F_SETFL, 0);
    if (failure == EINVAL) return false;
    *code = failure ? (int)err_set_errno(err, failure, "read %s at %llu", f->path, (unsigned long long)offset) : 0;
    return true;
}

static int posix_pread(struct file *f, void *data, size_t size, uint64_t offset, size_t *got, struct err *err)
{
    struct throttle throttle = {size >= THROTTLE_LARGE_BYTES ? f->foreground : NULL};
    int code = 0;
    if (f->uncached && read_directly(f, data, size, offset, got, &code, err)) return code;
    if (f->uncached) posix_fadvise(f->fd, (off_t)offset, (off_t)size, POSIX_FADV_DONTNEED);
    *got = 0;
    while (*got < size) {
        throttle_sleep(&throttle);
        size_t left = size - *got, step = left > BULK_STEP && foreground_is_active(throttle.foreground) ? BULK_STEP : left;
        ssize_t n = pread(f->fd, (uint8_t *)data + *got, step, (off_t)(offset + *got));
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return (int)err_set_errno(err, errno, "read %s at %llu", f->path, (unsigned long long)offset);
        if (n == 0) break;
        *got += (size_t)n;
    }
    return 0;
}

/* While a sync brings many megabytes to the disk, the syncs of other files wait: the log's, and with it every client. This
 * leaves little to the sync. It promises nothing, but the error that it reports is not reported again by the sync, and the
 * bytes of earlier writes may be lost: so it is never one of a full disk, after which only the last write is repeated. */
static int give_to_disk(struct file *f, struct err *err)
{
    f->waiting = 0;
    unsigned how = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    bool failed = sync_file_range(f->fd, 0, 0, how) && errno != ENOSYS && errno != EINVAL;
    if (failed) return (int)err_set(err, ERR_IO, "write %s to the disk: %s", f->path, strerror(errno));
    if (f->cold) posix_fadvise(f->fd, 0, 0, POSIX_FADV_DONTNEED); /* if it does not listen, nothing is lost */
    return 0;
}

/* The first `size` bytes of the parts, at most; how many parts that takes. */
static int cut(struct iovec *parts, int count, size_t size)
{
    for (int i = 0; i < count; i++) {
        if (parts[i].iov_len >= size) {
            parts[i].iov_len = size;
            return i + 1;
        }
        size -= parts[i].iov_len;
    }
    return count;
}

static bool has_large_part(const struct iovec *parts, int count)
{
    for (int i = 0; i < count; i++)
        if (parts[i].iov_len >= THROTTLE_LARGE_BYTES) return true;
    return false;
}

static int posix_pwritev(struct file *f, const struct iovec *given, int count, uint64_t offset, struct err *err)
{
    struct iovec parts[IOV_MAX];
    size_t done = 0; /* of given[0] */
    struct throttle throttle = {has_large_part(given, count) ? f->foreground : NULL};
    while (count > 0) {
        throttle_sleep(&throttle);
        size_t step = foreground_is_active(throttle.foreground) ? THROTTLED_STEP : BULK_STEP;
        int now = count < IOV_MAX ? count : IOV_MAX, code = 0;
        memcpy(parts, given, (size_t)now * sizeof *parts);
        parts[0].iov_base = (uint8_t *)parts[0].iov_base + done;
        parts[0].iov_len -= done;
        if (f->bulk) now = cut(parts, now, step - f->waiting % step);
        ssize_t n = pwritev(f->fd, parts, now, (off_t)offset);
        if (n < 0 && errno == EINTR) continue;
        if (n < 0) return (int)err_set_errno(err, errno, "write %s at %llu", f->path, (unsigned long long)offset);
        offset += (uint64_t)n;
        f->waiting += (size_t)n;
        for (done += (size_t)n; count > 0 && done >= given->iov_len; count--) done -= given++->iov_len;
        if (f->bulk && f->waiting >= step) code = give_to_disk(f, err);
        if (code) return code;
    }
    return 0;
}

static int posix_allocate(struct file *f, uint64_t size, struct err *err)
{
    struct stat st;
    int code = fstat(f->fd, &st) ? errno : 0;
    off_t from = !code && st.st_size < (off_t)size ? st.st_size : 0; /* to look at what is there takes time, too */
    if (!code) code = posix_fallocate(f->fd, from, (off_t)size - from);
    if (code == ENOSPC && ftruncate(f->fd, st.st_size)) code = errno; /* what it got before the end is not kept */
    return code ? (int)err_set_errno(err, code, "reserve %llu bytes for %s", (unsigned long long)size, f->path) : 0;
}

static int posix_truncate(struct file *f, uint64_t size, struct err *err)
{
    return ftruncate(f->fd, (off_t)size) ? (int)err_set_errno(err, errno, "truncate %s", f->path) : 0;
}

static int posix_sync(struct file *f, struct err *err)
{
    f->waiting = 0;
    return fdatasync(f->fd) ? (int)err_set_errno(err, errno, "sync %s", f->path) : 0;
}

static int posix_size(struct file *f, uint64_t *size, struct err *err)
{
    struct stat st;
    if (fstat(f->fd, &st)) return (int)err_set_errno(err, errno, "stat %s", f->path);
    *size = (uint64_t)st.st_size;
    return 0;
}

static int posix_status(struct file *f, struct file_status *status, struct err *err)
{
    struct stat st;
    if (fstat(f->fd, &st)) return (int)err_set_errno(err, errno, "stat %s", f->path);
    uint64_t id = hash_bytes(&st.st_ino, sizeof st.st_ino, st.st_dev);
    *status = (struct file_status){id, st.st_nlink, (uint64_t)st.st_size, BLOCK_BYTES};
    return 0;
}

/* Btrfs accepts a hole, but keeps its space while a part of the same extent is in use, and ZFS needs space to rewrite a record.
 * Network and FUSE file systems may report an outdated number of names, or a different inode for each name. */
static bool frees_holes(int fd)
{
    struct statfs st;
    if (fstatfs(fd, &st)) return false;
    return st.f_type == EXT4_SUPER_MAGIC || st.f_type == XFS_SUPER_MAGIC || st.f_type == TMPFS_MAGIC ||
           st.f_type == OVERLAYFS_SUPER_MAGIC;
}

static int posix_punch_hole(struct file *f, uint64_t offset, uint64_t size, struct err *err)
{
    int failure = frees_holes(f->fd) ? 0 : EOPNOTSUPP;
    if (!failure && fallocate(f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)offset, (off_t)size))
        failure = errno;
    if (failure == EOPNOTSUPP || failure == ENOSYS)
        return (int)err_set(err, ERR_REFUSED, "the file system cannot free a part of %s", f->path);
    return failure ? (int)err_set_errno(err, failure, "free a part of %s", f->path) : 0;
}

static int posix_mkdir(struct fs *fs, const char *path, struct err *err)
{
    (void)fs;
    if (!mkdir(path, 0750)) return 0;
    if (errno == EEXIST) return (int)err_set(err, ERR_EXISTS, "directory %s already exists", path);
    return (int)err_set_errno(err, errno, "create directory %s", path);
}

static int posix_unlink(struct fs *fs, const char *path, struct err *err)
{
    (void)fs;
    return unlink(path) ? (int)err_set_errno(err, errno, "remove %s", path) : 0;
}

static int posix_rename(struct fs *fs, const char *from, const char *to, struct err *err)
{
    (void)fs;
    return rename(from, to) ? (int)err_set_errno(err, errno, "rename %s to %s", from, to) : 0;
}

static int posix_link(struct fs *fs, const char *from, const char *to, struct err *err)
{
    (void)fs;
    if (!link(from, to)) return 0;
    if (errno == EEXIST) return (int)err_set(err, ERR_EXISTS, "%s already exists", to);
    if (errno == EPERM || errno == EOPNOTSUPP || errno == EMLINK || errno == EXDEV || errno == ENOSYS)
        return (int)err_set(err, ERR_REFUSED, "cannot create a hard link to %s", from);
    return (int)err_set_errno(err, errno, "link %s to %s", from, to);
}

static int posix_sync_dir(struct fs *fs, const char *path, struct err *err)
{
    (void)fs;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0 && errno == EACCES) return (int)err_set(err, ERR_REFUSED, "open directory %s: permission denied", path);
    if (fd < 0) return (int)err_set_errno(err, errno, "open directory %s", path);
    int failed = fsync(fd) ? errno : 0, code = 0;
    if (failed == EINVAL) code = (int)err_set(err, ERR_REFUSED, "the file system cannot sync directory %s", path);
    else if (failed) code = (int)err_set_errno(err, failed, "sync directory %s", path);
    close(fd);
    return code;
}

static bool name_stays_gone(struct fs *fs, const char *path)
{
    char *copy = mem_strdup(path);
    int code = posix_sync_dir(fs, dirname(copy), NULL);
    mem_free(copy);
    return !code;
}

/* A disk that is told of free blocks takes up to a millisecond for each megabyte, and syncs wait meanwhile. So the file loses
 * its name first, for good, and then its blocks bit by bit. One that has another name (fs.link, a backup) keeps them. */
static int posix_unlink_bulk(struct fs *fs, const char *path, struct err *err)
{
    struct throttle throttle = {fs->self};
    struct stat st;
    int fd = foreground_is_active(throttle.foreground) ? open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW) : -1;
    int code = posix_unlink(fs, path, err);
    if (fd < 0) return code;
    bool in_steps = !code && !fstat(fd, &st) && !st.st_nlink && st.st_size >= THROTTLE_LARGE_BYTES &&
                    name_stays_gone(fs, path);
    for (off_t size = in_steps ? st.st_size : 0; size > 0 && foreground_is_active(throttle.foreground);) {
        throttle_sleep(&throttle);
        size = (size - 1) / BULK_STEP * BULK_STEP;
        if (ftruncate(fd, size)) break; /* the rest goes at once */
    }
    close(fd);
    return code;
}

static int posix_list(struct fs *fs, const char *path, fs_list_cb each, void *arg, struct err *err)
{
    (void)fs;
    DIR *d = opendir(path);
    if (!d) return (int)err_set_errno(err, errno, "list directory %s", path);
    struct dirent *entry;
    while ((entry = readdir(d)))
        if (strcmp(entry->d_name, ".") && strcmp(entry->d_name, "..")) each(arg, entry->d_name);
    closedir(d);
    return 0;
}

static int posix_free_bytes(struct fs *fs, const char *path, uint64_t *free_bytes, struct err *err)
{
    (void)fs;
    struct statvfs st;
    if (statvfs(path, &st)) return (int)err_set_errno(err, errno, "statvfs %s", path);
    *free_bytes = (uint64_t)st.f_bavail * st.f_frsize;
    return 0;
}

struct fs *fs_posix(void)
{
    static struct fs fs = {
        .open = posix_open, .close = posix_close, .pread = posix_pread, .pwritev = posix_pwritev, .allocate = posix_allocate,
        .truncate = posix_truncate, .sync = posix_sync, .size = posix_size, .mkdir = posix_mkdir, .unlink = posix_unlink,
        .rename = posix_rename, .link = posix_link, .sync_dir = posix_sync_dir, .list = posix_list, .free_bytes = posix_free_bytes,
        .status = posix_status, .punch_hole = posix_punch_hole,
    };
    return &fs;
}

void fs_posix_throttled(struct fs *fs, struct foreground *foreground)
{
    *fs = *fs_posix();
    fs->self = foreground;
    fs->unlink_bulk = posix_unlink_bulk;
}
