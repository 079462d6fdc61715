/* Room on the disk: the next file is made before it is needed, and a flush that finds none is not lost but waits.
 *
 * To make a file takes tens of milliseconds where new blocks are cleared (in memory, and on disks that cannot mark them as
 * empty). So it grows in steps, with flushes between them. */
#include "replication/log/room.h"
#include "replication/log/log_internal.h"

enum { AHEAD_STEP_BYTES = 1 << 20 }; /* a third of a millisecond in memory */

static void give_up(struct ahead *a)
{
    char path[LOG_PATH_SIZE];
    struct fs *fs = a->log->params.fs;
    file_path(a->log, a->sequence, true, path, sizeof path);
    if (a->file) fs->close(a->file);
    a->file = NULL;
    fs->unlink(fs, path, NULL); /* left behind, it is free after the next recovery */
}

/* One step: flushes wait for no more than that, as they have the same thread. */
static void run(struct job *job)
{
    struct ahead *a = (struct ahead *)job;
    struct fs *fs = a->log->params.fs;
    uint64_t left = a->log->params.file_size - a->size;
    char path[LOG_PATH_SIZE];
    file_path(a->log, a->sequence, true, path, sizeof path);
    if (!a->file) a->code = fs->open(fs, path, FS_CREATE, &a->file, NULL);
    if (a->code) return;
    a->size += left < AHEAD_STEP_BYTES ? left : AHEAD_STEP_BYTES;
    a->code = fs->allocate(a->file, a->size, NULL);
    if (a->code) {
        give_up(a);
    } else if (a->size == a->log->params.file_size) {
        fs->close(a->file);
        a->file = NULL;
    }
}

static void done(struct job *job)
{
    struct ahead *a = (struct ahead *)job;
    struct log *l = a->log;
    if (a->file) {
        executor_submit(l->params.executor, &a->job);
        return;
    }
    a->running = false;
    if (!a->code) file_keep_free(l, a->sequence);
}

/* Returns whether the log has at most its small first file, and has used less than half of it. */
static bool is_nearly_empty(const struct log *l)
{
    if (l->file_count != 1) return !l->file_count;
    const struct log_file *f = l->files[0];
    return f->size < l->params.file_size && f->data_start + 2 * (f->end_lsn - f->first_lsn) < f->size;
}

void room_ahead(struct log *l)
{
    if (l->avoids_allocation || is_nearly_empty(l)) return;
    if (!l->params.reserve || l->free_count || l->last_recycling || l->ahead.running || l->broken) return;
    l->ahead =
        (struct ahead){.job = {.run = run, .done = done}, .log = l, .sequence = l->next_sequence++, .running = true};
    executor_submit(l->params.executor, &l->ahead.job);
}

void room_wait(struct log *l, struct flush *f)
{
    bool first = !l->stuck;
    l->waiting = f;
    l->stuck = true;
    if (first && l->params.no_room) l->params.no_room(l->params.arg, &f->err);
}

void log_retry(struct log *l)
{
    struct flush *f = l->waiting;
    l->waiting = NULL;
    if (f) flush_submit(f);
    else if (!l->writing) room_ahead(l);
}

bool log_waits_for_room(const struct log *l)
{
    return l->stuck;
}

void log_tighten(struct log *l, bool tight)
{
    l->tight = tight;
    while (tight && l->free_count > 1) file_remove_free(l);
}

void log_avoid_allocation(struct log *l, bool avoids)
{
    l->avoids_allocation = avoids;
}

bool log_needs_space_of(const struct log *l, uint32_t group)
{
    const struct trail_entry *first = trail_at(&l->trails[group], l->trails[group].state.first_index);
    return l->avoids_allocation && first && first->lsn < l->files[l->file_count - 1]->first_lsn;
}

bool log_needs_space_of_entry(const struct log *l, uint32_t group, uint64_t index)
{
    const struct trail_entry *e = trail_at(&l->trails[group], index);
    return l->avoids_allocation && e && l->file_count > 2 && e->lsn < l->files[l->file_count - 2]->first_lsn;
}

uint32_t log_group_count(const struct log *l)
{
    return l->params.group_count;
}

uint64_t log_unsaved_bytes(const struct log *l)
{
    return l->unsaved_bytes;
}

uint64_t log_unwritten_bytes(const struct log *l)
{
    return l->next_lsn - l->durable;
}

uint64_t log_entry_count(const struct log *l)
{
    uint64_t count = 0;
    for (uint32_t g = 0; g < l->params.group_count; g++)
        count += l->trails[g].state.last_index + 1 - l->trails[g].state.first_index;
    return count;
}
