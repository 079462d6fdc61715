/* Closes the gaps of selections (selector_scan.h). */
#include "base/hash.h"
#include "node/queue/machine/queues/selection.h"

enum {
    SCAN_MESSAGES_MAX = SELECTOR_SCAN_MESSAGES + PAGE_SLOTS,
    COMMAND_WORK = 16 /* of sending a byte of a selector */
};

bool queue_machine_wants_scan(const struct queue_machine *m)
{
    return !list_empty(&m->queueing->scans);
}

uint64_t queue_machine_scans_applied(const struct queue_machine *m)
{
    return m->queueing->scans_applied;
}

/* Selectors at the same position share their reads, so most scans let one that is slightly behind catch up. The others
 * go strictly in turn, so that new selectors cannot starve old ones. */
static const struct matches *choose_start(const struct selection *s, uint8_t level)
{
    enum { STRICT_EVERY = 4, CATCH_UP_MESSAGES = 64 * SELECTOR_SCAN_MESSAGES };
    const struct matches *own = &s->levels[level], *last = own;
    if (hash_u64(s->queue->selections->scans++) % STRICT_EVERY == 0) return own;
    LIST_FOR(&s->queue->selections->all, link) {
        const struct selection *other = LIST_ITEM(link, struct selection, link);
        const struct matches *its = level < other->level_count ? &other->levels[level] : own;
        if (its->wants_scan && its->gap < last->gap && own->gap - its->gap <= CATCH_UP_MESSAGES) last = its;
    }
    return last;
}

void queue_machine_begin_scan(struct queue_machine *m, struct selector_scan *scan)
{
    CHECK(queue_machine_wants_scan(m));
    const struct selection *s = LIST_ITEM(m->queueing->scans.next, struct selection, scan_link);
    uint8_t level = (uint8_t)(s->level_count - 1);
    while (level && !s->levels[level].wants_scan) level--;
    const struct matches *matches = choose_start(s, level);
    const struct level *l = s->queue->levels[level];
    CHECK(matches->wants_scan);
    *scan = (struct selector_scan){s->queue->id, matches->gap, matches->gap, level};
    if (scan->end < l->first_page * PAGE_SLOTS) scan->end = l->first_page * PAGE_SLOTS;
    enum { PAGES_MAX = 64 }; /* Sparse pages have few messages, but each needs a read. */
    for (unsigned pages = 0;
         scan->end < matches->gap_end && scan->list.count < SELECTOR_SCAN_MESSAGES && pages < PAGES_MAX;) {
        const struct page *p = level_page(l, scan->end);
        if (p && p->live) {
            queue_machine_browse(m, scan->queue, move_place(level, scan->end), &scan->list);
            if (scan->list.unreadable) break;
            pages++;
        }
        scan->end = (scan->end / PAGE_SLOTS + 1) * PAGE_SLOTS;
    }
    if (scan->end > l->next) scan->end = l->next;
    CHECK(scan->list.count <= SCAN_MESSAGES_MAX);
}

struct candidate {
    uint64_t number;
    struct selector_message message;
};

struct search {
    struct candidate *candidates; /* One more follows them, whose number is the end of the scan. */
    size_t count;
    uint64_t work;
};

static struct search prepare(const struct selector_scan *scan)
{
    struct search search = {mem_alloc((scan->list.count + 1) * sizeof *search.candidates)};
    search.candidates[scan->list.count].number = scan->end;
    for (; search.count < scan->list.count; search.count++) {
        const struct browsed_message *listed = &scan->list.items[search.count];
        struct candidate *c = &search.candidates[search.count];
        struct content content;
        c->number = move_place_number(listed->position);
        if (!listed->bytes.size || !content_decode(listed->bytes, &content)) break;
        selector_message_init(&c->message, content.properties, content.envelope);
    }
    return search;
}

static void write_command(struct search *search, const struct selection *s, uint8_t level, struct chunk_writer *w)
{
    struct buf b = {0};
    uint64_t next = s->levels[level].gap;
    buf_put_le64(&b, s->queue->id);
    buf_put_counted(&b, s->text);
    buf_put_u8(&b, level);
    buf_put_varint(&b, next);
    const struct candidate *c = search->candidates;
    for (; c < search->candidates + search->count && search->work < SELECTOR_SCAN_WORK; c++) {
        if (c->number < next) continue;
        search->work += selector_work(s->selector, &c->message);
        if (!selector_matches(s->selector, &c->message)) continue;
        buf_put_varint(&b, c->number - next);
        next = c->number + 1;
    }
    CHECK(c->number >= next);
    buf_put_varint(&b, c->number - next);
    search->work += COMMAND_WORK * b.size;
    chunk_writer_begin_command(w, 0, COMMAND_SELECT, b.size);
    buf_put_slice(&w->bytes, buf_slice(&b));
    buf_close(&b);
}

/* Queues take turns, however many selectors each has. */
static void yield_to_other_queues(struct list *scans, uint64_t queue)
{
    const struct list *last = scans->previous;
    LIST_FOR_SAFE(scans, link) {
        if (LIST_ITEM(link, struct selection, scan_link)->queue->id == queue) {
            list_remove(link);
            list_append(scans, link);
        }
        if (link == last) break;
    }
}

bool queue_machine_finish_scan(struct queue_machine *m, const struct selector_scan *scan, struct chunk_writer *w)
{
    struct list *scans = &m->queueing->scans, *first = scans->next;
    if (list_empty(scans)) return false;
    struct search search = prepare(scan);
    LIST_FOR(scans, link) {
        const struct selection *s = LIST_ITEM(link, struct selection, scan_link);
        if (search.work >= SELECTOR_SCAN_WORK) break;
        if (s->queue->id != scan->queue || scan->level >= s->level_count) continue;
        const struct matches *matches = &s->levels[scan->level];
        if (matches->wants_scan && matches->gap >= scan->first && matches->gap < search.candidates[search.count].number)
            write_command(&search, s, scan->level, w);
    }
    mem_free(search.candidates);
    list_remove(first); /* An unreadable message must not hold up the other selectors. */
    list_append(scans, first);
    yield_to_other_queues(scans, scan->queue);
    return search.work > 0;
}

/* Reads the distances between the matches, of which the last leads to the end of the scan. Returns false, and changes
 * nothing, if they are malformed or do not cover the start of the gap. */
static bool narrow_gap(struct selection *s, uint8_t level, struct reader *r)
{
    struct matches *matches = &s->levels[level];
    uint64_t numbers[SCAN_MESSAGES_MAX], at = reader_varint(r);
    size_t count = 0;
    if (!matches->wants_scan || at > matches->gap) return false;
    for (;; at++) {
        if (__builtin_add_overflow(at, reader_varint(r), &at) || r->failed) return false;
        if (!reader_left(r) || at >= matches->gap_end || count == SCAN_MESSAGES_MAX) break;
        if (at >= matches->gap) numbers[count++] = at;
    }
    if (at <= matches->gap) return false;
    selection_add(s, level, numbers, count);
    matches->gap = at < matches->gap_end ? at : matches->gap_end;
    matches->wants_scan = false;
    return true;
}

void selections_apply(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct reader r = reader_of(command->payload);
    uint64_t id = reader_le64(&r);
    struct queue *q = id ? queue_find(m, id) : NULL;
    struct slice text = q ? reader_counted(&r) : (struct slice){0};
    uint8_t level = reader_u8(&r);
    struct selection *s = !r.failed && q && q->selections ? map_str_get(&q->selections->by_text, text) : NULL;
    m->queueing->scans_applied++;
    if (!s || level >= s->level_count || !narrow_gap(s, level, &r)) return;
    list_remove(&s->scan_link);
    for (unsigned i = 0; i < s->level_count; i++) selection_request_scan(m, s, &s->levels[i]);
    queue_mark_changed(m, q);
    s->delivers_late = s->is_behind;
    queues_deliver_changed(m, effects);
    s->delivers_late = false;
    if (list_empty(&s->scan_link)) selection_set_behind(m, s, false);
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (c->selection == s && c->credit.draining) credit_continue_drain(c, effects);
    }
}
