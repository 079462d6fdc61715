/* A file system in front of the simulator's disk that counts operations. At the n-th one it can fail, or keep the disk as a
 * crash would leave it. */
#ifndef WARREN_TESTS_UNIT_REPLICATION_STORE_COUNTING_FS_H
#define WARREN_TESTS_UNIT_REPLICATION_STORE_COUNTING_FS_H

#include <limits.h>
#include <sys/uio.h>

#include "base/mem.h"
#include "tests/sim/disk.h"

#define NEVER UINT_MAX

/* An fs that passes everything on to the disk's and counts what changes something. */
struct counting_fs {
    struct fs fs;
    struct disk *disk;
    unsigned operations, crash_at, fail_at;
    unsigned looks; /* preads */
    uint64_t seed;
    bool killed;          /* the process dies at crash_at, not the machine */
    struct disk *crashed; /* as the crash left it */
    unsigned open_files;
};

struct file {
    struct counting_fs *of;
    struct file *inner;
};

/* True: the operation is to fail. */
static inline bool count_operation(struct counting_fs *c, struct err *err)
{
    unsigned number = c->operations++;
    if (number == c->crash_at) c->crashed = c->killed ? disk_after_kill(c->disk) : disk_after_crash(c->disk, c->seed);
    if (number != c->fail_at) return false;
    err_set(err, ERR_IO, "operation %u failed as told", number);
    return true;
}

static inline struct counting_fs *counting(struct fs *fs)
{
    return fs->self;
}

static inline struct fs *inner_fs(struct fs *fs)
{
    return disk_fs(counting(fs)->disk);
}

static inline int counting_open(struct fs *fs, const char *path, int flags, struct file **file, struct err *err)
{
    if ((flags & FS_CREATE) && count_operation(counting(fs), err)) return ERR_IO;
    struct file *inner;
    int code = inner_fs(fs)->open(inner_fs(fs), path, flags, &inner, err);
    if (code) return code;
    *file = mem_alloc(sizeof **file);
    **file = (struct file){counting(fs), inner};
    counting(fs)->open_files++;
    return 0;
}

static inline void counting_close(struct file *f)
{
    disk_fs(f->of->disk)->close(f->inner);
    f->of->open_files--;
    mem_free(f);
}

static inline int counting_pread(struct file *f, void *data, size_t size, uint64_t offset, size_t *got, struct err *err)
{
    f->of->looks++;
    return disk_fs(f->of->disk)->pread(f->inner, data, size, offset, got, err);
}

static inline int counting_pwritev(struct file *f, const struct iovec *parts, int count, uint64_t offset,
                                   struct err *err)
{
    if (count_operation(f->of, err)) return ERR_IO;
    return disk_fs(f->of->disk)->pwritev(f->inner, parts, count, offset, err);
}

static inline int counting_sync(struct file *f, struct err *err)
{
    if (count_operation(f->of, err)) return ERR_IO;
    return disk_fs(f->of->disk)->sync(f->inner, err);
}

static inline int counting_size(struct file *f, uint64_t *size, struct err *err)
{
    return disk_fs(f->of->disk)->size(f->inner, size, err);
}

static inline int counting_mkdir(struct fs *fs, const char *path, struct err *err)
{
    return inner_fs(fs)->mkdir(inner_fs(fs), path, err);
}

static inline int counting_unlink(struct fs *fs, const char *path, struct err *err)
{
    if (count_operation(counting(fs), err)) return ERR_IO;
    return inner_fs(fs)->unlink(inner_fs(fs), path, err);
}

static inline int counting_rename(struct fs *fs, const char *from, const char *to, struct err *err)
{
    if (count_operation(counting(fs), err)) return ERR_IO;
    return inner_fs(fs)->rename(inner_fs(fs), from, to, err);
}

static inline int counting_link(struct fs *fs, const char *from, const char *to, struct err *err)
{
    if (count_operation(counting(fs), err)) return ERR_IO;
    return inner_fs(fs)->link(inner_fs(fs), from, to, err);
}

static inline int counting_sync_dir(struct fs *fs, const char *path, struct err *err)
{
    if (count_operation(counting(fs), err)) return ERR_IO;
    return inner_fs(fs)->sync_dir(inner_fs(fs), path, err);
}

static inline int counting_list(struct fs *fs, const char *path, fs_list_cb each, void *arg, struct err *err)
{
    return inner_fs(fs)->list(inner_fs(fs), path, each, arg, err);
}

static inline void counting_fs_init(struct counting_fs *files, struct disk *disk)
{
    *files = (struct counting_fs){.fs = {.open = counting_open,
                                         .close = counting_close,
                                         .pread = counting_pread,
                                         .pwritev = counting_pwritev,
                                         .sync = counting_sync,
                                         .size = counting_size,
                                         .mkdir = counting_mkdir,
                                         .unlink = counting_unlink,
                                         .rename = counting_rename,
                                         .link = counting_link,
                                         .sync_dir = counting_sync_dir,
                                         .list = counting_list},
                                  .disk = disk,
                                  .crash_at = NEVER,
                                  .fail_at = NEVER};
    files->fs.self = files;
}

#endif
