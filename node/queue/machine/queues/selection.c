#include "node/queue/machine/queues/selection.h"

#include "base/bisect.h"
#include "node/queue/machine/queues/lookahead.h"

enum { COMPACT_MIN = 16 /* matches */ };

struct selection *selection_open(struct queue *q, struct slice text)
{
    struct selection *s = q->selections ? map_str_get(&q->selections->by_text, text) : NULL;
    struct selector *selector = s ? NULL : selector_create(text, &(struct err){0});
    if (!selector) return s;
    if (!q->selections) {
        q->selections = mem_zalloc(sizeof *q->selections);
        list_init(&q->selections->all);
        map_str_guard(&q->selections->by_text);
        q->has_extras = true;
    }
    s = mem_alloc(sizeof *s + text.size);
    *s = (struct selection){.queue = q, .selector = selector, .text = slice_of(s + 1, text.size)};
    memcpy(s + 1, text.data, text.size);
    list_init(&s->scan_link);
    list_append(&q->selections->all, &s->link);
    map_str_set(&q->selections->by_text, s->text, s);
    return s;
}

void selection_join(struct selection *s, struct consumer *c)
{
    CHECK(!c->selection);
    CHECK(c->queue == s->queue);
    c->selection = s;
    s->consumers++;
    s->queue->selections->consumers++;
}

void selection_start(struct queue_machine *m, struct selection *s, struct consumer *c)
{
    const struct queue *q = s->queue;
    for (unsigned i = 0; !s->consumers && i < q->level_count; i++) {
        const struct level *l = q->levels[i];
        if (!l || !l->next || !(l->ready || q->unacked || q->delayed_count)) continue;
        struct matches *matches = selection_level(s, (uint8_t)i);
        matches->gap_end = l->next;
        selection_request_scan(m, s, matches);
    }
    selection_join(s, c);
}

void selection_leave(struct consumer *c)
{
    struct selection *s = c->selection;
    struct selections *all = c->queue->selections;
    CHECK(s->consumers);
    c->selection = NULL;
    all->consumers--;
    if (--s->consumers) return;
    map_str_remove(&all->by_text, s->text);
    list_remove(&s->link);
    list_remove(&s->scan_link);
    for (unsigned i = 0; i < s->level_count; i++) mem_free(s->levels[i].numbers);
    mem_free(s->levels);
    selector_destroy(s->selector);
    mem_free(s);
    if (all->consumers) return;
    map_str_close(&all->by_text);
    mem_free(all);
    c->queue->selections = NULL;
}

bool selection_is_searching(const struct consumer *c)
{
    return c->selection && !list_empty(&c->selection->scan_link);
}

void selection_set_behind(struct queue_machine *m, struct selection *s, bool is_behind)
{
    struct queue *q = s->queue;
    if (s->is_behind == is_behind) return;
    s->is_behind = is_behind;
    if (is_behind) {
        q->selections->behind++;
    } else if (!--q->selections->behind) {
        queue_update_timer(m, q);
        if (queue_is_too_long(q)) queue_trim_at(m, q, m->now_ms);
    }
}

/* --- matches --- */

struct matches *selection_level(struct selection *s, uint8_t level)
{
    if (level >= s->level_count) s->levels = mem_realloc(s->levels, (level + 1U) * sizeof *s->levels);
    while (s->level_count <= level) s->levels[s->level_count++] = (struct matches){0};
    return &s->levels[level];
}

static size_t count_below(const struct matches *matches, uint64_t number)
{
    size_t count = matches->count;
    if (count && matches->numbers[count - 1] < number) return count;
    return BISECT(i, 0, count, matches->numbers[i] < number);
}

bool selection_covers(const struct selection *s, uint8_t level, uint64_t number)
{
    if (level >= s->level_count) return false;
    const struct matches *matches = &s->levels[level];
    size_t at = count_below(matches, number);
    return (at < matches->count && matches->numbers[at] == number) ||
           (number >= matches->gap && number < matches->gap_end);
}

static bool has_gap(const struct matches *matches)
{
    return matches->gap < matches->gap_end;
}

static size_t count_before_gap(const struct matches *matches)
{
    return has_gap(matches) ? count_below(matches, matches->gap) : matches->count;
}

static size_t window_of(const struct queue_machine *m)
{
    return bound_or(m->bounds.selector_matches, SELECTION_MATCHES_MAX);
}

void selection_request_scan(struct queue_machine *m, struct selection *s, struct matches *matches)
{
    if (has_gap(matches) && count_before_gap(matches) <= matches->first + window_of(m) / 2) matches->wants_scan = true;
    if (matches->wants_scan && list_empty(&s->scan_link)) list_append(&m->queueing->scans, &s->scan_link);
}

/* It reads no index, and gives the same answer whether or not the page is in memory. */
static void compact(struct level *l, struct matches *matches)
{
    size_t first = matches->first;
    matches->kept = 0;
    for (size_t i = 0; i < matches->count; i++) {
        if (lookahead_state_of(l, matches->numbers[i]) != SLOT_GONE)
            matches->numbers[matches->kept++] = matches->numbers[i];
        else matches->first -= i < first;
    }
    matches->count = matches->kept;
    CHECK(matches->first <= matches->count);
}

void selection_add(struct selection *s, uint8_t level, const uint64_t *numbers, size_t count)
{
    struct matches *matches = selection_level(s, level);
    if (!count) return;
    if (matches->count >= 2 * matches->kept + COMPACT_MIN) compact(s->queue->levels[level], matches);
    size_t at = count_below(matches, numbers[0]);
    CHECK(at >= matches->first);
    CHECK(at == matches->count || matches->numbers[at] > numbers[count - 1]);
    matches->numbers = mem_grow(matches->numbers, &matches->capacity, matches->count + count, sizeof *numbers);
    memmove(matches->numbers + at + count, matches->numbers + at, (matches->count - at) * sizeof *numbers);
    memcpy(matches->numbers + at, numbers, count * sizeof *numbers);
    matches->count += count;
    s->queue->selections->is_idle = false;
}

/* There is only one gap, so the matches that were found behind it are forgotten. */
static void extend_gap(struct matches *matches, uint64_t number)
{
    CHECK(number >= matches->gap_end);
    matches->count = count_before_gap(matches);
    if (!has_gap(matches)) matches->gap = number;
    matches->gap_end = number + 1;
}

static bool try_spend(struct queue_machine *m, uint64_t *allowance, uint64_t work)
{
    if (work <= *allowance) *allowance -= work;
    else if (m->entry_selector_work + work <= SELECTION_ENTRY_WORK) m->entry_selector_work += work;
    else return false;
    return true;
}

void selections_note_arrival(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number,
                             const struct slot *slot)
{
    struct content content;
    struct selector_message message;
    CHECK(content_decode(part_slice(stored_part(&slot->content)), &content));
    selector_message_init(&message, content.properties, content.envelope);
    message.lacks_jms_ids = !machine_has(m, SINCE_JMS_IDS);
    uint64_t allowance = SELECTION_MESSAGE_WORK + SELECTION_BYTE_WORK * message.size;
    LIST_FOR(&q->selections->all, link) {
        struct selection *s = LIST_ITEM(link, struct selection, link);
        bool is_tested = try_spend(m, &allowance, selector_work(s->selector, &message));
        if (is_tested && !selector_matches(s->selector, &message)) continue;
        struct matches *matches = selection_level(s, level);
        if (is_tested && matches->count - matches->first < window_of(m)) selection_add(s, level, &number, 1);
        else extend_gap(matches, number);
        selection_request_scan(m, s, matches);
        if (!is_tested && matches->wants_scan) selection_set_behind(m, s, true);
    }
}

void selections_note_return(struct queue *q, uint8_t level, uint64_t number)
{
    LIST_FOR(&q->selections->all, link) {
        struct selection *s = LIST_ITEM(link, struct selection, link);
        if (level >= s->level_count) continue;
        struct matches *matches = &s->levels[level];
        size_t at = count_below(matches, number);
        if (at < matches->first && matches->numbers[at] == number) matches->first = at;
    }
    q->selections->is_idle = false;
}

/* --- the next delivery --- */

static bool next_at_level(struct queue_machine *m, struct consumer *c, uint8_t level, struct group_choice *next)
{
    struct matches *matches = &c->selection->levels[level];
    struct level *l = c->queue->levels[level];
    size_t end = count_before_gap(matches), passed = 0;
    for (size_t at = matches->first; at < end && passed < SELECTION_LOOKAHEAD; at++) {
        uint64_t number = matches->numbers[at];
        bool is_ready = lookahead_state_of(l, number) == SLOT_READY;
        if (is_ready) {
            *next = (struct group_choice){c, lookahead_slot(m, l, number), number, level};
            if (c->queue->groups && !groups_allow(c, level_key(l, number))) {
                passed++;
                continue;
            }
        }
        if (!passed) matches->first = at + 1;
        if (is_ready) return true;
    }
    return false;
}

static bool next_match(struct queue_machine *m, struct consumer *c, struct group_choice *next)
{
    for (unsigned i = c->selection->level_count; i-- > 0;) {
        struct matches *matches = &c->selection->levels[i];
        if (matches->first < matches->count) {
            bool is_found = next_at_level(m, c, (uint8_t)i, next);
            selection_request_scan(m, c->selection, matches);
            if (is_found) return true;
        }
        if (matches->wants_scan) return false; /* Lower priorities wait for the result. */
    }
    return false;
}

static bool has_candidates(const struct selection *s)
{
    for (unsigned i = 0; i < s->level_count; i++)
        if (s->levels[i].first < s->levels[i].count) return true;
    return false;
}

bool selections_next(struct queue_machine *m, struct queue *q, struct group_choice *next)
{
    bool is_idle = true, has_asked_groups = false;
    if (q->selections->is_idle && q->selections->consumers == q->consumer_count) return false;
    LIST_FOR(&q->consumers, link) {
        struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (c->selection) {
            if (!has_candidates(c->selection)) continue;
            if (consumer_can_take(c) && next_match(m, c, next)) return !lookahead_holds_back(m, q, next);
            is_idle = false;
        } else if (!has_asked_groups && consumer_can_take(c)) {
            next->consumer = c;
            if (!q->groups) return priority_next(m, q, next);
            if (groups_next(m, q, NULL, next)) return true;
            has_asked_groups = true;
        }
    }
    q->selections->is_idle = is_idle;
    return false;
}

bool selections_missed_delivery(const struct queue *q)
{
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        if (consumer_can_take(c) && !selection_is_searching(c) && (!c->selection || has_candidates(c->selection)))
            return true;
    }
    return false;
}
