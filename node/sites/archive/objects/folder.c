/* A store whose objects are files below a folder. */
#include <errno.h>
#include <fts.h>
#include <libgen.h>

#include "base/mem.h"
#include "node/sites/archive/objects/objects.h"
#include "node/sites/archive/objects/s3_reply.h"
#include "replication/sys/fs.h"

struct folder_store {
    struct archive_store base;
    struct buf path;
    size_t root_size;
};

/* The result is valid until the next call. */
static char *path_of(struct archive_store *store, const char *name)
{
    struct folder_store *f = (struct folder_store *)store;
    f->path.size = f->root_size;
    buf_put(&f->path, name, strlen(name) + 1);
    return (char *)f->path.data;
}

static int folder_put(struct archive_store *store, const char *name, struct slice content, struct err *err)
{
    char *copy = mem_strdup(path_of(store, name));
    int code = fs_make_folders(fs_posix(), dirname(copy), err);
    mem_free(copy);
    return code ? code : fs_write_file(fs_posix(), path_of(store, name), content, err);
}

static int folder_get(struct archive_store *store, const char *name, struct buf *content, struct err *err)
{
    uint8_t *data;
    size_t size;
    int code = fs_read_file(fs_posix(), path_of(store, name), &data, &size, err);
    if (code == ERR_NOT_FOUND) return err_set(err, ERR_NOT_FOUND, "object %s is missing", name);
    if (code) return code;
    buf_put(content, data, size);
    mem_free(data);
    return 0;
}

static int folder_list(struct archive_store *store, const char *prefix, void (*each)(void *, const char *), void *arg,
                       struct err *err)
{
    char *roots[] = {path_of(store, "."), NULL};
    size_t skipped = strlen(roots[0]) + 1;
    FTS *walk = fts_open(roots, FTS_LOGICAL | FTS_NOCHDIR, NULL);
    if (!walk) return err_set_errno(err, errno, "cannot list %s", roots[0]);
    int code = 0;
    for (FTSENT *entry; !code && (entry = fts_read(walk));) {
        const char *name = entry->fts_level ? entry->fts_path + skipped : "";
        if (entry->fts_level && !s3_name_is_valid(slice_str(name))) continue;
        if (entry->fts_errno) code = err_set_errno(err, entry->fts_errno, "cannot list %s", entry->fts_path);
        else if (entry->fts_info == FTS_F && !strncmp(name, prefix, strlen(prefix))) each(arg, name);
    }
    fts_close(walk);
    return code;
}

static int folder_remove(struct archive_store *store, const char *name, struct err *err)
{
    return fs_posix()->unlink(fs_posix(), path_of(store, name), err);
}

static void folder_close(struct archive_store *store)
{
    buf_close(&((struct folder_store *)store)->path);
    mem_free(store);
}

struct archive_store *objects_open_folder(const char *path)
{
    struct folder_store *f = mem_zalloc(sizeof *f);
    f->base = (struct archive_store){folder_put, folder_get, folder_list, folder_remove, folder_close};
    buf_printf(&f->path, "%s/", path);
    f->root_size = f->path.size;
    return &f->base;
}
