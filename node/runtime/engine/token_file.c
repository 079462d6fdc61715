#include "node/runtime/engine/token_file.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/reader.h"

static int load_service(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err);
static int save_service(struct fs *fs, const char *data_dir, uint64_t members);
static void clear_service(struct fs *fs, const char *data_dir);

int token_file_load(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint8_t *bytes = NULL;
    size_t size = 0;
    snprintf(path, sizeof path, "%s/tokens", data_dir);
    int code = fs_read_settled(fs, path, &bytes, &size, err);
    if (code) return code == ERR_NOT_FOUND ? load_service(t, fs, data_dir, err) : code;
    if (!tokens_load(t, slice_of(bytes, size)))
        code = (int)err_set(err, ERR_CORRUPT,
                            "%s is damaged, so this node cannot prove that its data is current; see "
                            "docs/reference/nodes.md",
                            path);
    mem_free(bytes);
    return code ? code : load_service(t, fs, data_dir, err);
}

int token_file_write(struct tokens *t, struct fs *fs, const char *data_dir, struct slice bytes, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    snprintf(path, sizeof path, "%s/tokens", data_dir);
    int code = fs_write_file(fs, path, bytes, err);
    if (!code) clear_service(fs, data_dir);
    if (code == ERR_NO_SPACE && !save_service(fs, data_dir, tokens_saving_service(t))) tokens_note_saved_service(t);
    return code;
}

int token_file_save(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err)
{
    struct buf bytes = {0};
    if (!tokens_begin_save(t, &bytes)) return 0;
    int code = token_file_write(t, fs, data_dir, buf_slice(&bytes), err);
    tokens_end_save(t, !code);
    buf_close(&bytes);
    return code;
}

int token_file_seal(struct tokens *t, const struct layout_change *data, const struct layout *layout, struct err *err)
{
    uint64_t ends[LAYOUT_SHARDS_MAX] = {0};
    int code = tokens_need_seal(t) ? layout_read_ends(data, layout, ends, err) : 0;
    if (code) return code;
    tokens_seal(t, layout->shards, layout->side, ends);
    return token_file_save(t, data->fs, data->data_dir, err);
}

/* --- the file `tokens.served` --- */

static void service_path(const char *data_dir, char path[static LAYOUT_PATH_MAX])
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/tokens.served", data_dir);
}

/* The caller closes the result. */
static struct buf encode_service(uint64_t members)
{
    struct buf bytes = {0};
    buf_put_le64(&bytes, members);
    buf_put_le64(&bytes, hash_slice(buf_slice(&bytes)));
    return bytes;
}

/* An empty or damaged file stands for all members, which at worst leaves a decision to the operator. */
static int read_service(struct fs *fs, const char *path, uint64_t *members, struct err *err)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    int code = fs_read_file(fs, path, &bytes, &size, err);
    if (code) return code;
    struct reader r = reader_of(slice_of(bytes, size));
    *members = reader_le64(&r);
    uint64_t checksum = reader_le64(&r);
    if (r.failed || reader_left(&r) || checksum != hash_slice(slice_of(bytes, sizeof *members))) *members = UINT64_MAX;
    mem_free(bytes);
    return 0;
}

static int load_service(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint64_t members = 0;
    service_path(data_dir, path);
    int code = read_service(fs, path, &members, err);
    if (!code) tokens_load_service(t, members);
    return code == ERR_NOT_FOUND ? 0 : code;
}

/* Data of version 1.0 lacks the file. Most file systems can still create an empty one, which takes no block. */
static int save_service(struct fs *fs, const char *data_dir, uint64_t members)
{
    char path[LAYOUT_PATH_MAX];
    struct file *file;
    uint64_t size = 0;
    service_path(data_dir, path);
    int code = fs->open(fs, path, members ? FS_CREATE : 0, &file, NULL);
    if (code) return code;
    code = fs->size(file, &size, NULL);
    fs->close(file);
    struct buf bytes = encode_service(members);
    if (!code && size) code = fs_overwrite_file(fs, path, buf_slice(&bytes), NULL);
    buf_close(&bytes);
    return code ? code : fs->sync_dir(fs, *data_dir ? data_dir : "/", NULL);
}

/* The file `tokens` has the record now. After a failure, the next save tries again. */
static void clear_service(struct fs *fs, const char *data_dir)
{
    char path[LAYOUT_PATH_MAX];
    uint64_t members = 0;
    service_path(data_dir, path);
    if (!read_service(fs, path, &members, NULL) && !members) return;
    struct buf bytes = encode_service(0);
    fs_write_file(fs, path, buf_slice(&bytes), NULL);
    buf_close(&bytes);
}
