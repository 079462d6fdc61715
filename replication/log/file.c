/* The log's files: named, begun, recycled, dropped. */
#include <stdio.h>

#include "base/u64.h"
#include "replication/log/log_internal.h"

enum { FIRST_FILE_PART = 32 }; /* of file_size; a node without traffic never gets beyond its first file */

void file_path(const struct log *l, uint64_t sequence, bool is_free, char *path, size_t size)
{
    snprintf(path, size, "%s/%016llx.%s", l->directory, (unsigned long long)sequence, is_free ? "free" : "wal");
}

/* le32 version | le64 sequence | le64 where the file before ends | le32 groups | per group le64 term, vote, snapshot
 * index, term, first index | per group le64 last index */
void file_header_payload(const struct log *l, struct buf *b, uint64_t sequence, uint64_t previous_end)
{
    buf_put_le32(b, FILE_VERSION);
    buf_put_le64(b, sequence);
    buf_put_le64(b, previous_end);
    buf_put_le32(b, l->params.group_count);
    for (uint32_t g = 0; g < l->params.group_count; g++) {
        const struct log_group_state *s = &l->trails[g].state;
        buf_put_le64(b, s->term);
        buf_put_le64(b, s->voted_for);
        buf_put_le64(b, s->snapshot_index);
        buf_put_le64(b, s->snapshot_term);
        buf_put_le64(b, s->first_index);
    }
    for (uint32_t g = 0; g < l->params.group_count; g++) buf_put_le64(b, l->trails[g].state.last_index);
}

uint64_t file_data_start(uint32_t header_payload)
{
    return (record_span(header_payload) + FILE_HEADER_ALIGN - 1) & ~(uint64_t)(FILE_HEADER_ALIGN - 1);
}

struct log_file *file_begin(struct log *l, uint64_t needed, struct record *header)
{
    struct log_file *before = l->file_count ? l->files[l->file_count - 1] : NULL;
    struct log_file *f = mem_zalloc(sizeof *f);
    *header = (struct record){.kind = RECORD_HEADER, .lsn = l->next_lsn};
    f->sequence = l->next_sequence++;
    f->first_lsn = f->end_lsn = l->next_lsn;
    file_header_payload(l, &header->payload, f->sequence, before ? before->end_lsn : f->first_lsn);
    header->size = (uint32_t)header->payload.size;
    f->data_start = file_data_start(header->size);
    f->size = l->params.file_size;
    f->grows = l->avoids_allocation;
    bool is_small = !before && l->params.reserve;
    if (is_small) needed = u64_max(needed, f->size / FIRST_FILE_PART);
    f->recyclable = !is_small && f->data_start + needed <= f->size;
    if (!f->recyclable) f->size = f->data_start + needed;
    else if (l->free_count) f->recycled = l->free_files[--l->free_count];
    f->is_makeshift = f->grows && !f->recycled;
    if (l->free_least > l->free_count) l->free_least = l->free_count;
    l->files = mem_grow(l->files, &l->file_capacity, l->file_count + 1, sizeof(struct log_file *));
    l->files[l->file_count++] = f;
    l->total_bytes += f->size;
    return f;
}

/* A recycled file keeps its extents: the sync of a write into it need not journal an allocation. Its name is durable
 * before its bytes change, so no crash leaves new bytes under the old name. */
int file_open_for_write(struct log *l, struct log_file *f, struct err *err)
{
    struct fs *fs = l->params.fs;
    char path[LOG_PATH_SIZE], kept[LOG_PATH_SIZE];
    file_path(l, f->sequence, false, path, sizeof path);
    file_path(l, f->recycled, true, kept, sizeof kept);
    if (f->recycled) fs->rename(fs, kept, path, NULL); /* if somebody removed it, a new file does as well */
    int code = f->file ? 0 : fs->open(fs, path, FS_CREATE, &f->file, err); /* open: it found no room before */
    uint64_t size = 0;
    if (!code) code = fs->size(f->file, &size, err);
    if (size >= f->size) f->grows = false;
    if (!code && size < f->size && !f->grows) {
        code = fs->allocate(f->file, f->size, err);
        f->grows = code == ERR_NO_SPACE && l->params.reserve; /* A few bytes are enough to record acks and purges. */
        if (f->grows) code = 0;
    }
    if (!code && size > f->size) code = fs->truncate(f->file, f->size, err);
    if (!code) code = fs->sync_dir(fs, l->directory, err);
    return code;
}

/* Files go in bursts, as checkpoints of several groups end together. If few of a burst were kept, most of the next
 * one's would be made anew, and a sync into new blocks takes longer than one into blocks that were written before. */
static bool wants_free(const struct log *l)
{
    if (l->tight) return !l->free_count;
    return l->free_count < LOG_FREE_FILES_MIN || (l->free_count + 1) * l->params.file_size <= l->params.free_size;
}

void file_keep_free(struct log *l, uint64_t sequence)
{
    l->free_files = mem_grow(l->free_files, &l->free_capacity, l->free_count + 1, sizeof *l->free_files);
    l->free_files[l->free_count++] = sequence;
}

void file_remove_free(struct log *l)
{
    char path[LOG_PATH_SIZE];
    struct err err;
    file_path(l, l->free_files[--l->free_count], true, path, sizeof path);
    l->params.fs->unlink(l->params.fs, path, &err); /* left behind, it is free after the next recovery */
}

struct removal {
    struct job job;
    struct log *log;
    char path[LOG_PATH_SIZE];
};

static void run_removal(struct job *job)
{
    struct removal *r = (struct removal *)job;
    fs_unlink_bulk(r->log->params.fs, r->path, NULL); /* left behind, it is free after the next recovery */
}

static void on_removed(struct job *job)
{
    struct removal *r = (struct removal *)job;
    r->log->removals--;
    mem_free(r);
}

static void remove_soon(struct log *l, const char *path)
{
    if (!l->params.remover || l->tight) {
        l->params.fs->unlink(l->params.fs, path, NULL);
        return;
    }
    struct removal *r = mem_alloc(sizeof *r);
    *r = (struct removal){.job = {.run = run_removal, .done = on_removed}, .log = l};
    snprintf(r->path, sizeof r->path, "%s", path);
    l->removals++;
    executor_submit(l->params.remover, &r->job);
}

/* As file_remove_free(), but away from the loop. Room that is short does not wait behind a checkpoint, which may need it. */
static void remove_free_soon(struct log *l)
{
    char path[LOG_PATH_SIZE];
    file_path(l, l->free_files[--l->free_count], true, path, sizeof path);
    remove_soon(l, path);
}

void log_shrink(struct log *l)
{
    if (l->free_least > LOG_FREE_FILES_MIN) remove_free_soon(l);
    l->free_least = l->free_count;
    for (unsigned i = 0; i < 2 && !l->writing && !l->waiting; i++) buf_close(&l->flushes[i].bytes);
}

/* Gives a file that is no longer needed the name of a free one. A lent file replaces its marker instead, so that no crash
 * leaves it free for recycling. */
struct recycling {
    struct job job;
    struct log *log;
    struct recycling *next;
    uint64_t sequence;
    bool recyclable, is_lent, renamed;
    char kept[LOG_PATH_SIZE];
};

static void run_recycling(struct job *job)
{
    struct recycling *r = (struct recycling *)job;
    struct fs *fs = r->log->params.fs;
    char path[LOG_PATH_SIZE];
    file_path(r->log, r->sequence, false, path, sizeof path);
    if (r->is_lent) lend_marker_path(r->log->directory, r->sequence, r->kept);
    else file_path(r->log, r->sequence, true, r->kept, sizeof r->kept);
    r->renamed = !fs->rename(fs, path, r->kept, NULL);
    if (!r->renamed) fs->unlink(fs, path, NULL); /* left behind, it is dropped by the next recovery */
}

static void on_recycled(struct job *job)
{
    struct recycling *r = (struct recycling *)job;
    struct log *l = r->log;
    bool wanted = r->recyclable && wants_free(l);
    if (r->next) executor_submit(l->params.executor, &r->next->job);
    else l->last_recycling = NULL;
    if (r->renamed && !r->is_lent && wanted) file_keep_free(l, r->sequence);
    else if (r->renamed) remove_soon(l, r->kept);
    mem_free(r);
}

/* A rename waits for the file system's journal, so it runs on the writer's thread. That keeps the files' order too. The renames
 * go there one at a time, so that a flush does not wait for all files that a slow checkpoint has released. */
static void recycle_or_remove(struct log *l, const struct log_file *f)
{
    struct recycling *r = mem_alloc(sizeof *r);
    *r = (struct recycling){
        .job = {.run = run_recycling, .done = on_recycled}, .log = l, .sequence = f->sequence, .recyclable = f->recyclable};
    r->is_lent = f->is_lent;
    if (l->params.remover) {
        if (l->last_recycling) l->last_recycling->next = r;
        else executor_submit(l->params.executor, &r->job);
        l->last_recycling = r;
        return;
    }
    run_recycling(&r->job);
    on_recycled(&r->job);
}

/* A file may go when nothing in it is needed, when the record that says so is durable, and when the next file's header
 * is, which has the votes. The writer is done with it then. */
static bool is_unneeded(const struct log *l, const struct log_file *f, const struct log_file *next)
{
    return !f->live && !f->pins && l->durable >= f->released && (next->ended || l->durable > next->first_lsn);
}

void files_drop(struct log *l)
{
    size_t gone = 0;
    while (gone + 1 < l->file_count && is_unneeded(l, l->files[gone], l->files[gone + 1])) {
        struct log_file *f = l->files[gone++];
        l->params.fs->close(f->file);
        recycle_or_remove(l, f);
        l->total_bytes -= f->size;
        mem_free(f);
    }
    if (!gone) return;
    l->file_count -= gone;
    memmove(l->files, l->files + gone, l->file_count * sizeof *l->files);
}
