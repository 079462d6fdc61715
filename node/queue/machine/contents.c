/* Lists the messages that are stored in a segment, and finds messages by the names that all replicas share. */
#include "node/queue/machine/contents.h"

#include "base/hash.h"
#include "node/queue/machine/machine_internal.h"

enum { PAGES_PER_CALL = 256 /* that one call may pass without finding anything */ };

static uint64_t place_of(uint64_t level, uint64_t number)
{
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

const char *content_kind_name(uint8_t kind)
{
    static const char *const names[] = {"stream", "queued", "forwarded", "delayed", "half", "history", "retained"};
    CHECK(kind <= CONTENT_RETAINED);
    return names[kind];
}

uint64_t content_position(uint8_t kind, uint64_t number)
{
    return kind == CONTENT_QUEUED ? number_of(number) : number;
}

/* --- messages outside queues --- */

typedef void (*record_visitor)(void *arg, const struct content_origin *origin, const struct dead_letter_record *record);

/* The other records have no exchange, or keep the name of a queue in that field. */
static struct content_origin origin_of(uint8_t kind, uint64_t number, const struct dead_letter_record *d)
{
    struct content_origin origin = {.name = {kind, 0, number}};
    if (d->vhost.size) origin.vhost = d->vhost;
    if (d->reason == DEAD_DUE || d->reason == DEAD_COMMITTED || d->reason == DEAD_GIVEN_UP)
        origin.exchange = d->exchange;
    return origin;
}

static void visit_half(const struct half *h, record_visitor visit, void *arg)
{
    struct content_origin origin = {.name = {CONTENT_HALF, 0, h->serial}, .exchange = h->names.exchange};
    struct slice user, id;
    half_key_read(h->names.key, &user, &origin.vhost, &id);
    visit(arg, &origin, h->letter);
}

static void visit_numbered(const struct list *records, record_visitor visit, void *arg)
{
    LIST_FOR(records, link) {
        const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        struct content_origin origin = origin_of(CONTENT_FORWARDED, d->number, d);
        visit(arg, &origin, d);
    }
}

static void visit_records(const struct queue_machine *m, record_visitor visit, void *arg)
{
    visit_numbered(&m->dead, visit, arg);
    visit_numbered(&m->outbox.routed, visit, arg);
    for (size_t i = 0; i < m->postponed_count; i++) {
        struct content_origin origin = origin_of(CONTENT_POSTPONED, m->postponed[i]->serial, m->postponed[i]);
        visit(arg, &origin, m->postponed[i]);
    }
    for (size_t i = 0; i < m->halves.count; i++) visit_half(m->halves.heap[i], visit, arg);
    LIST_FOR(&m->mqtt.vhost_order, link) {
        const struct mqtt_vhost *v = LIST_ITEM(link, struct mqtt_vhost, link);
        for (size_t i = 0; i < v->retained_count; i++) {
            struct content_origin origin = {{CONTENT_RETAINED, 0, v->retained[i]->timer.serial}, v->name};
            visit(arg, &origin, v->retained[i]->letter);
        }
    }
    LIST_FOR(&m->histories, at) {
        const struct history *h = LIST_ITEM(at, struct history, link);
        struct content_origin origin = {{CONTENT_HISTORY, history_name_hash(h), 0}, h->vhost, h->exchange};
        LIST_FOR(&h->messages, link) {
            visit(arg, &origin, LIST_ITEM(link, struct dead_letter_record, link));
            origin.name.number++;
        }
    }
}

/* --- listing --- */

struct listing {
    uint32_t segment;
    struct buf *items;
};

static void list_item(const struct listing *l, struct content_name name, struct location where, uint64_t queue,
                      uint64_t label)
{
    struct content_item item = {.name = name, .where = where, .exists = true, .queue = queue, .label = label};
    if (where.segment == l->segment) buf_put(l->items, &item, sizeof item);
}

/* Each message of a history is reported alone, because a discard has to compare its location. */
static void list_record(void *arg, const struct content_origin *origin, const struct dead_letter_record *record)
{
    const struct listing *l = arg;
    if (record->content.where.segment != l->segment) return;
    uint64_t label = hash_bytes(origin->exchange.data, origin->exchange.size, hash_slice(origin->vhost));
    if (origin->name.kind == CONTENT_HISTORY) label = origin->name.number;
    list_item(l, origin->name, record->content.where, record->queue, label);
}

static bool page_uses(const struct page *p, uint32_t segment)
{
    for (unsigned i = 0; i < PAGE_SEGMENTS_MAX; i++)
        if (p->segments[i].segment == segment) return true;
    return p->index.segment == segment;
}

/* `name` is that of the page's first slot. Returns false if the page's index is unreadable. */
static bool list_page(struct queue_machine *m, const struct listing *l, const struct page *p, struct content_name name)
{
    struct location locations[PAGE_SLOTS] = {0};
    if (p->paged_out && !page_uses(p, l->segment)) return true;
    if (p->paged_out && !page_read_locations(p, m->store, locations)) return false;
    for (uint16_t i = 0; p->slots && i < p->count; i++)
        if (p->slots[i].state != SLOT_GONE) locations[p->base + i] = p->slots[i].content.where;
    for (unsigned i = 0; i < PAGE_SLOTS; i++, name.number++) list_item(l, name, locations[i], name.owner, 0);
    return true;
}

/* Moves the cursor to the first page at or after it. Returns false if there is none. */
static bool seek_page(const struct queue_machine *m, struct content_name *cursor, const struct page **page)
{
    size_t low = 0;
    for (size_t high = m->queue_count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (m->order[middle]->id < cursor->owner) low = middle + 1;
        else high = middle;
    }
    for (size_t i = low; i < m->queue_count; i++) {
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

/* Messages move from queues to records and not back, so the records come last. */
enum machine_listing machine_list_contents(void *self, uint32_t segment, struct content_name *cursor, struct buf *items)
{
    struct queue_machine *m = self;
    struct listing l = {segment, items};
    CHECK(segment);
    CHECK(!items->size);
    for (unsigned pages = 0; pages < PAGES_PER_CALL && !items->size; pages++) {
        const struct page *p;
        if (!seek_page(m, cursor, &p)) {
            visit_records(m, list_record, &l);
            return LISTING_ENDS;
        }
        bool is_readable = !p || list_page(m, &l, p, *cursor);
        cursor->number += PAGE_SLOTS;
        if (!is_readable) return LISTING_SKIPS_PAGE;
    }
    return LISTING_CONTINUES;
}

/* --- finding --- */

static void take_content(struct content_item *item, const struct stored *content)
{
    item->exists = true;
    item->where = content->where;
    item->is_intact = content->blob != NULL;
    if (content->blob) item->bytes = (struct part){blob_ref(content->blob), content->offset, content->size};
}

/* The index that was read last. Neighbours are usually asked for together. */
struct index_cache {
    const struct page *page;
    bool is_readable;
    struct location locations[PAGE_SLOTS];
};

static void find_queued(struct queue_machine *m, struct content_item *item, struct index_cache *cache)
{
    const struct queue *q = queue_find(m, item->name.owner);
    uint64_t level = level_of(item->name.number), number = number_of(item->name.number);
    struct level *l = q && level < q->level_count ? q->levels[level] : NULL;
    const struct page *p = l ? level_page(l, number) : NULL;
    if (!p) return;
    if (!p->paged_out) {
        const struct slot *slot = level_slot(l, number, m->store);
        if (slot) take_content(item, &slot->content);
        return;
    }
    if (cache->page != p) cache->is_readable = page_read_locations(p, m->store, cache->locations);
    cache->page = p;
    if (cache->is_readable) take_content(item, &(struct stored){.where = cache->locations[number % PAGE_SLOTS]});
}

static uint64_t key_of(struct content_name name)
{
    return hash_u64(name.number ^ hash_u64(name.owner ^ name.kind)) | 1;
}

static bool is_same_name(struct content_name a, struct content_name b)
{
    return a.kind == b.kind && a.owner == b.owner && a.number == b.number;
}

static void find_record(void *arg, const struct content_origin *origin, const struct dead_letter_record *record)
{
    struct content_item *item = map_u64_get(arg, key_of(origin->name));
    if (item && !item->exists && is_same_name(item->name, origin->name)) take_content(item, &record->content);
}

void machine_find_contents(void *self, struct content_item *items, size_t count)
{
    struct queue_machine *m = self;
    struct index_cache cache = {0};
    struct map_u64 records = {0};
    for (struct content_item *item = items; item < items + count; item++) {
        if (item->name.kind == CONTENT_STREAM_BATCH) continue;
        CHECK(!item->bytes.blob);
        item->exists = item->is_intact = false;
        if (item->name.kind == CONTENT_QUEUED) find_queued(m, item, &cache);
        else map_u64_set(&records, key_of(item->name), item);
    }
    if (records.count) visit_records(m, find_record, &records);
    map_u64_close(&records);
}

static void find_origin(void *arg, const struct content_origin *origin, const struct dead_letter_record *record)
{
    struct content_origin *wanted = map_u64_get(arg, key_of(origin->name));
    (void)record;
    if (wanted && is_same_name(wanted->name, origin->name)) *wanted = *origin;
}

void machine_find_origins(const struct queue_machine *m, struct content_origin *origins, size_t count)
{
    struct map_u64 records = {0};
    for (size_t i = 0; i < count; i++)
        if (origins[i].name.kind > CONTENT_QUEUED) map_u64_set(&records, key_of(origins[i].name), &origins[i]);
    if (records.count) visit_records(m, find_origin, &records);
    map_u64_close(&records);
}
