/* The writer: gathers a flush and writes it, a large one in parts, syncs once, reports. */
#include <sys/uio.h>

#include "base/check.h"
#include "replication/log/locator.h"
#include "replication/log/log_internal.h"

static uint8_t *put_record(struct buf *b, const struct record *r, uint64_t index, bool has_locator)
{
    uint64_t span = record_span(r->size);
    uint8_t *at = buf_reserve(b, span);
    record_put_header(at, r, index);
    uint8_t *to = at + RECORD_HEADER_SIZE;
    if (r->entry)
        for (uint32_t i = 0; i < r->entry->part_count; i++) {
            struct slice part = part_slice(r->entry->parts[i]);
            if (part.size) memcpy(to, part.data, part.size);
            to += part.size;
        }
    else if (r->payload.size) memcpy(to, r->payload.data, r->payload.size);
    CHECK(to + r->payload.size == at + RECORD_HEADER_SIZE + r->size);
    memset(at + RECORD_HEADER_SIZE + r->size, 0, span - RECORD_HEADER_SIZE - r->size);
    if (has_locator) record_put_locator(at, r->size);
    record_seal(at, r->size);
    b->size += span;
    return at;
}

/* Before a part of a block is written the system reads the rest of it, unless it has the block in memory. Those of a recycled
 * file are often long gone from there, and the confirm would wait for the read. So who begins a block writes all of it. */
static void fill_last_block(struct buf *bytes, const struct log_file *file, uint64_t offset)
{
    uint64_t end = offset + bytes->size, begins = end - end % LOG_BLOCK_SIZE;
    if (begins < offset || begins == end) return;
    size_t rest = (begins + LOG_BLOCK_SIZE < file->size ? begins + LOG_BLOCK_SIZE : file->size) - end;
    memset(buf_reserve(bytes, rest), 0, rest);
    bytes->size += rest;
}

static int write_bytes(struct flush *f, struct log_file *file, uint64_t offset)
{
    if (!f->bytes.size) return 0;
    CHECK(offset + f->bytes.size <= file->size);
    fill_last_block(&f->bytes, file, offset);
    struct iovec part = {f->bytes.data, f->bytes.size};
    int code = f->log->params.fs->pwritev(file->file, &part, 1, offset, &f->err);
    buf_clear(&f->bytes);
    return code;
}

static int sync_file(struct flush *f, struct log_file *file)
{
    f->syncs++;
    return f->log->params.fs->sync(file->file, &f->err);
}

/* Ends the file at hand and opens the next, whose header is `r`. */
static int next_file(struct flush *f, struct log_file **file, size_t *opened, uint64_t *offset, const struct record *r)
{
    int code = *file ? write_bytes(f, *file, *offset) : 0;
    if (!code && *file && *offset) code = sync_file(f, *file);
    *file = f->opened[(*opened)++];
    if (!code) code = file_open_for_write(f->log, *file, &f->err);
    if (code) return code;
    put_record(&f->bytes, r, r->index, true);
    code = write_bytes(f, *file, 0);
    *offset = (*file)->data_start;
    return code;
}

int flush_write(struct flush *f)
{
    struct log_file *file = f->file;
    size_t opened = 0;
    uint64_t offset = 0;
    bool first = f->log->torn.pending;
    int code = first ? torn_end_remove(f->log, &f->err) : 0;
    buf_clear(&f->bytes);
    for (size_t i = 0; i < f->count && !code; i++) {
        struct record *r = &f->records[i];
        if (r->kind == RECORD_HEADER) {
            code = next_file(f, &file, &opened, &offset, r);
            continue;
        }
        if (!offset) offset = file->data_start + (r->lsn - file->first_lsn);
        CHECK(offset + f->bytes.size == file->data_start + (r->lsn - file->first_lsn));
        put_record(&f->bytes, r, r->kind == RECORD_FRAME ? f->claim : r->index, !f->omits_locators);
        if (f->bytes.size < LOG_WRITE_BYTES) continue;
        uint64_t size = f->bytes.size;
        code = write_bytes(f, file, offset);
        offset += size;
    }
    if (!code) code = write_bytes(f, file, offset);
    if (!code) code = sync_file(f, file);
    if (!code && (first || opened))
        code = mark_move(f->log, (struct log_mark){f->end_lsn, file->grows ? 0 : file->size}, &f->err);
    if (!code && first) f->log->torn.pending = false;
    return code;
}

static void run(struct job *job)
{
    struct flush *f = (struct flush *)job;
    f->err.code = (enum err_code)flush_write(f);
}

static void empty(struct flush *f)
{
    for (size_t i = 0; i < f->count; i++) {
        entry_unref(f->records[i].entry);
        buf_close(&f->records[i].payload);
    }
    f->count = f->opened_count = 0;
}

static void done(struct job *job)
{
    struct flush *f = (struct flush *)job;
    struct log *l = f->log;
    l->writing = false;
    l->syncs += f->syncs;
    if (f->err.code == ERR_NO_SPACE) {
        room_wait(l, f);
        return;
    }
    if (f->err.code) {
        l->broken = true; /* never tried again: what the kernel dropped after a failed sync is gone */
        empty(f);
        l->params.failed(l->params.arg, &f->err);
        return;
    }
    CHECK(f->records[0].lsn == l->durable);
    l->durable = l->claim = f->end_lsn;
    l->stuck = false;
    empty(f);
    cache_evict(l);
    files_drop(l);
    room_ahead(l);
    /* With a large backlog, the disk is the bottleneck and must not wait. */
    if (!l->params.owner_flushes || l->next_lsn - l->durable >= LOG_WRITE_BYTES) flush_start(l);
    if (l->durable_cb) l->durable_cb(l->durable_arg);
}

/* Hands what was appended to the writer; the next records go to the other flush. */
void log_omit_locators(struct log *log, bool omits)
{
    log->omits_locators = omits;
}

void flush_start(struct log *l)
{
    struct flush *f = &l->flushes[l->filling];
    if (!f->count || l->broken || l->waiting) return;
    f->log = l;
    f->end_lsn = l->next_lsn;
    f->claim = l->claim;
    f->omits_locators = l->omits_locators;
    l->filling ^= 1;
    CHECK(!l->flushes[l->filling].count);
    flush_submit(f);
}

/* All of it is written anew, also what was before the file that found no room: so it does not matter how far it came. */
void flush_submit(struct flush *f)
{
    CHECK(!f->log->writing);
    CHECK(!f->log->broken);
    f->job = (struct job){.run = run, .done = done, .bytes = f->end_lsn - f->records[0].lsn};
    f->syncs = 0;
    f->err.code = ERR_OK;
    f->log->writing = true;
    executor_submit(f->log->params.executor, &f->job);
}
