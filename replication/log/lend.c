#include "replication/log/lend.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"
#include "replication/log/log_internal.h"
#include "replication/log/scrub.h"

uint64_t log_payload_position(const struct log *log, uint32_t group, uint64_t index)
{
    const struct trail_entry *entry = trail_at(&log->trails[group], index);
    return entry ? entry->lsn + RECORD_HEADER_SIZE : 0;
}

bool log_lend(struct log *log, uint64_t position, struct log_place *place)
{
    struct log_file *file = file_of_lsn(log, position);
    if (!file || file->is_damaged || file->size > UINT32_MAX) return false;
    if (file->is_makeshift || log->tight || log->avoids_allocation) return false;
    CHECK(position < file->end_lsn);
    file->is_lent = true;
    *place = (struct log_place){file->sequence, (uint32_t)(file->data_start + (position - file->first_lsn)),
                                (uint32_t)file->size};
    return true;
}

uint64_t log_file_size(const struct log *log)
{
    return log->params.file_size;
}

const char *log_directory(const struct log *log)
{
    return log->directory;
}

void lend_marker_path(const char *directory, uint64_t sequence, char path[static LOG_PATH_SIZE])
{
    snprintf(path, LOG_PATH_SIZE, "%s/%016" PRIx64 ".lent", directory, sequence);
}

int log_link_file(struct fs *fs, const char *directory, uint64_t sequence, const char *to, struct err *err)
{
    char path[LOG_PATH_SIZE];
    struct file *marker;
    lend_marker_path(directory, sequence, path);
    int code = fs->open(fs, path, FS_CREATE, &marker, err);
    if (code) return code;
    fs->close(marker);
    code = fs->sync_dir(fs, directory, err);
    snprintf(path, sizeof path, "%s/%016" PRIx64 ".wal", directory, sequence);
    return code ? code : fs->link(fs, path, to, err);
}

void lend_recover(struct log *log, struct slice markers)
{
    for (struct reader r = reader_of(markers); reader_left(&r);) {
        uint64_t sequence = reader_le64(&r);
        for (size_t i = 0; i < log->file_count; i++) log->files[i]->is_lent |= log->files[i]->sequence == sequence;
        if (log_holds_file(log, sequence)) continue;
        char path[LOG_PATH_SIZE];
        lend_marker_path(log->directory, sequence, path);
        log->params.fs->unlink(log->params.fs, path, NULL);
    }
}
