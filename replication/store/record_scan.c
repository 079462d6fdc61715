#include "replication/store/record_scan.h"

#include "replication/store/store_internal.h"

_Static_assert((int)SCANNED_HEADER_SIZE == (int)RECORD_HEADER_SIZE, "both describe the same format");

/* Damaged bytes can look like the headers of many large records. */
enum { WRONG_BYTES_MAX = 1 << 30 };

struct scan {
    uint32_t segment;
    const uint8_t *bytes;
    uint64_t wrong_bytes; /* whose checksums have failed */
    struct buf *records;
};

/* Returns where the record at `at` claims to end, or 0 if that is not up to `end`. */
static uint32_t claimed_end(const struct scan *s, uint32_t at, uint32_t end)
{
    struct reader r = reader_of(slice_of(s->bytes + at, end - at));
    uint32_t size = reader_le32(&r);
    reader_le64(&r);
    return !r.failed && size && size <= reader_left(&r) ? at + RECORD_HEADER_SIZE + size : 0;
}

static bool is_intact(struct scan *s, uint32_t at, uint32_t end)
{
    if (!claimed_end(s, at, end)) return false;
    struct reader r = reader_of(slice_of(s->bytes + at, end - at));
    uint32_t size = reader_le32(&r);
    uint64_t checksum = reader_le64(&r);
    if (checksum == record_checksum(s->segment, at + RECORD_HEADER_SIZE, reader_bytes(&r, size))) return true;
    s->wrong_bytes += size;
    return false;
}

static uint32_t end_of_damage(struct scan *s, uint32_t at, uint32_t end)
{
    uint32_t next = claimed_end(s, at, end);
    if (next && (next == end || is_intact(s, next, end))) return next;
    for (next = at + RECORD_HEADER_SIZE + 1; next < end && s->wrong_bytes < WRONG_BYTES_MAX; next++)
        if (is_intact(s, next, end)) return next;
    return end;
}

static void scan_between(struct scan *s, uint32_t at, uint32_t end)
{
    while (at + RECORD_HEADER_SIZE < end) {
        struct scanned_record record = {{s->segment, at + RECORD_HEADER_SIZE, 0}, is_intact(s, at, end)};
        at = record.is_intact ? claimed_end(s, at, end) : end_of_damage(s, at, end);
        CHECK(at > record.where.offset);
        record.where.size = at - record.where.offset;
        buf_put(s->records, &record, sizeof record);
    }
}

bool store_scan_records(struct store *store, uint32_t segment, struct location known, struct buf *records)
{
    struct segment *file = segment_find(store, segment);
    CHECK(file);
    uint8_t *bytes = mem_alloc(file->size);
    struct scan s = {.segment = segment, .bytes = bytes, .records = records};
    struct err err;
    size_t got = 0;
    uint32_t at = SEGMENT_HEADER_SIZE;
    bool is_read = !segment_open(store, file, &err) &&
                   !store->params.fs->pread(file->file, bytes, file->size, 0, &got, &err) && got == file->size;
    if (is_read && known.segment == segment) {
        CHECK(store_has(store, known));
        scan_between(&s, at, known.offset - RECORD_HEADER_SIZE);
        buf_put(records, &(struct scanned_record){known, false}, sizeof(struct scanned_record));
        at = known.offset + known.size;
    }
    if (is_read) scan_between(&s, at, file->size);
    mem_free(bytes);
    return is_read;
}
