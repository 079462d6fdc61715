#include "replication/log/scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>

#include "replication/log/log_internal.h"

enum { READ_SIZE = 1 << 20, SEQUENCE_DIGITS = 16, SIZE_AT = 4, KIND_AT = 8, POSITION_AT = 16 };

/* A file, of which only as much is read as is needed. */
struct scanned {
    struct fs *fs;
    struct file *file;
    char path[LOG_PATH_SIZE];
    uint8_t *bytes;
    uint64_t size, loaded;
    uint64_t at;    /* the offset of the next record */
    uint64_t shift; /* a record's position minus its offset, modulo 2^64 */
    bool has_shift;
};

static void add_sequence(void *sequences, const char *name)
{
    char *end;
    uint64_t sequence = strtoull(name, &end, 16);
    if (end == name + SEQUENCE_DIGITS && !strcmp(end, ".wal")) buf_put_le64(sequences, sequence);
}

static int compare_sequences(const void *left, const void *right)
{
    uint64_t a = *(const uint64_t *)left;
    uint64_t b = *(const uint64_t *)right;
    return a < b ? -1 : a > b;
}

static int list_files(struct fs *fs, const char *directory, struct buf *sequences, struct err *err)
{
    int code = fs->list(fs, directory, add_sequence, sequences, err);
    if (sequences->size)
        qsort(sequences->data, sequences->size / sizeof(uint64_t), sizeof(uint64_t), compare_sequences);
    return code == ERR_NOT_FOUND ? 0 : code;
}

static int open_file(struct scanned *f, const char *directory, uint64_t sequence, int flags, struct err *err)
{
    snprintf(f->path, sizeof f->path, "%s/%016" PRIx64 ".wal", directory, sequence);
    int code = f->fs->open(f->fs, f->path, flags, &f->file, err);
    if (!code) code = f->fs->size(f->file, &f->size, err);
    if (!code) f->bytes = mem_alloc(f->size + 1);
    return code;
}

static void close_file(struct scanned *f)
{
    if (f->file) f->fs->close(f->file);
    mem_free(f->bytes);
}

static void load(struct scanned *f, uint64_t end)
{
    size_t step = READ_SIZE;
    while (f->loaded < end && f->loaded < f->size) {
        size_t size = f->size - f->loaded < step ? f->size - f->loaded : step;
        size_t got = 0;
        bool has_failed = f->fs->pread(f->file, f->bytes + f->loaded, size, f->loaded, &got, NULL) || got < size;
        if (has_failed) memset(f->bytes + f->loaded, 0, size);
        if (has_failed && step > LOG_BLOCK_SIZE) step = LOG_BLOCK_SIZE;
        else f->loaded += size;
    }
}

/* Reads the record at f->at, if there is one with the right position. With `flipped`, it corrects a bit in memory, and
 * points that to the changed byte. */
static bool read_record(struct scanned *f, struct record *r, struct slice *payload, uint8_t **flipped)
{
    uint64_t position;
    uint32_t size;
    if (f->at + RECORD_HEADER_SIZE > f->size) return false;
    load(f, f->at + RECORD_HEADER_SIZE);
    uint8_t *bytes = f->bytes + f->at;
    if (!flipped && (bytes[KIND_AT] < RECORD_FRAME || bytes[KIND_AT] > RECORD_COMMIT)) return false;
    memcpy(&position, bytes + POSITION_AT, sizeof position);
    memcpy(&size, bytes + SIZE_AT, sizeof size);
    uint64_t wrong_bits = f->has_shift ? position ^ (f->at + f->shift) : 0;
    if (wrong_bits && (!flipped || wrong_bits & (wrong_bits - 1))) return false;
    /* Without a known position, the search for a frame is cheap, because a frame has no payload. */
    if (f->at && !f->has_shift && size) return false;
    load(f, f->at + RECORD_HEADER_SIZE + size);
    if (record_read(slice_of(bytes, f->loaded - f->at), r, payload)) return !wrong_bits;
    if (!flipped) return false;
    load(f, f->size);
    *flipped = record_correct(bytes, f->size - f->at);
    return *flipped && record_read(slice_of(bytes, f->size - f->at), r, payload) &&
           (!f->has_shift || r->lsn == f->at + f->shift);
}

static void pass_record(struct scanned *f, const struct record *r)
{
    f->shift = r->lsn - (f->at ? f->at : file_data_start(r->size));
    f->at = f->at ? f->at + record_span(r->size) : file_data_start(r->size);
    f->has_shift = true;
}

/* --- single bits --- */

static void correct_file(struct scanned *f, void (*corrected)(void *arg, const char *path), void *arg)
{
    struct record r;
    struct slice payload;
    for (uint8_t *flipped = NULL; read_record(f, &r, &payload, &flipped); flipped = NULL) {
        if (flipped && !f->fs->pwritev(f->file, &(struct iovec){flipped, 1}, 1, (uint64_t)(flipped - f->bytes), NULL) &&
            !f->fs->sync(f->file, NULL))
            corrected(arg, f->path);
        pass_record(f, &r);
    }
}

void log_correct_bits(struct fs *fs, const char *directory, bool newest_file_only,
                      void (*corrected)(void *arg, const char *path), void *arg)
{
    struct buf sequences = {0};
    list_files(fs, directory, &sequences, NULL);
    for (struct reader r = reader_of(buf_slice(&sequences)); reader_left(&r);) {
        struct scanned f = {.fs = fs};
        uint64_t sequence = reader_le64(&r);
        if (newest_file_only && reader_left(&r)) continue;
        if (!open_file(&f, directory, sequence, 0, NULL)) correct_file(&f, corrected, arg);
        close_file(&f);
    }
    buf_close(&sequences);
}

/* --- worse damage --- */

static void drop_from(struct log_remains *g, uint64_t index)
{
    while (g->count && g->entries[g->count - 1]->index >= index) entry_unref(g->entries[--g->count]);
}

void log_remains_close(struct log_remains *remains)
{
    drop_from(remains, 0);
    mem_free((void *)remains->entries);
}

static void collect_record(struct log_remains *g, const struct record *r, struct slice payload)
{
    if (r->term > g->term) g->term = r->term;
    if (r->kind == RECORD_SNAPSHOT) drop_from(g, 0);
    if (r->kind == RECORD_ENTRY) drop_from(g, r->index);
    uint64_t last = g->count ? g->entries[g->count - 1]->index : g->after_index;
    if ((r->kind != RECORD_ENTRY && r->kind != RECORD_MOVE) || r->index <= last) return;
    struct blob *blob = blob_copy(payload.data, payload.size);
    g->entries = (struct entry **)mem_grow((void *)g->entries, &g->capacity, g->count + 1, sizeof(struct entry *));
    g->entries[g->count++] = entry_from_blob(r->type, r->index, r->term, blob, 0, blob->size);
    blob_unref(blob);
}

/* If the header is lost, the first intact frame tells which position belongs to which offset. */
static void find_shift(struct scanned *f)
{
    struct record r;
    struct slice payload;
    for (f->at = FILE_HEADER_ALIGN; f->at < f->size && !f->has_shift; f->at += RECORD_ALIGN)
        if (read_record(f, &r, &payload, NULL)) pass_record(f, &r);
    f->at = FILE_HEADER_ALIGN;
}

/* Records before `*position` are left over from an earlier use of the file. */
static void collect_file(struct scanned *f, struct log_remains *groups, uint32_t group_count, uint64_t *position)
{
    struct record r;
    struct slice payload;
    uint8_t *flipped = NULL;
    if (read_record(f, &r, &payload, &flipped)) pass_record(f, &r);
    else find_shift(f);
    for (bool is_in_step = true; f->has_shift && f->at < f->size;) {
        is_in_step = read_record(f, &r, &payload, is_in_step ? &flipped : NULL);
        if (!is_in_step) {
            f->at += RECORD_ALIGN;
            continue;
        }
        if (r.lsn < *position) return;
        *position = r.lsn;
        if (r.group < group_count) collect_record(&groups[r.group], &r, payload);
        pass_record(f, &r);
    }
}

int log_collect_remains(struct fs *fs, const char *directory, struct log_remains *groups, uint32_t group_count,
                        struct err *err)
{
    struct buf sequences = {0};
    uint64_t position = 0;
    int code = list_files(fs, directory, &sequences, err);
    for (struct reader r = reader_of(buf_slice(&sequences)); !code && reader_left(&r);) {
        struct scanned f = {.fs = fs};
        code = open_file(&f, directory, reader_le64(&r), FS_READ_ONLY, err);
        if (!code) collect_file(&f, groups, group_count, &position);
        close_file(&f);
    }
    buf_close(&sequences);
    return code;
}
