#include "replication/store/sole.h"

#include <stdio.h>

#include "replication/store/staged.h"
#include "replication/store/store_internal.h"
#include "replication/sys/flipped_bit.h"

struct path {
    char text[STORE_PATH_MAX];
};

static struct path path_of(const char *directory, const char *name)
{
    struct path path;
    snprintf(path.text, sizeof path.text, "%s/%s", directory, name);
    return path;
}

void manifest_copy_write(struct fs *fs, const char *directory, struct slice manifest)
{
    struct path path = path_of(directory, MANIFEST_COPY_NAME);
    if (!manifest.size || fs_write_file(fs, path.text, manifest, NULL)) fs->unlink(fs, path.text, NULL);
}

static bool is_intact(void *arg, struct slice bytes)
{
    struct manifest m;
    (void)arg;
    return !manifest_decode(bytes, &m, NULL);
}

static int read_verified(struct fs *fs, struct path path, struct buf *bytes, struct err *err)
{
    struct manifest m;
    uint8_t *data;
    size_t size;
    buf_clear(bytes);
    int code = fs_read_file(fs, path.text, &data, &size, err);
    if (code) return code;
    buf_put(bytes, data, size);
    mem_free(data);
    return manifest_decode(buf_slice(bytes), &m, err);
}

int manifest_read_best(struct fs *fs, const char *directory, struct buf *bytes, bool *is_corrected, struct err *err)
{
    struct buf copy = {0};
    *is_corrected = false;
    int code = read_verified(fs, path_of(directory, "manifest"), bytes, err);
    if (!code || code == ERR_VERSION) return code;
    /* A staged checkpoint takes effect through the deletion of the old manifest. */
    if (code == ERR_NOT_FOUND && fs_exists(fs, path_of(directory, STAGED_PREFIX "manifest").text)) return code;
    *is_corrected = !read_verified(fs, path_of(directory, MANIFEST_COPY_NAME), &copy, NULL);
    if (*is_corrected) buf_set(bytes, buf_slice(&copy));
    buf_close(&copy);
    return *is_corrected ? 0 : code;
}

bool manifest_correct(struct fs *fs, const char *directory, bool is_sole)
{
    struct buf bytes = {0};
    struct buf copy = {0};
    int code = read_verified(fs, path_of(directory, "manifest"), &bytes, NULL);
    is_sole |= read_verified(fs, path_of(directory, MANIFEST_COPY_NAME), &copy, NULL) != ERR_NOT_FOUND;
    /* This comes first, because version 1.0 neither writes a copy nor deletes an outdated one. */
    bool is_corrected = code == ERR_CORRUPT && is_sole && flipped_bit_correct(bytes.data, bytes.size, is_intact, NULL);
    if (code && !is_corrected) code = manifest_read_best(fs, directory, &bytes, &is_corrected, NULL);
    if (is_corrected) code = fs_write_file(fs, path_of(directory, "manifest").text, buf_slice(&bytes), NULL);
    if (!code && is_sole && !slice_equal(buf_slice(&bytes), buf_slice(&copy)))
        manifest_copy_write(fs, directory, buf_slice(&bytes));
    buf_close(&bytes);
    buf_close(&copy);
    return is_corrected && !code;
}

static bool is_short(struct fs *fs, const char *path, uint64_t wanted)
{
    struct file *file;
    uint64_t size = 0;
    int code = fs->open(fs, path, FS_READ_ONLY, &file, NULL);
    if (code) return code == ERR_NOT_FOUND;
    code = fs->size(file, &size, NULL);
    fs->close(file);
    return !code && size < wanted;
}

static bool has_deletion_flag(struct fs *fs, const char *index_path, uint64_t number)
{
    struct file *file;
    struct run_head head = {0};
    size_t got = 0;
    if (fs->open(fs, index_path, FS_READ_ONLY, &file, NULL)) return false;
    fs->pread(file, &head, sizeof head, 0, &got, NULL);
    fs->close(file);
    return head.flags == RUN_RETIRED && run_head_is_intact(&head, number);
}

void manifest_find_short_files(struct fs *fs, const char *directory, const struct manifest *m,
                               void (*found)(void *arg, const char *path, uint64_t size), void *arg)
{
    struct store view = {.prefix = ""};
    char path[STORE_PATH_MAX];
    char index_path[RUN_PATH_MAX];
    mapped_fs_init(&view.mapped, fs);
    fs = &view.mapped.fs;
    snprintf(view.directory, sizeof view.directory, "%s", directory);
    for (uint32_t i = 0; i < m->segment_count; i++) {
        struct manifest_segment s = manifest_segment(m, i);
        segment_path(&view, &(struct segment){.key = (uint64_t)m->lineage << 32 | s.id, .id = s.id}, path);
        if (is_short(fs, path, s.size)) found(arg, path, s.size);
    }
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct manifest_run run = manifest_run(m, i);
        run_paths(&view, run.number, path, index_path);
        if (is_short(fs, path, run.size) && !has_deletion_flag(fs, index_path, run.number)) found(arg, path, run.size);
    }
}

void manifest_find_wrong_segments(struct fs *fs, const char *directory, const struct manifest *m,
                                  void (*found)(void *arg, const char *path), void *arg)
{
    struct store view = {.prefix = ""};
    char path[STORE_PATH_MAX];
    mapped_fs_init(&view.mapped, fs);
    fs = &view.mapped.fs;
    snprintf(view.directory, sizeof view.directory, "%s", directory);
    for (uint32_t i = 0; i < m->segment_count; i++) {
        struct manifest_segment s = manifest_segment(m, i);
        struct file *file;
        segment_path(&view, &(struct segment){.key = (uint64_t)m->lineage << 32 | s.id, .id = s.id}, path);
        if (fs->open(fs, path, FS_READ_ONLY, &file, NULL)) continue;
        int code = segment_check_stamp(fs, file, path, s, NULL);
        fs->close(file);
        if (code) found(arg, path);
    }
}
