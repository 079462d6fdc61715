/* The stored form of a run: the pages of its index, and its layout (docs/internals/formats/manifest.md). */
#include "base/bisect.h"
#include "node/queue/machine/forwarding/delayed_run.h"
#include "replication/store/damage.h"
#include "replication/store/table_records.h"

enum { CHECKED_BYTES = DELAYED_ENTRY_BYTES - sizeof(uint32_t) };

/* --- pages --- */

/* Returns the last word of an entry: its flags, and a checksum that tells the intact entries of a damaged page. */
static uint32_t trailer_of(const struct delayed_run *run, uint32_t position, const uint8_t *bytes, uint8_t flags)
{
    return (uint32_t)hash_bytes(bytes, CHECKED_BYTES, run->fingerprint ^ (position << 8 | flags)) << 8 | flags;
}

void delayed_page_encode(const struct delayed_run *run, uint32_t page, const struct delayed_entry *entries,
                         struct buf *b)
{
    for (uint32_t i = 0, position = page * run->page_size; i < delayed_page_length(run, page); i++, position++) {
        CHECK(delayed_run_has(run, position) == (entries[i].where.segment != 0));
        buf_put_le64(b, entries[i].key.due_ms);
        buf_put_le64(b, entries[i].key.serial);
        location_encode(b, entries[i].where);
        buf_put_le32(b, trailer_of(run, position, b->data + b->size - CHECKED_BYTES, entries[i].flags));
    }
}

static bool decode_entry(const struct delayed_run *run, uint32_t position, const struct store *store, const uint8_t *bytes,
                         struct delayed_entry *e)
{
    struct reader r = reader_of(slice_of(bytes, DELAYED_ENTRY_BYTES));
    *e = (struct delayed_entry){0};
    e->key.due_ms = reader_le64(&r);
    e->key.serial = reader_le64(&r);
    e->where = location_decode(&r);
    uint32_t trailer = reader_le32(&r);
    e->flags = (uint8_t)trailer;
    if (trailer != trailer_of(run, position, bytes, e->flags) || !store_has(store, e->where)) *e = (struct delayed_entry){.is_lost = true};
    return !e->is_lost;
}

bool delayed_page_decode(const struct delayed_run *run, uint32_t page, const struct store *store, const uint8_t *bytes,
                         struct delayed_entry *entries)
{
    bool is_intact = true;
    for (uint32_t i = 0, position = page * run->page_size; i < delayed_page_length(run, page); i++, position++) {
        entries[i] = (struct delayed_entry){0};
        if (delayed_run_has(run, position))
            is_intact &= decode_entry(run, position, store, bytes + (size_t)i * DELAYED_ENTRY_BYTES, &entries[i]);
    }
    return is_intact;
}

bool delayed_entry_read(const struct delayed_run *run, uint32_t position, struct store *store, struct delayed_entry *entry)
{
    uint8_t bytes[DELAYED_ENTRY_BYTES];
    struct location page = *delayed_layout_page(&run->layout, position / run->page_size);
    struct location range = {page.segment, page.offset + position % run->page_size * DELAYED_ENTRY_BYTES, sizeof bytes};
    return store_read_range_now(store, range, bytes, &(struct err){0}) && decode_entry(run, position, store, bytes, entry);
}

bool delayed_page_read(const struct delayed_run *run, uint32_t page, struct store *store, struct delayed_entry *entries,
                       struct err *err)
{
    uint8_t bytes[DELAYED_PAGE_MAX * DELAYED_ENTRY_BYTES];
    struct location where = *delayed_layout_page(&run->layout, page);
    CHECK(where.size <= sizeof bytes);
    if (store_read_now(store, where.segment, where.offset, bytes, where.size, err)) return false;
    if (delayed_page_decode(run, page, store, bytes, entries)) return true;
    err_set(err, ERR_CORRUPT, "segment %u: the index at offset %u belongs to other delayed messages", where.segment,
            where.offset);
    return false;
}

/* --- layouts --- */

void delayed_layout_init(struct delayed_layout *l, const struct delayed_run *run)
{
    CHECK(run->head < run->count);
    *l = (struct delayed_layout){.first_page = run->head / run->page_size};
    l->page_count = delayed_run_end_page(run) - l->first_page;
    l->pages = mem_zalloc(l->page_count * sizeof *l->pages);
}

void delayed_layout_close(struct delayed_layout *l)
{
    mem_free(l->pages);
    mem_free(l->shares);
    *l = (struct delayed_layout){0};
}

struct location *delayed_layout_page(const struct delayed_layout *l, uint32_t page)
{
    CHECK(page >= l->first_page);
    CHECK(page - l->first_page < l->page_count);
    return &l->pages[page - l->first_page];
}

/* Returns the index at which the segment's share is or belongs. */
static size_t find_share(const struct delayed_layout *l, uint32_t segment)
{
    return BISECT(i, 0, l->share_count, l->shares[i].segment < segment);
}

void delayed_layout_add(struct delayed_layout *l, uint32_t segment, uint64_t bytes)
{
    CHECK(segment);
    size_t at = find_share(l, segment);
    CHECK(at <= l->share_count);
    if (at == l->share_count || l->shares[at].segment != segment) {
        l->shares = mem_grow(l->shares, &l->share_capacity, l->share_count + 1, sizeof *l->shares);
        memmove(l->shares + at + 1, l->shares + at, (l->share_count++ - at) * sizeof *l->shares);
        l->shares[at] = (struct segment_share){.segment = segment};
    }
    l->shares[at].bytes += bytes;
}

bool delayed_layout_subtract(struct delayed_layout *l, struct location where)
{
    size_t at = find_share(l, where.segment);
    if (at == l->share_count || l->shares[at].segment != where.segment || l->shares[at].bytes < where.size)
        return false;
    l->shares[at].bytes -= where.size;
    if (!l->shares[at].bytes) memmove(l->shares + at, l->shares + at + 1, (--l->share_count - at) * sizeof *l->shares);
    return true;
}

void delayed_layout_trim(struct delayed_layout *l, uint32_t page, struct store *store)
{
    uint32_t passed = page - l->first_page;
    CHECK(passed < l->page_count);
    if (!passed) return;
    for (uint32_t i = 0; i < passed; i++) store_release(store, l->pages[i]);
    l->first_page = page;
    l->page_count -= passed;
    memmove(l->pages, l->pages + passed, l->page_count * sizeof *l->pages);
    l->pages = mem_realloc(l->pages, l->page_count * sizeof *l->pages);
}

void delayed_layout_release(struct delayed_layout *l, struct store *store)
{
    for (uint32_t i = 0; i < l->page_count; i++) store_release(store, l->pages[i]);
    for (size_t i = 0; i < l->share_count; i++) store_release_bytes(store, l->shares[i].segment, l->shares[i].bytes);
    delayed_layout_close(l);
}

void delayed_layout_encode(const struct delayed_layout *l, struct buf *b)
{
    CHECK(l->page_count);
    for (uint32_t i = 0; i < l->page_count; i++) location_encode(b, l->pages[i]);
    buf_put_varint(b, l->share_count);
    for (size_t i = 0; i < l->share_count; i++) {
        buf_put_le32(b, l->shares[i].segment);
        buf_put_varint(b, l->shares[i].bytes);
    }
}

void delayed_layout_restore(struct queue_machine *m, struct reader *r, struct delayed_run *run)
{
    struct delayed_layout *l = &run->layout;
    delayed_layout_init(l, run);
    for (uint32_t i = 0; i < l->page_count && !r->failed; i++) {
        struct location where = restore_location(m, r);
        if (!r->failed) l->pages[i] = where;
        if (where.size != delayed_page_length(run, l->first_page + i) * DELAYED_ENTRY_BYTES) reader_fail(r);
    }
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) {
        uint32_t segment = reader_le32(r);
        uint64_t bytes = reader_varint(r);
        if (!segment || !store_has(m->store, store_unknown_location(m->store, segment, 0))) reader_fail(r);
        if (r->failed) return;
        delayed_layout_add(l, segment, bytes);
        store_retain_bytes(m->store, segment, bytes);
    }
}
