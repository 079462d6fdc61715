/* The list of segments that streams and traces share. */
#include "node/queue/machine/segment_list.h"
#include "base/bisect.h"
#include "base/u64.h"
#include "node/queue/machine/core/private.h"

uint64_t segment_list_first(const struct segment_list *l)
{
    CHECK(l->count || !l->bytes);
    if (!l->count) return l->next;
    return l->runs[0].first > l->start ? l->runs[0].first : l->start;
}

uint64_t segment_list_length(const struct segment_list *l)
{
    return offset_gaps_count_messages(&l->gaps, segment_list_first(l), l->next) - l->removed;
}

static uint64_t offsets_in(const struct segment_list *l, size_t at)
{
    CHECK(at < l->count);
    return run_next(l->runs[at].run) - u64_max(l->runs[at].first, l->start);
}

uint64_t segment_list_messages_in(const struct segment_list *l, size_t at)
{
    return offsets_in(l, at) - l->runs[at].removed;
}

const struct log_run *segment_list_find(const struct segment_list *l, uint64_t offset)
{
    CHECK(l->count <= l->capacity);
    offset = offset_gaps_skip(&l->gaps, offset);
    /* The last run that begins at or before the offset lies just below `low`. */
    size_t low = BISECT(i, 0, l->count, l->runs[i].first <= offset);
    if (offset >= l->next || !l->count) return NULL;
    return &l->runs[low ? low - 1 : 0];
}

void segment_list_drop_oldest(struct segment_list *l)
{
    CHECK(l->count);
    CHECK(l->bytes >= run_size(l->runs[0].run));
    l->bytes -= run_size(l->runs[0].run);
    l->removed -= l->runs[0].removed;
    run_drop(l->runs[0].run);
    memmove(l->runs, l->runs + 1, --l->count * sizeof *l->runs);
}

void segment_list_set_start(struct segment_list *l, uint64_t start)
{
    CHECK(start >= l->start);
    CHECK(!l->count || start < run_next(l->runs[0].run));
    uint64_t passed = l->count && start > segment_list_first(l) ? start - segment_list_first(l) : 0;
    uint64_t passed_gaps = l->count ? u64_min(passed, l->runs[0].removed) : 0;
    if (passed_gaps) l->runs[0].removed -= passed_gaps;
    l->removed -= passed_gaps;
    l->start = start;
}

void segment_list_note_gap(struct segment_list *l, uint64_t offsets)
{
    CHECK(l->count);
    l->runs[l->count - 1].removed += offsets;
    l->runs[l->count - 1].has_gaps |= offsets != 0;
    l->removed += offsets;
}

void segment_list_replace(struct segment_list *l, size_t from, size_t count, struct segment_list *output)
{
    CHECK(count && from + count <= l->count);
    CHECK(output->count);
    CHECK(output->next == run_next(l->runs[from + count - 1].run));
    for (size_t i = from; i < from + count; i++) {
        l->bytes -= run_size(l->runs[i].run);
        l->removed -= l->runs[i].removed;
        run_drop_replaced(l->runs[i].run);
    }
    l->runs = mem_grow(l->runs, &l->capacity, l->count - count + output->count, sizeof *l->runs);
    memmove(l->runs + from + output->count, l->runs + from + count, (l->count - from - count) * sizeof *l->runs);
    memcpy(l->runs + from, output->runs, output->count * sizeof *l->runs);
    l->count = l->count - count + output->count;
    l->bytes += output->bytes;
    l->removed += output->removed;
    mem_free(output->runs);
    *output = (struct segment_list){0};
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
    uint64_t bytes = 0, removed = 0;
    for (size_t i = 0; i < l->count; i++) {
        const struct log_run *r = &l->runs[i];
        uint64_t end = i + 1 < l->count ? r[1].first : l->next;
        bool ordered = i + 1 == l->count || r->last_ms <= r[1].first_ms;
        if (offset_gaps_skip(&l->gaps, run_next(r->run)) != end || r->first >= run_next(r->run)) return false;
        if (offset_gaps_count_messages(&l->gaps, r->first, end) != run_next(r->run) - r->first) return false;
        if (r->first_ms > r->last_ms || !ordered) return false;
        if (r->first_stamp_ms > r->last_stamp_ms) return false;
        if (l->start >= run_next(r->run) || r->removed > (r->has_gaps ? offsets_in(l, i) : 0)) return false;
        bytes += run_size(r->run);
        removed += r->removed;
    }
    return bytes == l->bytes && removed == l->removed && l->newest <= l->next && l->start <= l->next;
}
