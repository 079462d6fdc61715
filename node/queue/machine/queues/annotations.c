#include <stdlib.h>

#include "base/fiber.h"
#include "base/u64.h"
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/strict_limit.h"

enum { COST_MESSAGE = 200 }; /* ns, for the fiber */

struct annotated {
    struct map_u64 by_place; /* dedup_place() -> struct blob; never empty */
    uint64_t bytes;
    uint64_t *group_bytes; /* queues_state.annotation_bytes */
};

/* --- The command --- */

bool annotations_are_valid(struct slice annotations)
{
    struct reader r = reader_of(annotations);
    unsigned count = 0;
    if (annotations.size > ANNOTATIONS_BYTES_MAX) return false;
    for (; reader_left(&r) && !r.failed; count++) {
        reader_counted(&r);
        reader_counted(&r);
    }
    return !r.failed && count <= ANNOTATIONS_MAX;
}

void command_modify_encode(struct chunk_writer *w, const struct command_modify *c)
{
    CHECK(annotations_are_valid(c->annotations));
    chunk_writer_begin_command(w, 0, COMMAND_MODIFY, 1 + 3 * sizeof(uint64_t) + c->annotations.size);
    buf_put_u8(&w->bytes, c->outcome);
    buf_put_le64(&w->bytes, c->first);
    buf_put_le64(&w->bytes, c->last);
    buf_put_le64(&w->bytes, c->deliver_at_ms);
    buf_put_slice(&w->bytes, c->annotations);
}

bool command_modify_decode(struct slice payload, struct command_modify *c)
{
    struct reader r = reader_of(payload);
    c->outcome = reader_u8(&r);
    c->first = reader_le64(&r);
    c->last = reader_le64(&r);
    c->deliver_at_ms = reader_le64(&r);
    c->annotations = reader_bytes(&r, reader_left(&r));
    bool is_known = c->outcome == SETTLE_RELEASE || c->outcome == SETTLE_FAIL || c->outcome == SETTLE_REJECT ||
                    c->outcome == SETTLE_PARK;
    return !r.failed && is_known && c->first > 0 && c->last >= c->first && annotations_are_valid(c->annotations);
}

/* --- In a queue --- */

static bool has_key(struct slice annotations, struct slice key)
{
    for (struct reader r = reader_of(annotations); reader_left(&r); reader_counted(&r))
        if (slice_equal(reader_counted(&r), key)) return true;
    return false;
}

/* The result borrows from `out` or from `added`. */
static struct slice merge(struct buf *out, struct slice earlier, struct slice added)
{
    for (struct reader r = reader_of(earlier); reader_left(&r);) {
        struct slice key = reader_counted(&r), value = reader_counted(&r);
        if (has_key(added, key)) continue;
        buf_put_counted(out, key);
        buf_put_counted(out, value);
    }
    buf_put_slice(out, added);
    return annotations_are_valid(buf_slice(out)) ? buf_slice(out) : added;
}

/* The durable manifest and the next one are in memory too. */
static uint64_t memory_of(uint64_t bytes, uint64_t messages)
{
    enum { COPIES = 3, MESSAGE_BYTES = 200 };
    return (COPIES * bytes) + (MESSAGE_BYTES * messages);
}

uint64_t annotations_bytes_of(const struct queue *q)
{
    return q->annotated ? memory_of(q->annotated->bytes, q->annotated->by_place.count) : 0;
}

/* Takes over the reference. */
static void keep(struct queue *q, uint64_t place, struct blob *annotations, uint64_t *group_bytes)
{
    blob_unref(annotations_take(q, place));
    if (!q->annotated) q->annotated = mem_zalloc(sizeof *q->annotated);
    map_u64_set(&q->annotated->by_place, place, annotations);
    q->annotated->bytes += annotations->size;
    q->annotated->group_bytes = group_bytes;
    *group_bytes += memory_of(annotations->size, 1);
}

/* From feature level 16 on, the limits have been applied to the whole outcome (annotation_limit.h). Before, a rejected message
 * leaves its queue at once, and a limit of STATE_PENDING makes the source of too many of them wait. */
static uint64_t queue_bytes_max(const struct queue_machine *m, const struct queue *q, uint8_t outcome)
{
    if (machine_has(m, SINCE_KEPT_ANNOTATIONS)) return UINT64_MAX;
    if (queue_machine_limits_queue(m, STATE_ALL_ANNOTATIONS, q->id)) return 0;
    bool is_limited = queue_machine_limits_queue(m, STATE_ANNOTATIONS, q->id) && outcome != SETTLE_REJECT;
    return is_limited ? ANNOTATIONS_ASSURED_BYTES : ANNOTATIONS_QUEUE_BYTES_MAX;
}

void annotations_add(struct queue_machine *m, struct queue *q, uint64_t place, const struct command_modify *c)
{
    struct slice earlier = annotations_at(q, place);
    struct buf merged = {0};
    CHECK(c->annotations.size);
    struct slice result = merge(&merged, earlier, c->annotations);
    uint64_t others = q->annotated ? q->annotated->bytes - earlier.size : 0;
    if (result.size <= earlier.size || others + result.size <= queue_bytes_max(m, q, c->outcome))
        keep(q, place, blob_copy(result.data, result.size), &m->queueing->annotation_bytes);
    buf_close(&merged);
}

uint64_t annotations_size_of(const struct queue *q)
{
    return q->annotated ? q->annotated->bytes : 0;
}

uint64_t annotations_growth(const struct queue *q, uint64_t place, struct slice added)
{
    struct slice earlier = annotations_at(q, place);
    struct buf merged = {0};
    size_t size = merge(&merged, earlier, added).size;
    buf_close(&merged);
    return size > earlier.size ? size - earlier.size : 0;
}

void annotations_move(struct queue *from, struct queue *to, uint64_t place)
{
    if (!from->annotated) return;
    uint64_t *group_bytes = from->annotated->group_bytes;
    struct blob *annotations = annotations_take(from, place);
    if (annotations) keep(to, place, annotations, group_bytes);
}

struct slice annotations_at(const struct queue *q, uint64_t place)
{
    const struct blob *found = q->annotated ? map_u64_get(&q->annotated->by_place, place) : NULL;
    return found ? slice_of(found->data, found->size) : (struct slice){0};
}

struct blob *annotations_take(struct queue *q, uint64_t place)
{
    struct blob *found = q->annotated ? map_u64_remove(&q->annotated->by_place, place) : NULL;
    if (!found) return NULL;
    CHECK(q->annotated->bytes >= found->size);
    q->annotated->bytes -= found->size;
    *q->annotated->group_bytes -= memory_of(found->size, 1);
    if (!q->annotated->by_place.count) annotations_close(q);
    return found;
}

void annotations_close(struct queue *q)
{
    struct blob *each;
    if (!q->annotated) return;
    uint64_t memory = annotations_bytes_of(q);
    CHECK(*q->annotated->group_bytes >= memory);
    *q->annotated->group_bytes -= memory;
    for (size_t at = 0; (each = map_u64_next(&q->annotated->by_place, &at, NULL));) blob_unref(each);
    map_u64_close(&q->annotated->by_place);
    mem_free(q->annotated);
    q->annotated = NULL;
}

/* --- In a manifest --- */

bool annotations_exist(const struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->annotated) return true;
    return false;
}

/* In the order of their places, because replicas compare these bytes. */
static void encode_queue(const struct queue *q, struct buf *b, struct fiber *f)
{
    size_t count = q->annotated ? q->annotated->by_place.count : 0, at = 0;
    buf_put_varint(b, count);
    if (!count) return;
    uint64_t *places = mem_alloc(count * sizeof *places);
    for (size_t i = 0; i < count; i++) CHECK(map_u64_next(&q->annotated->by_place, &at, &places[i]));
    qsort(places, count, sizeof *places, u64_compare);
    for (size_t i = 0; i < count; i++) {
        buf_put_le64(b, places[i]);
        buf_put_counted(b, annotations_at(q, places[i]));
        fiber_worked(f, COST_MESSAGE);
    }
    mem_free(places);
}

void annotations_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    for (size_t i = 0; i < m->queue_count; i++) encode_queue(m->order[i], b, f);
}

struct blob *annotations_read(struct reader *r)
{
    struct slice annotations = reader_counted(r);
    if (!annotations.size || !annotations_are_valid(annotations)) reader_fail(r);
    return r->failed ? NULL : blob_copy(annotations.data, annotations.size);
}

/* An annotated message has been delivered, so its page is in memory. */
static bool was_delivered(struct queue_machine *m, const struct queue *q, uint64_t place)
{
    uint8_t level = (uint8_t)(place >> 56);
    uint64_t number = place ^ dedup_place(level, 0);
    struct level *l = level < q->level_count ? q->levels[level] : NULL;
    const struct page *page = l ? level_page(l, number) : NULL;
    const struct slot *slot = page && !page->paged_out ? level_slot(l, number, m->store) : NULL;
    return slot && slot->redelivered;
}

void annotations_restore(struct queue_machine *m, struct reader *r)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        owners_charge_queue(m, m->order[i]);
        for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
            uint64_t place = reader_le64(r);
            if (!was_delivered(m, m->order[i], place)) reader_fail(r);
            struct blob *annotations = annotations_read(r);
            if (annotations) keep(m->order[i], place, annotations, &m->queueing->annotation_bytes);
        }
    }
}
