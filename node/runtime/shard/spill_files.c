#include "node/runtime/shard/spill_files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include "node/queue/client/output_spill.h"
#include "node/queue/port/read_budget.h"
#include "node/runtime/shard/shard_internal.h"

enum {
    FILES_MAX = 32768, /* of a node: half of the mappings that Linux allows a process by default */
    DISK_PART = 4,     /* The files take at most this part of the space that is free above the disk alarm's limit. */
    WARNING_MS = 60000,
};

struct spill_files {
    struct output_spill spill;
    struct shard *shard; /* NULL once it is closed */
    struct executor *executor;
    uint64_t count, bytes; /* including the file that is being written */
    uint64_t warning_ms;   /* the earliest time of the next one */
};

struct write_job {
    struct job job;
    struct spill_files *files;
    struct output_pool *pool;
    struct slice bytes;
    const char *directory;
    uint16_t shard;
    uint64_t free_bytes_min;
    bool is_too_many;
    const uint8_t *mapped;
    struct err err;
};

struct remove_job {
    struct job job;
    struct slice mapped;
};

/* --- on the files' thread --- */

/* Without the sync, a failed write would go unnoticed until the page cache had dropped the bytes. */
static void fill_and_map(struct write_job *w, struct file *file, int fd)
{
    struct iovec all = {(void *)w->bytes.data, w->bytes.size};
    if (fs_posix()->pwritev(file, &all, 1, 0, &w->err) || fs_posix()->sync(file, &w->err)) return;
    void *mapped = mmap(NULL, w->bytes.size, PROT_READ, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) err_set(&w->err, ERR_IO, "map a temporary file: %s", strerror(errno));
    else w->mapped = mapped;
}

static void run_write(struct job *job)
{
    struct write_job *w = (struct write_job *)job;
    struct fs *fs = fs_posix();
    struct file *file;
    char path[PATH_MAX];
    uint64_t free_bytes;
    if (fs->free_bytes(fs, w->directory, &free_bytes, &w->err)) return;
    if (w->is_too_many || free_bytes < w->free_bytes_min) {
        err_set(&w->err, ERR_REFUSED, "%s", w->is_too_many ? "too many temporary files" : "too little free disk space");
        return;
    }
    snprintf(path, sizeof path, "%s/unread-%u.tmp", w->directory, w->shard);
    if (fs->open(fs, path, FS_CREATE | FS_TRUNCATE | FS_BULK, &file, &w->err)) return;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) err_set(&w->err, ERR_IO, "open %s: %s", path, strerror(errno));
    if (!fs->unlink(fs, path, &w->err) && fd >= 0) fill_and_map(w, file, fd);
    if (fd >= 0) close(fd);
    fs->close(file);
}

static void run_remove(struct job *job)
{
    struct slice mapped = ((struct remove_job *)job)->mapped;
    munmap((void *)mapped.data, mapped.size);
}

/* --- on the shard's thread --- */

static void free_job(struct job *job)
{
    mem_free(job);
}

static void remove_file(struct output_spill *spill, struct slice mapped)
{
    struct spill_files *files = (struct spill_files *)spill;
    if (mapped.data && files->shard) {
        struct remove_job *r = mem_alloc(sizeof *r);
        *r = (struct remove_job){{.run = run_remove, .done = free_job}, mapped};
        executor_submit(files->executor, &r->job);
    } else if (mapped.data) {
        munmap((void *)mapped.data, mapped.size);
    }
    files->bytes -= mapped.size;
    if (!--files->count && !files->shard) mem_free(files);
}

static void warn(struct spill_files *files, const struct err *err)
{
    if (shard_now_ms(files->shard) < files->warning_ms) return;
    files->warning_ms = shard_now_ms(files->shard) + WARNING_MS;
    broker_note(shard_broker(files->shard), 1,
                "node spill_failed error=\"%s\" action=\"large deliveries wait for clients that do not read; close "
                "these clients, or free disk space\"",
                err->text);
}

static void on_written(struct job *job)
{
    struct write_job *w = (struct write_job *)job;
    bool is_usable = w->mapped && w->files->shard;
    if (!w->mapped && w->files->shard) warn(w->files, &w->err);
    if (!is_usable) remove_file(&w->files->spill, (struct slice){w->mapped, w->bytes.size});
    output_pool_spilled(w->pool, is_usable ? w->mapped : NULL);
    mem_free(w);
}

static void write_file(struct output_spill *spill, struct output_pool *pool, struct slice bytes)
{
    struct spill_files *files = (struct spill_files *)spill;
    struct shard *s = files->shard;
    unsigned shards = s->settings->shard_count;
    struct write_job *w = mem_alloc(sizeof *w);
    files->count++;
    files->bytes += bytes.size;
    *w = (struct write_job){.job = {.run = run_write, .done = on_written},
                            .files = files,
                            .pool = pool,
                            .bytes = bytes,
                            .directory = s->settings->data_dir,
                            .shard = s->id,
                            .free_bytes_min =
                                node_limit_any(s->node, NODE_LIMIT_DISK) + files->bytes * shards * DISK_PART,
                            .is_too_many = files->count * shards > FILES_MAX};
    if (node_limit_any(s->node, NODE_LIMIT_DISK_NEAR)) w->free_bytes_min = UINT64_MAX;
    if (!files->executor) files->executor = executor_uv_open(&s->loop, "spill");
    executor_submit(files->executor, &w->job);
}

static bool is_cached(struct slice mapped)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), count = (mapped.size + page - 1) / page;
    unsigned char *pages = mem_alloc(count);
    bool has_all = !mincore((void *)mapped.data, mapped.size, pages);
    for (size_t i = 0; i < count && has_all; i++) has_all = pages[i] & 1;
    mem_free(pages);
    return has_all;
}

static void evict(struct slice mapped)
{
    madvise((void *)mapped.data, mapped.size, MADV_DONTNEED);
}

struct spill_files *spill_files_open(struct shard *s)
{
    struct spill_files *files = mem_alloc(sizeof *files);
    *files = (struct spill_files){.spill = {write_file, remove_file, is_cached, evict}, .shard = s};
    read_budget_pool(shard_broker(s))->spill = &files->spill;
    return files;
}

void spill_files_close(struct spill_files *files)
{
    if (!files) return;
    files->shard = NULL;
    if (files->executor) executor_uv_close(files->executor);
    if (!files->count) mem_free(files);
}
