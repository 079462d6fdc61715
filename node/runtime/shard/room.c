/* Room that is kept for the day when the disk is full: a file of nothing, data_dir/reserve. It goes when a checkpoint, the log or
 * the start of the node finds no room, so that consumers can go on and make some; it is made again when there is plenty. */
#include <stdio.h>

#include "node/runtime/engine/disk_room.h"
#include "node/runtime/shard/shard_internal.h"

static void path_of(const struct node_settings *settings, char *path, size_t size)
{
    snprintf(path, size, "%s/reserve", settings->data_dir);
}

void room_release(const struct node_settings *settings)
{
    char path[512];
    path_of(settings, path, sizeof path);
    fs_posix()->unlink(fs_posix(), path, NULL); /* usually it is not there */
}

static void run(struct job *job)
{
    struct reserve *r = (struct reserve *)job;
    struct fs *fs = fs_posix();
    struct file *file;
    char path[512];
    path_of(r->settings, path, sizeof path);
    r->code = fs->open(fs, path, FS_CREATE, &file, NULL);
    if (r->code) return;
    r->code = fs->allocate(file, r->bytes, NULL);
    fs->close(file);
    if (r->code) fs->unlink(fs, path, NULL);
}

static void done(struct job *job)
{
    struct reserve *r = (struct reserve *)job;
    r->making = false;
    r->held = r->code == 0;
}

void room_look(struct shard *s, const struct disk_room *room)
{
    struct reserve *r = &s->reserve;
    uint64_t bytes;
    if (r->making || s->phase != SHARD_RUNNING) return;
    switch (disk_room_reserve(room, r->held ? r->bytes : 0, &bytes)) {
    case RESERVE_STAYS:
        return;
    case RESERVE_GOES:
        room_release(s->settings);
        r->held = false;
        return;
    case RESERVE_IS_MADE:
        *r = (struct reserve){.job = {.run = run, .done = done}, .settings = s->settings, .bytes = bytes, .making = true};
        executor_submit(s->store_executor, &r->job);
    }
}
