/* Gives the node's disk reserve (replication/sys/fs_reserve.h) the size that disk_room.h asks for, away from the loop. */
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/shard/shard_internal.h"

static void run(struct job *job)
{
    struct reserve *r = (struct reserve *)job;
    fs_reserve_resize(r->file, r->bytes);
}

static void done(struct job *job)
{
    ((struct reserve *)job)->resizing = false;
}

void room_look(struct shard *s, const struct disk_room *room)
{
    struct fs_reserve *file = node_disk_reserve(s->node);
    uint64_t held = fs_reserve_bytes(file), bytes = disk_room_reserve(room, held);
    if (s->reserve.resizing || s->phase != SHARD_RUNNING || bytes == held) return;
    s->reserve = (struct reserve){.job = {.run = run, .done = done}, .file = file, .bytes = bytes, .resizing = true};
    executor_submit(s->store_executor, &s->reserve.job);
}
