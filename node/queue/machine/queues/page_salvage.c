#include "node/queue/machine/queues/page_salvage.h"

#include "base/check.h"
#include "node/queue/machine/command.h"
#include "replication/store/damage.h"
#include "replication/store/record_scan.h"

/* What the page's totals leave for the slots that have not been identified. */
struct rest {
    uint32_t bytes[PAGE_SLOTS]; /* by the page's segments */
    uint64_t body_bytes;
    uint32_t slots;
    bool has_read_error; /* It may pass, so it proves nothing about the slot. */
};

static bool is_taken(const struct page *p, const struct slot *slot)
{
    for (const struct slot *other = p->slots; other < slot; other++)
        if (!memcmp(&other->content.where, &slot->content.where, sizeof slot->content.where)) return true;
    return false;
}

/* The checksum of a record covers its location, so random bytes do not pass for one. */
static bool identify(const struct page *p, struct slot *slot, struct store *store, struct rest *rest, struct buf *bytes)
{
    struct location where = slot->content.where;
    struct content content;
    unsigned at = 0;
    while (at < p->segment_count && p->segments[at].segment != where.segment) at++;
    if (at == p->segment_count || !where.size || where.size > rest->bytes[at]) return false;
    if (!store_has(store, where) || is_taken(p, slot)) return false;
    uint8_t *data = buf_reserve(bytes, where.size);
    int code = store_read_now(store, where.segment, where.offset, data, where.size, NULL);
    rest->has_read_error |= code && code != ERR_CORRUPT;
    if (code) return false;
    if (!content_decode(slice_of(data, where.size), &content) || content.body.size > rest->body_bytes) return false;
    slot->content.body = (uint32_t)content.body.size;
    rest->bytes[at] -= where.size;
    rest->body_bytes -= content.body.size;
    rest->slots--;
    return true;
}

/* --- messages whose entries are lost ---
 *
 * A record does not name its queue. But a checkpoint writes a page's new records one after the other, and then its index.
 * A range of records is taken for the page's only if something marks both of its ends, and if it has exactly the page's
 * bytes in that segment. A page that has holes, or shares only some records with other queues, has no such range. */

struct record_range {
    const struct scanned_record *first, *end;
};

/* Returns PAGE_SLOTS if no slot has the record. */
static size_t slot_of(const struct page *p, const struct scanned_record *r)
{
    size_t i = 0;
    while (i < PAGE_SLOTS && memcmp(&p->slots[i].content.where, &r->where, sizeof r->where) != 0) i++;
    return i;
}

static bool may_be_index(const struct scanned_record *r)
{
    uint32_t size = r->where.size;
    return size % (PAGE_SLOTS * PAGE_INDEX_TAG) == 0 && size >= PAGE_SLOTS * PAGE_INDEX_ITEM &&
           size <= PAGE_INDEX_SIZE_MAX;
}

/* Returns the records from the first to the last identified one. Without any, the range is empty and lies at the page's
 * index, or else is the whole segment. */
static struct record_range known_range(const struct page *p, uint32_t segment, struct record_range all)
{
    uint32_t from = UINT32_MAX;
    uint32_t to = 0;
    CHECK(segment);
    for (const struct slot *slot = p->slots; slot < p->slots + PAGE_SLOTS; slot++) {
        struct location where = slot->content.where;
        if (where.segment == segment && where.offset < from) from = where.offset;
        if (where.segment == segment && where.offset >= to) to = where.offset + 1;
    }
    if (!to && p->index.segment != segment) return all;
    if (!to) from = to = p->index.offset;
    while (all.first < all.end && all.first->where.offset < from) all.first++;
    while (all.first < all.end && all.end[-1].where.offset >= to) all.end--;
    return all;
}

/* A damaged part can hide the headers of further records. */
static bool has_exactly(const struct page *p, struct record_range range, uint32_t bytes)
{
    uint64_t total = 0;
    uint64_t damaged = 0;
    uint64_t smallest = bytes;
    CHECK(range.first <= range.end);
    for (const struct scanned_record *r = range.first; r < range.end; r++) {
        total += r->where.size;
        if (!r->is_intact) damaged += r->where.size;
        else if (r->where.size < smallest) smallest = r->where.size;
    }
    if (total < bytes || (total - bytes) % SCANNED_HEADER_SIZE) return false;
    uint64_t hidden = (total - bytes) / SCANNED_HEADER_SIZE;
    uint64_t count = (uint64_t)(range.end - range.first) + hidden;
    if (hidden > damaged / (SCANNED_HEADER_SIZE + smallest)) return false;
    return p->segments[1].segment ? count < p->live : count == p->live;
}

/* Each end is an identified record, an index or an end of the file. Returns an empty range unless exactly one fits. */
static struct record_range find_range(const struct page *p, unsigned at, struct record_range all)
{
    struct record_range known = known_range(p, p->segments[at].segment, all);
    struct record_range wide = known;
    struct record_range found = {all.first, all.first};
    CHECK(at < p->segment_count);
    while (wide.first > all.first && !may_be_index(wide.first - 1)) wide.first--;
    while (wide.end < all.end && !may_be_index(wide.end)) wide.end++;
    const struct record_range ranges[] = {known, {known.first, wide.end}, {wide.first, known.end}, wide};
    for (size_t i = 0; i < sizeof ranges / sizeof *ranges; i++) {
        if (!has_exactly(p, ranges[i], p->segments[at].bytes)) continue;
        if (found.first < found.end && found.first != ranges[i].first)
            return (struct record_range){all.first, all.first};
        found = ranges[i];
    }
    return found;
}

static bool lacks_location(const struct slot *slot)
{
    return slot->state == SLOT_READY && !slot->content.where.segment;
}

/* Keeps the order of the records. `next` is the slot behind those of the previous segment. Returns the same for this one. */
static size_t adopt_range(struct page *p, struct store *store, struct rest *rest, struct record_range range,
                          size_t next)
{
    struct buf bytes = {0};
    const struct scanned_record *r = range.first;
    CHECK(range.end - range.first <= PAGE_SLOTS);
    while (r < range.end && slot_of(p, r) == PAGE_SLOTS) r++;
    size_t leading = (size_t)(r - range.first);
    if (r < range.end && slot_of(p, r) < leading) return next; /* They cannot all be the page's. */
    if (r < range.end) next = slot_of(p, r) - leading;
    for (r = range.first; r < range.end && rest->slots; r++, next++) {
        if (slot_of(p, r) < PAGE_SLOTS) {
            next = slot_of(p, r);
        } else if (r->is_intact) {
            while (!lacks_location(&p->slots[next % PAGE_SLOTS])) next++;
            struct slot *slot = &p->slots[next % PAGE_SLOTS];
            slot->content = (struct stored){.where = r->where, .size = r->where.size};
            if (!identify(p, slot, store, rest, &bytes)) slot->content = (struct stored){0};
        }
    }
    buf_close(&bytes);
    return next;
}

static void search_segments(struct page *p, struct store *store, struct rest *rest)
{
    size_t next = 0;
    for (unsigned at = 0; at < p->segment_count; at++) {
        struct buf records = {0};
        if (!rest->bytes[at] || !store_scan_records(store, p->segments[at].segment, p->index, &records)) continue;
        CHECK(records.size);
        struct record_range all = {(const void *)records.data, (const void *)(records.data + records.size)};
        next = adopt_range(p, store, rest, find_range(p, at, all), next);
        buf_close(&records);
    }
}

/* --- the page --- */

/* Gives the slot its share of the rest, such that the last slot uses up all segments. */
static bool give_share(const struct page *p, struct slot *slot, const struct store *store, struct rest *rest)
{
    uint64_t total = 0;
    unsigned segments = 0, at = 0;
    for (unsigned i = 0; i < p->segment_count; i++) {
        total += rest->bytes[i];
        segments += rest->bytes[i] > 0;
        if (rest->bytes[i]) at = i;
    }
    CHECK(rest->slots);
    if (segments > rest->slots || total < rest->slots) return false;
    uint32_t size = rest->bytes[at];
    if (segments < rest->slots && total / rest->slots < size) size = (uint32_t)(total / rest->slots);
    slot->content.where = store_unknown_location(store, p->segments[at].segment, size);
    slot->content.size = size;
    slot->content.body = rest->body_bytes < size ? (uint32_t)rest->body_bytes : size;
    rest->bytes[at] -= size;
    rest->body_bytes -= slot->content.body;
    rest->slots--;
    return store_has(store, slot->content.where);
}

/* An expiry time that may be wrong must not remove a message early. */
static void recount_expiring(struct page *p)
{
    p->expiring = 0;
    for (struct slot *slot = p->slots; slot < p->slots + PAGE_SLOTS; slot++) {
        if (slot->expires_ms < p->earliest_ms) slot->expires_ms = 0;
        p->expiring += slot->expires_ms != 0;
    }
    if (!p->expiring) level_expiry_move(p->level, p, UINT64_MAX);
}

static bool salvage_slots(struct page *p, struct store *store, bool searches)
{
    struct rest rest = {.body_bytes = p->bytes, .slots = p->live};
    struct buf bytes = {0};
    CHECK(p->count == PAGE_SLOTS);
    for (unsigned i = 0; i < p->segment_count; i++) rest.bytes[i] = p->segments[i].bytes;
    for (unsigned i = 0; i < PAGE_SLOTS; i++) {
        if (page_is_hole(p, i) || identify(p, &p->slots[i], store, &rest, &bytes)) continue;
        p->slots[i] = (struct slot){.state = SLOT_READY};
        if (p->keys) p->keys[i] = 0;
    }
    buf_close(&bytes);
    if (searches) search_segments(p, store, &rest);
    if (rest.has_read_error) return false;
    for (struct slot *slot = p->slots; slot < p->slots + PAGE_SLOTS; slot++)
        if (lacks_location(slot) && !give_share(p, slot, store, &rest)) return false;
    for (unsigned i = 0; i < p->segment_count; i++)
        if (rest.bytes[i]) return false;
    if (rest.body_bytes) return false;
    recount_expiring(p);
    return true;
}

bool page_salvage(struct page *p, struct store *store)
{
    uint8_t bytes[PAGE_INDEX_SIZE_MAX];
    CHECK(p->index.size <= sizeof bytes);
    if (!store_is_only_replica(store)) return false;
    enum salvage found = store_salvage_now(store, p->index, bytes);
    if (found == SALVAGE_UNREADABLE) return false;
    for (unsigned attempt = 0; attempt < 2; attempt++) { /* The result of a search may contradict the totals. */
        bool is_exact = page_decode_index(p, store, bytes) && found == SALVAGE_EXACT;
        if (is_exact || salvage_slots(p, store, attempt == 0)) {
            page_note_in(p, store);
            return true;
        }
        page_free_slots(p);
    }
    return false;
}
