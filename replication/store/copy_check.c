#include "replication/store/copy_check.h"

#include "base/crc32.h"
#include "base/hash.h"
#include "replication/store/store_internal.h"

/* Removes the bytes before the file's offset `end` from `rest`, and returns them. */
static struct slice take_until(struct copy_check *c, struct slice *rest, uint64_t end)
{
    if (c->at >= end || !rest->size) return slice_str("");
    struct slice taken = slice_of(rest->data, end - c->at < rest->size ? (size_t)(end - c->at) : rest->size);
    *rest = slice_of(rest->data + taken.size, rest->size - taken.size);
    c->at += taken.size;
    return taken;
}

/* The seed is that of record_checksum(). */
static void begin_record(struct copy_check *c, uint32_t segment)
{
    struct reader r = reader_of(buf_slice(&c->header));
    c->record_end = c->at + reader_le32(&r);
    c->checksum = reader_le64(&r);
    c->hash = hash_stream_create_seeded((uint64_t)segment << 32 | c->at);
}

static bool add_records(struct copy_check *c, struct base_file file, struct slice rest)
{
    take_until(c, &rest, SEGMENT_HEADER_SIZE);
    while (rest.size) {
        buf_put_slice(&c->header, take_until(c, &rest, c->at + RECORD_HEADER_SIZE - c->header.size));
        if (c->header.size < RECORD_HEADER_SIZE) break;
        if (!c->hash) begin_record(c, file.number);
        struct slice content = take_until(c, &rest, c->record_end);
        hash_stream_add(c->hash, content.data, content.size);
        if (c->at < c->record_end) break;
        uint64_t checksum = hash_stream_finish(c->hash);
        c->hash = NULL;
        buf_clear(&c->header);
        if (checksum != c->checksum) return false;
    }
    return c->at < file.size || !c->header.size;
}

static bool add_index(struct copy_check *c, struct manifest_run run, struct slice bytes)
{
    struct run_head head;
    if (!c->at) buf_clear(&c->index);
    buf_put_slice(&c->index, bytes);
    c->at += bytes.size;
    c->line = 0;
    if (c->index.size < sizeof head) return true;
    memcpy(&head, c->index.data, sizeof head);
    return run_head_is_intact(&head, run.number) && !head.flags;
}

static void add_to_crc(uint32_t *crc, struct slice bytes)
{
    *crc = crc32_add(*crc, bytes.data, bytes.size);
}

static bool add_batches(struct copy_check *c, struct manifest_run run, struct slice rest)
{
    CHECK(c->index.size == RUN_HEAD_SIZE + ((size_t)run.lines * RUN_LINE_SIZE));
    for (; c->line < run.lines; c->line++) {
        struct run_line line;
        memcpy(&line, c->index.data + RUN_HEAD_SIZE + ((size_t)c->line * RUN_LINE_SIZE), sizeof line);
        uint64_t end = (uint64_t)line.at + line.size + line.extra;
        if (!run_line_is_intact(&line) || end > run.size) return false;
        add_to_crc(&c->crc, take_until(c, &rest, end - line.extra));
        add_to_crc(&c->extra_crc, take_until(c, &rest, end));
        if (c->at < end) return true;
        if (c->crc != line.crc || (line.extra && c->extra_crc != line.extra_crc)) return false;
        c->crc = c->extra_crc = 0;
    }
    return c->at == run.size;
}

struct copied_file copied_file_at(const struct manifest *m, uint32_t place)
{
    struct copied_file f = {.file = base_file_at(m, place), .is_of_stream = place >= m->segment_count};
    if (f.is_of_stream) f.run = manifest_run(m, (place - m->segment_count) / 2);
    return f;
}

bool copy_check_add(struct copy_check *c, const struct copied_file *f, struct slice bytes)
{
    bool is_intact;
    CHECK(c->at + bytes.size <= f->file.size);
    if (!f->is_of_stream) is_intact = add_records(c, f->file, bytes);
    else if (f->file.number % 2) is_intact = add_batches(c, f->run, bytes);
    else is_intact = add_index(c, f->run, bytes);
    if (c->at == f->file.size) c->at = 0;
    return is_intact;
}

void copy_check_close(struct copy_check *c)
{
    if (c->hash) hash_stream_finish(c->hash);
    buf_close(&c->header);
    buf_close(&c->index);
}
