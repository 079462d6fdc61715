/* The files that concern a node's free space: the reserve (replication/sys/fs_reserve.h), with the size that disk_room.h asks for,
 * and the marker of an alarm that a backlog has raised. They are changed away from the loop. */
#include <limits.h>
#include <stdio.h>

#include "node/runtime/engine/disk_room.h"
#include "node/runtime/shard/shard_internal.h"

static void marker_path(const char *data_dir, char path[static PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/backlog", data_dir);
}

/* The marker is empty, so that it fits on a full disk. Without it, a node that restarts would step aside. */
static void run(struct job *job)
{
    struct reserve *r = (struct reserve *)job;
    struct fs *fs = fs_posix();
    struct file *marker;
    char path[PATH_MAX];
    if (r->has_new_size) fs_reserve_resize(r->file, r->bytes);
    marker_path(r->data_dir, path);
    if (!r->has_backlog_marker) fs->unlink(fs, path, NULL);
    else if (!fs->open(fs, path, FS_CREATE, &marker, NULL)) fs->close(marker);
}

static void done(struct job *job)
{
    ((struct reserve *)job)->resizing = false;
}

void room_open(struct shard *s)
{
    char path[PATH_MAX];
    marker_path(s->settings->data_dir, path);
    s->disk_ceiling = UINT64_MAX;
    s->reserve.has_backlog_marker = s->id == 0 && fs_exists(fs_posix(), path);
    /* All data that the node has then counts as the cause of an alarm. */
    if (s->reserve.has_backlog_marker) s->disk_baseline = (struct disk_baseline){.beyond_bytes = 1, .is_known = true};
}

void room_look(struct shard *s, const struct disk_room *room)
{
    struct fs_reserve *file = node_disk_reserve(s->node);
    uint64_t held = fs_reserve_bytes(file), bytes = disk_room_reserve(room, held);
    bool is_backlog = node_limit_any(s->node, NODE_LIMIT_DISK_WATCHED) && disk_room_judge(room).is_backlog;
    if (s->reserve.resizing || s->phase != SHARD_RUNNING || (bytes == held && is_backlog == s->reserve.has_backlog_marker)) return;
    s->reserve = (struct reserve){.job = {.run = run, .done = done},
                                  .file = file,
                                  .bytes = bytes,
                                  .data_dir = s->settings->data_dir,
                                  .resizing = true,
                                  .has_new_size = bytes != held,
                                  .has_backlog_marker = is_backlog};
    executor_submit(s->store_executor, &s->reserve.job);
}
