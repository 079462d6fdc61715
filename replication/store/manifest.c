#include "replication/store/manifest.h"

#include "base/hash.h"

static const char magic[4] = "WMAN";

enum { RUN_SPAN = 40 };

static size_t segment_span(uint32_t version)
{
    return version == MANIFEST_VERSION_OLD ? 8 : 16;
}

void manifest_encode(const struct manifest *m, struct buf *b)
{
    size_t from = b->size;
    buf_put(b, magic, sizeof magic);
    buf_put_le32(b, m->version);
    buf_put_le64(b, m->index);
    buf_put_le64(b, m->term);
    buf_put_le64(b, m->configuration_index);
    buf_put_counted(b, m->configuration);
    buf_put_le32(b, m->lineage);
    buf_put_le32(b, m->next_segment);
    buf_put_varint(b, m->segment_count);
    buf_put_slice(b, m->segments);
    if (m->version == MANIFEST_VERSION) {
        buf_put_varint(b, m->run_count);
        buf_put_slice(b, m->runs);
    }
    buf_put_counted(b, m->machine);
    buf_put_le64(b, hash_bytes(b->data + from, b->size - from, 0));
}

static bool ids_are_sound(const struct manifest *m)
{
    uint32_t last = 0;
    for (uint32_t i = 0; i < m->segment_count; i++) {
        uint32_t id = manifest_segment(m, i).id;
        if (id <= last || id >= m->next_segment) return false;
        last = id;
    }
    return true;
}

static void read_runs(struct reader *r, struct manifest *m)
{
    uint64_t count = reader_varint(r), last = 0;
    if (count > reader_left(r) / RUN_SPAN) reader_fail(r);
    m->run_count = r->failed ? 0 : (uint32_t)count;
    m->runs = reader_bytes(r, (size_t)m->run_count * RUN_SPAN);
    for (uint32_t i = 0; i < m->run_count; i++) {
        struct manifest_run run = manifest_run(m, i);
        if (run.number <= last || run.next < run.first) reader_fail(r);
        last = run.number;
    }
}

int manifest_decode(struct slice bytes, struct manifest *m, struct err *err)
{
    *m = (struct manifest){0};
    if (bytes.size < 16 || memcmp(bytes.data, magic, sizeof magic) != 0)
        return (int)err_set(err, ERR_CORRUPT, "the file is not a manifest (invalid header at offset 0)");
    struct reader sum = reader_of(slice_of(bytes.data + bytes.size - 8, 8));
    struct slice body = slice_of(bytes.data, bytes.size - 8);
    if (reader_le64(&sum) != hash_slice(body))
        return (int)err_set(err, ERR_CORRUPT, "its checksum is wrong: the file (%zu bytes) is damaged or truncated",
                            bytes.size);
    struct reader r = reader_of(body);
    reader_bytes(&r, sizeof magic);
    m->version = reader_le32(&r);
    if (m->version < MANIFEST_VERSION_OLD || m->version > MANIFEST_VERSION)
        return (int)err_set(err, ERR_VERSION, "its format version is %u, but this version of Warren reads format %d",
                            m->version, MANIFEST_VERSION);
    m->index = reader_le64(&r);
    m->term = reader_le64(&r);
    m->configuration_index = reader_le64(&r);
    m->configuration = reader_counted(&r);
    m->lineage = reader_le32(&r);
    m->next_segment = reader_le32(&r);
    uint64_t count = reader_varint(&r);
    if (count > reader_left(&r) / segment_span(m->version))
        return (int)err_set(err, ERR_CORRUPT, "its list of segments is truncated");
    m->segment_count = (uint32_t)count;
    m->segments = reader_bytes(&r, (size_t)count * segment_span(m->version));
    if (m->version == MANIFEST_VERSION) read_runs(&r, m);
    m->machine = reader_counted(&r);
    if (r.failed || reader_left(&r)) return (int)err_set(err, ERR_CORRUPT, "its contents do not match its size");
    if (!ids_are_sound(m)) return (int)err_set(err, ERR_CORRUPT, "its segments are out of order");
    return 0;
}

struct manifest_segment manifest_segment(const struct manifest *m, uint32_t i)
{
    size_t span = segment_span(m->version);
    struct reader r = reader_of(slice_of(m->segments.data + (size_t)i * span, span));
    struct manifest_segment s = {0};
    s.id = reader_le32(&r);
    s.size = reader_le32(&r);
    if (m->version > MANIFEST_VERSION_OLD) s.identity = reader_le64(&r);
    return s;
}

void manifest_put_segment(struct buf *segments, uint32_t version, struct manifest_segment s)
{
    buf_put_le32(segments, s.id);
    buf_put_le32(segments, s.size);
    if (version > MANIFEST_VERSION_OLD) buf_put_le64(segments, s.identity);
}

struct manifest_run manifest_run(const struct manifest *m, uint32_t i)
{
    struct reader r = reader_of(slice_of(m->runs.data + (size_t)i * RUN_SPAN, RUN_SPAN));
    struct manifest_run run = {0};
    run.number = reader_le64(&r);
    run.queue = reader_le64(&r);
    run.first = reader_le64(&r);
    run.next = reader_le64(&r);
    run.size = reader_le32(&r);
    run.lines = reader_le32(&r);
    return run;
}

void manifest_put_run(struct buf *runs, struct manifest_run r)
{
    buf_put_le64(runs, r.number);
    buf_put_le64(runs, r.queue);
    buf_put_le64(runs, r.first);
    buf_put_le64(runs, r.next);
    buf_put_le32(runs, r.size);
    buf_put_le32(runs, r.lines);
}
