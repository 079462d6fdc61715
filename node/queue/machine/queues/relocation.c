/* Relocates the pages of another replica's queue (core/relocation.h).
 *
 * The content, expiry time, key and tag of a queued message never change. A page that both replicas have paged out with
 * the same messages therefore keeps its own index, and neither index is read. */
#include "node/queue/machine/core/relocation.h"

#include "node/queue/machine/queues/packing.h"
#include "node/queue/machine/queues/private.h"

enum { COST_PAGE = 300, COST_SLOTS = 3000, COST_SLOT = 150 }; /* ns */

static struct level *level_of(struct queue_machine *m, const struct located_piece *piece)
{
    const struct queue *q = queue_find(m, piece->queue);
    return q && piece->priority < q->level_count ? q->levels[piece->priority] : NULL;
}

static const struct page *own_page(const struct level *own, const struct page *remote)
{
    return own ? level_page(own, remote->number * PAGE_SLOTS) : NULL;
}

static bool have_same_index(const struct page *a, const struct page *b)
{
    if (!a->paged_out || !b->paged_out || a->live != b->live || !a->holes != !b->holes) return false;
    if (a->holes && memcmp(a->holes, b->holes, PAGE_SLOTS / 8) != 0) return false;
    return a->bytes == b->bytes && a->expiring == b->expiring && page_columns(a) == page_columns(b);
}

static bool reuse_index(struct queue_relocation *r, struct page *p, const struct page *own)
{
    if (!r->level.is_compared || !own || !have_same_index(p, own)) return false;
    if (own->segment_count > PAGE_FEW_SEGMENTS && !machine_has(r->remote, SINCE_COMPACT_PAGES)) return false;
    if (!delta_keep(r->delta, own->index.segment)) return false;
    for (unsigned i = 0; i < own->segment_count; i++)
        if (own->segments[i].segment && !delta_keep(r->delta, own->segments[i].segment)) return false;
    p->index = own->index;
    page_reset_segments(p, own->segment_count);
    memcpy(p->segments, own->segments, own->segment_count * sizeof *p->segments);
    return true;
}

/* A forced recovery can give a queue's ID to another queue. Comparing one message of each priority detects that. */
static struct location relocate(struct queue_relocation *r, struct location remote, struct location own)
{
    if (own.size != remote.size || !delta_keep(r->delta, own.segment)) return delta_fetch(r->delta, remote);
    if (!r->level.is_compared) delta_compare(r->delta, remote, own);
    r->level.is_compared = true;
    return own;
}

static void relocate_slots(struct queue_relocation *r, struct page *p, const struct page *own)
{
    struct location locations[PAGE_SLOTS];
    if (!own || !page_locations(own, r->own->store, locations)) memset(locations, 0, sizeof locations);
    page_unpack(p);
    for (uint16_t i = 0; i < p->count; i++) {
        struct location *where = &p->slots[i].content.where;
        if (p->slots[i].state != SLOT_GONE) *where = relocate(r, *where, locations[p->base + i]);
    }
    r->work_ns += COST_SLOTS + (uint64_t)p->count * COST_SLOT;
}

static bool rewrite_index(struct queue_relocation *r, struct page *p, const struct page *own, struct buf *index)
{
    struct location places[PAGE_SLOTS];
    if (!page_decode_index(p, r->remote->store, index->data)) {
        page_free_slots(p);
        delta_refuse(r->delta, "a page index does not match its page");
        return false;
    }
    relocate_slots(r, p, own);
    for (unsigned i = 0; i < PAGE_SLOTS; i++) places[i] = p->slots[i].content.where;
    buf_clear(index);
    if (page_encode_index(p, places, machine_has(r->remote, SINCE_COMPACT_PAGES), index)) {
        p->index = delta_add(r->delta, buf_slice(index));
        page_free_slots(p);
    } else {
        page_note_in(p, r->remote->store);
    }
    return true;
}

static enum relocation_result end_oldest_awaited(struct queue_relocation *r, const struct level *own)
{
    struct level_relocation *progress = &r->level;
    struct page *p = progress->awaited[0];
    struct buf index = {0};
    bool is_done = delta_can_add(r->delta) && delta_take(r->delta, p->index, &index) &&
                   rewrite_index(r, p, own_page(own, p), &index);
    buf_close(&index);
    if (!is_done) return RELOCATION_WAITS;
    progress->awaited_count--;
    for (unsigned i = 0; i < progress->awaited_count; i++) progress->awaited[i] = progress->awaited[i + 1];
    return RELOCATION_CONTINUES;
}

/* Records are chosen in the order of the pages, so that neighbours in a segment are fetched together. */
enum relocation_result queues_relocate(struct queue_relocation *r, const struct located_piece *piece)
{
    struct level_relocation *progress = &r->level;
    const struct level *l = level_of(r->remote, piece), *own = level_of(r->own, piece);
    CHECK(l);
    struct page *p = level_page(l, (l->first_page + progress->pages_passed) * PAGE_SLOTS);
    bool is_out = p && p->paged_out;
    r->work_ns += COST_PAGE;
    if (progress->awaited_count >= (is_out ? DELTA_READS_MAX : 1)) return end_oldest_awaited(r, own);
    if (progress->pages_passed++ == l->page_count) {
        queues_encode_stored_level(r->remote, l, delta_replace(r->delta, piece->bytes));
        *progress = (struct level_relocation){0};
        return RELOCATION_ENDS;
    }
    if (p && !is_out) relocate_slots(r, p, own_page(own, p));
    packing_apply(r->remote, p);
    if (is_out && !reuse_index(r, p, own_page(own, p))) {
        delta_request(r->delta, p->index);
        progress->awaited[progress->awaited_count++] = p;
    }
    return RELOCATION_CONTINUES;
}
