/* Lists and finds queued messages for repairs (contents.h). */
#include "node/queue/machine/queues/private.h"

enum { PAGES_PER_CALL = 256 /* that one call may pass without finding anything */ };

static uint64_t place_of(uint64_t level, uint64_t number)
{
    CHECK(level <= UINT8_MAX);
    return level << CONTENT_PRIORITY_SHIFT | number;
}

static uint64_t level_of(uint64_t place)
{
    return place >> CONTENT_PRIORITY_SHIFT;
}

static uint64_t number_of(uint64_t place)
{
    return place - place_of(level_of(place), 0);
}

static bool page_uses(const struct page *p, uint32_t segment)
{
    CHECK(p->paged_out);
    for (unsigned i = 0; i < p->segment_count; i++)
        if (p->segments[i].segment == segment) return true;
    return p->index.segment == segment;
}

/* `name` is that of the page's first slot. Returns false if the page's index is unreadable. */
static bool list_page(struct queue_machine *m, uint32_t segment, const struct page *p, struct content_name name,
                      struct buf *items)
{
    CHECK(name.number % PAGE_SLOTS == 0);
    struct location locations[PAGE_SLOTS];
    if (p->paged_out && !page_uses(p, segment)) return true;
    if (!page_locations(p, m->store, locations)) return false;
    for (unsigned i = 0; i < PAGE_SLOTS; i++, name.number++) {
        struct content_item item = {.name = name, .where = locations[i], .exists = true, .queue = name.owner};
        if (item.where.segment == segment) buf_put(items, &item, sizeof item);
    }
    return true;
}

/* Moves the cursor to the first page at or after it. Returns false if there is none. */
static bool seek_page(const struct queue_machine *m, struct content_name *cursor, const struct page **page)
{
    for (size_t i = queue_order_position(m, cursor->owner); i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        if (q->id != cursor->owner) *cursor = (struct content_name){CONTENT_QUEUED, q->id, 0};
        for (uint64_t level = level_of(cursor->number); level < q->level_count; level++) {
            const struct level *l = q->levels[level];
            uint64_t number = level == level_of(cursor->number) ? number_of(cursor->number) : 0;
            if (l && number < l->first_page * PAGE_SLOTS) number = l->first_page * PAGE_SLOTS;
            if (!l || number >= l->next) continue;
            *cursor = (struct content_name){CONTENT_QUEUED, q->id, place_of(level, number)};
            *page = level_page(l, number);
            return true;
        }
    }
    return false;
}

enum machine_listing queues_list_contents(struct queue_machine *m, uint32_t segment, struct content_name *cursor,
                                          struct buf *items)
{
    CHECK(!items->size);
    for (unsigned pages = 0; pages < PAGES_PER_CALL && !items->size; pages++) {
        const struct page *p;
        if (!seek_page(m, cursor, &p)) return LISTING_ENDS;
        bool is_readable = !p || list_page(m, segment, p, *cursor, items);
        cursor->number += PAGE_SLOTS;
        if (!is_readable) return LISTING_SKIPS_PAGE;
    }
    return LISTING_CONTINUES;
}

/* The index that was read last. Neighbours are usually asked for together. */
struct index_cache {
    const struct page *page;
    bool is_readable;
    struct location locations[PAGE_SLOTS];
};

static void find_queued(struct queue_machine *m, struct content_item *item, struct index_cache *cache)
{
    CHECK(!item->exists);
    const struct queue *q = queue_find(m, item->name.owner);
    uint64_t level = level_of(item->name.number), number = number_of(item->name.number);
    struct level *l = q && level < q->level_count ? q->levels[level] : NULL;
    const struct page *p = l ? level_page(l, number) : NULL;
    if (!p || page_is_hole(p, number)) return;
    if (!p->paged_out) {
        const struct slot *slot = level_slot(l, number, m->store);
        if (slot) content_item_fill(item, &slot->content);
        return;
    }
    if (cache->page != p) cache->is_readable = page_read_locations(p, m->store, cache->locations);
    cache->page = p;
    if (cache->is_readable) content_item_fill(item, &(struct stored){.where = cache->locations[number % PAGE_SLOTS]});
}

void queues_find_contents(struct queue_machine *m, struct content_item *items, size_t count)
{
    struct index_cache cache = {0};
    for (size_t i = 0; i < count; i++)
        if (items[i].name.kind == CONTENT_QUEUED) find_queued(m, &items[i], &cache);
}
