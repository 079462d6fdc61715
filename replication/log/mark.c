/* The log's mark: an empty file whose name says how far the log was durable when its newest file was begun, and how large
 * that file is. Without it, a log that has lost its newest file looks like one that never went further.
 *
 * The mark moves before the first flush into a file is reported as durable, so it covers every file that holds something
 * which another node has heard of. It moves by rename, which works on a full disk. */
#include <inttypes.h>
#include <stdio.h>

#include "replication/log/log_internal.h"

static void mark_path(const struct log *l, struct log_mark mark, char path[static LOG_PATH_SIZE])
{
    snprintf(path, LOG_PATH_SIZE, "%s/synced-%016" PRIx64 "-%" PRIu64, l->directory, mark.position, mark.file_size);
}

void mark_take_name(struct log *l, const char *name)
{
    struct log_mark mark;
    int end = 0;
    // NOLINTNEXTLINE(cert-err34-c): a name that is not ours does not match to its end
    if (sscanf(name, "synced-%16" SCNx64 "-%" SCNu64 "%n", &mark.position, &mark.file_size, &end) != 2) return;
    if (!name[end] && mark.position > l->mark.position) l->mark = mark;
}

static int create(struct fs *fs, const char *path, struct err *err)
{
    struct file *file;
    int code = fs->open(fs, path, FS_CREATE, &file, err);
    if (!code) fs->close(file);
    return code;
}

int mark_move(struct log *l, struct log_mark to, struct err *err)
{
    struct fs *fs = l->params.fs;
    char from_path[LOG_PATH_SIZE], to_path[LOG_PATH_SIZE];
    mark_path(l, l->mark, from_path);
    mark_path(l, to, to_path);
    int code = l->mark.position ? fs->rename(fs, from_path, to_path, err) : ERR_NOT_FOUND;
    if (code == ERR_NOT_FOUND) code = create(fs, to_path, err);
    if (code == ERR_NO_SPACE) return 0; /* The old mark is still true, and consumers must be able to go on. */
    if (code) return code;
    l->mark = to;
    return fs->sync_dir(fs, l->directory, err);
}

bool mark_is_reached(const struct log *l, uint64_t end_lsn)
{
    if (end_lsn < l->mark.position) return false;
    const struct log_file *last = l->file_count ? l->files[l->file_count - 1] : NULL;
    return !last || last->first_lsn >= l->mark.position || last->size >= l->mark.file_size;
}
