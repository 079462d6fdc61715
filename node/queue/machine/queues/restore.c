/* Reads ports and queues from a manifest. Any value that does not fit the others fails the reader. */
#include "node/queue/machine/core/relocation.h"
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/checkpoint_codec.h"
#include "node/queue/machine/queues/notices.h"
#include "node/queue/machine/queues/packing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/slot_codec.h"
#include "node/queue/machine/queues/unacked_chunks.h"
#include "replication/store/sharing.h"

/* --- ports --- */

static void restore_window(struct reader *r, struct machine_port *p)
{
    CHECK(!p->window_bytes);
    p->window_from = reader_le64(r);
    if (r->failed || p->window_from >= p->next_dseq || p->next_dseq - p->window_from - 1 > reader_left(r)) {
        reader_fail(r);
        return;
    }
    uint64_t end = p->next_dseq;
    for (uint64_t d = p->window_from + 1; d < end && !r->failed; d++) {
        p->next_dseq = d + 1;
        window_add(p, d, (uint32_t)reader_varint(r));
    }
    p->next_dseq = end;
}

static void restore_consumer(struct queue_machine *m, struct reader *r, struct machine_port *p)
{
    CHECK(!p->unacked);
    uint64_t queue = reader_le64(r);
    struct consumer read = {.port = p, .id = (uint32_t)reader_varint(r)};
    read.flags = reader_u8(r);
    read.prefetch = (uint32_t)reader_varint(r);
    read.priority = (int32_t)reader_le32(r);
    read.timeout_ms = reader_varint(r);
    read.oldest_ms = reader_le64(r);
    struct slice tag = reader_counted(r);
    if (read.flags & ATTACH_CREDIT) credit_decode(&read.credit, r);
    if (r->failed || !queue || !read.id || consumer_find(p, read.id)) {
        reader_fail(r);
        return;
    }
    struct consumer *c = mem_alloc(sizeof *c);
    *c = read;
    c->tag = slice_of(mem_strndup((const char *)tag.data, tag.size), tag.size);
    c->queue = queue_find(m, queue);
    if (!c->queue) c->queue = queue_make(m, queue); /* its own record follows */
    owners_charge_objects(m);
    group_owner_init(&c->groups, c);
    list_init(&c->queue_link);
    consumer_join_port(p, c);
}

static void restore_unacked(struct reader *r, struct machine_port *p)
{
    CHECK(!p->chunks.count);
    uint64_t dseq = 0, count = reader_varint(r);
    for (uint64_t i = 0; i < count && !r->failed; i++) {
        uint64_t step = reader_varint(r);
        struct unacked_item item = {.live = true};
        item.queue = reader_le64(r);
        item.number = reader_varint(r);
        item.consumer = (uint32_t)reader_varint(r);
        item.level = reader_u8(r);
        item.delivered_ms = reader_varint(r);
        if (r->failed || !step || step >= p->next_dseq - dseq) {
            reader_fail(r);
            return;
        }
        if (i && (dseq + step) / UNACKED_CHUNK != dseq / UNACKED_CHUNK) unacked_chunk_trim(p, dseq / UNACKED_CHUNK);
        dseq += step;
        *unacked_add(p, dseq) = item;
        p->unacked++;
        p->held += item.consumer != 0;
        struct consumer *c = item.consumer ? consumer_find(p, item.consumer) : NULL;
        if (c && c->queue->id == item.queue) c->unacked++;
    }
}

static void restore_port(struct queue_machine *m, struct reader *r)
{
    struct machine_port *p = (struct machine_port *)machine_port_create(m);
    bool sound = port_base_decode(r, &p->base) && !port_table_find(&m->ports, p->base.id);
    if (!sound) {
        mem_free(p->base.reply_text);
        mem_free(p->base.refused);
        mem_free(p);
        reader_fail(r);
        return;
    }
    port_table_insert(&m->ports, &p->base);
    p->next_dseq = reader_le64(r);
    if (p->next_dseq > INT64_MAX) reader_fail(r); /* The end of its chunk could overflow. */
    p->limit = (uint32_t)reader_varint(r);
    restore_window(r, p);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_consumer(m, r, p);
    restore_unacked(r, p);
    m->queueing->unacked += p->unacked;
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) {
        uint32_t consumer = (uint32_t)reader_varint(r);
        notices_append(p, (struct cancelled){consumer, reader_varint(r)});
    }
    if (machine_has(m, SINCE_LINKS)) link_port_decode(&p->link, r);
}

/* --- queues --- */

static void restore_counts(struct queue *q, struct level *l, struct page *p, const struct slot *s)
{
    CHECK(s->state != SLOT_GONE);
    bool ready = s->state == SLOT_READY, plain = ready && !s->redelivered && !s->delivery_count;
    p->touched |= !plain;
    p->live++;
    p->ready += ready;
    l->ready += ready;
    l->taken += !ready;
    p->expiring += s->expires_ms != 0;
    q->expiring += s->expires_ms != 0;
    if (s->state == SLOT_DELAYED) {
        q->delayed_bytes += s->content.body;
    } else {
        *(ready ? &q->ready : &q->unacked) += 1;
        *(ready ? &q->ready_bytes : &q->unacked_bytes) += s->content.body;
    }
    CHECK(p->live <= PAGE_SLOTS);
}

/* `end`: the page has no numbers from this offset on. */
static void restore_slots(struct queue_machine *m, struct reader *r, struct queue *q, struct level *l, struct page *p,
                          uint64_t end, bool is_compact)
{
    CHECK(end <= PAGE_SLOTS);
    CHECK(!p->live);
    struct slot_codec codec = {.is_compact = is_compact};
    int last = -1;
    for (uint64_t live = reader_varint(r); live && !r->failed; live--) {
        struct listed_slot message = slot_codec_decode(&codec, r);
        const struct stored *content = &message.slot.content;
        if (r->failed || message.offset >= end || (int)message.offset <= last || content->body > content->size ||
            !store_has(m->store, content->where)) {
            reader_fail(r);
            return;
        }
        last = (int)message.offset;
        struct slot *s = page_restore_slot(p, (uint16_t)message.offset);
        *s = message.slot;
        store_retain(m->store, content->where);
        if (message.key) level_set_key(l, p->number * PAGE_SLOTS + message.offset, message.key);
        if (message.tag) level_set_tag(l, p->number * PAGE_SLOTS + message.offset, message.tag);
        restore_counts(q, l, p, s);
        if (s->delivery_count) ages_note_delivery_count(l, p->number * PAGE_SLOTS + message.offset, s->delivery_count);
    }
}

static void decode_index(struct reader *r, struct page *p, bool is_wide)
{
    CHECK(!p->index.segment);
    p->index = location_decode(r);
    uint64_t expiring = reader_varint(r);
    p->expiring = expiring <= PAGE_SLOTS ? (uint16_t)expiring : 0;
    if (expiring > PAGE_SLOTS || p->index.size != page_index_size(p)) reader_fail(r);
    p->bytes = reader_varint(r);
    uint64_t segments = is_wide ? reader_varint(r) : PAGE_FEW_SEGMENTS;
    if (segments > PAGE_SLOTS || (is_wide && segments <= PAGE_FEW_SEGMENTS)) reader_fail(r);
    if (!r->failed) page_reset_segments(p, (unsigned)segments);
    for (unsigned i = 0; i < p->segment_count; i++) {
        p->segments[i].segment = reader_le32(r);
        p->segments[i].bytes = reader_le32(r);
    }
}

static void restore_paged_out(struct queue_machine *m, struct reader *r, struct queue *q, struct level *l,
                              struct page *p, uint16_t messages)
{
    CHECK(!p->slots);
    if (p->expiring > messages || !store_has(m->store, p->index)) reader_fail(r);
    if (!r->failed) store_retain(m->store, p->index);
    for (unsigned i = 0; i < p->segment_count && !r->failed; i++)
        if (p->segments[i].segment) store_retain_bytes(m->store, p->segments[i].segment, p->segments[i].bytes);
    q->expiring += p->expiring;
    p->paged_out = true;
    l->slots_out += messages;
    p->live = p->ready = messages;
    l->ready += messages;
    q->ready += messages;
    q->ready_bytes += p->bytes;
}

static void restore_page(struct queue_machine *m, struct reader *r, struct queue *q, struct page *p, uint8_t kind,
                         uint64_t next)
{
    CHECK(kind != PAGE_SPAN);
    uint64_t left = next - p->number * PAGE_SLOTS, end = left < PAGE_SLOTS ? left : PAGE_SLOTS;
    level_expiry_move(p->level, p, reader_le64(r));
    p->keyed = kind == PAGE_INDEXED_KEYED;
    bool is_known = kind <= (machine_has(m, SINCE_COMPACT_PAGES) ? PAGE_SLOTTED_COMPACT : PAGE_INDEXED_ANY);
    if (is_known && (kind == PAGE_SLOTTED || kind == PAGE_SLOTTED_COMPACT)) {
        restore_slots(m, r, q, p->level, p, end, kind == PAGE_SLOTTED_COMPACT);
        if (!r->failed && end == PAGE_SLOTS) packing_apply(m, p);
    } else if (is_known && end == PAGE_SLOTS) {
        if (kind >= PAGE_INDEXED_ANY) page_set_columns(p, reader_u8(r), r);
        uint16_t messages = kind >= PAGE_INDEXED_ANY ? page_decode_holes(p, r) : PAGE_SLOTS;
        decode_index(r, p, kind == PAGE_INDEXED_WIDE);
        restore_paged_out(m, r, q, p->level, p, messages);
    } else {
        reader_fail(r);
    }
}

static void restore_span(struct queue_machine *m, struct reader *r, struct queue *q, struct level *l, uint64_t first,
                         uint64_t count)
{
    CHECK(count);
    struct span_cursor cursor = {0};
    for (uint64_t i = 0; i < count && !r->failed; i++) {
        struct page *p = level_restore_page(l, first + i);
        level_expiry_move(l, p, page_span_decode_next(r, &cursor, p));
        restore_paged_out(m, r, q, l, p, PAGE_SLOTS);
    }
}

static void restore_level(struct queue_machine *m, struct reader *r, struct queue *q, struct level *l)
{
    CHECK(!l->page_count);
    uint64_t next = reader_varint(r), last_page = UINT64_MAX;
    for (uint64_t pages = reader_varint(r); pages && !r->failed;) {
        uint64_t number = reader_varint(r);
        uint8_t kind = reader_u8(r);
        uint64_t count = kind == PAGE_SPAN ? reader_varint(r) : 1;
        bool rising = last_page == UINT64_MAX || number > last_page;
        bool sound = rising && number <= next / PAGE_SLOTS && next / PAGE_SLOTS - number <= LEVEL_PAGES_MAX;
        if (kind == PAGE_SPAN) sound &= count && count <= pages && count <= next / PAGE_SLOTS - number;
        if (r->failed || !sound) {
            reader_fail(r);
            break;
        }
        last_page = number + count - 1;
        pages -= count;
        if (kind == PAGE_SPAN) restore_span(m, r, q, l, number, count);
        else restore_page(m, r, q, level_restore_page(l, number), kind, next);
    }
    level_restore_end(l, next);
}

/* The pages are packed as they are read, because all plain slots together might not fit into memory. */
static void pack_level(const struct queue_machine *m, struct level *l, uint64_t *backlogs)
{
    *backlogs += packing_weight(m, l);
    l->packs = packing_is_needed(m, *backlogs);
    for (size_t i = 0; l->packs && i < l->page_count; i++) packing_apply(m, level_page(l, (l->first_page + i) * PAGE_SLOTS));
}

static void restore_queue_consumers(struct queue_machine *m, struct reader *r, struct queue *q)
{
    CHECK(!q->consumer_count);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) {
        uint64_t port = reader_le64(r);
        uint32_t id = (uint32_t)reader_varint(r);
        uint8_t flags = reader_u8(r);
        struct machine_port *p = (struct machine_port *)port_table_find(&m->ports, port);
        struct consumer *c = p ? consumer_find(p, id) : NULL;
        if (!c || c->queue != q || !list_empty(&c->queue_link)) {
            reader_fail(r);
            return;
        }
        list_append(&q->consumers, &c->queue_link);
        q->consumer_count++;
        if (flags & CONSUMER_ACTIVE) q->active = c;
        if (flags & CONSUMER_EXCLUSIVE) q->exclusive = c;
    }
}

static void restore_scanned(struct reader *r, struct queue *q)
{
    CHECK(q->groups);
    for (unsigned i = 0; i < q->level_count; i++) {
        struct level *l = q->levels[i];
        if (l) l->scanned = reader_varint(r);
        if (l && l->scanned > l->next) reader_fail(r);
    }
}

static void restore_delayed(struct queue_machine *m, struct reader *r, struct queue *q)
{
    struct delayed d = {.at_ms = reader_le64(r)};
    d.level = reader_u8(r);
    d.number = reader_varint(r);
    if (!r->failed) retry_push(m, q, d);
}

/* Queues stand in the order of their ids. */
static void restore_queue(struct queue_machine *m, struct reader *r, uint64_t *last, uint64_t *backlogs)
{
    struct queue_settings settings;
    uint64_t id = reader_le64(r);
    if (!queue_settings_decode(r, &settings) || id <= *last ||
        (settings.origin.queue.data && !machine_has(m, SINCE_ACCOUNTING))) {
        reader_fail(r);
        return;
    }
    *last = id;
    store_begin_holder(m->store);
    struct queue *q = queue_find(m, id);
    if (!q) q = queue_make(m, id);
    queue_set(m, q, &settings);
    q->used_ms = reader_le64(r);
    uint64_t timer_ms = reader_le64(r);
    q->timeout_at_ms = reader_le64(r);
    uint8_t flags = reader_u8(r);
    q->had_consumers = flags & QUEUE_FLAG_HAD_CONSUMERS;
    q->unused_told = flags & QUEUE_FLAG_UNUSED_TOLD;
    q->claimed = flags & QUEUE_FLAG_CLAIMED;
    priority_restore(q, r);
    gate_restore(q, r);
    retry_restore(q, r);
    uint64_t levels = reader_varint(r);
    if (levels > UINT8_MAX + 1u) reader_fail(r); /* there may be more than priorities: these were reduced */
    for (uint64_t i = 0; i < levels && !r->failed; i++) {
        if (!reader_u8(r)) continue;
        const uint8_t *start = r->at;
        restore_level(m, r, q, queue_level(q, (uint8_t)i));
        if (!r->failed) pack_level(m, q->levels[i], backlogs);
        relocation_note_piece(m, (struct located_piece){slice_of(start, (size_t)(r->at - start)), id, (uint8_t)i});
    }
    fair_restore(q, r);
    if (reader_u8(r)) q->dedup = dedup_decode(m->keys, r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_delayed(m, r, q);
    restore_queue_consumers(m, r, q);
    if (settings.message_group.data) groups_open(q);
    if (q->groups) restore_scanned(r, q);
    timer_restore(m, q, timer_ms);
}

void queues_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->queue_count);
    CHECK(!m->ports.ports.count);
    if (!port_table_decode(&m->ports, r)) reader_fail(r);
    for (uint64_t n = reader_varint(r); n && !r->failed; n--) restore_port(m, r);
    uint64_t last = 0, backlogs = 0, queues = reader_varint(r);
    for (uint64_t n = queues; n && !r->failed; n--) restore_queue(m, r, &last, &backlogs);
    if (queues != m->queue_count) reader_fail(r); /* consumers of queues that are not here */
    store_begin_holder(m->store); /* for all messages outside queues */
}
