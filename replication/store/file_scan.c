#include "replication/store/file_scan.h"

#include <inttypes.h>

#include "base/crc32.h"
#include "base/hash.h"
#include "replication/store/store_internal.h"

enum { BLOCK_SIZE = 1 << 20 /* bytes of one read */ };

struct scan {
    struct fs *fs;
    struct scanned_file *result;
    struct file *file; /* NULL if it could not be opened */
    uint64_t size;
    uint64_t at; /* in the file, of the first byte of `rest` */
    uint32_t crc;
    uint8_t *block;
    struct slice rest; /* of the block */
};

static bool has_failed(const struct scan *s)
{
    return s->result->err.code != ERR_OK;
}

static void scan_open(struct scan *s, struct fs *fs, struct scanned_file *result, uint64_t size)
{
    struct err *err = &result->err;
    uint64_t found = 0;
    *s = (struct scan){.fs = fs, .result = result, .size = size};
    *err = (struct err){0};
    int code = fs->open(fs, result->path, FS_READ_ONLY, &s->file, err);
    if (code) s->file = NULL;
    if (code == ERR_NOT_FOUND) err_set(err, ERR_NOT_FOUND, "the file is missing");
    if (code || fs->size(s->file, &found, err)) return;
    if (found < size) err_set(err, ERR_CORRUPT, "the file has %" PRIu64 " of %" PRIu64 " bytes", found, size);
    else s->block = mem_alloc(size < BLOCK_SIZE ? size + 1 : BLOCK_SIZE);
}

static void damaged_at(struct scan *s, uint64_t offset)
{
    if (!has_failed(s)) err_set(&s->result->err, ERR_CORRUPT, "the data at offset %" PRIu64 " is damaged", offset);
}

/* Returns the next bytes, at most `wanted`. They are valid until the next call. Returns none at the end and after a
 * failure. */
static struct slice scan_next(struct scan *s, uint64_t wanted)
{
    if (has_failed(s) || !wanted || s->at == s->size) return (struct slice){0};
    if (!s->rest.size) {
        size_t size = s->size - s->at < BLOCK_SIZE ? (size_t)(s->size - s->at) : BLOCK_SIZE, got = 0;
        if (s->fs->pread(s->file, s->block, size, s->at, &got, &s->result->err)) return (struct slice){0};
        if (got < size) {
            err_set(&s->result->err, ERR_CORRUPT, "the file was truncated while it was being read");
            return (struct slice){0};
        }
        if (!s->result->lacks_crc32) s->crc = crc32_add(s->crc, s->block, size);
        s->rest = slice_of(s->block, size);
    }
    struct slice piece = slice_of(s->rest.data, wanted < s->rest.size ? (size_t)wanted : s->rest.size);
    s->rest = slice_of(s->rest.data + piece.size, s->rest.size - piece.size);
    s->at += piece.size;
    return piece;
}

/* Returns false if the file ends before. */
static bool scan_copy(struct scan *s, void *to, size_t size)
{
    size_t done = 0;
    for (struct slice piece; (piece = scan_next(s, size - done)).size; done += piece.size)
        memcpy((uint8_t *)to + done, piece.data, piece.size);
    return done == size;
}

/* Reads what is left, so that the CRC-32 is complete. */
static void scan_close(struct scan *s)
{
    while (scan_next(s, BLOCK_SIZE).size) continue;
    if (!has_failed(s) && !s->result->lacks_crc32 && s->crc != s->result->crc32)
        err_set(&s->result->err, ERR_CORRUPT, "its CRC-32 is %" PRIu32 " instead of %" PRIu32, s->crc,
                s->result->crc32);
    if (s->file) s->fs->close(s->file);
    mem_free(s->block);
}

int file_scan_whole(struct fs *fs, struct scanned_file *file, uint64_t size, struct buf *bytes)
{
    struct scan s;
    scan_open(&s, fs, file, size);
    for (struct slice piece; bytes && (piece = scan_next(&s, BLOCK_SIZE)).size;) buf_put_slice(bytes, piece);
    scan_close(&s);
    return (int)file->err.code;
}

/* --- segments --- */

/* Gives the same result as record_checksum(), also for a record that spans blocks. */
static uint64_t scan_record_checksum(struct scan *s, uint32_t segment, uint32_t size)
{
    uint32_t offset = (uint32_t)s->at;
    struct slice piece = scan_next(s, size);
    if (piece.size == size) return record_checksum(segment, offset, piece);
    struct hash_stream *hash = hash_stream_create_seeded((uint64_t)segment << 32 | offset);
    for (; piece.size; piece = scan_next(s, (uint64_t)offset + size - s->at))
        hash_stream_add(hash, piece.data, piece.size);
    return hash_stream_finish(hash);
}

static bool record_is_intact(struct scan *s, uint32_t segment)
{
    uint8_t header[RECORD_HEADER_SIZE];
    if (!scan_copy(s, header, sizeof header)) return false;
    struct reader r = reader_of(slice_of(header, sizeof header));
    uint32_t size = reader_le32(&r);
    return size <= s->size - s->at && scan_record_checksum(s, segment, size) == reader_le64(&r);
}

int file_scan_segment(struct fs *fs, struct manifest_segment segment, struct scanned_file *file)
{
    struct scan s;
    uint8_t header[SEGMENT_HEADER_SIZE];
    scan_open(&s, fs, file, segment.size);
    if (!has_failed(&s)) segment_check_stamp(fs, s.file, "the file", segment, &file->err);
    if (!scan_copy(&s, header, sizeof header)) damaged_at(&s, 0);
    while (!has_failed(&s) && s.at < s.size) {
        uint64_t offset = s.at;
        if (!record_is_intact(&s, segment.id)) damaged_at(&s, offset);
    }
    scan_close(&s);
    return (int)file->err.code;
}

/* --- stream segments --- */

uint64_t file_scan_index_size(const struct manifest_run *run)
{
    return RUN_HEAD_SIZE + (uint64_t)run->lines * RUN_LINE_SIZE;
}

static uint32_t scan_crc(struct scan *s, uint32_t size)
{
    uint32_t crc = 0;
    for (struct slice piece; (piece = scan_next(s, size)).size; size -= (uint32_t)piece.size)
        crc = crc32_add(crc, piece.data, piece.size);
    return crc;
}

static void check_head(struct scan *index, const struct manifest_run *run)
{
    struct run_head head;
    if (!scan_copy(index, &head, sizeof head) || !run_head_is_intact(&head, run->number)) damaged_at(index, 0);
    else if (head.flags) err_set(&index->result->err, ERR_CORRUPT, "the stream segment is marked as deleted");
}

static void check_batches(struct scan *index, struct scan *data, const struct manifest_run *run)
{
    uint64_t at = 0, next = run->first;
    for (uint32_t i = 0; i < run->lines && !has_failed(index); i++) {
        struct run_line line;
        uint64_t offset = index->at;
        bool is_intact = scan_copy(index, &line, sizeof line) && run_line_is_intact(&line) && line.at == at &&
                         line.first == next && (uint64_t)line.size + line.extra <= run->size - at;
        if (!is_intact) {
            damaged_at(index, offset);
            return;
        }
        if (scan_crc(data, line.size) != line.crc) damaged_at(data, at);
        if (line.extra && scan_crc(data, line.extra) != line.extra_crc) damaged_at(data, at);
        at += (uint64_t)line.size + line.extra;
        next += line.messages;
    }
    if (at != run->size || next != run->next) damaged_at(index, index->at);
}

void file_scan_run(struct fs *fs, const struct manifest_run *run, struct scanned_file *index_file,
                   struct scanned_file *data_file)
{
    struct scan index, data;
    scan_open(&index, fs, index_file, file_scan_index_size(run));
    scan_open(&data, fs, data_file, run->size);
    check_head(&index, run);
    check_batches(&index, &data, run);
    scan_close(&index);
    scan_close(&data);
}
