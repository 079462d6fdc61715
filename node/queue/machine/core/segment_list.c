/* The list of segments that streams and traces share. */
#include "node/queue/machine/segment_list.h"
#include "node/queue/machine/core/private.h"

uint64_t segment_list_first(const struct segment_list *l)
{
    CHECK(l->count || !l->bytes);
    if (!l->count) return l->next;
    return l->runs[0].first > l->start ? l->runs[0].first : l->start;
}

uint64_t segment_list_length(const struct segment_list *l)
{
    return offset_gaps_count_messages(&l->gaps, segment_list_first(l), l->next);
}

const struct log_run *segment_list_find(const struct segment_list *l, uint64_t offset)
{
    CHECK(l->count <= l->capacity);
    offset = offset_gaps_skip(&l->gaps, offset);
    size_t low = 0, high = l->count; /* the last that begins at or before it */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (l->runs[middle].first <= offset) low = middle + 1;
        else high = middle;
    }
    if (offset >= l->next || !l->count) return NULL;
    return &l->runs[low ? low - 1 : 0];
}

void segment_list_drop_oldest(struct segment_list *l)
{
    CHECK(l->count);
    CHECK(l->bytes >= run_size(l->runs[0].run));
    l->bytes -= run_size(l->runs[0].run);
    run_drop(l->runs[0].run);
    memmove(l->runs, l->runs + 1, --l->count * sizeof *l->runs);
}

void segment_list_encode(const struct segment_list *l, bool stamped, struct buf *b)
{
    CHECK(segment_list_is_valid(l));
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

static void restore_run(struct queue_machine *m, struct reader *r, bool stamped, struct segment_list *l)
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

void segment_list_restore(struct queue_machine *m, struct reader *r, bool stamped, struct segment_list *l)
{
    CHECK(!l->count);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_run(m, r, stamped, l);
}

bool segment_list_is_valid(const struct segment_list *l)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < l->count; i++) {
        const struct log_run *r = &l->runs[i];
        uint64_t end = i + 1 < l->count ? r[1].first : l->next;
        bool ordered = i + 1 == l->count || (r->number < r[1].number && r->last_ms <= r[1].first_ms);
        if (offset_gaps_skip(&l->gaps, run_next(r->run)) != end || r->first >= run_next(r->run)) return false;
        if (offset_gaps_count_messages(&l->gaps, r->first, end) != run_next(r->run) - r->first) return false;
        if (r->first_ms > r->last_ms || !ordered) return false;
        if (r->first_stamp_ms > r->last_stamp_ms) return false;
        bytes += run_size(r->run);
    }
    return bytes == l->bytes && l->newest <= l->next && l->start <= l->next &&
           (!l->count || l->start < run_next(l->runs[0].run));
}
