/* Logs in manifests, and what must always hold of them. */
#include "node/queue/machine/log.h"
#include "node/queue/machine/machine_internal.h"
#include "node/queue/machine/team.h"

enum { LOGS_VERSION = 1, LOGS_VERSION_STAMPED = 2 /* from feature level 5 */, COST_LOG = 200, COST_RUN = 50 };

static size_t count_logs(const struct queue_machine *m)
{
    size_t count = 0;
    for (size_t i = 0; i < m->queue_count; i++) count += m->order[i]->log != NULL;
    return count;
}

bool logs_exist(const struct queue_machine *m)
{
    return m->run_number || count_logs(m);
}

void log_encode_runs(const struct queue_log *l, bool stamped, struct buf *b)
{
    buf_put_varint(b, l->count);
    for (size_t i = 0; i < l->count; i++) {
        buf_put_le64(b, l->runs[i].number);
        buf_put_le64(b, l->runs[i].first);
        buf_put_le64(b, l->runs[i].first_ms);
        buf_put_le64(b, l->runs[i].last_ms);
        if (!stamped) continue;
        buf_put_le64(b, l->runs[i].first_stamp_ms);
        buf_put_le64(b, l->runs[i].last_stamp_ms);
    }
}

static void encode(const struct queue *q, bool stamped, struct buf *b, struct fiber *f)
{
    const struct queue_log *l = q->log;
    buf_put_le64(b, q->id);
    buf_put_le64(b, l->next);
    buf_put_le64(b, l->newest);
    log_encode_runs(l, stamped, b);
    recall_encode(&l->offsets, b, f);
}

void logs_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_u8(b, m->accounting ? LOGS_VERSION_STAMPED : LOGS_VERSION);
    buf_put_le64(b, m->run_number);
    buf_put_varint(b, count_logs(m));
    for (size_t i = 0; i < m->queue_count; i++) {
        if (!m->order[i]->log) continue;
        encode(m->order[i], m->accounting, b, f);
        fiber_worked(f, COST_LOG + m->order[i]->log->count * COST_RUN);
    }
}

static void restore_run(struct queue_machine *m, struct reader *r, bool stamped, struct queue_log *l)
{
    struct log_run run = {.number = reader_le64(r)};
    run.first = reader_le64(r);
    run.first_ms = reader_le64(r);
    run.last_ms = reader_le64(r);
    run.first_stamp_ms = stamped ? reader_le64(r) : run.first_ms;
    run.last_stamp_ms = stamped ? reader_le64(r) : run.last_ms;
    if (!r->failed && run.number <= m->run_number) run.run = run_restore(m->store, run.number);
    if (!run.run) {
        reader_fail(r);
        return;
    }
    l->runs = mem_grow(l->runs, &l->capacity, l->count + 1, sizeof *l->runs);
    l->runs[l->count++] = run;
    l->bytes += run_size(run.run);
}

void log_restore_runs(struct queue_machine *m, struct reader *r, bool stamped, struct queue_log *l)
{
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_run(m, r, stamped, l);
}

static void restore(struct queue_machine *m, struct reader *r, bool stamped, uint64_t *last)
{
    uint64_t id = reader_le64(r);
    struct queue *q = !r->failed && id > *last ? queue_find(m, id) : NULL;
    if (!q) {
        reader_fail(r);
        return;
    }
    if (!q->log) q->log = log_create(m); /* it keeps nothing any more, but the next offset */
    *last = id;
    q->log->next = reader_le64(r);
    q->log->newest = reader_le64(r);
    log_restore_runs(m, r, stamped, q->log);
    recall_decode(&q->log->offsets, r);
}

void logs_restore(struct queue_machine *m, struct reader *r)
{
    uint64_t last = 0;
    uint8_t version = reader_u8(r);
    if (version != LOGS_VERSION && version != LOGS_VERSION_STAMPED) reader_fail(r);
    m->run_number = reader_le64(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore(m, r, version == LOGS_VERSION_STAMPED, &last);
}

void log_digest(const struct queue_log *l, struct buf *b, struct fiber *f)
{
    if (!l) return;
    buf_put_le64(b, l->next);
    buf_put_le64(b, l->newest);
    for (size_t i = 0; i < l->count; i++) {
        buf_put(b, &l->runs[i].number, sizeof(struct log_run) - offsetof(struct log_run, number));
        buf_put_le32(b, run_size(l->runs[i].run));
        buf_put_le32(b, run_lines(l->runs[i].run));
    }
    fiber_worked(f, COST_LOG + l->count * COST_RUN);
    recall_encode(&l->offsets, b, f);
    teams_digest(&l->teams, b);
}

bool log_runs_follow(const struct queue_log *l)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < l->count; i++) {
        const struct log_run *r = &l->runs[i];
        uint64_t end = i + 1 < l->count ? r[1].first : l->next;
        bool ordered = i + 1 == l->count || (r->number < r[1].number && r->last_ms <= r[1].first_ms);
        if (run_next(r->run) != end || r->first >= end || r->first_ms > r->last_ms || !ordered) return false;
        if (r->first_stamp_ms > r->last_stamp_ms) return false;
        bytes += run_size(r->run);
    }
    return bytes == l->bytes && l->newest <= l->next;
}

bool log_check(const struct queue *q, struct err *err)
{
    if (!q->log || log_runs_follow(q->log)) return !q->log || teams_check(&q->log->teams, err);
    err_set(err, ERR_INVALID, "queue %llu: the stream's segments are not contiguous", (unsigned long long)q->id);
    return false;
}
