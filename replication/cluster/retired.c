#include "replication/cluster/retired.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/replicas.h"

enum {
    PATH_SIZE = 2 * LAYOUT_PATH_MAX,
    LOG_FILE_SIZE_MIN = 128 << 10, /* It has space for the header of a log with the most groups. */
};

void retired_path(char path[static LAYOUT_PATH_MAX], const struct retired_params *params)
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/retired/%u-%llu", params->data_dir, params->group,
             (unsigned long long)params->term);
}

static void on_failed(void *arg, const struct err *err)
{
    *(struct err *)arg = *err;
}

static int copy_entries(const struct retired_params *p, const char *target, struct err *err)
{
    char directory[PATH_SIZE];
    struct log_group_state state;
    struct err failure = {0};
    struct err unreadable;
    struct executor executor = inline_executor();
    struct log *copy;
    log_group_state(p->log, p->group, &state);
    if (!state.last_index) return 0; /* An earlier attempt may have completed the copy. */
    snprintf(directory, sizeof directory, "%s/log", target);
    struct log_params params = {.fs = p->fs,
                                .executor = &executor,
                                .directory = directory,
                                .group_count = p->group_count,
                                .file_size = LOG_FILE_SIZE_MIN + log_copy_bytes(p->log, p->group),
                                .cache_size = 1,
                                .failed = on_failed,
                                .no_room = on_failed,
                                .arg = &failure};
    int code = replica_remove_files(p->fs, directory, err);
    if (!code) code = log_open(&copy, &params, err);
    if (code) return code;
    log_avoid_allocation(copy, true);
    log_copy_group(p->log, copy, p->group, &unreadable);
    log_flush(copy);
    log_close(copy);
    if (failure.code) *err = failure;
    return (int)failure.code;
}

static int move_files(const struct retired_params *p, const char *target, struct err *err)
{
    char source[LAYOUT_PATH_MAX];
    struct buf names = {0}; /* zero-terminated, one after the other */
    snprintf(source, sizeof source, "%s/groups/%u", p->data_dir, p->group);
    int code = p->fs->list(p->fs, source, fs_collect_name, &names, err);
    for (size_t at = 0; !code && at < names.size; at += strlen((char *)names.data + at) + 1) {
        char from[PATH_SIZE];
        char to[PATH_SIZE];
        snprintf(from, sizeof from, "%s/%s", source, (char *)names.data + at);
        snprintf(to, sizeof to, "%s/%s", target, (char *)names.data + at);
        code = p->fs->rename(p->fs, from, to, err);
    }
    if (!code) code = p->fs->sync_dir(p->fs, target, err);
    if (!code) code = p->fs->sync_dir(p->fs, source, err);
    bool had_no_directory = code == ERR_NOT_FOUND && !names.size;
    buf_close(&names);
    return had_no_directory ? 0 : code;
}

int retired_keep(const struct retired_params *params, struct err *err)
{
    char target[LAYOUT_PATH_MAX];
    retired_path(target, params);
    int code = fs_make_folders(params->fs, target, err);
    if (!code) code = copy_entries(params, target, err);
    return code ? code : move_files(params, target, err);
}
