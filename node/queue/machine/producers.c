#include "node/queue/machine/producers.h"

#include "base/bisect.h"
#include "base/check.h"
#include "base/fiber.h"
#include "base/mem.h"

enum { COST_RANGE = 20 /* ns, for the fiber */ };

struct range {
    uint64_t first, last;
};

struct range_set {
    struct list link;
    struct buf name;
    struct range *ranges; /* ascending and disjoint */
    size_t count, capacity;
};

static struct range_set *add_set(struct range_table *t, struct slice name)
{
    CHECK(!map_str_get(&t->by_name, name));
    struct range_set *r = mem_zalloc(sizeof *r);
    buf_reserve(&r->name, 1); /* An empty name needs an address, too. */
    buf_put_slice(&r->name, name);
    map_str_set(&t->by_name, buf_slice(&r->name), r);
    list_append(&t->order, &r->link);
    return r;
}

static void remove_set(struct range_table *t, struct range_set *r)
{
    CHECK(t->range_count >= r->count);
    t->range_count -= r->count;
    map_str_remove(&t->by_name, buf_slice(&r->name));
    list_remove(&r->link);
    buf_close(&r->name);
    mem_free(r->ranges);
    mem_free(r);
}

static struct range_set *find_set(const struct range_table *t, struct slice name)
{
    return t->range_count ? map_str_get(&t->by_name, name) : NULL;
}

/* Finds or adds the set, and makes it the newest. */
static struct range_set *touch_set(struct range_table *t, struct slice name)
{
    struct range_set *r = find_set(t, name);
    if (!r) return add_set(t, name);
    list_remove(&r->link);
    list_append(&t->order, &r->link);
    return r;
}

/* Returns the oldest set if the table exceeds its bounds, or NULL. */
static struct range_set *excess_set(const struct range_table *t)
{
    if (t->range_count <= PRODUCERS_RANGES_MAX && t->by_name.count <= DEDUP_PRODUCERS_MAX) return NULL;
    return LIST_ITEM(t->order.next, struct range_set, link);
}

static void init_table(struct range_table *t)
{
    *t = (struct range_table){0};
    map_str_guard(&t->by_name);
    list_init(&t->order);
}

static void close_table(struct range_table *t)
{
    LIST_FOR_SAFE(&t->order, link) remove_set(t, LIST_ITEM(link, struct range_set, link));
    CHECK(!t->range_count);
    map_str_close(&t->by_name);
}

void producers_init(struct producers *p)
{
    *p = (struct producers){0};
    recall_init(&p->highest);
    init_table(&p->refusals);
    init_table(&p->gaps);
}

void producers_close(struct producers *p)
{
    close_table(&p->refusals);
    close_table(&p->gaps);
    recall_close(&p->highest);
}

/* --- ranges --- */

/* Returns the index of the first range that does not end before `sequence`. */
static size_t search(const struct range_set *r, uint64_t sequence)
{
    return BISECT(i, 0, r->count, r->ranges[i].last < sequence);
}

static bool contains(const struct range_set *r, uint64_t sequence)
{
    if (!r) return false;
    size_t at = search(r, sequence);
    return at < r->count && r->ranges[at].first <= sequence;
}

static void insert_range(struct range_table *t, struct range_set *r, size_t at, struct range range)
{
    CHECK(range.first <= range.last);
    CHECK(!at || r->ranges[at - 1].last < range.first);
    CHECK(at == r->count || range.last < r->ranges[at].first);
    r->ranges = mem_grow(r->ranges, &r->capacity, r->count + 1, sizeof *r->ranges);
    memmove(r->ranges + at + 1, r->ranges + at, (r->count++ - at) * sizeof *r->ranges);
    r->ranges[at] = range;
    t->range_count++;
}

static void remove_range(struct range_table *t, struct range_set *r, size_t at)
{
    CHECK(at < r->count);
    memmove(r->ranges + at, r->ranges + at + 1, (--r->count - at) * sizeof *r->ranges);
    t->range_count--;
}

/* Returns the set that contained `sequence`, which may now be empty, or NULL. */
static struct range_set *remove_number(struct range_table *t, struct slice name, uint64_t sequence)
{
    struct range_set *r = find_set(t, name);
    if (!contains(r, sequence)) return NULL;
    size_t at = search(r, sequence);
    struct range range = r->ranges[at];
    remove_range(t, r, at);
    if (sequence < range.last) insert_range(t, r, at, (struct range){sequence + 1, range.last});
    if (sequence > range.first) insert_range(t, r, at, (struct range){range.first, sequence - 1});
    return r;
}

/* --- bounds --- */

/* Nothing is stored between two ranges above the highest number, so joining those admits no duplicate. Otherwise the
 * oldest numbers are the least likely to be sent again. */
static void join_two_refusals(struct producers *p, struct range_set *r)
{
    CHECK(r->count >= 2);
    const struct recall_entry *highest = recall_find(&p->highest, buf_slice(&r->name));
    size_t at = !highest || highest->value < r->ranges[r->count - 2].last ? r->count - 2 : 0;
    r->ranges[at].last = r->ranges[at + 1].last;
    remove_range(&p->refusals, r, at + 1);
}

static void forget_producer(struct producers *p, struct recall_entry *highest)
{
    struct range_set *gaps = find_set(&p->gaps, slice_of(highest->key, highest->size));
    if (gaps) remove_set(&p->gaps, gaps);
    recall_remove(&p->highest, highest);
}

/* May free `changed`. Refusals are never forgotten without the highest number, which would make them duplicates. */
static void bound_refusals(struct producers *p, struct range_set *changed)
{
    if (changed->count > PRODUCER_RANGES_MAX) join_two_refusals(p, changed);
    if (!changed->count) remove_set(&p->refusals, changed);
    struct range_set *oldest = excess_set(&p->refusals);
    if (!oldest) return;
    struct recall_entry *highest = recall_find(&p->highest, buf_slice(&oldest->name));
    if (highest) forget_producer(p, highest);
    remove_set(&p->refusals, oldest);
    CHECK(p->refusals.range_count <= PRODUCERS_RANGES_MAX);
}

/* Joins the lowest gaps so that at most `kept` remain. The stored numbers between them become new again. */
static void join_lowest_gaps(struct range_table *gaps, struct range_set *r, size_t kept)
{
    CHECK(kept);
    if (r->count <= kept) return;
    size_t removed = r->count - kept;
    struct range *ranges = mem_alloc(kept * sizeof *ranges);
    memcpy(ranges, r->ranges + removed, kept * sizeof *ranges);
    ranges[0].first = r->ranges[0].first;
    mem_free(r->ranges);
    r->ranges = ranges;
    r->count = r->capacity = kept;
    gaps->range_count -= removed;
}

/* May free `changed`. Many producers leave a gap with every message, so each step makes room for many more. A full
 * table forgets no producer, because a few active ones can fill it, and their latest numbers are the ones they repeat. */
static void bound_gaps(struct range_table *gaps, struct range_set *changed)
{
    if (changed->count > PRODUCER_RANGES_MAX) join_lowest_gaps(gaps, changed, PRODUCER_GAPS_KEPT);
    if (!changed->count) remove_set(gaps, changed);
    if (gaps->range_count <= PRODUCERS_RANGES_MAX) return;
    size_t share = PRODUCERS_GAPS_KEPT / gaps->by_name.count;
    LIST_FOR(&gaps->order, link) join_lowest_gaps(gaps, LIST_ITEM(link, struct range_set, link), share);
    CHECK(gaps->range_count <= PRODUCERS_GAPS_KEPT);
}

/* --- messages --- */

bool producers_know(const struct producers *p, struct slice name, uint64_t sequence)
{
    const struct recall_entry *highest = recall_find(&p->highest, name);
    return highest && sequence <= highest->value && !contains(find_set(&p->refusals, name), sequence) &&
           !contains(find_set(&p->gaps, name), sequence);
}

static void add_gap(struct range_table *gaps, struct slice name, struct range gap)
{
    struct range_set *r = touch_set(gaps, name);
    insert_range(gaps, r, r->count, gap);
    bound_gaps(gaps, r);
}

void producers_note_stored(struct producers *p, struct slice name, uint64_t sequence, bool keeps_gap)
{
    struct recall_entry *highest = recall_find(&p->highest, name);
    uint64_t expected = highest ? highest->value + 1 : 0;
    bool is_late = highest && sequence <= highest->value;
    if (highest) {
        if (!is_late) highest->value = sequence;
        recall_touch(&p->highest, highest);
    } else {
        if (recall_count(&p->highest) >= DEDUP_PRODUCERS_MAX) forget_producer(p, recall_oldest(&p->highest));
        recall_add(&p->highest, name, sequence);
    }
    if (is_late) {
        struct range_set *gaps = remove_number(&p->gaps, name, sequence);
        if (gaps) bound_gaps(&p->gaps, gaps);
    } else if (keeps_gap && sequence > expected) {
        add_gap(&p->gaps, name, (struct range){expected, sequence - 1});
    }
    struct range_set *refusals = remove_number(&p->refusals, name, sequence);
    if (refusals) bound_refusals(p, refusals);
}

void producers_note_refused(struct producers *p, struct slice name, uint64_t sequence)
{
    if (contains(find_set(&p->refusals, name), sequence) || producers_know(p, name, sequence)) return;
    struct range_set *r = touch_set(&p->refusals, name);
    size_t at = search(r, sequence);
    if (at && r->ranges[at - 1].last + 1 == sequence) r->ranges[at - 1].last = sequence;
    else insert_range(&p->refusals, r, at, (struct range){sequence, sequence});
    bound_refusals(p, r);
}

void producers_delete(struct producers *p, struct slice name)
{
    struct recall_entry *highest = recall_find(&p->highest, name);
    struct range_set *refusals = find_set(&p->refusals, name);
    if (highest) forget_producer(p, highest);
    if (refusals) remove_set(&p->refusals, refusals);
}

/* --- manifest --- */

void range_table_encode(const struct range_table *t, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, t->by_name.count);
    LIST_FOR(&t->order, link) {
        const struct range_set *r = LIST_ITEM(link, struct range_set, link);
        CHECK(r->count);
        buf_put_counted(b, buf_slice(&r->name));
        buf_put_varint(b, r->count);
        for (size_t i = 0; i < r->count; i++) {
            buf_put_varint(b, r->ranges[i].first);
            buf_put_varint(b, r->ranges[i].last);
            fiber_worked(f, COST_RANGE);
        }
    }
}

static void decode_ranges(struct range_table *t, struct range_set *set, struct reader *r)
{
    uint64_t count = reader_varint(r);
    if (!count || count > PRODUCER_RANGES_MAX || t->range_count + count > PRODUCERS_RANGES_MAX) reader_fail(r);
    for (size_t at = 0; at < count && !r->failed; at++) {
        struct range range = {.first = reader_varint(r)};
        range.last = reader_varint(r);
        if (range.last < range.first || (at && range.first <= set->ranges[at - 1].last)) reader_fail(r);
        else insert_range(t, set, at, range);
    }
}

void range_table_decode(struct range_table *t, struct reader *r)
{
    CHECK(!t->range_count);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct slice name = reader_counted(r);
        if (r->failed || find_set(t, name)) reader_fail(r);
        else decode_ranges(t, add_set(t, name), r);
    }
}

void producers_decode_gaps(struct producers *p, struct reader *r)
{
    range_table_decode(&p->gaps, r);
    if (p->gaps.by_name.count > DEDUP_PRODUCERS_MAX) reader_fail(r);
    if (r->failed) return;
    LIST_FOR(&p->gaps.order, link) {
        const struct range_set *gaps = LIST_ITEM(link, struct range_set, link);
        const struct recall_entry *highest = recall_find(&p->highest, buf_slice(&gaps->name));
        if (!highest || highest->value <= gaps->ranges[gaps->count - 1].last) reader_fail(r);
    }
}
