#include "node/runtime/engine/token_file.h"

#include <stdio.h>

#include "base/mem.h"

int token_file_load(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint8_t *bytes = NULL;
    size_t size = 0;
    snprintf(path, sizeof path, "%s/tokens", data_dir);
    int code = fs_read_settled(fs, path, &bytes, &size, err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    if (!tokens_load(t, slice_of(bytes, size)))
        code = (int)err_set(err, ERR_CORRUPT,
                            "%s is damaged, so this node cannot prove that its data is current; see "
                            "docs/reference/nodes.md",
                            path);
    mem_free(bytes);
    return code;
}

int token_file_write(struct fs *fs, const char *data_dir, struct slice bytes, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    snprintf(path, sizeof path, "%s/tokens", data_dir);
    return fs_write_file(fs, path, bytes, err);
}

int token_file_save(struct tokens *t, struct fs *fs, const char *data_dir, struct err *err)
{
    struct buf bytes = {0};
    if (!tokens_begin_save(t, &bytes)) return 0;
    int code = token_file_write(fs, data_dir, buf_slice(&bytes), err);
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
