/* Writes ports and queues into a manifest (docs/internals/formats/manifest.md). Each content that is in no segment gets
 * its location on the way (core/stored.h). */
#include "base/fiber.h"
#include "node/queue/machine/queues/checkpoint_codec.h"
#include "node/queue/machine/queues/notices.h"
#include "node/queue/machine/queues/packing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/slot_codec.h"
#include "node/queue/machine/queues/unacked_chunks.h"
#include "replication/store/loans.h"

/* Nanoseconds, by estimate, that one of them takes: what the fiber is told (base/fiber.h). */
enum { COST_SLOT = 30, COST_CONTENT = 250, COST_PAGE = 100, COST_QUEUE = 1500, COST_PORT = 1000, COST_ITEM = 100 };
enum { COST_SPAN = 500, COST_PACKED_SLOT = 50 };

enum {
    PAGE_HEAD_WINDOW = 4,      /* pages at the head of a level that stay in memory */
    DEEP_QUEUE_BYTES = 4 << 20 /* a queue with so much to store gets segments of its own: its end frees whole files */
};

/* --- contents --- */

/* Returns the location that the manifest has to name. If that is a new one, the slot's page is pinned. */
static struct location place_content(struct queue_machine *m, struct checkpoint *c, const struct slot *s,
                                     struct pinned_slot owner)
{
    if (!stored_place(m, c, &s->content, s->is_shared, &owner.after)) return owner.after;
    *(struct pinned_slot *)pile_add(&m->queueing->pinned, sizeof owner) = owner;
    owner.page->pending++;
    return owner.after;
}

static bool page_evacuating(const struct queue_machine *m, const struct page *p)
{
    bool evacuating = p->index.segment && store_evacuating(m->store, p->index.segment);
    for (unsigned i = 0; i < p->segment_count && p->segments[i].segment; i++)
        evacuating |= store_evacuating(m->store, p->segments[i].segment);
    return evacuating;
}

/* Fills `places`, by slot, unless the page is paged out and stays so. A page with blocks leaves its slots in `view`. */
static void place_page(struct queue_machine *m, struct checkpoint *c, struct queue *q, struct page *p, bool may_go_out,
                       struct slot_view *view, struct location places[static PAGE_SLOTS])
{
    struct err damage;
    if (p->paged_out && (!page_evacuating(m, p) || !page_try_in(p, m->store, &damage))) return;
    CHECK(!p->pending);
    may_go_out = may_go_out && p->ready == p->live && (p->number + 1) * PAGE_SLOTS <= p->level->next;
    if (may_go_out) page_unpack(p);
    const struct slot *slots = page_view(p, view);
    for (uint16_t i = 0; i < p->count; i++) {
        struct pinned_slot owner = {.page = p, .offset = (uint16_t)(p->base + i)};
        if (slots[i].state != SLOT_GONE) places[i] = place_content(m, c, &slots[i], owner);
    }
    q->counts.written += p->pending;
    fiber_worked(checkpoint_fiber(c), COST_PAGE + p->count * COST_SLOT + p->pending * COST_CONTENT);
    if (may_go_out && machine_has(m, SINCE_PAGE_HOLES)) page_note_holes(p);
    if (!may_go_out || !page_may_go_out(p)) return;
    page_write_index(p, places, machine_has(m, SINCE_COMPACT_PAGES), c, m->store);
    if (!p->index.segment) return;
    p->pending++;
    m->queueing->indexed = mem_grow(m->queueing->indexed, &m->queueing->indexed_capacity,
                                    m->queueing->indexed_count + 1, sizeof(struct page *));
    m->queueing->indexed[m->queueing->indexed_count++] = p;
}

/* --- state --- */

static enum page_kind kind_of(const struct queue_machine *m, const struct page *p)
{
    if (!p->index.segment) return p->level->packs && machine_has(m, SINCE_COMPACT_PAGES) ? PAGE_SLOTTED_COMPACT : PAGE_SLOTTED;
    if (p->segment_count > PAGE_FEW_SEGMENTS) return PAGE_INDEXED_WIDE;
    if (p->tagged || p->holes) return PAGE_INDEXED_ANY;
    return p->keyed ? PAGE_INDEXED_KEYED : PAGE_INDEXED;
}

static void encode_page(const struct queue_machine *m, struct buf *b, const struct page *p, uint64_t number,
                        const struct slot_view *view, const struct location *places)
{
    CHECK(p->live);
    CHECK(p->number == number);
    buf_put_varint(b, number);
    enum page_kind kind = kind_of(m, p);
    buf_put_u8(b, (uint8_t)kind);
    buf_put_le64(b, p->earliest_ms);
    if (kind == PAGE_INDEXED_ANY || kind == PAGE_INDEXED_WIDE) {
        buf_put_u8(b, page_columns(p));
        page_encode_holes(p, b);
    }
    if (p->index.segment) {
        location_encode(b, p->index);
        buf_put_varint(b, p->expiring);
        buf_put_varint(b, p->bytes);
        if (kind == PAGE_INDEXED_WIDE) buf_put_varint(b, p->segment_count);
        for (unsigned i = 0; i < p->segment_count; i++) {
            buf_put_le32(b, p->segments[i].segment);
            buf_put_le32(b, p->segments[i].bytes);
        }
        return;
    }
    struct slot_codec codec = {.is_compact = kind == PAGE_SLOTTED_COMPACT};
    const struct slot *slots = p->blocks ? &view->slots[p->base] : p->slots;
    buf_put_varint(b, p->live);
    for (uint16_t i = 0; i < p->count; i++) {
        unsigned offset = p->base + i;
        if (slots[i].state == SLOT_GONE) continue;
        struct listed_slot message = {offset, slots[i], p->keys ? p->keys[offset] : 0, p->tags ? p->tags[offset] : 0};
        message.slot.content.where = places[i];
        slot_codec_encode(&codec, &message, b);
    }
}

static bool has_live(const struct page *p)
{
    return p && p->live;
}

static uint64_t count_live_pages(const struct level *l)
{
    uint64_t count = 0, step;
    for (uint64_t i = l->first_page; i < l->first_page + l->page_count; i += step) {
        const struct page *p = level_page(l, i * PAGE_SLOTS);
        step = p && p->span ? p->span->page_count : 1;
        if (has_live(p)) count += step;
    }
    return count;
}

/* Encodes a span if one can begin at `p`. Returns how many pages it has, or 0. */
static uint32_t encode_span(struct queue_machine *m, struct page *p, struct buf *b, struct fiber *f)
{
    uint32_t count = bound_or(m->bounds.span_pages, SPAN_PAGES);
    if (!m->writes_spans || p->number % count) return 0;
    bool is_new = !p->span;
    if (is_new) page_span_try_create(p, count);
    if (p->span && page_span_is_evacuating(p->span, m->store)) page_span_dissolve(p);
    if (!p->span) return 0;
    CHECK(p->span->first_page == p->number);
    CHECK(p->span->page_count == count);
    buf_put_varint(b, p->number);
    buf_put_u8(b, PAGE_SPAN);
    buf_put_varint(b, count);
    buf_put_slice(b, buf_slice(&p->span->encoded));
    fiber_worked(f, is_new ? count * COST_PAGE : COST_SPAN);
    return count;
}

/* Without a checkpoint, all contents stay where they are, and `q` is not used. */
static void encode_level(struct queue_machine *m, struct checkpoint *c, struct queue *q, const struct level *l,
                         struct buf *b)
{
    CHECK(l->scanned <= l->next);
    struct fiber *f = c ? checkpoint_fiber(c) : NULL;
    struct location places[PAGE_SLOTS];
    struct slot_view view;
    uint64_t window = l->front / PAGE_SLOTS + (l->packs ? 0 : PAGE_HEAD_WINDOW);
    buf_put_varint(b, l->next);
    buf_put_varint(b, count_live_pages(l));
    for (uint64_t i = l->first_page; i < l->first_page + l->page_count; i++) {
        struct page *p = level_page(l, i * PAGE_SLOTS);
        if (!has_live(p)) continue;
        uint32_t in_span = encode_span(m, p, b, f);
        if (in_span) {
            i += in_span - 1;
            continue;
        }
        if (c) place_page(m, c, q, p, i > window || (l->packs && !p->touched), &view, places);
        else page_unpack(p);
        for (uint16_t s = 0; !c && s < p->count; s++) places[s] = p->slots[s].content.where;
        encode_page(m, b, p, i, &view, places);
        packing_apply(m, p);
        if (c && !p->index.segment) m->queueing->listed_messages += p->ready;
        if (c) m->queueing->sparse_page_bytes += packing_sparse_bytes(p);
        fiber_worked(f, COST_PAGE + p->count * (p->blocks ? COST_PACKED_SLOT : COST_SLOT));
    }
}

void queues_encode_stored_level(struct queue_machine *m, const struct level *l, struct buf *b)
{
    CHECK(!l->memory);
    encode_level(m, NULL, NULL, l, b);
}

static void encode_levels(struct queue_machine *m, struct checkpoint *c, struct queue *q)
{
    CHECK(q->level_count || !q->ready);
    struct buf *b = checkpoint_manifest(c);
    bool deep = q->ready_bytes > DEEP_QUEUE_BYTES;
    if (deep) checkpoint_new_queue_segment(c, q->id);
    buf_put_varint(b, q->level_count);
    for (unsigned i = 0; i < q->level_count; i++) {
        buf_put_u8(b, q->levels[i] != NULL);
        if (q->levels[i]) encode_level(m, c, q, q->levels[i], b);
    }
    if (deep) checkpoint_use_common_segment(c);
}

static void encode_queue(struct queue_machine *m, struct checkpoint *checkpoint, struct queue *q)
{
    CHECK(!q->consumer_count == list_empty(&q->consumers));
    struct buf *b = checkpoint_manifest(checkpoint);
    struct fiber *f = checkpoint_fiber(checkpoint);
    fiber_worked(f, COST_QUEUE + q->consumer_count * COST_ITEM);
    buf_put_le64(b, q->id);
    queue_settings_encode(b, &q->settings);
    buf_put_le64(b, q->used_ms);
    buf_put_le64(b, q->timer_ms);
    buf_put_le64(b, q->timeout_at_ms);
    buf_put_u8(b, (uint8_t)((q->had_consumers ? QUEUE_FLAG_HAD_CONSUMERS : 0) |
                            (q->unused_told ? QUEUE_FLAG_UNUSED_TOLD : 0) | (q->claimed ? QUEUE_FLAG_CLAIMED : 0)));
    priority_encode(q, b);
    gate_encode(q, b);
    retry_encode(q, b);
    encode_levels(m, checkpoint, q);
    fair_encode(q, b, f);
    buf_put_u8(b, q->dedup != NULL);
    if (q->dedup) dedup_encode(q->dedup, b, f);
    buf_put_varint(b, q->delayed_count);
    for (size_t i = 0; i < q->delayed_count; i++) {
        buf_put_le64(b, q->delayed[i].at_ms);
        buf_put_u8(b, q->delayed[i].level);
        buf_put_varint(b, q->delayed[i].number);
        fiber_worked(f, COST_SLOT);
    }
    buf_put_varint(b, q->consumer_count);
    LIST_FOR(&q->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, queue_link);
        buf_put_le64(b, c->port->base.id);
        buf_put_varint(b, c->id);
        buf_put_u8(b, (uint8_t)((q->active == c ? CONSUMER_ACTIVE : 0) | (q->exclusive == c ? CONSUMER_EXCLUSIVE : 0)));
    }
    for (unsigned i = 0; q->groups && i < q->level_count; i++)
        if (q->levels[i]) buf_put_varint(b, q->levels[i]->scanned);
}

static void encode_unacked(struct buf *b, const struct machine_port *p, struct fiber *f)
{
    CHECK(p->held <= p->unacked);
    buf_put_varint(b, p->unacked);
    uint64_t last = 0, left = p->unacked;
    for (uint64_t chunk_id = p->oldest_chunk; left; chunk_id++) {
        uint64_t expected_id = chunk_id;
        struct unacked_chunk *chunk = unacked_chunk_seek(p, &chunk_id, UINT64_MAX);
        CHECK(chunk);
        uint64_t probes = chunk_id - expected_id < p->chunks.capacity ? chunk_id - expected_id : p->chunks.capacity;
        fiber_worked(f, (UNACKED_CHUNK + probes) * COST_SLOT);
        for (unsigned i = 0; i < UNACKED_CHUNK; i++) {
            const struct unacked_item *item = unacked_chunk_find(chunk, i);
            if (!item) continue;
            uint64_t dseq = chunk_id * UNACKED_CHUNK + i;
            buf_put_varint(b, dseq - last);
            buf_put_le64(b, item->queue);
            buf_put_varint(b, item->number);
            buf_put_varint(b, item->consumer);
            buf_put_u8(b, item->level);
            buf_put_varint(b, item->delivered_ms);
            last = dseq;
            left--;
        }
    }
}

static void encode_port(struct buf *b, const struct machine_port *p, struct fiber *f)
{
    CHECK(p->cancelled_count <= PORT_NOTICES_MAX);
    fiber_worked(f, COST_PORT);
    port_base_encode(&p->base, b);
    buf_put_le64(b, p->next_dseq);
    buf_put_varint(b, p->limit);
    buf_put_le64(b, p->window_from);
    for (uint64_t d = p->window_from + 1; d < p->next_dseq; d++)
        buf_put_varint(b, p->window_sizes[d & (p->window_capacity - 1)]);
    uint32_t consumers = 0;
    LIST_FOR(&p->consumers, link) consumers++;
    buf_put_varint(b, consumers);
    LIST_FOR(&p->consumers, link) {
        const struct consumer *c = LIST_ITEM(link, struct consumer, port_link);
        buf_put_le64(b, c->queue->id);
        buf_put_varint(b, c->id);
        buf_put_u8(b, c->flags);
        buf_put_varint(b, c->prefetch);
        buf_put_le32(b, (uint32_t)c->priority);
        buf_put_varint(b, c->timeout_ms);
        buf_put_le64(b, c->oldest_ms);
        buf_put_counted(b, c->tag);
        if (c->flags & ATTACH_CREDIT) credit_encode(&c->credit, b);
        fiber_worked(f, COST_ITEM);
    }
    encode_unacked(b, p, f);
    buf_put_varint(b, p->cancelled_count);
    for (uint32_t i = 0; i < p->cancelled_count; i++) {
        buf_put_varint(b, p->cancelled[i].consumer);
        buf_put_varint(b, p->cancelled[i].timeout_ms);
    }
}

static void decide_packing(struct queue_machine *m)
{
    uint64_t backlogs = 0;
    for (size_t i = 0; i < m->queue_count; i++)
        for (unsigned l = 0; l < m->order[i]->level_count; l++) backlogs += packing_weight(m, m->order[i]->levels[l]);
    for (size_t i = 0; i < m->queue_count; i++)
        for (unsigned l = 0; l < m->order[i]->level_count; l++)
            if (m->order[i]->levels[l]) m->order[i]->levels[l]->packs = packing_is_needed(m, backlogs);
}

void queues_encode(struct queue_machine *m, struct checkpoint *c)
{
    struct buf *b = checkpoint_manifest(c);
    struct fiber *f = checkpoint_fiber(c);
    CHECK(!m->queueing->pinned.count);
    CHECK(!m->queueing->indexed_count);
    decide_packing(m);
    m->queueing->sparse_page_bytes = m->queueing->listed_messages = 0;
    port_table_encode(&m->ports, b);
    buf_put_varint(b, m->ports.ports.count);
    LIST_FOR(&m->ports.order, link) {
        const struct machine_port *p = LIST_ITEM(link, struct machine_port, base.link);
        encode_port(b, p, f);
        if (machine_has(m, SINCE_LINKS)) link_port_encode(&p->link, b);
    }
    buf_put_varint(b, m->queue_count);
    for (size_t i = 0; i < m->queue_count; i++) {
        uint64_t before = m->queueing->sparse_page_bytes;
        encode_queue(m, c, m->order[i]);
        m->order[i]->sparse_page_bytes = m->queueing->sparse_page_bytes - before;
    }
}
