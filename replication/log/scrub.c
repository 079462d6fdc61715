#include "replication/log/scrub.h"

#include "replication/log/log_internal.h"

struct log_check {
    struct file_check base;
    uint64_t first_lsn, data_start;
};

/* A file whose header is not durable yet may be missing, or may still have the content of a recycled file. */
static bool has_durable_header(const struct log *l, const struct log_file *f)
{
    return f->ended || l->durable > f->first_lsn;
}

static uint64_t durable_size(const struct log *l, const struct log_file *f)
{
    if (!has_durable_header(l, f)) return 0;
    return f->data_start + (f->end_lsn < l->durable ? f->end_lsn : l->durable) - f->first_lsn;
}

/* The position is compared too, because a recycled file is full of stale records with valid checksums. */
static bool describe_record(const struct file_check *check, const uint8_t *header, struct checked_record *record)
{
    const struct log_check *file = (const struct log_check *)check;
    struct reader r = reader_of(slice_of(header, RECORD_HEADER_SIZE));
    record->checksum = reader_le32(&r);
    record->is_short = true;
    uint32_t size = reader_le32(&r);
    reader_le64(&r); /* kind, type and group */
    uint64_t lsn = reader_le64(&r);
    record->from = check->at + sizeof(uint32_t);
    record->to = check->at + RECORD_HEADER_SIZE + size;
    record->next = check->at ? check->at + record_span(size) : file->data_start;
    if (!check->at) return lsn == file->first_lsn && record->to <= file->data_start;
    return lsn == file->first_lsn + (check->at - file->data_start);
}

uint64_t log_scrub_end(const struct log *l)
{
    return l->next_sequence;
}

struct file_check *log_scrub_next(const struct log *l, uint64_t *sequence, uint64_t end)
{
    for (size_t i = 0; i < l->file_count; i++) {
        const struct log_file *f = l->files[i];
        if (f->sequence < *sequence || f->sequence >= end || !has_durable_header(l, f)) continue;
        struct log_check *check = mem_zalloc(sizeof *check);
        check->base.fs = l->params.fs;
        file_path(l, f->sequence, false, check->base.path, sizeof check->base.path);
        check->base.step = file_check_records;
        check->base.describe = describe_record;
        check->base.header_size = RECORD_HEADER_SIZE;
        check->base.end = durable_size(l, f);
        check->first_lsn = f->first_lsn;
        check->data_start = f->data_start;
        *sequence = f->sequence;
        return &check->base;
    }
    return NULL;
}

bool log_holds_file(const struct log *l, uint64_t sequence)
{
    for (size_t i = 0; i < l->file_count; i++)
        if (l->files[i]->sequence == sequence) return true;
    return false;
}

bool log_group_holds_file(const struct log *l, uint32_t group, uint64_t sequence)
{
    const struct trail_entry *first = trail_at(&l->trails[group], l->trails[group].state.first_index);
    return first && file_of_lsn(l, first->lsn)->sequence <= sequence;
}

void log_leave_file(struct log *l, uint64_t sequence)
{
    struct log_file *last = l->file_count ? l->files[l->file_count - 1] : NULL;
    for (size_t i = 0; i < l->file_count; i++) l->files[i]->is_damaged |= l->files[i]->sequence == sequence;
    if (!last || last->sequence != sequence || !has_durable_header(l, last)) return;
    last->ended = true;
    /* Any record begins the next file. This one repeats what the log knows already. */
    log_append_vote(l, 0, l->trails[0].state.term, l->trails[0].state.voted_for);
}

uint64_t log_scrub_bytes(const struct log *l)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < l->file_count; i++) bytes += durable_size(l, l->files[i]);
    return bytes;
}
