#include "node/queue/machine/core/former_histories.h"

#include "base/bisect.h"
#include "node/queue/machine/core/private.h"

static bool is_before(const struct former_history *h, uint64_t queue, uint16_t level)
{
    return h->queue < queue || (h->queue == queue && h->level < level);
}

static void append(struct former_histories *list, struct former_history h)
{
    CHECK(!list->count || !is_before(&h, list->items[list->count - 1].queue, list->items[list->count - 1].level));
    list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof h);
    list->items[list->count++] = h;
}

const struct former_history *former_histories_of(const struct queue_machine *m, uint64_t queue, uint16_t level, size_t *count)
{
    const struct former_histories *list = &m->former_histories;
    size_t first = BISECT(i, 0, list->count, is_before(&list->items[i], queue, level));
    *count = 0;
    while (first + *count < list->count && is_before(&list->items[first + *count], queue, level + 1)) ++*count;
    return *count ? &list->items[first] : NULL;
}

uint64_t former_histories_id_at(const struct queue_machine *m, uint64_t queue, uint16_t level, uint64_t position)
{
    size_t count;
    const struct former_history *known = former_histories_of(m, queue, level, &count);
    for (size_t i = 0; i < count; i++)
        if (position < known[i].end) return known[i].id;
    return m->fork.previous_id;
}

/* A shovel can have seen a stream in a history without any message, but a queue needs only the histories of its messages. */
void former_histories_carry(const struct queue_machine *m, struct former_histories *list, struct former_history previous)
{
    size_t count;
    const struct former_history *known = former_histories_of(m, previous.queue, previous.level, &count);
    if (!previous.end) return;
    bool is_needed = !count || known[count - 1].end < previous.end || previous.level == FORMER_STREAM;
    for (size_t i = is_needed && count >= FORMER_HISTORIES_MAX; i < count; i++) append(list, known[i]);
    if (is_needed) append(list, previous);
}

/* --- manifests --- */

bool former_histories_exist(const struct queue_machine *m)
{
    return m->former_histories.count;
}

void former_histories_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_varint(b, m->former_histories.count);
    for (size_t i = 0; i < m->former_histories.count; i++) {
        const struct former_history *h = &m->former_histories.items[i];
        buf_put_varint(b, h->queue);
        buf_put_varint(b, h->level);
        buf_put_le64(b, h->id);
        buf_put_varint(b, h->end);
    }
}

void former_histories_restore(struct queue_machine *m, struct reader *r)
{
    struct former_history last = {0};
    CHECK(!m->former_histories.count);
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        struct former_history h = {.queue = reader_varint(r)};
        uint64_t level = reader_varint(r);
        h.level = (uint16_t)level;
        h.id = reader_le64(r);
        h.end = reader_varint(r);
        if (level > FORMER_STREAM || h.id > FORK_ID_MASK || is_before(&h, last.queue, last.level)) reader_fail(r);
        else append(&m->former_histories, h);
        last = h;
    }
    if (!m->former_histories.count) reader_fail(r);
}
