/* Logs in manifests, and what must always hold of them. */
#include "node/queue/machine/streams/compaction_private.h"

enum { LOGS_VERSION = 1, LOGS_VERSION_STAMPED = 2 /* from feature level 5 */, COST_LOG = 200, COST_RUN = 50 };
enum { LOGS_VERSION_FORKED = 3 /* from feature level 14, and only after a fork */ };

static size_t count_logs(const struct queue_machine *m)
{
    size_t count = 0;
    for (size_t i = 0; i < m->queue_count; i++) count += stream_of(m->order[i]) != NULL;
    return count;
}

bool logs_exist(const struct queue_machine *m)
{
    return m->run_number || count_logs(m) || m->streams->is_forking;
}

static uint8_t version_of(const struct queue_machine *m)
{
    if (m->streams->is_forking) return LOGS_VERSION_FORKED;
    for (size_t i = 0; i < m->queue_count; i++)
        if (stream_is_forked(stream_of(m->order[i]))) return LOGS_VERSION_FORKED;
    return machine_has(m, SINCE_WALL_CLOCK) ? LOGS_VERSION_STAMPED : LOGS_VERSION;
}

static void encode(const struct queue *q, uint8_t version, struct buf *b, struct fiber *f)
{
    CHECK(stream_of(q));
    const struct queue_stream *l = stream_of(q);
    buf_put_le64(b, queue_id_of(q));
    buf_put_le64(b, l->segments.next);
    buf_put_le64(b, l->segments.newest);
    segment_list_encode(&l->segments, version >= LOGS_VERSION_STAMPED, b);
    recall_encode(&l->offsets, b, f);
    if (version >= LOGS_VERSION_FORKED) stream_encode_gaps(l, b);
}

void logs_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(count_logs(m) == m->streams->count);
    uint8_t version = version_of(m);
    buf_put_u8(b, version);
    if (version >= LOGS_VERSION_FORKED) buf_put_u8(b, m->streams->is_forking);
    buf_put_le64(b, m->run_number);
    buf_put_varint(b, count_logs(m));
    for (size_t i = 0; i < m->queue_count; i++) {
        if (!stream_of(m->order[i])) continue;
        encode(m->order[i], version, b, f);
        fiber_worked(f, COST_LOG + stream_of(m->order[i])->segments.count * COST_RUN);
    }
}

static void restore(struct queue_machine *m, struct reader *r, uint8_t version, uint64_t *last)
{
    uint64_t id = reader_le64(r);
    struct queue *q = !r->failed && id > *last ? queue_find(m, id) : NULL;
    if (!q) {
        reader_fail(r);
        return;
    }
    if (!stream_of(q))
        queue_parts_of(q)->stream = queue_stream_create(m); /* it keeps nothing any more, but the next offset */
    *last = id;
    stream_of(q)->segments.next = reader_le64(r);
    stream_of(q)->segments.newest = reader_le64(r);
    segment_list_restore(m, r, version >= LOGS_VERSION_STAMPED, &stream_of(q)->segments);
    recall_decode(&stream_of(q)->offsets, r);
    if (version >= LOGS_VERSION_FORKED) stream_restore_gaps(stream_of(q), r);
}

void logs_restore(struct queue_machine *m, struct reader *r)
{
    uint64_t last = 0;
    uint8_t version = reader_u8(r);
    uint8_t newest = machine_has(m, SINCE_OFFSET_GAPS) ? LOGS_VERSION_FORKED : LOGS_VERSION_STAMPED;
    if (version < LOGS_VERSION || version > newest) reader_fail(r);
    m->streams->is_forking = version >= LOGS_VERSION_FORKED && reader_u8(r);
    m->run_number = reader_le64(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore(m, r, version, &last);
}

void queue_stream_digest(const struct queue_stream *l, struct buf *b, struct fiber *f)
{
    if (!l) return;
    buf_put_le64(b, l->segments.next);
    buf_put_le64(b, l->segments.newest);
    for (size_t i = 0; i < l->segments.count; i++) {
        buf_put(b, &l->segments.runs[i].number, sizeof(struct log_run) - offsetof(struct log_run, number));
        buf_put_le32(b, run_size(l->segments.runs[i].run));
        buf_put_le32(b, run_lines(l->segments.runs[i].run));
    }
    fiber_worked(f, COST_LOG + l->segments.count * COST_RUN);
    recall_encode(&l->offsets, b, f);
    teams_digest(&l->teams, b);
    if (stream_is_forked(l)) stream_encode_gaps(l, b);
}

bool log_check(const struct queue *q, struct err *err)
{
    if (stream_of(q) && !compaction_is_valid(stream_of(q))) {
        err_set(err, ERR_INVALID, "queue %llu: the state of the stream's compaction is inconsistent",
                (unsigned long long)queue_id_of(q));
        return false;
    }
    if (!stream_of(q) || segment_list_is_valid(&stream_of(q)->segments))
        return !stream_of(q) || teams_check(&stream_of(q)->teams, err);
    err_set(err, ERR_INVALID, "queue %llu: the stream's segments are not contiguous",
            (unsigned long long)queue_id_of(q));
    return false;
}
