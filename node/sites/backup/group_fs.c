#include "node/sites/backup/group_fs.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/map.h"
#include "base/mem.h"
#include "node/sites/standby/standby.h"
#include "replication/store/run_internal.h"

enum {
    WINDOWS = 8,            /* files that are open at once */
    WINDOW_SIZE = 64 << 10, /* bytes that are read ahead in each */
};

struct window {
    const struct backup_file *of; /* NULL: unused */
    struct file *real;
    uint64_t used; /* the value of group_fs.reads at its last use */
    uint64_t offset;
    size_t size;
    uint8_t bytes[WINDOW_SIZE];
};

struct group_fs {
    struct fs fs;
    struct fs *real;
    const char *folder;
    const struct backup_group *group;
    struct map_u64 run_indexes, run_data; /* by the stream segment's number: struct backup_file */
    uint64_t reads;
    struct window windows[WINDOWS];
};

struct group_file {
    struct group_fs *owner;
    const struct backup_file *of;
};

void group_fs_real_path(const char *folder, const struct backup_file *file, char path[static GROUP_FS_PATH_MAX])
{
    CHECK(snprintf(path, GROUP_FS_PATH_MAX, "%s/%s", folder, file->path) < GROUP_FS_PATH_MAX);
}

static const struct backup_file *find(const struct group_fs *g, const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    uint32_t lineage, segment;
    uint64_t run;
    if (!strcmp(name, "manifest")) return backup_group_file(g->group, BACKUP_MANIFEST_FILE);
    if (run_number_of(name, &run)) return map_u64_get(strstr(name, ".data") ? &g->run_data : &g->run_indexes, run);
    if (!side_files_are_possible(name)) return NULL; /* A backup has no side files. */
    if (sscanf(name, "seg-%8" SCNx32 "-%8" SCNx32, &lineage, &segment) != 2) return NULL;
    return backup_group_file(g->group, segment);
}

static int refuse(const char *path, struct err *err)
{
    return (int)err_set(err, ERR_REFUSED, "%s: a backup is never written to", path);
}

static int open_file(struct fs *fs, const char *path, int flags, struct file **file, struct err *err)
{
    if (!(flags & FS_READ_ONLY) || (flags & (FS_CREATE | FS_TRUNCATE))) return refuse(path, err);
    const struct backup_file *of = find(fs->self, path);
    if (!of) return (int)err_set(err, ERR_NOT_FOUND, "%s: the index of the backup does not list it", path);
    struct group_file *f = mem_alloc(sizeof *f);
    *f = (struct group_file){fs->self, of};
    *file = (struct file *)f;
    return 0;
}

static void close_file(struct file *file)
{
    mem_free(file);
}

static int file_size(struct file *file, uint64_t *size, struct err *err)
{
    (void)err;
    *size = ((struct group_file *)file)->of->size;
    return 0;
}

/* Returns the file's window. If it has none, it takes the one that was used longest ago. */
static struct window *window_of(const struct group_file *f, struct err *err)
{
    struct group_fs *g = f->owner;
    struct window *oldest = g->windows;
    char path[GROUP_FS_PATH_MAX];
    for (struct window *w = g->windows; w < g->windows + WINDOWS; w++) {
        if (w->of == f->of) return w;
        if (w->used < oldest->used) oldest = w;
    }
    if (oldest->of) g->real->close(oldest->real);
    oldest->of = NULL;
    oldest->size = 0;
    group_fs_real_path(g->folder, f->of, path);
    if (g->real->open(g->real, path, FS_READ_ONLY, &oldest->real, err)) return NULL;
    oldest->of = f->of;
    return oldest;
}

static int read_file(struct file *file, void *data, size_t size, uint64_t offset, size_t *got, struct err *err)
{
    const struct group_file *f = (const struct group_file *)file;
    struct fs *real = f->owner->real;
    struct err own;
    if (!err) err = &own;
    *got = 0;
    if (offset >= f->of->size || !size) return 0;
    if (size > f->of->size - offset) size = (size_t)(f->of->size - offset);
    struct window *w = window_of(f, err);
    if (!w) return (int)err->code;
    w->used = ++f->owner->reads;
    if (size >= WINDOW_SIZE) return real->pread(w->real, data, size, offset, got, err);
    if (offset < w->offset || offset + size > w->offset + w->size) {
        w->offset = offset;
        int code = real->pread(w->real, w->bytes, WINDOW_SIZE, offset, &w->size, err);
        if (code) w->size = 0;
        if (code) return code;
    }
    size_t available = (size_t)(w->offset + w->size - offset);
    *got = size < available ? size : available;
    memcpy(data, w->bytes + (offset - w->offset), *got);
    return 0;
}

/* A store makes its folder and syncs it when it opens. */
static int make_folder(struct fs *fs, const char *path, struct err *err)
{
    (void)fs;
    return (int)err_set(err, ERR_EXISTS, "%s exists", path);
}

static int sync_folder(struct fs *fs, const char *path, struct err *err)
{
    (void)fs, (void)path, (void)err;
    return 0;
}

static int remove_file(struct fs *fs, const char *path, struct err *err)
{
    (void)fs;
    return refuse(path, err);
}

static void add_run_file(struct map_u64 *files, uint64_t run, const struct backup_file *file)
{
    if (file) map_u64_set(files, run, (void *)file);
}

struct fs *group_fs_create(struct fs *real, const char *folder, const struct backup_group *group,
                           const struct manifest *manifest)
{
    struct group_fs *g = mem_zalloc(sizeof *g);
    /* The other operations need a file that is open for writing, or belong to checkpoints and transfers. */
    g->fs = (struct fs){.self = g,
                        .open = open_file,
                        .close = close_file,
                        .pread = read_file,
                        .size = file_size,
                        .mkdir = make_folder,
                        .sync_dir = sync_folder,
                        .unlink = remove_file};
    g->real = real;
    g->folder = folder;
    g->group = group;
    for (uint32_t i = 0; i < manifest->run_count; i++) {
        uint64_t run = manifest_run(manifest, i).number;
        add_run_file(&g->run_indexes, run, backup_group_file(group, STANDBY_STREAM_FILE + 2 * i));
        add_run_file(&g->run_data, run, backup_group_file(group, STANDBY_STREAM_FILE + 2 * i + 1));
    }
    return &g->fs;
}

void group_fs_destroy(struct fs *fs)
{
    struct group_fs *g = fs->self;
    for (struct window *w = g->windows; w < g->windows + WINDOWS; w++)
        if (w->of) g->real->close(w->real);
    map_u64_close(&g->run_indexes);
    map_u64_close(&g->run_data);
    mem_free(g);
}
