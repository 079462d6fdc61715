/* Encodes, restores and checks the selections of all queues (selection.h). */
#include "base/fiber.h"
#include "node/queue/machine/queues/selection.h"

enum { COST_ITEM = 100, COST_MATCH = 5 }; /* ns, for the fiber */

bool selections_exist(const struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->selections) return true;
    return false;
}

static void encode_matches(const struct matches *matches, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, matches->gap);
    buf_put_varint(b, matches->gap_end);
    buf_put_u8(b, matches->wants_scan);
    buf_put_varint(b, matches->first);
    buf_put_varint(b, matches->kept);
    buf_put_varint(b, matches->count);
    for (size_t i = 0; i < matches->count; i++)
        buf_put_varint(b, matches->numbers[i] - (i ? matches->numbers[i - 1] : 0));
    fiber_worked(f, COST_ITEM + matches->count * COST_MATCH);
}

static void restore_matches(struct matches *matches, struct reader *r)
{
    matches->gap = reader_varint(r);
    matches->gap_end = reader_varint(r);
    matches->wants_scan = reader_u8(r);
    matches->first = reader_varint(r);
    matches->kept = reader_varint(r);
    for (uint64_t left = reader_varint(r), number = 0; left && !r->failed; left--) {
        number += reader_varint(r);
        matches->numbers = mem_grow(matches->numbers, &matches->capacity, matches->count + 1, sizeof number);
        matches->numbers[matches->count++] = number;
    }
}

static void encode_queue(const struct queue *q, struct buf *b, struct fiber *f)
{
    LIST_FOR(&q->consumers, link) {
        const struct selection *s = LIST_ITEM(link, struct consumer, queue_link)->selection;
        buf_put_counted(b, s ? s->text : slice_str(""));
        fiber_worked(f, COST_ITEM);
    }
    LIST_FOR(&q->selections->all, link) {
        const struct selection *s = LIST_ITEM(link, struct selection, link);
        buf_put_counted(b, s->text);
        buf_put_varint(b, s->level_count);
        for (unsigned i = 0; i < s->level_count; i++) encode_matches(&s->levels[i], b, f);
        buf_put_u8(b, s->is_behind);
    }
}

static void restore_selection(struct queue_machine *m, struct queue *q, struct reader *r)
{
    struct selection *s = map_str_get(&q->selections->by_text, reader_counted(r));
    uint64_t levels = reader_varint(r);
    if (!s || s->level_count || levels > q->level_count) {
        reader_fail(r);
        return;
    }
    list_remove(&s->link);
    list_append(&q->selections->all, &s->link);
    for (unsigned i = 0; i < levels; i++) {
        struct matches *matches = selection_level(s, (uint8_t)i);
        restore_matches(matches, r);
        if (matches->wants_scan) selection_request_scan(m, s, matches);
    }
    selection_set_behind(m, s, reader_u8(r));
}

static void restore_queue(struct queue_machine *m, struct queue *q, struct reader *r)
{
    LIST_FOR(&q->consumers, link) {
        struct slice text = reader_counted(r);
        struct selection *s = text.size ? selection_open(q, text) : NULL;
        if (s) selection_join(s, LIST_ITEM(link, struct consumer, queue_link));
        else if (text.size) reader_fail(r);
    }
    for (size_t i = 0; q->selections && i < q->selections->by_text.count && !r->failed; i++) restore_selection(m, q, r);
}

void selections_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_SELECTORS));
    for (size_t i = 0; i < m->queue_count; i++) {
        buf_put_u8(b, m->order[i]->selections != NULL);
        if (m->order[i]->selections) encode_queue(m->order[i], b, f);
    }
}

void selections_restore(struct queue_machine *m, struct reader *r)
{
    if (!machine_has(m, SINCE_SELECTORS)) reader_fail(r);
    for (size_t i = 0; i < m->queue_count && !r->failed; i++) {
        owners_charge_queue(m, m->order[i]);
        if (reader_u8(r)) restore_queue(m, m->order[i], r);
    }
}

static const char *find_fault(const struct matches *matches, const struct level *l)
{
    uint64_t next = l ? l->next : 0;
    bool has_gap = matches->gap < matches->gap_end;
    if (matches->gap > matches->gap_end || matches->gap_end > next || (matches->wants_scan && !has_gap))
        return "an invalid gap";
    if (matches->first > matches->count) return "an invalid position";
    if (has_gap && !matches->wants_scan && matches->first == matches->count) return "a gap that nobody searches";
    for (size_t i = 0; i < matches->count; i++) {
        uint64_t number = matches->numbers[i];
        if (number >= next || (i && number <= matches->numbers[i - 1])) return "matches that are out of order";
        if (has_gap && number >= matches->gap && (number < matches->gap_end || i < matches->first))
            return "passed its gap";
        const struct page *p = i < matches->first ? level_page(l, number) : NULL;
        if (p && !p->paged_out && page_slot_state(p, number) == SLOT_READY) return "passed a ready message";
    }
    return NULL;
}

/* Tests the messages whose contents are in memory once more. */
static bool has_missed_match(const struct queue *q, uint8_t level, const struct page *p)
{
    struct content content;
    struct selector_message message;
    struct slot_view view;
    const struct slot *slots = p ? page_view(p, &view) : NULL;
    for (unsigned i = 0; p && i < p->count; i++) {
        const struct stored *stored = &slots[i].content;
        if (!stored->blob || !content_decode(part_slice(stored_part(stored)), &content)) continue;
        selector_message_init(&message, content.properties, content.envelope);
        struct selector_message older = message; /* It may have been tested before SINCE_JMS_IDS. */
        older.lacks_jms_ids = true;
        LIST_FOR(&q->selections->all, link) {
            const struct selection *s = LIST_ITEM(link, struct selection, link);
            if (!selection_covers(s, level, p->number * PAGE_SLOTS + p->base + i) &&
                selector_matches(s->selector, &message) && selector_matches(s->selector, &older))
                return true;
        }
    }
    return false;
}

bool selections_check(const struct queue *q, struct err *err)
{
    if (!q->selections) return true;
    for (unsigned i = 0; i < q->level_count; i++) {
        const struct level *l = q->levels[i];
        for (size_t n = 0; l && n < l->page_count; n++) {
            if (!has_missed_match(q, (uint8_t)i, level_page(l, (l->first_page + n) * PAGE_SLOTS))) continue;
            err_set(err, ERR_INVALID, "a selector of queue %llu has missed a message", (unsigned long long)q->id);
            return false;
        }
    }
    LIST_FOR(&q->selections->all, link) {
        const struct selection *s = LIST_ITEM(link, struct selection, link);
        for (unsigned i = 0; i < s->level_count; i++) {
            const char *fault = find_fault(&s->levels[i], q->levels[i]);
            if (s->is_behind && list_empty(&s->scan_link)) fault = "fallen behind without wanting a scan";
            if (!fault) continue;
            err_set(err, ERR_INVALID, "a selector of queue %llu has %s", (unsigned long long)q->id, fault);
            return false;
        }
    }
    return true;
}
