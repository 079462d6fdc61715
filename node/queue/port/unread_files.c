#include "node/queue/port/unread_files.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>

#include "base/u64.h"
#include "node/queue/client/output_spill.h"
#include "node/queue/client/protocol.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/read_budget.h"

enum {
    COMPARED_BYTES = 256 << 10,
    WARNING_MS = 60000,
    CONNECTION_FORCED = 320,
};

struct unread_files {
    struct output_spill spill;
    struct unread_files_params params; /* The broker is NULL once it is closed. */
    struct map_u64 by_key;
    uint16_t shard;
    uint64_t count, last_number;
    uint64_t warning_ms;     /* the earliest time of the next one */
    uint64_t alarm_since_ms; /* 0: The files keep no alarm on. */
};

struct output_file {
    struct job removal;
    struct unread_files *files;
    uint64_t number, key;
    size_t size, references;
    bool is_written;
    uint32_t checksums[];
};

struct write_job {
    struct job job;
    struct output_pool *pool;
    struct slice bytes;
    struct output_file *file;
    struct output_file *similar; /* It may have the same bytes, or be NULL. */
    struct output_file *result;  /* one of the two, or NULL */
    struct err err;
};

/* --- on either thread --- */

static const char *path_of(const struct output_file *f, char path[static PATH_MAX])
{
    snprintf(path, PATH_MAX, "%s/" UNREAD_FILE_PREFIX "%u-%" PRIu64 ".tmp", f->files->params.space.directory,
             f->files->shard, f->number);
    return path;
}

static int read_blocks(const struct output_file *f, size_t offset, uint8_t *data, size_t size, struct err *err)
{
    char path[PATH_MAX];
    CHECK(offset + size <= f->size);
    return temporary_file_read(&f->files->params.space, path_of(f, path), f->checksums, offset, data, size, err);
}

static void run_removal(struct job *job)
{
    const struct output_file *f = (struct output_file *)job;
    char path[PATH_MAX];
    if (f->is_written) temporary_file_delete(&f->files->params.space, path_of(f, path), f->size);
    temporary_space_release(&f->files->params.space, f->size);
}

/* --- on the executor's thread --- */

static bool has_bytes(const struct output_file *f, struct slice bytes)
{
    uint8_t *part = mem_alloc(COMPARED_BYTES);
    bool is_equal = f->size == bytes.size;
    for (size_t at = 0; at < bytes.size && is_equal; at += COMPARED_BYTES) {
        size_t size = u64_min(bytes.size - at, COMPARED_BYTES);
        is_equal = !read_blocks(f, at, part, size, NULL) && !memcmp(part, bytes.data + at, size);
    }
    mem_free(part);
    return is_equal;
}

/* Without the sync, a failed write would go unnoticed until the body had left the memory. */
static bool fill(struct output_file *f, struct slice bytes, struct err *err)
{
    char path[PATH_MAX];
    f->is_written = !temporary_file_write(&f->files->params.space, path_of(f, path), bytes, true, f->checksums, err);
    return f->is_written;
}

static void run_write(struct job *job)
{
    struct write_job *w = (struct write_job *)job;
    if (w->similar && has_bytes(w->similar, w->bytes)) w->result = w->similar;
    else if (fill(w->file, w->bytes, &w->err)) w->result = w->file;
}

/* --- on the shard's thread --- */

static void free_if_unused(struct unread_files *files)
{
    if (files->count || files->params.broker) return;
    map_u64_close(&files->by_key);
    mem_free(files);
}

static void on_removed(struct job *job)
{
    struct unread_files *files = ((struct output_file *)job)->files;
    mem_free(job);
    files->count--;
    free_if_unused(files);
}

static void release_file(struct output_file *f)
{
    struct unread_files *files = f->files;
    if (--f->references) return;
    if (map_u64_get(&files->by_key, f->key) == f) map_u64_remove(&files->by_key, f->key);
    if (files->params.broker) {
        executor_submit(files->params.executor, &f->removal);
    } else {
        run_removal(&f->removal);
        on_removed(&f->removal);
    }
}

static void warn(struct unread_files *files, const char *error)
{
    struct broker *b = files->params.broker;
    if (!b || b->now_ms < files->warning_ms) return;
    files->warning_ms = b->now_ms + WARNING_MS;
    broker_note(b, 1,
                "node spill_failed error=\"%s\" action=\"large deliveries wait for clients that do not read; close "
                "these clients, or free disk space\"",
                error);
}

static void on_written(struct job *job)
{
    struct write_job *w = (struct write_job *)job;
    struct unread_files *files = w->file->files;
    if (files->params.broker) disk_credit_settle_local(files->params.broker, w->bytes.size);
    if (w->result) {
        w->result->references++;
        map_u64_set(&files->by_key, w->result->key, w->result);
    } else {
        warn(files, w->err.text);
    }
    output_pool_spilled(w->pool, w->result);
    if (w->similar) release_file(w->similar);
    release_file(w->file);
    mem_free(w);
}

static bool reserve(struct unread_files *files, uint64_t bytes)
{
    if (!files->params.broker || !temporary_space_reserve(&files->params.space, bytes)) return false;
    if (disk_credit_charge_local(files->params.broker, bytes)) return true;
    temporary_space_release(&files->params.space, bytes);
    return false;
}

static bool write_file(struct output_spill *spill, struct output_pool *pool, struct slice bytes, uint64_t key)
{
    struct unread_files *files = (struct unread_files *)spill;
    if (!reserve(files, bytes.size)) {
        warn(files, "too little free disk space");
        return false;
    }
    struct output_file *f = mem_alloc(sizeof *f + temporary_file_checksum_count(bytes.size) * sizeof f->checksums[0]);
    *f = (struct output_file){{run_removal, on_removed}, files, ++files->last_number, key, bytes.size, .references = 1};
    files->count++;
    struct write_job *w = mem_alloc(sizeof *w);
    *w = (struct write_job){{run_write, on_written}, pool, bytes, f, map_u64_get(&files->by_key, key)};
    if (w->similar) w->similar->references++;
    executor_submit(files->params.executor, &w->job);
    return true;
}

static const uint8_t *read_file(const struct output_file *f, size_t offset, size_t size, uint8_t **buffer)
{
    size_t from = offset - offset % TEMPORARY_CHECKED_BYTES;
    size_t to = u64_min(temporary_file_checksum_count(offset + size) * TEMPORARY_CHECKED_BYTES, f->size);
    struct broker *b = f->files->params.broker;
    struct err err;
    *buffer = mem_alloc(to - from);
    if (!read_blocks(f, from, *buffer, to - from, &err)) return *buffer + (offset - from);
    if (b)
        broker_note(b, 1,
                    "node spill_unreadable error=\"%s\" action=\"the connection that was receiving this message is "
                    "closed; check the disk\"",
                    err.text);
    return NULL;
}

/* No file is created during an alarm, so a client that reads has left its files behind by the deadline. */
void unread_files_tick(struct unread_files *files)
{
    struct broker *b = files->params.broker;
    if (!files->count || !atomic_load(&files->params.space.totals->keeps_alarm)) files->alarm_since_ms = 0;
    else if (!files->alarm_since_ms) files->alarm_since_ms = b->now_ms;
    if (!files->alarm_since_ms || b->now_ms < files->alarm_since_ms + UNREAD_ALARM_MS) return;
    LIST_FOR_SAFE(&b->ports->connections, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, link);
        if (!c->session || !c->session->account.file_holds || session_is_closing(c->session)) continue;
        session_close(c->session, CONNECTION_FORCED,
                      "unread messages of this connection keep the disk alarm on; consume faster, or lower the "
                      "prefetch count",
                      b->now_ms);
        connection_touched(c);
    }
}

void unread_files_delete_old(struct fs *fs, const char *directory)
{
    struct buf names = {0};
    char path[PATH_MAX];
    fs->list(fs, directory, fs_collect_name, &names, NULL);
    for (size_t at = 0; at < names.size;) {
        const char *name = (const char *)names.data + at;
        at += strlen(name) + 1;
        snprintf(path, sizeof path, "%s/%s", directory, name);
        if (!fnmatch(UNREAD_FILE_PREFIX "*-[0-9]*.tmp", name, 0)) fs->unlink(fs, path, NULL);
    }
    buf_close(&names);
}

struct unread_files *unread_files_open(const struct unread_files_params *params)
{
    struct unread_files *files = mem_alloc(sizeof *files);
    *files =
        (struct unread_files){{write_file, read_file, release_file}, *params, .shard = params->broker->params.shard};
    read_budget_pool(params->broker)->spill = &files->spill;
    return files;
}

void unread_files_close(struct unread_files *files)
{
    files->params.broker = NULL;
    free_if_unused(files);
}
