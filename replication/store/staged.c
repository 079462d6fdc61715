/* Replaces the files of a replica with those of a staged checkpoint.
 *
 * The staged manifest is written last, so it proves that the staged files are complete and verified. The replacement
 * takes effect when the old manifest is deleted: a staged manifest without an old one is always adopted. */
#include "replication/store/staged.h"

#include <stdio.h>

#include "replication/store/sole.h"
#include "replication/store/store_internal.h"

enum { STAGED_PATH_MAX = STORE_PATH_MAX + 256 };

static const char manifest[] = "manifest", staged_manifest[] = STAGED_PREFIX "manifest";

struct folder {
    struct fs *fs;
    const char *directory;
    struct buf names; /* zero-terminated, one after the other */
    bool has_manifest, has_staged_manifest, has_staged_files;
};

static bool is_staged(const char *name)
{
    return !strncmp(name, STAGED_PREFIX, strlen(STAGED_PREFIX));
}

static void on_name(void *arg, const char *name)
{
    struct folder *f = arg;
    f->has_staged_files |= is_staged(name);
    if (!strcmp(name, manifest)) f->has_manifest = true;
    else if (!strcmp(name, staged_manifest)) f->has_staged_manifest = true;
    else buf_put(&f->names, name, strlen(name) + 1);
}

static const char *next_name(const struct folder *f, const char *name)
{
    size_t at = name ? (size_t)(name - (const char *)f->names.data) + strlen(name) + 1 : 0;
    return at < f->names.size ? (const char *)f->names.data + at : NULL;
}

static int remove_file(const struct folder *f, const char *name, struct err *err)
{
    char path[STAGED_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", f->directory, name);
    return fs_unlink_bulk(f->fs, path, err);
}

static bool is_side_file(const char *name)
{
    return side_name_parse(name, &(struct side_name){0});
}

/* An old extent map must not describe a new file with the same name. Staged files have no side files. */
static int remove_side_files(const struct folder *f, struct err *err)
{
    struct err failure;
    bool has_removed = false;
    for (const char *name = NULL; (name = next_name(f, name));) {
        int code = is_side_file(name) ? remove_file(f, name, &failure) : ERR_NOT_FOUND;
        if (code && code != ERR_NOT_FOUND) return (int)err_set(err, failure.code, "%s", failure.text);
        has_removed |= !code;
    }
    return has_removed ? f->fs->sync_dir(f->fs, f->directory, err) : 0;
}

static int remove_durably(const struct folder *f, const char *name, struct err *err)
{
    int code = remove_file(f, name, err);
    return code ? code : f->fs->sync_dir(f->fs, f->directory, err);
}

static int drop_prefix(const struct folder *f, const char *name, struct err *err)
{
    char from[STAGED_PATH_MAX], to[STAGED_PATH_MAX];
    CHECK(is_staged(name));
    snprintf(from, sizeof from, "%s/%s", f->directory, name);
    snprintf(to, sizeof to, "%s/%s", f->directory, name + strlen(STAGED_PREFIX));
    return f->fs->rename(f->fs, from, to, err);
}

static int discard(const struct folder *f, struct err *err)
{
    int code = f->has_staged_manifest ? remove_durably(f, staged_manifest, err) : 0;
    for (const char *name = NULL; !code && (name = next_name(f, name));)
        if (is_staged(name)) code = remove_file(f, name, err);
    return code;
}

static int move_into_place(const struct folder *f, struct err *err)
{
    int code = remove_side_files(f, err);
    for (const char *name = NULL; !code && (name = next_name(f, name));)
        if (is_staged(name)) code = drop_prefix(f, name, err);
    if (!code) code = f->fs->sync_dir(f->fs, f->directory, err);
    if (!code) code = drop_prefix(f, staged_manifest, err);
    return code ? code : f->fs->sync_dir(f->fs, f->directory, err);
}

static bool is_old_file(const char *name)
{
    if (is_side_file(name)) return false;
    return !strncmp(name, "seg-", 4) || !strncmp(name, "run-", 4) || !strcmp(name, MANIFEST_COPY_NAME);
}

/* Opening the store would delete them too, but on the shard's thread. */
static int remove_old_files(const struct folder *f, struct err *err)
{
    int code = f->has_manifest ? remove_durably(f, manifest, err) : 0;
    for (const char *name = NULL; !code && (name = next_name(f, name));)
        if (is_old_file(name)) code = remove_file(f, name, err);
    return code ? code : remove_side_files(f, err);
}

int staged_adopt(struct fs *fs, const char *directory, bool *replaced, struct err *err)
{
    struct folder f = {.fs = fs, .directory = directory};
    int code = fs->list(fs, directory, on_name, &f, err);
    *replaced = !code && f.has_staged_manifest;
    if (*replaced) code = remove_old_files(&f, err);
    if (!code) code = *replaced ? move_into_place(&f, err) : discard(&f, err);
    buf_close(&f.names);
    return code;
}

static uint64_t size_of(const struct folder *f, const char *name)
{
    char path[STAGED_PATH_MAX];
    struct file *file;
    uint64_t bytes = 0;
    snprintf(path, sizeof path, "%s/%s", f->directory, name);
    if (f->fs->open(f->fs, path, FS_READ_ONLY, &file, NULL)) return 0;
    f->fs->size(file, &bytes, NULL);
    f->fs->close(file);
    return bytes;
}

uint64_t staged_old_bytes(struct fs *fs, const char *directory)
{
    struct mapped_fs mapped;
    mapped_fs_init(&mapped, fs);
    struct folder f = {.fs = &mapped.fs, .directory = directory};
    int code = fs->list(fs, directory, on_name, &f, NULL);
    uint64_t bytes = f.has_manifest ? size_of(&f, manifest) : 0;
    for (const char *name = NULL; (name = next_name(&f, name));)
        if (is_old_file(name)) bytes += size_of(&f, name);
    buf_close(&f.names);
    return code ? 0 : bytes;
}

int staged_remove_old(struct fs *fs, const char *directory, struct err *err)
{
    struct folder f = {.fs = fs, .directory = directory};
    int code = fs->list(fs, directory, on_name, &f, err);
    if (!code) code = remove_old_files(&f, err);
    buf_close(&f.names);
    return code;
}

int staged_recover(struct fs *fs, const char *directory, struct err *err)
{
    struct folder f = {.fs = fs, .directory = directory};
    int code = fs->list(fs, directory, on_name, &f, err);
    if (!code && f.has_staged_files) {
        code = fs->sync_dir(fs, directory, err); /* Decide only from names that a power cut cannot change. */
        if (!code) code = f.has_staged_manifest && !f.has_manifest ? move_into_place(&f, err) : discard(&f, err);
    }
    buf_close(&f.names);
    return code == ERR_NOT_FOUND && !f.has_staged_files ? 0 : code;
}
