#include "node/queue/machine/producers.h"

#include "base/check.h"
#include "base/fiber.h"
#include "base/mem.h"

enum { COST_RANGE = 20 /* ns, for the fiber */ };

struct range {
    uint64_t first, last;
};

struct refusals {
    struct list link;
    struct buf name;
    struct range *ranges; /* ascending and disjoint */
    size_t count, capacity;
};

static struct refusals *add_refusals(struct producers *p, struct slice name)
{
    CHECK(!map_str_get(&p->refusals, name));
    struct refusals *r = mem_zalloc(sizeof *r);
    buf_reserve(&r->name, 1); /* An empty name needs an address, too. */
    buf_put_slice(&r->name, name);
    map_str_set(&p->refusals, buf_slice(&r->name), r);
    list_append(&p->refusal_order, &r->link);
    return r;
}

static void remove_refusals(struct producers *p, struct refusals *r)
{
    CHECK(p->range_count >= r->count);
    p->range_count -= r->count;
    map_str_remove(&p->refusals, buf_slice(&r->name));
    list_remove(&r->link);
    buf_close(&r->name);
    mem_free(r->ranges);
    mem_free(r);
}

static struct refusals *find_refusals(const struct producers *p, struct slice name)
{
    return p->range_count ? map_str_get(&p->refusals, name) : NULL;
}

void producers_init(struct producers *p)
{
    *p = (struct producers){0};
    recall_init(&p->highest);
    map_str_guard(&p->refusals);
    list_init(&p->refusal_order);
}

void producers_close(struct producers *p)
{
    LIST_FOR_SAFE(&p->refusal_order, link) remove_refusals(p, LIST_ITEM(link, struct refusals, link));
    CHECK(!p->range_count);
    map_str_close(&p->refusals);
    recall_close(&p->highest);
}

/* --- ranges --- */

/* Returns the index of the first range that does not end before `sequence`. */
static size_t search(const struct refusals *r, uint64_t sequence)
{
    size_t low = 0, high = r->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (r->ranges[middle].last < sequence) low = middle + 1;
        else high = middle;
    }
    return low;
}

static bool is_refused(const struct refusals *r, uint64_t sequence)
{
    if (!r) return false;
    size_t at = search(r, sequence);
    return at < r->count && r->ranges[at].first <= sequence;
}

static void insert_range(struct producers *p, struct refusals *r, size_t at, struct range range)
{
    CHECK(range.first <= range.last);
    CHECK(!at || r->ranges[at - 1].last < range.first);
    CHECK(at == r->count || range.last < r->ranges[at].first);
    r->ranges = mem_grow(r->ranges, &r->capacity, r->count + 1, sizeof *r->ranges);
    memmove(r->ranges + at + 1, r->ranges + at, (r->count++ - at) * sizeof *r->ranges);
    r->ranges[at] = range;
    p->range_count++;
}

static void remove_range(struct producers *p, struct refusals *r, size_t at)
{
    CHECK(at < r->count);
    memmove(r->ranges + at, r->ranges + at + 1, (--r->count - at) * sizeof *r->ranges);
    p->range_count--;
}

/* Nothing is stored between two ranges above the highest number, so joining those admits no duplicate. Otherwise the
 * oldest numbers are the least likely to be sent again. */
static void join_two_ranges(struct producers *p, struct refusals *r)
{
    CHECK(r->count >= 2);
    const struct recall_entry *highest = recall_find(&p->highest, buf_slice(&r->name));
    size_t at = !highest || highest->value < r->ranges[r->count - 2].last ? r->count - 2 : 0;
    r->ranges[at].last = r->ranges[at + 1].last;
    remove_range(p, r, at + 1);
}

/* May free `changed`. Refusals are never forgotten without the highest number, which would make them duplicates. */
static void enforce_bounds(struct producers *p, struct refusals *changed)
{
    if (changed->count > PRODUCER_RANGES_MAX) join_two_ranges(p, changed);
    if (!changed->count) remove_refusals(p, changed);
    if (p->range_count <= PRODUCERS_RANGES_MAX && p->refusals.count <= DEDUP_PRODUCERS_MAX) return;
    struct refusals *oldest = LIST_ITEM(p->refusal_order.next, struct refusals, link);
    struct recall_entry *highest = recall_find(&p->highest, buf_slice(&oldest->name));
    if (highest) recall_remove(&p->highest, highest);
    remove_refusals(p, oldest);
    CHECK(p->range_count <= PRODUCERS_RANGES_MAX);
}

/* --- messages --- */

bool producers_know(const struct producers *p, struct slice name, uint64_t sequence)
{
    const struct recall_entry *highest = recall_find(&p->highest, name);
    return highest && sequence <= highest->value && !is_refused(find_refusals(p, name), sequence);
}

void producers_note_stored(struct producers *p, struct slice name, uint64_t sequence)
{
    struct recall_entry *highest = recall_find(&p->highest, name);
    if (highest) {
        if (sequence > highest->value) highest->value = sequence;
        recall_touch(&p->highest, highest);
    } else {
        if (recall_count(&p->highest) >= DEDUP_PRODUCERS_MAX) recall_remove(&p->highest, recall_oldest(&p->highest));
        recall_add(&p->highest, name, sequence);
    }
    struct refusals *r = find_refusals(p, name);
    if (!is_refused(r, sequence)) return;
    size_t at = search(r, sequence);
    struct range range = r->ranges[at];
    remove_range(p, r, at);
    if (sequence < range.last) insert_range(p, r, at, (struct range){sequence + 1, range.last});
    if (sequence > range.first) insert_range(p, r, at, (struct range){range.first, sequence - 1});
    enforce_bounds(p, r);
}

void producers_note_refused(struct producers *p, struct slice name, uint64_t sequence)
{
    struct refusals *r = find_refusals(p, name);
    if (is_refused(r, sequence) || producers_know(p, name, sequence)) return;
    if (!r) r = add_refusals(p, name);
    list_remove(&r->link);
    list_append(&p->refusal_order, &r->link);
    size_t at = search(r, sequence);
    if (at && r->ranges[at - 1].last + 1 == sequence) r->ranges[at - 1].last = sequence;
    else insert_range(p, r, at, (struct range){sequence, sequence});
    enforce_bounds(p, r);
}

/* --- manifest --- */

void producers_encode_refusals(const struct producers *p, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, p->refusals.count);
    LIST_FOR(&p->refusal_order, link) {
        const struct refusals *r = LIST_ITEM(link, struct refusals, link);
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

static void decode_ranges(struct producers *p, struct refusals *refusals, struct reader *r)
{
    uint64_t count = reader_varint(r);
    if (!count || count > PRODUCER_RANGES_MAX || p->range_count + count > PRODUCERS_RANGES_MAX) reader_fail(r);
    for (size_t at = 0; at < count && !r->failed; at++) {
        struct range range = {.first = reader_varint(r)};
        range.last = reader_varint(r);
        if (range.last < range.first || (at && range.first <= refusals->ranges[at - 1].last)) reader_fail(r);
        else insert_range(p, refusals, at, range);
    }
}

void producers_decode_refusals(struct producers *p, struct reader *r)
{
    CHECK(!p->range_count);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct slice name = reader_counted(r);
        if (r->failed || find_refusals(p, name)) reader_fail(r);
        else decode_ranges(p, add_refusals(p, name), r);
    }
}
