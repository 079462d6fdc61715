#include "node/queue/machine/queues/ages.h"

#include "base/fiber.h"
#include "base/u64.h"
#include "node/formats/message/properties.h"
#include "node/queue/machine/segment_list.h"
#include "node/queue/machine/streams/streams.h"

enum { COST_QUEUE = 50, COST_MARK = 20 }; /* ns, for the fiber */

/* --- Finding the oldest messages --- */

static bool has_message(const struct level *l, uint64_t number)
{
    const struct page *p = level_page(l, number);
    return p && page_slot_state(p, number) != SLOT_GONE;
}

/* Moves a head of the level to its message, and returns NULL if there is none. It continues where the last call ended. */
static struct level_head *find_head(struct level *l, bool is_ready)
{
    if (!l || !(is_ready ? l->ready : l->taken)) return NULL;
    struct level_head *head = is_ready ? &l->ready_head : &l->taken_head;
    for (uint64_t at = u64_max(head->number, is_ready ? l->front : l->first_page * PAGE_SLOTS); at < l->next; at++) {
        const struct page *p = level_page(l, at);
        if (!p || !(is_ready ? p->ready : p->live - p->ready)) {
            at |= PAGE_SLOTS - 1;
            continue;
        }
        enum slot_state state = page_slot_state(p, at);
        if (state == SLOT_GONE || (state == SLOT_READY) != is_ready) continue;
        head->number = at;
        return head;
    }
    return NULL;
}

static uint64_t age_of_head(struct level *l, bool is_ready, uint64_t now_ms)
{
    const struct level_head *head = find_head(l, is_ready);
    return head ? timeline_age_ms(&l->timeline, head->number, now_ms) : 0;
}

void ages_note_delivery_count(struct level *l, uint64_t number, uint32_t count)
{
    if (count <= l->most_failures && has_message(l, l->most_failed)) return;
    l->most_failed = number;
    l->most_failures = count;
}

struct queue_ages queue_machine_ages(const struct queue_machine *m, uint64_t queue, uint64_t now_ms)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    if (!q) return (struct queue_ages){AGE_UNKNOWN, AGE_UNKNOWN, AGE_UNKNOWN};
    struct queue_ages ages = {.wait_ms = q->counts.first_deliveries ? q->last_wait_ms : AGE_UNKNOWN};
    now_ms += m->clock.pending_ms;
    for (unsigned i = 0; i < q->level_count; i++) {
        struct level *l = q->levels[i];
        ages.ready_ms = u64_max(ages.ready_ms, age_of_head(l, true, now_ms));
        ages.unacked_ms = u64_max(ages.unacked_ms, age_of_head(l, false, now_ms));
        if (l && l->most_failures > ages.highest_delivery_count && has_message(l, l->most_failed))
            ages.highest_delivery_count = l->most_failures;
    }
    return ages;
}

/* --- Streams --- */

void queue_note_append(const struct queue_machine *m, struct queue *q, uint64_t offset)
{
    if (timeline_has_reached(&q->stream_timeline, ages_now_ms(m))) return;
    timeline_add(&q->stream_timeline, (struct time_mark){offset, ages_now_ms(m)}, segment_list_first(queue_stream_segments(q)));
}

uint64_t queue_machine_lag_ms(const struct queue_machine *m, uint64_t queue, uint64_t offset, uint64_t now_ms)
{
    struct queue *q = map_u64_get(&m->queues, queue);
    const struct segment_list *segments = q ? queue_stream_segments(q) : NULL;
    if (!segments) return AGE_UNKNOWN;
    offset = offset_gaps_skip(&segments->gaps, u64_max(offset, segment_list_first(segments)));
    return offset < segments->next ? timeline_age_ms(&q->stream_timeline, offset, now_ms + m->clock.pending_ms) : 0;
}

/* --- The publisher's timestamp --- */

/* The queue may be deleted during the read, but the machine outlives the reads of its store. */
struct head_read {
    struct store_read read;
    const struct queue_machine *m;
    uint64_t queue, stamped;
    unsigned level;
    bool is_ready;
};

static uint64_t timestamp_in(struct part bytes)
{
    struct content content;
    struct amqp_properties properties;
    if (!bytes.blob || !content_decode(part_slice(bytes), &content)) return 0;
    return amqp_properties_decode(content.properties, &properties) ? 0 : properties.timestamp;
}

static void on_head_read(void *arg)
{
    struct head_read *r = arg;
    const struct queue *q = map_u64_get(&r->m->queues, r->queue);
    struct level_head *head = q && r->level < q->level_count ? find_head(q->levels[r->level], r->is_ready) : NULL;
    if (head && head->stamped == r->stamped) head->timestamp = timestamp_in(r->read.content);
    blob_unref(r->read.content.blob);
    mem_free(r);
}

/* It borrows the content and leaves a page out. The result is zeroed if the page's index is damaged. */
static struct stored content_in(const struct page *p, unsigned offset, struct store *store)
{
    struct location locations[PAGE_SLOTS];
    struct slot_view view;
    if (!p->paged_out) return page_view(p, &view)[offset - p->base].content;
    return page_read_locations(p, store, locations) ? (struct stored){.where = locations[offset]} : (struct stored){0};
}

/* Each head is read only once. */
static uint64_t timestamp_of_head(const struct queue_machine *m, const struct queue *q, unsigned level, bool is_ready)
{
    struct level_head *head = find_head(q->levels[level], is_ready);
    const struct page *p = head ? level_page(q->levels[level], head->number) : NULL;
    if (!p) return 0;
    if (head->stamped == head->number + 1) return head->timestamp;
    struct stored stored = content_in(p, head->number % PAGE_SLOTS, m->store);
    struct part content = stored.where.segment && !stored.blob ? store_cached(m->store, stored.where) : stored_part(&stored);
    head->stamped = head->number + 1;
    head->timestamp = timestamp_in(content);
    if (content.blob || !stored.where.segment) return head->timestamp;
    struct head_read *r = mem_alloc(sizeof *r);
    *r = (struct head_read){{stored.where}, m, q->id, head->stamped, level, is_ready};
    store_read_uncached(m->store, &r->read, 1, on_head_read, r);
    return 0;
}

uint64_t queue_machine_head_timestamp(const struct queue_machine *m, uint64_t queue)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    for (unsigned i = q ? q->level_count : 0; i > 0; i--) {
        struct level *l = q->levels[i - 1];
        if (!l || !(l->ready + l->taken)) continue;
        uint64_t ready = timestamp_of_head(m, q, i - 1, true), taken = timestamp_of_head(m, q, i - 1, false);
        return ready && taken ? u64_min(ready, taken) : u64_max(ready, taken);
    }
    return 0;
}

/* --- Manifests and handovers --- */

static bool has_segments(const struct queue *q)
{
    return queue_stream_segments(q) && queue_stream_segments(q)->count;
}

/* Whatever has no messages has no timeline here. */
void ages_encode_queue(const struct queue *q, struct buf *b)
{
    if (has_segments(q)) timeline_encode(&q->stream_timeline, b);
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i] && q->levels[i]->ready + q->levels[i]->taken) timeline_encode(&q->levels[i]->timeline, b);
}

void ages_decode_queue(struct queue *q, struct reader *r, int64_t shift_ms)
{
    if (has_segments(q)) timeline_decode(&q->stream_timeline, r, queue_stream_segments(q)->next, shift_ms);
    for (unsigned i = 0; i < q->level_count && !r->failed; i++) {
        struct level *l = q->levels[i];
        if (l && l->ready + l->taken) timeline_decode(&l->timeline, r, l->next, shift_ms);
    }
}

static void cover_older_messages(struct timeline *t, uint64_t now_ms)
{
    if (t->count) t->marks[0].number = 0;
    else timeline_add(t, (struct time_mark){0, now_ms}, 0);
}

void queues_begin_ages(struct queue_machine *m)
{
    for (size_t at = 0; at < m->queue_count; at++) {
        struct queue *q = m->order[at];
        owners_charge_queue(m, q);
        if (has_segments(q) && queue_stream_segments(q)->next) cover_older_messages(&q->stream_timeline, ages_now_ms(m));
        for (unsigned i = 0; i < q->level_count; i++) {
            struct level *l = q->levels[i];
            if (l && l->ready + l->taken) cover_older_messages(&l->timeline, ages_now_ms(m));
        }
    }
}

bool ages_exist(const struct queue_machine *m)
{
    return machine_has(m, SINCE_ARRIVAL_TIMES);
}

/* This also returns the memory of queues that have been emptied. */
void ages_encode(struct queue_machine *m, struct checkpoint *c)
{
    for (size_t at = 0; at < m->queue_count; at++) {
        const struct queue *q = m->order[at];
        uint64_t marks = q->stream_timeline.count;
        for (unsigned i = 0; i < q->level_count; i++) {
            struct level *l = q->levels[i];
            if (!l) continue;
            marks += l->timeline.count;
            if (l->ready + l->taken) timeline_thin(&l->timeline, l->first_page * PAGE_SLOTS, ages_now_ms(m));
            else timeline_clear(&l->timeline);
        }
        ages_encode_queue(q, checkpoint_manifest(c));
        fiber_worked(checkpoint_fiber(c), COST_QUEUE + marks * COST_MARK);
    }
}

void ages_restore(struct queue_machine *m, struct reader *r)
{
    for (size_t at = 0; at < m->queue_count; at++) {
        owners_charge_queue(m, m->order[at]);
        ages_decode_queue(m->order[at], r, 0);
    }
}

void ages_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)m, (void)b, (void)f;
}
