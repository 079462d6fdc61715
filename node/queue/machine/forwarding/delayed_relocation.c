/* Relocates a run of another replica (core/relocation.h). All replicas have the same runs, so a run that is paged out here
 * keeps its own index and contents. Of any other, the index and the missing messages are fetched. */
#include <stdlib.h>

#include "node/queue/machine/core/relocation.h"
#include "node/queue/machine/forwarding/spill.h"

enum { COST_RUN = 20, COST_MESSAGE = 150 }; /* ns */

/* The progress within a run of delayed messages that is being fetched. */
struct run_relocation {
    struct delayed_entry *entries;
    struct delayed_layout layout;
    uint32_t pages_read, pages_written;
};

static const struct delayed_run *find_own(struct queue_relocation *r, const struct delayed_run *remote)
{
    for (struct run_cursor at = {0}; delayed_next_run(r->own, &at); r->work_ns += COST_RUN) {
        const struct delayed_run *own = at.run;
        if (own->fingerprint != remote->fingerprint || own->first_serial != remote->first_serial) continue;
        bool is_same = own->count == remote->count && own->page_size == remote->page_size;
        return is_same && !own->resident && own->head <= remote->head ? own : NULL;
    }
    return NULL;
}

/* Subtracts the messages that only this replica still has. Returns false if it lacks any of the others. */
static bool subtract_removed(struct queue_relocation *r, const struct delayed_run *own,
                             const struct delayed_run *remote, struct delayed_layout *l)
{
    struct delayed_entry entries[DELAYED_PAGE_MAX];
    uint32_t loaded = UINT32_MAX, end = own->holes || remote->holes ? own->count : remote->head;
    for (uint32_t at = own->head; at < end; at++, r->work_ns += COST_MESSAGE) {
        uint32_t page = at / own->page_size;
        if (delayed_run_has(own, at) == delayed_run_has(remote, at)) continue;
        if (!delayed_run_has(own, at)) return false;
        if (page != loaded && !delayed_page_read(own, page, r->own->store, entries, &(struct err){0})) return false;
        loaded = page;
        if (!delayed_layout_subtract(l, entries[at % own->page_size].where)) return false;
    }
    return true;
}

static bool reuse_own(struct queue_relocation *r, const struct located_piece *piece)
{
    const struct delayed_run *own = find_own(r, piece->run);
    struct delayed_layout l;
    if (!own) return false;
    delayed_layout_init(&l, piece->run);
    memcpy(l.pages, delayed_layout_page(&own->layout, l.first_page), l.page_count * sizeof *l.pages);
    for (size_t i = 0; i < own->layout.share_count; i++)
        delayed_layout_add(&l, own->layout.shares[i].segment, own->layout.shares[i].bytes);
    bool is_usable = subtract_removed(r, own, piece->run, &l);
    for (uint32_t i = 0; is_usable && i < l.page_count; i++) is_usable = delta_keep(r->delta, l.pages[i].segment);
    for (size_t i = 0; is_usable && i < l.share_count; i++) is_usable = delta_keep(r->delta, l.shares[i].segment);
    if (is_usable) delayed_layout_encode(&l, delta_replace(r->delta, piece->bytes));
    delayed_layout_close(&l);
    return is_usable;
}

static bool read_page(struct queue_relocation *r, const struct delayed_run *run)
{
    const struct delayed_layout *l = &run->layout;
    uint32_t next = r->run->pages_read;
    struct buf bytes = {0};
    for (uint32_t i = next; i < l->page_count && i < next + DELTA_READS_MAX; i++) delta_request(r->delta, l->pages[i]);
    bool is_read = delta_take(r->delta, l->pages[next], &bytes);
    if (is_read && !delayed_page_decode(run, l->first_page + next, r->remote->store, bytes.data,
                                        r->run->entries + (size_t)next * run->page_size)) {
        delta_refuse(r->delta, "an index of delayed messages does not match the manifest");
        is_read = false;
    }
    buf_close(&bytes);
    return is_read;
}

static int by_location(const void *left, const void *right)
{
    const struct location *a = *(struct location *const *)left, *b = *(struct location *const *)right;
    if (a->segment != b->segment) return a->segment < b->segment ? -1 : 1;
    return (a->offset > b->offset) - (a->offset < b->offset);
}

/* Records are chosen in the order of their files, so that neighbours are fetched together. */
static void fetch_contents(struct queue_relocation *r, const struct delayed_run *run, struct delayed_layout *l)
{
    struct location **sorted = mem_alloc(run->live * sizeof(struct location *));
    uint32_t count = 0, from = l->first_page * run->page_size;
    struct content_name name = {.kind = run_is_routed(run) ? CONTENT_FORWARDED : CONTENT_POSTPONED};
    for (uint32_t at = run->head; at < run->count; at++) {
        if (!delayed_run_has(run, at)) continue;
        struct delayed_entry *entry = &r->run->entries[at - from];
        name.number = entry->key.serial;
        const struct location *own = relocation_find_own(r, name, entry->where);
        if (own) {
            entry->where = *own;
            delayed_layout_add(l, own->segment, own->size);
        } else {
            CHECK(count < run->live);
            sorted[count++] = &entry->where;
        }
    }
    qsort(sorted, count, sizeof(struct location *), by_location);
    for (uint32_t i = 0; i < count; i++) {
        *sorted[i] = delta_fetch(r->delta, *sorted[i]);
        delayed_layout_add(l, sorted[i]->segment, sorted[i]->size);
    }
    r->work_ns += (uint64_t)run->live * COST_MESSAGE;
    mem_free(sorted);
}

static void write_page(struct queue_relocation *r, const struct delayed_run *run)
{
    struct buf bytes = {0};
    uint32_t i = r->run->pages_written++;
    delayed_page_encode(run, r->run->layout.first_page + i, r->run->entries + (size_t)i * run->page_size, &bytes);
    r->run->layout.pages[i] = delta_add(r->delta, buf_slice(&bytes));
    buf_close(&bytes);
}

void delayed_relocation_end(struct queue_relocation *r)
{
    if (!r->run) return;
    mem_free(r->run->entries);
    delayed_layout_close(&r->run->layout);
    mem_free(r->run);
    r->run = NULL;
}

enum relocation_result delayed_relocate(struct queue_relocation *r, const struct located_piece *piece)
{
    const struct delayed_run *run = piece->run;
    uint32_t pages = run->layout.page_count;
    r->work_ns += (uint64_t)run->page_size * COST_MESSAGE;
    if (!r->run) {
        if (reuse_own(r, piece)) return RELOCATION_ENDS;
        r->run = mem_zalloc(sizeof *r->run);
        r->run->entries = mem_zalloc((size_t)pages * run->page_size * sizeof *r->run->entries);
        delayed_layout_init(&r->run->layout, run);
    }
    if (r->run->pages_read < pages) {
        if (!read_page(r, run)) return RELOCATION_WAITS;
        if (++r->run->pages_read == pages) fetch_contents(r, run, &r->run->layout);
        return RELOCATION_CONTINUES;
    }
    if (!delta_can_add(r->delta)) return RELOCATION_WAITS;
    write_page(r, run);
    if (r->run->pages_written < pages) return RELOCATION_CONTINUES;
    delayed_layout_encode(&r->run->layout, delta_replace(r->delta, piece->bytes));
    delayed_relocation_end(r);
    return RELOCATION_ENDS;
}
