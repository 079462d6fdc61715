#include "node/runtime/shard/spill_files.h"

#include "base/u64.h"
#include "node/queue/port/unread_files.h"
#include "node/runtime/engine/disk_room.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/shard_internal.h"

struct spill_files {
    struct executor starter; /* It starts the thread with the first job. */
    struct executor *thread;
    struct shard *shard;
    struct unread_files *unread;
    uint64_t alarm_since_ms; /* on shard 0; 0: The files keep no alarm on. */
};

static void submit(struct executor *starter, struct job *job)
{
    struct spill_files *files = (struct spill_files *)starter;
    if (!files->thread) files->thread = executor_uv_open(&files->shard->loop, "spill");
    executor_submit(files->thread, job);
}

struct temporary_space spill_files_space(struct node *n)
{
    struct unread_totals *totals = client_budgets_unread(node_client_budgets(n));
    return (struct temporary_space){fs_posix(), node_settings(n)->data_dir, totals};
}

struct spill_files *spill_files_open(struct shard *s)
{
    struct spill_files *files = mem_alloc(sizeof *files);
    *files = (struct spill_files){.starter = {submit}, .shard = s};
    files->unread =
        unread_files_open(&(struct unread_files_params){shard_broker(s), &files->starter, spill_files_space(s->node)});
    return files;
}

void spill_files_close(struct spill_files *files)
{
    if (!files) return;
    unread_files_close(files->unread);
    if (files->thread) executor_uv_close(files->thread);
    mem_free(files);
}

void spill_files_second(struct shard *s)
{
    if (s->spill_files) unread_files_tick(s->spill_files->unread);
}

void spill_files_note_disk(struct shard *s, const struct disk_room *room)
{
    struct unread_totals *totals = client_budgets_unread(node_client_budgets(s->node));
    struct disk_room_answer now = disk_room_judge(room);
    struct disk_room without = *room;
    without.free_bytes += atomic_load(&totals->bytes);
    uint64_t spare_bytes = without.free_bytes - u64_min(without.free_bytes, room->limit + room->unsaved_bytes);
    atomic_store(&totals->spare_bytes, now.near ? 0 : spare_bytes);
    struct spill_files *files = s->spill_files;
    if (!files) return;
    if (!now.low || disk_room_judge(&without).low) files->alarm_since_ms = 0;
    else if (!files->alarm_since_ms) files->alarm_since_ms = shard_now_ms(s);
    atomic_store(&totals->alarm_ms, files->alarm_since_ms ? shard_now_ms(s) - files->alarm_since_ms : 0);
}
