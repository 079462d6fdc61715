/* Whole files, over any fs. */
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>

#include "base/buf.h"
#include "base/mem.h"
#include "replication/sys/fs.h"

enum { FS_PATH_MAX = 600 };

int fs_read_file(struct fs *fs, const char *path, uint8_t **data, size_t *size, struct err *err)
{
    struct file *f;
    uint64_t length;
    int code = fs->open(fs, path, FS_READ_ONLY, &f, err);
    if (code) return code;
    code = fs->size(f, &length, err);
    if (!code) {
        *data = mem_alloc(length);
        code = fs->pread(f, *data, length, 0, size, err);
        if (code) mem_free(*data);
    }
    fs->close(f);
    return code;
}

/* The folder that a path lies in. */
static void folder_of(const char *path, char *folder, size_t size)
{
    snprintf(folder, size, "%s", path);
    char *slash = strrchr(folder, '/');
    if (!slash) snprintf(folder, size, ".");
    else slash[slash == folder] = '\0';
}

int fs_read_settled(struct fs *fs, const char *path, uint8_t **data, size_t *size, struct err *err)
{
    char folder[FS_PATH_MAX];
    int code = fs_read_file(fs, path, data, size, err);
    if (code) return code;
    folder_of(path, folder, sizeof folder);
    code = fs->sync_dir(fs, folder, err);
    if (code) mem_free(*data);
    return code;
}

bool fs_exists(struct fs *fs, const char *path)
{
    struct file *f;
    int code = fs->open(fs, path, FS_READ_ONLY, &f, NULL);
    if (!code) fs->close(f);
    return code != ERR_NOT_FOUND;
}

int fs_make_folder(struct fs *fs, const char *path, struct err *err)
{
    char above[FS_PATH_MAX];
    int code = fs->mkdir(fs, path, err);
    if (code && code != ERR_EXISTS) return code;
    folder_of(path, above, sizeof above);
    code = fs->sync_dir(fs, above, err);
    return code == ERR_REFUSED ? 0 : code; /* somebody else's: who gave us a place in it made that last */
}

int fs_make_folders(struct fs *fs, const char *path, struct err *err)
{
    char part[FS_PATH_MAX];
    size_t size = strlen(path);
    if (size >= sizeof part) return (int)err_set(err, ERR_INVALID, "%s: the path is too long", path);
    for (size_t at = 1; at <= size; at++) {
        if ((path[at] && path[at] != '/') || path[at - 1] == '/') continue;
        memcpy(part, path, at);
        part[at] = '\0';
        int code = fs_make_folder(fs, part, err);
        if (code) return code;
    }
    return 0;
}

static int write_and_sync(struct fs *fs, const char *path, int flags, struct slice content, struct err *err)
{
    struct file *f;
    int code = fs->open(fs, path, flags, &f, err);
    if (code) return code;
    struct iovec part = {(void *)content.data, content.size};
    if (content.size) code = fs->pwritev(f, &part, 1, 0, err);
    if (!code) code = fs->sync(f, err);
    fs->close(f);
    return code;
}

int fs_write_file(struct fs *fs, const char *path, struct slice content, struct err *err)
{
    char temporary[FS_PATH_MAX], folder[FS_PATH_MAX];
    snprintf(temporary, sizeof temporary, "%s.new", path);
    folder_of(path, folder, sizeof folder);
    int code = write_and_sync(fs, temporary, FS_CREATE | FS_TRUNCATE, content, err);
    if (!code) code = fs->rename(fs, temporary, path, err);
    if (!code) code = fs->sync_dir(fs, folder, err);
    return code;
}

int fs_overwrite_file(struct fs *fs, const char *path, struct slice content, struct err *err)
{
    return write_and_sync(fs, path, 0, content, err);
}

int fs_unlink_bulk(struct fs *fs, const char *path, struct err *err)
{
    return fs->unlink_bulk ? fs->unlink_bulk(fs, path, err) : fs->unlink(fs, path, err);
}

void fs_collect_name(void *buf, const char *name)
{
    buf_put(buf, name, strlen(name) + 1);
}
