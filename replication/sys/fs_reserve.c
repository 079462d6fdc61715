#include "replication/sys/fs_reserve.h"

#include <pthread.h>
#include <stdatomic.h>
#include <sys/uio.h>

#include "base/buf.h"
#include "base/mem.h"

enum {
    BLOCK_BYTES = 4096, /* A write can need one block more than its size. */
    ATTEMPTS_MAX = 4,   /* Another program can be faster, and some file systems free blocks late. */
};

/* How many eighths of the reserve a kind of file must leave for the more urgent ones. */
enum urgency { FOR_METADATA = 0, FOR_LOG = 1, FOR_MESSAGES = 4 };

struct fs_reserve {
    struct fs *fs;
    char *directory;
    struct buf path;
    pthread_mutex_t lock;
    atomic_ullong bytes, target;
    atomic_bool was_used;
};

/* --- the placeholder --- */

struct fs_reserve *fs_reserve_open(struct fs *fs, const char *directory)
{
    struct fs_reserve *r = mem_zalloc(sizeof *r);
    struct file *file;
    uint64_t bytes = 0;
    r->fs = fs;
    r->directory = mem_strdup(directory);
    buf_printf(&r->path, "%s/reserve", directory);
    buf_put_u8(&r->path, 0);
    pthread_mutex_init(&r->lock, NULL);
    if (!fs->open(fs, (const char *)r->path.data, FS_READ_ONLY, &file, NULL)) {
        fs->size(file, &bytes, NULL);
        fs->close(file);
    }
    r->bytes = r->target = bytes;
    return r;
}

void fs_reserve_close(struct fs_reserve *r)
{
    pthread_mutex_destroy(&r->lock);
    buf_close(&r->path);
    mem_free(r->directory);
    mem_free(r);
}

/* An allocation that stops halfway would take the last free space, and leave a hole where release() cuts the file. */
void fs_reserve_fill_holes(struct fs_reserve *r)
{
    struct file *file;
    uint64_t free_bytes = 0;
    r->fs->free_bytes(r->fs, r->directory, &free_bytes, NULL);
    if (!r->bytes || free_bytes <= r->bytes) return;
    if (r->fs->open(r->fs, (const char *)r->path.data, 0, &file, NULL)) return;
    r->fs->allocate(file, r->bytes, NULL);
    r->fs->close(file);
}

uint64_t fs_reserve_bytes(const struct fs_reserve *r)
{
    return r->bytes;
}

uint64_t fs_reserve_message_bytes(const struct fs_reserve *r)
{
    uint64_t bytes = r->bytes, kept = r->target / 8 * FOR_MESSAGES;
    return bytes > kept ? bytes - kept : 0;
}

/* The caller holds the lock. An operator may have deleted the file. Returns whether it has become smaller. */
static bool set_size(struct fs_reserve *r, uint64_t bytes)
{
    struct fs *fs = r->fs;
    struct file *file;
    uint64_t before = 0;
    bool grows = bytes > r->bytes;
    int code = fs->open(fs, (const char *)r->path.data, grows ? FS_CREATE : 0, &file, NULL);
    if (code == ERR_NOT_FOUND) r->bytes = 0;
    if (code) return false;
    fs->size(file, &before, NULL);
    bool has_changed = bytes < before ? !fs->truncate(file, bytes, NULL) : grows && !fs->allocate(file, bytes, NULL);
    fs->close(file);
    r->bytes = has_changed ? bytes : before;
    return r->bytes < before;
}

static void refill(struct fs_reserve *r)
{
    uint64_t free_bytes = 0;
    if (r->bytes >= r->target || pthread_mutex_trylock(&r->lock)) return;
    r->fs->free_bytes(r->fs, r->directory, &free_bytes, NULL);
    uint64_t missing = r->target > r->bytes ? r->target - r->bytes : 0;
    if (free_bytes) set_size(r, r->bytes + (missing < free_bytes ? missing : free_bytes));
    pthread_mutex_unlock(&r->lock);
}

void fs_reserve_resize(struct fs_reserve *r, uint64_t bytes)
{
    pthread_mutex_lock(&r->lock);
    r->target = bytes;
    if (bytes < r->bytes) set_size(r, bytes);
    pthread_mutex_unlock(&r->lock);
    refill(r);
}

static bool release(struct fs_reserve *r, uint64_t bytes, enum urgency urgency)
{
    pthread_mutex_lock(&r->lock);
    bool is_allowed = urgency == FOR_METADATA ? r->bytes > 0 : r->bytes >= bytes + r->target / 8 * urgency;
    bool has_shrunk = is_allowed && set_size(r, r->bytes > bytes ? r->bytes - bytes : 0);
    pthread_mutex_unlock(&r->lock);
    if (has_shrunk) r->was_used = true;
    return has_shrunk;
}

bool fs_reserve_take_use(struct fs_reserve *r)
{
    return r->was_used && atomic_exchange(&r->was_used, false);
}

void fs_reserve_release(struct fs_reserve *r, uint64_t bytes)
{
    release(r, bytes, FOR_METADATA);
}

/* --- the file system --- */

struct file {
    struct fs_reserved *owner;
    struct file *inner;
    enum urgency urgency;
};

/* One operation. Its caller's error is set only by the last attempt. */
struct attempts {
    struct fs_reserve *reserve;
    struct err *result;
    uint64_t bytes;
    enum urgency urgency;
    unsigned count;
    int code;
    struct err err;
};

static bool must_repeat(struct attempts *a, int code)
{
    a->code = code;
    if (code == ERR_NO_SPACE && ++a->count < ATTEMPTS_MAX && release(a->reserve, a->bytes + BLOCK_BYTES, a->urgency))
        return true;
    if (code && a->result) *a->result = a->err;
    if (code == ERR_NO_SPACE) refill(a->reserve);
    return false;
}

static struct fs *inner_of(struct fs *fs)
{
    return ((struct fs_reserved *)fs->self)->inner;
}

static struct fs_reserve *reserve_of(struct fs *fs)
{
    return ((struct fs_reserved *)fs->self)->reserve;
}

static enum urgency urgency_of(const char *path)
{
    const char *suffix = strrchr(path, '.');
    if (!suffix) return FOR_METADATA;
    if (!strcmp(suffix, ".wal") || !strcmp(suffix, ".free")) return FOR_LOG;
    bool holds_messages = !strcmp(suffix, ".seg") || !strcmp(suffix, ".data") || !strcmp(suffix, ".index") ||
                          !strcmp(suffix, ".map");
    return holds_messages ? FOR_MESSAGES : FOR_METADATA;
}

static int reserved_open(struct fs *fs, const char *path, int flags, struct file **out, struct err *err)
{
    struct attempts a = {reserve_of(fs), err, .urgency = urgency_of(path)};
    struct file *inner = NULL;
    while (must_repeat(&a, inner_of(fs)->open(inner_of(fs), path, flags, &inner, &a.err))) continue;
    if (a.code) return a.code;
    *out = mem_alloc(sizeof **out);
    **out = (struct file){fs->self, inner, a.urgency};
    return 0;
}

static void reserved_close(struct file *f)
{
    f->owner->inner->close(f->inner);
    mem_free(f);
}

static int reserved_pread(struct file *f, void *data, size_t size, uint64_t offset, size_t *got, struct err *err)
{
    return f->owner->inner->pread(f->inner, data, size, offset, got, err);
}

static int reserved_pwritev(struct file *f, const struct iovec *parts, int count, uint64_t offset, struct err *err)
{
    struct attempts a = {f->owner->reserve, err, .urgency = f->urgency};
    for (int i = 0; i < count; i++) a.bytes += parts[i].iov_len;
    while (must_repeat(&a, f->owner->inner->pwritev(f->inner, parts, count, offset, &a.err))) continue;
    return a.code;
}

static int reserved_allocate(struct file *f, uint64_t size, struct err *err)
{
    return f->owner->inner->allocate(f->inner, size, err);
}

static int reserved_truncate(struct file *f, uint64_t size, struct err *err)
{
    int code = f->owner->inner->truncate(f->inner, size, err);
    refill(f->owner->reserve);
    return code;
}

static int reserved_sync(struct file *f, struct err *err)
{
    return f->owner->inner->sync(f->inner, err);
}

static int reserved_size(struct file *f, uint64_t *size, struct err *err)
{
    return f->owner->inner->size(f->inner, size, err);
}

static int reserved_status(struct file *f, struct file_status *status, struct err *err)
{
    return f->owner->inner->status(f->inner, status, err);
}

/* A hole splits an extent, for which the file system may need a block. */
static int reserved_punch_hole(struct file *f, uint64_t offset, uint64_t size, struct err *err)
{
    struct attempts a = {f->owner->reserve, err};
    while (must_repeat(&a, f->owner->inner->punch_hole(f->inner, offset, size, &a.err))) continue;
    refill(a.reserve);
    return a.code;
}

static int reserved_mkdir(struct fs *fs, const char *path, struct err *err)
{
    struct attempts a = {reserve_of(fs), err};
    while (must_repeat(&a, inner_of(fs)->mkdir(inner_of(fs), path, &a.err))) continue;
    return a.code;
}

static int reserved_unlink(struct fs *fs, const char *path, struct err *err)
{
    int code = inner_of(fs)->unlink(inner_of(fs), path, err);
    refill(reserve_of(fs));
    return code;
}

/* A removal in steps would leave the space to the other program. */
static int reserved_unlink_bulk(struct fs *fs, const char *path, struct err *err)
{
    const struct fs_reserve *r = reserve_of(fs);
    return r->bytes < r->target ? reserved_unlink(fs, path, err) : fs_unlink_bulk(inner_of(fs), path, err);
}

static int reserved_rename(struct fs *fs, const char *from, const char *to, struct err *err)
{
    struct attempts a = {reserve_of(fs), err};
    while (must_repeat(&a, inner_of(fs)->rename(inner_of(fs), from, to, &a.err))) continue;
    refill(a.reserve);
    return a.code;
}

static int reserved_link(struct fs *fs, const char *from, const char *to, struct err *err)
{
    struct attempts a = {reserve_of(fs), err};
    while (must_repeat(&a, inner_of(fs)->link(inner_of(fs), from, to, &a.err))) continue;
    return a.code;
}

static int reserved_sync_dir(struct fs *fs, const char *path, struct err *err)
{
    return inner_of(fs)->sync_dir(inner_of(fs), path, err);
}

static int reserved_list(struct fs *fs, const char *path, fs_list_cb each, void *arg, struct err *err)
{
    return inner_of(fs)->list(inner_of(fs), path, each, arg, err);
}

static int reserved_free_bytes(struct fs *fs, const char *path, uint64_t *free_bytes, struct err *err)
{
    return inner_of(fs)->free_bytes(inner_of(fs), path, free_bytes, err);
}

void fs_reserved_init(struct fs_reserved *f, struct fs *inner, struct fs_reserve *reserve)
{
    f->inner = inner;
    f->reserve = reserve;
    f->fs = (struct fs){.self = f,
                        .open = reserved_open,
                        .close = reserved_close,
                        .pread = reserved_pread,
                        .pwritev = reserved_pwritev,
                        .allocate = reserved_allocate,
                        .truncate = reserved_truncate,
                        .sync = reserved_sync,
                        .size = reserved_size,
                        .status = reserved_status,
                        .punch_hole = reserved_punch_hole,
                        .mkdir = reserved_mkdir,
                        .unlink = reserved_unlink,
                        .unlink_bulk = reserved_unlink_bulk,
                        .rename = reserved_rename,
                        .link = reserved_link,
                        .sync_dir = reserved_sync_dir,
                        .list = reserved_list,
                        .free_bytes = reserved_free_bytes};
}
